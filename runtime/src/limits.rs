//! What one call may take of its host: memory, and time if that has a limit.
//!
//! A host without memory ends, and the next leader would try the same call and end, too. So values
//! say how much they take, on the thread that makes them. What is given back is not counted: it is
//! only a reason to look how much this process has grown since the call began. What others made
//! meanwhile is left out, up to a bound.
//!
//! A call that is over a limit ends by unwinding, because values grow in many places that cannot
//! fail, and because the program must not catch it and go on. Unwinding starts where a value is
//! made or a loop begins a round, never under a lock.

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// What one call may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallLimits {
    /// So many bytes may its process grow by it.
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
    /// It took more memory than this.
    Memory(u64),
    /// It ran for longer than this.
    Time(Duration),
    /// It changed more than these bytes can say: no command could hold it.
    Changes(usize),
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Memory(bytes) => write!(
                f,
                "took more than {} MiB of memory, the limit of one call",
                bytes >> 20
            ),
            Self::Time(time) => write!(
                f,
                "ran for more than {} s, the limit of one call",
                time.as_secs_f64()
            ),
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
/// A thread tells the others what it took in portions of so many bytes.
const PORTION_BYTES: usize = 1 << 18;
/// A call looks at its process whenever it took this part of its limit.
const LOOKS: u64 = 16;
/// So many times its limit is left out at most as what other threads took.
const OTHERS_MAX: u64 = 3;
/// Rounds of loops between two looks at the clock.
const ROUNDS: u32 = 64;

/// What values took on all threads since the process began.
static TAKEN: AtomicU64 = AtomicU64::new(0);
/// Whether calls have a limit of time here: otherwise loops need not look.
static IS_TIMED: AtomicBool = AtomicBool::new(false);

/// What one thread knows of itself and of the call that it runs.
struct Meter {
    /// What values took here since the last portion.
    fresh: Cell<usize>,
    /// What they took before that.
    taken: Cell<u64>,
    /// When `taken` reaches this, the call looks at its process.
    look_at: Cell<u64>,
    memory_bytes: Cell<u64>,
    /// Or it ends there, without a look.
    is_counted: Cell<bool>,
    /// What the first look saw.
    first: Cell<Option<Seen>>,
    /// When the time of the call is over, and how long that was.
    ends: Cell<Option<(Instant, Duration)>>,
    rounds: Cell<u32>,
}

/// A look at the process.
#[derive(Clone, Copy)]
struct Seen {
    resident_bytes: u64,
    /// What the values of other threads took so far.
    others_bytes: u64,
}

thread_local! {
    static METER: Meter = const {
        Meter {
            fresh: Cell::new(0),
            taken: Cell::new(0),
            look_at: Cell::new(u64::MAX),
            memory_bytes: Cell::new(u64::MAX),
is_counted: Cell::new(false),
            first: Cell::new(None),
            ends: Cell::new(None),
            rounds: Cell::new(0),
        }
    };
}

/// A value takes so many bytes, about. Ends the call if that is too much.
#[inline]
pub(crate) fn take(bytes: usize) {
    METER.with(|meter| {
        let fresh = meter.fresh.get().saturating_add(bytes);
        meter.fresh.set(fresh);
        if fresh >= PORTION_BYTES {
            meter.tell();
        }
    });
}

/// An object is made. Ends the call if that is too much.
pub(crate) fn take_object<T: ?Sized>(object: &T) {
    take(OBJECT_BYTES + size_of_val(object));
}

/// A loop begins a round, or a function that may call itself begins. Ends the call if its time is
/// over.
#[inline]
pub fn in_time() {
    if IS_TIMED.load(Ordering::Relaxed) {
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

/// Whether that is the end of a call that took too much, and not a panic.
pub(crate) fn exceeded(why: &(dyn Any + Send)) -> Option<Exceeded> {
    why.downcast_ref().copied()
}

/// Ends the call that runs. What is done while it unwinds has no limit.
pub(crate) fn end(why: Exceeded) -> ! {
    METER.with(Meter::end);
    resume_unwind(Box::new(why))
}

impl Meter {
    fn begin(&self, limits: CallLimits) {
        self.memory_bytes.set(limits.memory_bytes);
        self.is_counted.set(limits.is_counted);
        let looks = if limits.is_counted {
            // Portions begin with the call.
            self.tell();
            1
        } else {
            LOOKS
        };
        self.look_at
            .set(self.taken.get() + limits.memory_bytes / looks);
        self.first.set(None);
        if let Some(time) = limits.time {
            IS_TIMED.store(true, Ordering::Relaxed);
            self.ends.set(Some((Instant::now() + time, time)));
        }
    }

    /// What is made from here on is no call's.
    fn end(&self) {
        self.look_at.set(u64::MAX);
        self.ends.set(None);
    }

    #[cold]
    fn tell(&self) {
        let fresh = self.fresh.take() as u64;
        TAKEN.fetch_add(fresh, Ordering::Relaxed);
        self.taken.set(self.taken.get() + fresh);
        if self.taken.get() >= self.look_at.get() {
            self.look_at_process();
        }
    }

    fn look_at_process(&self) {
        let (limit, taken) = (self.memory_bytes.get(), self.taken.get());
        if self.is_counted.get() {
            end(Exceeded::Memory(limit));
        }
        let step = limit / LOOKS;
        self.look_at.set(taken + step);
        let Some(resident_bytes) = resident_bytes() else {
            return;
        };
        let now = Seen {
            resident_bytes,
            others_bytes: TAKEN.load(Ordering::Relaxed).saturating_sub(taken),
        };
        let Some(first) = self.first.get() else {
            self.first.set(Some(now));
            return;
        };
        if now.since(first, limit) + step > limit {
            end(Exceeded::Memory(limit));
        }
    }

    #[cold]
    fn look_at_clock(&self) {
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

impl Seen {
    /// By how much the process has grown since then without what others took.
    fn since(self, first: Seen, limit: u64) -> u64 {
        let others = self.others_bytes.saturating_sub(first.others_bytes);
        let grown = self.resident_bytes.saturating_sub(first.resident_bytes);
        grown.saturating_sub(others.min(limit.saturating_mul(OTHERS_MAX)))
    }
}

/// How much memory this process has; none if the system does not say.
fn resident_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = text.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::{List, Text};

    fn limits(memory_bytes: u64) -> CallLimits {
        CallLimits {
            memory_bytes,
            ..CallLimits::default()
        }
    }

    #[test]
    fn a_counted_call_ends_at_the_same_value_whatever_its_thread_did_before() {
        for before in [0, 5000, PORTION_BYTES - 1] {
            take(before);
            let mut made = 0;
            let outcome = within(CallLimits::EVERYWHERE, || {
                for _ in 0..1 << 21 {
                    made += 1;
                    take(1024);
                }
            });
            assert_eq!((outcome, made), (Err(Exceeded::Memory(1 << 30)), 1 << 20));
        }
    }

    #[test]
    fn a_call_that_keeps_too_much_ends_and_the_thread_goes_on() {
        let limits = limits(48 << 20);
        let outcome = within(limits, || {
            let mut all = List::new();
            loop {
                all.append(Text::from("something of a little length"));
            }
        });
        let ended: Result<(), Exceeded> = outcome;
        assert_eq!(ended, Err(Exceeded::Memory(limits.memory_bytes)));
        assert_eq!(within(limits, || 7), Ok(7));
    }

    #[test]
    fn what_a_call_gives_back_does_not_count() {
        let text = "a".repeat(1 << 20);
        let made = within(limits(48 << 20), || {
            (0..512).map(|_| Text::from(text.as_str()).len()).sum()
        });
        assert_eq!(made, Ok(512 << 20));
    }

    #[test]
    fn what_others_took_is_left_out_up_to_a_bound() {
        let seen = |resident_bytes, others_bytes| Seen {
            resident_bytes,
            others_bytes,
        };
        assert_eq!(seen(90, 0).since(seen(20, 0), 10), 70);
        assert_eq!(seen(90, 55).since(seen(20, 30), 10), 45);
        assert_eq!(seen(90, 500).since(seen(20, 30), 10), 40);
    }

    #[test]
    fn a_call_that_loops_for_ever_ends_if_time_has_a_limit() {
        let time = Duration::from_millis(5);
        let limits = CallLimits {
            time: Some(time),
            ..CallLimits::default()
        };
        let ended: Result<(), Exceeded> = within(limits, || {
            loop {
                in_time();
            }
        });
        assert_eq!(ended, Err(Exceeded::Time(time)));
    }
}
