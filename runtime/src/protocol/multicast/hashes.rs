//! Whether the replicas come to the same results.
//!
//! Each keeps a running checksum of the replies and changes of all commands, and tells the others
//! its latest. A difference stays in all later checksums, so any of them shows it.

use std::collections::{BTreeMap, VecDeque};

use crate::protocol::{LogIndex, ReplicaId};

/// The checksums after so many commands are kept, for replicas that lag behind.
const KEPT_MAX: usize = 1 << 14;

/// What a replica has executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Mark {
    /// The last command.
    pub number: LogIndex,
    /// The checksum up to there.
    pub hash: u32,
}

fields!(Mark, 5, { number, hash });

/// What is known of another replica.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Compared {
    /// The last command that it has said to have executed.
    pub executed: LogIndex,
    /// The last one after which it had the same checksum.
    pub agreed: LogIndex,
    /// The first one since then after which it was seen to have another.
    pub differs: Option<LogIndex>,
    /// What it said of a command that is not executed here yet.
    ahead: Option<Mark>,
}

/// The own checksums, and how those of others compare.
#[derive(Debug, Clone)]
pub(super) struct Hashes {
    latest: LogIndex,
    /// The latest first.
    own: VecDeque<u32>,
    others: BTreeMap<ReplicaId, Compared>,
}

impl Compared {
    fn compare(&mut self, mark: Mark, own: u32) {
        if mark.hash == own {
            self.agreed = self.agreed.max(mark.number);
            self.differs.take_if(|since| *since <= mark.number);
        } else if mark.number >= self.agreed {
            self.differs.get_or_insert(mark.number);
        }
    }
}

impl Hashes {
    pub(super) fn new(first: Mark) -> Self {
        Self {
            latest: first.number,
            own: [first.hash].into(),
            others: BTreeMap::new(),
        }
    }

    /// The next command was executed here.
    pub(super) fn push(&mut self, own: Mark) {
        assert_eq!(
            own.number,
            self.latest.next(),
            "commands are executed in order"
        );
        self.latest = own.number;
        self.own.truncate(KEPT_MAX - 1);
        self.own.push_front(own.hash);
        for other in self.others.values_mut() {
            if let Some(mark) = other.ahead.take_if(|mark| mark.number == own.number) {
                other.compare(mark, own.hash);
            }
        }
    }

    /// Another replica of the same build says what it has executed.
    pub(super) fn heard(&mut self, from: ReplicaId, mark: Mark) {
        let other = self.others.entry(from).or_default();
        other.executed = other.executed.max(mark.number);
        let Some(age) = self.latest.0.checked_sub(mark.number.0) else {
            other.ahead.get_or_insert(mark);
            return;
        };
        if let Some(own) = usize::try_from(age).ok().and_then(|age| self.own.get(age)) {
            other.compare(mark, *own);
        }
    }

    pub(super) fn of(&self, replica_id: ReplicaId) -> Compared {
        self.others.get(&replica_id).copied().unwrap_or_default()
    }

    /// Whether some of these members differ from `me`, and no majority is known to agree with it.
    pub(super) fn is_in_doubt(
        &self,
        me: ReplicaId,
        members: impl Iterator<Item = ReplicaId> + Clone,
    ) -> bool {
        let Some(since) = members
            .clone()
            .filter_map(|replica_id| self.of(replica_id).differs)
            .min()
        else {
            return false;
        };
        let agrees = |replica_id: &ReplicaId| {
            let other = self.of(*replica_id);
            *replica_id == me || (other.differs.is_none() && other.agreed >= since)
        };
        2 * members.clone().filter(agrees).count() <= members.count()
    }
}
