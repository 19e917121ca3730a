//! The limits and intervals that all protocols share.
//!
//! A *batch* is the requests or executions that go into one command.

use std::time::Duration;

use super::SessionLimits;

/// Maximum number of replicas in a group, so that a set of replicas fits in the bits of a `u64`.
pub const REPLICAS_MAX: usize = 63;

/// Maximum size of a packet in an [`Output::Multicast`](super::Output::Multicast), in bytes.
pub const PACKET_BYTES_MAX: usize = 1400;

/// The settings of one replica.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Interval between heartbeats.
    pub heartbeat: Duration,
    /// Maximum number of calls in a command.
    pub batch_max: usize,
    /// Size in bytes at which a batch is closed, and maximum size of a call. The delta and reply of
    /// a call may be up to [`Settings::SIZE_FACTOR`] times as large.
    pub command_bytes_max: usize,
    /// Maximum number of queued requests.
    pub waiting_max: usize,
    /// Maximum total size of the calls of queued requests, in bytes.
    pub waiting_bytes_max: usize,
    /// Limits of the session table.
    pub sessions: SessionLimits,
    /// A snapshot is taken once the commands committed since the previous snapshot reach both this
    /// size in bytes and the size of that snapshot.
    pub snapshot_bytes: usize,
    /// Number of commands kept in memory for lagging peers, even if a snapshot covers them.
    pub log_keep: usize,
    /// Maximum total size of the commands kept under `log_keep`, in bytes.
    pub log_keep_bytes: usize,
    /// Maximum size of one piece of a snapshot transfer, in bytes.
    pub piece_bytes: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(50),
            batch_max: 256,
            command_bytes_max: 1 << 20,
            waiting_max: 16_384,
            waiting_bytes_max: 64 << 20,
            sessions: SessionLimits {
                count: 100_000,
                bytes: 64 << 20,
            },
            snapshot_bytes: 16 << 20,
            log_keep: 1_024,
            log_keep_bytes: 8 << 20,
            piece_bytes: 1 << 20,
        }
    }
}

impl Settings {
    /// Factor by which the result of a call may exceed `command_bytes_max`.
    pub const SIZE_FACTOR: usize = 4;

    /// Returns the maximum combined size of the delta and the reply of a call, in bytes.
    #[must_use]
    pub fn answer_bytes_max(&self) -> usize {
        self.command_bytes_max * Settings::SIZE_FACTOR
    }
}
