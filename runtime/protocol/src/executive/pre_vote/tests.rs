//! Tests of when pre-votes are granted.

use std::time::Duration;

use super::*;
use crate::executive::harness::{Harness, receivers};
use crate::executive::{Message, Role};
use crate::{Input, Protocol};

fn pass(bench: &mut Harness, millis: u64) {
    bench.now = bench.now + Duration::from_millis(millis);
}

/// Whether the replica grants a pre-vote request from replica `to`.
fn pre_votes(bench: &mut Harness, to: u16) -> bool {
    let mut question = bench.beat();
    (question.stands, question.advice) = (Candidacy::Asks, Advice::None);
    let out = bench.deliver(to, &Message::Heartbeat(question));
    let pre_vote = |message: &Message| matches!(message, Message::Heartbeat(heartbeat) if heartbeat.advice == Advice::MayStand);
    let told = receivers(&out, pre_vote);
    assert!(told.is_empty() || told == [to]);
    !told.is_empty()
}

#[test]
fn replica_with_active_leader_refuses_pre_vote() {
    let mut bench = Harness::new(3);
    pass(&mut bench, 1_000);
    let mut leads = bench.beat();
    leads.promised = leads.promised.above(ReplicaId(1));
    leads.stands = Candidacy::Leads;
    bench.deliver(1, &Message::Heartbeat(leads));
    assert!(!pre_votes(&mut bench, 2));
    pass(&mut bench, 149);
    assert!(!pre_votes(&mut bench, 2));
    pass(&mut bench, 1);
    assert!(pre_votes(&mut bench, 2));
}

#[test]
fn leader_and_candidate_refuse_pre_vote() {
    assert!(!pre_votes(&mut Harness::leading(), 2));
    assert!(!pre_votes(&mut Harness::trying(3), 2));
}

#[test]
fn pre_vote_is_granted_to_one_replica_at_a_time() {
    let mut bench = Harness::new(3);
    bench.replica.config.first_leader = 2;
    pass(&mut bench, 1_000);
    assert!(pre_votes(&mut bench, 2));
    assert!(!pre_votes(&mut bench, 1));
    // The same replica may repeat its request.
    assert!(pre_votes(&mut bench, 2));
    pass(&mut bench, 150);
    assert!(pre_votes(&mut bench, 1));
}

#[test]
fn first_leader_of_a_new_group_asks_as_soon_as_it_hears_a_quorum() {
    for first_leader in 0..3 {
        let mut bench = Harness::new(3);
        bench.replica.config.first_leader = first_leader;
        let mut heartbeat = bench.beat();
        heartbeat.advice = Advice::None;
        bench.deliver(1, &Message::Heartbeat(heartbeat));
        assert_eq!(
            bench.replica.election.pre_vote.is_asking(),
            first_leader == 0
        );
    }
}

/// A replica that has no leader and is granted no pre-vote promises nothing and writes nothing.
#[test]
fn no_ballot_starts_without_pre_votes() {
    let mut bench = Harness::new(3);
    let mut asked = 0;
    for _ in 0..100 {
        pass(&mut bench, 50);
        let mut word = bench.beat();
        word.advice = Advice::None;
        bench.deliver(1, &Message::Heartbeat(word.clone()));
        // A grant for an earlier request does not count.
        word.advice = Advice::MayStand;
        word.timing.answers = Some((Time::ZERO, Duration::ZERO));
        bench.deliver(2, &Message::Heartbeat(word));
        let asks = |message: &Message| matches!(message, Message::Heartbeat(heartbeat) if heartbeat.stands == Candidacy::Asks);
        asked += receivers(&bench.step(Input::Tick), asks).len();
        let status = bench.replica.status();
        assert_eq!((bench.replica.role(), status.round), (Role::Following, 0));
    }
    assert!(asked > 0);
}
