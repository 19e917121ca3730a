//! Recognizes the exceptions that a server raises without starting the method.

use crate::replies::REUSED;
use crate::{Predefined, ReplyHead, is_refusal};
use cmsl_client::call::NO_SPACE;
use cmsl_client::call::queued::QUEUE_IS_FULL;

/// The reason why a server has raised an exception without starting the method.
pub enum Refused {
    KeyReused,
    /// The server runs another version of the program, or a host lacks space. The request id is still unused.
    ForNow,
    /// Too many calls are waiting. The request id is still unused.
    QueueIsFull,
    /// The call was an inquiry, and its request id is unused.
    NotFound,
}

impl Refused {
    #[must_use]
    pub fn in_reply(reply: &[u8]) -> Option<Self> {
        match ReplyHead::read(reply).ok()? {
            ReplyHead::Predefined {
                kind,
                message,
                position,
            } => Self::of(kind, message, position),
            ReplyHead::Result(_) | ReplyHead::Thrown(_) => None,
        }
    }

    /// Classifies an exception that the runtime has raised.
    #[must_use]
    pub fn of(kind: Predefined, message: &str, position: &str) -> Option<Self> {
        match kind {
            _ if !position.is_empty() => None,
            Predefined::PreconditionFailed if message == REUSED => Some(Self::KeyReused),
            Predefined::ServerFailed if is_refusal(message) => Some(Self::ForNow),
            Predefined::ResourceExhausted if message.contains(NO_SPACE) => Some(Self::ForNow),
            Predefined::ResourceExhausted if message.ends_with(QUEUE_IS_FULL) => {
                Some(Self::QueueIsFull)
            }
            Predefined::ResourceExhausted if message.is_empty() => Some(Self::NotFound),
            _ => None,
        }
    }
}
