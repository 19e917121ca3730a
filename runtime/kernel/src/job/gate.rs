//! The gate at which a method's thread waits until its journal step is committed.
//!
//! Before a method calls other servers, it submits a *step*: a journal entry with those calls and
//! the values recorded so far. The step goes to the core (the `Host` state machine), which
//! replicates it and then opens the gate.
use std::time::Duration;

use cmsl_base::mutex::Mutex;
use cmsl_client::Gate;
use cmsl_client::world::{self, Parker};
use cmsl_protocol::Step;
use std::sync::{Arc, Condvar, OnceLock, PoisonError};

/// Sends a step to the core.
type Post = Box<dyn Fn(Step) + Send + Sync>;

/// The gate of one execution.
#[derive(Default)]
pub struct StepGate {
    state: Mutex<State>,
    changed: Condvar,
    post: OnceLock<Post>,
}

#[derive(Default)]
struct State {
    committed: bool,
    closed: bool,
    /// Under `protocol logical`, the recorded values on which the replicas have agreed, in order.
    drawn: Vec<Step>,
    /// Whether no value will be added to `drawn`.
    is_final: bool,
    /// Blocks and wakes the method's thread if it runs in the simulator.
    parker: Option<Arc<dyn Parker>>,
}

impl StepGate {
    /// Returns a gate that closes when the method needs a value beyond these.
    pub(super) fn with_only(drawn: Vec<Step>) -> Self {
        let gate = Self::default();
        gate.change(|state| (state.drawn, state.is_final) = (drawn, true));
        gate
    }

    /// Sets the callback that sends steps to the core.
    pub(super) fn post_with(&self, post: Post) {
        // This is called only once, before the method runs.
        let _ = self.post.set(post);
    }

    /// Signals that the submitted step is committed.
    pub fn open(&self) {
        self.change(|state| state.committed = true);
    }

    /// Appends the next agreed recorded value.
    pub fn push(&self, step: Step) {
        self.change(|state| state.drawn.push(step));
    }

    /// Cancels the execution and wakes its thread.
    pub fn close(&self) {
        self.change(|state| state.closed = true);
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        let parker = state.parker.clone();
        drop(state);
        self.changed.notify_all();
        if let Some(parker) = parker {
            parker.unpark();
        }
    }

    /// Sends a step to the core and blocks until `is_done` holds. Returns false if the gate is
    /// closed.
    fn submit_step(&self, step: Step, is_done: impl Fn(&State) -> bool) -> bool {
        let Some(post) = self.post.get() else {
            return false;
        };
        let parker = world::here().map(|world| world.parker());
        {
            let mut state = self.state.lock();
            state.committed = false;
            state.parker.clone_from(&parker);
        }
        post(step);
        let waits = |state: &mut State| !is_done(state) && !state.closed;
        if let Some(parker) = parker {
            while waits(&mut self.state.lock()) {
                parker.park();
            }
            return !self.state.lock().closed;
        }
        let state = self.state.lock();
        let state = self.changed.wait_while(state, waits);
        !state.unwrap_or_else(PoisonError::into_inner).closed
    }
}

impl Gate for StepGate {
    fn commit(&self, step: Step) -> bool {
        self.submit_step(step, |state| state.committed)
    }

    fn order(&self, step: Step, index: usize) {
        self.submit_step(step, |state| state.drawn.len() > index);
    }

    fn order_within(&self, step: Option<Step>, index: usize, most: Duration) {
        let parker = world::here().map(|world| world.parker());
        self.state.lock().parker.clone_from(&parker);
        if let Some((step, post)) = step.zip(self.post.get()) {
            post(step);
        }
        let waits = |state: &mut State| state.drawn.len() <= index && !state.closed;
        let is_waiting = waits(&mut self.state.lock());
        match parker {
            Some(parker) if is_waiting => parker.park_for(most),
            Some(_) => {}
            None => drop(
                self.changed
                    .wait_timeout_while(self.state.lock(), most, waits),
            ),
        }
    }

    fn drawn(&self, index: usize) -> Option<Step> {
        let mut state = self.state.lock();
        state.closed |= state.is_final && index >= state.drawn.len();
        state.drawn.get(index).cloned()
    }

    fn all_drawn(&self) -> Vec<Step> {
        self.state.lock().drawn.clone()
    }

    fn is_closed(&self) -> bool {
        self.state.lock().closed
    }
}
