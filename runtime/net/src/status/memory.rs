//! The memory of a host and the sizes of its states, with their encoding and display.

use super::{ClusterStatus, size_text};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::json::Json;
use cmsl_base::{wire_enum, wire_struct};
use std::fmt;

/// The first cluster version whose hosts and clients can read reports about memory.
#[cfg(feature = "host")]
#[doc(hidden)]
pub const MEMORY_VERSION: u16 = 4;

/// A host's report about its memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemoryStatus {
    /// `None` if the host knows no limit.
    pub space: Option<MemorySpace>,
    /// The estimated size of each replica's state in a snapshot, ordered by server id.
    pub state_bytes: Vec<(ServerId, u64)>,
}

/// The memory of a host, under the limit that leaves it the least room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemorySpace {
    /// The origin of the limit.
    pub source: MemorySource,
    /// The limit, which other processes may share.
    pub limit_bytes: u64,
    /// The host's own use, as that limit counts it.
    pub used_bytes: u64,
    /// The memory that the host can still obtain.
    pub free_bytes: u64,
    /// Free memory that the host keeps for calls, snapshots and restarts. It grows with the states.
    pub reserve_bytes: u64,
    /// The consequence of these figures.
    pub pressure: MemoryPressure,
}

/// The origin of a memory limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MemorySource {
    /// The physical memory of the machine.
    #[default]
    Machine,
    /// A control group, as used by containers and systemd.
    Cgroup,
    /// `RLIMIT_DATA` or `RLIMIT_AS`, which also count address space that is not in use.
    Rlimit,
    /// The limit that the host was given.
    Setting,
}

/// The degree to which a host lacks memory, in ascending order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum MemoryPressure {
    /// There is enough memory.
    #[default]
    Normal,
    /// The host warns, but refuses nothing.
    Low,
    /// Free memory is below the reserve, and growth is refused.
    Short,
    /// Even work that is under way may no longer add to a state.
    Critical,
}

impl MemorySource {
    fn name(self) -> &'static str {
        match self {
            Self::Machine => "machine",
            Self::Cgroup => "cgroup",
            Self::Rlimit => "rlimit",
            Self::Setting => "setting",
        }
    }
}

impl MemoryPressure {
    fn name(self) -> &'static str {
        match self {
            Self::Normal => "normal",
            Self::Low => "low",
            Self::Short => "short",
            Self::Critical => "critical",
        }
    }
}

impl MemorySpace {
    pub(super) fn to_json(self) -> Json {
        Json::object([
            ("used_bytes", self.used_bytes.into()),
            ("free_bytes", self.free_bytes.into()),
            ("limit_bytes", self.limit_bytes.into()),
            ("reserve_bytes", self.reserve_bytes.into()),
            ("source", self.source.name().into()),
            ("pressure", self.pressure.name().into()),
        ])
    }

    pub(super) fn to_text(self) -> String {
        let (used, limit) = (size_text(self.used_bytes), size_text(self.limit_bytes));
        match self.pressure {
            MemoryPressure::Normal => format!(", memory {used} of {limit}"),
            MemoryPressure::Low => format!(", low on memory: {self}"),
            MemoryPressure::Critical => {
                format!(", refuses growth and postpones timers for lack of memory: {self}")
            }
            MemoryPressure::Short => {
                format!(", refuses growth for lack of memory: {self}")
            }
        }
    }
}

impl fmt::Display for MemorySpace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} used of {} ({}), {} free, reserve {}",
            size_text(self.used_bytes),
            size_text(self.limit_bytes),
            self.source.name(),
            size_text(self.free_bytes),
            size_text(self.reserve_bytes),
        )
    }
}

impl MemoryStatus {
    #[doc(hidden)]
    pub fn state_bytes_of(&self, server: ServerId) -> Option<u64> {
        let at = self.state_bytes.binary_search_by_key(&server, |it| it.0);
        Some(self.state_bytes.get(at.ok()?)?.1)
    }
}

impl ClusterStatus {
    /// Returns the estimated size of a server's state in a snapshot, if `host` has reported it.
    #[must_use]
    pub fn state_bytes(&self, host: HostId, server: ServerId) -> Option<u64> {
        self.answer(host)?.memory.as_ref()?.state_bytes_of(server)
    }
}

wire_struct!(MemorySpace, 34, {
    source, pressure, limit_bytes, used_bytes, free_bytes, reserve_bytes,
});
wire_enum!(MemorySource, 1, "memory source" { 0 => Machine, 1 => Cgroup, 2 => Rlimit, 3 => Setting, });
wire_enum!(MemoryPressure, 1, "memory pressure" { 0 => Normal, 1 => Low, 2 => Short, 3 => Critical, });

wire_struct!(MemoryStatus, 2, { space, state_bytes });
