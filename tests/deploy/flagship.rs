//! Deploys the air-traffic-control example as a service on empty machines. After the loss of a
//! machine, an upgrade and a restore, its tracks must equal those of an undisturbed run.

use crate::expect;
use crate::machines::{ALL, Machines};
use crate::receiver::Receiver;
use cmsl_harness::until_within;
use cmsl_tests::{Cmsl, build_by};
use std::collections::BTreeMap;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const NAME: &str = "air-traffic-control";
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
        let address = SocketAddr::new(address.ip(), 80);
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
    let line = "journalctl --unit cmsl-air-traffic-control --output cat | grep track_hash; true";
    let logs: String = (0..3).map(|host| machines.ask(host, line)).collect();
    logs.lines().map(str::to_owned).collect()
}

/// Returns the number of reports of each sensor in the most advanced replica. Asserts that every replica
/// has each report up to the last one exactly once.
fn reports(machines: &Machines, program: &Path) -> BTreeMap<u64, u64> {
    let mut inspect = Command::new(program);
    inspect.args([
        "inspect",
        "--server",
        "database",
        "--method",
        "audit",
        "--cluster",
    ]);
    inspect.arg(machines.key());
    let mut counts = BTreeMap::new();
    for sensor in cmsl_tests::run(inspect)
        .expect_status(0)
        .stdout
        .split("|sensor ")
        .skip(1)
    {
        let numbers: Vec<u64> = sensor
            .split(' ')
            .take(4)
            .map(|it| it.parse().unwrap())
            .collect();
        let [number, last, ahead, count] = numbers[..] else {
            panic!("{sensor}");
        };
        assert_eq!(count, last + ahead, "sensor {sensor}");
        counts.insert(number, last.max(*counts.get(&number).unwrap_or(&0)));
    }
    assert_eq!(counts.len(), 3, "{counts:?}");
    counts
}

#[track_caller]
fn assert_none_is_lost(before: &BTreeMap<u64, u64>, after: &BTreeMap<u64, u64>) {
    let is_kept = |(sensor, count): (&u64, &u64)| *count > 0 && after[sensor] >= *count;
    assert!(before.iter().all(is_kept), "{before:?} became {after:?}");
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn the_flagship_is_deployed_broken_upgraded_restored_and_removed() {
    // Optimise as the example's other tests do: unoptimised hosts time out on a busy machine.
    let command = Cmsl::new(["build"]).env("CARGO_PROFILE_DEV_OPT_LEVEL", "1");
    let built = build_by(command, "examples/air-traffic-control");
    let expected = undisturbed(&built);
    let mut machines = Machines::new(3);
    let [program, later] = ["former", "later"].map(|version| {
        let file = machines.folder.path().join(version).join(NAME);
        another_version(&built, &file, version);
        file
    });
    let (receiver, key) = (Receiver::start(&program, &machines), machines.key());
    let client = ["--client", key.to_str().unwrap()];
    let main = format!(
        "--writable /run/readsb --service -- --feed {} --format beast --once --json \
         --http 0.0.0.0:80 --write-json /run/readsb",
        receiver.feed
    );
    let options = [&client[..], &Vec::from_iter(main.split(' '))].concat();
    let deploy = |machines: &Machines, program: &Path| {
        expect(&machines.deploy(program, ALL, &options), 0, "deployed");
    };

    let start = Instant::now();
    deploy(&machines, &program);
    let shown = until_within(PATIENCE, "aircraft", || shows_aircraft(&machines));
    println!(
        "the first aircraft after {:.1} s",
        start.elapsed().as_secs_f64()
    );
    let file = machines.ask(shown, "runuser -u nobody cat /run/readsb/aircraft.json");
    assert!(file.contains("\"aircraft\""), "{file}");

    // The machine on which `main` runs is lost with its disk, and comes back empty.
    let before = reports(&machines, &program);
    machines.lose(shown);
    until_within(PATIENCE, "aircraft on another machine", || {
        shows_aircraft(&machines).filter(|host| *host != shown)
    });
    machines.boot(shown);
    deploy(&machines, &program);
    deploy(&machines, &later);
    let upgraded = reports(&machines, &program);
    assert_none_is_lost(&before, &upgraded);
    assert_eq!(accounts(&machines), [""; 0], "the feed ended too early");

    // All machines are lost. Without `main`, no sensor can send again what the backup might lack.
    let backup = machines.folder.path().join("backup");
    machines.kernel(0, NAME, "backup /root/backup");
    fs::copy(machines.file(0, "/root/backup"), &backup).unwrap();
    (0..3).for_each(|host| machines.lose(host));
    (0..3).for_each(|host| machines.boot(host));
    let restore = [&client[..], &["--restore", backup.to_str().unwrap()]].concat();
    expect(&machines.deploy(&later, ALL, &restore), 0, "deployed");
    assert_none_is_lost(&upgraded, &reports(&machines, &program));

    deploy(&machines, &later);
    receiver.finish();
    let account = until_within(PATIENCE, "account", || accounts(&machines).pop());
    assert_eq!(hash_in(&account), Some(expected), "{account}");
    assert!(account.contains("\"lost\":0,\"duplicates\":0"), "{account}");

    expect(
        &machines.deploy(&later, ALL, &["--remove"]),
        0,
        "kept: the data of m3",
    );
    assert_eq!(shows_aircraft(&machines), None);
    assert_eq!(machines.ask(2, "ls /opt/cmsl"), "");
}

/// Creates another version of a program by appending bytes to its executable.
fn another_version(program: &Path, copy: &Path, version: &str) {
    fs::create_dir(copy.parent().unwrap()).unwrap();
    fs::copy(program, copy).unwrap();
    let mut file = fs::File::options().append(true).open(copy).unwrap();
    file.write_all(version.as_bytes()).unwrap();
}
