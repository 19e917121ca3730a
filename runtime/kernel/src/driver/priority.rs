//! Priority scheduling of methods: methods that wait for a thread or a CPU core start in the order
//! of their servers' priorities.
//!
//! A method that starts receives a *turn*. Another method waits while the turns of higher priority
//! are at least as many as the CPU cores. Methods of equal priority do not wait for each other. A
//! turn ends when its method finishes, blocks or has run for [`TURN`], so a method that never
//! returns causes only a short delay. Each queued method adds one task to the thread pool (`pool`).
//! A task takes the first method in the queue, which need not be the one that it was added for.

use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use std::cmp::Reverse;
use std::sync::{Arc, Condvar, PoisonError};
use std::time::{Duration, Instant};

/// Maximum time for which a running method holds others back.
const TURN: Duration = Duration::from_millis(100);

/// The queue of waiting items, and the active turns.
pub(super) struct Turns<T> {
    state: Mutex<State<T>>,
    /// Notified when a turn ends.
    ended: Condvar,
}

struct State<T> {
    /// By priority, then in the order of arrival.
    waiting: SortedMap<(Reverse<i32>, u64), T>,
    /// The active turns, each with its priority and deadline.
    turns: SortedMap<u64, (i32, Instant)>,
    cores: usize,
    next: u64,
    /// Whether a thread is already waiting, with a timeout, for the earliest turn to expire. The
    /// other threads then wait without a timeout.
    is_watched: bool,
}

/// An active turn. It ends when this guard is dropped, or after [`TURN`].
pub(super) struct Turn<T> {
    all: Arc<Turns<T>>,
    number: u64,
}

impl<T> Turns<T> {
    pub(super) fn new(cores: usize) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State {
                waiting: SortedMap::new(),
                turns: SortedMap::new(),
                cores,
                next: 0,
                is_watched: false,
            }),
            ended: Condvar::new(),
        })
    }

    /// Queues an item. The caller must arrange for a thread to call [`Turns::take`].
    pub(super) fn push(&self, priority: i32, waiting: T) {
        let mut state = self.state.lock();
        let place = (Reverse(priority), state.number());
        state.waiting.insert(place, waiting);
    }

    /// Waits for a turn and takes the next item. Returns `None` if the queue is empty.
    pub(super) fn take(self: &Arc<Self>) -> Option<(T, Turn<T>)> {
        let mut state = self.state.lock();
        loop {
            let now = Instant::now();
            state.turns.retain(|_, (_, ends)| *ends > now);
            let ((Reverse(priority), _), _) = state.waiting.first_key_value()?;
            let priority = *priority;
            let above = state.turns.values().filter(|turn| turn.0 > priority);
            if above.count() < state.cores {
                let (_, next) = state.waiting.pop_first()?;
                let number = state.number();
                state.turns.insert(number, (priority, now + TURN));
                // Wake another thread to take over waiting for the next deadline.
                self.ended.notify_one();
                let all = Arc::clone(self);
                return Some((next, Turn { all, number }));
            }
            let ends = state.turns.values().map(|turn| turn.1).min();
            state = if let Some(ends) = ends.filter(|_| !state.is_watched) {
                state.is_watched = true;
                let waited = self.ended.wait_timeout(state, ends - now);
                let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
                state.is_watched = false;
                state
            } else {
                let waited = self.ended.wait(state);
                waited.unwrap_or_else(PoisonError::into_inner)
            };
        }
    }
}

impl<T> State<T> {
    fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }
}

impl<T> Drop for Turn<T> {
    fn drop(&mut self) {
        self.all.state.lock().turns.remove(&self.number);
        self.all.ended.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_items_start_in_priority_order() {
        let turns = Turns::new(1);
        turns.push(9, "runs");
        let (_, turn) = turns.take().unwrap();
        turns.push(9, "shares the core");
        assert_eq!(turns.take().unwrap().0, "shares the core");
        for (priority, name) in [(0, "first"), (-5, "low"), (7, "high"), (0, "second")] {
            turns.push(priority, name);
        }
        drop(turn);
        let order = std::iter::from_fn(|| Some(turns.take()?.0));
        assert_eq!(
            order.collect::<Vec<_>>(),
            ["high", "first", "second", "low"]
        );
    }

    #[test]
    fn endless_item_delays_the_others_only_briefly() {
        let turns = Turns::new(1);
        let begun = Instant::now();
        turns.push(9, "endless");
        let (_, endless) = turns.take().unwrap();
        let threads = [1, 2, 3].map(|priority| {
            turns.push(priority, "others");
            let turns = Arc::clone(&turns);
            std::thread::spawn(move || turns.take().unwrap().0)
        });
        for thread in threads {
            assert_eq!(thread.join().unwrap(), "others");
        }
        assert!(begun.elapsed() >= TURN);
        drop(endless);
    }
}
