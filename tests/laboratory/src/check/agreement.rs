//! Agreement: no two replicas commit different commands at the same log index.

use super::Property;
use crate::history::{History, Observation};

/// Compares each committed command with the first one that any replica committed at its log index.
pub struct Agreement;

impl Property for Agreement {
    fn name(&self) -> &'static str {
        "agreement"
    }

    fn observe(&mut self, observation: &Observation<'_>, history: &History) -> Result<(), String> {
        let Observation::Committed {
            replica_id,
            command,
        } = observation
        else {
            return Ok(());
        };
        match history.committed.get(&command.log_index()) {
            // Compare contents, not ids: a faulty protocol may use an id twice.
            Some(first) if first != *command => Err(format!(
                "replica {replica_id} committed {}, but a different command {} is already \
                 committed",
                command.id, first.id
            )),
            _ => Ok(()),
        }
    }
}
