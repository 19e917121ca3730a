//! Time: the timestamp of a command is never earlier than that of its precedent, even if the leader
//! changes and the clocks differ.

use super::Property;
use crate::history::{History, Observation};

pub struct Time;

impl Property for Time {
    fn name(&self) -> &'static str {
        "time"
    }

    fn observe(&mut self, observation: &Observation<'_>, history: &History) -> Result<(), String> {
        let Observation::Committed { command, .. } = observation else {
            return Ok(());
        };
        match history.committed.get(&command.precedent.log_index) {
            Some(precedent) if precedent.time > command.time => Err(format!(
                "{} has time {:?}, but its precedent {} has the later time {:?}",
                command.id, command.time, precedent.id, precedent.time
            )),
            _ => Ok(()),
        }
    }
}
