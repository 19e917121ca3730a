//! Ballots, commands and votes, and their encodings.
//!
//! A command is created once, by the leader that executed its requests, and never changes. A leader
//! that proposes it again keeps its id, which contains the ballot of its *first* proposal.

use crate::encoding::Compact;
use cmsl_base::{wire_enum, wire_struct};
use std::fmt;
use std::sync::Arc;

use super::configuration::Configuration;
use crate::sessions::{Answer, Eviction, SessionLimits, Sessions};
use crate::{Bytes, LogIndex, ReplicaId, RequestId, Step};
use cmsl_base::clock::Time;

/// Identifies an attempt to lead. Ballots are totally ordered, and each is owned by one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// The numeric part of the ballot. Ballots are ordered by round, and then by owner.
    pub round: u64,
    /// The owner of the ballot.
    pub replica_id: ReplicaId,
}

impl Ballot {
    /// Lower than every ballot that a replica starts. Means that nothing has been started or
    /// promised.
    pub const ZERO: Ballot = Ballot {
        round: 0,
        replica_id: ReplicaId(0),
    };

    /// Returns the ballot of `replica_id` in the next round, which is higher than this ballot
    /// whichever replica owns it.
    #[must_use]
    pub fn above(self, replica_id: ReplicaId) -> Ballot {
        Ballot {
            round: self.round.saturating_add(1),
            replica_id,
        }
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.replica_id)
    }
}

wire_struct!(Ballot, 2, { round as Varint, replica_id as Compact });

/// The identity of a command. It is unique because a ballot proposes only one command per log
/// index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandId {
    /// The ballot in which the command was first proposed.
    pub ballot: Ballot,
    pub log_index: LogIndex,
}

impl CommandId {
    /// The null command at index 0, which is the precedent of the first real command.
    pub const NULL: CommandId = CommandId {
        ballot: Ballot::ZERO,
        log_index: LogIndex(0),
    };
}

impl fmt::Display for CommandId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.log_index, self.ballot)
    }
}

wire_struct!(CommandId, Ballot::BYTES_MIN + 1, { ballot, log_index as Compact });

/// One element of a command's batch: the outcome of one execution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The request that was executed.
    pub id: RequestId,
    /// The session's replies up to this sequence number may be dropped.
    pub acknowledged: u64,
    pub what: EntryKind,
}

/// The payload of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryKind {
    /// The execution has finished.
    Done {
        /// The reply to the request and to every retry of it.
        reply: Bytes,
        /// The state change.
        delta: Bytes,
    },
    /// The execution is about to call other servers. The calls are sent once this entry is
    /// committed.
    Journal {
        /// The method and arguments of the request, in the first journal entry of an execution.
        /// Empty in later entries.
        call: Bytes,
        step: Step,
    },
    /// A membership change instead of an execution. It takes effect from the next command.
    Members(Configuration),
    /// The request is never executed, and has this reply. Needs cluster version 4.
    Declined { reply: Bytes },
}

impl Sessions {
    /// Records the finished executions and the refusals of a committed command.
    pub(super) fn follow(&mut self, command: &Command, limits: SessionLimits) {
        for entry in &command.entries {
            self.committed(command.log_index(), entry, limits);
        }
    }

    /// Records an entry of the committed command at `log_index`, if the entry is a finished
    /// execution or a refusal.
    pub(super) fn committed(&mut self, log_index: LogIndex, entry: &Entry, limits: SessionLimits) {
        if let Some(reply) = entry.declined() {
            self.decline(log_index, entry.id, reply, limits);
        }
        if let Some((reply, _)) = entry.done() {
            let answer = Answer {
                id: entry.id,
                acknowledged: entry.acknowledged,
                reply: Bytes::clone(reply),
            };
            self.enter(log_index, &answer, limits, Eviction::Replies);
        }
    }
}

impl Entry {
    /// Returns the only entry of a command that changes the membership.
    #[must_use]
    pub fn members(configuration: Configuration) -> Entry {
        Entry {
            id: RequestId {
                session: 0,
                sequence: 0,
            },
            acknowledged: 0,
            what: EntryKind::Members(configuration),
        }
    }

    /// Returns the approximate size in memory, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        64 + match &self.what {
            EntryKind::Done { reply, delta } => reply.len() + delta.len(),
            EntryKind::Journal { call, step } => {
                call.len() + step.recorded_values.len() + 16 * step.calls.len()
            }
            EntryKind::Declined { reply } => reply.len(),
            EntryKind::Members(configuration) => 2 * configuration.replica_ids().len(),
        }
    }

    /// Returns the reply and the delta, if the entry is a finished execution.
    #[must_use]
    pub fn done(&self) -> Option<(&Bytes, &Bytes)> {
        match &self.what {
            EntryKind::Done { reply, delta } => Some((reply, delta)),
            EntryKind::Journal { .. } | EntryKind::Members(_) | EntryKind::Declined { .. } => None,
        }
    }

    /// Returns the reply, if the entry is a refusal.
    #[must_use]
    pub fn declined(&self) -> Option<&Bytes> {
        match &self.what {
            EntryKind::Declined { reply } => Some(reply),
            EntryKind::Done { .. } | EntryKind::Journal { .. } | EntryKind::Members(_) => None,
        }
    }
}

wire_struct!(Entry, 20, { id as Compact, acknowledged as Varint, what });
wire_enum!(EntryKind, 2, "entry" {
    0 => Done { reply, delta },
    1 => Journal { call, step },
    2 => Members(configuration),
    3 => Declined { reply },
});

/// The unit that replicas vote on and apply: the results of a batch of executions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub id: CommandId,
    /// The command that produced the state on which the executions ran. Its log index is one lower.
    pub precedent: CommandId,
    /// In commands written by releases 0.1.0 and 0.2.0, the leader's clock reading. Later releases
    /// only copy the time of the precedent.
    pub time: Time,
    /// The executions, in order.
    pub entries: Vec<Entry>,
}

impl Command {
    #[must_use]
    pub fn log_index(&self) -> LogIndex {
        self.id.log_index
    }

    /// Returns the finished executions in order, each as entry, reply and delta.
    pub fn done(&self) -> impl Iterator<Item = (&Entry, &Bytes, &Bytes)> {
        let entries = self.entries.iter();
        entries.filter_map(|entry| entry.done().map(|(reply, delta)| (entry, reply, delta)))
    }

    /// Returns the new membership, if this command changes it.
    #[must_use]
    pub fn members(&self) -> Option<&Configuration> {
        let mut changes = self.entries.iter().filter_map(|entry| match &entry.what {
            EntryKind::Members(configuration) => Some(configuration),
            EntryKind::Declined { .. } | EntryKind::Done { .. } | EntryKind::Journal { .. } => None,
        });
        changes.next_back()
    }

    /// Returns the approximate size in memory, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.entries.iter().map(Entry::size).sum::<usize>() + 64
    }
}

wire_struct!(Command, 2 * CommandId::BYTES_MIN + 9, { id, precedent, time, entries }, check "precedent": |it| {
    it.precedent.log_index.0.checked_add(1) == Some(it.id.log_index.0)
});

/// A replica's vote for a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vote {
    /// The ballot in which the vote was cast.
    pub ballot: Ballot,
    /// The command voted for, which also determines the log index of the vote.
    pub command: Arc<Command>,
}

wire_struct!(Vote, Ballot::BYTES_MIN + Command::BYTES_MIN, { ballot, command });

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_includes_all_variable_length_fields() {
        let bytes = |length| Bytes::from(vec![0; length]);
        let entry = |what| Entry {
            id: RequestId {
                session: 1,
                sequence: 1,
            },
            acknowledged: 0,
            what,
        };
        let done = entry(EntryKind::Done {
            reply: bytes(5),
            delta: bytes(7),
        });
        assert_eq!(done.size(), 64 + 12);
        let journal = entry(EntryKind::Journal {
            call: bytes(5),
            step: Step {
                session: 1,
                calls: vec![(1, 1), (2, 1), (3, 1)],
                recorded_values: bytes(7),
            },
        });
        assert_eq!(journal.size(), 64 + 12 + 48);
        let command = Command {
            id: CommandId::NULL,
            precedent: CommandId::NULL,
            time: Time::ZERO,
            entries: vec![done, journal],
        };
        assert_eq!(command.size(), 64 + 76 + 124);
    }

    #[test]
    fn list_of_the_smallest_entries_survives_its_encoding() {
        use cmsl_base::wire::Wire;
        let what = EntryKind::Declined {
            reply: Bytes::default(),
        };
        let id = RequestId {
            session: 0,
            sequence: 0,
        };
        let entries = vec![Entry {
            id,
            acknowledged: 0,
            what,
        }];
        assert_eq!(Vec::from_bytes(&entries.to_bytes()), Ok(entries));
    }
}
