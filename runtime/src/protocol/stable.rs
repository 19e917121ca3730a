//! Persist before send: what waits for stable storage.
//!
//! Records collect during one step and leave as one write at its end. What depends on them is held
//! until the driver says that they are durable. Tokens become durable in order, so what is held is
//! a queue.

use std::collections::VecDeque;
use std::time::Duration;

use crate::clock::Time;
use crate::protocol::{Bytes, Output, WriteSequence};
use crate::wire::Wire;

/// The queue to stable storage.
#[derive(Debug, Clone)]
pub struct Stable<Held> {
    /// Records of this step, and lazy ones of earlier steps.
    records: Vec<Bytes>,
    /// Something of this step must be written now.
    urgent: bool,
    /// The last token given out.
    last: WriteSequence,
    /// The last durable one.
    durable: WriteSequence,
    held: VecDeque<(WriteSequence, Held)>,
    /// When each write that is not durable began.
    begun: VecDeque<(WriteSequence, Time)>,
    /// How long writes lately took.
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

    /// Adds a record that may wait for the next write: losing it loses only knowledge that others
    /// have.
    pub fn write_lazily(&mut self, record: &impl Wire) {
        self.records.push(Bytes::from(record.to_bytes()));
    }

    /// Writes the lazy records at the end of this step.
    pub fn flush_lazy(&mut self) {
        self.urgent = self.urgent || !self.records.is_empty();
    }

    /// Holds something until everything written up to and including this step is durable.
    pub fn hold(&mut self, held: Held) {
        let write_sequence = if self.urgent {
            WriteSequence(self.last.0 + 1)
        } else {
            self.last
        };
        self.held.push_back((write_sequence, held));
    }

    /// A token for a write that does not go through the records.
    pub fn write_sequence(&mut self, now: Time) -> WriteSequence {
        self.last = WriteSequence(self.last.0 + 1);
        self.begun.push_back((self.last, now));
        self.last
    }

    /// Forgets the records that a snapshot covers.
    pub fn covered_by_snapshot(&mut self) {
        if !self.urgent {
            self.records.clear();
        }
    }

    /// Ends the step: the write, if there is something to write.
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

    /// Notes what is durable.
    pub fn durable(&mut self, write_sequence: WriteSequence, now: Time) {
        assert!(
            write_sequence <= self.last,
            "only what was written can be durable"
        );
        self.durable = self.durable.max(write_sequence);
        while let Some((_, begun)) = self
            .begun
            .pop_front_if(|(written, _)| *written <= write_sequence)
        {
            self.took = (self.took + now.since(begun)) / 2;
        }
    }

    /// Whether a write is under way.
    pub fn is_writing(&self) -> bool {
        !self.begun.is_empty()
    }

    /// How long writes take until they are durable: as long as lately, or as the one that is not.
    pub fn takes(&self, now: Time) -> Duration {
        let waits = self.begun.front().map(|(_, begun)| now.since(*begun));
        self.took.max(waits.unwrap_or_default())
    }

    /// Begins the tokens anew, if nothing waits for one.
    #[cfg(feature = "sim")]
    pub fn forget_write_sequences(&mut self) {
        if self.held.is_empty() && self.durable == self.last {
            (self.last, self.durable) = (WriteSequence(0), WriteSequence(0));
        }
    }

    /// The next thing that need not wait any longer.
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
    fn nothing_is_released_before_what_it_depends_on_is_durable() {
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
    fn a_snapshot_covers_what_is_not_written_yet_and_need_not_be() {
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
    fn writes_take_as_long_as_lately_or_as_the_one_that_is_not_durable() {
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
