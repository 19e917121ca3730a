//! Equal hashes: all replicas have the same committed state at the same log index.

use std::collections::BTreeMap;

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::LogIndex;

/// Remembers the first hash seen at each log index.
#[derive(Default)]
pub struct Hashes {
    hashes: BTreeMap<LogIndex, [u8; 32]>,
}

impl Property for Hashes {
    fn name(&self) -> &'static str {
        "equal hashes"
    }

    fn observe(&mut self, observation: &Observation<'_>, _history: &History) -> Result<(), String> {
        let Observation::StateHashed {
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
                "the state of replica {replica_id} has diverged at index {number}"
            ))
        }
    }
}
