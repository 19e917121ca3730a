//! Callers that say themselves how long they wait.

use super::stream::{Numbers, StreamKey};
use super::{Session, failed, silence};
use crate::clock::Time;
use crate::identity::ServerId;
use std::time::Duration;

impl Session {
    /// From now on a server counts as unavailable after so long.
    pub(in crate::client) fn set_patience(&mut self, patience: Duration) {
        self.unavailable_after = patience;
    }

    /// Gives up the requests to a server, which have waited for so long.
    pub(in crate::client) fn give_up(&mut self, server: ServerId, waited: Duration, now: Time) {
        let numbers = Numbers::Own;
        let Some(stream) = self.streams.get_mut(&StreamKey { server, numbers }) else {
            return;
        };
        let mut why = format!("{server} did not answer within {} s", waited.as_secs_f64());
        // Otherwise its leader works on it, or there was no time to find out.
        if now.since(stream.alive) > super::PROBE + super::TIMEOUT {
            why = format!("{why}: {}", silence::reason(stream, &self.known));
        }
        stream.silent = now.since(stream.spoken);
        for given_up in stream.fail_all(self.generation) {
            self.answer(given_up.ticket, Err(failed(server, given_up, why.clone())));
        }
    }
}
