//! Exactly once: a request is issued at most once, an answered one exactly once and with that
//! answer, and a session's requests in their order. Reads stand outside of that: none is ever
//! issued.

use std::collections::BTreeMap;

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::{Bytes, LogIndex, RequestId};

/// The property, with where each request was issued.
#[derive(Default)]
pub struct Once {
    committed: BTreeMap<RequestId, (LogIndex, Bytes)>,
    /// Up to where the issued sequence was looked at.
    seen: LogIndex,
    /// The last request of each session.
    last: BTreeMap<u128, u64>,
    answered: BTreeMap<RequestId, Bytes>,
}

impl Property for Once {
    fn name(&self) -> &'static str {
        "exactly once"
    }

    fn observe(&mut self, observation: &Observation<'_>, _history: &History) -> Result<(), String> {
        match observation {
            Observation::Committed { command, .. } if command.log_index() > self.seen => {
                self.seen = command.log_index();
                for (entry, reply, _) in command.done() {
                    if entry.id.is_read() {
                        return Err(format!("{} was issued", entry.id));
                    }
                    let place = (command.log_index(), Bytes::clone(reply));
                    if let Some((number, _)) = self.committed.insert(entry.id, place) {
                        return Err(format!(
                            "{} was issued in {number} and in {}",
                            entry.id,
                            command.log_index()
                        ));
                    }
                    let last = self
                        .last
                        .insert(entry.id.session, entry.id.sequence)
                        .unwrap_or(0);
                    if last > entry.id.sequence {
                        return Err(format!(
                            "{} was issued after number {last} of its session",
                            entry.id
                        ));
                    }
                }
            }
            Observation::Answered { id, .. } if id.is_read() => {}
            Observation::Answered { id, reply } => {
                if let Some((_, committed)) = self.committed.get(id)
                    && committed != *reply
                {
                    return Err(format!("{id} was answered otherwise than issued"));
                }
                self.answered.insert(*id, Bytes::clone(reply));
            }
            Observation::Ended { .. } => {
                for (id, reply) in &self.answered {
                    match self.committed.get(id) {
                        None => return Err(format!("{id} was answered and never issued")),
                        Some((_, committed)) if committed != reply => {
                            return Err(format!("{id} was answered otherwise than issued"));
                        }
                        Some(_) => {}
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}
