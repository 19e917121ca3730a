//! Durable before sent: a replica syncs a promise or a vote to its disk before it sends it.

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::executive::Message;

pub struct Stable;

impl Property for Stable {
    fn name(&self) -> &'static str {
        "stable"
    }

    fn observe(&mut self, observation: &Observation<'_>, _history: &History) -> Result<(), String> {
        let Observation::Sent {
            from,
            message,
            disk,
            ..
        } = observation
        else {
            return Ok(());
        };
        match message {
            Message::BallotInfo { ballot, .. } | Message::NextBallot { ballot, .. }
                if disk.promise() < Some(*ballot) =>
            {
                Err(format!(
                    "replica {from} sent its promise of {ballot} before it was durable"
                ))
            }
            Message::Voted { ballot, id } => match disk.vote(id.log_index) {
                Some((in_ballot, voted))
                    if in_ballot > *ballot || (in_ballot, voted) == (*ballot, *id) =>
                {
                    Ok(())
                }
                _ => Err(format!(
                    "replica {from} sent its vote for {id} in {ballot} before it was durable"
                )),
            },
            _ => Ok(()),
        }
    }
}
