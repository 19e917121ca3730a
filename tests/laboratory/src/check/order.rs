//! Votes in order: a replica votes for a command only if it has committed the precedent, or has
//! voted for it in the same ballot. A quorum for one log index is therefore also a quorum for every
//! uncommitted index below it.

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::LogIndex;
use cmsl_runtime::protocol::executive::Message;

pub struct Order;

impl Property for Order {
    fn name(&self) -> &'static str {
        "order"
    }

    fn observe(&mut self, observation: &Observation<'_>, _history: &History) -> Result<(), String> {
        let Observation::Sent {
            from,
            message: Message::Voted { ballot, id },
            disk,
            committed,
        } = observation
        else {
            return Ok(());
        };
        let before = LogIndex(id.log_index.0 - 1);
        let knows =
            before <= *committed || disk.vote(before).is_some_and(|(voted, _)| voted >= *ballot);
        if knows {
            Ok(())
        } else {
            Err(format!(
                "replica {from} voted for {id} in {ballot} without having its precedent"
            ))
        }
    }
}
