//! A call in steps that never block, for a task that does the waiting itself.

use super::session::Kind;
use super::{CallError, Client, Reply, Ticket};
use crate::call::{Call, WITH_REQUEST_ID, is_read_only};
use crate::identity::ServerId;
use std::task::{Context, Poll};
use std::time::Duration;

/// How far a call has come.
pub(crate) enum Progress {
    Done(Result<Reply, CallError>),
    /// Ask again when something has happened, and after this time at the latest.
    Waits(Duration),
}

impl Client {
    /// Sends a call. With a `timeout` it goes on until it is given up.
    pub(crate) fn begin(
        &mut self,
        (server, method, args): (ServerId, u64, &[u8]),
        request_id: Option<&[u8; 16]>,
        timeout: Option<Duration>,
    ) -> Result<Ticket, CallError> {
        self.session.resume(self.clock.now());
        self.session
            .set_patience(timeout.map_or(self.unavailable_after, |_| Duration::MAX));
        let Some(id) = request_id.filter(|_| !is_read_only(method)) else {
            return self.invoke(server, method, args);
        };
        let parts: [&[u8]; 4] = [
            &WITH_REQUEST_ID.to_le_bytes(),
            id,
            &method.to_le_bytes(),
            args,
        ];
        self.submit(server, Kind::Change, Call::encode(&[], &parts))
    }

    /// Does what is due.
    pub(crate) fn progress(&mut self, ticket: Ticket) -> Progress {
        self.drive();
        let outcome = match self.session.outcome(ticket) {
            Ok(Some((_, outcome))) => outcome.clone(),
            Ok(None) => {
                let now = self.clock.now();
                return Progress::Waits(self.session.due().unwrap_or(now).since(now));
            }
            Err(error) => Err(error),
        };
        self.session.forget(ticket);
        Progress::Done(outcome)
    }

    /// Ready when something has happened.
    pub(crate) fn poll_wait(&mut self, task: &mut Context<'_>) -> Poll<()> {
        self.links.poll_wait(task)
    }

    /// Reads what has arrived, whether a task was told of it or not.
    pub(crate) fn look(&mut self) {
        if let crate::world::Clock::Wall(clock) = &self.clock {
            self.links.wait(Some(clock.now()));
        }
    }

    /// The calls to a server, which have waited for so long, are done.
    pub(crate) fn give_up(&mut self, server: ServerId, waited: Duration) {
        self.session.give_up(server, waited, self.clock.now());
    }
}
