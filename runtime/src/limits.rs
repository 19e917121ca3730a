//! What one call may take of its host: memory, and time if that has a limit.
//!
//! A host without memory ends, and the next leader would try the same call and end, too. So values
//! report their size to a meter of the current thread, and the meter keeps two counts:
//!
//! - The bytes that are *held*: `hold` adds when memory is allocated, and `release` subtracts
//!   when it is freed. The count starts at zero with each call, and other threads cannot affect it.
//! - The bytes that were *made*, which `count` adds and nothing subtracts. A call that all
//!   replicas execute is limited by these. Logged calls are executed again by later releases and
//!   must end in the same way, so no amount that is passed to `count` may ever change.
//!
//! A call that is over a limit ends by unwinding, because values grow in many places that cannot
//! fail, and because the program must not catch it and go on. Unwinding starts where a value is
//! made or a loop begins a round, never under a lock.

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

/// What one call may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallLimits {
    /// Maximum size of the values that it holds.
    pub memory_bytes: u64,
    /// So long may it run; none if that has no limit.
    pub time: Option<Duration>,
    /// The bytes are those of all values that it makes, whether or not it keeps them.
    pub is_counted: bool,
}

impl CallLimits {
    /// For a call that all replicas execute, and execute again after a restart: it must end in the
    /// same way each time, so no clock, process or setting of a host has a say.
    pub const EVERYWHERE: Self = Self {
        memory_bytes: 1 << 30,
        time: None,
        is_counted: true,
    };
}

impl Default for CallLimits {
    fn default() -> Self {
        Self {
            memory_bytes: 256 << 20,
            time: None,
            is_counted: false,
        }
    }
}

/// Why a call was ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exceeded {
    /// It made values of more than this size.
    Memory(u64),
    /// It held more memory than its limit.
    Held { bytes: usize, limit: usize },
    /// It ran for longer than this.
    Time(Duration),
    /// It changed more than these bytes can say: no command could hold it.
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

/// What an object takes beside its state variables, about.
const OBJECT_BYTES: usize = 160;
/// The bytes that were made are compared with the limit in portions of this size.
const PORTION_BYTES: usize = 1 << 18;
/// Maximum number of collections while a call allocates as much as its limit. Each of them visits
/// the whole heap.
const COLLECTIONS_PER_LIMIT_MAX: usize = 64;
/// Rounds of loops between two looks at the clock.
const ROUNDS: u32 = 64;

/// The number of raised interrupts, plus [`TIMED`] if calls have a time limit. While this is 0,
/// loops need not look any further.
static WATCHERS: AtomicUsize = AtomicUsize::new(0);
const TIMED: usize = 1 << 30;

/// The counts of one thread, and the limits of the call that it runs.
struct Meter {
    held: Cell<usize>,
    held_max: Cell<usize>,
    /// Garbage is to be collected when more bytes than this are held.
    collect_above: Cell<usize>,
    /// Bytes made since the last full portion.
    fresh: Cell<usize>,
    /// Bytes made before that.
    made: Cell<u64>,
    made_max: Cell<u64>,
    /// When the time of the call is over, and how long that was.
    ends: Cell<Option<(Instant, Duration)>>,
    rounds: Cell<u32>,
    /// The last call was stopped for its memory.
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
            rounds: Cell::new(0),
            was_exhausted: Cell::new(false),
        }
    };
}

/// Notes that memory was allocated. This never unwinds; the next new value checks the limit.
#[inline]
pub(crate) fn hold(bytes: usize) {
    METER.with(|meter| meter.held.set(meter.held.get().saturating_add(bytes)));
}

/// Notes that memory was freed. Freeing what existed before the call earns it no credit below zero.
#[inline]
pub(crate) fn release(bytes: usize) {
    METER.with(|meter| meter.held.set(meter.held.get().saturating_sub(bytes)));
}

/// Notes that `made_bytes` are made and `held_bytes` allocated, and ends the call if it is over its
/// limit.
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

/// A value of this size is about to be allocated. Ends the call if that is too much.
#[inline]
pub(crate) fn take(bytes: usize) {
    count(bytes, bytes);
}

/// An object is made. Ends the call if that is too much.
pub(crate) fn take_object<T: ?Sized>(object: &T) {
    take(OBJECT_BYTES + size_of_val(object));
}

/// An object is freed.
pub(crate) fn release_object<T: ?Sized>(object: &T) {
    release(OBJECT_BYTES + size_of_val(object));
}

/// Runs `collect` if the held bytes have grown by much since the last time, because garbage counts
/// as held until it is collected. Does nothing in a counted call.
#[inline]
pub(crate) fn relieve(collect: impl FnOnce()) {
    if METER.with(|meter| meter.held.get() > meter.collect_above.get()) {
        collect();
        METER.with(Meter::plan_collection);
    }
}

/// An element of a collection, which counts as the size of a `W` for as long as it exists. The
/// collections copy shared elements before a change, and these copies count too. It has the layout
/// of a `T`.
pub struct Held<T, W = T> {
    pub(crate) value: T,
    _weight: Weight<W>,
}

struct Weight<W>(PhantomData<fn() -> W>);

impl<T, W> Held<T, W> {
    /// A new element, for which `made_bytes` are made. Ends the call if that is too much.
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

/// A loop begins a round, or a function that may call itself begins. Ends the call if its time is
/// over, or if it is interrupted.
#[inline]
pub fn in_time() {
    if WATCHERS.load(Ordering::Relaxed) != 0 {
        METER.with(Meter::look_at_clock);
    }
}

/// Runs a call. If it takes too much, what it had is dropped.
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

/// Whether that is the end of a call that took too much, and not a panic.
pub(crate) fn exceeded(why: &(dyn Any + Send)) -> Option<Exceeded> {
    why.downcast_ref().copied()
}

/// Whether the last call on this thread was stopped for its memory. Asking resets it.
pub(crate) fn take_exhaustion() -> bool {
    METER.with(|meter| meter.was_exhausted.take())
}

/// Ends the call that runs. What is done while it unwinds has no limit.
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
        }
    }

    /// What is made from here on is no call's.
    fn end(&self) {
        self.held_max.set(usize::MAX);
        self.collect_above.set(usize::MAX);
        self.made_max.set(u64::MAX);
        self.ends.set(None);
    }

    /// The next collection is due when half of the remaining memory is used.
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
    fn look_at_clock(&self) {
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
