//! Salvage under `protocol logical`. Each replica gives one history, whose calls are executed again.
//!
//! A replica of the latest epoch contributes its whole cut, because other members may have delivered the
//! batches that it only holds.

use std::sync::Arc;

use super::batch::Batch;
use super::executor::Executor;
use super::group::Group;
use super::snapshot::{Snapshot, Trailer};
use super::store::{Record, Store};
use crate::salvage::{
    Driver, History, OTHER_BUILD, Performed, Remnant, Replayed, Salvage, withhold_execution,
};
use crate::{LogIndex, Output, Settings};
use cmsl_base::wire::{Wire, WireError};

struct Batches {
    build: u64,
    base: Option<Snapshot>,
    batches: Vec<Arc<Batch>>,
}

/// `group` may be older or newer than the remnants. `build` is that of this program.
pub fn salvage(remnants: &[Remnant], group: &Group, build: u64) -> Salvage {
    let mut salvage = Salvage::default();
    let mut replicas = Vec::from_iter(remnants.iter().filter_map(|it| read(it, &mut salvage)));
    let epochs = replicas.iter().map(|(_, store)| store.epoch);
    let active = epochs.fold(group.active.number, u64::max);
    let furthest = replicas
        .iter()
        .map(|(_, it)| (it.delivered(), it.last))
        .max();
    let cut_of = |store: &Store| {
        let cut = store.pending_cut.as_ref();
        cut.filter(|it| it.is_whole() && it.epoch > store.epoch && it.epoch >= active)
            .map(|it| it.epoch)
    };
    let epoch_of = |store: &Store| cut_of(store).unwrap_or(store.epoch);
    let latest = replicas.iter().map(|(_, store)| epoch_of(store)).max();
    for (_, store) in replicas
        .iter_mut()
        .filter(|(_, it)| Some(epoch_of(it)) == latest)
    {
        let mut longer = store.clone();
        let held = store.held.keys().next_back().copied().unwrap_or(store.last);
        longer.apply(cut_of(store).map_or(Record::Delivered(held), Record::Adopted));
        // A spare may have learnt commands of an epoch that none of these replicas holds.
        let agrees = furthest.is_none_or(|(index, stamp)| {
            let mut from_there = longer.after(LogIndex(index.0.saturating_sub(1)));
            index == store.delivered() || from_there.next().is_none_or(|it| it.stamp == stamp)
        });
        if agrees {
            *store = longer;
        }
    }
    for (base, store) in replicas {
        let batches = store.after(LogIndex(0)).cloned().collect();
        salvage.histories.push(Box::new(Batches {
            build,
            base,
            batches,
        }));
    }
    salvage
}

fn read(remnant: &Remnant, salvage: &mut Salvage) -> Option<(Option<Snapshot>, Store)> {
    let (mut base, mut store, mut last) = (None, Store::default(), LogIndex(0));
    if let Some(bytes) = &remnant.stored.snapshot {
        let (snapshot, rest) = salvage.accept(remnant, Snapshot::split(bytes))?;
        let (records, serial) = salvage.accept(remnant, Trailer::from_bytes(rest))?;
        store.skip_to(snapshot.executed.mark.number, snapshot.executed.last);
        records.into_iter().for_each(|record| store.apply(record));
        (base, last) = (Some(snapshot), serial);
    }
    for (record, serial) in salvage.records::<(Record, LogIndex)>(remnant) {
        if serial > last.next() {
            salvage.accept::<()>(remnant, Err(WireError::BadValue("serial number")));
            break;
        }
        if serial > last {
            last = serial;
            store.apply(record);
        }
    }
    Some((base, store))
}

impl History for Batches {
    fn span(&self) -> (LogIndex, LogIndex) {
        let first = self
            .base
            .as_ref()
            .map_or(LogIndex(0), |it| it.executed.mark.number);
        (first, LogIndex(first.0 + self.batches.len() as u64))
    }

    fn replay(&self, limit: LogIndex, driver: &mut dyn Driver) -> Result<Replayed, String> {
        let executed = self.base.as_ref().map(|it| it.executed.clone());
        let mut executor = Executor::new(self.build, executed.unwrap_or_default());
        let mut out = Vec::from_iter(self.base.as_ref().map(|it| Output::Install {
            log_index: executor.log_index(),
            state: it.state.clone(),
        }));
        // The recorded values of a method are in later commands, which may be past the limit.
        self.batches
            .iter()
            .for_each(|it| executor.deliver(it, &mut out));
        let obstacle = loop {
            executor.run(|_| true, false, &mut out);
            let is_done = executor.log_index() >= limit;
            if is_done {
                withhold_execution(&mut out);
            }
            match driver.perform(&mut out)? {
                Performed::Executed(ticket, execution) => {
                    executor.end(ticket, execution, &Settings::default(), &mut out)
                }
                Performed::Unfinished(why) => break Some(why),
                Performed::Idle => break (!is_done).then(|| OTHER_BUILD.to_owned()),
            }
        };
        let (log_index, executed, state) =
            (executor.log_index(), executor.executed, driver.snapshot()?);
        let mut parts = Snapshot { executed, state }.parts(&Trailer::default());
        // A backup has no trailer.
        parts.pop();
        Ok(Replayed {
            log_index,
            parts,
            obstacle,
        })
    }
}
