//! The frames of a feed are mapped to one timeline, whichever clocks their timestamps come from.

use crate::harness::{alone, program, turn};
use crate::scene::{Seen, TICKS, frames, hear, lines, play, recording, sbs};
use cmsl_tests::{Cmsl, Outcome, build_by};
use std::io::Write as _;
use std::net::TcpListener;
use std::process::Command;
use std::time::{Instant, UNIX_EPOCH};

fn stamped(clock: impl Fn(i64) -> i64) -> Seen {
    play(
        lines(|ticks, frame| format!("@{:012X}{frame};", clock(ticks))),
        &[],
    )
}

#[test]
fn different_clocks_in_a_recording_are_distinguished() {
    let clean = play(recording("base.beast"), &[]);
    assert_eq!(clean.has_both(191).says("").fixes(), 238);
    for name in ["heartbeats", "receiver-ids"] {
        assert_eq!(
            play(recording(&format!("beast-{name}.beast")), &[])
                .says("")
                .hash(),
            clean.hash()
        );
    }
    for (name, said) in [
        ("radarcape-clock", "GPS time"),
        ("two-receivers", "several clocks"),
    ] {
        let seen = play(
            recording(&format!("beast-{name}.beast")),
            &["--format", "beast"],
        );
        assert_eq!(
            seen.has_both(191)
                .says(said)
                .says("1 of 385 frames")
                .fixes(),
            238
        );
    }
    let mlat = play(recording("beast-mlat-results.beast"), &[]);
    assert_eq!(
        mlat.has_both(191).says("").aircraft("4ca111")["type"],
        "mlat"
    );
    let status = play(recording("sbs-air-sta-lines.sbs"), &[]);
    assert_eq!(status.has_both(192).says("").json["now"], 1_715_990_429.7);
}

#[test]
fn restarts_wraps_stray_times_and_midnight_break_no_track() {
    let half = 40 * TICKS;
    stamped(|ticks| {
        if ticks < half {
            ticks + 9999 * TICKS
        } else {
            ticks - half + 1
        }
    })
    .has_both(191)
    .says("restart");
    stamped(|ticks| (ticks - half + 1).rem_euclid(1 << 48))
        .has_both(191)
        .says("");
    for stray in [TICKS, 5000 * TICKS] {
        stamped(|ticks| if ticks == half { stray } else { ticks })
            .has_both(191)
            .says("feed: ");
    }
    stamped(|ticks| if ticks % (7 * TICKS) == 0 { 0 } else { ticks })
        .has_both(191)
        .says("");
    stamped(|ticks| (((ticks / TICKS + 86_360) % 86_400) << 30) | (ticks % TICKS * 1000 / 12))
        .has_both(191)
        .says("feed: ");
    let clean = play(sbs(), &[]).hash();
    assert_eq!(
        play(sbs().replace("05/18", "05/17"), &[]).says("").hash(),
        clean
    );
    assert_eq!(
        play(sbs().replacen("2024", "1999", 1), &[])
            .says("far from")
            .hash(),
        clean
    );
}

#[test]
fn silence_is_not_mistaken_for_a_clock_change() {
    let seen = stamped(|ticks| {
        if ticks < 40 * TICKS {
            ticks
        } else {
            ticks + 600 * TICKS
        }
    });
    seen.has_both(95).says("");
}

#[test]
fn a_recording_is_paced_from_its_first_frame() {
    for (name, fixes) in [
        ("beast-uptime-3-days-default-speed.beast", 238),
        ("sbs-recording-default-speed.sbs", 240),
    ] {
        let start = Instant::now();
        assert_eq!(
            play(recording(name), &["--speed", "20", "--seconds", "20"]).fixes(),
            fixes
        );
        // This is a lower bound, so a slow machine cannot fail it.
        assert!(start.elapsed().as_secs_f64() > 2.9);
    }
}

/// Starts a fake receiver that sends `bytes` to three sensors, and returns its URL.
fn receiver(bytes: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let feed = format!("tcp://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let sensors = [(); 3].map(|()| listener.accept().unwrap().0);
        sensors
            .into_iter()
            .for_each(|mut sensor| sensor.write_all(&bytes).unwrap());
    });
    feed
}

/// Calls `run` with a value for `--seconds` that lets the sensors read the whole scene and lose their receiver.
/// The limit includes their start, which can take all of it on a busy machine.
fn past_the_end_of_the_feed(run: impl Fn(&str) -> Seen) -> Seen {
    let seen = run("5");
    let Outcome { stdout, stderr, .. } = &seen.outcome;
    if stdout.contains("\"frames\":384,") && stderr.contains("does not answer") {
        seen
    } else {
        run("60")
    }
}

fn unix_seconds() -> f64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_live_feed_has_real_time_and_two_sensors_count_each_message_once() {
    // aircraft.json reports the current time, not the time of the recording. Messages that arrive
    // in one burst may be dated slightly before their arrival.
    let earliest = unix_seconds() - 30.0;
    let assert_present = |seen: &Seen| {
        let now = seen.json["now"].as_f64().unwrap();
        assert!((earliest..=unix_seconds()).contains(&now), "{seen:?}");
    };
    assert_present(
        hear(&["--once", "--feed", &receiver(recording("live-now.beast"))]).has_both(191),
    );
    let untimed = || {
        receiver(
            recording("avr-without-last-newline.avr")
                .into_iter()
                .chain(*b"\n")
                .collect(),
        )
    };
    let alone =
        past_the_end_of_the_feed(|seconds| hear(&["--seconds", seconds, "--feed", &untimed()]));
    assert_present(alone.has_both(191).says("does not answer"));
    let replicated = past_the_end_of_the_feed(|seconds| {
        Seen::of(|folder| {
            let _turn = turn();
            let words = [
                "--",
                "--seconds",
                seconds,
                "--json",
                "--write-json",
                folder,
                "--feed",
                &untimed(),
            ];
            Cmsl::new(["run"]).arg(program()).args(words).run()
        })
    });
    assert_present(replicated.has_both(191).says("does not answer"));
}

#[test]
fn replay_starts_at_once_and_includes_the_last_line() {
    for name in [
        "avr-without-last-newline.avr",
        "beast-uptime-3-days-default-speed.beast",
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let to = format!("tcp://{}", listener.local_addr().unwrap());
        let feed = format!("air_traffic/recordings/{name}");
        let outcome = alone([
            "--feed", &feed, "--rate", "6.4", "--speed", "200", "--replay", &to,
        ]);
        assert_eq!(outcome.stdout, "replay: 384 frames\n", "{outcome:?}");
        let mut sent = Vec::new();
        std::io::copy(&mut listener.accept().unwrap().0, &mut sent).unwrap();
        play(sent, &[]).has_both(191);
    }
}

#[test]
fn bursts_of_merged_receivers_and_a_silence_after_a_restart_keep_their_lengths() {
    let mut merged = frames();
    merged.sort_by_key(|(ticks, frame)| (ticks / TICKS, frame.contains("AB5678")));
    let line = |(ticks, frame): &(i64, String)| {
        let ticks = ticks + i64::from(frame.contains("AB5678")) * 3600 * TICKS;
        format!("@{ticks:012X}{frame};\n") + &format!("@{ticks:012X}02C60B9ED4497C;\n").repeat(50)
    };
    play(merged.iter().map(line).collect::<String>(), &[])
        .has_both(191)
        .says("several clocks");
    // The receiver's clock restarts at second 20, and jumps ahead by 70 s at second 40. That
    // silence must end the tracks. Measured with the clock from before the restart, it would be too
    // short to do so.
    let restarted = stamped(|ticks| match ticks / TICKS {
        ..20 => ticks + 30 * TICKS,
        20..40 => ticks,
        _ => ticks + 70 * TICKS,
    });
    restarted.has_both(95).says("restart");
}

#[test]
#[ignore = "takes long"]
fn sensor_of_a_live_feed_is_restarted_after_its_host_dies() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let feed = format!("tcp://{}", silent.local_addr().unwrap());
    let (_turn, data) = (turn(), tempfile::tempdir().unwrap());
    let words = [
        "--kill",
        "host2@4",
        "--restart",
        "host2@5",
        "--",
        "--seconds",
        "8",
        "--feed",
        &feed,
    ];
    let outcome = Cmsl::new(["run"])
        .arg(program())
        .arg("--data")
        .arg(data.path())
        .args(words)
        .run();
    assert!(
        outcome.stderr.contains("sensor 1 is started again"),
        "{outcome:?}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn messages_with_equal_times_are_merged_only_if_identical() {
    let _turn = turn();
    let program = build_by(Cmsl::new(["build"]), "tests/air_traffic/moments.cmsl");
    assert_eq!(
        cmsl_tests::run(Command::new(program))
            .expect_status(0)
            .stdout,
        "clocks -2 apart: 5 messages, squawk 1200\n\
         clocks 0 apart: 5 messages, squawk 1200\n\
         clocks 2 apart: 5 messages, squawk 1200\n\
         one time: 2 messages, squawk 7700\n\
         the first comes last: 2 messages, squawk 7700\n"
    );
}
