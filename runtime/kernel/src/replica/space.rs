//! Reclaiming the memory and disk space of a replica.
//!
//! The protocol takes a snapshot when the log has grown as large as the previous snapshot. That
//! never happens for a state that was emptied and then left alone. So the replica measures its
//! state from time to time. When its files are more than twice as large as the state, it
//! *compacts*: it replaces them with a new snapshot.
//!
//! A measurement encodes the whole state in the background. The pause after it therefore grows with
//! the size of the state, and an unchanged state is not measured again.
//!
//! While memory is low, the replica measures more often, and frees garbage and past commands early.

use super::{HostContext, Replica};
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_protocol::{Footprint, Input, LogIndex};
use std::time::Duration;

/// Unused disk space below this size is not worth a snapshot.
const WASTE_BYTES_MIN: usize = 1 << 20;
/// A replica without a new command for this long is idle. Also the minimum pause between
/// measurements.
const IDLE: Duration = Duration::from_secs(2);
/// Average rate at which a replica may encode its state in order to measure it.
const MEASURED_BYTES_PER_SECOND: f64 = (2 << 20) as f64;
/// Number of extra measurements that an idle replica may make before `MEASURED_BYTES_PER_SECOND`
/// would allow them.
const IDLE_CREDIT: u32 = 2;
/// An idle replica whose size is uncertain by more than this is measured.
const UNCERTAIN_BYTES_MAX: u64 = 256 << 10;
/// While memory is low: the size from which a state is measured, the rate of measuring, and the
/// minimum pause.
const LOW_STATE_BYTES_MIN: u64 = 16 << 10;
const LOW_BYTES_PER_SECOND: f64 = (64 << 20) as f64;
const LOW_PAUSE: Duration = Duration::from_millis(250);
/// While memory is low: the amount by which the past commands may exceed the snapshot.
const LOW_HISTORY_BYTES_MAX: usize = 256 << 10;

/// The compaction state of one replica.
#[derive(Debug, Default)]
pub(super) struct Space {
    /// The log index that the snapshot of a pending compaction must reach.
    compaction: Option<u64>,
    /// The latest log index, and when it was first seen.
    latest: Option<(u64, Time)>,
    /// The log index of the last measurement, and whether the replica was idle then.
    measured: Option<(u64, bool)>,
    is_measuring: bool,
    /// No measurement begins before this time.
    paused_until: Time,
    /// The earliest time at which the rate limit `MEASURED_BYTES_PER_SECOND` allows the next
    /// measurement. Each measurement postpones it by the size of the state divided by that rate.
    paid_until: Time,
    /// The amount that the last measurement added to `paid_until`.
    cost: Duration,
    /// Replaces both `paused_until` and `paid_until` while memory is low.
    low_paused_until: Time,
    /// The sizes of the past commands and of the snapshot when low memory last caused a release.
    released: (usize, usize),
}

impl Space {
    /// Whether a snapshot at this index completes a pending compaction.
    pub(super) fn is_compacted_by(&self, snapshot: LogIndex) -> bool {
        self.compaction.is_some_and(|index| snapshot.0 >= index)
    }

    pub(super) fn end_compaction(&mut self) {
        self.compaction = None;
    }

    /// Records the current log index. Returns whether it has been unchanged for [`IDLE`].
    fn is_idle(&mut self, index: u64, now: Time) -> bool {
        self.latest.take_if(|(latest, _)| *latest != index);
        let (_, since) = *self.latest.get_or_insert((index, now));
        now.since(since) >= IDLE
    }

    fn may_measure(&self, index: u64, is_idle: bool, now: Time) -> bool {
        let is_known = self
            .measured
            .is_some_and(|(at, was_idle)| at == index && (was_idle || !is_idle));
        let credit = self.cost * if is_idle { IDLE_CREDIT } else { 0 };
        !is_known
            && !self.is_measuring
            && now >= self.paused_until
            && now + credit >= self.paid_until
    }

    fn pay_for(&mut self, state_bytes: usize, now: Time) {
        self.cost = Duration::from_secs_f64(state_bytes as f64 / MEASURED_BYTES_PER_SECOND);
        self.paid_until = self.paid_until.max(now) + self.cost;
        self.paused_until = now + IDLE;
        self.low_paused_until =
            now + LOW_PAUSE + Duration::from_secs_f64(state_bytes as f64 / LOW_BYTES_PER_SECOND);
        self.is_measuring = false;
    }
}

/// Returns the size of the files that a compaction could replace. The log of a busy replica is not
/// counted, because the protocol will soon replace it anyway.
fn replaceable_bytes(footprint: Footprint, is_idle: bool) -> usize {
    footprint.state_bytes + if is_idle { footprint.log_bytes } else { 0 }
}

impl Replica {
    /// Returns the memory and disk space that the replica uses in addition to its live state.
    pub(crate) fn footprint(&self) -> Footprint {
        self.machine.footprint()
    }

    /// Advances a pending compaction, or measures the state if that is due. Called at each
    /// heartbeat.
    pub(crate) fn tend_space(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        let (index, now) = (self.state.committed, cx.now);
        let is_idle = self.space.is_idle(index, now);
        self.record_usage(cx);
        if self.versions.is_outdated() {
            return Ok(());
        }
        if self.space.compaction.is_some_and(|wanted| index >= wanted) {
            return self.step(Input::WantSnapshot, cx);
        }
        let footprint = self.footprint();
        let is_uncertain = is_idle && self.size.uncertain_bytes() > UNCERTAIN_BYTES_MAX;
        let is_due = self.space.may_measure(index, is_idle, now)
            && (is_uncertain || replaceable_bytes(footprint, is_idle) > WASTE_BYTES_MIN);
        if (is_due || self.must_measure_early(cx))
            && let Some(mut service) = self.state.service.take()
        {
            if cx.memory.is_low() {
                service.collect_soon();
                self.mark_in_background(service.as_mut(), cx);
            }
            self.measure_in_background(service.as_ref(), cx);
            self.state.service = Some(service);
            self.note_measuring();
            self.space.measured = Some((index, is_idle));
            self.space.is_measuring = true;
        }
        if cx.memory.is_low()
            && footprint.history_bytes > footprint.state_bytes + LOW_HISTORY_BYTES_MAX
            && self.space.released != (footprint.history_bytes, footprint.state_bytes)
            && self.entry.properties().has_log
            && !self.entry.is_voted()
        {
            self.space.released = (footprint.history_bytes, footprint.state_bytes);
            return self.release_history(cx);
        }
        Ok(())
    }

    /// Whether memory is low, and the state may be smaller than its estimate.
    fn must_measure_early(&self, cx: &HostContext<'_>) -> bool {
        let is_known = self.size.uncertain_bytes() == 0
            && self
                .space
                .measured
                .is_some_and(|(at, _)| at == self.state.committed);
        let is_vague = self.size.uncertain_bytes() > self.state_bytes() / 4;
        (cx.memory.is_short() || (cx.memory.is_low() && is_vague))
            && !is_known
            && !self.space.is_measuring
            && cx.now >= self.space.low_paused_until
            && self.state_bytes() >= LOW_STATE_BYTES_MIN
    }

    /// Records the result of a measurement, and compacts if the state has shrunk.
    pub(super) fn measured(
        &mut self,
        state_bytes: usize,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        self.space.pay_for(state_bytes, cx.now);
        self.note_measured(state_bytes, cx);
        let was_idle = self.space.measured.is_some_and(|(_, was_idle)| was_idle);
        if replaceable_bytes(self.footprint(), was_idle) <= 2 * state_bytes + WASTE_BYTES_MIN {
            return Ok(());
        }
        if !self.volatile {
            self.space.compaction.get_or_insert(self.state.committed);
        }
        self.want_snapshot(cx)
    }

    /// Begins a compaction that covers every command known to be committed.
    pub(crate) fn begin_compaction(&mut self) {
        let status = self.machine.status();
        let index = status.committed.0 + status.behind;
        if !self.volatile && index > 0 {
            self.space.compaction = Some(index);
            self.disturb();
        }
    }

    /// Whether a compaction still waits for its snapshot.
    pub(crate) fn is_compacting(&self) -> bool {
        self.space.compaction.is_some()
    }

    /// Whether this program can read the whole state, which a snapshot requires, or may soon be able to.
    pub(crate) fn can_take_snapshot(&self) -> bool {
        let is_readable = !self.versions.is_outdated() && !self.machine.status().needs_other_build;
        is_readable || self.may_be_switching_builds()
    }

    /// Whether this is a Byzantine replica in a configuration with another build. If it has only missed
    /// an upgrade, it will fetch the checkpoint that ends this configuration.
    pub(crate) fn may_be_switching_builds(&self) -> bool {
        self.entry.is_voted() && self.machine.status().needs_other_build
    }

    /// Frees the memory of past commands. Commands that the latest snapshot covers are dropped
    /// immediately. The rest trigger a new snapshot if they are larger than the state.
    pub(crate) fn release_history(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        self.step(Input::TrimHistory, cx)?;
        let footprint = self.footprint();
        if footprint.log_bytes > footprint.state_bytes {
            self.want_snapshot(cx)?;
        }
        Ok(())
    }

    fn want_snapshot(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        if self.versions.is_outdated() {
            return Ok(());
        }
        self.step(Input::WantSnapshot, cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn a_replica_is_idle_after_a_pause_in_its_commands() {
        let mut space = Space::default();
        assert!(!space.is_idle(7, at(100)));
        assert!(space.is_idle(7, at(102)));
        assert!(!space.is_idle(8, at(103)));
    }

    #[test]
    fn large_state_is_measured_rarely_and_unchanged_state_only_once() {
        let mut space = Space::default();
        assert!(space.may_measure(1, false, at(0)));
        space.measured = Some((1, true));
        space.pay_for(200 << 20, at(0));
        assert!(!space.may_measure(2, false, at(99)));
        assert!(space.may_measure(2, false, at(100)));
        assert!(!space.may_measure(1, true, at(1000)));
        for seconds in [2, 4] {
            assert!(space.may_measure(2, true, at(seconds)));
            space.pay_for(200 << 20, at(seconds));
        }
        assert!(!space.may_measure(2, true, at(99)), "the credit is used up");
    }
}
