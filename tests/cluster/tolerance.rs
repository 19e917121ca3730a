//! `kernel tolerance` adds and removes the replicas of running servers.

use crate::compiled::{CompiledCluster, output_of};
use crate::harness::{Cluster, all, append, ledger, with_ledger};
use crate::members::{kernel, output};
use cmsl_harness::{Process, until};
use cmsl_runtime::client::ServerSpec;
use cmsl_tests::{build, run};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::LazyLock;

pub static DIAL: LazyLock<PathBuf> = LazyLock::new(|| build("tests/cluster/dial.cmsl"));

fn says(hosts: &CompiledCluster, words: &str) -> String {
    let mut client = hosts.client_of(&DIAL, words);
    output_of(Process::spawn(client.stdout(Stdio::piped())))
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn tolerance_is_lowered_and_raised_under_every_protocol() {
    let mut hosts = CompiledCluster::prepare(5);
    hosts.start_all(&DIAL);
    assert_eq!(says(&hosts, "create"), "");
    let servers = [("executive", 5), ("logical", 3), ("register", 5)];
    for (name, replicas) in servers {
        let set = |tolerance: u32| {
            assert_eq!(
                says(&hosts, &format!("{name} {tolerance}")),
                tolerance.to_string()
            );
            let said = hosts.operate(&DIAL, &format!("tolerance {name} {tolerance}"));
            said.expect_status(0).stdout
        };
        assert_eq!(
            set(0),
            format!("dial \"{name}\" has tolerance 0 and 1 replica\n")
        );
        let expected = format!("dial \"{name}\" has tolerance 2 and {replicas} replicas\n");
        assert_eq!([set(2), set(2)], [expected.clone(), expected]);
    }
    hosts.kill_all();
    hosts.start_all(&DIAL);
    until("the tolerance", || {
        let views = hosts.status().servers;
        let tolerant = views.iter().filter(|it| it.effective_tolerance == 2);
        (tolerant.count() == 4).then_some(())
    });
    [0, 1].into_iter().for_each(|host| hosts.kill(host));
    for (name, _) in servers {
        assert_eq!(says(&hosts, name), "2");
    }
}

#[test]
fn impossible_tolerance_is_refused_with_the_reason() {
    let cluster = Cluster::start(3);
    let mut client = cluster.client();
    for (name, durable) in [("disk", true), ("memory", false)] {
        let name = Some(name.to_owned());
        let spec = ServerSpec {
            name,
            durable,
            ..ledger(3)
        };
        client.create(&spec).unwrap();
    }
    let data = cluster.data(0);
    for (words, why) in [
        ("disk 2", "5 hosts are needed, 3 available"),
        ("disk 4294967295", "hosts are needed, 3 available"),
        ("disk 1 --replicas 2", "needs at least 3 replicas, not 2"),
        ("disk -1", "not a whole number"),
        ("memory 0", "it is not durable"),
        ("directory 0", "follows from the number of hosts"),
    ] {
        let mut line = vec!["tolerance", "--data", data.to_str().unwrap()];
        line.extend(words.split(' '));
        let said = String::from_utf8(output(&line).stderr).unwrap();
        assert!(said.contains(why), "{words}: {said}");
    }
}

#[test]
fn replicas_return_to_hosts_whose_old_folders_were_deleted() {
    let (mut cluster, mut client, server) = with_ledger();
    append(&mut client, server, 1);
    let data = cluster.data(0);
    let set = |tolerance, replicas| {
        let mut command = kernel(&["tolerance", "ledger", tolerance, "--replicas", replicas]);
        command.arg("--data").arg(&data);
        let _ = run(command).expect_status(0);
    };
    let _ = run(kernel(&["finalize", "--data", data.to_str().unwrap()])).expect_status(0);
    set("0", "1");
    let kept = usize::from(cluster.view(server).unwrap().about.hosts[0].0);
    for host in (0..3).filter(|host| *host != kept) {
        let folder = cluster.data(host).join(format!("server-{}", server.0));
        until("the deletion of a folder", || {
            (!folder.exists()).then_some(())
        });
    }
    // One of the two hosts learns only from its data folder that it has had the replica.
    cluster.kill((kept + 1) % 3);
    cluster.restart((kept + 1) % 3);
    cluster.wait_until_connected();
    set("1", "3");
    cluster.kill(kept);
    assert_eq!(all(&mut client, server), [1]);
}
