//! What the devices say to each other. Messages may be joined: each shows where it ends.

use std::sync::Arc;

use super::batch::Batch;
use super::epoch::Heartbeat;
use super::hashes::Mark;
use super::link::{Fragment, Nak};
use super::order::Ack;
use crate::protocol::LogIndex;
use crate::protocol::offered::Piece;
use crate::wire::{Reader, Wire, WireError, Writer};

/// A message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// Among the members of the epoch with this number; it proves that this became active.
    InEpoch(u64, Traffic),
    /// How the sender stands.
    Heartbeat(Box<Heartbeat>),
    /// From the donor: batches of its cut, or none to say that there is one.
    Install(Install),
    /// To the donor: send the cut of that epoch, from that batch on.
    MoreCut(u64, u64),
    /// To the donor: the cut of this epoch is laid aside, on stable storage.
    Installed(u64),
    /// Send the commands after this one, or else a snapshot.
    CatchUp(LogIndex),
    /// The commands after this one.
    Commands(LogIndex, Vec<Arc<Batch>>),
    /// Send more of the snapshot with this number, or begin with a later one.
    MoreSnapshot {
        /// The number.
        number: LogIndex,
        /// How many bytes of it the sender has.
        offset: u64,
        /// Their checksum.
        sum: u32,
    },
    /// A piece of a snapshot.
    Snapshot(Piece),
}

/// What members say within an epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Traffic {
    /// A part of a [`Batch`].
    Data(Fragment),
    /// How far the sender has come in each layer.
    Ack {
        /// How many fragments of each source it has.
        fragments: Vec<u64>,
        /// Which messages it holds.
        ack: Ack,
        /// What it has executed.
        mark: Mark,
    },
    /// Fragments are missing.
    Nak(Nak),
}

/// A part of the cut with which an epoch is to begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Install {
    /// That epoch.
    pub epoch: u64,
    /// The last command that the donor had delivered; up to there the receiver catches up first.
    pub after: LogIndex,
    /// How many batches follow it.
    pub count: u64,
    /// How many of them come before these.
    pub first: u64,
    /// Some of them.
    pub batches: Vec<Arc<Batch>>,
}

fields!(Install, 26, { epoch, after, count, first, batches });

impl Message {
    /// The messages that are joined in these bytes.
    ///
    /// # Errors
    /// If the bytes are something else.
    pub fn all(bytes: &[u8]) -> Result<Vec<Self>, WireError> {
        let (mut from, mut all) = (Reader::new(bytes), Vec::new());
        while from.remaining() > 0 {
            all.push(from.value()?);
        }
        Ok(all)
    }
}

fn write_counts(counts: &[u64], to: &mut Writer) {
    to.sequence(counts, |to, count| to.varint(*count));
}

fn read_counts(from: &mut Reader<'_>) -> Result<Vec<u64>, WireError> {
    from.sequence(1, Reader::varint)
}

fn read_place(from: &mut Reader<'_>) -> Result<usize, WireError> {
    usize::try_from(from.varint()?).map_err(|_| WireError::BadValue("member"))
}

impl Wire for Traffic {
    const BYTES_MIN: usize = 3;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::Data(fragment) => {
                to.u8(u8::from(fragment.is_last));
                to.length(fragment.source);
                to.varint(fragment.number);
                to.bytes(&fragment.bytes);
            }
            Self::Ack {
                fragments,
                ack,
                mark,
            } => {
                to.u8(2);
                write_counts(fragments, to);
                to.varint(ack.sent);
                write_counts(&ack.holds, to);
                write_counts(&ack.asked, to);
                mark.write(to);
            }
            Self::Nak(nak) => {
                to.u8(3);
                to.length(nak.source);
                write_counts(&nak.numbers, to);
            }
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            tag @ (0 | 1) => Self::Data(Fragment {
                is_last: tag == 1,
                source: read_place(from)?,
                number: from.varint()?,
                bytes: from.bytes()?.into(),
            }),
            2 => Self::Ack {
                fragments: read_counts(from)?,
                ack: Ack {
                    sent: from.varint()?,
                    holds: read_counts(from)?,
                    asked: read_counts(from)?,
                },
                mark: from.value()?,
            },
            3 => Self::Nak(Nak {
                source: read_place(from)?,
                numbers: read_counts(from)?,
            }),
            _ => return Err(WireError::BadTag("message in an epoch")),
        })
    }
}

impl Wire for Message {
    const BYTES_MIN: usize = 2;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::InEpoch(epoch, traffic) => tagged!(to, 0x80, epoch, traffic),
            Self::Heartbeat(heartbeat) => tagged!(to, 0x81, &**heartbeat),
            Self::Install(install) => tagged!(to, 0x82, install),
            Self::MoreCut(epoch, first) => tagged!(to, 0x83, epoch, first),
            Self::Installed(epoch) => tagged!(to, 0x84, epoch),
            Self::CatchUp(after) => tagged!(to, 0x85, after),
            Self::Commands(after, batches) => tagged!(to, 0x86, after, batches),
            Self::MoreSnapshot {
                number,
                offset,
                sum,
            } => tagged!(to, 0x87, number, offset, sum),
            Self::Snapshot(piece) => {
                tagged!(to, 0x88, &piece.log_index, &piece.offset, &piece.total);
                to.bytes(&piece.bytes);
            }
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            0x80 => Self::InEpoch(from.value()?, from.value()?),
            0x81 => Self::Heartbeat(Box::new(from.value()?)),
            0x82 => Self::Install(from.value()?),
            0x83 => Self::MoreCut(from.value()?, from.value()?),
            0x84 => Self::Installed(from.value()?),
            0x85 => Self::CatchUp(from.value()?),
            0x86 => Self::Commands(from.value()?, from.value()?),
            0x87 => Self::MoreSnapshot {
                number: from.value()?,
                offset: from.value()?,
                sum: from.value()?,
            },
            0x88 => Self::Snapshot(Piece {
                log_index: from.value()?,
                offset: from.value()?,
                total: from.value()?,
                bytes: from.bytes()?.into(),
            }),
            _ => return Err(WireError::BadTag("message")),
        })
    }
}
