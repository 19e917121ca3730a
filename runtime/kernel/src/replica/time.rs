//! The time that a replica's methods see, and the log line for a frozen `now ()`.
//!
//! The replicated state holds a *bound*: an upper limit on the times that `now ()` has returned.
//! Raising the bound needs a command, so a read-only call raises it a little beyond the clock, and
//! the following reads need no command. Because `now ()` never goes back, it is *frozen* while the
//! bound is far ahead of the clock.
//!
//! Under `reads any`, reads leave the bound alone. Each client instead sends the latest time that it
//! has seen, so `now ()` never goes back for one program.

use super::{HostContext, Replica};
use crate::effect::Effect;
use crate::monitoring::log::Rfc3339;
use cmsl_base::clock::Time;
use cmsl_client::call::Call;
use cmsl_object::{Executors, FROZEN_BEYOND, Service, Timing};
use cmsl_protocol::{Execute, Mode};
use std::time::Duration;

/// A frozen `now ()` counts as following the clock again once the bound is within this distance.
const RESUMES_WITHIN: Duration = Duration::from_secs(1);

/// The latest bound on `now ()`. A busy service is away with a job at almost every heartbeat.
#[derive(Default)]
pub(super) struct Bound {
    nanos: Option<i64>,
    frozen_until: Option<Time>,
}

impl Bound {
    pub fn follow(&mut self, service: &dyn Service) {
        self.nanos = service.time_bound();
    }

    /// Returns the time until which `now ()` is frozen because it is ahead of the clock, if it is.
    pub fn frozen_until(&self) -> Option<Time> {
        self.frozen_until
    }
}

impl Replica {
    /// Returns the clock reading for an execution, and the rules for using it.
    pub(super) fn timing(&self, execute: &Execute, cx: &HostContext<'_>) -> (Time, Timing) {
        let (inherited, stamped) = (execute.time, execute.stamped);
        let (now, executors) = match stamped.map(|stamped| (stamped.now, stamped.mode)) {
            None if self.reads_any() && execute.id.is_read() => {
                (cx.clocks.time(cx.now), Executors::Reader)
            }
            None => (cx.clocks.time(cx.now), Executors::One),
            Some((_, Mode::Legacy)) => (inherited, Executors::Any),
            Some((now, mode)) => (
                now,
                Executors::All {
                    is_origin: mode == Mode::Own,
                },
            ),
        };
        let properties = self.entry.properties();
        let lead = match self.class.may_block {
            _ if self.reads_any() => Duration::ZERO,
            true => properties.caller_clock_lead,
            false => properties.clock_lead,
        };
        let call = self.reads_any().then(|| Call::decode(&execute.call).ok());
        let not_before = call.flatten().and_then(|call| call.not_before);
        let timing = Timing {
            not_before: not_before.map(Time::nanos),
            executors,
            inherited_bound: inherited.nanos(),
            clock: Some(cx.clocks.time(cx.now).nanos()),
            lead,
        };
        (now, timing)
    }

    /// Checks whether `now ()` is frozen, and logs each transition.
    pub(crate) fn watch_time(&mut self, cx: &mut HostContext<'_>) {
        if let Some(service) = &self.state.service {
            self.time.follow(service.as_ref());
        }
        let clock = cx.clocks.time(cx.now);
        let bound = self.time.nanos.map(Time::from_nanos);
        let margin = if self.time.frozen_until.is_some() {
            RESUMES_WITHIN
        } else {
            FROZEN_BEYOND
        };
        let until = bound.filter(|bound| *bound > clock + margin && cx.clocks.are_known());
        let (server, class) = (self.entry.id, &self.entry.class);
        let line = match (std::mem::replace(&mut self.time.frozen_until, until), until) {
            (None, Some(until)) => format!(
                "{server} ({class}): now () is frozen until {}, because it has already returned \
                 that time and the clock of this host is {:.0} s behind it. If that time was \
                 wrong, run `kernel reset-clock`",
                Rfc3339(until),
                until.since(clock).as_secs_f64()
            ),
            (Some(_), None) => format!("{server} ({class}): now () follows the clock again"),
            (None, None) | (Some(_), Some(_)) => return,
        };
        cx.effects.push(Effect::Note(line));
    }
}
