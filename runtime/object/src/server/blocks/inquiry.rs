//! The steps with which an operator learns the state of the blocks of a lost home, and takes them over.

use crate::Environment;
use crate::agenda::{BlockChange, Lock};
use crate::server::Replica;
use cmsl_base::identity::ServerId;
use cmsl_client::call::atomic::{BlockId, Knowledge, StepResult};
use std::sync::Arc;

/// The age in nanoseconds from which an operator may decide a block.
const OVERDUE_AFTER: i64 = 4_000_000_000;
/// Maximum number of blocks in one answer to an operator.
const OVERDUE_MAX: usize = 1024;

impl Replica {
    pub(super) fn list_overdue(&self, home: ServerId, environment: &Environment) -> StepResult {
        // A younger lock shows that the home is at work.
        let overdue = environment.now.saturating_sub(OVERDUE_AFTER);
        let locks = self.agendas.live().into_iter().flat_map(|it| it.locks());
        let locks = locks.filter(|it| it.block.0 == home && it.since <= overdue);
        let blocks = locks.map(|it| (it.block.1, it.others.clone()));
        StepResult::Overdue(blocks.take(OVERDUE_MAX).collect())
    }

    pub(super) fn inquire(&mut self, blocks: &[BlockId], environment: &Environment) -> StepResult {
        let agenda = self.agendas.live().cloned().unwrap_or_default();
        let knowledge = |&block: &BlockId| {
            if block.0 == environment.server {
                let record = agenda.record(block.1);
                return record.map_or(Knowledge::Nothing, |_| Knowledge::Recorded);
            }
            let knowledge = agenda.knowledge_of(block);
            if knowledge == Knowledge::Nothing && !agenda.is_finished(block) {
                self.change_blocks(BlockChange::Finish(block, false));
            }
            knowledge
        };
        StepResult::Known(blocks.iter().map(knowledge).collect())
    }

    pub(super) fn reserve_locks<'a>(
        &mut self,
        locks: impl Iterator<Item = &'a Arc<Lock>>,
        is_reserved: bool,
    ) {
        for lock in locks.filter(|it| it.is_reserved != is_reserved) {
            self.change_blocks(BlockChange::Lock(Arc::new(Lock {
                is_reserved,
                ..Lock::clone(lock)
            })));
        }
    }
}
