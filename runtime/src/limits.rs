//! Per-call limits on memory and, optionally, on running time.
//!
//! A host that runs out of memory is killed, and the next leader would retry the same call and be
//! killed too. Values therefore report their size to a thread-local meter, which keeps two counts:
//!
//! - *Held* bytes: `hold` adds to this count on allocation, and `release` subtracts on
//!   deallocation. It starts at zero for each call, and other threads cannot affect it.
//! - *Made* bytes: the total allocated, which `count` increases and nothing decreases. This count
//!   limits a *counted* call, meaning one that all replicas execute. Later releases replay logged
//!   calls and must get the same outcome, so the amounts passed to `count` must never change.
//!
//! A call that exceeds a limit is aborted by unwinding, because values grow in many places that
//! cannot return an error, and because the program must not catch the failure and continue.
//! Unwinding starts only where a value is created or a loop iteration begins, never under a lock.

mod interrupt;

pub use interrupt::Interrupt;
pub(crate) use interrupt::sleep;

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::marker::PhantomData;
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

/// Approximate memory overhead of an object, in addition to its attributes.
const OBJECT_BYTES: usize = 160;
/// Granularity with which the total of allocated bytes is checked against the limit.
const PORTION_BYTES: usize = 1 << 18;
/// Limits the frequency of garbage collections, each of which visits the whole heap. Between two
/// collections, a call's held bytes must grow by at least its memory limit divided by this number.
const COLLECTIONS_PER_LIMIT_MAX: usize = 64;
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
    /// Garbage collection is due when `held` exceeds this.
    collect_above: Cell<usize>,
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
            collect_above: Cell::new(usize::MAX),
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
    METER.with(|meter| meter.held.set(meter.held.get().saturating_add(bytes)));
}

/// Records a deallocation. The count stops at zero, so freeing older values cannot build up credit.
#[inline]
pub(crate) fn release(bytes: usize) {
    METER.with(|meter| meter.held.set(meter.held.get().saturating_sub(bytes)));
}

/// Adds to both counts, and aborts the call if it exceeds its limit.
#[inline(always)]
fn count(made_bytes: usize, held_bytes: usize) {
    let is_due = METER.with(|meter| {
        let fresh = meter.fresh.get().saturating_add(made_bytes);
        let held = meter.held.get().saturating_add(held_bytes);
        meter.fresh.set(fresh);
        meter.held.set(held);
        fresh >= PORTION_BYTES || held > meter.held_max.get()
    });
    if is_due {
        check();
    }
}

#[cold]
fn check() {
    METER.with(Meter::check);
}

/// Accounts for a value that is about to be allocated. Aborts the call if it exceeds its limit.
#[inline]
pub(crate) fn take(bytes: usize) {
    count(bytes, bytes);
}

/// Accounts for a new object. Aborts the call if it exceeds its limit.
pub(crate) fn take_object<T: ?Sized>(object: &T) {
    take(OBJECT_BYTES + size_of_val(object));
}

/// Accounts for a freed object.
pub(crate) fn release_object<T: ?Sized>(object: &T) {
    release(OBJECT_BYTES + size_of_val(object));
}

/// Runs `collect` if the held bytes have grown substantially since the last collection, because
/// garbage counts as held until it is collected. Does nothing in a counted call, whose limit
/// applies to the total allocated.
#[inline]
pub(crate) fn collect_under_pressure(collect: impl FnOnce()) {
    if METER.with(|meter| meter.held.get() > meter.collect_above.get()) {
        collect();
        METER.with(Meter::plan_collection);
    }
}

/// Wraps a collection element of type `T`, and has the same layout. While it exists, the size of
/// the type `W` is added to the held bytes. `W` can be larger than `T` to cover the collection's
/// overhead per element. Collections clone shared elements before an edit, and those clones are
/// counted too.
pub struct Held<T, W = T> {
    pub(crate) value: T,
    _weight: Weight<W>,
}

struct Weight<W>(PhantomData<fn() -> W>);

impl<T, W> Held<T, W> {
    /// Wraps a new element, and adds `made_bytes` to the total allocated. Aborts the call if it
    /// exceeds its limit.
    #[inline]
    pub(crate) fn new(value: T, made_bytes: usize) -> Self {
        count(made_bytes, size_of::<W>());
        Self {
            value,
            _weight: Weight(PhantomData),
        }
    }
}

impl<T: Clone, W> Clone for Held<T, W> {
    #[inline]
    fn clone(&self) -> Self {
        hold(size_of::<W>());
        Self {
            value: self.value.clone(),
            _weight: Weight(PhantomData),
        }
    }
}

impl<T: PartialEq, W> PartialEq for Held<T, W> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<T: fmt::Debug, W> fmt::Debug for Held<T, W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<W> Drop for Weight<W> {
    #[inline]
    fn drop(&mut self) {
        release(size_of::<W>());
    }
}

/// Aborts the call if it has timed out or was interrupted. Called at the start of each loop
/// iteration and of each function that may be recursive.
#[inline]
pub fn in_time() {
    if WATCHERS.load(Ordering::Relaxed) != 0 {
        METER.with(Meter::check_deadline);
    }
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

/// Runs a check whose temporary values must not count against the running call.
pub(crate) fn unmetered<R>(run: impl FnOnce() -> R) -> R {
    METER.with(|meter| {
        let (held, fresh, made) = (meter.held.get(), meter.fresh.get(), meter.made.get());
        let held_max = meter.held_max.replace(usize::MAX);
        let made_max = meter.made_max.replace(u64::MAX);
        let result = run();
        meter.held.set(held);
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
pub(crate) fn take_exhaustion() -> bool {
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
    fn begin(&self, limits: CallLimits) {
        self.was_exhausted.set(false);
        self.held.set(0);
        self.fresh.set(0);
        self.made.set(0);
        if limits.is_counted {
            self.made_max.set(limits.memory_bytes);
        } else {
            let bytes = usize::try_from(limits.memory_bytes);
            self.held_max.set(bytes.unwrap_or(usize::MAX));
            self.plan_collection();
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
        self.collect_above.set(usize::MAX);
        self.made_max.set(u64::MAX);
        self.ends.set(None);
        self.sleep_left.set(None);
    }

    /// Schedules the next collection for when half of the remaining memory is used.
    fn plan_collection(&self) {
        let (held, limit) = (self.held.get(), self.held_max.get());
        let step = (limit.saturating_sub(held) / 2).max(limit / COLLECTIONS_PER_LIMIT_MAX);
        self.collect_above.set(held.saturating_add(step));
    }

    fn check(&self) {
        let (bytes, limit) = (self.held.get(), self.held_max.get());
        if bytes > limit {
            end(Exceeded::Held { bytes, limit });
        }
        let made = self.made.get().saturating_add(self.fresh.take() as u64);
        self.made.set(made);
        if made >= self.made_max.get() {
            end(Exceeded::Memory(self.made_max.get()));
        }
    }

    #[cold]
    fn check_deadline(&self) {
        interrupt::check();
        let Some((ends, time)) = self.ends.get() else {
            return;
        };
        let rounds = self.rounds.get();
        self.rounds.set((rounds + 1) % ROUNDS);
        if rounds == 0 && Instant::now() >= ends {
            end(Exceeded::Time(time));
        }
    }
}

#[cfg(test)]
mod tests;
