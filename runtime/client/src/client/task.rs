//! Non-blocking steps of a call, for async tasks that wait in their own event loop.

use super::session::Kind;
use super::{CallError, Client, Reply, Ticket};
use crate::call::{CONTEND, Call, WITH_REQUEST_ID, is_read_only};
use cmsl_base::identity::ServerId;
use std::task::{Context, Poll};
use std::time::Duration;

/// The state of a call in progress.
pub enum Progress {
    Done(Result<Reply, CallError>),
    /// No reply yet. Poll again after the next event, or after this time at the latest.
    Waits(Duration),
}

impl Client {
    /// Sends a call. If `timeout` is set, the client retries until the caller calls `give_up`.
    pub fn begin(
        &mut self,
        server: ServerId,
        method: u64,
        args: &[u8],
        request_id: Option<&[u8; 16]>,
        timeout: Option<Duration>,
    ) -> Result<Ticket, CallError> {
        self.session.resume(self.clock.now());
        (
            self.session.common.tickets.waits.is_delegated,
            self.session.common.tickets.waits.finished,
        ) = (true, None);
        self.session
            .set_timeout(timeout.map_or(self.unavailable_after, |_| Duration::MAX));
        let Some(id) = request_id.filter(|_| !is_read_only(method) && method != CONTEND) else {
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

    /// Processes events and timers, and returns the state of the call.
    pub fn progress(&mut self, ticket: Ticket) -> Progress {
        self.drive();
        let outcome = match self.session.outcome(ticket) {
            Ok(Some((_, outcome))) => outcome.clone(),
            Ok(None) => {
                let now = self.clock.now();
                return Progress::Waits(self.due().unwrap_or(now).since(now));
            }
            Err(error) => Err(error),
        };
        self.session.forget(ticket);
        Progress::Done(outcome)
    }

    /// Prepares the client for following queued calls with [`Client::progress_of_waits`].
    pub fn collect_waits(&mut self) {
        self.session.set_timeout(self.unavailable_after);
        self.session
            .common
            .tickets
            .waits
            .finished
            .get_or_insert_default();
    }

    /// Processes events and timers, and reports the queued calls that have completed. Returns the time
    /// until the next timer.
    pub fn progress_of_waits(
        &mut self,
        mut report: impl FnMut(Ticket, Result<Reply, CallError>),
    ) -> Duration {
        self.drive();
        for ticket in self
            .session
            .common
            .tickets
            .waits
            .finished
            .as_mut()
            .map(std::mem::take)
            .unwrap_or_default()
        {
            if let Ok(Some((_, outcome))) = self.session.outcome(ticket) {
                report(ticket, outcome.clone());
            }
            self.session.forget(ticket);
        }
        let now = self.clock.now();
        self.due().unwrap_or(now).since(now)
    }

    /// Returns `Ready` when a link has an event.
    pub fn poll_wait(&mut self, task: &mut Context<'_>) -> Poll<()> {
        self.links.poll_wait(task)
    }

    /// Reads the sockets without blocking, even if the task has not been woken for them.
    pub fn look(&mut self) {
        if let crate::world::Clock::Wall(clock) = &self.clock {
            self.links.wait(Some(clock.now()));
        }
    }

    /// Fails all pending calls to a server. `waited` is the timeout to report in the error.
    pub fn give_up(&mut self, server: ServerId, waited: Duration) {
        self.session.give_up(server, waited, self.clock.now());
    }
}
