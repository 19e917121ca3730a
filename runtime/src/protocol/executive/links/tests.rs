//! What a device measures and how long it then waits, by one device whose others the test plays.

use super::*;
use crate::protocol::executive::Message;
use crate::protocol::executive::bench::{Bench, id, receivers};
use crate::protocol::{Input, Verdict};

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Both others answer heartbeats so long after they were sent, and had them for a while.
fn answer_late(bench: &mut Bench, round_trip: Duration) {
    let held = ms(20);
    for _ in 0..100 {
        bench.now = bench.now + ms(50);
        let mut word = bench.beat();
        word.timing.answers = Some((bench.now - round_trip - held, held));
        for other in [1, 2] {
            bench.says(other, &Message::Heartbeat(word.clone()));
        }
        bench.step(Input::Tick);
    }
}

#[test]
fn the_time_that_another_had_a_heartbeat_is_not_on_the_way() {
    let mut bench = Bench::new(3);
    bench.step(Input::Tick);
    bench.now = bench.now + ms(1_000);
    answer_late(&mut bench, ms(100));
    let measured = bench.replica_id.quorum_round_trip().unwrap();
    assert!((ms(99)..=ms(101)).contains(&measured), "{measured:?}");
}

#[test]
fn who_is_far_away_may_be_silent_for_longer() {
    for (round_trip, silence) in [(ms(5), ms(150)), (ms(300), ms(600))] {
        let mut bench = Bench::leading();
        answer_late(&mut bench, round_trip);
        let connected = |time: Time| {
            let config = &bench.replica_id.config;
            bench.replica_id.election.connected(config, time).len()
        };
        assert_eq!(connected(bench.now + silence - ms(5)), 3);
        assert_eq!(connected(bench.now + silence + ms(5)), 1);
    }
}

/// Otherwise a slow link would carry the same again and again.
#[test]
fn what_is_on_its_way_is_not_sent_again() {
    let proposes = |message: &Message| matches!(message, Message::BeginBallot { .. });
    let mut bench = Bench::leading();
    answer_late(&mut bench, ms(300));
    let asked = bench.ask(id(1));
    let out = bench.executed(&asked, "change", Verdict::Completed);
    assert_eq!(receivers(&out, proposes), [1, 2]);
    let begun = bench.now;
    let mut again = Vec::new();
    while again.is_empty() {
        bench.now = bench.now + ms(50);
        let mut word = bench.beat();
        word.timing.answers = Some((bench.now - ms(300), Duration::ZERO));
        bench.says(1, &Message::Heartbeat(word.clone()));
        bench.says(2, &Message::Heartbeat(word));
        again = receivers(&bench.step(Input::Tick), proposes);
    }
    let took = bench.now.since(begun);
    assert!((ms(550)..=ms(700)).contains(&took), "{took:?}");
}
