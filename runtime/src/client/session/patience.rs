//! Support for callers that set their own timeout.

use super::stream::{Numbering, StreamKey};
use super::{Session, failed, name_of};
use crate::clock::Time;
use crate::identity::ServerId;
use std::time::Duration;

impl Session {
    /// Sets the time after which a server counts as unavailable.
    pub(in crate::client) fn set_timeout(&mut self, patience: Duration) {
        self.unavailable_after = patience;
    }

    /// Fails all pending requests to a server. `waited` is the timeout to report in the error.
    pub(in crate::client) fn give_up(&mut self, server: ServerId, waited: Duration, now: Time) {
        let (name, seconds) = (name_of(server), waited.as_secs_f64());
        let mut why = format!("{name} did not respond within {seconds} s");
        self.give_up_local(server, &why, now);
        self.fail_operations(server, &why);
        let numbers = Numbering::Own;
        let stream = self.streams.get_mut(&StreamKey { server, numbers });
        let Some(stream) = stream.filter(|stream| !stream.is_idle()) else {
            return;
        };
        // Add a reason only if the leader has been silent for long enough. Otherwise it is working
        // on the call, or the timeout was too short to tell.
        if now.since(stream.alive) > super::PROBE + super::TIMEOUT {
            why = format!("{why}: {}", stream.explain_silence(&self.known));
        }
        stream.silent = now.since(stream.last_activity);
        for given_up in stream.fail_all(self.generation) {
            self.answer(given_up.ticket, Err(failed(server, given_up, why.clone())));
        }
    }
}
