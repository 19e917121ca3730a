//! Selects the uncommitted commands that a new leader must propose again, its *initial history*.
//!
//! This selection is where the protocol differs from plain Paxos. A vote for an index counts only
//! if the precedent of its command is the command selected for the previous index. A vote for a
//! command whose precedent can no longer be committed is ignored.

use cmsl_base::sorted::Sort;
use std::cmp::Reverse;
use std::sync::Arc;

use super::command::{Command, CommandId, Vote};

/// Returns the initial history that follows `last`, the last committed command. For each index
/// after `last` in turn, it considers the votes whose command has the previously selected command
/// (initially `last`) as its precedent, and selects the command of the vote with the highest
/// ballot. The history ends at the first index without such a vote.
///
/// `votes` are the votes of a quorum, in any order.
#[must_use]
pub fn initial_history(last: CommandId, votes: &[&Vote]) -> Vec<Arc<Command>> {
    let mut sorted: Vec<&Vote> = votes.to_vec();
    sorted.order_by_key(|vote| (vote.command.log_index(), Reverse(vote.ballot)));
    let mut history: Vec<Arc<Command>> = Vec::new();
    let mut precedent = last;
    for vote in sorted {
        // A command's index is one above that of its precedent. This test therefore also rejects
        // the lower-ballot votes for an index that is already filled, and all votes after a gap.
        if vote.command.precedent == precedent {
            precedent = vote.command.id;
            history.push(Arc::clone(&vote.command));
        }
    }
    history
}
