//! Starting threads on which the program's methods may run.

use rustix::process::setpriority_process;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::io;
use std::sync::Arc;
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

/// Does what nobody waits for on another thread, which lets those go first for which somebody does.
/// The thread that waits here can take a lock afterwards: that one would hold it for too long.
///
/// # Errors
/// If the system gives no thread.
pub fn at_leisure<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let thread = spawn("leisure", move || {
        // To the system, the process without a number is the calling thread. If that is refused,
        // it goes on as before.
        let _ = setpriority_process(None, LESS);
        IS_AT_LEISURE.set(true);
        run()
    })?;
    thread
        .join()
        .map_err(|_| io::Error::other("it has panicked"))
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
