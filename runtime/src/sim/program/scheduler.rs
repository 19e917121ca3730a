//! The threads of a simulated program: main, and the methods that may wait. One runs at a time, and
//! only the director says which.

use std::cell::Cell;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// Names a thread of the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Actor(usize);

impl Actor {
    /// The thread that decides who runs; it performs the events.
    pub(super) const DIRECTOR: Actor = Actor(0);
}

thread_local! {
    static ME: Cell<Actor> = const { Cell::new(Actor::DIRECTOR) };
    static IS_ENDING: Cell<bool> = const { Cell::new(false) };
}

/// Whose turn it is.
#[derive(Default)]
pub(super) struct Scheduler {
    turn: Mutex<Turn>,
}

struct Turn {
    running: Actor,
    is_over: bool,
    doors: Vec<Arc<Condvar>>,
}

impl Default for Turn {
    fn default() -> Self {
        Self {
            running: Actor::DIRECTOR,
            is_over: false,
            doors: vec![Arc::default()],
        }
    }
}

impl Scheduler {
    /// The thread that runs.
    pub(super) fn me() -> Actor {
        ME.with(Cell::get)
    }

    fn turn(&self) -> MutexGuard<'_, Turn> {
        // No code that can panic runs under the lock.
        self.turn.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes a thread, which begins when the director first gives it a turn.
    pub(super) fn hire(self: &Arc<Self>, run: impl FnOnce() + Send + 'static) -> io::Result<Actor> {
        let mut turn = self.turn();
        let actor = Actor(turn.doors.len());
        turn.doors.push(Arc::default());
        drop(turn);
        let scheduler = Arc::clone(self);
        crate::thread::spawn("simulated", move || {
            ME.with(|me| me.set(actor));
            scheduler.wait();
            run();
            scheduler.give(Actor::DIRECTOR);
        })?;
        Ok(actor)
    }

    /// Lets a thread run until it waits or ends; for the director.
    pub(super) fn let_run(&self, actor: Actor) {
        self.give(actor);
        self.wait();
    }

    /// Waits for the next turn; for the others. It never comes for a thread whose host is gone.
    pub(super) fn pause(&self) {
        self.give(Actor::DIRECTOR);
        self.wait();
    }

    /// The run is over: the threads that still wait unwind.
    pub(super) fn end(&self) {
        let mut turn = self.turn();
        turn.is_over = true;
        turn.doors.iter().for_each(|door| door.notify_one());
    }

    fn give(&self, to: Actor) {
        let mut turn = self.turn();
        turn.running = to;
        if let Some(door) = turn.doors.get(to.0) {
            door.notify_one();
        }
    }

    fn wait(&self) {
        let me = Self::me();
        let mut turn = self.turn();
        let Some(door) = turn.doors.get(me.0).map(Arc::clone) else {
            return;
        };
        while turn.running != me {
            // Once: a program that catches it and waits again must not go round for ever.
            if turn.is_over && !IS_ENDING.replace(true) {
                drop(turn);
                std::panic::resume_unwind(Box::new(()));
            }
            turn = door.wait(turn).unwrap_or_else(PoisonError::into_inner);
        }
    }
}
