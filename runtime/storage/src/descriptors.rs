//! The file descriptors of a data folder.
//!
//! A host may have more logs than its process may open files, and it shares that limit with its
//! connections and with any application that embeds the runtime. So *idle* files, which have no
//! unsynced changes, are closed and reopened on demand, and a few descriptors are held in reserve.
//! When the process is at its limit, an operation closes an idle file or a reserved descriptor and
//! retries. If none is left it waits, because a storage error would stop the host.

use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use std::fs::File;
use std::io;
use std::time::Duration;

/// Number of descriptors in reserve.
const RESERVE: usize = 8;
/// Idle files may use at most 1/`IDLE_SHARE` of the process's descriptor limit.
const IDLE_SHARE: u64 = 8;
/// Pause between attempts while there is no descriptor to free.
const RETRY: Duration = Duration::from_millis(5);

/// Identifies an idle file. Ids increase over time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IdleId(u64);

/// The idle files and the reserve.
#[derive(Debug)]
pub(crate) struct Descriptors {
    idle_max: usize,
    reserve_max: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    idle: SortedMap<IdleId, File>,
    next: u64,
    reserve: Vec<File>,
}

fn placeholder() -> io::Result<File> {
    File::open("/dev/null")
}

fn is_shortage(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE)
    )
}

impl Descriptors {
    /// Returns a pool without a reserve that keeps at most `idle_max` idle files open.
    pub(crate) fn new(idle_max: usize) -> Self {
        Self {
            idle_max,
            reserve_max: 0,
            state: Mutex::default(),
        }
    }

    /// Returns the pool for a host, with its reserve filled.
    ///
    /// # Errors
    /// Fails if the process cannot open enough files for the reserve.
    pub(crate) fn reserve() -> io::Result<Self> {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let descriptors = Self {
            reserve_max: RESERVE,
            ..Self::new(usize::try_from(limit / IDLE_SHARE).unwrap_or(usize::MAX))
        };
        match descriptors.refill() {
            Err(error) if is_shortage(&error) => Err(error),
            // If /dev/null cannot be opened there is no reserve, and only idle files can be closed
            // to free descriptors.
            Ok(()) | Err(_) => Ok(descriptors),
        }
    }

    /// Runs an operation that opens files, and retries it while no descriptor is available.
    ///
    /// # Errors
    /// Returns any other error of the operation.
    pub(crate) fn run<T>(&self, mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        loop {
            match operation() {
                Err(error) if is_shortage(&error) => self.free_one(),
                result => {
                    // Refilling fails if the process is at its descriptor limit. The next operation
                    // then tries again.
                    let _ = self.refill();
                    return result;
                }
            }
        }
    }

    fn free_one(&self) {
        let mut state = self.state.lock();
        let oldest = state.idle.pop_first().map(|(_, file)| file);
        let freed = oldest.or_else(|| state.reserve.pop());
        drop(state);
        if freed.is_none() {
            std::thread::sleep(RETRY);
        }
    }

    fn refill(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        while state.reserve.len() < self.reserve_max {
            state.reserve.push(placeholder()?);
        }
        Ok(())
    }

    /// Keeps a file open until its descriptor is needed for something else.
    pub(crate) fn keep(&self, file: File) -> IdleId {
        let mut state = self.state.lock();
        let id = IdleId(state.next);
        state.next += 1;
        state.idle.insert(id, file);
        let is_full = state.idle.len() > self.idle_max;
        let oldest = is_full.then(|| state.idle.pop_first());
        // Closing a removed file frees its blocks, which takes too long to hold the lock.
        drop(state);
        drop(oldest);
        id
    }

    /// Removes an idle file from the pool and returns it, unless it has been closed.
    pub(crate) fn take(&self, id: IdleId) -> Option<File> {
        self.state.lock().idle.remove(&id)
    }

    /// Closes a file. Its descriptor goes to the reserve if that is not full.
    pub(crate) fn close(&self, file: File) {
        drop(file);
        // Refilling fails if the process is at its descriptor limit. The next operation then tries
        // again.
        let _ = self.refill();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortage_closes_oldest_idle_file_first_and_reserve_last() {
        let descriptors = Descriptors::reserve().unwrap();
        let [old, new] = [(); 2].map(|()| descriptors.keep(placeholder().unwrap()));
        let mut seen = Vec::new();
        let result = descriptors.run(|| {
            let state = descriptors.state.lock();
            let open = [old, new].map(|id| state.idle.contains_key(&id));
            seen.push((open, state.reserve.len()));
            match seen.len() {
                4 => Ok("opened"),
                _ => Err(Errno::MFILE.into()),
            }
        });
        assert_eq!(result.unwrap(), "opened");
        let expected = [
            ([true, true], RESERVE),
            ([false, true], RESERVE),
            ([false, false], RESERVE),
            ([false, false], RESERVE - 1),
        ];
        assert_eq!(seen, expected);
        assert_eq!(descriptors.state.lock().reserve.len(), RESERVE);
    }
}
