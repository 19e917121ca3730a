//! The ticks that a replica has in flight.
//!
//! A tick queues behind all calls, and runs few timers. With one tick at a time, a busy server would set
//! timers faster than it runs them. The window therefore holds as many ticks as take half the time for
//! which one is under way, which leaves the other half to calls.

use cmsl_base::clock::Time;
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

pub(super) const WINDOW_MAX: usize = 64;
/// The time that a tick is assumed to take at least, for its command.
const DURATION_MIN: Duration = Duration::from_micros(100);

#[derive(Default)]
pub(in crate::replica) struct Window {
    /// The consecutive sequence numbers of the unanswered ticks, and when each was first sent.
    sent: VecDeque<(u64, Time)>,
    /// The time from sending the latest answered tick until its answer.
    latency: Duration,
    /// The running time of recent ticks. A long one counts at once, and a short one gradually.
    duration: Duration,
}

impl Window {
    pub fn note_execution(&mut self, took: Duration) {
        self.duration = took.max(self.duration / 2);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.sent.clear();
    }

    /// Removes the ticks before `first`, which have been answered.
    pub(super) fn advance(&mut self, first: u64, now: Time) {
        while let Some((_, at)) = self.sent.pop_front_if(|(sequence, _)| *sequence < first) {
            self.latency = now.since(at);
        }
        // The count of ticks falls if the server returns to an earlier state.
        if self
            .sent
            .front()
            .is_some_and(|(sequence, _)| *sequence != first)
        {
            self.clear();
        }
    }

    /// Adds ticks for up to `timers` due timers, and returns their sequence numbers.
    pub(super) fn fill(&mut self, first: u64, timers: usize, now: Time) -> Range<u64> {
        let fitting = self.latency.as_nanos() / (2 * self.duration.max(DURATION_MIN)).as_nanos();
        let size = fitting.min(timers.min(WINDOW_MAX) as u128).max(1) as u64;
        let start = first.saturating_add(self.sent.len() as u64);
        let new = start..start.max(first.saturating_add(size));
        self.sent
            .extend(new.clone().map(|sequence| (sequence, now)));
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_take_half_of_their_latency() {
        let (mut window, at) = (Window::default(), |it| {
            Time::ZERO + Duration::from_millis(it)
        });
        assert_eq!(window.fill(1, 50, at(0)), 1..2);
        window.note_execution(Duration::from_millis(10));
        window.advance(2, at(400));
        assert_eq!(window.fill(2, 5, at(400)), 2..7);
        assert_eq!(window.fill(2, 50, at(400)), 7..22);
        window.note_execution(Duration::from_millis(300));
        window.advance(3, at(700));
        assert_eq!(window.fill(3, 50, at(700)), 22..22);
        window.advance(22, at(6400));
        assert_eq!(window.fill(22, 50, at(6400)), 22..32);
    }
}
