//! The *direct* copies of nested reads, which are sent without a number from the caller's journal.
//!
//! They have streams of their own, so that they never become commands: a command outside the journal
//! could be executed twice.

use super::stream::{Numbering, Origin, StreamKey};
use super::{Kind, Outgoing, Session};
use crate::client::Ticket;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;

impl Session {
    /// Queues a read that fails if the server needs a command for it.
    pub(in crate::client) fn read_directly(
        &mut self,
        server: ServerId,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let numbers = Numbering::Direct;
        let key = StreamKey { server, numbers };
        let queued = self.ticketed(Kind::LatestRead, call);
        self.queue(key, Origin::Own, None, queued, now, out)
    }

    /// Releases the direct copy of a nested read, which has been sent again in `session`. If that copy
    /// has failed, the time for which the server was unavailable counts toward the new timeout.
    pub(in crate::client) fn replace_read(
        &mut self,
        direct: Ticket,
        server: ServerId,
        session: u128,
    ) {
        let key = |numbers| StreamKey { server, numbers };
        if matches!(self.outcome(direct), Ok(Some((_, Err(_)))))
            && let Some(alive) = self
                .common
                .streams
                .get(&key(Numbering::Direct))
                .map(|it| it.alive)
            && let Some(stream) = self
                .common
                .streams
                .get_mut(&key(Numbering::Journal(session)))
        {
            stream.alive = stream.alive.min(alive);
        }
        self.forget(direct);
    }
}
