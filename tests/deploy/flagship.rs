//! Deploys the air-traffic-control example as a service on empty machines. After the loss of a
//! machine and an upgrade, its tracks must equal those of an undisturbed run.

use crate::machines::{ALL, Machines};
use crate::receiver::Receiver;
use cmsl_harness::until_within;
use cmsl_tests::{Cmsl, Outcome, build_by};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(120);

/// Returns the track hash of an unreplicated run.
fn undisturbed(program: &Path) -> String {
    let mut command = Command::new(program);
    command.args(["--", "--unreplicated", "--json", "--speed", "max"]);
    let outcome = cmsl_tests::run(command).expect_status(0);
    hash_in(&outcome.stdout).unwrap()
}

/// Extracts the track hash from a final report.
fn hash_in(text: &str) -> Option<String> {
    let (_, rest) = text.split_once("\"track_hash\":\"")?;
    Some(rest.split_once('"')?.0.to_owned())
}

/// Returns the machine whose web page shows aircraft, if any.
fn shows_aircraft(machines: &Machines) -> Option<usize> {
    machines.network.addresses(3).iter().position(|address| {
        let address = SocketAddr::new(address.ip(), 8080);
        let Ok(mut page) = TcpStream::connect_timeout(&address, Duration::from_millis(300)) else {
            return false;
        };
        let mut text = String::new();
        let _ = page.write_all(b"GET /aircraft.json HTTP/1.0\r\n\r\n");
        let _ = page.read_to_string(&mut text);
        text.contains("\"hex\"")
    })
}

/// Returns the reports that `main` printed at the end of the feed, from all machines.
fn accounts(machines: &Machines) -> Vec<String> {
    let logs = (0..3).map(|host| machines.ask(host, "cat /run/services/*.log"));
    let lines = |log: Outcome| {
        let lines = log.stdout.lines().map(str::to_owned);
        lines
            .filter(|line| line.contains("\"track_hash\""))
            .collect::<Vec<_>>()
    };
    logs.flat_map(lines).collect()
}

#[test]
#[ignore = "needs root, iproute2 and openssh-server"]
fn the_flagship_survives_a_machine_and_an_upgrade() {
    // Optimise as the example's other tests do: unoptimised hosts time out on a busy machine.
    let command = Cmsl::new(["build"]).env("CARGO_PROFILE_DEV_OPT_LEVEL", "1");
    let program = build_by(command, "examples/air-traffic-control");
    let expected = undisturbed(&program);
    let mut machines = Machines::new(3);
    let receiver = Receiver::start(&program, &machines);
    let main = [
        "--feed",
        &receiver.feed,
        "--format",
        "beast",
        "--once",
        "--json",
    ];
    let main = [&["--service", "--"], &main[..], &["--http", "0.0.0.0:8080"]].concat();

    let start = Instant::now();
    let deploy = |machines: &Machines, program: &Path| {
        let outcome = machines.deploy(program, ALL, &main);
        assert_eq!(outcome.status, Some(0), "{outcome:?}");
    };
    deploy(&machines, &program);
    let shown = until_within(PATIENCE, "aircraft", || shows_aircraft(&machines));
    println!(
        "the first aircraft after {:.1} s",
        start.elapsed().as_secs_f64()
    );

    // The machine on which `main` runs is lost with its disk, and comes back empty.
    machines.lose(shown);
    until_within(PATIENCE, "aircraft on another machine", || {
        shows_aircraft(&machines).filter(|host| *host != shown)
    });
    machines.boot(shown);
    deploy(&machines, &program);

    let later = machines
        .folder
        .path()
        .join("later")
        .join(program.file_name().unwrap());
    upgrade(&program, &later);
    deploy(&machines, &later);
    assert_eq!(accounts(&machines), [""; 0], "the feed ended too early");
    receiver.finish();
    let account = until_within(PATIENCE, "account", || accounts(&machines).pop());
    assert_eq!(hash_in(&account), Some(expected), "{account}");
    assert!(account.contains("\"lost\":0,\"duplicates\":0"), "{account}");
}

/// Creates another version of a program by appending bytes to its executable.
fn upgrade(program: &Path, later: &PathBuf) {
    fs::create_dir(later.parent().unwrap()).unwrap();
    fs::copy(program, later).unwrap();
    let mut file = fs::File::options().append(true).open(later).unwrap();
    file.write_all(b"later").unwrap();
}
