//! Promises: a device never promises or votes below what it promised, also across restarts, and
//! votes once for a number in a ballot.

use std::collections::BTreeMap;

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::executive::{Ballot, CommandId, Message};
use cmsl_runtime::protocol::{LogIndex, ReplicaId};

/// The property, with what each device promised and voted in messages.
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
            // Of its votes the device holds those that anybody else holds; the others chose
            // nothing.
            Observation::Restarted {
                replica_id,
                is_copied: true,
            } => {
                self.voted.retain(|(voter, _), _| voter != replica_id);
                // It asks the devices of the group that it knows. What it promised to a later one
                // it asks for when it learns of that, before it votes there.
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
                // An answer that was held back for the disk may be overtaken by nothing: they leave
                // in order.
                if ballot < promised {
                    return Err(format!("device {from} promised {ballot} after {promised}"));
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
                            "device {from} forgot its vote for {} in {}",
                            cast.1, cast.0
                        ));
                    }
                }
            }
            Message::Voted { ballot, id } => {
                if ballot < promised {
                    return Err(format!(
                        "device {from} voted in {ballot} after promising {promised}"
                    ));
                }
                *promised = *ballot;
                let cast = self.voted.insert((*from, id.log_index), (*ballot, *id));
                if let Some((in_ballot, other)) = cast
                    && in_ballot == *ballot
                    && other != *id
                {
                    return Err(format!(
                        "device {from} voted for {other} and {id} in {ballot}"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
