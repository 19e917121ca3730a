//! Output that cannot block a host.
//!
//! The reader of standard output or standard error may stop reading, and a write then blocks once
//! the pipe is full. A host therefore writes directly only as much as the destination accepts
//! without blocking. The rest goes into a bounded queue, from which a background thread writes it.
//! Output that does not fit into the queue is dropped and counted.

use cmsl_base::mutex::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};
use rustix::io::Errno;
use std::cell::Cell;
use std::collections::VecDeque;
use std::fmt::Display;
use std::io::{self, Write as _};
use std::os::fd::{AsFd, BorrowedFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Condvar, PoisonError};
use std::time::Duration;

/// Capacity of each queue.
const QUEUE_BYTES_MAX: usize = 4 << 20;
/// Approximate memory overhead of a queued item, in addition to its text.
const ITEM_BYTES: usize = 64;
/// A reader that does not drain the queue within this time counts as stalled.
const STALL: Duration = Duration::from_millis(250);
/// The background thread exits after this time without output.
const LINGER: Duration = Duration::from_millis(200);

/// Standard output of this process.
pub static STDOUT: Outlet<Vec<u8>> = Outlet::new(|text| write_all(io::stdout(), &text));
/// Standard error of this process.
pub static STDERR: Outlet<Vec<u8>> = Outlet::new(|text| write_all(io::stderr(), &text));

thread_local! {
    /// Whether this thread runs a method for a host.
    static IS_IN_HOST: Cell<bool> = const { Cell::new(false) };
}

/// A bounded queue in front of a destination that may block.
pub struct Outlet<T> {
    deliver: fn(T),
    state: Mutex<State<T>>,
    changed: Condvar,
}

struct State<T> {
    /// Items with their sizes.
    queue: VecDeque<(T, usize)>,
    /// Size of the queue and of the item that is being delivered.
    bytes: usize,
    /// Number of items queued since the process started.
    queued: u64,
    delivered: u64,
    dropped: u64,
    /// The part of `dropped` that a line in the log has reported.
    reported: u64,
    has_thread: bool,
    /// A flush has timed out, and the queue has not been empty since.
    is_stalled: bool,
    /// The process is about to exit, and has written its last line.
    is_closed: bool,
}

impl<T: Send> Outlet<T> {
    /// An empty queue. `deliver` runs on a background thread, and may block.
    pub const fn new(deliver: fn(T)) -> Self {
        let state = State {
            queue: VecDeque::new(),
            bytes: 0,
            queued: 0,
            delivered: 0,
            dropped: 0,
            reported: 0,
            has_thread: false,
            is_stalled: false,
            is_closed: false,
        };
        Self {
            deliver,
            state: Mutex::new(state),
            changed: Condvar::new(),
        }
    }

    /// Queues an item of this size, or drops it if the queue is full.
    pub fn push(&'static self, item: T, bytes: usize) {
        self.enqueue(&mut self.state.lock(), item, bytes);
    }

    fn enqueue(&'static self, state: &mut State<T>, item: T, bytes: usize) {
        let bytes = bytes + ITEM_BYTES;
        if !state.has_thread {
            let thread = std::thread::Builder::new().name("output".to_owned());
            state.has_thread = thread.spawn(|| self.deliver_all()).is_ok();
        }
        let is_full = state.bytes > 0 && state.bytes + bytes > QUEUE_BYTES_MAX;
        if is_full || !state.has_thread {
            state.dropped += 1;
            return;
        }
        state.queue.push_back((item, bytes));
        state.bytes += bytes;
        state.queued += 1;
        self.changed.notify_all();
    }

    fn deliver_all(&self) {
        let mut state = self.state.lock();
        loop {
            let is_empty = |state: &mut State<T>| state.queue.is_empty();
            let waited = self.changed.wait_timeout_while(state, LINGER, is_empty);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
            let Some((item, bytes)) = state.queue.pop_front() else {
                state.has_thread = false;
                return;
            };
            drop(state);
            // A `tracing` subscriber that panics loses this line only.
            let _ = catch_unwind(AssertUnwindSafe(|| (self.deliver)(item)));
            state = self.state.lock();
            state.bytes -= bytes;
            state.delivered += 1;
            state.is_stalled &= !state.queue.is_empty();
            self.changed.notify_all();
        }
    }

    /// Waits until the items queued so far are delivered, but at most for `STALL`, and not at all
    /// while the reader is stalled.
    pub fn flush(&self) {
        let state = self.state.lock();
        let queued = state.queued;
        let is_pending = |state: &mut State<T>| state.delivered < queued && !state.is_stalled;
        let waited = self.changed.wait_timeout_while(state, STALL, is_pending);
        let (mut state, outcome) = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_stalled |= outcome.timed_out();
    }

    /// Number of items dropped since the process started.
    pub fn dropped(&self) -> u64 {
        self.state.lock().dropped
    }

    /// Returns the number of items dropped since this method last returned a count. Returns `None`
    /// if there are none, or while the queue has no room for a report.
    pub fn take_unreported(&self) -> Option<u64> {
        let mut state = self.state.lock();
        let count = state.dropped - state.reported;
        (count > 0 && state.bytes < QUEUE_BYTES_MAX / 2).then(|| {
            state.reported = state.dropped;
            count
        })
    }
}

impl Outlet<Vec<u8>> {
    /// Writes as much as possible to `file`, this outlet's destination, and queues the rest.
    fn write(&'static self, state: &mut State<Vec<u8>>, file: impl AsFd, mut text: Vec<u8>) {
        if state.is_closed {
            return;
        }
        if state.bytes == 0 {
            text.drain(..write_without_waiting(file.as_fd(), &text));
        }
        if !text.is_empty() {
            text.shrink_to_fit();
            let bytes = text.len();
            self.enqueue(state, text, bytes);
        }
    }
}

/// Writes a line to standard error without waiting.
pub fn log_line(line: impl Display) {
    let text = format!("{line}\n").into_bytes();
    STDERR.write(&mut STDERR.state.lock(), io::stderr(), text);
}

/// Like [`log_line`], for a process that is about to exit. All later lines are discarded.
pub fn last_log_line(line: impl Display) {
    let text = format!("{line}\n").into_bytes();
    let mut state = STDERR.state.lock();
    STDERR.write(&mut state, io::stderr(), text);
    state.is_closed = true;
}

/// Whether a direct write to standard error would block now.
pub fn is_stderr_blocked() -> bool {
    let stderr = io::stderr();
    let mut files = [PollFd::new(&stderr, PollFlags::OUT)];
    poll(&mut files, Some(&Timespec::default())) == Ok(0)
}

/// Waits briefly for the readers of both streams to drain the queues.
pub fn flush() {
    STDOUT.flush();
    STDERR.flush();
}

/// Writes to standard output for a host. The text has been written when this returns, unless the
/// reader is stalled.
pub fn print_for_host(text: impl Display) {
    let text = text.to_string().into_bytes();
    let mut state = STDOUT.state.lock();
    STDOUT.write(&mut state, io::stdout(), text);
    let is_queued = state.bytes > 0;
    drop(state);
    if is_queued {
        STDOUT.flush();
    }
}

/// Writes the output of a CMSL program. In `main` this blocks on a full pipe, as in any other
/// program. In a method that runs inside [`in_host`], it uses the queue.
pub(crate) fn print(text: impl Display) {
    if IS_IN_HOST.get() {
        return print_for_host(text);
    }
    // The program ignores a reader that has closed the pipe.
    let mut stdout = io::stdout().lock();
    let _ = write!(stdout, "{text}").and_then(|()| stdout.flush());
}

/// Runs a method of a host, whose output must not block.
pub fn in_host<T>(run: impl FnOnce() -> T) -> T {
    let before = IS_IN_HOST.replace(true);
    let result = run();
    IS_IN_HOST.set(before);
    result
}

/// Writes as much as possible without waiting for a reader, and returns the number of bytes.
fn write_without_waiting(file: BorrowedFd<'_>, text: &[u8]) -> usize {
    let kind = fstat(file).map(|about| FileType::from_raw_mode(about.st_mode));
    if kind == Ok(FileType::RegularFile) {
        write_all(file, text);
        return text.len();
    }
    // Setting O_NONBLOCK instead would affect every process that shares the pipe or terminal.
    #[cfg(target_os = "linux")]
    {
        let (parts, flags) = ([io::IoSlice::new(text)], rustix::io::ReadWriteFlags::NOWAIT);
        if let Ok(count) = rustix::io::pwritev2(file, &parts, u64::MAX, flags) {
            return count;
        }
    }
    0
}

/// Writes all of the text, however long that takes. After an error the rest is discarded.
fn write_all(file: impl AsFd, mut text: &[u8]) {
    while !text.is_empty() {
        match rustix::io::write(&file, text) {
            Ok(count @ 1..) => text = text.get(count..).unwrap_or_default(),
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => drop(poll(&mut [PollFd::new(&file, PollFlags::OUT)], None)),
            Ok(0) | Err(_) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{PipeWriter, Read as _};
    use std::sync::OnceLock;

    #[test]
    fn unread_output_is_queued_then_dropped_and_counted() {
        static PIPE: OnceLock<PipeWriter> = OnceLock::new();
        static OUTLET: Outlet<Vec<u8>> = Outlet::new(|text| write_all(PIPE.get().unwrap(), &text));
        let (mut reader, writer) = io::pipe().unwrap();
        let pipe = PIPE.get_or_init(|| writer);
        let piece = |number: u8| vec![number; 100_000];
        for number in 0..100 {
            OUTLET.write(&mut OUTLET.state.lock(), pipe, piece(number));
            OUTLET.flush();
        }
        let dropped = OUTLET.dropped();
        assert!((55..65).contains(&dropped), "{dropped}");
        assert_eq!(OUTLET.take_unreported(), None, "a report would be dropped");
        for number in 0..100 - dropped as u8 {
            let mut read = piece(0);
            reader.read_exact(&mut read).unwrap();
            assert!(
                read == piece(number),
                "piece {number} is whole and in order"
            );
        }
        assert_eq!(OUTLET.take_unreported(), Some(dropped));
        assert_eq!(OUTLET.take_unreported(), None);
    }

    #[test]
    fn a_destination_that_panics_loses_one_item() {
        static OUTLET: Outlet<Option<std::sync::mpsc::Sender<()>>> =
            Outlet::new(|sender| sender.expect("on purpose").send(()).unwrap());
        let (sender, receiver) = std::sync::mpsc::channel();
        OUTLET.push(None, 1);
        OUTLET.push(Some(sender), 1);
        assert_eq!(receiver.recv_timeout(Duration::from_secs(60)), Ok(()));
    }
}
