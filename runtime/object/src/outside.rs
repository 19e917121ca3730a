//! Access to time, randomness, threads, files, connections and environment variables for Rust code
//! behind `extern`.
//!
//! A function, constructor or method receives an [`Outside`] if it declares `outside: &mut Outside`
//! as its first parameter after `self`. In production, `Outside` calls the operating system. In the
//! simulator it uses the simulated host, with virtual time and randomness derived from the run's
//! seed, so the same seed reproduces the same run. Code that calls the operating system directly
//! bypasses the simulation.
//!
//! ```
//! # use cmsl_object::outside as cmsl_runtime;
//! use cmsl_runtime::Outside;
//! use std::time::Duration;
//!
//! pub fn timed_pause(outside: &mut Outside) -> Duration {
//!     let start = outside.monotonic();
//!     outside.sleep(Duration::from_millis(1));
//!     outside.monotonic() - start
//! }
//!
//! assert!(timed_pause(&mut Outside::here()) >= Duration::from_millis(1));
//! ```

mod channel;
mod files;
mod network;

pub use channel::{Receiver, Sender};
pub use files::{FileReader, FileWriter};
pub use network::{Connection, Listener};

#[doc(inline)]
pub use cmsl_client::world::{Accept, Files, Network, Stream, WriteFile};

use cmsl_base::{thread, wall};
use cmsl_client::world::{self, Clock, World};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

/// A handle to the operating system, or to the simulated host in a simulation. It can be stored,
/// cloned, and moved to threads started by [`Outside::spawn`].
#[derive(Clone)]
pub struct Outside {
    clock: Clock,
}

impl Outside {
    /// Returns the handle for the current thread.
    #[must_use]
    pub fn here() -> Self {
        Self {
            clock: Clock::here(),
        }
    }

    /// Returns this host's wall-clock time in nanoseconds since 1970 in UTC, the representation of
    /// a CMSL `timestamp`. The clocks of different hosts can disagree.
    #[must_use]
    pub fn now(&self) -> i64 {
        match self.world() {
            Some(world) => world.now().nanos(),
            // Use a fresh clock each time: a stored one would miss adjustments of the system clock.
            None => wall::WallClock::new().now().nanos(),
        }
    }

    /// Returns a monotonic time, for measuring durations. Its origin is unspecified.
    #[must_use]
    pub fn monotonic(&self) -> Duration {
        match self.world() {
            Some(world) => world.monotonic(),
            None => world::system::monotonic(),
        }
    }

    /// Blocks the current thread for `pause`.
    pub fn sleep(&self, pause: Duration) {
        match self.world() {
            Some(world) => world.sleep(pause),
            None => std::thread::sleep(pause),
        }
    }

    /// Returns 64 random bits.
    #[must_use]
    pub fn random(&self) -> u64 {
        match self.world() {
            Some(world) => world.random_bits(),
            None => wall::random_bits(),
        }
    }

    /// Fills `bytes` with random bytes.
    pub fn random_bytes(&self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(8) {
            let bits = self.random().to_le_bytes();
            for (byte, bits) in chunk.iter_mut().zip(bits) {
                *byte = bits;
            }
        }
    }

    /// Returns an environment variable, or `None` if it is unset or not UTF-8. A simulation uses
    /// the environment of the command that started it.
    #[must_use]
    pub fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }

    /// Starts a detached thread. In a simulation, the thread stops when its host does.
    ///
    /// # Errors
    /// Fails if the thread cannot be created.
    pub fn spawn(
        &self,
        name: &str,
        run: impl FnOnce(&mut Self) + Send + 'static,
    ) -> io::Result<()> {
        match self.world() {
            Some(world) => world.spawn(Box::new(|| run(&mut Self::here()))),
            None => thread::spawn_for_others(name, || run(&mut Self::here())).map(drop),
        }
    }

    /// Creates a bounded channel with a capacity of `limit` values, or of 1 if `limit` is 0.
    /// Senders block while the channel is full.
    #[must_use]
    pub fn channel<T>(&self, limit: usize) -> (Sender<T>, Receiver<T>) {
        channel::channel(limit)
    }

    /// Returns the simulated world, or `None` in production.
    fn world(&self) -> Option<&Arc<dyn World>> {
        let Clock::World(world) = &self.clock else {
            return None;
        };
        assert!(
            world::is_simulated(),
            "this thread cannot use `Outside` in a simulation: start it with `Outside::spawn`"
        );
        Some(world)
    }
}

impl fmt::Debug for Outside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.clock {
            Clock::Wall(_) => "the operating system",
            Clock::World(_) => "a simulated host",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_advances_and_random_bits_differ() {
        let outside = Outside::here();
        let (begun, now) = (outside.monotonic(), outside.now());
        outside.sleep(Duration::from_millis(2));
        assert!(outside.monotonic() >= begun + Duration::from_millis(2));
        assert!(outside.now() > now && now > 1_700_000_000_000_000_000);
        assert_ne!(outside.random(), outside.random());
        let (mut one, mut other) = ([0; 11], [0; 11]);
        outside.random_bytes(&mut one);
        outside.random_bytes(&mut other);
        assert_ne!(one, other);
    }
}
