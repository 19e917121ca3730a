//! What happened, as the checkers see it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::bank::Call;
use super::disk::Disk;
use super::payout::Post;
use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::executive::{Command, Message};
use cmsl_runtime::protocol::{Bytes, LogIndex, ReplicaId, RequestId};

/// One thing that happened.
#[derive(Debug)]
pub enum Observation<'a> {
    /// A device sent a message (other than a heartbeat).
    Sent {
        /// Who.
        from: ReplicaId,
        /// What.
        message: &'a Message,
        /// Its disk at that moment.
        disk: &'a Disk,
        /// The last command that it knew issued.
        committed: LogIndex,
    },
    /// A device issued a command.
    Committed {
        /// Who.
        replica_id: ReplicaId,
        /// The command.
        command: &'a Arc<Command>,
    },
    /// A device went to the state after this number by a snapshot.
    Installed {
        /// Who.
        replica_id: ReplicaId,
        /// The number.
        number: LogIndex,
    },
    /// A device came back after a crash and begins with what was stable.
    Restarted {
        /// Who.
        replica_id: ReplicaId,
        /// Whether that was an older copy.
        is_copied: bool,
    },
    /// A device's service has settled everything up to this number.
    Settled {
        /// Who.
        replica_id: ReplicaId,
        /// The number.
        number: LogIndex,
        /// The hash of its settled state.
        hash: [u8; 32],
    },
    /// A client was answered.
    Answered {
        /// Which request.
        id: RequestId,
        /// The answer.
        reply: &'a Bytes,
    },
    /// The run is over: everything is healed and quiet.
    Ended {
        /// Where each device stands.
        committed: &'a [(ReplicaId, LogIndex)],
    },
}

/// One request of a client.
#[derive(Debug, Clone)]
pub struct Operation {
    /// What it asked for.
    pub call: Call,
    /// When.
    pub invoked: Time,
    /// What and when it was answered.
    pub answered: Option<(Time, Bytes)>,
    /// The last number that any device had issued when it was answered.
    pub committed: LogIndex,
    /// The client stopped waiting.
    pub given_up: bool,
}

/// The clients' requests, and the one sequence of issued commands.
#[derive(Debug, Default)]
pub struct History {
    /// By identity.
    pub operations: BTreeMap<RequestId, Operation>,
    /// The command that was first issued under each number, from 1.
    pub committed: BTreeMap<LogIndex, Arc<Command>>,
    /// The calls that the other server made, each with its receipt.
    pub posts: BTreeMap<RequestId, (Post, i64)>,
    /// The devices with which the group began.
    pub first: Vec<ReplicaId>,
    /// The protocol's window.
    pub window: u64,
}

impl History {
    /// A client makes a request.
    pub(crate) fn invoke(&mut self, id: RequestId, call: Call, now: Time) {
        let operation = Operation {
            call,
            invoked: now,
            answered: None,
            committed: LogIndex(0),
            given_up: false,
        };
        self.operations.insert(id, operation);
    }

    /// A client stopped waiting.
    pub(crate) fn withdraw(&mut self, id: RequestId) {
        if let Some(operation) = self.operations.get_mut(&id) {
            operation.given_up = true;
        }
    }

    /// The devices of the group when a number was to be given.
    #[must_use]
    pub fn group(&self, number: LogIndex) -> &[ReplicaId] {
        let before = self.committed.range(..number).rev();
        let mut changes = before.filter_map(|(_, command)| command.members());
        changes
            .next()
            .map_or(&self.first, |group| group.replica_ids())
    }
}
