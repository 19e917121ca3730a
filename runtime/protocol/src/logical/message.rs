//! Messages between replicas. Each encoding is self-delimiting, so messages can be concatenated.
//!
//! A *batch* is a set of requests that one member, its *source*, stamps and multicasts as one
//! message. Batches are sent in numbered *fragments*. A *delivered* batch is committed, and is a
//! command of the log.

use cmsl_base::tagged;
use cmsl_base::wire::forms::{Form as _, Varint};
use cmsl_base::{wire_enum, wire_struct};
use std::sync::Arc;

use super::batch::Batch;
use super::epoch::Heartbeat;
use super::hashes::Mark;
use super::link::{Fragment, Nak};
use super::order::Ack;
use crate::LogIndex;
use crate::offered::Piece;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// Traffic between the members of the given epoch. Receiving it proves that the epoch became
    /// active.
    InEpoch(u64, Traffic),
    /// The sender's current state.
    Heartbeat(Box<Heartbeat>),
    /// From the donor: some batches of its cut. Without batches, it only announces the cut.
    Install(Install),
    /// To the donor: requests more of the cut. Holds the epoch and the position of the first batch
    /// wanted.
    MoreCut(u64, u64),
    /// To the donor: the sender has durably stored the cut for this epoch.
    Installed(u64),
    /// Requests the commands after this log index, or a snapshot if they are not available.
    CatchUp(LogIndex),
    /// The commands that follow this log index.
    Commands(LogIndex, Vec<Arc<Batch>>),
    /// Requests the next piece of a snapshot, or the first piece of a newer one.
    MoreSnapshot {
        /// Log index of the snapshot.
        number: LogIndex,
        /// Number of bytes received so far.
        offset: u64,
        /// Checksum of those bytes.
        sum: u32,
    },
    Snapshot(Piece),
}

/// Messages between members within an epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Traffic {
    /// A fragment of a [`Batch`].
    Data(Fragment),
    /// The sender's progress in each layer.
    Ack {
        /// For each source, the number of fragments received without a gap.
        fragments: Vec<u64>,
        /// The number of batches from each source that the sender has stored, and its other
        /// ordering counters.
        ack: Ack,
        /// The last command that the sender has executed, with its checksum.
        mark: Mark,
    },
    /// Requests the retransmission of missing fragments.
    Nak(Nak),
}

/// A part of the cut from which an epoch will start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Install {
    pub epoch: u64,
    /// The last command that the donor had delivered. The receiver catches up to it first.
    pub after: LogIndex,
    /// Total number of batches in the cut after that command.
    pub count: u64,
    /// Position of the first element of `batches` among those `count` batches.
    pub first: u64,
    pub batches: Vec<Arc<Batch>>,
}

wire_struct!(Install, 26, { epoch, after, count, first, batches });

impl Message {
    /// Decodes concatenated messages.
    ///
    /// # Errors
    /// Fails if the bytes are not a sequence of valid messages.
    pub fn all(bytes: &[u8]) -> Result<Vec<Self>, WireError> {
        let (mut from, mut all) = (Reader::new(bytes), Vec::new());
        while from.remaining() > 0 {
            all.push(from.value()?);
        }
        Ok(all)
    }
}

wire_struct!(Ack, 3, { sent as Varint, holds as Vec<Varint>, asked as Vec<Varint> });
wire_struct!(Nak, 2, { source as Varint, numbers as Vec<Varint> });
// The tag of the message says whether the fragment is the last.
wire_struct!(Fragment, 3, { source as Varint, number as Varint, bytes; is_last: false });

impl Wire for Traffic {
    const BYTES_MIN: usize = 3;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::Data(fragment) => tagged!(to, u8::from(fragment.is_last), fragment),
            Self::Ack {
                fragments,
                ack,
                mark,
            } => {
                to.u8(2);
                <Vec<Varint>>::write(fragments, to);
                ack.write(to);
                mark.write(to);
            }
            Self::Nak(nak) => tagged!(to, 3, nak),
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            tag @ (0 | 1) => Self::Data(Fragment {
                is_last: tag == 1,
                ..from.value()?
            }),
            2 => Self::Ack {
                fragments: <Vec<Varint>>::read(from)?,
                ack: from.value()?,
                mark: from.value()?,
            },
            3 => Self::Nak(from.value()?),
            _ => return Err(WireError::BadTag("message in an epoch")),
        })
    }
}

wire_struct!(Piece, 4, { log_index, offset, total, bytes });

wire_enum!(Message, 2, "message" {
    0x80 => InEpoch(epoch, traffic),
    0x81 => Heartbeat(heartbeat),
    0x82 => Install(install),
    0x83 => MoreCut(epoch, first),
    0x84 => Installed(epoch),
    0x85 => CatchUp(after),
    0x86 => Commands(after, batches),
    0x87 => MoreSnapshot { number, offset, sum },
    0x88 => Snapshot(piece),
});
