//! The size of a replica's state, and the replica's part in the [memory reserve](crate::memory).
//!
//! Snapshots and measurements give the exact size. In between, every delta counts as growth, so the
//! estimate errs on the high side.

use super::{HostContext, Replica};
use crate::memory::Usage;
use cmsl_client::call::Call;
use cmsl_net::status::MemoryPressure;
use cmsl_object::limits::Shortage;
use cmsl_protocol::Output;

/// Changes are added to the host's totals in steps of at least this size.
const STEP_BYTES: u64 = 4 << 10;

/// The estimate of the size. A *position* is the total size of the deltas up to some moment.
#[derive(Debug, Default)]
pub(super) struct Size {
    position: u64,
    /// The last exact size, and its position.
    exact_bytes: u64,
    exact_at: u64,
    /// The positions of the snapshot and of the measurement in progress.
    snapshot_at: Option<u64>,
    measurement_at: u64,
    /// The sizes that the host's totals include.
    recorded: Option<Usage>,
}

impl Size {
    /// Returns the size of the deltas since the size was last known exactly.
    pub fn uncertain_bytes(&self) -> u64 {
        self.position - self.exact_at
    }

    fn set(&mut self, bytes: usize, at: u64) {
        if at >= self.exact_at {
            (self.exact_bytes, self.exact_at) = (bytes as u64, at);
        }
    }
}

impl Replica {
    /// Returns the estimated size of the state in a snapshot.
    pub(crate) fn state_bytes(&self) -> u64 {
        self.size.exact_bytes + self.size.uncertain_bytes()
    }

    /// Whether one replica alone executes a call, and does so before the commit.
    pub(crate) fn can_refuse_growth(&self) -> bool {
        !self.entry.all_execute() && self.entry.properties().has_log
    }

    /// Returns the shortage under which a call must run, if any.
    pub(super) fn shortage(&self, call: &[u8], cx: &HostContext<'_>) -> Option<Shortage> {
        let report = cx.memory.short_among(&self.entry.hosts, cx.detector)?;
        self.can_refuse_growth().then(|| Shortage {
            reason: report.reason(),
            is_critical: report.space.pressure == MemoryPressure::Critical,
            is_nested: Call::decode(call).is_ok_and(|call| !call.chain.is_empty()),
        })
    }

    /// Whether timers must wait for memory, because nothing could refuse their growth later.
    pub(super) fn postpones_timers(&self, cx: &HostContext<'_>) -> bool {
        let report = cx.memory.short_among(&self.entry.hosts, cx.detector);
        report.is_some_and(|it| it.space.pressure == MemoryPressure::Critical)
            && !self.can_refuse_growth()
    }

    /// Follows the outputs of the protocol that change the size or reveal it.
    pub(super) fn note_size(&mut self, output: &Output, cx: &mut HostContext<'_>) {
        match output {
            Output::Apply { delta, .. } => self.note_delta(delta, cx),
            Output::TakeSnapshot { .. } => self.size.snapshot_at = Some(self.size.position),
            Output::Install { state, .. } => {
                self.size.snapshot_at = None;
                self.size.set(state.len(), self.size.position);
                self.record_usage(cx);
            }
            Output::SaveSnapshot { .. } => {
                if let Some(at) = self.size.snapshot_at.take() {
                    self.size.set(self.footprint().state_bytes, at);
                }
                self.record_usage(cx);
            }
            _ => {}
        }
    }

    /// Counts the delta of a local execution. Without a log, executing a call changes nothing.
    pub(super) fn note_executed(&mut self, delta: &[u8], cx: &mut HostContext<'_>) {
        if self.entry.properties().has_log {
            self.note_delta(delta, cx);
        }
    }

    pub(super) fn note_measuring(&mut self) {
        self.size.measurement_at = self.size.position;
    }

    pub(super) fn note_measured(&mut self, bytes: usize, cx: &mut HostContext<'_>) {
        self.size.set(bytes, self.size.measurement_at);
        self.record_usage(cx);
    }

    /// Brings the host's totals up to date.
    pub(super) fn record_usage(&mut self, cx: &mut HostContext<'_>) {
        let footprint = self.footprint();
        let usage = Usage {
            state_bytes: self.state_bytes(),
            held_bytes: (footprint.state_bytes + footprint.history_bytes) as u64,
        };
        if self.size.recorded.replace(usage) != Some(usage) {
            cx.memory.record(self.entry.id, usage, cx.effects);
        }
    }

    fn note_delta(&mut self, delta: &[u8], cx: &mut HostContext<'_>) {
        self.size.position += delta.len() as u64;
        let recorded = self.size.recorded;
        if recorded.is_none_or(|it| self.state_bytes() >= it.state_bytes + STEP_BYTES) {
            self.record_usage(cx);
        }
    }
}
