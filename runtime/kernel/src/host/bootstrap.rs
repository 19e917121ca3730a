//! Bootstrapping a cluster from hosts with empty data folders, such that a host that lost its data
//! cannot bootstrap or vote again.
//!
//! Hosts report only the join state that they have *stored*. The steps are:
//!
//! 1. The first host generates the cluster id once all others are reachable and none of them is a
//!    member of a cluster.
//! 2. The other hosts store the same id.
//! 3. The first host becomes a member once every other host has reported that id.
//! 4. Any other host becomes a member when it receives a heartbeat from a member.
//!
//! Only members vote, so no vote is cast before all hosts have stored the id. A host whose folder
//! is empty while another host is a member must therefore have lost its data. It may have voted
//! before, so it is excluded.

use cmsl_base::identity::{HostId, JoinState};
use cmsl_base::sorted::SortedMap;
use std::fmt;

/// The host that generates the cluster id.
const FIRST: HostId = HostId(0);

/// One host's bootstrap state machine.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    me: HostId,
    hosts: usize,
    join_state: JoinState,
    /// The join state that is being written to disk.
    storing: Option<JoinState>,
    /// The stored join state of each reachable host.
    heard: SortedMap<HostId, JoinState>,
    excluded: Option<Excluded>,
}

/// The reason why a host is excluded from the cluster of its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excluded {
    /// The host has no data, but the cluster already exists.
    LostData,
    /// The host has stored the id of a different cluster.
    OtherCluster,
}

impl fmt::Display for Excluded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LostData => {
                "its data folder is empty, but the cluster already exists, so the data is lost or \
                 the disk is not mounted"
            }
            Self::OtherCluster => {
                "its data folder belongs to a different cluster than the other hosts"
            }
        })
    }
}

impl Bootstrap {
    /// Creates the state machine for one of `hosts` initial hosts, from the join state in its data
    /// folder.
    #[must_use]
    pub fn new(me: HostId, hosts: usize, join_state: JoinState) -> Self {
        Self {
            me,
            hosts,
            join_state,
            storing: None,
            heard: SortedMap::new(),
            excluded: None,
        }
    }

    /// Returns the durable join state of this host.
    #[must_use]
    pub fn join_state(&self) -> JoinState {
        self.join_state
    }

    /// Returns the cluster id if this host is a member.
    #[must_use]
    pub fn cluster(&self) -> Option<u128> {
        match self.join_state {
            JoinState::Member(cluster) => Some(cluster),
            JoinState::New | JoinState::Bootstrap(_) => None,
        }
    }

    #[must_use]
    pub fn excluded(&self) -> Option<Excluded> {
        self.excluded
    }

    /// Returns the unreachable hosts that the bootstrap is waiting for. Empty for a member or an
    /// excluded host.
    #[must_use]
    pub fn missing(&self) -> Vec<HostId> {
        if self.cluster().is_some() || self.excluded.is_some() {
            return Vec::new();
        }
        let hosts = u16::try_from(self.hosts).unwrap_or(u16::MAX);
        let others = (0..hosts).map(HostId).filter(|host| *host != self.me);
        others
            .filter(|host| !self.heard.contains_key(host))
            .collect()
    }

    /// Records the join state that another host reports as stored.
    pub fn heard(&mut self, from: HostId, join_state: JoinState) {
        self.heard.insert(from, join_state);
    }

    /// Forgets a host that has become unreachable.
    pub fn lost(&mut self, host: HostId) {
        self.heard.remove(&host);
    }

    /// Returns the next join state to store, if any. Call [`Bootstrap::stored`] once it is durable.
    /// `generate` returns the id for a new cluster.
    pub fn store(&mut self, generate: impl FnOnce() -> u128) -> Option<JoinState> {
        if self.storing.is_some() || self.excluded.is_some() {
            return None;
        }
        self.storing = self.next(generate);
        self.storing
    }

    /// Completes the write that [`Bootstrap::store`] requested.
    pub fn stored(&mut self) {
        if let Some(join_state) = self.storing.take() {
            assert!(
                self.cluster().is_none(),
                "a member never changes its join state"
            );
            self.join_state = join_state;
        }
    }

    fn next(&mut self, generate: impl FnOnce() -> u128) -> Option<JoinState> {
        if self.cluster().is_some() {
            return None;
        }
        let member = self.heard.values().find_map(|join_state| match join_state {
            JoinState::Member(cluster) => Some(*cluster),
            JoinState::New | JoinState::Bootstrap(_) => None,
        });
        if let Some(cluster) = member {
            if self.join_state == JoinState::Bootstrap(cluster) {
                return Some(JoinState::Member(cluster));
            }
            self.excluded = Some(match self.join_state {
                JoinState::New => Excluded::LostData,
                JoinState::Bootstrap(_) | JoinState::Member(_) => Excluded::OtherCluster,
            });
            return None;
        }
        if self.me != FIRST {
            let first = *self.heard.get(&FIRST)?;
            let follows = matches!(first, JoinState::Bootstrap(_)) && first != self.join_state;
            return follows.then_some(first);
        }
        if self.heard.len() + 1 < self.hosts {
            return None;
        }
        match self.join_state {
            JoinState::Bootstrap(cluster) => {
                let agreed = self.heard.values().all(|other| *other == self.join_state);
                agreed.then_some(JoinState::Member(cluster))
            }
            // Id 0 is reserved for "no cluster".
            JoinState::New | JoinState::Member(_) => Some(JoinState::Bootstrap(generate().max(1))),
        }
    }
}
