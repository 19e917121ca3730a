//! A bounded channel that also works in a simulation. It blocks through the thread's `Parker`,
//! which lets the simulator run other threads in the meantime.

use cmsl_base::mutex::Mutex;
use cmsl_client::world::{self, Clock, Parker};
use std::collections::VecDeque;
use std::sync::mpsc::{RecvError, RecvTimeoutError, SendError};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

struct State<T> {
    values: VecDeque<T>,
    limit: usize,
    senders: usize,
    has_receiver: bool,
    /// The blocked senders and receivers.
    waiting: Vec<Arc<dyn Parker>>,
}

struct Queue<T>(Mutex<State<T>>);

impl<T> Queue<T> {
    /// Releases the lock, and blocks until the state changes or the timeout `most` expires.
    fn wait(&self, mut state: MutexGuard<'_, State<T>>, most: Option<Duration>) {
        let parker = world::parker();
        state.waiting.push(Arc::clone(&parker));
        drop(state);
        match most {
            None => parker.park(),
            Some(most) => parker.park_for(most),
        }
        self.state()
            .waiting
            .retain(|other| !Arc::ptr_eq(other, &parker));
    }

    /// Locks the state. The lock is never held while a thread is parked.
    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.0.lock()
    }

    /// Releases the lock and wakes all blocked threads.
    fn wake_all(mut state: MutexGuard<'_, State<T>>) {
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        for parker in waiting {
            parker.unpark();
        }
    }
}

/// Implements [`Outside::channel`](super::Outside::channel).
pub(super) fn channel<T>(limit: usize) -> (Sender<T>, Receiver<T>) {
    let queue = Arc::new(Queue(Mutex::new(State {
        values: VecDeque::new(),
        limit: limit.max(1),
        senders: 1,
        has_receiver: true,
        waiting: Vec::new(),
    })));
    (Sender(Arc::clone(&queue)), Receiver(queue))
}

/// The sending half of a channel. Clone it to send from several threads.
pub struct Sender<T>(Arc<Queue<T>>);

impl<T> Sender<T> {
    /// Sends a value, blocking while the channel is full.
    ///
    /// # Errors
    /// Returns the value if the receiver has been dropped.
    pub fn send(&self, value: T) -> Result<(), SendError<T>> {
        loop {
            let mut state = self.0.state();
            if !state.has_receiver {
                return Err(SendError(value));
            }
            if state.values.len() < state.limit {
                state.values.push_back(value);
                Queue::wake_all(state);
                return Ok(());
            }
            self.0.wait(state, None);
        }
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.state().senders += 1;
        Self(Arc::clone(&self.0))
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.senders -= 1;
        Queue::wake_all(state);
    }
}

cmsl_base::opaque_debug!(Sender<T>);

/// The receiving half of a channel.
pub struct Receiver<T>(Arc<Queue<T>>);

impl<T> Receiver<T> {
    /// Blocks until a value is available, and returns it.
    ///
    /// # Errors
    /// Fails if the channel is empty and all senders have been dropped.
    pub fn recv(&self) -> Result<T, RecvError> {
        self.wait(None).map_err(|_| RecvError)
    }

    /// Like `recv`, but waits no longer than `most`. A value that is already queued is returned
    /// even if `most` is zero.
    ///
    /// # Errors
    /// `Timeout` if no value arrived in time, or `Disconnected` if the channel is empty and all
    /// senders have been dropped.
    pub fn recv_timeout(&self, most: Duration) -> Result<T, RecvTimeoutError> {
        self.wait(Some(most))
    }

    fn wait(&self, most: Option<Duration>) -> Result<T, RecvTimeoutError> {
        let clock = Clock::here();
        let deadline = most.map(|most| clock.now() + most);
        loop {
            let mut state = self.0.state();
            if let Some(value) = state.values.pop_front() {
                Queue::wake_all(state);
                return Ok(value);
            }
            if state.senders == 0 {
                return Err(RecvTimeoutError::Disconnected);
            }
            let left = deadline.map(|deadline| deadline.since(clock.now()));
            if left.is_some_and(|left| left.is_zero()) {
                return Err(RecvTimeoutError::Timeout);
            }
            self.0.wait(state, left);
        }
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.has_receiver = false;
        state.values.clear();
        Queue::wake_all(state);
    }
}

cmsl_base::opaque_debug!(Receiver<T>);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outside::Outside;

    #[test]
    fn values_arrive_in_order_and_capacity_is_respected() {
        let outside = Outside::here();
        let (sender, receiver) = outside.channel(2);
        outside
            .spawn("numbers", move |_| {
                for number in 0..1000 {
                    sender.send(number).unwrap();
                }
            })
            .unwrap();
        for number in 0..1000 {
            assert!(receiver.0.state().values.len() <= 2);
            assert_eq!(receiver.recv(), Ok(number));
        }
        assert_eq!(receiver.recv(), Err(RecvError));
    }

    #[test]
    fn receive_times_out_and_send_fails_without_a_receiver() {
        let (sender, receiver) = Outside::here().channel::<u8>(1);
        let moment = Duration::from_millis(1);
        let timeout = receiver.recv_timeout(moment);
        assert_eq!(timeout, Err(RecvTimeoutError::Timeout));
        sender.clone().send(7).unwrap();
        assert_eq!(receiver.recv_timeout(Duration::ZERO), Ok(7));
        drop(receiver);
        assert!(sender.send(8).is_err());
    }
}
