//! The progress of a server's migrations, if they take several commands or have failed.
//!
//! It is part of the agenda, which gives it undo records, snapshots and hashes.

use super::{Agenda, Change};
use cmsl_base::{wire_enum, wire_struct};
use imbl::Vector;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(super) enum Migrating {
    #[default]
    No,
    /// The hash of the delta that migrates the state, and its first pieces.
    Staging(u128, Vector<Arc<[u8]>>),
    Failed(MigrationFailure),
}

/// The reason why a server keeps its old state, and runs no methods.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MigrationFailure {
    /// The fingerprint of the code that has failed. Any other code tries again at once.
    pub code: u64,
    pub message: String,
    /// The time from which the same code tries again, in nanoseconds since 1970.
    pub retry_at: Option<i64>,
}

wire_struct!(MigrationFailure, 10, { code, message, retry_at });

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MigrationChange {
    /// Starts to stage the delta with this hash.
    Begin(u128),
    Append(Vec<u8>),
    Fail(MigrationFailure),
    /// Forgets the pieces or the failure.
    End,
}

wire_enum!(MigrationChange, 1, "change of a migration" {
    0 => Begin(hash), 1 => Append(piece), 2 => Fail(failure), 3 => End,
});

impl Agenda {
    /// Returns the failure of this code's migrations.
    pub fn migration_failure(&self, code: u64) -> Option<&MigrationFailure> {
        match &self.migrating {
            Migrating::Failed(failure) => Some(failure).filter(|it| it.code == code),
            Migrating::No | Migrating::Staging(..) => None,
        }
    }

    /// Returns the number of pieces of a migration's delta that have been staged.
    pub fn migration_piece_count(&self) -> usize {
        self.staged_migration()
            .map_or(0, |(_, pieces)| pieces.len())
    }

    pub(crate) fn staged_migration(&self) -> Option<(u128, &Vector<Arc<[u8]>>)> {
        match &self.migrating {
            Migrating::Staging(hash, pieces) => Some((*hash, pieces)),
            Migrating::No | Migrating::Failed(_) => None,
        }
    }

    pub(crate) fn has_migration(&self) -> bool {
        !matches!(self.migrating, Migrating::No)
    }

    pub(super) fn apply_to_migration(&mut self, change: &MigrationChange) {
        match change {
            MigrationChange::Begin(hash) => {
                self.migrating = Migrating::Staging(*hash, Vector::new())
            }
            MigrationChange::Append(piece) => {
                if let Migrating::Staging(_, pieces) = &mut self.migrating {
                    pieces.push_back(piece.as_slice().into());
                }
            }
            MigrationChange::Fail(failure) => self.migrating = Migrating::Failed(failure.clone()),
            MigrationChange::End => self.migrating = Migrating::No,
        }
    }

    /// Returns the changes that restore the progress from a snapshot.
    pub(super) fn migration_changes(&self) -> Vec<Change> {
        let changes = match &self.migrating {
            Migrating::No => Vec::new(),
            Migrating::Staging(hash, pieces) => {
                let pieces = pieces.iter().map(|it| MigrationChange::Append(it.to_vec()));
                [MigrationChange::Begin(*hash)]
                    .into_iter()
                    .chain(pieces)
                    .collect()
            }
            Migrating::Failed(failure) => vec![MigrationChange::Fail(failure.clone())],
        };
        changes.into_iter().map(Change::Migration).collect()
    }
}
