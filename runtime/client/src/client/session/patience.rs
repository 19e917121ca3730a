//! The time that counts toward timeouts, and support for callers that set their own.

use super::stream::{Numbering, StreamKey};
use super::{Session, failed, name_of};
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use std::time::Duration;

/// If the gap between two ticks is longer than this, the program was busy with other work instead
/// of waiting for replies. Such a gap does not count toward timeouts.
const IDLE_GAP: Duration = Duration::from_millis(500);
/// Maximum time between two ticks of a program that waits for replies. A longer wait would count as
/// an idle gap, so the timeouts would be extended forever.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(400);
const _: () = assert!(WAIT_MAX.as_millis() < IDLE_GAP.as_millis());

/// Returns the error message for a caller whose timeout has expired.
pub(super) fn no_response(server: ServerId, waited: Duration) -> String {
    let name = name_of(server);
    let seconds = (waited.as_secs_f64() * 1e3).round() / 1e3;
    format!("{name} did not respond within {seconds} s")
}

impl Session {
    /// Extends the timeouts by the time during which the program did not drive the session.
    pub(in crate::client) fn resume(&mut self, now: Time) {
        let pause = now.since(std::mem::replace(&mut self.driven, now));
        if pause > IDLE_GAP {
            for coordinator in self.coordinators.all_mut() {
                coordinator.extend_timeouts(pause, now);
            }
            for stream in self.common.streams.values_mut() {
                stream.extend_timeouts(pause, now);
            }
        }
    }

    /// Whether calls are unfinished that advance only while the session is driven.
    pub(in crate::client) fn has_operations(&self) -> bool {
        self.coordinators
            .all()
            .any(|it| it.has_unfinished(&self.common))
            || self.has_waits()
    }

    /// Sets the time after which a server counts as unavailable.
    pub(in crate::client) fn set_timeout(&mut self, patience: Duration) {
        self.common.unavailable_after = patience;
    }

    /// Fails all pending requests to a server. `waited` is the timeout to report in the error.
    pub(in crate::client) fn give_up(&mut self, server: ServerId, waited: Duration, now: Time) {
        for coordinator in self.coordinators.all_mut() {
            coordinator.give_up(&mut self.common, server, waited, now);
        }
        let mut why = no_response(server, waited);
        let numbers = Numbering::Own;
        let stream = self.common.streams.get_mut(&StreamKey { server, numbers });
        let Some(stream) = stream.filter(|stream| !stream.is_idle()) else {
            return;
        };
        // Add a reason only if the leader has been silent for long enough. Otherwise it is working
        // on the call, or the timeout was too short to tell.
        if now.since(stream.alive) > super::PROBE + super::TIMEOUT {
            why = format!("{why}: {}", stream.explain_silence(&self.common.known));
        }
        stream.silent = now.since(stream.last_activity);
        for given_up in stream.fail_all(self.common.generation) {
            self.common
                .tickets
                .answer(given_up.ticket, Err(failed(server, given_up, why.clone())));
        }
    }
}
