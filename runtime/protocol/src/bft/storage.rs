//! The records and snapshots on stable storage, and recovery from them.
//!
//! Applying a record twice, or an older one after a newer one, changes nothing. A stored snapshot is
//! followed by records for everything that it does not cover. If the snapshot differs from its
//! certificate, the replica keeps its votes and fetches the state from the others.

use super::Bft;
use super::checkpoint::Own;
use super::entry::{Attempt, Entry, Position};
use super::message::{Certificate, View};
use super::snapshot::Encoded;
use crate::backoff::Acceptor;
use crate::{Damaged, Finished, Output, Recovered};
use cmsl_base::wire::{Part, Wire, WireError};
use cmsl_base::{wire_enum, wire_struct};

/// The promises of a replica, which it must remember across restarts.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Voting {
    /// The replica's epoch, or 0 if it has never had any state.
    pub epoch: u64,
    /// The replica's view in that epoch.
    pub view: View,
    /// The replica's latest vote in that view.
    pub voted: Option<Position>,
    /// The highest certificate that the replica has seen in that epoch, from whichever view.
    pub high: Option<Certificate>,
    /// The latest attempt in which the replica has promised not to finish a method.
    pub suspended: Option<Attempt>,
}

wire_struct!(Voting, 12, { epoch, view, voted, high, suspended });

/// A record in the log of a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// An entry that may become committed.
    Entry(Entry),
    /// Replaces the earlier promises.
    Voting(Voting),
    /// This entry and its ancestors are committed.
    Committed(Position),
    /// Replaces the earlier promises under `protocol backoff`.
    Acceptor(Acceptor),
    /// A slow method has finished on this replica.
    Finished(Finished),
}

/// The order of a snapshot and later writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Save {
    /// The snapshot must be durable before any later write.
    First,
    /// The snapshot only replaces records that are already stored.
    Concurrently,
}

impl Voting {
    pub(super) fn first(epoch: u64) -> Self {
        Self {
            epoch,
            ..Self::default()
        }
    }

    /// Whether these promises were made after `other`.
    fn is_after(&self, other: &Self) -> bool {
        let order = |it: &Self| {
            (
                it.epoch,
                it.view,
                it.voted,
                it.high.as_ref().map(|it| it.rank),
                it.suspended,
            )
        };
        order(self) > order(other)
    }
}

impl Bft {
    pub(super) fn save_voting(&mut self) {
        self.stable.write(&Record::Voting(self.voting.clone()));
    }

    /// Stores the stable snapshot in place of all earlier writes.
    pub(super) fn save_snapshot(&mut self, save: Save, out: &mut Vec<Output>) {
        let Some(stable) = &self.checkpoints.stable else {
            return;
        };
        let log_index = stable.index();
        let entries = self.chain.after(log_index).chain(self.chain.held());
        let mut rest: Vec<Record> = entries.cloned().map(Record::Entry).collect();
        rest.push(Record::Voting(self.voting.clone()));
        rest.push(Record::Committed(self.chain.tip()));
        let acceptor = || Record::Acceptor(self.rounds.acceptor.clone());
        rest.extend(self.config.has_terms.then(acceptor));
        rest.extend(self.finished.map(Record::Finished));
        let mut snapshot = stable.body.with(&stable.checkpoint);
        snapshot.push(rest.to_bytes().into());
        let write_sequence = (save == Save::First).then(|| {
            self.stable.end_step(self.now, out);
            self.stable.covered_by_snapshot();
            self.stable.write_sequence(self.now)
        });
        if save == Save::First {
            self.stable.hold(super::Deferred::Epoch(self.voting.epoch));
        }
        out.push(Output::SaveSnapshot {
            write_sequence,
            log_index,
            snapshot,
        });
    }

    /// Restores the state from stable storage.
    pub(super) fn read_storage(
        &mut self,
        recovered: &Recovered,
        out: &mut Vec<Output>,
    ) -> Result<(), Damaged> {
        let mut records = match &recovered.snapshot {
            Some(bytes) => self
                .read_snapshot(bytes, out)
                .map_err(|it| Damaged::new("snapshot", it))?,
            None => Vec::new(),
        };
        for bytes in &recovered.records {
            records.push(Record::from_bytes(bytes).map_err(|it| Damaged::new("record", it))?);
        }
        let mut committed = self.chain.tip();
        for record in records {
            match record {
                Record::Entry(entry) => drop(self.chain.hold(&entry)),
                Record::Voting(voting) if voting.is_after(&self.voting) => self.voting = voting,
                Record::Acceptor(it) if it.is_after(&self.rounds.acceptor) => {
                    self.rounds.acceptor = it
                }
                Record::Voting(_) | Record::Acceptor(_) => {}
                Record::Finished(finished) => self.finished = self.finished.max(Some(finished)),
                Record::Committed(position) => committed = committed.max(position),
            }
        }
        if self.voting.epoch > self.configuration.epoch {
            // The snapshot that began the epoch is missing.
            self.lacks_state = true;
        }
        if self.has_state() {
            // If an entry was altered on disk, the chain is broken, and peers supply the rest.
            for entry in self.chain.path(committed).unwrap_or_default() {
                self.deliver(&entry, out);
            }
        }
        let logged = self.chain.held().map(|it| it.position().index).max();
        self.replays.recovered = logged.unwrap_or_default().max(self.chain.tip().index);
        self.executor.suspended = self.voting.suspended;
        self.watch.wish = self.voting.view;
        self.durable_lock = self.voting.high.as_ref().map(|high| high.rank);
        self.durable_epoch = self.voting.epoch;
        Ok(())
    }

    /// Loads a stored snapshot, and returns the records that follow it.
    fn read_snapshot(
        &mut self,
        bytes: &Part,
        out: &mut Vec<Output>,
    ) -> Result<Vec<Record>, WireError> {
        let (checkpoint, body, rest) = Encoded::split(bytes)?;
        if checkpoint.summary.digest == body.manifest.digest() {
            let snapshot = body.decode()?;
            self.configuration = snapshot.executed.configuration.clone();
            self.voting = Voting::first(self.configuration.epoch);
            self.checkpoints.start_from(Own {
                body,
                checkpoint,
                configuration: self.configuration.clone(),
            });
            self.skip_to(snapshot, out);
        } else {
            self.lacks_state = true;
            self.distrust_state(checkpoint.summary.index, out);
        }
        // The first snapshot of a restored server has no records.
        match rest {
            [] => Ok(Vec::new()),
            rest => Vec::from_bytes(rest),
        }
    }
}

wire_enum!(Record, 12, "bft record" {
    0xa0 => Entry(entry),
    0xa1 => Voting(voting),
    0xa2 => Committed(position),
    0xa3 => Acceptor(acceptor),
    0xa4 => Finished(finished),
});
