//! The record of the programs that have run on a host's data.
//!
//! A recorded program may start although it cannot read every server. Any other is refused in that
//! case, and is recorded only when it has read all that the host had stored.

use super::{Effect, Host, HostOptions};
use crate::identity::ServerId;
use crate::kernel::replica::Replica;

/// The place of this host's program in the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Record {
    /// It has never run here.
    New,
    /// The same, but the operator has declared it to be a previous version.
    Declared,
    /// The host is about to end with an error.
    Refused,
    Recorded,
}

impl Record {
    pub(super) fn of(program: u64, options: &HostOptions) -> Self {
        if options.programs.contains(&program) {
            Self::Recorded
        } else if options.is_previous {
            Self::Declared
        } else {
            Self::New
        }
    }

    pub(super) fn has_run(self) -> bool {
        matches!(self, Self::Declared | Self::Recorded)
    }
}

impl Host {
    /// Records the program once all replicas have started, unless these effects end the host.
    pub(super) fn record_program(&mut self, effects: &mut Vec<Effect>) {
        if !matches!(self.record, Record::New | Record::Declared) {
            return;
        }
        if effects.iter().any(|it| matches!(it, Effect::Fail(_))) {
            self.record = Record::Refused;
        } else if self.opening.is_empty()
            && self.replicas.contains_key(&ServerId::DIRECTORY)
            && self.replicas.values().all(Replica::has_read_its_data)
        {
            self.record = Record::Recorded;
            effects.push(Effect::RecordProgram(self.program));
        }
    }
}
