//! A `main` dies, and its orphaned sensors keep reading a live feed alongside the sensors of the
//! next `main`.

use crate::harness::{Audit, alone, program, sample, turn};
use cmsl_harness::{Process, until};
use cmsl_tests::programs::start_hosts;
use flate2::read::GzDecoder;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

const SENSORS: usize = 3;

/// Returns the first lines of the sample, with timestamps added.
fn timed_lines() -> Vec<String> {
    let lines = BufReader::new(GzDecoder::new(File::open(sample()).unwrap())).lines();
    let timed = (1..=6_000_u64).zip(lines).map(|(number, line)| {
        let ticks = number * 48_000;
        format!("@{ticks:012X}{}\n", &line.unwrap()[1..])
    });
    timed.collect()
}

fn sensors_at(receiver: &TcpListener) -> [TcpStream; SENSORS] {
    std::array::from_fn(|_| until("sensor", || receiver.accept().ok()).0)
}

fn play(sensors: [TcpStream; SENSORS], lines: &[String]) {
    for mut sensor in sensors {
        // A sensor that has been replaced closes its connection.
        let _ = sensor.write_all(lines.concat().as_bytes());
    }
}

fn have_ended(journals: &Path) -> bool {
    let texts = fs::read_dir(journals).unwrap();
    let texts = texts.map(|entry| fs::read_to_string(entry.unwrap().path()).unwrap());
    texts.filter(|text| text.contains("ended")).count() == SENSORS
}

#[test]
#[ignore = "takes long"]
fn orphaned_sensors_do_not_consume_their_successors_sequence_numbers() {
    let lines = timed_lines();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("feed");
    fs::write(&file, lines.concat()).unwrap();
    let words = ["--unreplicated", "--json", "--speed", "max", "--feed"];
    let expected = Audit::of(&alone(words.into_iter().chain(file.to_str())));

    let _turn = turn();
    let hosts = start_hosts(&program(), &[]);
    let receiver = TcpListener::bind("127.0.0.1:0").unwrap();
    receiver.set_nonblocking(true).unwrap();
    let feed = format!("tcp://{}", receiver.local_addr().unwrap());
    let main = |journals: &str| {
        let mut command = Command::new(program());
        command.env("CMSL_CLUSTER", hosts.address_list());
        command.args(["--", "--json", "--once", "--feed", &feed, "--journals"]);
        command.arg(folder.path().join(journals));
        command
    };
    let lost = Process::spawn(main("lost").stdout(Stdio::null()));
    let left = sensors_at(&receiver);
    drop(lost);
    let next = main("next");
    let next = std::thread::spawn(move || cmsl_tests::run(next));
    let successors = sensors_at(&receiver);

    play(left, &lines[lines.len() / 2..]);
    until("exit of the orphaned sensors", || {
        have_ended(&folder.path().join("lost")).then_some(())
    });
    play(successors, &lines);
    let account = Audit::of(&next.join().unwrap());
    let hash = expected.text("track_hash");
    assert_eq!(account.text("track_hash"), hash, "{}", account.all());
    assert_eq!(account.number("lost"), 0, "{}", account.all());
}
