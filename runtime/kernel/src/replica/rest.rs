//! Stops the heartbeats of a server between calls that are far apart.
//!
//! The agreement to [quiesce](super::quiescence) takes more than a second of heartbeats, which would cost
//! thirty times the messages of a lone call. So a leader that has no work, and expects no further
//! response, *rests*: it stops its clock, and sends its token to the followers. Those with the same token
//! rest too. Any other follower soon sends a heartbeat, which wakes all. The leader then tries again, but
//! only a few times before the next request.
//!
//! A resting replica is quiet, but keeps its files and connections open and has not written its deferred
//! records. If the rest lasts, the replica does that by itself, without a message.
//!
//! The replicas measure their latencies with heartbeats, and a rest would preserve the values of a past
//! disturbance, which determine timeouts and the choice of leaders. A leader with such values therefore
//! stays awake for a limited time.

use super::quiet::token_of;
use super::{HostContext, Replica};
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, REST_VERSION};
use cmsl_client::message::ToPeer;
use cmsl_protocol::{Input, ReplicaId};
use std::collections::VecDeque;
use std::time::Duration;

/// A pause between calls is *long* from this length on. Heartbeats then cost more than a rest.
const LONG_PAUSE: Duration = Duration::from_millis(10);
/// Maximum number of rests after one request.
const ATTEMPTS_MAX: u8 = 3;
/// Length of a rest after which the replica releases its resources.
const REST_MAX: Duration = Duration::from_secs(1);
/// Interval at which it then checks whether its deferred records are durable.
const WRITE_CHECK: Duration = Duration::from_millis(50);
/// Maximum time for which a leader stays awake to measure latencies.
const MEASURING_MAX: Duration = Duration::from_secs(3);
/// Minimum interval between two such periods, if the server has calls.
const MEASURING_INTERVAL: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub(super) struct Rest {
    /// The time from which the replica may begin a rest.
    from: Time,
    attempts_left: u8,
    /// Set while the replica rests.
    pub until: Option<Time>,
    /// The start of the last period of measuring.
    measured: Option<Time>,
    pub is_measuring: bool,
}

impl Rest {
    /// Records a request. After a long pause, the next one will probably be long too.
    pub fn note_request(&mut self, last_work: Option<Time>, now: Time) {
        let was_long = last_work.is_none_or(|it| now.since(it) >= LONG_PAUSE);
        self.from = if was_long { now } else { now + LONG_PAUSE };
        self.attempts_left = ATTEMPTS_MAX;
    }

    pub fn note_waking(&mut self, now: Time) {
        (self.from, self.until) = (now + LONG_PAUSE, None);
    }
}

impl Replica {
    /// Begins a rest if the replica is a leader that may.
    pub(crate) fn rest_if_idle(&mut self, cx: &mut HostContext<'_>) {
        let is_due = self.quiet.rest.attempts_left > 0 && self.quiet.rest.from <= cx.now;
        if !is_due || self.is_quiet() || cx.cluster_version < REST_VERSION {
            return;
        }
        let Some(message) = self.machine.closing_message() else {
            return;
        };
        let last = self.quiet.rest.measured;
        if last.is_none_or(|it| cx.now.since(it) >= MEASURING_INTERVAL) {
            self.begin_measuring(cx);
        }
        let Some(token) = self.resting_token() else {
            return;
        };
        let (server, message) = (self.entry.id, &message);
        let message = ToPeer::Rest {
            server,
            token,
            message,
        };
        let message = message.sent_by(cx.sender);
        for to in self.other_hosts(cx.me) {
            let message = message.clone();
            cx.effects.push(Effect::Tell { to, message });
        }
        self.rest(token, cx.now);
    }

    fn begin_measuring(&mut self, cx: &HostContext<'_>) {
        if !cx.is_crowded && self.machine.needs_samples() {
            let rest = &mut self.quiet.rest;
            (rest.measured, rest.is_measuring) = (Some(cx.now), true);
        }
    }

    pub(super) fn continue_measuring(&mut self, now: Time) {
        let rest = &mut self.quiet.rest;
        rest.is_measuring = rest.is_measuring
            && rest
                .measured
                .is_some_and(|it| now.since(it) < MEASURING_MAX)
            && self.machine.needs_samples();
    }

    /// Handles the news that the leader rests, which comes with a message of the protocol.
    pub(crate) fn follow_rest(
        &mut self,
        leader: HostId,
        token: u64,
        message: &[u8],
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        self.wake_up(cx);
        self.receive(leader, message, None, cx)?;
        if self.resting_token() == Some(token) {
            self.rest(token, cx.now);
        }
        Ok(())
    }

    /// Whether a message may have been sent before its sender heard of the rest.
    pub(super) fn has_just_begun_rest(&self, now: Time) -> bool {
        let is_recent = |(_, since): (u64, Time)| now.since(since) < LONG_PAUSE;
        self.quiet.rest.until.is_some() && self.quiet.state.token().is_some_and(is_recent)
    }

    /// Handles such a message, and wakes unless it was a mere heartbeat.
    pub(super) fn receive_at_rest(
        &mut self,
        from: HostId,
        message: &[u8],
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        let (token, from) = (self.quiet.state.token(), ReplicaId(from.0));
        self.step(Input::Message { from, message }, cx)?;
        let is_unchanged = self.resting_token() == token.map(|(token, _)| token);
        if !is_unchanged || self.is_disturbed() || self.quiet.has_held() {
            self.wake_up(cx);
        }
        Ok(())
    }

    fn resting_token(&self) -> Option<u64> {
        let round = self.is_idle().then(|| self.machine.resting_round())??;
        token_of(round, self.status_without_news()?)
    }

    fn rest(&mut self, token: u64, now: Time) {
        self.quiet.state.rest(token, now);
        let rest = &mut self.quiet.rest;
        rest.attempts_left = rest.attempts_left.saturating_sub(1);
        rest.until = Some(now + REST_MAX);
    }

    /// Turns a rest that has lasted into ordinary quiescence.
    pub(super) fn end_long_rest(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        if (self.quiet.rest.until.take_if(|until| *until <= cx.now)).is_none() {
            return Ok(());
        }
        let mut inner = VecDeque::new();
        self.machine.write_deferred();
        self.distribute(cx, &mut inner);
        self.quiet.rest.until = Some(cx.now + WRITE_CHECK);
        self.drain(inner, cx)?;
        if self.unwritten_bytes() == 0 {
            (self.quiet.rest.until, self.quiet.rest.attempts_left) = (None, 0);
            self.begin_measuring(cx);
            match self.quiet.rest.is_measuring {
                true => self.wake_up(cx),
                false => self.quiesce(cx),
            }
        }
        Ok(())
    }
}
