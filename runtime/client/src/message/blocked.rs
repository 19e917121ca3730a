//! The reports from which hosts detect deadlocks, and find the calls of an abandoned method.

use super::ServerRequest;
use cmsl_base::clock::Time;
use cmsl_base::identity::{RequestId, ServerId};
use cmsl_base::{wire_enum, wire_struct};

/// A call for which a method waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Awaited {
    Request(RequestId),
    /// A call with this number that waits for its `when` condition.
    Queued(u64),
    /// A call that its client cannot send before this request is answered, and its sequence number.
    Behind(RequestId, u64),
}

/// A method that waits for other servers without a timeout, while other servers wait for its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocked {
    pub server: ServerId,
    pub method: String,
    /// The method continues once any of these calls is answered.
    pub awaits: Vec<(ServerId, Awaited)>,
    /// The calls of other servers that cannot be answered before the method ends, in ascending order.
    /// Each comes with whether it can still be refused.
    pub holds: Vec<(Awaited, bool)>,
    /// Whether the server can refuse a call that it has not received.
    pub can_decline: bool,
    /// The servers that the method may have changed, apart from the call that it awaits.
    pub changed: Vec<ServerId>,
}

/// A search for the calls of a session, in any of its generations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Search {
    pub session: u128,
    /// Distinguishes the searches for one session.
    pub began: Time,
}

wire_struct!(Search, 17, { session, began });

/// Consecutive requests of one session to one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallRange {
    pub first: ServerRequest,
    /// The sequence number of the last request.
    pub last: u64,
}

impl CallRange {
    pub fn calls(self) -> impl Iterator<Item = ServerRequest> {
        let ServerRequest { server, id } = self.first;
        (id.sequence..=self.last).map(move |sequence| ServerRequest {
            server,
            id: RequestId { sequence, ..id },
        })
    }
}

wire_struct!(CallRange, ServerRequest::BYTES_MIN + 8, { first, last });
wire_enum!(Awaited, 9, "awaited call" { 0 => Request(id), 1 => Queued(number), 2 => Behind(first, sequence), });
wire_struct!(Blocked, 13, { server, method, awaits, holds, can_decline, changed });

/// The start of the message with which a call is refused. The method that made the call follows.
pub const DEADLOCK: &str = "deadlock: ";
/// The end of that message, unless the method has changed other servers.
pub const NOT_RUN: &str = "was refused, and has not run";
/// The prefix of the name of a method that a timer has called.
pub const TIMER: &str = "timer ";

/// Whether the message of a `reentrant_call` says that a timer's own call was refused, and that the timer
/// had changed no other server by then.
pub fn is_repeatable_timer(message: &str) -> bool {
    message
        .strip_prefix(DEADLOCK)
        .is_some_and(|it| it.starts_with(TIMER) && it.ends_with(NOT_RUN))
}

/// Whether an encoded exception has such a message.
pub(crate) fn is_timer_refusal(reply: &[u8]) -> bool {
    let start = [DEADLOCK, TIMER].concat();
    reply.windows(start.len()).any(|it| it == start.as_bytes())
}
