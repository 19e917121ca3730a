//! Suspends a counted call for which its host has no memory.
//!
//! Such a call cannot be aborted, because it must have the same outcome on all replicas. It obtains
//! its memory in grants instead, each of which is a part of what the host has to spare at that moment.

use super::sleep;
use crate::output::log_line;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

/// The most that a counted call may hold. Its total of made bytes leaves out the copies that a write
/// to a shared value makes, so that alone would not bound it.
pub(super) const HELD_BYTES_MAX: usize = u32::MAX as usize;
/// The memory that a call may hold without asking.
pub(super) const FIRST_GRANT_BYTES: usize = 8 << 20;
const GRANT_BYTES_MIN: usize = 256 << 10;
/// Interval at which a suspended call asks again.
const RETRY: Duration = Duration::from_millis(250);

/// The source of a host's current figures.
pub trait SpareMemory {
    /// Returns the memory that a call may take in addition to the `held` bytes.
    fn spare_bytes(&self, held: usize) -> usize;
}

thread_local! {
    static HOST: RefCell<Option<Arc<dyn SpareMemory>>> = const { RefCell::new(None) };
}

/// Runs a counted call that obtains its grants from `host`.
pub fn with_grants<R>(host: Arc<dyn SpareMemory>, run: impl FnOnce() -> R) -> R {
    cmsl_base::thread::with_local(&HOST, host, run)
}

/// Waits until a call may grow from `held` to `wanted` bytes, and returns its new limit. An interrupt
/// aborts the call.
pub(super) fn await_grant(held: usize, wanted: usize) -> usize {
    let mut is_logged = false;
    loop {
        let spare =
            HOST.with_borrow(|host| host.as_ref().map_or(usize::MAX, |it| it.spare_bytes(held)));
        // Values take more memory than they count, and other calls may be growing too.
        let grant = spare.saturating_sub(wanted - held) / 3;
        if grant >= GRANT_BYTES_MIN && wanted <= HELD_BYTES_MAX {
            return wanted.saturating_add(grant).min(HELD_BYTES_MAX);
        }
        if !std::mem::replace(&mut is_logged, true) {
            let or = if wanted <= HELD_BYTES_MAX {
                "memory becomes free or "
            } else {
                ""
            };
            log_line(format_args!(
                "a call needs more than {} MiB of memory and is suspended; its replica is blocked until \
                 {or}the method is abandoned with `kernel abandon`",
                wanted >> 20
            ));
            cmsl_base::thread::waits();
        }
        sleep(RETRY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{CallLimits, hold, make, within};
    use std::sync::Mutex;

    impl SpareMemory for Mutex<Vec<usize>> {
        fn spare_bytes(&self, _: usize) -> usize {
            self.lock().unwrap().remove(0)
        }
    }

    #[test]
    fn suspended_call_continues_when_memory_becomes_free() {
        let host = Arc::new(Mutex::new(vec![30_usize << 20, 0, 300 << 20]));
        let method = || {
            for _ in 0..100 {
                hold(1 << 20);
                make(1 << 20);
            }
        };
        let outcome = with_grants(Arc::clone(&host) as _, || {
            within(CallLimits::DETERMINISTIC, method)
        });
        assert_eq!((outcome, host.lock().unwrap().len()), (Ok(()), 0));
    }
}
