//! Tests of recovery from lost storage.

use super::*;
use crate::executive::harness::{Harness, command, frontier, messages, up_to};
use crate::executive::{Ballot, Command, Config, Configuration, Entry, Vote};
use crate::{Input, LogIndex};
use std::sync::Arc;

const VOTES: [Output; 1] = [Output::Votes { again: true }];

fn group(members: &[u16]) -> Configuration {
    Configuration::new(members.iter().copied().map(ReplicaId).collect()).unwrap()
}

/// Returns replica 0 without its data, in a group that began with these members.
fn lost(members: &[u16]) -> Harness {
    let mut config = Config::new(ReplicaId(0), group(members));
    (config.voter, config.has_lost_data) = (false, true);
    config.contacts = vec![ReplicaId(1), ReplicaId(2)];
    let mut bench = Harness::new(3);
    bench.replica = Executive::new(config, 1, Time::ZERO);
    bench
}

fn state(round: u64, commands: &[Arc<Command>]) -> PeerState {
    let promised = Ballot {
        round,
        replica_id: ReplicaId(1),
    };
    let vote = |command: &Arc<Command>| Vote {
        ballot: promised,
        command: Arc::clone(command),
    };
    PeerState {
        promised,
        votes: commands.iter().map(vote).collect(),
        frontier: frontier(),
    }
}

fn report(bench: &mut Harness, from: u16, state: PeerState) -> Vec<Output> {
    let nonce = bench.replica.lost_recovery.as_ref().unwrap().nonce;
    bench.deliver(from, &Message::Report { nonce, state })
}

#[test]
fn member_adopts_the_state_of_all_others() {
    let mut bench = lost(&[0, 1, 2, 3, 4]);
    for peer in [1, 2, 3, 3] {
        assert_eq!(report(&mut bench, peer, state(2, &[command(1)])), []);
    }
    assert_eq!(report(&mut bench, 4, state(7, &[])), VOTES);
    assert_eq!(bench.replica.next_ballot.round, 7);
    assert_eq!(bench.replica.prev_vote[&LogIndex(1)].ballot.round, 2);
}

#[test]
fn report_for_an_earlier_start_is_ignored() {
    let mut bench = lost(&[0, 1]);
    let nonce = !bench.replica.lost_recovery.as_ref().unwrap().nonce;
    let old = Message::Report {
        nonce,
        state: state(1, &[]),
    };
    assert_eq!(bench.deliver(1, &old), []);
    assert_eq!(report(&mut bench, 1, state(1, &[])), VOTES);
}

#[test]
fn first_member_of_a_group_that_has_grown_does_not_lead_alone() {
    let mut bench = lost(&[0]);
    bench.now = bench.now + Duration::from_secs(1);
    assert!(!bench.step(Input::Tick).contains(&VOTES[0]));
    let ahead = PeerState {
        frontier: up_to(1),
        ..state(1, &[])
    };
    let asks = |message: &Message| matches!(message, Message::CatchUp { .. });
    assert_eq!(messages(report(&mut bench, 1, ahead), asks).len(), 1);
    assert!(!bench.replica.votes());
}

#[test]
fn uncommitted_membership_change_is_awaited() {
    let mut bench = lost(&[0, 1, 2]);
    let change = Arc::new(Command {
        entries: vec![Entry::members(group(&[0]))],
        ..Command::clone(&command(1))
    });
    assert_eq!(report(&mut bench, 1, state(1, &[change])), []);
    assert_eq!(report(&mut bench, 2, state(1, &[])), []);
}

#[test]
fn non_member_needs_a_quorum_and_is_no_learner_until_then() {
    let mut bench = lost(&[1, 2, 3]);
    let heartbeats = |bench: &mut Harness| {
        bench.now = bench.now + Duration::from_secs(1);
        let out = bench.step(Input::Tick);
        messages(out, |message| matches!(message, Message::Heartbeat(_))).len()
    };
    assert_eq!(report(&mut bench, 1, state(1, &[])), []);
    assert_eq!(heartbeats(&mut bench), 0);
    assert_eq!(report(&mut bench, 3, state(1, &[])), VOTES);
    assert_eq!(heartbeats(&mut bench), 3);
}

#[test]
fn only_voters_report() {
    let request = Message::LostRecovery { nonce: 1 };
    assert_eq!(lost(&[0, 1, 2]).deliver(1, &request), []);
    let mut stale = Harness::new(3);
    stale.replica.start_stale_recovery(&mut Vec::new());
    assert_eq!(stale.deliver(1, &request), []);
    assert_eq!(Harness::new(3).deliver(7, &request).len(), 1);
}

#[test]
fn one_of_two_members_asks_the_members_of_an_uncommitted_change() {
    for (members, expected) in [(&[0, 2][..], &VOTES[..]), (&[0], &[])] {
        let mut bench = lost(&[0, 1]);
        let change = Arc::new(Command {
            entries: vec![Entry::members(group(members))],
            ..Command::clone(&command(1))
        });
        assert_eq!(report(&mut bench, 1, state(1, &[change])), []);
        assert_eq!(report(&mut bench, 2, state(1, &[])), expected);
    }
}
