//! One history: the batches that any replica has delivered, even an expelled replica, are a prefix
//! of one common history. Stamps increase along that history. A replica executes a command only if
//! it runs the same build of the program as the member that stamped the command.
//!
//! A *batch* is a set of requests that one member stamps and multicasts. A replica *delivers* a
//! batch by making it the next command of its history.

use std::collections::BTreeMap;
use std::sync::Arc;

use cmsl_runtime::protocol::logical::{Batch, Logical};
use cmsl_runtime::protocol::{LogIndex, ReplicaId};

/// Remembers the first batch delivered at each log index.
#[derive(Default)]
pub struct Deliveries {
    batches: Vec<Arc<Batch>>,
    /// The highest log index checked for each replica since it was opened.
    seen: BTreeMap<ReplicaId, LogIndex>,
}

impl Deliveries {
    /// Returns the highest log index that any replica has delivered.
    pub fn last(&self) -> LogIndex {
        LogIndex(self.batches.len() as u64)
    }

    pub(super) fn closed(&mut self, replica_id: ReplicaId) {
        self.seen.remove(&replica_id);
    }

    /// Returns the batches that a replica has delivered since the last check, in order.
    pub(super) fn news(
        &self,
        replica_id: ReplicaId,
        logical: &Logical,
    ) -> Vec<(LogIndex, Arc<Batch>)> {
        let seen = self.seen.get(&replica_id).copied().unwrap_or_default();
        let news = logical.history().take_while(|(number, _)| *number > seen);
        let mut news: Vec<_> = news
            .map(|(number, batch)| (number, Arc::clone(batch)))
            .collect();
        news.reverse();
        news
    }

    pub(super) fn delivered(
        &mut self,
        replica_id: ReplicaId,
        number: LogIndex,
        batch: &Arc<Batch>,
    ) -> Result<(), String> {
        self.seen.insert(replica_id, number);
        let wrong = match (self.batches.get(number.0 as usize - 1), self.batches.last()) {
            (Some(first), _) if first == batch => return Ok(()),
            (Some(first), _) => format!("where another delivery was {}", first.stamp),
            (None, _) if number != self.last().next() => "after a gap".to_owned(),
            (None, Some(last)) if last.stamp >= batch.stamp => format!("after {}", last.stamp),
            (None, _) => {
                self.batches.push(Arc::clone(batch));
                return Ok(());
            }
        };
        Err(format!(
            "replica {replica_id} delivered {} at index {number}, {wrong}",
            batch.stamp
        ))
    }

    /// Checks that the command at this log index was stamped by the build that executed it.
    pub fn executed(&self, number: LogIndex, build: u64) -> Result<(), String> {
        match self.batches.get(number.0 as usize - 1) {
            Some(batch) if batch.build == build => Ok(()),
            _ => Err(format!(
                "build {build} executed command {number}, which it did not stamp"
            )),
        }
    }
}
