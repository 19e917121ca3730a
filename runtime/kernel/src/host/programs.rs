//! The record of the program versions that have run on a host's data folder.
//!
//! The record distinguishes a rollback to a previous version from a faulty edit of the program. A
//! recorded version may start even if it cannot read the state of every server. In that situation
//! an unrecorded version refuses to start. A version is recorded once it has read everything that
//! the host had stored. If the operator declares it to be a previous version
//! (`CMSL_PREVIOUS_PROGRAM=1`), it is recorded before the host starts.

use super::{Host, HostOptions};
use crate::effect::Effect;
use crate::replica::Replica;
use cmsl_base::identity::ServerId;

/// Whether this host's program is in the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Record {
    /// The program has never run on this data.
    New,

    /// The host is about to exit with an error, so the program must not be recorded.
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
    /// Treats this version of the program as one that has already run on this data folder. Returns
    /// the program's id if the caller still has to add it to the stored record.
    pub fn declare_previous(&mut self) -> Option<u64> {
        let before = std::mem::replace(&mut self.record, Record::Recorded);
        (before != Record::Recorded).then_some(self.program)
    }

    /// Records the program once all replicas have started, unless `effects` stop the host.
    pub(super) fn record_program(&mut self, effects: &mut Vec<Effect>) {
        if self.record != Record::New {
            return;
        }
        if effects.iter().any(|it| matches!(it, Effect::Fail(_))) {
            self.record = Record::Refused;
        } else if self.replicas.opening().is_empty()
            && self.replicas.contains_key(&ServerId::DIRECTORY)
            && self.replicas.values().all(Replica::has_read_its_data)
        {
            self.record = Record::Recorded;
            effects.push(Effect::RecordProgram(self.program));
        }
    }
}
