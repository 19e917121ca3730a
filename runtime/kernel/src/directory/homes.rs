//! The deletion and the fencing of servers that are the homes of atomic blocks.
//!
//! Only its home knows whether a prepared block has committed. A home therefore registers before it asks any
//! participant. When it is deleted, it loses its name and its clients at once, but keeps its entry and its
//! replicas until its blocks are finished.
//!
//! If an operator decides the blocks of a lost home, the home may have decided otherwise. It is therefore
//! *fenced*: if it returns, it keeps its state, but serves nobody.

use super::{Change, Directory, Entry};
use cmsl_base::identity::ServerId;
use cmsl_base::wire_enum;
use std::sync::Arc;

/// The state of a server that has registered as a home, or of another partition of its keyed server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Coordination {
    Active,
    /// It is deleted, and is finishing its blocks.
    Draining,
    /// It is deleted, and waits for other partitions to finish theirs.
    Drained,
    /// An operator has decided its blocks without it. It may also be one of their participants.
    Fenced,
}

wire_enum!(Coordination, 1, "coordination of blocks" { 0 => Active, 1 => Draining, 2 => Drained, 3 => Fenced, });

impl Entry {
    pub(crate) fn takes_blocks(&self) -> bool {
        self.protocol.policy().takes_blocks()
            && self.creator().is_none()
            && self.id != ServerId::DIRECTORY
    }

    /// Whether the server exists only to finish atomic blocks.
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        matches!(
            self.coordination,
            Some(Coordination::Draining | Coordination::Drained)
        )
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.coordination == Some(Coordination::Fenced)
    }

    /// Whether the server must run no method, on a host that knows the fences or may miss some.
    pub(crate) fn may_be_fenced(&self, may_miss_fences: bool) -> bool {
        self.is_fenced() || (may_miss_fences && self.takes_blocks())
    }

    fn with_coordination(&self, coordination: Coordination) -> Self {
        Self {
            coordination: Some(coordination),
            ..self.clone()
        }
    }
}

impl Directory {
    pub(super) fn coordinate(&self, server: ServerId) -> Option<Change> {
        let entry = self
            .live
            .entry(server)
            .filter(|it| it.coordination.is_none())?;
        (entry.takes_blocks())
            .then(|| Change::of_entry(entry.with_coordination(Coordination::Active)))
    }

    /// Servers that are being deleted need no fence, because no client reaches them.
    pub(super) fn fence(&self, servers: &[ServerId]) -> Change {
        let entries = servers.iter().filter_map(|it| self.live.entry(*it));
        let fenced = entries.filter(|it| it.takes_blocks() && !it.is_deleted());
        let begin = fenced.map(|it| Arc::new(it.with_coordination(Coordination::Fenced)));
        let begin = Vec::from_iter(begin);
        Change {
            end: begin.iter().map(|it| it.id).collect(),
            begin,
            ..Change::default()
        }
    }

    pub(super) fn readmit(&self, server: ServerId) -> Option<Change> {
        let entry = self.live.entry(server).filter(|it| it.is_fenced())?;
        Some(Change::of_entry(
            entry.with_coordination(Coordination::Active),
        ))
    }

    /// Deletes servers, with all their partitions. The home `drained` has no more blocks.
    pub(super) fn delete(&self, servers: &[ServerId], drained: Option<ServerId>) -> Change {
        let end = self.live.with_all_partitions(servers);
        let entries = end.iter().filter_map(|id| self.live.entry(*id));
        let has_blocks = |entry: &Entry| {
            matches!(
                entry.coordination,
                Some(Coordination::Active | Coordination::Draining)
            ) && Some(entry.id) != drained
        };
        let homes = entries.clone().filter(|it| has_blocks(it));
        let kept = std::collections::BTreeSet::from_iter(homes.map(|it| it.group()));
        let begin = entries
            .filter(|it| kept.contains(&it.group()))
            .map(|entry| {
                Arc::new(Entry {
                    name: None,
                    owner: None,
                    coordination: Some(match has_blocks(entry) {
                        true => Coordination::Draining,
                        false => Coordination::Drained,
                    }),
                    ..Entry::clone(entry)
                })
            });
        Change {
            begin: begin.collect(),
            end,
            ..Change::default()
        }
    }

    pub(super) fn drained(&self, server: ServerId) -> Option<Change> {
        let is_deleted = self.live.entry(server)?.is_deleted();
        is_deleted.then(|| self.delete(&[server], Some(server)))
    }
}
