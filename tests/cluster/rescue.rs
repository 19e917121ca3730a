//! `kernel rescue`, and the advice of a backup that cannot succeed.

use crate::backup::{client, restore, said};
use crate::harness::{Cluster, all, append, call, ledger, with_ledger};
use crate::members::{kernel, start_host};
use crate::nested::relay_arguments;
use cmsl_harness::{free_addresses, until};
use cmsl_runtime::call::method;
use cmsl_runtime::client::ServerSpec;
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_runtime::status;
use cmsl_tests::run;
use std::fs;
use std::path::PathBuf;

/// The number for which `cluster-program` injects faults.
const POISON: u64 = 666_666_666;

fn at(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.folder.path().join(name)
}

/// Runs a command on the folders of these hosts, and returns its output.
#[track_caller]
pub fn operate(cluster: &Cluster, words: &str, hosts: &[usize], status: i32) -> String {
    let mut command = kernel(&Vec::from_iter(words.split(' ')));
    command
        .current_dir(cluster.folder.path())
        .env("LEDGER_FAULT", "fault");
    for host in hosts {
        command.arg("--data").arg(cluster.data(*host));
    }
    let outcome = run(command).expect_status(status);
    outcome.stdout + &outcome.stderr
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{text}");
}

/// Restores and removes the file `saved`, and returns the numbers in these ledgers.
pub fn restored(cluster: &Cluster, servers: &[ServerId]) -> Vec<Vec<u64>> {
    let (data, addresses) = (tempfile::tempdir().unwrap(), free_addresses(1));
    let output = restore(&at(cluster, "saved"), data.path(), addresses[0]);
    assert!(output.status.success(), "{}", said(&output));
    fs::remove_file(at(cluster, "saved")).unwrap();
    let _host = start_host(&["run"], data.path(), addresses[0]);
    let mut client = client(&addresses);
    servers.iter().map(|it| all(&mut client, *it)).collect()
}

fn logical(class: &str) -> ServerSpec {
    ServerSpec {
        class: class.to_owned(),
        protocol: Replication::Logical,
        ..ledger(3)
    }
}

#[test]
fn rescue_takes_the_last_answered_calls_from_the_best_folder() {
    let (mut cluster, mut client, first) = with_ledger();
    let servers = [first, client.create(&logical("ledger")).unwrap()[0]];
    for server in servers {
        append(&mut client, server, 1);
        cluster.converged(server, 3);
    }
    operate(&cluster, "compact", &[0], 0);
    cluster.kill(2);
    servers.iter().for_each(|it| append(&mut client, *it, 2));
    cluster.kill_all();
    for (hosts, numbers) in [(&[2][..], &[1][..]), (&[1], &[1, 2]), (&[2, 0], &[1, 2])] {
        let report = operate(&cluster, "rescue saved", hosts, 0);
        let warning = format!("({first}): may lack the latest calls");
        assert_eq!(report.contains(&warning), hosts.len() == 1, "{report}");
        assert_eq!(restored(&cluster, &servers), [numbers; 2]);
    }
    assert_has(
        &operate(&cluster, "rescue saved", &[0, 1, 2], 0),
        "No answered call is missing",
    );
}

#[test]
fn methods_that_called_other_servers_are_executed_from_their_recorded_values() {
    let (mut cluster, mut client, target) = with_ledger();
    let caller = client.create(&logical("caller")).unwrap()[0];
    call(
        &mut client,
        caller,
        method("scatter"),
        &target.0.to_le_bytes(),
    )
    .unwrap();
    call(
        &mut client,
        caller,
        method("relay"),
        &relay_arguments(target, 3, 0),
    )
    .unwrap();
    let expected = [target, caller].map(|it| all(&mut client, it));
    assert_eq!(expected.each_ref().map(Vec::len), [7, 6]);
    cluster.kill_all();
    operate(&cluster, "rescue saved", &[1, 2], 0);
    assert_eq!(restored(&cluster, &[target, caller]), expected);
}

#[test]
fn server_without_a_healthy_replica_is_named_by_a_backup_and_exported_by_a_rescue() {
    let (mut cluster, mut client, victim) = with_ledger();
    let other = client.create(&logical("ledger")).unwrap()[0];
    for number in [1, 2, POISON, 3, 4] {
        append(&mut client, victim, number);
        append(&mut client, other, number);
    }
    cluster.converged(victim, 3);
    cluster.kill_all();
    let fault = at(&cluster, "fault");
    for faults in ["apply panics, execute panics", "restore fails"] {
        fs::write(&fault, faults).unwrap();
        assert_has(&operate(&cluster, "rescue saved", &[0], 0), "poison in");
        assert_eq!(restored(&cluster, &[victim, other]), [[1, 2]; 2]);
    }
    fs::write(&fault, "apply fails").unwrap();
    for host in 0..3 {
        cluster.variables[host].push(("LEDGER_FAULT", fault.display().to_string()));
        cluster.restart(host);
    }
    until("the files to be set aside", || {
        cluster
            .data(0)
            .join("damaged/server-1.1")
            .exists()
            .then_some(())
    });
    cluster.wait_until_connected();
    let refusal = operate(&cluster, "backup others", &[0], 125);
    assert_has(&refusal, "ledger (server 1) has no healthy replica");
    assert_has(&refusal, "--except 1");
    assert_has(
        &operate(&cluster, "backup others --except 1", &[0], 0),
        "backed up 1 server ",
    );
    cluster.kill(0);
    fs::remove_dir_all(cluster.data(0).join("server-1")).unwrap();
    assert_has(
        &operate(&cluster, "rescue saved --servers 1", &[0], 0),
        "(server 1): stops at command",
    );
    assert_eq!(restored(&cluster, &[victim]), [[1, 2]]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn backup_without_a_majority_advises_a_rescue_which_needs_a_stopped_host() {
    let (mut cluster, _client, _) = with_ledger();
    let survivor = (cluster.leader(ServerId::DIRECTORY) + 1) % 3;
    (0..3)
        .filter(|it| *it != survivor)
        .for_each(|it| cluster.kill(it));
    let refusal = operate(&cluster, "backup saved --servers ledger", &[survivor], 125);
    assert_has(&refusal, "the directory has no majority");
    assert_has(&refusal, "`kernel rescue`");
    assert_has(
        &operate(&cluster, "rescue saved", &[survivor], 125),
        "belongs to a running host",
    );
    assert!(!at(&cluster, "saved").exists());
}

#[test]
fn restored_cluster_keeps_its_cluster_version() {
    let (cluster, ..) = with_ledger();
    operate(&cluster, "finalize", &[0], 0);
    operate(&cluster, "backup saved", &[0], 0);
    let (data, addresses) = (at(&cluster, "restored"), free_addresses(1));
    assert!(
        restore(&at(&cluster, "saved"), &data, addresses[0])
            .status
            .success()
    );
    let _host = start_host(&["run"], &data, addresses[0]);
    until("the latest version", || {
        let versions = status::ask(&addresses).ok()?.answered.first()?.1.versions;
        (versions.active == versions.supported).then_some(())
    });
}

#[test]
fn rescue_takes_the_log_of_a_diverged_replica() {
    let (mut cluster, mut client, server) = with_ledger();
    append(&mut client, server, 1);
    cluster.converged(server, 3);
    operate(&cluster, "compact", &[0], 0);
    cluster.kill(1);
    append(&mut client, server, 2);
    cluster.kill_all();
    fs::write(
        cluster
            .data(2)
            .join(format!("server-{}/diverged", server.0)),
        "",
    )
    .unwrap();
    assert_has(
        &operate(&cluster, "rescue saved", &[1, 2], 0),
        "only the log",
    );
    assert_eq!(restored(&cluster, &[server]), [[1, 2]]);
}
