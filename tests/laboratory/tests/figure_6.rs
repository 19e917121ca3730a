//! Tests which commands the leader of a new ballot must propose, given the votes that a quorum
//! reports. The example is FIG. 6 of the patent US 10,135,929 B2.
//!
//! The committed command a is followed by the log indices m and n = m + 1. The commands b and b′
//! compete for m, and both have a as their precedent. The commands c and c′ compete for n; the
//! precedent of c is b, and that of c′ is b′. The ballots and votes are those of the patent. Where
//! its text names no quorum, we use one that is consistent with it. In ballot 43, plain Paxos would
//! choose c, although its precedent can no longer be committed.
//!
//! In the comments, the capital letters A to E are replicas.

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

/// Returns the commands that a new leader must propose after `last`, given the latest votes of a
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
    // Ballots 2 and 5: no replica in the quorum has voted.
    assert_eq!(chosen(A, &[]), []);
    // Ballot 14: D voted for b in ballot 2.
    assert_eq!(chosen(A, &[vote(2, B)]), [B]);
    // Ballot 36: E voted for b′ in ballot 5, and no other replica in the quorum has voted.
    assert_eq!(chosen(A, &[vote(5, B_PRIME)]), [B_PRIME]);
    // Ballot 51: C voted for b′ in ballot 36, which is the latest vote in the quorum.
    assert_eq!(chosen(A, &[vote(36, B_PRIME), vote(14, B)]), [B_PRIME]);
}

#[test]
fn ballots_for_n_follow_the_command_chosen_for_m() {
    // Ballot 27: D's vote for b in ballot 14 determines index m; no replica has voted at index n.
    assert_eq!(chosen(A, &[vote(14, B)]), [B]);
    // Ballot 29: E voted for b′.
    assert_eq!(chosen(A, &[vote(5, B_PRIME)]), [B_PRIME]);
    // Ballot 32: A and D voted for c in ballot 27, and b can still be committed.
    assert_eq!(chosen(A, &[vote(14, B), vote(27, C), vote(27, C)]), [B, C]);
}

#[test]
fn ballot_43_chooses_differently_from_plain_paxos() {
    // b′ is committed at index m. The latest vote is D's for c in ballot 32, but c's precedent b
    // can no longer be committed. The leader therefore chooses c′, for which E voted in ballot 29.
    assert_eq!(
        chosen(B_PRIME, &[vote(32, C), vote(29, C_PRIME)]),
        [C_PRIME]
    );
    // If all votes are for c, the leader is free to propose any command at n.
    assert_eq!(chosen(B_PRIME, &[vote(32, C), vote(27, C)]), []);
    // Ballot 54: C and E voted for c′ in ballot 43.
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
