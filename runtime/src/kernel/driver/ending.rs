//! How a kernel ends: with its process, or by itself where it is a part of another program.

use super::process::FAILED;
use crate::thread::Owner;
use std::sync::OnceLock;
use std::thread::Thread;

/// Whether a kernel has ended, and why. From then on it handles no event and sends nothing.
pub(super) struct Ending {
    /// The thread that clears up behind it; none if the process ends instead.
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

    /// Of a kernel whose failure unparks this thread.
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

    /// The kernel cannot go on.
    pub(super) fn fail(&self, why: &str) {
        let Some(supervisor) = &self.supervisor else {
            super::logger::flush();
            std::process::exit(FAILED);
        };
        // The first reason counts.
        let _ = self.outcome.set(Err(why.to_owned()));
        supervisor.unpark();
    }

    /// The kernel ends now, unless it has failed before.
    pub(super) fn end(&self) -> Result<(), String> {
        self.outcome.get_or_init(|| Ok(())).clone()
    }
}

impl Owner for Ending {
    fn panicked(&self) {
        self.fail("one of its threads panicked, which is a bug in CMSL: start the host again");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thread;
    use std::sync::Arc;

    #[test]
    fn a_panic_ends_the_kernel_whose_thread_it_was() {
        let ending = Arc::new(Ending::supervised_here());
        thread::work_for(Arc::clone(&ending) as _);
        let foreign = thread::spawn_for_others("extern", || panic!("on purpose"));
        assert!(foreign.unwrap().join().is_err() && !ending.is_over());
        let own = thread::spawn("commit", || panic!("on purpose"));
        assert!(own.unwrap().join().is_err());
        assert!(ending.end().unwrap_err().contains("panicked"));
    }
}
