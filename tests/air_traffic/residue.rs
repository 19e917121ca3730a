//! A long run keeps nothing of its failed sensors and its past alerts.

use crate::harness::{program, turn};
use cmsl_harness::{Process, until};
use cmsl_runtime::status;
use cmsl_tests::programs::start_hosts;
use cmsl_tests::{Cmsl, build_by};
use std::fs;
use std::net::TcpListener;
use std::process::{Command, Stdio};

#[test]
#[ignore = "takes long"]
fn replaced_sensor_leaves_no_server_and_few_journals() {
    let (_turn, journals) = (turn(), tempfile::tempdir().unwrap());
    let mut hosts = start_hosts(&program(), &[]);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let feed = format!("tcp://{}", silent.local_addr().unwrap());
    // A run starts at generation 0, so these stand in for the generations 8 and 7 before the next.
    let [old, recent] = [-7, -6].map(|it| journals.path().join(format!("sensor-1-{it}.journal")));
    for path in [&old, &recent] {
        fs::write(path, "sensor 1 0\n").unwrap();
    }
    let mut command = Command::new(program());
    command.env("CMSL_CLUSTER", hosts.address_list());
    command.args(["--", "--sensors", "1", "--feed", &feed, "--journals"]);
    let _main = Process::spawn(command.arg(journals.path()).stdout(Stdio::null()));
    let exists = |name: &str| journals.path().join(name).exists().then_some(());
    let addresses = hosts.addresses.clone();
    let sensors = || {
        let servers = status::ask(&addresses).ok()?.servers.into_iter();
        let sensors = servers.filter(|server| server.about.class == "adsb_sensor");
        Some(sensors.map(|it| it.about.hosts[0]).collect::<Vec<_>>())
    };
    until("the radar", || exists("sensor-3-0.journal"));
    let first = until("the sensor", || sensors()?.pop());

    // The restart tells `main` at once that the sensor is gone.
    hosts.kill(first.0.into());
    hosts.start(first.0.into(), &program());
    until("the replacement as the only sensor", || {
        sensors().filter(|hosts| hosts.len() == 1 && hosts[0] != first)
    });
    until("removal of the old journal", || {
        (!old.exists()).then_some(())
    });
    assert!(recent.exists());
}

#[test]
#[ignore = "takes long"]
fn alert_is_forgotten_ten_minutes_after_its_end() {
    let _turn = turn();
    let program = build_by(Cmsl::new(["build"]), "tests/air_traffic/residue.cmsl");
    let outcome = cmsl_tests::run(Command::new(program)).expect_status(0);
    assert_eq!(outcome.stdout, "new in minute 0\nnew in minute 50\n");
}
