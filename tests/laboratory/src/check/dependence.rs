//! Dependence: every issued command's precedent is the command issued before it, and each device
//! issues 1, 2, 3, … without a gap.

use std::collections::BTreeMap;

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::executive::CommandId;
use cmsl_runtime::protocol::{LogIndex, ReplicaId};

/// The property, with the last command that each device issued.
#[derive(Default)]
pub struct Dependence {
    last: BTreeMap<ReplicaId, CommandId>,
}

impl Property for Dependence {
    fn name(&self) -> &'static str {
        "dependence"
    }

    fn observe(&mut self, observation: &Observation<'_>, history: &History) -> Result<(), String> {
        match observation {
            Observation::Committed {
                replica_id,
                command,
            } => {
                let last = self
                    .last
                    .get(replica_id)
                    .copied()
                    .unwrap_or(CommandId::NULL);
                if command.precedent != last {
                    return Err(format!(
                        "device {replica_id} issued {} with precedent {} after {last}",
                        command.id, command.precedent
                    ));
                }
                self.last.insert(*replica_id, command.id);
            }
            Observation::Restarted { replica_id, .. } => {
                self.last.remove(replica_id);
            }
            Observation::Installed { replica_id, number } => {
                let id = match history.committed.get(number) {
                    Some(command) => command.id,
                    None if *number == LogIndex(0) => CommandId::NULL,
                    None => {
                        return Err(format!(
                            "device {replica_id} installed {number}, which nobody issued"
                        ));
                    }
                };
                let last = self.last.insert(*replica_id, id);
                if let Some(last) = last.filter(|last| last.log_index >= *number) {
                    return Err(format!(
                        "device {replica_id} went back from {last} to a snapshot of {number}"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
