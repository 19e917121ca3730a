//! Starts, observes and stops the processes of a test.
//!
//! - [`Process`] is a child process that is killed when it is dropped.
//! - [`Hosts`] is a cluster of such processes, with an address, a data folder and a log for each.
//! - [`browser::Browser`] drives Chromium.
//! - [`until`] waits for a condition. Tests use it instead of sleeping or measuring time.
//!
//! Every function panics on failure, which fails the calling test. This crate does not depend on
//! the compiler or the runtime, so any test crate can use it without building them again.

pub mod browser;
mod byzantine;
mod hosts;
mod process;
mod texts;

use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

pub use hosts::{Hosts, kernel_command, peer_list};
pub use process::Process;
pub use rustix::process::Signal;
pub use texts::distorted_texts;

/// The deadline that keeps a hung test from blocking the suite. A passing test stays far below it,
/// even on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Calls `poll` until it returns a value. Panics after [`TIMEOUT`], naming `what` it waited for.
#[track_caller]
pub fn until<T>(what: &str, poll: impl FnMut() -> Option<T>) -> T {
    until_within(TIMEOUT, what, poll)
}

/// Like [`until`], with another deadline.
#[track_caller]
pub fn until_within<T>(timeout: Duration, what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(Instant::now() < deadline, "waited {timeout:?} for {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Returns loopback addresses whose ports are currently unused.
///
/// The ports are below the ephemeral range, so no outgoing connection takes the port of a host
/// while that host restarts. The search starts at a port derived from the process id, which keeps
/// concurrent test processes apart.
#[must_use]
pub fn free_addresses(count: usize) -> Vec<SocketAddr> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let start = std::process::id().wrapping_mul(97);
    let candidates = std::iter::repeat_with(|| {
        let step = NEXT.fetch_add(1, Ordering::Relaxed);
        let port = 10_000 + (start.wrapping_add(step) % 20_000) as u16;
        SocketAddr::from(([127, 0, 0, 1], port))
    });
    let free = candidates.filter(|address| TcpListener::bind(address).is_ok());
    free.take(count).collect()
}
