//! Tests of connectivity, leader detection and election timeouts.
//!
//! A *group* is the set of replicas of one server.

use super::*;
use crate::executive::harness::{Harness, frontier};
use crate::executive::{Advice, Executive, Heartbeat, Message, Role, Timing};
use crate::{Input, Protocol};
use std::collections::BTreeSet;

/// Returns a heartbeat from replica 1 as leader, or from a peer whose last contact with the leader
/// was `leader_age` milliseconds ago.
fn heartbeat(stands: Candidacy, leader_age: Option<u64>) -> Heartbeat {
    Heartbeat {
        promised: leader(),
        alive: true,
        stands,
        connected: true,
        hears: 0b111,
        leader_age: leader_age.map(Duration::from_millis),
        frontier: frontier(),
        voted: LogIndex(0),
        votes: true,
        timing: Timing::default(),
        advice: Advice::None,
    }
}

/// Returns the ballot in which replica 1 leads.
fn leader() -> Ballot {
    Ballot::ZERO.above(ReplicaId(1))
}

/// Makes the heartbeat grant any pre-vote requested up to now.
fn granting(bench: &Harness, mut word: Heartbeat) -> Message {
    word.timing.answers = Some((bench.now, Duration::ZERO));
    word.advice = Advice::MayStand;
    Message::Heartbeat(word)
}

fn pass(bench: &mut Harness, millis: u64) {
    bench.now = bench.now + Duration::from_millis(millis);
}

fn reachable(bench: &mut Harness, ids: &[u16]) {
    let replica_ids = ids.iter().copied().map(ReplicaId).collect();
    bench.step(Input::Reachable { replica_ids });
}

/// Returns a follower that has just received heartbeats from replica 2 and from the leader, replica
/// 1.
fn led() -> Harness {
    let mut bench = Harness::new(3);
    pass(&mut bench, 1000);
    bench.deliver(2, &Message::Heartbeat(heartbeat(Candidacy::No, None)));
    bench.deliver(1, &Message::Heartbeat(heartbeat(Candidacy::Leads, Some(0))));
    bench
}

/// Returns the milliseconds until the replica campaigns, while replica 2 reports no recent leader
/// and grants pre-votes.
fn stands_after(bench: &mut Harness) -> u64 {
    let before = bench.now;
    while bench.replica.role() == Role::Following {
        pass(bench, 1);
        let passed = bench.now.since(before);
        assert!(passed < Duration::from_secs(1));
        bench.step(Input::Tick);
        let word = granting(bench, heartbeat(Candidacy::No, Some(5_000)));
        bench.deliver(2, &word);
    }
    bench.now.since(before).as_millis() as u64
}

#[test]
fn silent_peer_or_one_way_link_is_not_connected() {
    let mut bench = Harness::new(3);
    pass(&mut bench, 1000);
    let mut deaf = heartbeat(Candidacy::No, None);
    deaf.hears = 0b110;
    bench.deliver(2, &Message::Heartbeat(deaf));
    bench.deliver(1, &Message::Heartbeat(heartbeat(Candidacy::No, None)));
    let config = bench.replica.config.clone();
    let (hears, connected) = (config.election_min, config.election_min);
    let at = |time: Time| {
        let election = &bench.replica.election;
        (
            election.hears(hears, time).0,
            election.connected(&config, time).0,
        )
    };
    assert_eq!(at(bench.now), (0b111, 0b011));
    let last = bench.now + connected - Duration::from_nanos(1);
    assert_eq!(at(last), (0b111, 0b011));
    assert_eq!(at(bench.now + connected), (0b001, 0b001));
}

#[test]
fn leader_is_not_settled_while_a_voter_on_a_live_host_is_disconnected() {
    let mut bench = Harness::leading();
    let mut deaf = bench.beat();
    deaf.hears = 0b110;
    bench.deliver(2, &Message::Heartbeat(deaf));
    assert_eq!(bench.replica.settled_round(), None);
    reachable(&mut bench, &[0, 1]);
    assert_eq!(bench.replica.settled_round(), Some(bench.ballot().round));
}

#[test]
fn leader_hint_expires_without_contact() {
    let mut bench = led();
    assert_eq!(bench.replica.leader_hint(), Some(ReplicaId(1)));
    let heard = bench.now;
    let patience = bench.replica.config.election_max;
    bench.replica.now = heard + patience - Duration::from_nanos(1);
    assert_eq!(bench.replica.leader_hint(), Some(ReplicaId(1)));
    bench.replica.now = heard + patience;
    assert_eq!(bench.replica.leader_hint(), None);
}

#[test]
fn indirectly_reachable_leader_is_neither_hinted_nor_deposed() {
    let mut bench = Harness::new(3);
    pass(&mut bench, 1000);
    let before = bench.now;
    while bench.now.since(before) < Duration::from_secs(2) {
        bench.deliver(2, &Message::Heartbeat(heartbeat(Candidacy::No, Some(0))));
        bench.step(Input::Tick);
        assert_eq!(bench.replica.role(), Role::Following);
        assert_eq!(bench.replica.leader_hint(), None);
        pass(&mut bench, 50);
    }
}

/// A candidate is given time to win, as long as it is connected to a quorum.
#[test]
fn connected_candidate_is_not_disrupted() {
    for (connected, undisturbed) in [(true, true), (false, false)] {
        let mut bench = Harness::new(3);
        pass(&mut bench, 1000);
        let before = bench.now;
        let mut word = heartbeat(Candidacy::Tries, None);
        word.connected = connected;
        let mut followed = true;
        while bench.now.since(before) < Duration::from_secs(1) {
            let word = granting(&bench, word.clone());
            bench.deliver(1, &word);
            bench.step(Input::Tick);
            followed &= bench.replica.role() == Role::Following;
            pass(&mut bench, 50);
        }
        assert_eq!(followed, undisturbed);
    }
}

#[test]
fn ballot_owner_counts_as_alive_until_the_timeout() {
    let mut bench = led();
    let first = crate::LogIndex(1);
    let ballot = leader();
    bench.deliver(1, &Message::NextBallot { ballot, first });
    let heard = bench.now;
    let silence = bench.replica.config.election_min;
    assert!(bench.replica.promised_ballot_is_active());
    bench.replica.now = heard + silence - Duration::from_nanos(1);
    assert!(bench.replica.promised_ballot_is_active());
    bench.replica.now = heard + silence;
    assert!(!bench.replica.promised_ballot_is_active());
}

/// Without contact with a leader, a replica campaigns after 150 to 300 ms. If the leader is
/// reported unreachable, it campaigns after one to two heartbeat intervals.
#[test]
fn unreachable_leader_shortens_the_election_timeout() {
    let mut bench = led();
    let took = stands_after(&mut bench);
    assert!((150..=300).contains(&took), "{took} ms");
    let mut bench = led();
    reachable(&mut bench, &[0, 2]);
    assert_eq!(bench.replica.leader_hint(), None);
    let connected = bench.replica.status().connected;
    assert_eq!(connected, [ReplicaId(0), ReplicaId(2)]);
    let took = stands_after(&mut bench);
    assert!((50..=100).contains(&took), "{took} ms");
}

#[test]
fn unreachable_follower_affects_only_connectivity() {
    // It does not matter whether the set includes the replica itself.
    for alive in [&[0, 1][..], &[1]] {
        let mut bench = led();
        reachable(&mut bench, alive);
        assert_eq!(bench.replica.leader_hint(), Some(ReplicaId(1)));
        let connected = bench.replica.status().connected;
        assert_eq!(connected, [ReplicaId(0), ReplicaId(1)]);
        let took = stands_after(&mut bench);
        assert!((150..=300).contains(&took), "{took} ms");
    }
    let mut bench = led();
    reachable(&mut bench, &[0, 1, 2]);
    assert_eq!(bench.replica.status().connected.len(), 3);
}

/// Evidence from before the leader was reported unreachable is disregarded, but later evidence
/// counts.
#[test]
fn peer_contact_with_suspected_leader_delays_the_election() {
    for age in [0, 10] {
        let mut bench = led();
        reachable(&mut bench, &[0, 2]);
        let word = heartbeat(Candidacy::No, Some(age));
        bench.deliver(2, &Message::Heartbeat(word));
        let took = stands_after(&mut bench);
        assert!((50..=100).contains(&took), "{took} ms");
    }
    let mut bench = led();
    reachable(&mut bench, &[0, 2]);
    pass(&mut bench, 10);
    let word = heartbeat(Candidacy::No, Some(9));
    bench.deliver(2, &Message::Heartbeat(word));
    let took = stands_after(&mut bench);
    assert!((140..=300).contains(&took), "{took} ms");
}

/// A leader or candidate keeps its ballot when peers become unreachable, as long as a quorum
/// remains.
#[test]
fn leader_with_a_quorum_keeps_its_ballot() {
    let mut bench = Harness::leading();
    let ballot = bench.ballot();
    reachable(&mut bench, &[0, 1]);
    for _ in 0..20 {
        pass(&mut bench, 50);
        bench.deliver(1, &bench.heartbeat());
        bench.step(Input::Tick);
        assert_eq!(bench.replica.role(), Role::Leading);
    }
    assert_eq!(bench.ballot(), ballot);
}

/// A leader without a quorum steps down after the maximum election timeout, unless it regains a
/// quorum first.
#[test]
fn leader_without_a_quorum_steps_down() {
    let mut bench = Harness::leading();
    let before = bench.now;
    let silence = Duration::from_millis(150);
    let patience = bench.replica.config.election_max;
    while bench.replica.role() == Role::Leading {
        pass(&mut bench, 10);
        bench.step(Input::Tick);
        let passed = bench.now.since(before);
        assert!(passed < Duration::from_secs(1));
    }
    let passed = bench.now.since(before);
    let beat = bench.replica.config.settings.heartbeat;
    let expected = silence + patience..=silence + patience + beat;
    assert!(expected.contains(&passed), "{passed:?}");
    let mut bench = Harness::leading();
    for _ in 0..10 {
        for _ in 0..6 {
            pass(&mut bench, 50);
            bench.step(Input::Tick);
            assert_eq!(bench.replica.role(), Role::Leading);
        }
        bench.deliver(1, &bench.heartbeat());
    }
}

#[test]
fn new_ballot_exceeds_all_promises_of_peers() {
    let mut bench = Harness::new(3);
    let mut word = heartbeat(Candidacy::No, None);
    word.promised.round = 7;
    bench.deliver(2, &Message::Heartbeat(word));
    stands_after(&mut bench);
    assert_eq!(bench.ballot().round, 8);
}

/// In a new group, the first replica campaigns after one to two heartbeat intervals. The others
/// wait longer, as does any restarted replica. A sole member does not wait.
#[test]
fn first_replica_of_a_new_group_campaigns_first() {
    let waits = |replica_count: u16, replica_id: u16, promised: Ballot| {
        let range = (0..50).map(|seed| {
            let configuration =
                Configuration::new((0..replica_count).map(ReplicaId).collect()).unwrap();
            let config = Config::new(ReplicaId(replica_id), configuration);
            let now = Time::from_nanos(1_000_000_000);
            let mut replica = Executive::new(config, seed, now);
            replica.next_ballot = promised;
            replica.start_election_timer();
            replica.election.election_at.since(now).as_millis() as u64
        });
        let range: BTreeSet<u64> = range.collect();
        (*range.first().unwrap(), *range.last().unwrap())
    };
    let (new, old) = (Ballot::ZERO, leader());
    let within = |(from, to): (u64, u64), least: u64, most: u64| {
        let width = most - least;
        least <= from && from < least + width / 4 && most - width / 4 < to && to <= most
    };
    assert!(within(waits(3, 0, new), 50, 100));
    assert!(within(waits(3, 1, new), 150, 300));
    assert!(within(waits(3, 0, old), 150, 300));
    assert_eq!(waits(1, 0, new), (0, 0));
    assert_eq!(waits(1, 0, old), (0, 0));
}
