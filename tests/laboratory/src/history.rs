//! The observations and the history of a run, which are the input of the checkers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::bank::Call;
use super::disk::Disk;
use super::payout::NestedCall;
use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::executive::{Command, Entry, Message};
use cmsl_runtime::protocol::{Bytes, LogIndex, ReplicaId, RequestId};

/// An event that the checkers observe.
#[derive(Debug)]
pub enum Observation<'a> {
    /// A replica sent a message other than a heartbeat.
    Sent {
        /// The sender.
        from: ReplicaId,
        /// The decoded message.
        message: &'a Message,
        /// The sender's disk at that moment.
        disk: &'a Disk,
        /// The sender's commit index.
        committed: LogIndex,
    },
    /// A replica committed a command.
    Committed {
        /// The replica.
        replica_id: ReplicaId,
        /// The command.
        command: &'a Arc<Command>,
    },
    /// A replica installed a snapshot.
    Installed {
        /// The replica.
        replica_id: ReplicaId,
        /// The log index of the snapshot.
        number: LogIndex,
    },
    /// A replica started, or restarted after a crash, from the contents of its disk.
    Restarted {
        /// The replica.
        replica_id: ReplicaId,
        /// Whether the disk had reverted to an older copy.
        is_copied: bool,
    },
    /// A replica's service has applied and committed all commands up to a log index.
    StateHashed {
        /// The replica.
        replica_id: ReplicaId,
        /// The log index.
        number: LogIndex,
        /// The hash of the committed state.
        hash: [u8; 32],
    },
    /// A client received a reply.
    Answered {
        /// The id of the request.
        id: RequestId,
        /// The encoded reply.
        reply: &'a Bytes,
    },
    /// The run has ended, after a recovery period without faults.
    Ended {
        /// The commit index of each replica.
        committed: &'a [(ReplicaId, LogIndex)],
    },
}

/// Returns the finished executions and the refusals of a command, each with its reply.
pub(crate) fn answers(command: &Command) -> impl Iterator<Item = (&Entry, &Bytes)> {
    command.entries.iter().filter_map(|entry| {
        let reply = entry.done().map(|(reply, _)| reply).or(entry.declined())?;
        Some((entry, reply))
    })
}

/// A client's request and its outcome.
#[derive(Debug, Clone)]
pub struct Operation {
    /// The requested call.
    pub call: Call,
    /// The time at which the client made the request.
    pub invoked: Time,
    /// The time and the contents of the reply, if one arrived.
    pub answered: Option<(Time, Bytes)>,
    /// The highest log index that any replica had committed when the reply arrived.
    pub committed: LogIndex,
    /// Whether the client stopped waiting.
    pub given_up: bool,
}

/// The clients' requests and the global log of committed commands.
#[derive(Debug, Default)]
pub struct History {
    /// All requests, by id.
    pub operations: BTreeMap<RequestId, Operation>,
    /// The first command that any replica committed at each log index, starting at 1.
    pub committed: BTreeMap<LogIndex, Arc<Command>>,
    /// The nested calls that the other server executed, each with its reply (the *receipt*).
    pub nested_calls: BTreeMap<RequestId, (NestedCall, i64)>,
    /// The initial members of the group.
    pub first: Vec<ReplicaId>,
    /// Maximum number of uncommitted commands.
    pub window: u64,
}

impl History {
    /// Records a new request.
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

    /// Records that the client stopped waiting for a request.
    pub(crate) fn withdraw(&mut self, id: RequestId) {
        if let Some(operation) = self.operations.get_mut(&id) {
            operation.given_up = true;
        }
    }

    /// Returns the membership that votes on the command at a log index.
    #[must_use]
    pub fn group(&self, number: LogIndex) -> &[ReplicaId] {
        let before = self.committed.range(..number).rev();
        let mut changes = before.filter_map(|(_, command)| command.members());
        changes
            .next()
            .map_or(&self.first, |group| group.replica_ids())
    }
}
