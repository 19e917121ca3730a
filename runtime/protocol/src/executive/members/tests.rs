//! Tests of when the leader proposes a membership change, and of its role afterwards.
//!
//! A replica's *frontier* is the last command that it knows to be committed.

use super::*;
use crate::executive::harness::{
    Harness, command, frontier, proposals, read, receivers, reply, up_to,
};
use crate::executive::{Advice, Candidacy, Heartbeat, Role, Timing, Vote};
use crate::{Input, MoveStage, Protocol, Verdict};
use std::time::Duration;

fn group(replica_ids: &[u16]) -> Configuration {
    Configuration::new(replica_ids.iter().copied().map(ReplicaId).collect()).unwrap()
}

/// Sets the target membership.
fn wants(bench: &mut Harness, replica_ids: &[u16]) -> Vec<Output> {
    let replica_ids = replica_ids.iter().copied().map(ReplicaId).collect();
    bench.step(Input::Members { replica_ids })
}

/// Returns the heartbeat of a replica with the given frontier.
fn heartbeat(frontier: Frontier) -> Message {
    Message::Heartbeat(Heartbeat {
        promised: Ballot::ZERO,
        alive: false,
        stands: Candidacy::No,
        connected: true,
        hears: 0b11,
        leader_age: None,
        frontier,
        voted: frontier.log_index,
        votes: true,
        timing: Timing::default(),
        advice: Advice::None,
    })
}

fn role(bench: &Harness) -> Role {
    bench.replica.role()
}

/// Returns the membership changes proposed to the two peers.
fn changes(out: &[Output]) -> Vec<Configuration> {
    let proposals = proposals(out);
    let changes = proposals.iter().filter_map(|command| command.members());
    changes.cloned().collect()
}

/// Delivers the vote of peer `from` for the first proposal in `out`.
fn voted(bench: &mut Harness, from: u16, out: &[Output]) -> Vec<Output> {
    let (id, ballot) = (proposals(out)[0].id, bench.ballot());
    bench.deliver(from, &Message::Voted { ballot, id })
}

#[test]
fn caught_up_replica_joins_and_leader_keeps_its_ballot() {
    let mut bench = Harness::leading();
    bench.deliver(1, &heartbeat(frontier()));
    assert_eq!(changes(&wants(&mut bench, &[0, 1, 3])), []);
    let proposed = {
        bench.deliver(3, &heartbeat(frontier()));
        bench.now = bench.now + Duration::from_millis(50);
        bench.deliver(1, &heartbeat(frontier()));
        bench.step(Input::Tick)
    };
    assert_eq!(changes(&proposed), [group(&[0, 1, 3])]);
    assert!(bench.replica.status().changes_members);
    let told = voted(&mut bench, 1, &proposed);
    assert!(!bench.replica.status().changes_members);
    assert_eq!(bench.replica.configuration(), &group(&[0, 1, 3]));
    assert_eq!(role(&bench), Role::Leading);
    // The removed replica is notified too.
    let committed = receivers(&told, |message| matches!(message, Message::Commands { .. }));
    assert_eq!(committed, [1, 2, 3]);
}

#[test]
fn leader_without_quorum_of_new_members_starts_new_ballot() {
    let mut bench = Harness::leading();
    bench.deliver(1, &heartbeat(frontier()));
    bench.deliver(3, &heartbeat(frontier()));
    bench.deliver(4, &heartbeat(frontier()));
    let proposed = wants(&mut bench, &[0, 3, 4]);
    assert_eq!(changes(&proposed), [group(&[0, 3, 4])]);
    voted(&mut bench, 1, &proposed);
    assert_eq!(role(&bench), Role::Trying);
}

#[test]
fn member_without_a_leader_also_turns_to_its_contacts() {
    let beats = |mut bench: Harness| {
        bench.replica.config.contacts = [1, 7].map(ReplicaId).into();
        bench.now = bench.now + Duration::from_millis(50);
        let out = bench.step(Input::Tick);
        receivers(&out, |message| matches!(message, Message::Heartbeat(_)))
    };
    assert!(beats(Harness::new(3)).contains(&7));
    assert_eq!(beats(Harness::leading()), [1, 2]);
}

#[test]
fn removed_leader_steps_down() {
    let mut bench = Harness::leading();
    for other in 1..=3 {
        bench.deliver(other, &heartbeat(frontier()));
    }
    let proposed = wants(&mut bench, &[1, 2, 3]);
    voted(&mut bench, 1, &proposed);
    assert_eq!(role(&bench), Role::Following);
    assert!(!bench.replica.status().votes);
}

#[test]
fn inherited_change_is_not_followed_by_proposals_before_new_ballot() {
    let mut bench = Harness::trying(3);
    let mut change = (*command(1)).clone();
    change.entries = vec![Entry::members(group(&[0, 3, 4]))];
    let behind = command(2);
    let ballot = change.id.ballot;
    let votes = [Arc::new(change), behind].map(|command| Vote { ballot, command });
    let promise = Message::BallotInfo {
        ballot: bench.ballot(),
        committed: Vec::new(),
        votes: votes.to_vec(),
        frontier: frontier(),
    };
    let proposed = bench.deliver(1, &promise);
    assert_eq!(changes(&proposed), [group(&[0, 3, 4])]);
    assert_eq!(proposals(&proposed).len(), 1);
    voted(&mut bench, 1, &proposed);
    assert_eq!(role(&bench), Role::Trying);
}

#[test]
fn non_members_get_committed_commands_but_no_promise() {
    let mut bench = Harness::new(3);
    let commands = vec![command(1), command(2)];
    let frontier = up_to(2);
    bench.deliver(1, &Message::Commands { commands, frontier });
    let told = bench.deliver(7, &heartbeat(up_to(1)));
    assert_eq!(
        receivers(&told, |message| matches!(message, Message::Success { .. })),
        [7]
    );
    let ballot = Ballot::ZERO.above(ReplicaId(7));
    let first = LogIndex(1);
    let told = bench.deliver(7, &Message::NextBallot { ballot, first });
    assert_eq!(
        receivers(&told, |message| matches!(message, Message::Commands { .. })),
        [7]
    );
    assert_eq!(told.len(), 1);
}

#[test]
fn read_that_spans_a_change_counts_the_leader_itself() {
    let mut bench = Harness::leading();
    let asked = bench.ask(read(1));
    bench.executed(&asked, "", Verdict::Completed);
    let proposed = wants(&mut bench, &[0]);
    assert!(voted(&mut bench, 1, &proposed).contains(&reply(read(1), "answer")));
}

fn moves(bench: &mut Harness, number: u64, replica_ids: &[u16]) -> Vec<Output> {
    let replica_ids = replica_ids.iter().copied().map(ReplicaId).collect();
    bench.step(Input::Move {
        number,
        replica_ids,
    })
}

#[test]
fn cancelled_move_cannot_be_made_later() {
    let mut bench = Harness::leading();
    bench.deliver(1, &heartbeat(frontier()));
    let proposed = moves(&mut bench, 1, &[]);
    assert_eq!(
        changes(&proposed),
        [group(&[0, 1, 2]).at(1, MoveStage::Ended)]
    );
    voted(&mut bench, 1, &proposed);
    assert_eq!(changes(&moves(&mut bench, 1, &[0, 1])), []);
    assert_eq!(changes(&wants(&mut bench, &[0, 1])), []);
}

#[test]
fn proposed_move_finishes_despite_a_cancellation() {
    let mut bench = Harness::leading();
    bench.deliver(1, &heartbeat(frontier()));
    bench.deliver(3, &heartbeat(frontier()));
    let proposed = moves(&mut bench, 1, &[0, 1, 3]);
    assert_eq!(changes(&moves(&mut bench, 1, &[])), []);
    let last = voted(&mut bench, 1, &proposed);
    assert_eq!(changes(&last), [group(&[0, 1, 3]).at(1, MoveStage::Ended)]);
}

#[test]
fn only_replica_adds_its_successor_first() {
    let mut bench = Harness::new(1);
    moves(&mut bench, 1, &[3]);
    assert_eq!(
        bench.replica.next_stage(),
        Some(group(&[0, 3]).at(1, MoveStage::Joint))
    );
}

#[test]
fn last_member_answers_a_read_whose_round_starts_after_its_execution() {
    let mut bench = Harness::leading();
    for number in 1..=3 {
        let asked = bench.ask(read(number));
        bench.executed(&asked, "", Verdict::Completed);
    }
    bench.confirmed(1, 1);
    bench.confirmed(1, 2);
    bench.deliver(1, &heartbeat(frontier()));
    let proposed = wants(&mut bench, &[0]);
    voted(&mut bench, 1, &proposed);
    assert_eq!(bench.replica.configuration(), &group(&[0]));
    let asked = bench.ask(read(4));
    let done = bench.executed(&asked, "", Verdict::Completed);
    assert!(done.contains(&reply(read(4), "answer")), "{done:?}");
}
