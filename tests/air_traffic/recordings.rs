//! Recording the feed into blobs, and playing it from there.

use crate::harness::{Audit, program, turn};
use cmsl_harness::{Hosts, Process, until};
use cmsl_runtime::status;
use cmsl_tests::{Outcome, run};
use std::io::{Read, Write};
use std::process::Command;

fn start() -> Hosts {
    let hosts = Hosts::running(4, &program(), &[]);
    until("four ready hosts", || {
        let status = status::ask(&hosts.addresses).ok()?;
        (status
            .hosts
            .iter()
            .filter(|host| status.lacks(host.id).is_none())
            .count()
            == 4)
            .then_some(())
    });
    hosts
}

fn command(hosts: &Hosts, words: &str) -> Command {
    let mut command = Command::new(program());
    command
        .args(words.split(' '))
        .env("CMSL_CLUSTER", hosts.address_list());
    command
}

fn tower(hosts: &Hosts, words: &str) -> Outcome {
    run(command(hosts, &format!("-- --speed max --json {words}")))
}

/// Returns the offset of the first segment of a recording, and the content of all segments.
fn stored(hosts: &Hosts, recording: &str) -> (usize, String) {
    let blob = |words: &str| {
        run(command(
            hosts,
            &format!("kernel blob {words} --cluster {}", hosts.address_list()),
        ))
        .stdout
    };
    let (listing, prefix) = (blob("list recordings"), format!("\t{recording}/"));
    let offsets = Vec::from_iter(
        listing
            .lines()
            .filter_map(|line| Some(line.split_once(&prefix)?.1)),
    );
    let content = offsets
        .iter()
        .map(|offset| blob(&format!("get recordings {recording}/{offset}")));
    (
        offsets.first().map_or(0, |it| it.parse().unwrap()),
        content.collect(),
    )
}

fn sample_text() -> String {
    let mut text = String::new();
    let file = std::fs::File::open(crate::harness::sample()).unwrap();
    flate2::read::GzDecoder::new(file)
        .read_to_string(&mut text)
        .unwrap();
    text
}

#[test]
#[ignore = "takes long"]
fn recording_gives_the_same_tracks_after_a_host_has_lost_its_disk() {
    let (_turn, mut hosts) = (turn(), start());
    Audit::of(&tower(&hosts, "--record sample --keep 4").expect_status(0)).assert_sound();
    for (words, why) in [
        ("--record sample", "it exists already"),
        ("--feed blob:other", "not found"),
    ] {
        let refused = tower(&hosts, words).expect_status(1).stderr;
        assert!(refused.contains(why), "{refused}");
    }
    assert!(
        hosts
            .data(1)
            .join("fragments")
            .read_dir()
            .unwrap()
            .next()
            .is_some()
    );
    hosts.kill(1);
    std::fs::remove_dir_all(hosts.data(1)).unwrap();
    Audit::of(&tower(&hosts, "--feed blob:sample").expect_status(0)).assert_sound();
}

#[test]
#[ignore = "takes long"]
fn recording_of_a_receiver_keeps_its_newest_bytes_and_survives_its_recorder() {
    let (_turn, mut hosts, text) = (turn(), start(), sample_text());
    let receiver = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let words = format!(
        "-- --feed tcp://{} --record live --keep 0.25",
        receiver.local_addr().unwrap()
    );
    let feed = text.clone();
    // Each connection gets the whole sample, and then stays silent.
    std::thread::spawn(move || {
        let serve = |mut to: std::net::TcpStream| (to.write_all(feed.as_bytes()), to);
        receiver.incoming().flatten().map(serve).collect::<Vec<_>>()
    });
    let log = hosts.folder.path().join("main.log");
    let main = Process::spawn_logged(&mut command(&hosts, &words), &log);
    for copies in [1, 2] {
        let kept = until("the recording", || {
            let (start, kept) = stored(&hosts, "live");
            (start + kept.len() == copies * text.len()).then_some(kept)
        });
        assert!(text.ends_with(&kept) && (240 << 10..=256 << 10).contains(&kept.len()));
        if copies == 1 {
            hosts.kill(0);
        }
    }
    assert!(
        main.log().contains("the recording is interrupted"),
        "{}",
        main.log()
    );

    drop(main);
    let _ = run(command(&hosts, &format!("{words} --seconds 2"))).expect_status(0);
    let (start, kept) = stored(&hosts, "live");
    assert!(start + kept.len() > 2 * text.len());
}

#[test]
#[ignore = "takes long"]
fn file_is_recorded_whole_although_the_run_has_a_time_limit() {
    let (_turn, hosts, text) = (turn(), start(), sample_text().repeat(12));
    let file = hosts.folder.path().join("feed");
    std::fs::write(&file, &text).unwrap();
    let words = format!("--feed {} --record all --seconds 0.1", file.display());
    let _ = tower(&hosts, &words);
    assert_eq!(stored(&hosts, "all").1.len(), text.len());
}
