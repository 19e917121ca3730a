//! What a device is told when it starts.

use super::group::{Group, Member};
use crate::protocol::executive;

/// What stable storage holds of all that the device has written there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// There is none: the state is in memory alone.
    Volatile,
    /// All of it.
    Whole,
    /// It is a copy, which may be old.
    Copied,
    /// Nothing: it was lost.
    Lost,
}

/// The settings of one device.
#[derive(Debug, Clone)]
pub struct Config {
    /// Which device this is, and the incarnation of its host.
    pub me: Member,
    /// What the directory says, as far as the host knows.
    pub group: Group,
    /// Stands for what the methods do. A device executes only what the same build has stamped.
    pub build: u64,
    /// What it starts with.
    pub storage: Storage,
    /// How many packets the receive buffer of a host holds.
    pub receive_packets: usize,
    /// The sizes of calls, batches, queues, the reply table and snapshots, and the time between
    /// heartbeats: they are those of the other protocol.
    pub limits: executive::Config,
}
