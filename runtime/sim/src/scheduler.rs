//! Schedules the threads of a simulated program: `main`, and the methods that may block. Only one
//! thread runs at a time. The *director*, the thread that processes the simulation's events,
//! chooses a thread and gives it a *turn*, which lasts until that thread waits or exits.

use cmsl_base::mutex::Mutex;
use std::cell::Cell;
use std::io;
use std::sync::{Arc, Condvar, PoisonError};

/// Id of a simulated thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Actor(usize);

impl Actor {
    /// The thread that processes events and decides which other thread runs.
    pub(crate) const DIRECTOR: Actor = Actor(0);
}

thread_local! {
    static ME: Cell<Actor> = const { Cell::new(Actor::DIRECTOR) };
    static IS_ENDING: Cell<bool> = const { Cell::new(false) };
}

/// Passes control between the director and the other threads.
#[derive(Default)]
pub(crate) struct Scheduler {
    turn: Mutex<Turn>,
}

struct Turn {
    running: Actor,
    is_over: bool,
    wakeups: Vec<Arc<Condvar>>,
}

impl Default for Turn {
    fn default() -> Self {
        Self {
            running: Actor::DIRECTOR,
            is_over: false,
            wakeups: vec![Arc::default()],
        }
    }
}

impl Scheduler {
    /// Returns the id of the current thread.
    pub(crate) fn me() -> Actor {
        ME.with(Cell::get)
    }

    /// Creates a thread, which starts running when the director first gives it a turn.
    pub(crate) fn spawn_actor(
        self: &Arc<Self>,
        run: impl FnOnce() + Send + 'static,
    ) -> io::Result<Actor> {
        let mut turn = self.turn.lock();
        let actor = Actor(turn.wakeups.len());
        turn.wakeups.push(Arc::default());
        drop(turn);
        let scheduler = Arc::clone(self);
        cmsl_base::thread::spawn("simulated", move || {
            ME.with(|me| me.set(actor));
            scheduler.wait();
            run();
            scheduler.give(Actor::DIRECTOR);
        })?;
        Ok(actor)
    }

    /// Runs a thread until it waits or exits. Only the director calls this.
    pub(crate) fn run_actor(&self, actor: Actor) {
        self.give(actor);
        self.wait();
    }

    /// Yields to the director and waits for the next turn. A thread whose host has crashed never
    /// gets another turn.
    pub(crate) fn pause(&self) {
        self.give(Actor::DIRECTOR);
        self.wait();
    }

    /// Finishes the run, and unwinds all threads that are still waiting.
    pub(crate) fn end(&self) {
        let mut turn = self.turn.lock();
        turn.is_over = true;
        turn.wakeups.iter().for_each(|door| door.notify_one());
    }

    fn give(&self, to: Actor) {
        let mut turn = self.turn.lock();
        turn.running = to;
        if let Some(door) = turn.wakeups.get(to.0).map(Arc::clone) {
            // The woken thread may run at once, and would have to wait again for the lock.
            drop(turn);
            door.notify_one();
        }
    }

    fn wait(&self) {
        let me = Self::me();
        let mut turn = self.turn.lock();
        let Some(door) = turn.wakeups.get(me.0).map(Arc::clone) else {
            return;
        };
        while turn.running != me {
            // Unwind only once: a program that catches the panic and waits again must not loop
            // forever.
            if turn.is_over && !IS_ENDING.replace(true) {
                drop(turn);
                std::panic::resume_unwind(Box::new(()));
            }
            turn = door.wait(turn).unwrap_or_else(PoisonError::into_inner);
        }
    }
}
