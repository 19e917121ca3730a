//! The ticks that a replica has in flight.
//!
//! A tick queues behind all calls, and runs few timers. With one tick at a time, a busy server would set
//! timers faster than it runs them. The window therefore holds as many ticks as take half the time for
//! which one is under way, which leaves the other half to calls. It grows by one with each answer, because
//! the next timers may be slower than the last, and a failover also makes a tick late. While no calls
//! compete, it stays small, so that the next call does not wait long if the timers become slow.

use cmsl_base::clock::Time;
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

const WINDOW_MAX: usize = 64;
/// The same if no call has run while the latest answered tick was under way.
const IDLE_WINDOW_MAX: usize = 4;
/// The time that a tick is assumed to take at least, for its command.
const DURATION_MIN: Duration = Duration::from_micros(100);

#[derive(Default)]
pub(in crate::replica) struct Window {
    /// The consecutive sequence numbers of the unanswered ticks, and when each was first sent.
    sent: VecDeque<(u64, Time)>,
    /// The number of ticks beyond the first that may be in flight, given the answers so far.
    growth: usize,
    /// The time from sending the latest answered tick until its answer.
    latency: Duration,
    answered_at: Time,
    /// When the latest command other than a tick has ended.
    called_at: Option<Time>,
    /// The running time of recent ticks. A long one counts at once, and a short one gradually.
    duration: Duration,
}

impl Window {
    pub fn note_execution(&mut self, took: Duration) {
        self.duration = took.max(self.duration / 2);
    }

    pub fn note_call(&mut self, now: Time) {
        self.called_at = Some(now);
    }

    /// Returns an upper bound on the number of ticks in flight after the next `fill`.
    pub(super) fn size_max(&self) -> usize {
        let is_busy = self
            .called_at
            .is_some_and(|at| self.answered_at.since(at) <= self.latency);
        (1 + self.growth).min(if is_busy { WINDOW_MAX } else { IDLE_WINDOW_MAX })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.sent.clear();
        self.growth = 0;
    }

    /// Removes the ticks before `first`, which have been answered.
    pub(super) fn advance(&mut self, first: u64, now: Time) {
        while let Some((_, at)) = self.sent.pop_front_if(|(sequence, _)| *sequence < first) {
            (self.latency, self.growth) = (now.since(at), self.growth + 1);
            self.answered_at = now;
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

    /// Adds ticks until up to `ticks` are in flight, and returns their sequence numbers.
    pub(super) fn fill(&mut self, first: u64, ticks: usize, now: Time) -> Range<u64> {
        if self.sent.is_empty() && now.since(self.answered_at) > self.latency {
            // A new backlog may have other timers.
            self.growth = 0;
        }
        let fitting = self.latency.as_nanos() / (2 * self.duration.max(DURATION_MIN)).as_nanos();
        let wanted = ticks
            .min(self.size_max())
            .min(fitting.try_into().unwrap_or(usize::MAX));
        self.growth = self.growth.min(wanted.saturating_sub(1));
        let size = 1 + self.growth as u64;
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

    /// Returns the number of ticks in each round, all of which are answered after `latency` milliseconds.
    fn rounds(window: &mut Window, first: &mut u64, [duration, latency]: [u64; 2]) -> Vec<u64> {
        let round = |_| {
            let sent = window.fill(*first, 50, Time::ZERO);
            window.note_execution(Duration::from_millis(duration));
            *first = sent.end;
            window.advance(*first, Time::ZERO + Duration::from_millis(latency));
            sent.end - sent.start
        };
        (0..7).map(round).collect()
    }

    #[test]
    fn window_doubles_until_ticks_take_half_of_their_latency() {
        let (window, first) = (&mut Window::default(), &mut 1);
        assert_eq!(rounds(window, first, [10, 400]), [1, 2, 4, 4, 4, 4, 4]);
        window.clear();
        window.note_call(Time::ZERO);
        assert_eq!(rounds(window, first, [10, 400]), [1, 2, 4, 8, 16, 20, 20]);
        assert_eq!(rounds(window, first, [200, 400]), [20, 1, 1, 1, 1, 1, 1]);
        assert_eq!(rounds(window, first, [0, 9000]), [1, 2, 4, 8, 16, 32, 50]);
        let later = Time::ZERO + Duration::from_secs(60);
        assert_eq!(window.fill(*first, 50, later), *first..*first + 1);
    }
}
