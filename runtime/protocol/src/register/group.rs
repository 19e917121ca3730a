//! The directory's record of a register server, and the proposals that change it.

use crate::{Output, REPLICAS_MAX, ReplicaId};
use cmsl_base::replication::Quorum;
use cmsl_base::sorted::Sort;
use cmsl_base::wire::Wire;
use cmsl_base::{wire_enum, wire_struct};

/// A replica, with the incarnation of its storage. Storage that was lost or copied gets a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    pub replica_id: ReplicaId,
    pub incarnation: u64,
}

/// A period with fixed members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Epoch {
    pub number: u64,
    /// Ordered by replica id.
    pub members: Vec<Member>,
}

/// The numbers of members that must answer. Every read quorum overlaps every write quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quorums {
    pub read: usize,
    /// Never smaller than `read`.
    pub write: usize,
}

/// The result of the constructor. Any member may run it, and the first result in the directory counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Base {
    pub delta: Vec<u8>,
    pub reply: Vec<u8>,
}

/// The directory's record of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The highest tolerance that the server has had.
    pub tolerance: u32,
    pub base: Option<Base>,
    pub active: Epoch,
    /// The proposed successor, and those of its members that have merged the cells of `active`.
    pub next: Option<(Epoch, Vec<Member>)>,
}

/// A replica's request to change the [`Group`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proposal {
    Base(Base),
    /// Sets the successor, whose number must follow the highest so far. It replaces an earlier one.
    Next(Epoch),
    /// A member of the successor with this number has merged the cells of the active epoch.
    Merged(u64, Member),
}

impl Quorums {
    /// Returns the quorums of an epoch. It tolerates fewer failures than declared if it is too small.
    #[must_use]
    pub fn of(members: usize, tolerance: u32) -> Self {
        let write = Quorum::Overlapping.survivors_min(members, tolerance);
        let read = members - write + 1;
        Self { read, write }
    }
}

impl Epoch {
    pub fn replica_ids(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.members.iter().map(|member| member.replica_id)
    }
}

impl Group {
    /// Returns the record of a server whose first epoch has these members.
    #[must_use]
    pub fn new(tolerance: u32, mut members: Vec<Member>) -> Self {
        members.order();
        Self {
            tolerance,
            base: None,
            active: Epoch { number: 1, members },
            next: None,
        }
    }

    /// Returns the quorums of the active epoch.
    #[must_use]
    pub fn quorums(&self) -> Quorums {
        Quorums::of(self.active.members.len(), self.tolerance)
    }

    /// Returns the record with at least this tolerance, or `None` if that would change the quorums of an
    /// existing epoch. The tolerance is never lowered, because that would change them too.
    #[must_use]
    pub fn with_tolerance(&self, tolerance: u32) -> Option<Self> {
        let tolerance = tolerance.max(self.tolerance);
        let is_same = |epoch: &Epoch| {
            let members = epoch.members.len();
            Quorums::of(members, tolerance) == Quorums::of(members, self.tolerance)
        };
        (is_same(&self.active) && is_same(self.latest())).then(|| Self {
            tolerance,
            ..self.clone()
        })
    }

    pub(super) fn latest(&self) -> &Epoch {
        self.next.as_ref().map_or(&self.active, |(next, _)| next)
    }

    /// Returns the replicas of the active and the next epoch, possibly with duplicates.
    pub fn replica_ids(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.active.replica_ids().chain(self.latest().replica_ids())
    }

    /// Returns the record after a proposal, or `None` if the proposal is outdated.
    #[must_use]
    pub fn after(&self, proposal: Proposal) -> Option<Self> {
        let mut group = self.clone();
        match proposal {
            Proposal::Base(base) if self.base.is_none() => group.base = Some(base),
            Proposal::Next(next) if next.number.checked_sub(1) == Some(self.latest().number) => {
                group.next = Some((next, Vec::new()));
            }
            Proposal::Merged(number, member) => {
                let (next, merged) = group.next.as_mut()?;
                let is_new = next.members.contains(&member) && !merged.contains(&member);
                if next.number != number || !is_new {
                    return None;
                }
                merged.push(member);
                if merged.len() >= Quorums::of(next.members.len(), self.tolerance).write {
                    group.active = group.next.take()?.0;
                }
            }
            Proposal::Base(_) | Proposal::Next(_) => return None,
        }
        Some(group)
    }
}

impl From<Proposal> for Output {
    fn from(proposal: Proposal) -> Self {
        Self::Directory(proposal.to_bytes().into())
    }
}

wire_struct!(Member, 9, { replica_id, incarnation });
wire_struct!(Base, 2, { delta, reply });
wire_struct!(Group, 24, { tolerance, base, active, next });

wire_struct!(Epoch, 18, { number, members }, check "an epoch": |it| {
    it.members.is_sorted_by(|one, next| one.replica_id < next.replica_id)
        && (1..=REPLICAS_MAX).contains(&it.members.len())
        && it.number < 1 << 62
});

wire_enum!(Proposal, 3, "proposal" {
    0 => Base(base),
    1 => Next(next),
    2 => Merged(number, member),
});
