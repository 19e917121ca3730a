//! A record of the last seconds of a simulated run, for the SVG diagram (see `picture`) and the
//! step debugger. It holds messages and *marks*, which are events at one host, such as a commit or
//! a crash.
//!
//! Recording does not affect the run: the same events happen at the same times with and without it.

mod bft;
mod commands;
mod content;
mod logical;
mod names;
mod story;

use super::network::End;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::replication::Quorum;
use cmsl_base::sorted::SortedMap;
use cmsl_kernel::host::ListedReplica;
use cmsl_protocol::Bytes;
use commands::Commands;
pub(crate) use content::{Content, Sort, of_client, of_link, of_peer};
pub(crate) use names::Names;
use std::collections::VecDeque;
pub(crate) use story::{Execution, Executions, Step, Story};

/// Maximum number of messages kept.
const MESSAGES_MAX: usize = 4_000;
/// Maximum number of marks kept.
const MARKS_MAX: usize = 4_000;

/// The delivery state of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// Still in flight.
    UnderWay,
    /// Arrived at this time.
    Arrived(Time),
    /// Found to be lost at this time.
    Lost(Time),
}

/// A recorded message.
#[derive(Clone, Debug)]
pub(crate) struct RecordedMessage {
    pub from: End,
    pub to: End,
    pub sent: Time,
    /// Whether a partition or a lossy link affected the message.
    pub injected: bool,
    pub fate: Delivery,
    pub content: Content,
}

/// A recorded event at one host.
#[derive(Clone, Debug)]
pub(crate) struct Mark {
    pub host: HostId,
    pub at: Time,
    pub what: HostEvent,
}

/// The kinds of event at a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HostEvent {
    /// The replica became the leader in this ballot.
    Leads(ServerId, u64),
    /// The replica stopped leading, and is now in this ballot.
    Follows(ServerId, u64),
    /// The replica became a member of this epoch.
    Joins(ServerId, u64),
    /// The replica committed this inclusive range of log indexes.
    Committed(ServerId, u64, u64),
    /// The kernel crashed or stopped.
    Ended,
    /// The kernel started.
    Started,
}

/// The last seconds of a run.
#[derive(Clone, Default)]
pub(crate) struct Record {
    /// Whether recording is enabled.
    pub on: bool,
    pub messages: VecDeque<RecordedMessage>,
    /// Number of messages that have been dropped from the front of `messages`.
    first: u64,
    pub marks: VecDeque<Mark>,
    pub names: Names,
    commands: Commands,
    /// The history of calls, if the run has a `main`. It is kept even if `on` is false.
    pub story: Option<Story>,
    /// The time of the latest commit that the step debugger has seen.
    pub stepped: Option<Time>,
    /// Number of commands committed by all servers.
    pub count: u64,
    /// The highest committed log index of each server.
    committed: SortedMap<ServerId, u64>,
    /// Commands committed since the last call of `take_committed`.
    newly: Vec<(ServerId, u64)>,
    /// The last observed state of each replica: whether it leads, its ballot, and its committed
    /// index.
    seen: SortedMap<(HostId, ServerId), (bool, u64, u64)>,
}

impl Record {
    pub(crate) fn new(on: bool, names: Names) -> Self {
        Self {
            on,
            names,
            ..Self::default()
        }
    }

    /// Records a sent message. Returns its number for [`Record::arrived`] and [`Record::lost`], or
    /// 0 if it is not recorded.
    pub(crate) fn sent(
        &mut self,
        (from, to): (End, End),
        sent: Time,
        injected: bool,
        content: impl FnOnce(&Names) -> Option<Content>,
    ) -> u64 {
        if !self.on || from == to {
            return 0;
        }
        let Some(content) = content(&self.names) else {
            return 0;
        };
        if let Some((name, method)) = &content.request {
            self.commands.request(*name, method);
        }
        if self.messages.len() == MESSAGES_MAX {
            self.messages.pop_front();
            self.first += 1;
        }
        self.messages.push_back(RecordedMessage {
            from,
            to,
            sent,
            injected,
            fate: Delivery::UnderWay,
            content,
        });
        self.first + self.messages.len() as u64
    }

    pub(crate) fn arrived(&mut self, message: u64, now: Time) {
        self.decide(message, Delivery::Arrived(now));
    }

    pub(crate) fn lost(&mut self, message: u64, now: Time) {
        self.decide(message, Delivery::Lost(now));
    }

    fn decide(&mut self, message: u64, fate: Delivery) {
        let position = message.checked_sub(self.first + 1);
        let position = position.and_then(|position| usize::try_from(position).ok());
        if let Some(passed) = position.and_then(|position| self.messages.get_mut(position))
            // For a duplicated message, the first copy counts.
            && passed.fate == Delivery::UnderWay
        {
            passed.fate = fate;
        }
    }

    /// Records an event at a host.
    pub(crate) fn mark(&mut self, host: HostId, at: Time, what: HostEvent) {
        if !self.on {
            return;
        }
        if self.marks.len() == MARKS_MAX {
            self.marks.pop_front();
        }
        if what == HostEvent::Ended {
            self.seen.retain(|(known, _), _| *known != host);
        }
        self.marks.push_back(Mark { host, at, what });
    }

    /// Compares a host's replicas with their last observed state, and records the changes.
    pub(crate) fn look(&mut self, host: HostId, at: Time, replicas: &[ListedReplica]) {
        for ListedReplica {
            class,
            replica,
            protocol,
            ..
        } in replicas
        {
            let server = replica.server;
            self.names.learn(server, class);
            let now = (replica.leads, replica.ballot, replica.issued);
            let before = self.seen.insert((host, server), now);
            let (led, ballot, committed) = before.unwrap_or((false, 0, replica.issued));
            let change = match (protocol.quorum(), led, replica.leads) {
                (Quorum::Members | Quorum::Overlapping, _, true)
                    if !led || ballot != replica.ballot =>
                {
                    Some(HostEvent::Joins(server, replica.ballot))
                }
                (Quorum::Majority | Quorum::Byzantine, false, true) => {
                    Some(HostEvent::Leads(server, replica.ballot))
                }
                (Quorum::Majority | Quorum::Byzantine, true, false) => {
                    Some(HostEvent::Follows(server, replica.ballot))
                }
                _ => None,
            };
            if let Some(change) = change {
                self.mark(host, at, change);
            }
            let first = self.committed.entry(server).or_default();
            while *first < replica.issued {
                *first += 1;
                self.count += 1;
                self.newly.push((server, *first));
            }
            if replica.issued > committed {
                self.mark(
                    host,
                    at,
                    HostEvent::Committed(server, committed + 1, replica.issued),
                );
            }
        }
    }
}

impl Record {
    /// Records the commands that a replica writes to its log.
    pub(crate) fn writes(&mut self, server: ServerId, records: &[Bytes]) {
        if self.on {
            self.commands.learn(server, records);
        }
    }

    /// Returns the commands committed since the last call, in order.
    pub(crate) fn take_committed(&mut self) -> Vec<(ServerId, u64)> {
        std::mem::take(&mut self.newly)
    }

    /// Returns a description of a command.
    pub(crate) fn command(&self, server: ServerId, number: u64) -> String {
        self.commands.describe(server, number, &self.names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::identity::Replication;
    use cmsl_net::status::ReplicaStatus;
    use std::time::Duration;

    fn content(_: &Names) -> Option<Content> {
        Some(Content {
            sort: Sort::Call,
            text: String::new(),
            request: None,
        })
    }

    #[test]
    fn old_messages_are_dropped_and_the_rest_keep_their_numbers() {
        let mut record = Record {
            on: true,
            ..Record::default()
        };
        let at = |step: u64| Time::ZERO + Duration::from_millis(step);
        let ends = (None, Some(HostId(0)));
        let numbers: Vec<u64> = (0..MESSAGES_MAX as u64 + 10)
            .map(|step| record.sent(ends, at(step), false, content))
            .collect();
        record.arrived(numbers[3], at(9_000));
        record.lost(numbers[10], at(9_001));
        record.arrived(numbers[10], at(9_002));
        record.arrived(0, at(9_003));
        assert_eq!(record.messages.len(), MESSAGES_MAX);
        assert_eq!(record.messages[0].sent, at(10));
        assert_eq!(record.messages[0].fate, Delivery::Lost(at(9_001)));
        let decided = |passed: &&RecordedMessage| passed.fate != Delivery::UnderWay;
        assert_eq!(record.messages.iter().filter(decided).count(), 1);
    }

    #[test]
    fn gaining_and_losing_leadership_are_both_marked() {
        let mut record = Record {
            on: true,
            ..Record::default()
        };
        let replica = |leads, ballot, committed| ListedReplica {
            health: cmsl_net::status::Health::default(),
            protocol: Replication::Executive,
            class: "counter".to_owned(),
            name: None,
            tolerance: 1,
            hosts: 3,
            behind: 0,
            store: None,
            turns: None,
            replica: ReplicaStatus {
                server: ServerId(3),
                leads,
                votes: true,
                ballot,
                issued: committed,
                ..ReplicaStatus::default()
            },
            reads: None,
        };
        for (step, replica) in [(false, 1, 0), (true, 2, 0), (true, 2, 3), (false, 4, 3)]
            .map(|(leads, ballot, committed)| replica(leads, ballot, committed))
            .iter()
            .enumerate()
        {
            let at = Time::from_nanos(i64::try_from(step).unwrap());
            record.look(HostId(1), at, std::slice::from_ref(replica));
        }
        let what: Vec<&HostEvent> = record.marks.iter().map(|mark| &mark.what).collect();
        let server = ServerId(3);
        assert_eq!(
            what,
            [
                &HostEvent::Leads(server, 2),
                &HostEvent::Committed(server, 1, 3),
                &HostEvent::Follows(server, 4)
            ]
        );
    }
}
