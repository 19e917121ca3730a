//! One history: what any device has ever delivered, an expelled one too, is a prefix of it. Its
//! stamps rise, and each command is executed by the build that stamped it.

use std::collections::BTreeMap;
use std::sync::Arc;

use cmsl_runtime::protocol::multicast::{Batch, Logical};
use cmsl_runtime::protocol::{LogIndex, ReplicaId};

/// The property, with the batch that was first delivered under each number.
#[derive(Default)]
pub struct Deliveries {
    batches: Vec<Arc<Batch>>,
    /// Up to where each replica was looked at since it opened.
    seen: BTreeMap<ReplicaId, LogIndex>,
}

impl Deliveries {
    /// The last command that anybody has delivered.
    pub fn last(&self) -> LogIndex {
        LogIndex(self.batches.len() as u64)
    }

    pub(super) fn closed(&mut self, replica_id: ReplicaId) {
        self.seen.remove(&replica_id);
    }

    /// What a device has delivered since the last look, in order.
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
            (Some(first), _) => format!("which is {} elsewhere", first.stamp),
            (None, _) if number != self.last().next() => "after a gap".to_owned(),
            (None, Some(last)) if last.stamp >= batch.stamp => format!("after {}", last.stamp),
            (None, _) => {
                self.batches.push(Arc::clone(batch));
                return Ok(());
            }
        };
        Err(format!(
            "device {replica_id} delivered {} as {number}, {wrong}",
            batch.stamp
        ))
    }

    /// A host with this build has executed a command.
    pub fn executed(&self, number: LogIndex, build: u64) -> Result<(), String> {
        match self.batches.get(number.0 as usize - 1) {
            Some(batch) if batch.build == build => Ok(()),
            _ => Err(format!(
                "build {build} executed {number}, and has stamped no such command"
            )),
        }
    }
}
