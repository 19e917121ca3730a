//! Writes to clients, which happen after a round instead of during it.
//!
//! A write takes a system call and wakes the client, which may then preempt the writing thread. That
//! must delay neither the next proposal nor the threads that wait for the core. One thread at a
//! time performs the writes, in the order in which the rounds have queued them.

use super::Driver;
use cmsl_base::mutex::Mutex;
use cmsl_net::transport::Connection;
use std::sync::Arc;

/// Maximum capacity that an empty batch keeps, in bytes.
const KEPT_BYTES_MAX: usize = 64 << 10;
/// Maximum number of batches that a thread performs before it returns to its own work.
const BATCHES_MAX: usize = 2;

/// Consecutive writes.
#[derive(Default)]
pub(super) struct Batch {
    /// The connection and the size of each write.
    writes: Vec<(Connection, usize)>,
    bytes: Vec<u8>,
}

impl Batch {
    /// Adds a write, and empties `frames`.
    pub(super) fn push(&mut self, connection: Connection, frames: &mut Vec<u8>) {
        self.writes.push((connection, frames.len()));
        self.append_bytes(frames);
    }

    fn append_bytes(&mut self, bytes: &mut Vec<u8>) {
        if self.bytes.is_empty() {
            std::mem::swap(&mut self.bytes, bytes);
        } else {
            self.bytes.append(bytes);
        }
        bytes.shrink_to(KEPT_BYTES_MAX);
    }

    pub(super) fn perform(&mut self) {
        let mut rest = self.bytes.as_slice();
        for (connection, size) in self.writes.drain(..) {
            send_frames(&connection, rest.split_off(..size).unwrap_or_default());
        }
        self.bytes.clear();
        self.bytes.shrink_to(KEPT_BYTES_MAX);
    }
}

#[derive(Default)]
pub(super) struct Writes(Mutex<State>);

#[derive(Default)]
struct State {
    queued: Batch,
    /// An empty batch whose memory is reused.
    spare: Batch,
    is_writing: bool,
}

impl Writes {
    /// Queues the writes of a round, and empties `batch`.
    pub(super) fn queue(&self, batch: &mut Batch) {
        if !batch.writes.is_empty() {
            let queued = &mut self.0.lock().queued;
            queued.writes.append(&mut batch.writes);
            queued.append_bytes(&mut batch.bytes);
        }
    }

    /// Performs up to `BATCHES_MAX` batches of queued writes, unless another thread is doing that.
    /// Returns whether the caller must arrange for another call.
    fn flush(&self) -> bool {
        let mut state = self.0.lock();
        let is_waiting = |state: &State| !state.is_writing && !state.queued.writes.is_empty();
        for _ in 0..BATCHES_MAX {
            if !is_waiting(&state) {
                break;
            }
            let spare = std::mem::take(&mut state.spare);
            let mut batch = std::mem::replace(&mut state.queued, spare);
            state.is_writing = true;
            drop(state);
            batch.perform();
            state = self.0.lock();
            (state.spare, state.is_writing) = (batch, false);
        }
        is_waiting(&state)
    }
}

impl Driver {
    /// Performs the queued writes. If other threads keep adding to them, it continues in the background,
    /// because the calling thread may be the one that sends heartbeats or syncs the logs.
    pub(super) fn flush_writes(self: &Arc<Self>) {
        if self.writes.flush() {
            let driver = Arc::clone(self);
            self.in_background(move || while driver.writes.flush() {});
        }
    }
}

pub(super) fn send_frames(connection: &Connection, frames: &[u8]) {
    if connection.send(frames).is_err() {
        // The client would wait forever for the lost frames. Closing makes it retry on a new
        // connection.
        connection.close();
    }
}
