//! The calls and replies of waiting methods and timers.
//!
//! A call whose `when` condition is false is committed like any other, and its reply is
//! [`Standing::Queued`] with a number. The client then sends [`AWAIT`] with that number, which a
//! replica holds until the outcome is committed. An outcome never changes, so `AWAIT` needs no
//! command, and can be repeated at any host.

use super::{Call, READ_ONLY};

/// The end of the message for a call that finds no room to wait. Its request id stays unused.
pub const QUEUE_IS_FULL: &str = "can wait, not more";

/// Reserved method number: runs the timers that are due, and the waiting calls that may run. It does
/// nothing if there are none, so it does not matter who sends it or how often. A Byzantine replica appends
/// the cluster version, from version 4 on.
pub const TICK: u64 = READ_ONLY - 8;

/// Reserved method number: removes a call from the queue unless it has run. Its number follows.
pub const WITHDRAW: u64 = READ_ONLY - 9;

/// Reserved method number: like [`WITHDRAW`], for a call whose caller has disappeared or was abandoned.
pub const ORPHAN: u64 = READ_ONLY - 10;

/// Reserved method number: asks for the outcome of the queued call whose number follows. A replica
/// sends it as a command if it does not know the number.
pub const AWAIT: u64 = READ_ONLY - 11;

/// Reserved method number: removes the timers that the program cannot run.
pub const DROP_TIMERS: u64 = READ_ONLY - 24;

/// Encodes a call of a reserved method that takes the number of a queued call.
pub fn about(method: u64, number: u64) -> Vec<u8> {
    Call::encode(&[], &[&method.to_le_bytes(), &number.to_le_bytes()])
}

/// Returns the number in the body of such a call.
pub fn number_in(body: &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(
        body.get(size_of::<u64>()..)?.try_into().ok()?,
    ))
}

/// A reply that is neither a result nor an exception of the method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    Queued(u64),
    /// The call was withdrawn by its caller, and never ran.
    Withdrawn,
    /// The call was removed because its caller had disappeared or was abandoned, and never ran.
    Orphaned,
    /// The call has left the queue, and its outcome is no longer stored.
    Forgotten,
    /// An attempt of an atomic block has changed nothing, and may be repeated.
    Conflict,
}

impl Standing {
    /// No other reply starts with one of these bytes.
    const QUEUED: u8 = 0x70;
    const WITHDRAWN: u8 = 0x71;
    const ORPHANED: u8 = 0x72;
    const FORGOTTEN: u8 = 0x73;
    const CONFLICT: u8 = 0x75;

    pub fn of(reply: &[u8]) -> Option<Self> {
        Some(match *reply {
            [Self::QUEUED, ref number @ ..] => {
                Self::Queued(u64::from_le_bytes(number.try_into().ok()?))
            }
            [Self::WITHDRAWN] => Self::Withdrawn,
            [Self::ORPHANED] => Self::Orphaned,
            [Self::FORGOTTEN] => Self::Forgotten,
            [Self::CONFLICT] => Self::Conflict,
            _ => return None,
        })
    }

    pub fn to_reply(self) -> Vec<u8> {
        match self {
            Self::Queued(number) => [&[Self::QUEUED][..], &number.to_le_bytes()].concat(),
            Self::Withdrawn => vec![Self::WITHDRAWN],
            Self::Orphaned => vec![Self::ORPHANED],
            Self::Forgotten => vec![Self::FORGOTTEN],
            Self::Conflict => vec![Self::CONFLICT],
        }
    }
}
