//! Chosen (as in Paxos): when a command is first committed, a quorum has voted for it in a single
//! ballot.
//!
//! A vote counts from the moment it is sent. A leader does not send its own vote, so the checker
//! assumes that it has voted in its own ballot.

use std::collections::{BTreeMap, BTreeSet};

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::executive::{Ballot, CommandId, Message};
use cmsl_runtime::protocol::{LogIndex, ReplicaId};

/// Tracks the voters for each uncommitted command in each ballot.
#[derive(Default)]
pub struct Chosen {
    votes: BTreeMap<(CommandId, Ballot), BTreeSet<ReplicaId>>,
    /// The highest log index that any replica has committed.
    committed: LogIndex,
}

impl Property for Chosen {
    fn name(&self) -> &'static str {
        "chosen"
    }

    fn observe(&mut self, observation: &Observation<'_>, history: &History) -> Result<(), String> {
        match observation {
            Observation::Sent {
                from,
                message: Message::Voted { ballot, id },
                ..
            } if id.log_index > self.committed => {
                let voted = self.votes.entry((*id, *ballot)).or_default();
                voted.insert(*from);
            }
            Observation::Committed {
                replica_id,
                command,
            } if command.log_index() > self.committed => {
                let of = command.id;
                let group = history.group(of.log_index);
                let ballots = self.votes.range((of, Ballot::ZERO)..);
                let ballots = ballots.take_while(|((id, _), _)| *id == of);
                let most = ballots.map(|((_, ballot), voted)| {
                    let voted = |replica_id: &&ReplicaId| {
                        voted.contains(replica_id) || ballot.replica_id == **replica_id
                    };
                    group.iter().filter(voted).count()
                });
                // A group of one replica sends no votes.
                let most = most.max().unwrap_or(1);
                if most <= group.len() / 2 {
                    return Err(format!(
                        "replica {replica_id} committed {of} with only {most} of {} votes in one \
                         ballot",
                        group.len()
                    ));
                }
                self.committed = command.log_index();
                self.votes.retain(|(id, _), _| id.log_index > of.log_index);
            }
            _ => {}
        }
        Ok(())
    }
}
