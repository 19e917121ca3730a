//! Promises: a replica never starts, promises or votes in a ballot below an earlier promise, even
//! after a restart. It votes for at most one command per log index and ballot.

use std::collections::BTreeMap;

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::executive::{Ballot, CommandId, Message};
use cmsl_runtime::protocol::{LogIndex, ReplicaId};

/// Tracks the promises and votes that each replica has sent.
#[derive(Default)]
pub struct Promises {
    promised: BTreeMap<ReplicaId, Ballot>,
    voted: BTreeMap<(ReplicaId, LogIndex), (Ballot, CommandId)>,
}

impl Property for Promises {
    fn name(&self) -> &'static str {
        "promises"
    }

    fn observe(&mut self, observation: &Observation<'_>, history: &History) -> Result<(), String> {
        let (from, message) = match observation {
            Observation::Sent { from, message, .. } => (from, message),
            // After a restart from stale storage, a replica recovers only the votes that another
            // replica holds. Its other votes cannot have chosen a command.
            Observation::Restarted {
                replica_id,
                is_copied: true,
            } => {
                self.voted.retain(|(voter, _), _| voter != replica_id);
                // Stale recovery asks only the members of the configuration that the replica has
                // stored. If the membership has changed, the replica recovers a promise made in a
                // later configuration only once it receives that configuration, but still before it
                // votes in it. So stop comparing with its old promise.
                if history
                    .committed
                    .values()
                    .any(|command| command.members().is_some())
                {
                    self.promised.remove(replica_id);
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        let promised = self.promised.entry(*from).or_insert(Ballot::ZERO);
        match message {
            Message::BallotInfo { ballot, votes, .. } => {
                // Replies that wait for a disk sync are sent in order, so a later promise cannot
                // overtake an earlier one.
                if ballot < promised {
                    return Err(format!("replica {from} promised {ballot} after {promised}"));
                }
                *promised = *ballot;
                for ((_, number), cast) in self
                    .voted
                    .range((*from, LogIndex(0))..=(*from, LogIndex(u64::MAX)))
                {
                    let told = votes
                        .iter()
                        .find(|vote| vote.command.log_index() == *number);
                    if let Some(told) = told
                        && told.ballot < cast.0
                    {
                        return Err(format!(
                            "replica {from} lost its vote for {} in {}",
                            cast.1, cast.0
                        ));
                    }
                }
            }
            // A candidate counts its own promise without sending it.
            Message::NextBallot { ballot, .. } if ballot < promised => {
                return Err(format!(
                    "replica {from} started {ballot} after promising {promised}"
                ));
            }
            Message::Voted { ballot, id } => {
                if ballot < promised {
                    return Err(format!(
                        "replica {from} voted in {ballot} after promising {promised}"
                    ));
                }
                *promised = *ballot;
                let cast = self.voted.insert((*from, id.log_index), (*ballot, *id));
                if let Some((in_ballot, other)) = cast
                    && in_ballot == *ballot
                    && other != *id
                {
                    return Err(format!(
                        "replica {from} voted for both {other} and {id} in {ballot}"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
