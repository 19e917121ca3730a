//! The record of the programs that have run on a host's data.
//!
//! A recorded program may start although it cannot read every server. Any other is refused in that
//! case, and is recorded only when it has read all that the host had stored.
//! One that the operator declares to be a previous version is recorded before the host starts.

use super::{Effect, Host, HostOptions};
use crate::identity::ServerId;
use crate::kernel::replica::Replica;

/// The place of this host's program in the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Record {
    /// It has never run here.
    New,

    /// The host is about to end with an error.
    Refused,
    Recorded,
}

impl Record {
    pub(super) fn of(program: u64, options: &HostOptions) -> Self {
        if options.programs.contains(&program) {
            Self::Recorded
        } else {
            Self::New
        }
    }

    pub(super) fn has_run(self) -> bool {
        self == Self::Recorded
    }
}

impl Host {
    /// Takes this program for one that has run here. Returns its id if that is not recorded yet.
    pub fn declare_previous(&mut self) -> Option<u64> {
        let before = std::mem::replace(&mut self.record, Record::Recorded);
        (before != Record::Recorded).then_some(self.program)
    }

    /// Records the program once all replicas have started, unless these effects end the host.
    pub(super) fn record_program(&mut self, effects: &mut Vec<Effect>) {
        if self.record != Record::New {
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
