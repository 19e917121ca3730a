//! Decides when a replica sends ticks to its own server.

mod methods;
mod window;

use super::REPEAT;
use crate::fatal::Fatal;
use crate::replica::{HostContext, Replica};
use cmsl_base::clock::Time;
use cmsl_base::identity::{RequestId, WAITING_VERSION, generation_of, own_session};
use cmsl_client::call::Call;
use cmsl_client::call::queued::{TICK, about};
use cmsl_object::timers_per_tick;
use methods::Methods;
use std::ops::Range;
use std::time::Duration;
use window::Window;

/// Interval at which a replica that does not serve checks whether it must send an overdue tick.
const STANDBY: Duration = Duration::from_millis(50);
/// First pause after a tick that found nothing due, because clocks differ. It doubles each time.
const EARLY_PAUSE: Duration = Duration::from_millis(2);
/// Time without ticks after an operator has abandoned one that all replicas execute.
const ABANDONED_PAUSE: Duration = Duration::from_secs(300);

/// The time and the number of a timer.
type Due = (i64, u64);
/// In place of a timer: waiting calls may run.
const BACKLOG: Due = (i64::MIN, 0);
/// In place of a timer: the program has changed.
const UPGRADE: Due = (i64::MIN, 1);
/// The number from which a tick stands for the steps of a migration.
const MIGRATION: u64 = 1 << 63;

#[derive(Default)]
pub(in crate::replica) struct Ticks {
    /// The highest sequence number of a tick that is known to be answered.
    answered: u64,
    /// The first unanswered tick: its sequence number, the timer that it is for, and when it was sent.
    sent: Option<(u64, Due, Time)>,
    pub window: Window,
    methods: Methods,
    /// The timer for which a tick came too early, and the pause before the next.
    early: Option<(Due, Duration)>,
    /// The time of the next check.
    pub(super) next: Option<Time>,
    /// The end of the pause after an abandoned tick.
    paused_until: Option<Time>,
    /// Whether a timer was due at the last check.
    pub(super) is_due: bool,
}

impl Ticks {
    /// Schedules a check, because the agenda has changed.
    pub(super) fn reconsider(&mut self, is_paused: bool, now: Time) {
        (self.next, self.is_due) = (Some(now), false);
        self.paused_until = is_paused.then(|| self.paused_until.unwrap_or(now + ABANDONED_PAUSE));
    }

    /// Handles the final answer to a request, if it is a tick.
    pub fn note_answer(&mut self, id: RequestId, now: Time) {
        if self
            .sent
            .is_some_and(|(sequence, ..)| sequence == id.sequence)
            && id.session == own_session(generation_of(id.session), 0)
        {
            (self.answered, self.next) = (id.sequence, Some(now));
        }
    }
}

impl Replica {
    pub(super) fn tick_if_due(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        if self
            .attendant
            .ticks
            .next
            .take_if(|at| *at <= cx.now)
            .is_none()
        {
            return Ok(());
        }
        let sequences = self.due_ticks(cx);
        if !self.attendant.ticks.is_due {
            return Ok(());
        }
        if self.is_quiet() && (cx.is_behind || self.is_disturbed()) {
            // The timers of thousands of servers can be due at once, as after a restart.
            (self.attendant.ticks.sent, self.attendant.ticks.next) = (None, Some(cx.now));
            self.attendant.ticks.window.clear();
            self.disturb();
            return Ok(());
        }
        // A replica that does not serve wakes too, in case it has to take over.
        self.wake_up(cx);
        let Some((first, mut sequences)) = sequences else {
            return Ok(());
        };
        let call = match self.entry.is_voted() && cx.cluster_version >= WAITING_VERSION {
            true => about(TICK, WAITING_VERSION.into()),
            false => Call::encode(&[], &[&TICK.to_le_bytes()]),
        };
        sequences.try_for_each(|sequence| self.send_to_self(0, first..=sequence, call.clone(), cx))
    }

    /// Brings the next check forward, if the cluster clock has been corrected or the cluster version raised.
    pub(crate) fn follow_clock(&mut self, cx: &HostContext<'_>) {
        if !self.attendant.ticks.is_due
            && let Some((due, _)) = self.due(cx)
        {
            let at = cx.now + remaining(due, cx);
            let next = self.attendant.ticks.next.get_or_insert(at);
            *next = at.min(*next);
        }
    }

    /// Delays the next tick. An abandoned tick leaves its timers due, and an endless one would block the
    /// snapshot that the upgrade to a corrected program needs.
    pub(in crate::replica) fn pause_timers(&mut self, cx: &HostContext<'_>) {
        self.attendant.ticks.paused_until = Some(cx.now + ABANDONED_PAUSE);
    }

    /// Returns the work for the next tick.
    fn due(&self, cx: &HostContext<'_>) -> Option<Due> {
        let agenda = self.attendant.agenda.as_ref()?;
        let lacks_version = self.entry.is_voted() && agenda.program().is_none();
        if self.attendant.needs_migration && cx.cluster_version >= WAITING_VERSION {
            let step = MIGRATION + agenda.migration_piece_count() as u64;
            return match self.migration_failure() {
                Some(failure) => Some((failure.retry_at?, step)),
                None => (!agenda.has_locks()).then_some((i64::MIN, step)),
            };
        }
        let is_upgraded = cx.cluster_version >= WAITING_VERSION
            && agenda.program() != Some(self.class.code)
            && (agenda.depends_on_program() || lacks_version);
        is_upgraded.then_some(UPGRADE).or_else(|| agenda.due())
    }

    /// Whether the host lets a tick start. Timers are held back like calls of clients. Calls that have been
    /// woken are work under way, like nested calls.
    fn admits(&self, due: Due, cx: &HostContext<'_>) -> bool {
        let is_under_way = due == BACKLOG;
        let is_drained = self.may_call_servers()
            && (cx.stopping.refuses(is_under_way) || (cx.is_upgrading && !is_under_way));
        // After an edit, a timer could wait for a lock that only this server's next decision releases.
        let agenda = self.attendant.agenda.as_ref();
        let must_decide =
            self.may_call_servers() && agenda.is_some_and(|it| it.undecided().next().is_some());
        cx.clocks.are_known()
            && !is_drained
            && !must_decide
            && !self.entry.may_be_fenced(cx.may_miss_fences)
            && !self.postpones_timers(cx)
            && (is_under_way || !cx.lacks_disk_space)
    }

    /// Returns the sequence number of the first unanswered tick, and those of the ticks that must be sent
    /// now. Schedules the next check.
    fn due_ticks(&mut self, cx: &HostContext<'_>) -> Option<(u64, Range<u64>)> {
        let (agenda, ticks) = (self.attendant.agenda.clone()?, &mut self.attendant.ticks);
        let sequence = ticks.answered.max(agenda.ticks()).saturating_add(1);
        ticks.window.advance(sequence, cx.now);
        ticks.is_due = false;
        let due = self.due(cx)?;
        let is_upgrade = due == UPGRADE || due.1 >= MIGRATION;
        let may_send = self.attends() && self.admits(due, cx);
        let (ticks, remaining) = (&mut self.attendant.ticks, remaining(due.0, cx));
        ticks.is_due = remaining.is_zero();
        let pause = match ticks.sent {
            _ if !ticks.is_due => remaining,
            _ if !may_send || (!is_upgrade && ticks.paused_until > Some(cx.now)) => {
                ticks.sent = None;
                ticks.window.clear();
                STANDBY
            }
            Some((same, _, at)) if same == sequence => (at + REPEAT).since(cx.now),
            Some((_, same, _)) if same == due && due != BACKLOG && ticks.window.is_empty() => {
                let before = ticks.early.filter(|(same, _)| *same == due);
                let pause = before.map_or(EARLY_PAUSE, |(_, pause)| (pause * 2).min(REPEAT));
                (ticks.early, ticks.sent) = (Some((due, pause)), None);
                pause
            }
            _ => Duration::ZERO,
        };
        if !pause.is_zero() {
            ticks.next = Some(cx.now + pause);
            return None;
        }
        let is_repeated = ticks.sent.is_some_and(|(same, ..)| same == sequence);
        (ticks.sent, ticks.next) = (Some((sequence, due, cx.now)), Some(cx.now + REPEAT));
        // Under cluster version 3, a tick has no time limit.
        let wanted = match agenda.program() {
            Some(_) if due.1 < MIGRATION => {
                let per_tick = timers_per_tick(self.entry.all_execute());
                let timers = agenda.due_timers(cx.clocks.time(cx.now).nanos());
                // The agenda may still have the timers of ticks that have been answered.
                let lag = ticks.answered.saturating_sub(agenda.ticks()) as usize;
                let reached = timers.take((lag + ticks.window.size_max()).saturating_mul(per_tick));
                ticks
                    .methods
                    .ticks_for(reached, per_tick)
                    .saturating_sub(lag)
            }
            Some(_) | None => 1,
        };
        let new = ticks.window.fill(sequence, wanted, cx.now);
        Some((sequence, if is_repeated { sequence..new.end } else { new }))
    }
}

/// Returns the time until the cluster clock reaches `due`.
fn remaining(due: i64, cx: &HostContext<'_>) -> Duration {
    Duration::from_nanos(
        u64::try_from(due.saturating_sub(cx.clocks.time(cx.now).nanos())).unwrap_or(0),
    )
}
