//! Salvage: rebuilds the state of a server from the stable storage of stopped replicas, without a quorum.
//!
//! Each protocol turns the [`Remnant`]s of a server into one or more histories. A history goes beyond the
//! commands that are known to be committed, because replicas learn of a commit only after the caller may have.

use super::{Execution, LogIndex, Output, Recovered, ReplicaId, Ticket};
use cmsl_base::wire::{Part, Wire, WireError};

/// The reason why stored calls cannot be executed.
pub(crate) const OTHER_BUILD: &str =
    "another version of the program stored the next call; repeat the rescue with that executable";

/// One copy of a replica's stable storage. A host may have several.
#[derive(Debug)]
pub struct Remnant {
    pub replica_id: ReplicaId,
    /// The place of the copy, for messages.
    pub name: String,
    pub stored: Recovered,
}

/// The histories of one server.
#[derive(Default)]
pub struct Salvage {
    /// Among equals, the first is preferred.
    pub histories: Vec<Box<dyn History>>,
    /// Descriptions of the stored data that no history includes.
    pub omissions: Vec<String>,
}

/// A snapshot, or the empty state, and the commands that follow it.
pub trait History {
    /// Returns the log indexes of the snapshot and of the last command.
    fn span(&self) -> (LogIndex, LogIndex);

    /// Brings an empty service to the state after command `limit`, or as close to it as the calls allow.
    /// Fails if the service does.
    fn replay(&self, limit: LogIndex, driver: &mut dyn Driver) -> Result<Replayed, String>;
}

/// The result of [`History::replay`].
pub struct Replayed {
    /// The last command that the state includes completely, or 0 if there is no state.
    pub log_index: LogIndex,
    /// The form that [`Protocol::snapshot`](super::Protocol::snapshot) returns.
    pub parts: Vec<Part>,
    /// The reason why the replay has ended before its limit.
    pub obstacle: Option<String>,
}

/// The owner of the service during a replay. After an error, the service is unusable.
pub trait Driver {
    /// Performs and removes the outputs that concern the service. An `Execute` is performed last, with
    /// the recorded values that follow it.
    fn perform(&mut self, outputs: &mut Vec<Output>) -> Result<Performed, String>;

    /// Returns the committed state, if the program can read it back.
    fn snapshot(&mut self) -> Result<Part, String>;
}

/// The result of [`Driver::perform`].
pub enum Performed {
    /// There was no `Execute`.
    Idle,
    Executed(Ticket, Execution),
    /// The method cannot finish for this reason, and has been rolled back.
    Unfinished(String),
}

impl Salvage {
    /// Returns a decoded value, or notes that the remnant is damaged.
    pub(crate) fn accept<T>(
        &mut self,
        remnant: &Remnant,
        decoded: Result<T, WireError>,
    ) -> Option<T> {
        let note = |why| {
            self.omissions
                .push(format!("cannot decode {}: {why}", remnant.name))
        };
        decoded.map_err(note).ok()
    }

    /// Decodes the records before the first invalid one.
    pub(crate) fn records<T: Wire>(&mut self, remnant: &Remnant) -> Vec<T> {
        let records = remnant.stored.records.iter();
        records
            .map_while(|bytes| self.accept(remnant, T::from_bytes(bytes)))
            .collect()
    }
}

/// Removes the `Execute` from the outputs of an executor that has reached the limit of a replay.
pub(crate) fn withhold_execution(outputs: &mut Vec<Output>) {
    outputs.retain(|output| !matches!(output, Output::Execute(_)));
}
