//! Startup configuration of a replica.

use super::group::{Group, Member};
use crate::Settings;

/// How much of the replica's earlier writes its stable storage still holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// There is no stable storage: the state is kept only in memory.
    Volatile,
    /// Storage holds everything that the replica wrote.
    Whole,
    /// Storage is a copy and may be stale.
    Copied,
    /// Storage was lost.
    Lost,
}

#[derive(Debug, Clone)]
pub struct Config {
    /// The id of this replica, and the incarnation of its host.
    pub me: Member,
    /// The directory's latest decision on the server's members, as far as the host has seen.
    pub group: Group,
    /// Fingerprint of the methods' behaviour. A replica executes only batches that were stamped by
    /// the same build.
    pub build: u64,
    /// Condition of stable storage at startup.
    pub storage: Storage,
    /// Whether the protocol is `timed`.
    pub is_timed: bool,
    /// Capacity of a host's receive buffer, in packets.
    pub receive_packets: usize,
    pub settings: Settings,
}
