//! Tests of `cmsl deploy`, on containers that run systemd and an ssh server.

mod checks;
mod flagship;
mod gateway;
mod linking;
mod machines;
mod operating;
mod receiver;

use cmsl_runtime::client::{Client, ServerSpec};
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_tests::cluster::harness::{all, append, ledger};
use cmsl_tests::{Cmsl, Outcome};
use machines::{ALL, Machines};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// The program of these tests, and a later version of it.
fn versions(folder: &Path) -> [PathBuf; 2] {
    let program = fs::read(cmsl_tests::beside_tests("cluster-program")).unwrap();
    ["former", "later"].map(|version| {
        let file = folder.join(version).join("ledger");
        fs::create_dir(file.parent().unwrap()).unwrap();
        fs::write(&file, [program.as_slice(), version.as_bytes()].concat()).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
        file
    })
}

/// Asserts the exit status of a deployment, and that it has printed `text`.
#[track_caller]
fn expect(outcome: &Outcome, status: i32, text: &str) {
    let is_so = outcome.status == Some(status) && outcome.stderr.contains(text);
    assert!(
        is_so,
        "expected {status} and `{text}`, got {:?}:\n{}",
        outcome.status, outcome.stderr
    );
}

/// Builds one version of a program, and returns its executable.
fn build(machines: &Machines, version: &str, source: &str) -> PathBuf {
    let executable = machines.folder.path().join(version).join("program");
    let file = machines.folder.path().join(format!("{version}.source"));
    fs::create_dir(&file).unwrap();
    let file = file.join("program.cmsl");
    fs::write(&file, source).unwrap();
    let command = Cmsl::new(["build", "-o"]).arg(&executable).arg(file);
    let _ = command.run().expect_status(0);
    executable
}

/// Returns the steps that the command reported for the machines.
fn steps(outcome: &Outcome) -> Vec<&str> {
    let lines = outcome.stderr.lines();
    lines.filter(|line| line.starts_with('m')).collect()
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn one_command_bootstraps_upgrades_and_repairs_a_cluster() {
    let mut machines = Machines::new(3);
    let [former, later] = versions(machines.folder.path());
    bootstrap(&machines, &former);
    let mut client = machines.client();
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 1);

    // A host that does not start gets its previous version back, and the others are not touched.
    let before = machines.pids("ledger");
    let outcome = machines.deploy(&later, ALL, &["--metrics", "192.0.2.1:4001"]);
    expect(&outcome, 125, "the host on m1 does not start");
    expect(&outcome, 125, "cannot listen on 192.0.2.1:4001");
    expect(&outcome, 125, "the previous version runs again on m1");
    assert_eq!(machines.pids("ledger")[1..], before[1..]);
    expect(&machines.deploy(&former, ALL, &[]), 0, "unchanged");
    append(&mut client, server, 2);

    upgrade(&machines, &later, &mut client, server);
    replace(&mut machines, &later, &mut client, server);
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn a_server_on_protocol_logical_outlives_an_upgrade_and_its_machines() {
    let mut machines = Machines::new(3);
    let [former, later] = versions(machines.folder.path());
    bootstrap(&machines, &former);
    let mut client = machines.client();
    let spec = ServerSpec {
        protocol: Replication::Logical,
        tolerance: 1,
        ..ledger(0)
    };
    let server = client.create(&spec).unwrap()[0];
    (1..=2).for_each(|number| append(&mut client, server, number));
    upgrade(&machines, &later, &mut client, server);
    replace(&mut machines, &later, &mut client, server);
}

/// Deploys the program to three empty machines.
fn bootstrap(machines: &Machines, program: &Path) {
    let dry = machines.deploy(program, ALL, &["--dry-run"]);
    assert_eq!(dry.status, Some(0), "{dry:?}");
    assert_eq!(machines.ask(0, "ls -A /opt"), "");
    let key = machines.key();
    let outcome = machines.deploy(program, ALL, &["--client", key.to_str().unwrap()]);
    assert_eq!(outcome.status, Some(0), "{outcome:?}");
    assert_eq!(steps(&dry), steps(&outcome));
    let mode = fs::metadata(key).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "the key must be private");
    let bootstrapped = "m1: bootstrap the cluster";
    assert!(outcome.stderr.contains(bootstrapped), "{outcome:?}");
    let unit = "/etc/systemd/system/cmsl-ledger.service";
    let verified = machines.attempt(0, &format!("systemd-analyze verify {unit}"));
    let said = (verified.status, verified.stderr.as_str());
    assert_eq!(said, (Some(0), ""), "systemd rejects the unit");
    let logins = || {
        machines.ask(
            1,
            "journalctl --sync; journalctl --unit ssh | grep -c 'Accepted.*admin'",
        )
    };
    assert_eq!(logins(), "2\n", "each deployment logs in once");
    let again = machines.deploy(program, ALL, &[]);
    assert!(again.stderr.contains("unchanged"), "{again:?}");
}

/// Deploys another version, and checks that every call during the upgrade is answered.
fn upgrade(machines: &Machines, program: &Path, client: &mut Client, server: ServerId) {
    std::thread::scope(|scope| {
        let upgrade = scope.spawn(|| machines.deploy(program, ALL, &[]));
        let mut next = 3;
        while !upgrade.is_finished() {
            append(client, server, next);
            next += 1;
        }
        let outcome = upgrade.join().unwrap();
        assert_eq!(outcome.status, Some(0), "{outcome:?}");
        assert_eq!(steps(&outcome).len(), 6, "{outcome:?}");
        assert_eq!(all(client, server), (1..next).collect::<Vec<_>>());
    });
}

/// Wipes a machine and deploys again, then checks that the cluster survives another failure.
fn replace(machines: &mut Machines, program: &Path, client: &mut Client, server: ServerId) {
    let before = all(client, server);
    machines.lose(2);
    machines.boot(2);
    let outcome = machines.deploy(program, ALL, &[]);
    assert_eq!(outcome.status, Some(0), "{outcome:?}");
    let joined = "m3: join the cluster of m1";
    assert!(outcome.stderr.contains(joined), "{outcome:?}");
    machines.kill(0);
    append(&mut machines.client(), server, 0);
    let after = all(&mut machines.client(), server);
    assert_eq!(after, [before, vec![0]].concat());
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn one_command_bootstraps_upgrades_and_repairs_a_byzantine_cluster() {
    let mut machines = Machines::new(4);
    let source = include_str!("../cluster/relay.cmsl");
    let edited = source.replace("return ++count;", "count += 10; return count;");
    let former = build(&machines, "former", source);
    let later = build(&machines, "later", &edited);
    let deploy = |machines: &Machines, program: &Path, expected: &str| {
        let outcome = machines.deploy_byzantine(program, "m1,m2,m3,m4");
        let outcome = outcome.expect_status(0);
        assert!(outcome.stderr.contains(expected), "{outcome:?}");
    };
    deploy(&machines, &former, "operator: bootstrap the cluster");
    assert_eq!(machines.says(&former, &["create", "byzantine"]), "");
    assert_eq!(machines.says(&former, &["add"]), "1\n");
    deploy(&machines, &former, "unchanged");
    let ordinary = machines
        .deploy(&former, "m1,m2,m3,m4", &[])
        .expect_status(2);
    assert!(
        ordinary
            .stderr
            .contains("m1 belongs to a Byzantine cluster"),
        "{ordinary:?}"
    );

    let partial = machines.deploy_byzantine(&later, "m1");
    expect(&partial, 125, "leaves out running hosts");

    machines.lose(2);
    machines.boot(2);
    deploy(&machines, &later, "operator: replace the host m3");
    machines.kill(0);
    assert_eq!(machines.says(&former, &["add"]), "11\n");
    let mut delete = std::process::Command::new(&later);
    delete.args(["kernel", "delete", "relay", "--yes", "--key"]);
    delete.arg(machines.folder.path().join("operator.key"));
    let _ = cmsl_tests::run(delete).expect_status(0);
    assert!(machines.says(&later, &["add"]).starts_with("raised"));
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn turns_and_backoff_outlive_an_upgrade_and_the_loss_of_a_machine() {
    let mut machines = Machines::new(7);
    let source = include_str!("../cluster/backoff.cmsl");
    let [former, later] = [("former", "+= 1"), ("later", "+= 10")]
        .map(|(version, step)| build(&machines, version, &source.replace("+= 1", step)));
    let deploy = |machines: &Machines, program: &Path| {
        let outcome = machines.deploy_byzantine(program, "m1,m2,m3,m4,m5,m6,m7");
        let _ = outcome.expect_status(0);
    };
    deploy(&machines, &former);
    let before = ["create", "add", "contend"].map(|word| machines.says(&former, &[word]));
    assert_eq!(before, ["", "1", "won"]);

    machines.lose(2);
    machines.boot(2);
    deploy(&machines, &later);
    machines.kill(0);
    let after = ["add", "contend"].map(|word| machines.says(&later, &[word]));
    assert_eq!(after, ["11", "won"]);
}
