//! Declines a request where all replicas execute: it gets a reply, and never runs.
//!
//! A replica that is ahead could already have begun the request. A [`Decline`] therefore names a recorded
//! value for which the running method is waiting, and takes effect only if it is committed before that
//! value. No replica can finish the method without the value, so none has begun a later request.
//!
//! The session table changes only when an execution ends, which keeps snapshots identical at all replicas.
//! Until then the replies are kept here, and a replica that restarts finds them in its log again.

use crate::sessions::{Known, SessionLimits, Sessions};
use crate::{Bytes, ExecutionId, Output, RequestId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire_struct;

/// The order to answer a request without executing it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decline {
    /// The method that is waiting.
    pub execution: ExecutionId,
    /// The index of the recorded value for which it waits.
    pub value: u64,
    /// A request that had not been executed when the method began.
    pub id: RequestId,
    /// The reply to that request.
    pub reply: Bytes,
}

wire_struct!(Decline, 28, { execution, value, id, reply });

/// Maximum number of requests that a Byzantine replica tries to decline at once.
pub const DECLINES_MAX: usize = 64;

/// The committed declines that are not in the session table yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct Declined(SortedMap<RequestId, (ExecutionId, Bytes)>);

impl Declined {
    pub fn reply(&self, id: RequestId) -> Option<Bytes> {
        self.0.get(&id).map(|(_, reply)| Bytes::clone(reply))
    }

    /// Returns the reply of a request that has been declined or executed. A caller that holds the request
    /// back cannot ask for it, so each repetition of the order to decline it gets this reply.
    pub fn earlier_reply(&self, id: RequestId, sessions: &Sessions) -> Option<Output> {
        let reply = match sessions.lookup(id, 0) {
            Known::Answered(reply) => reply,
            _ => self.reply(id)?,
        };
        Some(Output::Reply { id, reply })
    }

    /// Whether a request has been neither executed nor declined.
    pub fn is_open(&self, id: RequestId, sessions: &Sessions) -> bool {
        !id.is_read()
            && !self.0.contains_key(&id)
            && matches!(sessions.lookup(id, 0), Known::New { .. })
    }

    /// Returns the decline of a request that has neither begun nor been answered, while the method of
    /// `running` waits for a recorded value.
    pub fn propose(
        &self,
        (id, reply): (RequestId, Bytes),
        (running, execution, value): (RequestId, ExecutionId, u64),
        sessions: &Sessions,
    ) -> Option<Decline> {
        (id != running && self.is_open(id, sessions)).then_some(Decline {
            execution,
            value,
            id,
            reply,
        })
    }

    /// Adds a decline that was committed before its value, and answers the request. The first one counts.
    pub fn commit(&mut self, decline: &Decline, out: &mut Vec<Output>) {
        let (id, reply) = (decline.id, Bytes::clone(&decline.reply));
        if !self.0.contains_key(&id) {
            self.0.insert(id, (decline.execution, Bytes::clone(&reply)));
            out.push(Output::Reply { id, reply });
        }
    }

    /// Moves the declines of a finished execution to the session table.
    pub fn end(&mut self, execution: ExecutionId, sessions: &mut Sessions, limits: SessionLimits) {
        for (id, (_, reply)) in self.0.extract(&|(of, _)| *of == execution) {
            sessions.decline(execution.0, id, &reply, limits);
        }
    }
}
