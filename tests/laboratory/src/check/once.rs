//! Exactly once: every request is committed at most once, and an answered request is committed with
//! the reply that its client received. The requests of a session are executed in sequence order.
//! A declined request is never executed, and reads are never committed.

use std::collections::BTreeMap;

use super::Property;
use crate::history::{History, Observation, answers};
use cmsl_runtime::protocol::{Bytes, LogIndex, RequestId};

/// Tracks the log index and the reply of each committed request.
#[derive(Default)]
pub struct Once {
    committed: BTreeMap<RequestId, (LogIndex, Bytes)>,
    /// The highest log index checked so far.
    seen: LogIndex,
    /// The last committed sequence number of each session.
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
                for (entry, reply) in answers(command) {
                    if entry.id.is_read() {
                        return Err(format!("read {} was committed", entry.id));
                    }
                    let place = (command.log_index(), Bytes::clone(reply));
                    if let Some((number, _)) = self.committed.insert(entry.id, place) {
                        return Err(format!(
                            "{} was committed twice, at indices {number} and {}",
                            entry.id,
                            command.log_index()
                        ));
                    }
                    if entry.declined().is_some() {
                        continue;
                    }
                    let last = self
                        .last
                        .insert(entry.id.session, entry.id.sequence)
                        .unwrap_or(0);
                    if last > entry.id.sequence {
                        return Err(format!(
                            "{} was committed after request {last} of its session",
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
                    return Err(format!(
                        "the reply to {id} differs from the committed reply"
                    ));
                }
                self.answered.insert(*id, Bytes::clone(reply));
            }
            Observation::Ended { .. } => {
                for (id, reply) in &self.answered {
                    match self.committed.get(id) {
                        None => return Err(format!("{id} was answered but never committed")),
                        Some((_, committed)) if committed != reply => {
                            return Err(format!(
                                "the reply to {id} differs from the committed reply"
                            ));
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
