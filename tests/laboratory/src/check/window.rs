//! The window: a command leaves for a number only once the number α below it is issued (claim 5),
//! so that what is unissued is bounded.

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::executive::Message;

/// The property.
pub struct Window;

impl Property for Window {
    fn name(&self) -> &'static str {
        "window"
    }

    fn observe(&mut self, observation: &Observation<'_>, history: &History) -> Result<(), String> {
        let Observation::Sent {
            from,
            message: Message::BeginBallot { command, .. },
            committed,
            ..
        } = observation
        else {
            return Ok(());
        };
        // What is sent again may be issued by now.
        let unissued = command.log_index().0.saturating_sub(committed.0);
        if unissued <= history.window {
            Ok(())
        } else {
            Err(format!(
                "device {from} proposes {} and knows {committed} issued",
                command.id
            ))
        }
    }
}
