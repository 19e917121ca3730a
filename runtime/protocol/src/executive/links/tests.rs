//! Tests of latency measurements and the timeouts derived from them.

use super::*;
use crate::executive::Message;
use crate::executive::harness::{Harness, id, receivers};
use crate::{Input, Verdict};

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Makes both peers echo heartbeats with the given round-trip time, after holding each for 20 ms.
fn answer_late(bench: &mut Harness, round_trip: Duration) {
    let held = ms(20);
    for _ in 0..100 {
        bench.now = bench.now + ms(50);
        let mut word = bench.beat();
        word.timing.answers = Some((bench.now - round_trip - held, held));
        for other in [1, 2] {
            bench.deliver(other, &Message::Heartbeat(word.clone()));
        }
        bench.step(Input::Tick);
    }
}

#[test]
fn round_trip_excludes_time_held_by_the_peer() {
    let mut bench = Harness::new(3);
    bench.step(Input::Tick);
    bench.now = bench.now + ms(1_000);
    answer_late(&mut bench, ms(100));
    let measured = bench.replica.quorum_round_trip().unwrap();
    assert!((ms(99)..=ms(101)).contains(&measured), "{measured:?}");
}

#[test]
fn distant_peer_gets_a_longer_timeout() {
    for (round_trip, silence) in [(ms(5), ms(150)), (ms(300), ms(600))] {
        let mut bench = Harness::leading();
        answer_late(&mut bench, round_trip);
        let connected = |time: Time| {
            let config = &bench.replica.config;
            bench.replica.election.connected(config, time).len()
        };
        assert_eq!(connected(bench.now + silence - ms(5)), 3);
        assert_eq!(connected(bench.now + silence + ms(5)), 1);
    }
}

/// Without a longer retransmission timeout, a slow link would carry the same proposal over and
/// over.
#[test]
fn proposal_in_flight_is_not_resent() {
    let proposes = |message: &Message| matches!(message, Message::BeginBallot { .. });
    let mut bench = Harness::leading();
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
        bench.deliver(1, &Message::Heartbeat(word.clone()));
        bench.deliver(2, &Message::Heartbeat(word));
        again = receivers(&bench.step(Input::Tick), proposes);
    }
    let took = bench.now.since(begun);
    assert!((ms(550)..=ms(700)).contains(&took), "{took:?}");
}
