//! Kernel termination. A standalone kernel exits its process, and an embedded kernel wakes its
//! supervisor thread.

use super::process::FAILED;
use cmsl_base::thread::Owner;
use std::sync::OnceLock;
use std::thread::Thread;

/// Records whether a kernel has stopped, and why. A stopped kernel handles no events and sends
/// nothing.
pub(super) struct Ending {
    /// The thread that cleans up after the kernel, or `None` if the process exits instead.
    supervisor: Option<Thread>,
    outcome: OnceLock<Result<(), String>>,
}

impl Ending {
    pub(super) fn of_process() -> Self {
        Self {
            supervisor: None,
            outcome: OnceLock::new(),
        }
    }

    /// Creates the state for an embedded kernel. A failure unparks the current thread.
    pub(super) fn supervised_here() -> Self {
        Self {
            supervisor: Some(std::thread::current()),
            outcome: OnceLock::new(),
        }
    }

    pub(super) fn is_embedded(&self) -> bool {
        self.supervisor.is_some()
    }

    pub(super) fn is_over(&self) -> bool {
        self.outcome.get().is_some()
    }

    /// Stops the kernel with an error.
    pub(super) fn fail(&self, why: &str) {
        let Some(supervisor) = &self.supervisor else {
            super::logger::flush();
            std::process::exit(FAILED);
        };
        // Keep the first error.
        let _ = self.outcome.set(Err(why.to_owned()));
        supervisor.unpark();
    }

    /// Marks the kernel as stopped. Returns the error if it had already failed.
    pub(super) fn end(&self) -> Result<(), String> {
        self.outcome.get_or_init(|| Ok(())).clone()
    }
}

impl Owner for Ending {
    fn panicked(&self) {
        self.fail("a thread of the kernel panicked, which is a bug in CMSL; restart the host");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::thread;
    use std::sync::Arc;

    #[test]
    fn panic_stops_only_the_kernel_that_owns_the_thread() {
        let ending = Arc::new(Ending::supervised_here());
        thread::set_owner(Arc::clone(&ending) as _);
        let foreign = thread::spawn_for_others("extern", || panic!("on purpose"));
        assert!(foreign.unwrap().join().is_err() && !ending.is_over());
        let own = thread::spawn("commit", || panic!("on purpose"));
        assert!(own.unwrap().join().is_err());
        assert!(ending.end().unwrap_err().contains("panicked"));
    }
}
