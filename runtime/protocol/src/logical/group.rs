//! The members of a server under `protocol logical`, as decided by the directory.
//!
//! The directory stores a `Group` for each such server, and replicas change it by sending
//! proposals. Every proposal is a compare-and-set. An active epoch therefore has only one active
//! successor, which starts from the cut of one of its members. Proposals may be lost, delayed or
//! duplicated.
//!
//! A replica *holds* an epoch if it has that epoch's cut and every message that it acknowledged in
//! the epoch.

use crate::{Output, REPLICAS_MAX, ReplicaId};
use cmsl_base::wire::forms::Form;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::{wire_enum, wire_struct};

/// One incarnation of a replica, which lasts from one start to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    pub replica_id: ReplicaId,
    /// Changes with every restart.
    pub incarnation: u64,
}

/// A period with fixed members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Epoch {
    /// Starts at 1. A number is never reused, even if its epoch never became active.
    pub number: u64,
    /// The first member is the donor.
    pub members: Vec<Member>,
}

/// The membership record that the directory stores for a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The epoch whose history is authoritative.
    pub active: Epoch,
    /// The epoch that is being installed by its donor. An epoch without members means that the
    /// state is lost.
    pub next: Option<Epoch>,
}

/// A membership change that a replica requests from the directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proposal {
    /// Creates a next epoch with the given members.
    Renew {
        /// The highest epoch number that the proposer has seen.
        latest: u64,
        /// The epoch whose messages the proposer holds.
        holds: u64,
        /// The proposer, which becomes the donor, followed by the other members.
        members: Vec<Member>,
    },
    /// Activates the next epoch, because all of its members have stored the cut.
    Ready { number: u64 },
    /// Declares the state lost, because no member holds the active epoch any more.
    Lost {
        /// The [version](Group::version) of the group to which the proposal applies.
        version: (u64, u64),
    },
}

impl From<Proposal> for Output {
    fn from(proposal: Proposal) -> Self {
        Output::Directory(proposal.to_bytes().into())
    }
}

impl Epoch {
    pub fn replica_ids(&self) -> impl Iterator<Item = ReplicaId> + Clone + '_ {
        self.members.iter().map(|member| member.replica_id)
    }

    /// Returns the index of a replica in the member list, ignoring incarnations.
    #[must_use]
    pub fn place(&self, replica_id: ReplicaId) -> Option<usize> {
        self.replica_ids().position(|known| known == replica_id)
    }

    /// Returns the member whose cut the epoch starts from.
    #[must_use]
    pub fn donor(&self) -> Option<Member> {
        self.members.first().copied()
    }
}

impl Group {
    /// Returns the group of a new server.
    #[must_use]
    pub fn new(members: Vec<Member>) -> Self {
        let active = Epoch { number: 1, members };
        Self { active, next: None }
    }

    /// Returns the epoch with the highest number.
    #[must_use]
    pub fn latest(&self) -> &Epoch {
        self.next.as_ref().unwrap_or(&self.active)
    }

    /// Returns a version that increases with every change.
    #[must_use]
    pub fn version(&self) -> (u64, u64) {
        (self.active.number, self.latest().number)
    }

    /// Whether the state has been declared lost. A member whose storage comes back can still revive
    /// the group.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.latest().members.is_empty()
    }

    /// Returns the replicas of the active and the next epoch, possibly with duplicates.
    pub fn replica_ids(&self) -> impl Iterator<Item = ReplicaId> + Clone + '_ {
        self.active
            .replica_ids()
            .chain(self.next.iter().flat_map(Epoch::replica_ids))
    }

    /// Returns the group that results from a proposal, or `None` if the proposal is rejected.
    #[must_use]
    pub fn after(&self, proposal: &Proposal) -> Option<Self> {
        match proposal {
            Proposal::Renew {
                latest,
                holds,
                members,
            } => {
                let is_member = self.active.place(members.first()?.replica_id).is_some();
                let may_donate = is_member && *holds == self.active.number;
                let next = Epoch {
                    number: latest.checked_add(1)?,
                    members: members.clone(),
                };
                (may_donate && *latest == self.latest().number).then(|| Self {
                    active: self.active.clone(),
                    next: Some(next),
                })
            }
            Proposal::Lost { version } => {
                let number = version.1.checked_add(1)?;
                let members = Vec::new();
                (*version == self.version() && !self.is_lost()).then(|| Self {
                    active: self.active.clone(),
                    next: Some(Epoch { number, members }),
                })
            }
            Proposal::Ready { .. } if self.is_lost() => None,
            Proposal::Ready { number } => {
                let active = self.next.clone().filter(|next| next.number == *number)?;
                Some(Self { active, next: None })
            }
        }
    }
}

wire_struct!(ReplicaId, 2, { 0 });

wire_struct!(Member, 10, { replica_id, incarnation });

wire_struct!(Group, 20, { active, next }, check "members": |it| !it.active.members.is_empty());

wire_struct!(Epoch, 9, { number, members as Distinct });

wire_enum!(Proposal, 9, "proposal" {
    0 => Renew { latest, holds, members as Distinct },
    1 => Ready { number },
    2 => Lost { version },
});

/// The form of a list in which each replica occurs once.
struct Distinct;

impl Form<Vec<Member>> for Distinct {
    fn write(members: &Vec<Member>, to: &mut Writer) {
        members.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Vec<Member>, WireError> {
        let members: Vec<Member> = from.value()?;
        let is_once = |one: &Member| {
            members
                .iter()
                .filter(|other| other.replica_id == one.replica_id)
                .count()
                == 1
        };
        if members.len() <= REPLICAS_MAX && members.iter().all(is_once) {
            Ok(members)
        } else {
            Err(WireError::BadValue("members"))
        }
    }
}
