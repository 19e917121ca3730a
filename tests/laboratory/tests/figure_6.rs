//! FIG. 6 of US 10,135,929 B2: the command that a new ballot must propose.
//!
//! The committed command a is followed by the log indices m and n = m + 1. The commands b and b′
//! depend on a, c depends on b, and c′ depends on b′. The ballots and votes are those of the
//! patent. Where its text names no quorum, we use one that is consistent with it. In ballot 43,
//! plain Paxos would choose c.
//!
//! The numbers in the comments are ballots, and the capital letters are the patent's replicas.

use std::sync::Arc;

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::executive::{Ballot, Command, CommandId, Vote, initial_history};
use cmsl_runtime::protocol::{LogIndex, ReplicaId};

const A: CommandId = id(1, 1);
const B: CommandId = id(2, 2);
const B_PRIME: CommandId = id(5, 2);
const C: CommandId = id(27, 3);
const C_PRIME: CommandId = id(29, 3);

const fn ballot(round: u64) -> Ballot {
    Ballot {
        round,
        replica_id: ReplicaId(0),
    }
}

const fn id(round: u64, number: u64) -> CommandId {
    CommandId {
        ballot: ballot(round),
        log_index: LogIndex(number),
    }
}

/// Returns a vote for `command` in the ballot of this round.
fn vote(round: u64, command: CommandId) -> Vote {
    let precedent = match command {
        B | B_PRIME => A,
        C => B,
        _ => B_PRIME,
    };
    Vote {
        ballot: ballot(round),
        command: Arc::new(Command {
            id: command,
            precedent,
            time: Time::ZERO,
            entries: Vec::new(),
        }),
    }
}

/// Returns the commands that InitHistProc selects to follow `last`, given the latest votes of a
/// quorum.
fn chosen(last: CommandId, votes: &[Vote]) -> Vec<CommandId> {
    let votes: Vec<&Vote> = votes.iter().collect();
    initial_history(last, &votes)
        .iter()
        .map(|command| command.id)
        .collect()
}

#[test]
fn ballots_for_m_follow_the_highest_vote() {
    // 2 and 5: no replica in the quorum has voted.
    assert_eq!(chosen(A, &[]), []);
    // 14: D voted in 2.
    assert_eq!(chosen(A, &[vote(2, B)]), [B]);
    // 36: E voted in 5, and no other replica in the quorum has voted.
    assert_eq!(chosen(A, &[vote(5, B_PRIME)]), [B_PRIME]);
    // 51: C voted in 36, which is the latest vote in the quorum.
    assert_eq!(chosen(A, &[vote(36, B_PRIME), vote(14, B)]), [B_PRIME]);
}

#[test]
fn ballots_for_n_follow_the_command_chosen_for_m() {
    // 27: D's vote for b in 14 determines m; no replica has voted for n.
    assert_eq!(chosen(A, &[vote(14, B)]), [B]);
    // 29: E voted for b′.
    assert_eq!(chosen(A, &[vote(5, B_PRIME)]), [B_PRIME]);
    // 32: A and D voted for c in 27, and b can still be committed.
    assert_eq!(chosen(A, &[vote(14, B), vote(27, C), vote(27, C)]), [B, C]);
}

#[test]
fn ballot_43_chooses_differently_from_plain_paxos() {
    // b′ is committed at m. The latest vote is D's for c in 32; E voted for c′ in 29. The precedent
    // of c can no longer be committed.
    assert_eq!(
        chosen(B_PRIME, &[vote(32, C), vote(29, C_PRIME)]),
        [C_PRIME]
    );
    // If all votes are for c, the leader is free to propose any command at n.
    assert_eq!(chosen(B_PRIME, &[vote(32, C), vote(27, C)]), []);
    // 54: C and E voted for c′ in 43.
    let votes = [vote(43, C_PRIME), vote(43, C_PRIME), vote(32, C)];
    assert_eq!(chosen(B_PRIME, &votes), [C_PRIME]);
}

#[test]
fn latest_vote_with_a_matching_precedent_is_chosen() {
    let other = CommandId {
        ballot: ballot(40),
        log_index: LogIndex(3),
    };
    assert_eq!(
        chosen(B_PRIME, &[vote(29, C_PRIME), vote(41, other), vote(32, C)]),
        [other]
    );
}

#[test]
fn no_command_is_chosen_after_a_gap() {
    assert_eq!(chosen(A, &[vote(27, C), vote(29, C_PRIME)]), []);
}
