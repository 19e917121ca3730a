//! Persist before send: holds back actions until the writes that they depend on are durable.
//!
//! Records accumulate during a *step* (the handling of one input) and are emitted as one write at
//! its end. Actions that depend on them are held until the driver (the kernel or the simulator)
//! reports that write as durable. Writes become durable in order, so the held actions form a queue.
//!
//! A *lazy* record causes no write of its own, and is included in the next write.

use std::collections::VecDeque;
use std::time::Duration;

use crate::{Bytes, Output, WriteSequence};
use cmsl_base::clock::Time;
use cmsl_base::wire::Wire;

/// Pending writes to stable storage, and the actions that wait for them.
#[derive(Debug, Clone)]
pub struct Stable<Held> {
    /// The records of this step, and lazy records of earlier steps.
    records: Vec<Bytes>,
    /// Whether `records` must be written at the end of this step.
    urgent: bool,
    /// The last write sequence number assigned.
    last: WriteSequence,
    /// The last write sequence number reported as durable.
    durable: WriteSequence,
    held: VecDeque<(WriteSequence, Held)>,
    /// The start time of each write that is not yet durable.
    begun: VecDeque<(WriteSequence, Time)>,
    /// Moving average of the write latency.
    took: Duration,
}

impl<Held> Default for Stable<Held> {
    fn default() -> Self {
        Self {
            records: Vec::new(),
            urgent: false,
            last: WriteSequence(0),
            durable: WriteSequence(0),
            held: VecDeque::new(),
            begun: VecDeque::new(),
            took: Duration::ZERO,
        }
    }
}

impl<Held> Stable<Held> {
    /// Adds a record that is written at the end of this step.
    pub fn write(&mut self, record: &impl Wire) {
        self.records.push(Bytes::from(record.to_bytes()));
        self.urgent = true;
    }

    /// Adds a record that may be delayed until the next write. Use it only for information that
    /// other replicas also have, so that losing the record is harmless.
    pub fn write_lazily(&mut self, record: &impl Wire) {
        self.records.push(Bytes::from(record.to_bytes()));
    }

    /// Writes the lazy records at the end of this step.
    pub fn flush_lazy(&mut self) {
        self.urgent = self.urgent || !self.records.is_empty();
    }

    /// Holds an action until everything written up to and including this step is durable.
    pub fn hold(&mut self, held: Held) {
        let write_sequence = if self.urgent {
            WriteSequence(self.last.0 + 1)
        } else {
            self.last
        };
        self.held.push_back((write_sequence, held));
    }

    /// Assigns the next write sequence number. Also used for writes that bypass `records`, such as
    /// snapshots.
    pub fn write_sequence(&mut self, now: Time) -> WriteSequence {
        self.last = WriteSequence(self.last.0 + 1);
        self.begun.push_back((self.last, now));
        self.last
    }

    /// Drops the pending lazy records, which a snapshot covers.
    pub fn covered_by_snapshot(&mut self) {
        if !self.urgent {
            self.records.clear();
        }
    }

    /// Emits the write for this step, if one is needed.
    pub fn end_step(&mut self, now: Time, out: &mut Vec<Output>) {
        if self.urgent {
            self.urgent = false;
            let write_sequence = self.write_sequence(now);
            let records = std::mem::take(&mut self.records);
            out.push(Output::Persist {
                write_sequence,
                records,
            });
        }
    }

    /// Records that all writes up to `write_sequence` are durable.
    pub fn durable(&mut self, write_sequence: WriteSequence, now: Time) {
        assert!(
            write_sequence <= self.last,
            "the driver reported a write as durable that was never requested"
        );
        self.durable = self.durable.max(write_sequence);
        while let Some((_, begun)) = self
            .begun
            .pop_front_if(|(written, _)| *written <= write_sequence)
        {
            self.took = (self.took + now.since(begun)) / 2;
        }
    }

    /// Returns the number of held actions.
    pub fn held(&self) -> usize {
        self.held.len()
    }

    /// Whether everything has been written, including the lazy records, and no action is held.
    pub fn is_idle(&self) -> bool {
        self.records.is_empty() && self.begun.is_empty() && self.held.is_empty()
    }

    /// Whether a write is in progress.
    pub fn is_writing(&self) -> bool {
        !self.begun.is_empty()
    }

    /// Returns the estimated write latency: the recent average, or the age of the oldest pending
    /// write if that is greater.
    pub fn takes(&self, now: Time) -> Duration {
        let waits = self.begun.front().map(|(_, begun)| now.since(*begun));
        self.took.max(waits.unwrap_or_default())
    }

    /// Resets the write sequence numbers to zero, unless a write or a held action is pending, so
    /// that the model checker treats equivalent states as equal.
    pub fn forget_write_sequences(&mut self) {
        if self.held.is_empty() && self.durable == self.last {
            (self.last, self.durable) = (WriteSequence(0), WriteSequence(0));
        }
    }

    /// Removes and returns the next held action whose write is durable.
    pub fn release(&mut self) -> Option<Held> {
        let (write_sequence, _) = self.held.front()?;
        if *write_sequence > self.durable {
            return None;
        }
        self.held.pop_front().map(|(_, held)| held)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_action_is_released_only_after_its_write_is_durable() {
        let mut stable = Stable::default();
        let mut out = Vec::new();
        stable.write(&7_u8);
        stable.hold("promise");
        assert_eq!(stable.release(), None);
        stable.end_step(Time::ZERO, &mut out);
        assert_eq!(out.len(), 1);
        assert_eq!(stable.release(), None);
        stable.durable(WriteSequence(1), Time::ZERO);
        assert_eq!(stable.release(), Some("promise"));
        assert_eq!(stable.release(), None);
    }

    #[test]
    fn snapshot_drops_lazy_records_but_not_urgent_ones() {
        let (mut stable, mut out) = (Stable::<()>::default(), Vec::new());
        stable.write_lazily(&7_u8);
        stable.covered_by_snapshot();
        stable.flush_lazy();
        stable.end_step(Time::ZERO, &mut out);
        assert_eq!(out, []);
        stable.write(&7_u8);
        stable.covered_by_snapshot();
        stable.end_step(Time::ZERO, &mut out);
        assert!(matches!(&out[..], [Output::Persist { records, .. }] if records.len() == 1));
    }
    #[test]
    fn write_latency_is_recent_average_or_age_of_pending_write() {
        let at = |ms| Time::ZERO + Duration::from_millis(ms);
        let (mut stable, mut out) = (Stable::<()>::default(), Vec::new());
        assert_eq!(stable.takes(at(0)), Duration::ZERO);
        stable.write(&7_u8);
        stable.end_step(at(0), &mut out);
        assert_eq!(stable.takes(at(700)), Duration::from_millis(700));
        stable.durable(WriteSequence(1), at(800));
        assert_eq!(stable.takes(at(900)), Duration::from_millis(400));
    }
}
