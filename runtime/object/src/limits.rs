//! Per-call limits on memory and, optionally, on running time.
//!
//! A host that runs out of memory is killed, and the next leader would retry the same call and be
//! killed too. Values therefore report their size to a thread-local meter, which keeps two counts:
//!
//! - *Held* bytes: `hold` adds to this count on allocation, and `release` subtracts on
//!   deallocation. It starts at zero for each call, and other threads cannot affect it.
//! - *Made* bytes: the nominal size of all values that the call has created, which `make` increases
//!   and nothing decreases. This count limits a *counted* call, meaning one that all replicas
//!   execute. It must be the same on every replica and in every later release, so it never depends
//!   on how a value is represented or on when it is freed.
//!
//! Release 0.2.0 also counted some operations that create no value, such as overwriting an element.
//! A *legacy* call, which is replayed from a log of that release, counts them again in order to have
//! its original outcome. Release 0.3.0 copied the slices of lists and the ranges of maps, and so does a
//! counted call from before cluster version 4.
//!
//! A call that exceeds a limit is aborted by unwinding, because values grow in many places that
//! cannot return an error, and because the program must not catch the failure and continue.
//! Unwinding starts only where a value is created or a loop iteration begins, never under a lock.

mod interrupt;
mod shortage;
mod suspension;

pub use interrupt::Interrupt;
pub use interrupt::{ABANDONED, is_interrupted, sleep};
pub use shortage::Shortage;
pub use suspension::{SpareMemory, with_grants};

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The resource limits of one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallLimits {
    /// Maximum total size of the call's values.
    pub memory_bytes: u64,
    /// Maximum running time, or `None` for no limit.
    pub time: Option<Duration>,
    /// Whether `memory_bytes` limits all values that the call creates, including those already
    /// freed.
    pub is_counted: bool,
    /// Whether a `sleep` that would exceed `time` aborts the call at once.
    pub limits_sleep: bool,
}

impl CallLimits {
    /// The limits for a call that all replicas execute, and replay after a restart. Its outcome
    /// must be the same every time, so the limits depend on no clock, process or host setting.
    pub const DETERMINISTIC: Self = Self {
        memory_bytes: 1 << 30,
        time: None,
        is_counted: true,
        limits_sleep: false,
    };

    /// The limits for an attempt of an atomic function that runs for a Rust or HTTP caller.
    pub const OF_FUNCTIONS: Self = Self {
        memory_bytes: 256 << 20,
        time: Some(Duration::from_secs(15)),
        is_counted: false,
        limits_sleep: false,
    };
}

impl Default for CallLimits {
    fn default() -> Self {
        Self {
            memory_bytes: 256 << 20,
            time: None,
            is_counted: false,
            limits_sleep: false,
        }
    }
}

/// The reason why a call was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exceeded {
    /// It allocated more than this many bytes in total.
    Memory(u64),
    /// It held more memory than its limit.
    Held { bytes: usize, limit: usize },
    /// It ran for longer than this.
    Time(Duration),
    /// Its delta exceeded this many bytes, and cannot fit into a command.
    Changes(usize),
    /// Its [`Interrupt`] was raised.
    Interrupted,
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Memory(bytes) => write!(
                f,
                "took more than {} MiB of memory, the limit of one call",
                bytes >> 20
            ),
            Self::Held { bytes, limit } => write!(
                f,
                "{}: it needed {bytes} bytes when it was stopped",
                Self::Memory(*limit as u64)
            ),
            Self::Time(time) => write!(
                f,
                "ran for more than {} s, the limit of one call",
                time.as_secs_f64()
            ),
            Self::Interrupted => f.write_str("was interrupted"),
            Self::Changes(bytes) => write!(
                f,
                "changed more than {} MiB, the limit of one command",
                bytes >> 20
            ),
        }
    }
}

/// Granularity with which the total of allocated bytes is checked against the limit.
const PORTION_BYTES: usize = 1 << 18;
/// Number of loop iterations between two reads of the clock.
const ROUNDS: u32 = 64;

/// The number of raised interrupts, plus [`TIMED`] if calls have a time limit. While this is 0,
/// loops skip all further checks.
static WATCHERS: AtomicUsize = AtomicUsize::new(0);
const TIMED: usize = 1 << 30;

/// The counters of one thread, and the limits of the call that it is running.
struct Meter {
    held: Cell<usize>,
    held_max: Cell<usize>,
    /// The sum of all additions to `held`.
    allocated: Cell<u64>,
    is_legacy: Cell<bool>,
    copies_parts: Cell<bool>,
    has_old_results: Cell<bool>,
    /// Bytes allocated since the last check.
    fresh: Cell<usize>,
    /// Bytes allocated up to the last check.
    made: Cell<u64>,
    made_max: Cell<u64>,
    /// The call's deadline and its time limit.
    ends: Cell<Option<(Instant, Duration)>>,
    /// The time for which the call may still sleep, and its time limit.
    sleep_left: Cell<Option<(Duration, Duration)>>,
    rounds: Cell<u32>,
    /// Whether the last call was aborted for exceeding its memory limit.
    was_exhausted: Cell<bool>,
}

thread_local! {
    static METER: Meter = const {
        Meter {
            held: Cell::new(0),
            held_max: Cell::new(usize::MAX),
            allocated: Cell::new(0),
            is_legacy: Cell::new(false),
            copies_parts: Cell::new(false),
            has_old_results: Cell::new(false),
            fresh: Cell::new(0),
            made: Cell::new(0),
            made_max: Cell::new(u64::MAX),
            ends: Cell::new(None),
            sleep_left: Cell::new(None),
            rounds: Cell::new(0),
            was_exhausted: Cell::new(false),
        }
    };
}

/// Records an allocation. This never unwinds: the limit is checked when the next value is created.
#[inline]
pub(crate) fn hold(bytes: usize) {
    METER.with(|meter| {
        meter.held.set(meter.held.get().wrapping_add(bytes));
        let allocated = meter.allocated.get().wrapping_add(bytes as u64);
        meter.allocated.set(allocated);
    });
}

/// Records a deallocation. The count stops at zero, so freeing older values cannot build up credit.
#[inline]
pub(crate) fn release(bytes: usize) {
    METER.with(|meter| meter.held.set(meter.held.get().saturating_sub(bytes)));
}

/// Records the creation of a value of this nominal size. Aborts the call if it exceeds a limit.
#[inline]
pub(crate) fn make(bytes: usize) {
    let is_due = METER.with(|meter| {
        let fresh = meter.fresh.get().wrapping_add(bytes);
        meter.fresh.set(fresh);
        fresh >= PORTION_BYTES || meter.held.get() > meter.held_max.get()
    });
    if is_due {
        check();
    }
}

/// Aborts the call if it exceeds a limit, or would do so after allocating this much more.
pub(crate) fn reserve(bytes: usize) {
    let (held, limit) = METER.with(|meter| (meter.held.get(), meter.held_max.get()));
    let bytes = held.saturating_add(bytes);
    if bytes > limit {
        hold_too_much(bytes, limit);
    }
}

/// Aborts a call that holds too much. A counted call waits for more memory instead.
#[cold]
fn hold_too_much(bytes: usize, limit: usize) {
    METER.with(|meter| match meter.is_counted() {
        true => meter
            .held_max
            .set(suspension::await_grant(meter.held.get(), bytes)),
        false => end(Exceeded::Held { bytes, limit }),
    });
}

#[cold]
fn check() {
    METER.with(Meter::check);
}

/// Declares that the running call is replayed from a log of release 0.2.0.
pub(crate) fn count_as_legacy() {
    METER.with(|meter| meter.is_legacy.set(true));
}

#[inline]
pub(crate) fn is_legacy() -> bool {
    METER.with(|meter| meter.is_legacy.get())
}

/// Declares that the running call must have the count and the delta that it has in release 0.3.0.
pub(crate) fn copy_parts() {
    METER.with(|meter| meter.copies_parts.set(true));
}

/// Whether slices and ranges must be copies.
pub(crate) fn copies_parts() -> bool {
    METER.with(|meter| meter.copies_parts.get())
}

/// Declares that the running call must compute what release 0.3.0 computes, even where that is wrong.
pub(crate) fn keep_old_results() {
    METER.with(|meter| meter.has_old_results.set(true));
}

pub(crate) fn has_old_results() -> bool {
    METER.with(|meter| meter.has_old_results.get())
}

/// Like [`make`] for `count` values, which only a legacy call counts.
#[inline]
pub(crate) fn make_if_legacy(count: usize, bytes: usize) {
    #[cold]
    fn make_each(count: usize, bytes: usize) {
        (0..count).for_each(|_| make(bytes));
    }
    if is_legacy() {
        make_each(count, bytes);
    }
}

/// Like [`make`] in a legacy call. Any other call only checks its limits.
#[inline]
pub(crate) fn make_or_check(bytes: usize) {
    make(if is_legacy() { bytes } else { 0 });
}

/// Returns the bytes that this thread has allocated for values so far, including freed ones.
#[inline]
pub(crate) fn allocated() -> u64 {
    METER.with(|meter| meter.allocated.get())
}

/// Returns the number of bytes that the call may still hold, and its limit.
pub(crate) fn room() -> (usize, usize) {
    METER.with(|meter| {
        let limit = match meter.is_counted() {
            true => suspension::HELD_BYTES_MAX,
            false => meter.held_max.get(),
        };
        (limit.saturating_sub(meter.held.get()), limit)
    })
}

/// Aborts the call if it has timed out or was interrupted. Called at the start of each loop
/// iteration and of each function that may be recursive.
#[inline]
pub fn in_time() {
    if WATCHERS.load(Ordering::Relaxed) != 0 && is_overdue() {
        end_overdue();
    }
}

/// A function with this calling convention cannot unwind, so a loop can keep its floating-point
/// variables in registers.
#[cold]
extern "C" fn is_overdue() -> bool {
    is_interrupted() || METER.with(Meter::is_overdue)
}

#[cold]
fn end_overdue() -> ! {
    end(match METER.with(|meter| meter.ends.get()) {
        Some((ends, time)) if !is_interrupted() && Instant::now() >= ends => Exceeded::Time(time),
        _ => Exceeded::Interrupted,
    })
}

/// Aborts the call if it may not sleep for this long.
pub(crate) fn before_sleep(pause: Duration) {
    if let Some((left, time)) = METER.with(|meter| meter.sleep_left.get()) {
        let left = left
            .checked_sub(pause)
            .unwrap_or_else(|| end(Exceeded::Time(time)));
        METER.with(|meter| meter.sleep_left.set(Some((left, time))));
    }
}

/// Runs a call under `limits`. If it exceeds them, it is unwound and its values are dropped.
pub(crate) fn within<R>(limits: CallLimits, run: impl FnOnce() -> R) -> Result<R, Exceeded> {
    METER.with(|meter| meter.begin(limits));
    let outcome = catch_unwind(AssertUnwindSafe(run));
    METER.with(Meter::end);
    outcome.or_else(|why| match exceeded(&*why) {
        Some(exceeded) => Err(exceeded),
        None => resume_unwind(why),
    })
}

/// Runs work of the runtime that creates temporary values, and must not abort the running call or
/// count towards its total.
pub(crate) fn unmetered<R>(run: impl FnOnce() -> R) -> R {
    METER.with(|meter| {
        let (fresh, made) = (meter.fresh.get(), meter.made.get());
        let held_max = meter.held_max.replace(usize::MAX);
        let made_max = meter.made_max.replace(u64::MAX);
        let result = run();
        meter.fresh.set(fresh);
        meter.made.set(made);
        meter.held_max.set(held_max);
        meter.made_max.set(made_max);
        result
    })
}

/// Returns the exceeded limit if this unwind payload comes from an aborted call, or `None` for a
/// real panic.
pub(crate) fn exceeded(why: &(dyn Any + Send)) -> Option<Exceeded> {
    why.downcast_ref().copied()
}

/// Returns whether the last call on this thread exceeded its memory limit, and clears that flag.
pub fn take_exhaustion() -> bool {
    METER.with(|meter| meter.was_exhausted.take())
}

/// Aborts the running call. No limits apply during the unwinding.
pub(crate) fn end(why: Exceeded) -> ! {
    let is_memory = matches!(why, Exceeded::Memory(_) | Exceeded::Held { .. });
    METER.with(|meter| meter.was_exhausted.set(is_memory));
    METER.with(Meter::end);
    resume_unwind(Box::new(why))
}

impl Meter {
    fn is_counted(&self) -> bool {
        self.made_max.get() != u64::MAX
    }

    fn begin(&self, limits: CallLimits) {
        self.was_exhausted.set(false);
        self.held.set(0);
        self.fresh.set(0);
        self.made.set(0);
        if limits.is_counted {
            self.made_max.set(limits.memory_bytes);
            self.held_max.set(suspension::FIRST_GRANT_BYTES);
        } else {
            let bytes = usize::try_from(limits.memory_bytes);
            self.held_max.set(bytes.unwrap_or(usize::MAX));
        }
        if let Some(time) = limits.time {
            WATCHERS.fetch_or(TIMED, Ordering::Relaxed);
            self.ends.set(Some((Instant::now() + time, time)));
            self.sleep_left
                .set(limits.limits_sleep.then_some((time, time)));
        }
    }

    /// Removes the limits, so that later allocations cannot abort anything.
    fn end(&self) {
        self.held_max.set(usize::MAX);
        self.is_legacy.set(false);
        self.copies_parts.set(false);
        self.has_old_results.set(false);
        self.made_max.set(u64::MAX);
        self.ends.set(None);
        self.sleep_left.set(None);
    }

    fn check(&self) {
        let (bytes, limit) = (self.held.get(), self.held_max.get());
        if bytes > limit {
            hold_too_much(bytes, limit);
        }
        // Grants differ between hosts, so they must not shift the points at which the total is checked.
        if self.fresh.get() < PORTION_BYTES {
            return;
        }
        let made = self.made.get().saturating_add(self.fresh.take() as u64);
        self.made.set(made);
        if made >= self.made_max.get() {
            end(Exceeded::Memory(self.made_max.get()));
        }
    }

    fn is_overdue(&self) -> bool {
        let Some((ends, _)) = self.ends.get() else {
            return false;
        };
        let rounds = self.rounds.get();
        self.rounds.set((rounds + 1) % ROUNDS);
        rounds == 0 && Instant::now() >= ends
    }
}

#[cfg(test)]
mod tests;
