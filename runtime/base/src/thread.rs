//! Threads that may run the program's methods, and low-priority threads for background work.

use crate::mutex::Mutex;
use rustix::process::setpriority_process;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::thread::{Builder, JoinHandle, LocalKey};
use std::time::Instant;

/// Stack size of these threads. Only the part that is used takes memory.
pub const STACK_BYTES: usize = 16 << 20;

thread_local! {
    /// Whether the runtime depends on this thread.
    static IS_OURS: Cell<bool> = const { Cell::new(false) };
    /// Whether this thread does low-priority background work.
    static IS_LOW_PRIORITY: Cell<bool> = const { Cell::new(false) };
    /// A guard that this thread drops before it blocks on other threads or servers. See
    /// `keep_until_waiting`.
    static TURN: RefCell<Option<Box<dyn Any>>> = const { RefCell::new(None) };
    /// The host that this thread belongs to.
    static OWNER: RefCell<Option<Arc<dyn Owner>>> = const { RefCell::new(None) };
}

/// The owner of a group of threads: one of the hosts in this process.
pub trait Owner: Send + Sync {
    /// Called when one of the owner's threads panics.
    fn panicked(&self);
}

/// Sets the owner of the current thread and of the threads that it [spawns](spawn).
pub fn set_owner(owner: Arc<dyn Owner>) {
    OWNER.set(Some(owner));
}

/// Notifies the thread's owner if the guard is dropped during a panic.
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

/// Runs code whose panic must not stop the host. After a panic, the caller must discard everything
/// that `run` could have changed.
///
/// # Errors
/// Returns a description of the panic.
pub fn contain<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    let was_ours = IS_OURS.replace(false);
    let result = catch_unwind(AssertUnwindSafe(run));
    IS_OURS.set(was_ours);
    result.map_err(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        format!(
            "internal error: {}",
            text.unwrap_or("a thread panicked").replace('\n', ";")
        )
    })
}

/// Sets a thread-local value for the duration of `run`, even if that panics.
pub fn with_local<T, R>(
    key: &'static LocalKey<RefCell<Option<T>>>,
    value: T,
    run: impl FnOnce() -> R,
) -> R {
    struct Restore<T: 'static>(&'static LocalKey<RefCell<Option<T>>>, Option<T>);
    impl<T> Drop for Restore<T> {
        fn drop(&mut self) {
            self.0.set(self.1.take());
        }
    }
    let _outer = Restore(key, key.replace(Some(value)));
    run()
}

/// Holds the guard `turn` until the current thread calls `waits` or exits. The kernel's scheduler
/// gives each running method such a guard, and methods of lower priority may have to wait while it
/// is held. A method that blocks must not keep them waiting.
pub fn keep_until_waiting(turn: impl Any) {
    TURN.replace(Some(Box::new(turn)));
}

/// Drops the guard given to `keep_until_waiting`, because the current thread may be about to block.
pub fn waits() {
    drop(TURN.take());
}

/// Marks the current thread as one that the runtime cannot continue without.
pub fn mark_essential() {
    IS_OURS.set(true);
}

/// Whether a panic here must stop the host: the thread belongs to the runtime, not to Rust code behind
/// `extern`, and is not within `contain`.
#[must_use]
pub fn is_ours() -> bool {
    IS_OURS.get()
}

/// Starts a thread that the runtime depends on. It inherits the current thread's owner.
///
/// # Errors
/// Fails if the operating system cannot create a thread.
pub fn spawn<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    let owner = OWNER.with_borrow(Clone::clone);
    spawn_for_others(name, || {
        mark_essential();
        OWNER.set(owner);
        let _guard = PanicGuard;
        run()
    })
}

/// Runs `run` on a thread with [`STACK_BYTES`] of stack, and waits for it.
///
/// # Errors
/// Fails if the operating system cannot create a thread.
pub fn with_full_stack<T: Send>(name: &str, run: impl FnOnce() -> T + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let builder = Builder::new().name(name.to_owned()).stack_size(STACK_BYTES);
        let result = builder.spawn_scoped(scope, run)?.join();
        Ok(result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Starts a thread for code that is not part of the runtime.
///
/// # Errors
/// Fails if the operating system cannot create a thread.
pub fn spawn_for_others<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    Builder::new()
        .name(name.to_owned())
        .stack_size(STACK_BYTES)
        .spawn(run)
}

/// Nice value of background threads. They get about a tenth of the CPU share of other threads.
const BACKGROUND_NICE: i32 = 10;

/// Like [`spawn`], but returns the closure if the thread cannot be created.
fn try_spawn<T: Send + 'static, F: FnOnce() -> T + Send + 'static>(
    name: &str,
    prepare: fn(),
    run: F,
) -> Result<JoinHandle<T>, F> {
    let take = |slot: &Mutex<Option<F>>| {
        let run = slot.lock().take();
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
pub fn at_low_priority<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> T {
    let lower_priority = || {
        // Only on Linux does this affect the calling thread instead of the whole process. If the call
        // fails, the thread keeps its priority.
        if cfg!(target_os = "linux") {
            let _ = setpriority_process(None, BACKGROUND_NICE);
        }
        IS_LOW_PRIORITY.set(true);
    };
    match try_spawn("leisure", lower_priority, run) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
        Err(run) => run(),
    }
}

/// Whether this thread was started by `at_low_priority`.
pub fn is_low_priority() -> bool {
    IS_LOW_PRIORITY.get()
}

/// Yields the CPU if this thread was started by `at_low_priority`. Call it about every 0.1 ms:
/// Linux lets a thread finish its time slice of several milliseconds even when a thread with a
/// higher priority wakes up.
pub fn yield_if_low_priority() {
    if is_low_priority() {
        std::thread::yield_now();
    }
}

/// Paces background disk work so that it leaves half of the disk's time to other work.
#[derive(Debug)]
pub struct Steps(Instant);

impl Steps {
    /// Starts timing the first step.
    #[must_use]
    pub fn begin() -> Self {
        Self(Instant::now())
    }

    /// Finishes a step, and sleeps for as long as the step took.
    pub fn pause(&mut self) {
        std::thread::sleep(self.0.elapsed());
        self.0 = Instant::now();
    }
}
