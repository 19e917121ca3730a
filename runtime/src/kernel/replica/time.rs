//! The time that the methods of a replica see, and the report when it stands still.

use super::{HostContext, Replica};
use crate::clock::Time;
use crate::kernel::host::Effect;
use crate::kernel::log::Rfc3339;
use crate::object::{Executors, Timing};
use crate::protocol::{Mode, Stamped};
use std::time::Duration;

/// A read puts the bound this far ahead. After a change of leader, `now ()` jumps to the bound.
const LEAD: Duration = Duration::from_secs(1);
/// The same under `protocol logical`, where every change that reads the time jumps to the bound.
const LOGICAL_LEAD: Duration = Duration::from_millis(250);
/// A bound that is further ahead of the clock is reported.
const STANDSTILL_MIN: Duration = Duration::from_secs(2);

impl Replica {
    /// The clock of an execution, and the way in which it is used. `inherited` is the time of the
    /// last command of an earlier release.
    pub(super) fn timing(
        &self,
        inherited: Time,
        stamped: Option<Stamped>,
        cx: &HostContext<'_>,
    ) -> (Time, Timing) {
        let (now, executors) = match stamped.map(|stamped| (stamped.now, stamped.mode)) {
            None => (cx.clocks.time(cx.now), Executors::One),
            Some((_, Mode::Legacy)) => (inherited, Executors::Any),
            Some((now, mode)) => (
                now,
                Executors::All {
                    is_origin: mode == Mode::Own,
                },
            ),
        };
        let lead = match self.entry.group {
            None => LEAD,
            // Each `now ()` of such a class is a draw, so no read could profit.
            Some(_) if self.may_block => Duration::ZERO,
            Some(_) => LOGICAL_LEAD,
        };
        let timing = Timing {
            executors,
            inherited_bound: inherited.nanos(),
            correction: cx.clocks.correction(),
            lead,
        };
        (now, timing)
    }

    /// Notes whether `now ()` stands still, and logs each change of that.
    pub(in crate::kernel) fn watch_time(&mut self, cx: &mut HostContext<'_>) {
        let Some(service) = &self.service else {
            return;
        };
        let clock = cx.clocks.time(cx.now);
        let bound = service.time_bound().map(Time::from_nanos);
        let margin = if self.stands_until.is_some() {
            LEAD
        } else {
            STANDSTILL_MIN
        };
        let until = bound.filter(|bound| *bound > clock + margin && cx.clocks.are_known());
        let (server, class) = (self.entry.id, &self.entry.class);
        let line = match (std::mem::replace(&mut self.stands_until, until), until) {
            (None, Some(until)) => format!(
                "{server} ({class}): now () stands still until {}, because it has returned that time and the \
                 clock here is {:.0} s earlier. If that time was wrong, run `kernel reset-clock`",
                Rfc3339(until),
                until.since(clock).as_secs_f64()
            ),
            (Some(_), None) => format!("{server} ({class}): now () follows the clock again"),
            (None, None) | (Some(_), Some(_)) => return,
        };
        cx.effects.push(Effect::Note(line));
    }
}
