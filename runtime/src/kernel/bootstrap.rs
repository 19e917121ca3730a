//! How hosts with empty data folders found a cluster, and why one that lost its data founds none.
//!
//! Hosts tell each other what they have *stored*. The first host draws the cluster's number once it
//! hears all others and none of them belongs to a cluster; the others store the same number; and
//! only when the first host has heard that from each of them is it a member, and after it whoever
//! hears a member. A host votes as a member only, so nobody has voted before all have stored the
//! number. One whose folder is empty while another is a member must have lost its data: it may have
//! voted before, and takes no part.

use crate::identity::{HostId, JoinState};
use std::collections::BTreeMap;
use std::fmt;

/// The host that draws the number.
const FIRST: HostId = HostId(0);

/// One host's part in it.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    me: HostId,
    hosts: usize,
    join_state: JoinState,
    /// What is on its way to the disk.
    storing: Option<JoinState>,
    /// What the hosts that are heard have stored.
    heard: BTreeMap<HostId, JoinState>,
    excluded: Option<Excluded>,
}

/// Why a host takes no part in the cluster that the others form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excluded {
    /// It has no data, and the cluster exists.
    LostData,
    /// It has begun to found another one.
    OtherCluster,
}

impl fmt::Display for Excluded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LostData => {
                "its data folder is empty, but its cluster exists: the data is lost, or its disk is \
                 not mounted"
            }
            Self::OtherCluster => {
                "its data folder is from the founding of another cluster than that of the others"
            }
        })
    }
}

impl Bootstrap {
    /// A host among so many, with what its data folder says.
    #[must_use]
    pub fn new(me: HostId, hosts: usize, join_state: JoinState) -> Self {
        Self {
            me,
            hosts,
            join_state,
            storing: None,
            heard: BTreeMap::new(),
            excluded: None,
        }
    }

    /// What this host has stored.
    #[must_use]
    pub fn join_state(&self) -> JoinState {
        self.join_state
    }

    /// The cluster, if this host is a member.
    #[must_use]
    pub fn cluster(&self) -> Option<u128> {
        match self.join_state {
            JoinState::Member(cluster) => Some(cluster),
            JoinState::New | JoinState::Bootstrap(_) => None,
        }
    }

    /// Why this host takes no part, if that is so.
    #[must_use]
    pub fn excluded(&self) -> Option<Excluded> {
        self.excluded
    }

    /// The hosts that must be heard before the cluster begins; none for a member.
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

    /// Another host says what it has stored.
    pub fn heard(&mut self, from: HostId, join_state: JoinState) {
        self.heard.insert(from, join_state);
    }

    /// That host is not heard any more.
    pub fn lost(&mut self, host: HostId) {
        self.heard.remove(&host);
    }

    /// What this host is to store now, if anything; then [`Bootstrap::stored`]. `generate` gives the
    /// number of a new cluster.
    pub fn store(&mut self, generate: impl FnOnce() -> u128) -> Option<JoinState> {
        if self.storing.is_some() || self.excluded.is_some() {
            return None;
        }
        self.storing = self.next(generate);
        self.storing
    }

    /// What was to be stored is durable.
    pub fn stored(&mut self) {
        if let Some(join_state) = self.storing.take() {
            assert!(
                self.cluster().is_none(),
                "a member belongs to its cluster for ever"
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
            // 0 stands for no cluster.
            JoinState::New | JoinState::Member(_) => Some(JoinState::Bootstrap(generate().max(1))),
        }
    }
}
