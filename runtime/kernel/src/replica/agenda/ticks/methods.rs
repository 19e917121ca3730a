//! Keeps the ticks in flight from reaching many timers whose running time is unknown.
//!
//! A tick cannot be recalled. If quick timers have widened the window, the slow timers of another method
//! behind them would all run before the next call.

use super::Due;

/// The number of timers of unmeasured methods that the ticks in flight may reach.
const UNMEASURED_MAX: usize = 4;

#[derive(Default)]
pub(super) struct Methods {
    /// The methods of upcoming timers that have already run in this backlog.
    measured: Vec<Box<str>>,
    /// The first upcoming timer of another method.
    next: Option<(Due, Box<str>)>,
}

impl Methods {
    /// Returns the number of ticks to send for these due timers, if one tick runs at most `per_tick`.
    pub fn ticks_for<'a>(
        &mut self,
        timers: impl Iterator<Item = (Due, &'a str)>,
        per_tick: usize,
    ) -> usize {
        let mut timers = timers.peekable();
        if let Some((due, method)) = self.next.take()
            && timers.peek().is_none_or(|(first, _)| *first > due)
        {
            self.measured.push(method);
        }
        let mut is_upcoming = vec![false; self.measured.len()];
        let (mut count, mut unmeasured) = (0, 0);
        for (due, method) in timers {
            match self.measured.iter().position(|it| **it == *method) {
                Some(index) => is_upcoming[index] = true,
                None if unmeasured == UNMEASURED_MAX => {
                    count /= per_tick;
                    break;
                }
                None => {
                    self.next.get_or_insert_with(|| (due, method.into()));
                    unmeasured += 1;
                }
            }
            count += 1;
        }
        let mut is_upcoming = is_upcoming.into_iter();
        self.measured.retain(|_| is_upcoming.next() == Some(true));
        count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_stop_at_the_timers_of_a_method_that_has_not_run() {
        let mut methods = Methods::default();
        let mut ticks = |numbers: std::ops::Range<u64>| {
            let method = |number| match number {
                20 => "rare",
                100..200 => "slow",
                _ => "quick",
            };
            methods.ticks_for(numbers.map(|it| ((0, it), method(it))), 4)
        };
        assert_eq!(ticks(0..60), 1);
        assert_eq!(ticks(4..64), 60);
        assert_eq!(ticks(60..120), 11);
        assert_eq!(ticks(100..160), 1);
        assert_eq!(ticks(104..164), 60);
        // A method is forgotten once none of its timers is ahead.
        assert_eq!(ticks(200..260), 1);
    }
}
