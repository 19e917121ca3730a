//! Equal hash at equal number: every replica's settled state after a number is the same.

use std::collections::BTreeMap;

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::LogIndex;

/// The property, with the first hash seen at each number.
#[derive(Default)]
pub struct Hashes {
    hashes: BTreeMap<LogIndex, [u8; 32]>,
}

impl Property for Hashes {
    fn name(&self) -> &'static str {
        "equal hashes"
    }

    fn observe(&mut self, observation: &Observation<'_>, _history: &History) -> Result<(), String> {
        let Observation::Settled {
            replica_id,
            number,
            hash,
        } = observation
        else {
            return Ok(());
        };
        if self.hashes.entry(*number).or_insert(*hash) == hash {
            Ok(())
        } else {
            Err(format!(
                "device {replica_id} has another state after {number}"
            ))
        }
    }
}
