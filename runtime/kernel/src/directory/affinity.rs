//! The properties of a server's creation that still matter when its replicas move.

use super::{Catalogue, Change, Directory, Entry};
use cmsl_base::identity::{HostId, PARTITION_VERSION, ServerId};
use cmsl_base::{wire_enum, wire_struct};
use cmsl_client::call::directory::{DirectoryReply, ServerSpec};
use std::sync::Arc;

/// Where the replicas of a server should be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Affinity {
    /// The argument of `hosts (…)`.
    pub preferred: Vec<HostId>,
    /// `None` unless the server was created together with others, or is a partition.
    pub array: Option<Array>,
}

/// The servers of one `server C[n]`, or the partitions of a keyed server. They have consecutive ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Array {
    pub first: ServerId,
    pub count: u32,
    pub layout: Layout,
}

/// How the servers of an array share hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// All have the same hosts.
    Together,
    /// A `disjoint` array from before [`PARTITION_VERSION`], whose servers may overlap in any way.
    Spread,
    /// Any two have the same hosts or none in common.
    Partitioned,
    /// The partitions of a keyed server, which are spread evenly. Needs cluster version 4.
    Keyed,
}

impl Affinity {
    /// Returns the affinity of the servers of `spec`, the first of which has the id `first`.
    pub(super) fn of(spec: &ServerSpec, first: ServerId, version: u16) -> Self {
        let layout = match (spec.disjoint, version) {
            _ if spec.partitions().is_some() => Layout::Keyed,
            (false, _) => Layout::Together,
            (true, ..PARTITION_VERSION) => Layout::Spread,
            (true, _) => Layout::Partitioned,
        };
        Self {
            preferred: spec.hosts.clone(),
            array: (spec.count > 1 || layout == Layout::Keyed).then_some(Array {
                first,
                count: spec.count,
                layout,
            }),
        }
    }
}

impl Entry {
    pub(crate) fn preferred(&self) -> &[HostId] {
        self.affinity.as_ref().map_or(&[], |it| &it.preferred)
    }

    pub(crate) fn array(&self) -> Option<Array> {
        self.affinity.as_ref()?.array
    }
}

impl Catalogue {
    /// Returns the servers of an array that have not been deleted.
    pub(crate) fn elements(&self, array: Array) -> impl Iterator<Item = &Arc<Entry>> {
        let end = array.first.0.saturating_add(array.count.into());
        self.entries_from(array.first)
            .take_while(move |it| it.id.0 < end)
    }
}

impl Directory {
    /// Lets those of the servers move for balance that an earlier release has created.
    pub(super) fn allow_moves(&self, servers: &[ServerId]) -> (DirectoryReply, Change) {
        let mut change = Change::default();
        let entries = servers.iter().filter_map(|server| self.live.entry(*server));
        for entry in entries.filter(|entry| entry.affinity.is_none()) {
            change.end.push(entry.id);
            change.begin.push(Arc::new(Entry {
                affinity: Some(Affinity::default()),
                ..Entry::clone(entry)
            }));
        }
        (DirectoryReply::Movable(change.end.clone()), change)
    }
}

wire_struct!(Affinity, 2, { preferred, array });
wire_struct!(Array, 13, { first, count, layout });
wire_enum!(Layout, 1, "layout of an array" {
    0 => Together,
    1 => Spread,
    2 => Partitioned,
    3 => Keyed,
});
