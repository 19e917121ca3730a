//! Who may stand, by one device whose others the test plays.

use std::time::Duration;

use super::*;
use crate::protocol::executive::Message;
use crate::protocol::executive::bench::{Bench, receivers};
use crate::protocol::{Input, Protocol, Role};

fn pass(bench: &mut Bench, millis: u64) {
    bench.now = bench.now + Duration::from_millis(millis);
}

/// Whether the device consents when that one asks.
fn pre_votes(bench: &mut Bench, to: u16) -> bool {
    let mut question = bench.beat();
    (question.stands, question.advice) = (Stands::Asks, Advice::None);
    let out = bench.says(to, &Message::Heartbeat(question));
    let pre_vote = |message: &Message| matches!(message, Message::Heartbeat(heartbeat) if heartbeat.advice == Advice::MayStand);
    let told = receivers(&out, pre_vote);
    assert!(told.is_empty() || told == [to]);
    !told.is_empty()
}

#[test]
fn who_knows_of_a_leader_does_not_pre_vote() {
    let mut bench = Bench::new(3);
    pass(&mut bench, 1_000);
    let mut leads = bench.beat();
    leads.promised = leads.promised.above(ReplicaId(1));
    leads.stands = Stands::Leads;
    bench.says(1, &Message::Heartbeat(leads));
    assert!(!pre_votes(&mut bench, 2));
    pass(&mut bench, 149);
    assert!(!pre_votes(&mut bench, 2));
    pass(&mut bench, 1);
    assert!(pre_votes(&mut bench, 2));
}

#[test]
fn who_leads_does_not_pre_vote() {
    assert!(!pre_votes(&mut Bench::leading(), 2));
    assert!(!pre_votes(&mut Bench::trying(3), 2));
}

#[test]
fn one_at_a_time_gets_pre_vote() {
    let mut bench = Bench::new(3);
    pass(&mut bench, 1_000);
    assert!(pre_votes(&mut bench, 2));
    assert!(!pre_votes(&mut bench, 1));
    // Its question may come again.
    assert!(pre_votes(&mut bench, 2));
    pass(&mut bench, 150);
    assert!(pre_votes(&mut bench, 1));
}

/// Whoever hears no leader, and to whom nobody consents, promises and writes nothing.
#[test]
fn without_pre_vote_no_ballot_is_begun() {
    let mut bench = Bench::new(3);
    let mut asked = 0;
    for _ in 0..100 {
        pass(&mut bench, 50);
        let mut word = bench.beat();
        word.advice = Advice::None;
        bench.says(1, &Message::Heartbeat(word.clone()));
        // A consent to an earlier question is none.
        word.advice = Advice::MayStand;
        word.timing.answers = Some((Time::ZERO, Duration::ZERO));
        bench.says(2, &Message::Heartbeat(word));
        let asks = |message: &Message| matches!(message, Message::Heartbeat(heartbeat) if heartbeat.stands == Stands::Asks);
        asked += receivers(&bench.step(Input::Tick), asks).len();
        let status = bench.replica_id.status();
        assert_eq!((status.role, status.round), (Role::Following, 0));
    }
    assert!(asked > 0);
}
