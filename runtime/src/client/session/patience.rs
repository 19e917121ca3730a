//! The time that counts toward timeouts, and support for callers that set their own.

use super::stream::{Numbering, StreamKey};
use super::{Session, failed, name_of};
use crate::client::CallError;
use crate::clock::Time;
use crate::identity::ServerId;
use std::time::Duration;

/// If the gap between two ticks is longer than this, the program was busy with other work instead
/// of waiting for replies. Such a gap does not count toward timeouts.
const IDLE_GAP: Duration = Duration::from_millis(500);

impl Session {
    /// Extends the timeouts by the time during which the program did not drive the session.
    pub(in crate::client) fn resume(&mut self, now: Time) {
        let pause = now.since(std::mem::replace(&mut self.driven, now));
        if pause > IDLE_GAP {
            self.local.extend_timeouts(pause, now);
            self.registers.extend_timeouts(pause, now);
            self.turns.extend_timeouts(pause, now);
            self.orderings.extend_timeouts(pause, now);
            for stream in self.streams.values_mut() {
                stream.extend_timeouts(pause, now);
            }
        }
    }

    /// Whether calls are unfinished that advance only while the session is driven.
    pub(in crate::client) fn has_operations(&self) -> bool {
        self.registers.due().or(self.turns.due()).is_some() || self.may_need_rounds()
    }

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
        let no_turn = format!("{name} has not granted a turn within {seconds} s");
        self.fail_turns(server, &CallError::ServerFailed(no_turn));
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
