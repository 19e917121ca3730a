//! Starting threads on which the program's methods may run.

use rustix::process::setpriority_process;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::io;
use std::panic::resume_unwind;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::Instant;

/// The stack of such a thread; only what is used of it takes memory.
pub const STACK_BYTES: usize = 16 << 20;

thread_local! {
    /// Whether the runtime needs this thread.
    static IS_OURS: Cell<bool> = const { Cell::new(false) };
    /// Whether nobody waits for this thread.
    static IS_AT_LEISURE: Cell<bool> = const { Cell::new(false) };
    /// What this thread gives back when it waits for others.
    static TURN: RefCell<Option<Box<dyn Any>>> = const { RefCell::new(None) };
    /// Whom this thread works for.
    static OWNER: RefCell<Option<Arc<dyn Owner>>> = const { RefCell::new(None) };
}

/// Whom threads work for: one of the hosts in this process.
pub trait Owner: Send + Sync {
    /// One of them panicked.
    fn panicked(&self);
}

/// This thread, and those that it [starts](spawn), work for that owner.
pub fn work_for(owner: Arc<dyn Owner>) {
    OWNER.set(Some(owner));
}

/// Tells the owner of the thread if a panic drops it.
pub struct PanicGuard;

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Some(owner) = OWNER.with_borrow(Clone::clone)
        {
            owner.panicked();
        }
    }
}

/// This thread keeps something until it waits for others, or ends what it does.
pub fn keep_until_waiting(turn: impl Any) {
    TURN.replace(Some(Box::new(turn)));
}

/// This thread may wait for others now.
pub fn waits() {
    drop(TURN.take());
}

/// The runtime cannot go on without this thread.
pub fn is_needed() {
    IS_OURS.set(true);
}

/// Whether the runtime started this thread for itself, and not Rust code behind `extern`.
#[must_use]
pub fn is_ours() -> bool {
    IS_OURS.get()
}

/// Starts a thread that the runtime needs.
///
/// # Errors
/// If the system gives none.
pub fn spawn<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    let owner = OWNER.with_borrow(Clone::clone);
    spawn_for_others(name, || {
        is_needed();
        OWNER.set(owner);
        let _guard = PanicGuard;
        run()
    })
}

/// Starts a thread for code that is not the runtime's.
///
/// # Errors
/// If the system gives none.
pub fn spawn_for_others<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    Builder::new()
        .name(name.to_owned())
        .stack_size(STACK_BYTES)
        .spawn(run)
}

/// How much less than others a thread gets of the processors that nobody waits for: a tenth.
const LESS: i32 = 10;

/// Starts a thread like [`spawn`], but returns the work if the system has no thread for it.
fn try_spawn<T: Send + 'static, F: FnOnce() -> T + Send + 'static>(
    name: &str,
    prepare: fn(),
    run: F,
) -> Result<JoinHandle<T>, F> {
    let take = |slot: &Mutex<Option<F>>| {
        let run = slot.lock().unwrap_or_else(PoisonError::into_inner).take();
        run.expect("either the new thread or this one takes the work")
    };
    let slot = Arc::new(Mutex::new(Some(run)));
    let shared = Arc::clone(&slot);
    let started = spawn(name, move || {
        prepare();
        take(&shared)()
    });
    started.map_err(|_| take(&slot))
}

/// Does the work on a new thread, or on this one if the system has no more threads.
pub fn spawn_or_run(name: &str, run: impl FnOnce() + Send + 'static) {
    if let Err(run) = try_spawn(name, || (), run) {
        run();
    }
}

/// Does background work on a thread of low priority, and waits for it. The calling thread keeps its
/// priority, so it can take a lock afterwards. If the system has no more threads, the calling
/// thread does the work.
pub fn at_leisure<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> T {
    let lower_priority = || {
        // To the system, the process without a number is the calling thread. If that is refused,
        // it goes on as before.
        let _ = setpriority_process(None, LESS);
        IS_AT_LEISURE.set(true);
    };
    match try_spawn("leisure", lower_priority, run) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
        Err(run) => run(),
    }
}

/// Lets others go first, if this thread is [at leisure](at_leisure): to be called every tenth of a
/// millisecond. Linux lets a thread finish its turn, of some milliseconds, also when one with a
/// higher priority wakes up.
pub fn let_others_go_first() {
    if IS_AT_LEISURE.get() {
        std::thread::yield_now();
    }
}

/// Work in steps that leaves half of the disk's time to others.
#[derive(Debug)]
pub struct Steps(Instant);

impl Steps {
    /// The first step begins.
    #[must_use]
    pub fn begin() -> Self {
        Self(Instant::now())
    }

    /// A step is done: pauses for as long as it took.
    pub fn pause(&mut self) {
        std::thread::sleep(self.0.elapsed());
        self.0 = Instant::now();
    }
}
