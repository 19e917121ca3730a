//! The start-up settings of a replica.
//!
//! A *group* is the set of replicas of one server. A *batch* is the finished executions that the
//! leader collects into one command. A *request group* is a set of queued requests that the leader
//! executes together, retrying at the end those whose precondition failed.

use std::time::Duration;

use super::configuration::Configuration;
use crate::protocol::ReplicaId;
use crate::protocol::sessions::SessionLimits;

/// How the leader announces that a command is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Announce {
    /// By including its index in the next proposal or heartbeat.
    Piggybacked,
    /// Immediately, to all replicas and with the full command.
    InFull,
}

/// The settings of one replica.
#[derive(Debug, Clone)]
pub struct Config {
    pub replica_id: ReplicaId,
    /// The members of the group. Initially, those with which the group was created.
    pub configuration: Configuration,
    /// Additional replicas to contact while this replica is not a member.
    pub contacts: Vec<ReplicaId>,
    /// Whether the replica may vote. A replica that has lost its stable storage must not, because
    /// it may have voted before. It only learns committed commands.
    pub voter: bool,
    /// Whether stable storage may be older than the promises and votes that the replica has sent.
    /// If so, the replica must not vote until it has adopted the state of all its peers.
    pub is_recovering: bool,
    /// Interval between heartbeats.
    pub heartbeat: Duration,
    /// Minimum election timeout. A peer that has been silent for this long is also considered
    /// unreachable.
    pub election_min: Duration,
    /// Maximum election timeout.
    pub election_max: Duration,
    /// Maximum number of uncommitted proposals.
    pub window: usize,
    /// No further command is proposed while the uncommitted proposals total this many bytes or
    /// more, so that the votes for them fit in one message.
    pub window_bytes: usize,
    /// Maximum number of executions in a command.
    pub batch_max: usize,
    /// Size in bytes at which a batch is closed, and maximum size of a call. The delta and reply of
    /// a call may be up to [`Config::SIZE_FACTOR`] times as large.
    pub command_bytes_max: usize,
    /// Maximum time that a batch waits for an execution in progress.
    pub batch_delay: Duration,
    /// Time for which a request group with a failed precondition stays open, in case a request
    /// arrives that satisfies the precondition.
    pub group_delay: Duration,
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
    pub announce: Announce,
}

impl Config {
    /// Factor by which the result of a call may exceed `command_bytes_max`.
    pub const SIZE_FACTOR: usize = 4;

    /// Returns the default settings: a heartbeat every 50 ms, and an election timeout of 150 to 300
    /// ms.
    #[must_use]
    pub fn new(replica_id: ReplicaId, configuration: Configuration) -> Config {
        Config {
            replica_id,
            configuration,
            contacts: Vec::new(),
            voter: true,
            is_recovering: false,
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(150),
            election_max: Duration::from_millis(300),
            window: 8,
            window_bytes: 4 << 20,
            batch_max: 256,
            command_bytes_max: 1 << 20,
            batch_delay: Duration::from_millis(1),
            group_delay: Duration::from_millis(2),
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
            announce: Announce::Piggybacked,
        }
    }

    /// Returns the maximum combined size of the delta and the reply of a call, in bytes.
    #[must_use]
    pub fn answer_bytes_max(&self) -> usize {
        self.command_bytes_max * Config::SIZE_FACTOR
    }
}
