//! The facts about each protocol that a program needs even if it only queries hosts.

use crate::identity::{Reads, Replication};

/// The replicas that a server needs in order to answer calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    /// A leader that is in contact with a majority of the replicas.
    Majority,
    /// All members of the current epoch. The directory starts a new epoch without a failed member,
    /// so one surviving member is enough.
    Members,
    /// More than two thirds of the replicas, some of which may lie.
    Byzantine,
    /// Any write quorum of the members of the current epoch. There is no leader.
    Overlapping,
}

impl Quorum {
    /// Returns the number of replicas, out of `replicas`, that must survive. `tolerance` is the
    /// declared one.
    #[must_use]
    pub fn survivors_min(self, replicas: usize, tolerance: u32) -> usize {
        match self {
            Self::Majority => replicas / 2 + 1,
            Self::Members => 1,
            Self::Byzantine => {
                replicas - (replicas.saturating_sub(1) / 3).min(tolerance.max(1) as usize)
            }
            Self::Overlapping => {
                replicas - (replicas.saturating_sub(1) / 2).min(tolerance as usize)
            }
        }
    }

    /// Returns the name of the periods that number a replica's history.
    #[must_use]
    pub fn round_name(self) -> &'static str {
        match self {
            Self::Majority => "ballot",
            Self::Members | Self::Overlapping => "epoch",
            Self::Byzantine => "view",
        }
    }
}

/// Returns the quorum of `protocol backoff`. Two quorums have t + 1 correct replicas in common.
pub fn backoff_quorum(replicas: usize, liars: usize) -> usize {
    (replicas + 2 * liars + 1).div_ceil(2)
}

/// Returns the quorum of `turns`. Two quorums have 3t + 1 replicas in common, of which t may lie and t
/// may be LOCKED for each client.
pub fn turns_quorum(replicas: usize, liars: usize) -> usize {
    (replicas + 3 * liars + 1).div_ceil(2)
}

impl Reads {
    /// Returns the value of the `reads` property.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Latest => "latest",
            Self::Any => "any",
        }
    }

    /// Returns `bit` for `reads any`, and 0 for the default.
    pub fn flag(self, bit: u8) -> u8 {
        match self {
            Self::Latest => 0,
            Self::Any => bit,
        }
    }

    pub fn from_flag(flag: u8) -> Self {
        match flag {
            0 => Self::Latest,
            _ => Self::Any,
        }
    }
}

impl Replication {
    /// Returns the value of the `protocol` property that selects this protocol.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Executive => "executive",
            Self::Logical => "logical",
            Self::Bft => "bft",
            Self::Register => "register",
            Self::Timed => "timed",
            Self::Backoff => "backoff",
        }
    }

    /// The inverse of [`Replication::name`].
    #[doc(hidden)]
    pub fn named(name: &str) -> Option<Self> {
        let mut all = (0..=u8::MAX).filter_map(Self::from_tag);
        all.find(|it| it.name() == name)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn quorum(self) -> Quorum {
        match self {
            Self::Executive => Quorum::Majority,
            Self::Logical | Self::Timed => Quorum::Members,
            Self::Bft | Self::Backoff => Quorum::Byzantine,
            Self::Register => Quorum::Overlapping,
        }
    }

    /// Whether the log holds calls, which every replica executes, rather than the changes that one
    /// replica computed. Only the version of the program that stored a call can then execute it.
    #[doc(hidden)]
    #[must_use]
    pub const fn all_execute(self) -> bool {
        match self {
            Self::Executive | Self::Register => false,
            Self::Logical | Self::Timed | Self::Bft | Self::Backoff => true,
        }
    }

    /// Returns the number of replicas, out of `replicas`, that must answer a caller of `turns` or of a
    /// server with this protocol, if it is more than `bft` needs. `liars` of them may lie.
    pub fn answers_min(self, is_turns: bool, replicas: usize, liars: usize) -> usize {
        match self {
            Self::Backoff => backoff_quorum(replicas, liars),
            _ if is_turns => turns_quorum(replicas, liars),
            _ => 0,
        }
    }

    /// Whether a change waits until the clocks of all hosts have passed its time.
    pub fn waits_for_skew(self) -> bool {
        self == Self::Timed
    }

    /// Whether the callers execute the calls, and the replicas only store the resulting states.
    pub fn callers_execute(self) -> bool {
        self == Self::Backoff
    }

    /// Returns the number that stands for this protocol in messages and stored calls. It is below
    /// 16.
    pub fn tag(self) -> u8 {
        match self {
            Self::Executive => 0,
            Self::Logical => 1,
            Self::Bft => 2,
            Self::Register => 3,
            Self::Timed => 4,
            Self::Backoff => 5,
        }
    }

    pub fn from_tag(tag: u8) -> Option<Self> {
        [
            Self::Executive,
            Self::Logical,
            Self::Bft,
            Self::Register,
            Self::Timed,
            Self::Backoff,
        ]
        .into_iter()
        .find(|protocol| protocol.tag() == tag)
    }
}
