//! The progress of a server that `kernel load` is creating.
//!
//! It is part of the agenda, which gives it undo records, snapshots and hashes.

use super::{Agenda, Change, Entries, Entry};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(super) enum Loading {
    /// The server was constructed, or its load is complete.
    #[default]
    No,
    /// The server has no objects yet, and these are the pieces of their delta.
    Staging(Entries),
    /// The server has its state, but the load may still fail for another server. No timer runs.
    Held,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LoadChange {
    Begin,
    Append(Arc<[u8]>),
    Hold,
    Start,
}

impl Wire for LoadChange {
    const BYTES_MIN: usize = 1;

    fn write(&self, to: &mut Writer) {
        match self {
            Self::Begin => to.u8(0),
            Self::Append(piece) => {
                to.u8(1);
                to.bytes(piece);
            }
            Self::Hold => to.u8(2),
            Self::Start => to.u8(3),
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            0 => Self::Begin,
            1 => Self::Append(from.bytes()?.into()),
            2 => Self::Hold,
            3 => Self::Start,
            _ => return Err(WireError::BadTag("change of a load")),
        })
    }
}

impl Agenda {
    /// Returns the staged pieces in order, or `None` unless the server is waiting for its state.
    pub(crate) fn staged(&self) -> Option<impl ExactSizeIterator<Item = &Arc<[u8]>>> {
        match &self.loading {
            Loading::Staging(pieces) => Some(pieces.values().map(|piece| &piece.bytes)),
            Loading::No | Loading::Held => None,
        }
    }

    pub(crate) fn is_held(&self) -> bool {
        matches!(self.loading, Loading::Held)
    }

    pub(super) fn apply_to_load(&mut self, change: &LoadChange) {
        match change {
            LoadChange::Begin => self.loading = Loading::Staging(Entries::new()),
            LoadChange::Append(bytes) => {
                if let Loading::Staging(pieces) = &mut self.loading {
                    let piece = Entry {
                        bytes: Arc::clone(bytes),
                        ..Entry::default()
                    };
                    pieces.insert((0, pieces.len() as u64), Arc::new(piece));
                }
            }
            LoadChange::Hold => self.loading = Loading::Held,
            LoadChange::Start => self.loading = Loading::No,
        }
    }

    /// Returns the changes that restore the progress from a snapshot.
    pub(super) fn load_changes(&self) -> Vec<Change> {
        let mut changes = vec![Change::Load(match self.loading {
            Loading::No => return Vec::new(),
            Loading::Staging(_) => LoadChange::Begin,
            Loading::Held => LoadChange::Hold,
        })];
        for piece in self.staged().into_iter().flatten() {
            changes.push(Change::Load(LoadChange::Append(Arc::clone(piece))));
        }
        changes
    }
}
