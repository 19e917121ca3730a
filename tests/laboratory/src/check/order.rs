//! Votes in order: who votes for a number knows its precedent issued or has voted for it in the
//! same ballot, so that a quorum for a number is a quorum for every unissued one below it.

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::LogIndex;
use cmsl_runtime::protocol::executive::Message;

/// The property.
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
                "device {from} voted for {id} in {ballot} without knowing the precedent"
            ))
        }
    }
}
