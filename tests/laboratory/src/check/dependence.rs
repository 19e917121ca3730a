//! Dependence: the precedent of every committed command is the command committed just before it,
//! and each replica commits log indices 1, 2, 3, … without a gap.

use std::collections::BTreeMap;

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::executive::CommandId;
use cmsl_runtime::protocol::{LogIndex, ReplicaId};

/// Tracks the last command that each replica committed.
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
                        "replica {replica_id} committed {} with precedent {} after {last}",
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
                            "replica {replica_id} installed a snapshot at uncommitted index \
                             {number}"
                        ));
                    }
                };
                let last = self.last.insert(*replica_id, id);
                if let Some(last) = last.filter(|last| last.log_index >= *number) {
                    return Err(format!(
                        "replica {replica_id} went back from {last} to a snapshot at {number}"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
