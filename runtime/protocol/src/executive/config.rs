//! The start-up settings of a replica.
//!
//! A *group* is the set of replicas of one server. A *batch* is the finished executions that the
//! leader collects into one command. A *request group* is a set of queued requests that the leader
//! executes together, retrying at the end those whose precondition failed.

use std::time::Duration;

use super::configuration::Configuration;
use crate::{ReplicaId, Settings};

/// How the leader announces that a command is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Announce {
    /// By including its index in the next proposal or heartbeat.
    Piggybacked,
    /// Like `Piggybacked`, but with a message of its own if there is no next proposal yet.
    Promptly,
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
    /// Whether `contacts` is known to include every current member.
    pub has_all_contacts: bool,
    /// Whether the replica may vote. If not, it only learns committed commands.
    pub voter: bool,
    /// Whether the replica has lost its stable storage. It may have voted before, so it must not be a
    /// `voter` until it has recovered.
    pub has_lost_data: bool,
    /// Whether stable storage may be older than the promises and votes that the replica has sent.
    /// If so, the replica must not vote until it has adopted the state of all its peers.
    pub is_recovering: bool,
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
    /// Maximum time that a batch waits for an execution in progress, or for earlier proposals to
    /// commit.
    pub batch_delay: Duration,
    /// Time for which a request group with a failed precondition stays open, in case a request
    /// arrives that satisfies the precondition.
    pub group_delay: Duration,
    pub announce: Announce,
    /// The position in `configuration` of the member that should be the first leader.
    pub first_leader: usize,
    pub settings: Settings,
}

impl Config {
    /// Returns the default settings, with an election timeout of 150 to 300 ms.
    #[must_use]
    pub fn new(replica_id: ReplicaId, configuration: Configuration) -> Config {
        Config {
            replica_id,
            configuration,
            contacts: Vec::new(),
            has_all_contacts: true,
            voter: true,
            has_lost_data: false,
            is_recovering: false,
            election_min: Duration::from_millis(150),
            election_max: Duration::from_millis(300),
            window: 8,
            window_bytes: 4 << 20,
            batch_delay: Duration::from_millis(2),
            group_delay: Duration::from_millis(2),
            announce: Announce::Piggybacked,
            first_leader: 0,
            settings: Settings::default(),
        }
    }
}
