//! The addition of `protocol timed`: a batch must *age* before it is executed.
//!
//! A member waits until its cluster clock has passed the batch's time by the skew. The clocks of all
//! synchronised hosts have then passed that time, so any call that begins after the reply gets a later
//! one. The wait ends at most twice the skew after the batch has arrived, and is measured on the monotonic
//! clock. A wrong clock therefore cannot stall the server.

use cmsl_base::sorted::SortedMap;
use std::time::Duration;

use super::batch::{Batch, Stamp};
use cmsl_base::clock::Time;

/// A replica's cluster clock, and the batches that have not aged yet.
#[derive(Debug, Clone, Default)]
pub(super) struct Ageing {
    /// Offset of the cluster clock from the monotonic time, in nanoseconds.
    pub offset: i64,
    /// 0 unless the protocol is `timed`.
    pub skew: Duration,
    /// For each batch that must wait, the monotonic time until which.
    waiting: SortedMap<Stamp, Time>,
    /// The last batch that has aged before its delivery.
    pub last_aged: Option<Stamp>,
}

impl Ageing {
    /// Returns the cluster clock at the monotonic time `now`.
    pub fn clock(&self, now: Time) -> Time {
        Time::from_nanos(now.nanos().saturating_add(self.offset))
    }

    /// Starts the wait for a batch that has just arrived.
    pub fn begin(&mut self, batch: &Batch, now: Time) {
        let left = (batch.now + self.skew)
            .since(self.clock(now))
            .min(self.skew * 2);
        if !left.is_zero() {
            self.waiting.entry(batch.stamp).or_insert(now + left);
        }
    }

    /// Ends the waits that are over.
    pub fn advance(&mut self, now: Time) {
        self.waiting.retain(|_, until| *until > now);
    }

    pub fn has_aged(&self, stamp: Stamp) -> bool {
        !self.waiting.contains_key(&stamp)
    }

    /// Returns the time at which the next wait ends.
    pub fn due(&self) -> Time {
        self.waiting.values().copied().min().unwrap_or(Time::NEVER)
    }
}
