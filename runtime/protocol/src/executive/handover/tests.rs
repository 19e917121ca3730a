//! Tests of leadership transfer.

use super::*;
use crate::executive::harness::{Harness, executes, frontier, id, proposals, receivers};
use crate::executive::{Advice, Candidacy, Configuration, Message, Role};
use crate::{Input, Verdict};

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

fn asks_to_lead(message: &Message) -> bool {
    matches!(message, Message::Heartbeat(heartbeat) if heartbeat.advice == Advice::Lead)
}

/// Runs the leader for ten seconds with round-trip time `own`, while replica 2 reports `other` and
/// replica 1 twice that. Returns the recipient and the elapsed time of each handover request.
fn successors(bench: &mut Harness, own: Duration, other: Duration) -> Vec<(u16, Duration)> {
    let before = bench.now;
    let mut named = Vec::new();
    while bench.now.since(before) < ms(10_000) {
        bench.now = bench.now + ms(50);
        let mut word = bench.beat();
        word.timing.answers = Some((bench.now - own, Duration::ZERO));
        word.timing.quorum = Some(other * 2);
        bench.deliver(1, &Message::Heartbeat(word.clone()));
        word.timing.quorum = Some(other);
        bench.deliver(2, &Message::Heartbeat(word));
        let out = bench.step(Input::Tick);
        let passed = bench.now.since(before);
        named.extend(
            receivers(&out, asks_to_lead)
                .into_iter()
                .map(|replica_id| (replica_id, passed)),
        );
    }
    named
}

#[test]
fn slow_leader_hands_over_to_best_connected_peer() {
    let mut bench = Harness::leading();
    let named = successors(&mut bench, ms(80), ms(1));
    let (replica_id, after) = named[0];
    assert!(named.iter().all(|(named, _)| *named == replica_id));
    assert_eq!(replica_id, 2);
    assert!((SLOW_PERIOD..SLOW_PERIOD * 2).contains(&after), "{after:?}");
    // If the successor does not take over, the leader stops asking.
    assert!(named.last().unwrap().1 < SLOW_PERIOD * 4);
    // The replica keeps reporting its round-trip time as leader, however fast its idle links are.
    assert!(bench.replica.round_trip_as_leader() > Some(ms(70)));
    successors(&mut bench, ms(1), ms(1));
    assert!(bench.replica.round_trip_as_leader() > Some(ms(70)));
}

#[test]
fn slightly_slower_leader_does_not_hand_over() {
    for (own, other) in [(ms(80), ms(20)), (ms(5), Duration::from_micros(100))] {
        assert_eq!(successors(&mut Harness::leading(), own, other), []);
    }
}

#[test]
fn transfer_waits_for_the_commit_and_is_given_up_if_the_successor_does_not_lead() {
    let mut bench = Harness::leading();
    successors(&mut bench, ms(1), ms(1));
    let asked = bench.ask(id(1));
    let proposed = bench.executed(&asked, "change", Verdict::Completed);
    let out = bench.step(Input::HandOverTo(ReplicaId(2)));
    assert_eq!(receivers(&out, asks_to_lead), [0; 0]);
    assert_eq!(executes(&bench.ask(id(2))), []);
    let (ballot, command) = (bench.ballot(), proposals(&proposed)[0].id);
    let out = bench.deliver(
        1,
        &Message::Voted {
            ballot,
            id: command,
        },
    );
    assert_eq!(
        (receivers(&out, asks_to_lead), executes(&out)),
        (vec![2], vec![])
    );
    bench.now = bench.now + bench.replica.election_range().0;
    assert_eq!(executes(&bench.deliver(1, &bench.heartbeat())), [id(2)]);
}

#[test]
fn distant_peer_is_no_successor() {
    let mut bench = Harness::leading();
    successors(&mut bench, ms(1), ms(4));
    assert_eq!(bench.replica.suitable_successors(), [ReplicaId(2)]);
}

/// A rest would preserve the peer's average, and the peer would never get a leader for balance.
#[test]
fn leader_measures_until_a_nearby_peer_is_a_successor_again() {
    for (reported, needs_samples) in [(ms(3), true), (ms(2), false)] {
        let mut bench = Harness::leading();
        successors(&mut bench, ms(2), reported);
        let suitable = bench.replica.suitable_successors();
        assert_eq!(suitable.contains(&ReplicaId(1)), !needs_samples);
        assert_eq!(bench.replica.has_doubtful_link(), needs_samples);
    }
}

#[test]
fn handover_request_is_accepted_only_from_the_leader() {
    for (from, role) in [(1, Role::Trying), (2, Role::Following)] {
        let mut bench = Harness::new(3);
        bench.now = bench.now + ms(1_000);
        let mut word = bench.beat();
        word.advice = Advice::None;
        bench.step(Input::Tick);
        bench.deliver(2, &Message::Heartbeat(word.clone()));
        word.promised = word.promised.above(ReplicaId(1));
        word.stands = Candidacy::Leads;
        bench.deliver(1, &Message::Heartbeat(word.clone()));
        let (ballot, first) = (word.promised, crate::LogIndex(1));
        bench.deliver(1, &Message::NextBallot { ballot, first });
        word.advice = Advice::Lead;
        bench.deliver(from, &Message::Heartbeat(word));
        assert_eq!(bench.replica.role(), role);
    }
}

#[test]
fn stopping_leader_hands_over_immediately_and_times_out() {
    let mut bench = Harness::leading();
    successors(&mut bench, ms(1), ms(1));
    let out = bench.step(Input::MayServe(MayServe::HandOver));
    assert_eq!(receivers(&out, asks_to_lead), [2]);
    assert_eq!(bench.replica.role(), Role::Leading);
    successors(&mut bench, ms(1), ms(1));
    assert_eq!(bench.replica.role(), Role::Following);
}

#[test]
fn removed_leader_names_its_successor() {
    let mut bench = Harness::leading();
    successors(&mut bench, ms(1), ms(1));
    let replica_ids = [1, 2].map(ReplicaId).into();
    let proposed = bench.step(Input::Members { replica_ids });
    let (ballot, id) = (bench.ballot(), proposals(&proposed)[0].id);
    let out = bench.deliver(1, &Message::Voted { ballot, id });
    assert_eq!(receivers(&out, asks_to_lead), [2]);
    assert_eq!(bench.replica.role(), Role::Following);
}

#[test]
fn request_of_a_removed_leader_is_accepted() {
    let mut bench = Harness::new(3);
    bench.now = bench.now + ms(1_000);
    let mut word = bench.beat();
    word.advice = Advice::None;
    bench.step(Input::Tick);
    bench.deliver(2, &Message::Heartbeat(word.clone()));
    let (ballot, first) = (word.promised.above(ReplicaId(1)), crate::LogIndex(1));
    bench.deliver(1, &Message::NextBallot { ballot, first });
    let remaining = Configuration::new([0, 2].map(ReplicaId).into()).unwrap();
    bench.replica.recover_configuration(remaining);
    word.advice = Advice::Lead;
    bench.deliver(1, &Message::Heartbeat(word));
    assert_eq!(bench.replica.role(), Role::Trying);
}

/// With five replicas, a peer may be near the leader but far from a quorum. No sample changes that.
#[test]
fn steady_links_of_five_replicas_need_no_samples() {
    let mut bench = Harness::trying(5);
    bench.promises(1, frontier());
    bench.promises(2, frontier());
    for _ in 0..200 {
        bench.now = bench.now + ms(50);
        for (peer, round_trip, quorum) in [(1, 30, 30), (2, 30, 30), (3, 50, 70), (4, 50, 70)] {
            let mut word = bench.beat();
            word.timing.answers = Some((bench.now - ms(round_trip), Duration::ZERO));
            word.timing.quorum = Some(ms(quorum));
            bench.deliver(peer, &Message::Heartbeat(word));
        }
        bench.step(Input::Tick);
    }
    assert_eq!(bench.replica.suitable_successors(), [1, 2].map(ReplicaId));
    assert!(!bench.replica.has_doubtful_link());
}
