//! Empties the shared log without a pause in the commits.
//!
//! Its records can be dropped only when the replicas' own logs have them, which takes a sync for each
//! replica. So the records are *sealed*, and later rounds append to a new segment. After each round, the
//! commit thread syncs one replica's log. After the last one, it drops the sealed records.

use super::{Completed, SHARED, Saving, StoreId, Writer};
use crate::StorageError;
use crate::shared::SharedLog;

/// The state between sealing the records and dropping them.
pub(super) struct Emptying {
    unsynced: Vec<StoreId>,
    /// The callbacks for the compactions that had finished when the records were sealed.
    done: Vec<Box<dyn FnOnce() + Send>>,
}

impl<F: FnMut(Completed)> Writer<F> {
    /// Whether `continue_emptying` has work. The records of a failed store stay until it is released.
    pub(super) fn has_emptying_to_do(&self) -> bool {
        let is_full = self.shared_log.as_ref().is_some_and(SharedLog::is_full);
        let is_wanted = is_full || self.has_finished_compactions();
        self.emptying.is_some() || (is_wanted && self.failed.is_empty())
    }

    fn has_finished_compactions(&self) -> bool {
        !self.after_compactions.is_empty() && !self.saving.values().any(Saving::compacts)
    }

    /// Performs the next step. If the shared log has filled up again meanwhile, performs all of them.
    pub(super) fn continue_emptying(&mut self) {
        self.take_emptying_step();
        while self.emptying.is_some() && self.shared_log.as_ref().is_some_and(SharedLog::is_full) {
            self.take_emptying_step();
        }
    }

    /// Empties the shared log of all its records, at shutdown.
    pub(super) fn empty_shared(&mut self) {
        if self.shared_log.is_none() {
            return;
        }
        let mut completed = Completed::default();
        for id in Vec::from_iter(self.stores.keys().copied()) {
            self.sync_for_emptying(id, &mut completed);
        }
        if self.failed.is_empty() {
            self.change_shared(&mut completed, |it| {
                it.seal().and_then(|()| it.drop_sealed())
            });
        }
        self.report(completed);
    }

    pub(super) fn take_emptying_step(&mut self) {
        let mut completed = Completed::default();
        match self.emptying.as_mut().map(|it| it.unsynced.pop()) {
            None => self.begin_emptying(&mut completed),
            Some(Some(id)) => self.sync_for_emptying(id, &mut completed),
            Some(None) => self.end_emptying(&mut completed),
        }
        self.report(completed);
    }

    fn begin_emptying(&mut self, completed: &mut Completed) {
        self.change_shared(completed, SharedLog::seal);
        let is_sealed = |replica| self.shared_log.iter().any(|it| it.has_sealed(replica));
        let stores = self.stores.iter().filter(|(_, it)| is_sealed(it.0));
        self.emptying = Some(Emptying {
            unsynced: stores.map(|(id, _)| *id).collect(),
            done: match self.has_finished_compactions() {
                true => std::mem::take(&mut self.after_compactions),
                false => Vec::new(),
            },
        });
    }

    fn end_emptying(&mut self, completed: &mut Completed) {
        let done = self.emptying.take().into_iter().flat_map(|it| it.done);
        if !self.failed.is_empty() {
            return self.after_compactions.extend(done);
        }
        self.change_shared(completed, SharedLog::drop_sealed);
        self.report(std::mem::take(completed));
        done.for_each(|done| done());
    }

    fn sync_for_emptying(&mut self, id: StoreId, completed: &mut Completed) {
        if let Err(error) = self.store(id, |store| store.sync()) {
            self.fail(id, error, completed);
        }
    }

    /// After a failure, the shared log is not used again.
    fn change_shared(
        &mut self,
        completed: &mut Completed,
        change: fn(&mut SharedLog) -> Result<(), StorageError>,
    ) {
        if let Some(Err(error)) = self.shared_log.as_mut().map(change) {
            self.shared_log = None;
            completed.failed.push((SHARED, error));
        }
    }
}
