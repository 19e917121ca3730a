//! Window: a leader proposes a command at log index n only after index n - α is committed, where α
//! is the window size (claim 5 of the patent). This bounds the number of uncommitted commands.

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::executive::Message;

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
        // A retransmitted command may already be committed.
        let unissued = command.log_index().0.saturating_sub(committed.0);
        if unissued <= history.window {
            Ok(())
        } else {
            Err(format!(
                "replica {from} proposed {} but has committed only up to index {committed}",
                command.id
            ))
        }
    }
}
