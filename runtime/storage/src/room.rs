//! Waiting for space on a full disk.
//!
//! A storage error stops the host, but a full disk must not. So an operation that fails for lack of
//! space or quota is retried until it succeeds. A sync is never retried, because the operating
//! system may have dropped the data after a failed one.

use std::fs::File;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

/// Pause between attempts.
const RETRY: Duration = Duration::from_millis(50);
/// A lack of inodes ends when their number exceeds the reserve by 1/`MARGIN` of it.
const MARGIN: u64 = 8;

/// Tracks the operations of one data folder that are waiting for disk space.
#[derive(Debug, Default)]
pub struct Room {
    may_wait: AtomicBool,
    waiting: AtomicUsize,
    lacks_inodes: AtomicBool,
}

/// Whether an operation failed for lack of space or quota.
pub(crate) fn is_out_of_space(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

impl Room {
    /// Makes operations wait for space from now on. Before this call a full disk is an error, so
    /// that a host that cannot even start reports the problem.
    pub fn begin_waiting(&self) {
        self.may_wait.store(true, Ordering::Relaxed);
    }

    /// Makes waiting operations fail. Called when the host shuts down.
    pub fn end_waiting(&self) {
        self.may_wait.store(false, Ordering::Relaxed);
    }

    /// Whether an operation is waiting at this moment.
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    /// Records the number of free inodes. Returns whether it has just fallen below the reserve.
    pub fn count_inodes(&self, free: u64, reserve: u64) -> bool {
        if free >= reserve + reserve / MARGIN {
            self.lacks_inodes.store(false, Ordering::Relaxed);
        }
        free < reserve && !self.lacks_inodes.swap(true, Ordering::Relaxed)
    }

    /// Whether the free inodes have fallen below their reserve, and have not recovered.
    #[must_use]
    pub fn lacks_inodes(&self) -> bool {
        self.lacks_inodes.load(Ordering::Relaxed)
    }

    /// Runs an operation, and retries it while the disk is full and waiting is enabled.
    ///
    /// # Errors
    /// Returns any other error of the operation.
    pub(crate) fn run<T>(&self, mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let must_wait = |result: &io::Result<T>| {
            result.as_ref().is_err_and(is_out_of_space) && self.may_wait.load(Ordering::Relaxed)
        };
        let mut result = operation();
        if must_wait(&result) {
            self.waiting.fetch_add(1, Ordering::Relaxed);
            while must_wait(&result) {
                std::thread::sleep(RETRY);
                result = operation();
            }
            self.waiting.fetch_sub(1, Ordering::Relaxed);
        }
        result
    }

    /// Writes all bytes at the file's position. No byte is written twice.
    ///
    /// # Errors
    /// As [`Room::run`].
    pub(crate) fn write_all(&self, mut file: &File, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match self.run(|| file.write(bytes)) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => bytes = bytes.get(count..).unwrap_or_default(),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operation_is_retried_until_space_is_available() {
        let room = Room::default();
        room.begin_waiting();
        let mut errors = vec![io::ErrorKind::StorageFull, io::ErrorKind::QuotaExceeded];
        let was_awaited = room.run(|| match errors.pop() {
            Some(kind) => Err(kind.into()),
            None => Ok(room.is_awaited()),
        });
        assert!(was_awaited.unwrap() && !room.is_awaited());
    }

    #[test]
    fn shutdown_ends_waiting() {
        let (room, full) = (Room::default(), File::create("/dev/full").unwrap());
        room.begin_waiting();
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| room.write_all(&full, b"record"));
            while !room.is_awaited() {
                std::thread::yield_now();
            }
            room.end_waiting();
            assert!(is_out_of_space(&writer.join().unwrap().unwrap_err()));
        });
    }
}
