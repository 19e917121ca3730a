//! The nondeterministic inputs of a method, and their encoding in the journal.

use crate::client::{CallError, Reply, UnknownCall};
use cmsl_base::identity::ServerId;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// One entry in the journal of a method execution.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum RecordedValue {
    /// An encoded value, such as a time, the host list or the result of `extern` code.
    Value(Vec<u8>),
    /// A call was made under this sequence number.
    Called {
        server: u64,
        number: u64,
        digest: u32,
        /// Generation of the renewed session, or 0 if the callee never rejected the original
        /// session.
        generation: u64,
    },
    /// The outcome of a call. `call` is its index within this execution.
    Replied {
        call: u32,
        outcome: Result<Reply, CallError>,
    },
    /// The index of the awaited call that completed first, or `None` on timeout.
    Ready(Option<u32>),
    /// The timer or waiting call with this mark is about to change another server.
    Mark(u64),
}

impl RecordedValue {
    /// Returns the approximate encoded size, in bytes.
    pub(super) fn size(&self) -> usize {
        match self {
            RecordedValue::Value(bytes) => bytes.len() + 4,
            RecordedValue::Called { .. } => 24,
            RecordedValue::Replied { outcome, .. } => {
                16 + outcome.as_ref().map_or(64, |reply| reply.body.len())
            }
            RecordedValue::Ready(_) | RecordedValue::Mark(_) => 8,
        }
    }
}

impl Wire for RecordedValue {
    const BYTES_MIN: usize = 2;

    fn write(&self, to: &mut Writer) {
        match self {
            RecordedValue::Value(bytes) => {
                to.u8(0);
                to.bytes(bytes);
            }
            RecordedValue::Called {
                server,
                number,
                digest,
                generation,
            } => {
                to.u8(if *generation == 0 { 1 } else { 4 });
                to.varint(*server);
                to.varint(*number);
                to.u32(*digest);
                if *generation != 0 {
                    to.varint(*generation);
                }
            }
            RecordedValue::Replied { call, outcome } => {
                to.u8(2);
                to.u32(*call);
                write_outcome(outcome, to);
            }
            RecordedValue::Mark(mark) => {
                to.u8(5);
                to.u64(*mark);
            }
            RecordedValue::Ready(place) => {
                to.u8(3);
                to.option(*place, |to, place| to.u32(place));
            }
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            0 => RecordedValue::Value(from.bytes()?.to_vec()),
            tag @ (1 | 4) => RecordedValue::Called {
                server: from.varint()?,
                number: from.varint()?,
                digest: from.u32()?,
                generation: if tag == 4 { from.varint()? } else { 0 },
            },
            2 => RecordedValue::Replied {
                call: from.u32()?,
                outcome: read_outcome(from)?,
            },
            3 => RecordedValue::Ready(from.option(Reader::u32)?),
            5 => RecordedValue::Mark(from.u64()?),
            _ => return Err(WireError::BadTag("draw")),
        })
    }
}

fn write_outcome(outcome: &Result<Reply, CallError>, to: &mut Writer) {
    let text = |to: &mut Writer, tag: u8, why: &str| {
        to.u8(tag);
        to.str(why);
    };
    match outcome {
        Ok(reply) => {
            to.u8(u8::from(reply.raised));
            to.bytes(&reply.body);
        }
        Err(CallError::ServerFailed(why)) => text(to, 2, why),
        Err(CallError::ResourceExhausted(why)) => text(to, 3, why),
        Err(CallError::Invalid(why)) => text(to, 4, why),
        Err(CallError::Reentrant(server)) => {
            to.u8(5);
            to.varint(server.0);
        }
        Err(CallError::Raised(body)) => {
            to.u8(6);
            to.bytes(body);
        }
        Err(CallError::OutcomeUnknown { call, why }) => {
            text(to, 8, why);
            call.request.write(to);
            to.varint(call.since);
        }
        Err(CallError::Never) => to.u8(9),
        // A cancelled execution records nothing more, so these can share a tag.
        Err(CallError::UnknownTicket | CallError::Stopped | CallError::Diverged) => to.u8(7),
    }
}

fn read_outcome(from: &mut Reader<'_>) -> Result<Result<Reply, CallError>, WireError> {
    Ok(match from.u8()? {
        tag @ (0 | 1) => Ok(Reply {
            raised: tag == 1,
            body: from.bytes()?.into(),
        }),
        2 => Err(CallError::ServerFailed(from.str()?.to_owned())),
        3 => Err(CallError::ResourceExhausted(from.str()?.to_owned())),
        4 => Err(CallError::Invalid(from.str()?.to_owned())),
        5 => Err(CallError::Reentrant(ServerId(from.varint()?))),
        6 => Err(CallError::Raised(from.bytes()?.to_vec())),
        7 => Err(CallError::UnknownTicket),
        8 => {
            let why = from.str()?.to_owned();
            let (request, since) = (from.value()?, from.varint()?);
            let call = UnknownCall { request, since };
            Err(CallError::OutcomeUnknown { call, why })
        }
        9 => Err(CallError::Never),
        _ => return Err(WireError::BadTag("outcome")),
    })
}
