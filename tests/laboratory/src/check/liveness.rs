//! Liveness: once the faults have stopped, every pending request is answered and all replicas reach
//! the same log index, within the run's time limit.

use super::Property;
use crate::history::{History, Observation};

pub struct Liveness;

impl Property for Liveness {
    fn name(&self) -> &'static str {
        "liveness"
    }

    fn observe(&mut self, observation: &Observation<'_>, history: &History) -> Result<(), String> {
        let Observation::Ended { committed } = observation else {
            return Ok(());
        };
        let waiting = history
            .operations
            .iter()
            .find(|(_, operation)| operation.answered.is_none() && !operation.given_up);
        if let Some((id, operation)) = waiting {
            return Err(format!("{id} ({:?}) was never answered", operation.call));
        }
        let last = history.committed.keys().next_back();
        match committed.iter().find(|(_, number)| Some(number) != last) {
            Some((replica_id, number)) => Err(format!(
                "replica {replica_id} is stuck at index {number} of {last:?}"
            )),
            None => Ok(()),
        }
    }
}
