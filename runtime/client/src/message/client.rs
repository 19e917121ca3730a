//! The encoding of the messages between a client and a kernel.

use super::{FRAGMENT_TAG, Question, Refusal, ToClient, ToKernel};
use cmsl_base::identity::ServerId;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_net::status::HostStatus;

impl Wire for Refusal {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.u8(match self {
            Self::Deleted => 0,
            Self::StateLost => 1,
            Self::Reentrant => 2,
            Self::Forgotten => 3,
            Self::TooLarge => 4,
            Self::NeedsCommand => 5,
            Self::Interrupted => 6,
            Self::NotAllowed => 7,
            Self::ReadOnly => 9,
            Self::Unreadable => 8,
        });
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        match from.u8()? {
            0 => Ok(Self::Deleted),
            1 => Ok(Self::StateLost),
            2 => Ok(Self::Reentrant),
            3 => Ok(Self::Forgotten),
            4 => Ok(Self::TooLarge),
            5 => Ok(Self::NeedsCommand),
            6 => Ok(Self::Interrupted),
            7 => Ok(Self::NotAllowed),
            9 => Ok(Self::ReadOnly),
            8 => Ok(Self::Unreadable),
            _ => Err(WireError::BadTag("refusal")),
        }
    }
}

impl Wire for Question {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::Locate => to.u8(0),
            Self::Contend => to.u8(1),
            Self::Round(question) => tagged(to, 2, question),
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        match from.u8()? {
            0 => Ok(Self::Locate),
            1 => Ok(Self::Contend),
            2 => from.value().map(Self::Round),
            _ => Err(WireError::BadTag("question")),
        }
    }
}

impl Wire for ToKernel {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::Request {
                request,
                acknowledged,
                call,
                bookmark,
            } => {
                tagged(to, 0, request);
                to.u64(*acknowledged);
                to.bytes(call);
                bookmark.write(to);
            }
            Self::Probe { request } => {
                to.u8(1);
                request.write(to);
            }
            Self::Abandon { request } => {
                to.u8(6);
                request.write(to);
            }
            Self::Status => to.u8(HostStatus::QUERY_TAG),
            Self::ReplicaState {
                server,
                committed,
                offset,
            } => {
                to.u8(3);
                server.write(to);
                to.u64(*committed);
                to.u64(*offset);
            }
            Self::Backup {
                server,
                number,
                offset,
            } => {
                to.u8(4);
                server.write(to);
                to.u64(*number);
                to.u64(*offset);
            }
            Self::Compact => to.u8(5),
            Self::Fragment {
                to: host,
                tag,
                request,
            } => {
                tagged(to, FRAGMENT_TAG, host);
                to.u64(*tag);
                request.write(to);
            }
            Self::Ask { request, question } => {
                tagged(to, 9, request);
                question.write(to);
            }
            Self::Configure {
                configuration,
                is_trial,
            } => {
                tagged(to, 7, configuration);
                to.bool(*is_trial);
            }
            Self::Signed {
                request,
                acknowledged,
                call,
                endorsement,
            } => {
                tagged(to, 8, request);
                to.u64(*acknowledged);
                to.bytes(call);
                endorsement.write(to);
            }
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        match from.u8()? {
            0 => Ok(Self::Request {
                request: from.value()?,
                acknowledged: from.u64()?,
                call: from.bytes()?.to_vec(),
                bookmark: from.value()?,
            }),
            1 => Ok(Self::Probe {
                request: from.value()?,
            }),
            HostStatus::QUERY_TAG => Ok(Self::Status),
            3 => Ok(Self::ReplicaState {
                server: from.value()?,
                committed: from.u64()?,
                offset: from.u64()?,
            }),
            4 => Ok(Self::Backup {
                server: from.value()?,
                number: from.u64()?,
                offset: from.u64()?,
            }),
            5 => Ok(Self::Compact),
            FRAGMENT_TAG => Ok(Self::Fragment {
                to: from.value()?,
                tag: from.u64()?,
                request: from.value()?,
            }),
            9 => Ok(Self::Ask {
                request: from.value()?,
                question: from.value()?,
            }),
            7 => Ok(Self::Configure {
                configuration: from.value()?,
                is_trial: from.bool()?,
            }),
            8 => Ok(Self::Signed {
                request: from.value()?,
                acknowledged: from.u64()?,
                call: from.bytes()?.to_vec(),
                endorsement: from.value()?,
            }),
            6 => Ok(Self::Abandon {
                request: from.value()?,
            }),
            _ => Err(WireError::BadTag("client message")),
        }
    }
}

/// Writes the tag of a message and its first field.
fn tagged(to: &mut Writer, tag: u8, first: &impl Wire) {
    to.u8(tag);
    first.write(to);
}

impl Wire for ToClient {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::Hosts {
                me,
                hosts,
                generation,
            } => {
                tagged(to, 0, me);
                hosts.write(to);
                to.varint(*generation);
            }
            Self::Reply {
                request,
                reply,
                receipt,
            } => {
                tagged(to, 1, request);
                to.bytes(reply);
                to.option(receipt.as_deref(), |to, receipt| receipt.write(to));
            }
            Self::Redirect {
                request,
                leader,
                hosts,
                is_untaken,
            } => {
                tagged(to, 2, request);
                leader.write(to);
                hosts.write(to);
                to.bool(*is_untaken);
            }
            Self::Expired {
                request,
                generation,
            } => {
                tagged(to, 11, request);
                to.varint(*generation);
            }
            Self::Refused { request, why } => {
                tagged(to, 3, request);
                why.write(to);
            }
            Self::Answer { request, answer } => {
                tagged(to, 14, request);
                to.bytes(answer);
            }
            Self::Fragment { tag, answer } => {
                tagged(to, 15, tag);
                answer.write(to);
            }
            Self::Configuration(signed) => tagged(to, 12, signed),
            Self::Configured(refusal) => tagged(to, 13, refusal),
            Self::Working { request } => tagged(to, 4, request),
            Self::Unknown { request } => tagged(to, 5, request),
            Self::Status(status) => tagged(to, HostStatus::ANSWER_TAG, &**status),
            Self::ReplicaState { server, state } => {
                tagged(to, 7, server);
                state.write(to);
            }
            Self::Backup { server, piece } => {
                tagged(to, 8, server);
                piece.write(to);
            }
            Self::TooLarge { request, why } => {
                tagged(to, 9, request);
                to.str(why);
            }
            Self::Compacted {
                data_bytes,
                skipped,
                without_room,
            } => {
                to.u8(10);
                to.u64(*data_bytes);
                skipped.write(to);
                to.sequence(without_room, |to, (server, bytes)| {
                    server.write(to);
                    to.u64(*bytes);
                });
            }
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        match from.u8()? {
            0 => Ok(Self::Hosts {
                me: from.value()?,
                hosts: from.value()?,
                generation: from.varint()?,
            }),
            1 => Ok(Self::Reply {
                request: from.value()?,
                reply: from.bytes()?.to_vec(),
                receipt: from.option(|from| from.value().map(Box::new))?,
            }),
            2 => Ok(Self::Redirect {
                request: from.value()?,
                leader: from.value()?,
                hosts: from.value()?,
                is_untaken: from.bool()?,
            }),
            3 => Ok(Self::Refused {
                request: from.value()?,
                why: from.value()?,
            }),
            4 => Ok(Self::Working {
                request: from.value()?,
            }),
            5 => Ok(Self::Unknown {
                request: from.value()?,
            }),
            HostStatus::ANSWER_TAG => Ok(Self::Status(Box::new(from.value()?))),
            7 => Ok(Self::ReplicaState {
                server: from.value()?,
                state: from.value()?,
            }),
            8 => Ok(Self::Backup {
                server: from.value()?,
                piece: from.value()?,
            }),
            9 => Ok(Self::TooLarge {
                request: from.value()?,
                why: from.value()?,
            }),
            10 => Ok(Self::Compacted {
                data_bytes: from.u64()?,
                skipped: from.value()?,
                without_room: from.sequence(ServerId::BYTES_MIN + 8, |from| {
                    Ok((from.value()?, from.u64()?))
                })?,
            }),
            11 => Ok(Self::Expired {
                request: from.value()?,
                generation: from.varint()?,
            }),
            15 => Ok(Self::Fragment {
                tag: from.u64()?,
                answer: from.value()?,
            }),
            12 => Ok(Self::Configuration(from.value()?)),
            13 => Ok(Self::Configured(from.value()?)),
            14 => Ok(Self::Answer {
                request: from.value()?,
                answer: from.value()?,
            }),
            _ => Err(WireError::BadTag("kernel message")),
        }
    }
}
