//! Test harness for a single replica. The test acts as its peers.
//!
//! A replica's *frontier* is the last command that it knows to be committed.

use super::command::{Ballot, Command};
use super::heartbeat::{Advice, Candidacy, Heartbeat, Timing};
use super::{CommandId, Config, Configuration, Executive, Frontier, Message, Record, RoleState};
use crate::{
    Bytes, Execute, Execution, Input, LogIndex, Output, Protocol, Refusal, ReplicaId, Request,
    RequestId, Ticket, Verdict,
};
use cmsl_base::clock::Time;
use cmsl_base::wire::Wire;
use std::sync::Arc;
use std::time::Duration;

/// A replica whose writes become durable instantly.
pub(super) struct Harness {
    pub(super) replica: Executive,
    pub(super) now: Time,
}

pub(super) fn bytes(text: &str) -> Bytes {
    Bytes::from(text.as_bytes())
}

pub(super) fn id(sequence: u64) -> RequestId {
    RequestId {
        session: 1 << 64,
        sequence,
    }
}

pub(super) fn read(number: u64) -> RequestId {
    id(RequestId::READS + number)
}

pub(super) fn reply(id: RequestId, text: &str) -> Output {
    let reply = bytes(text);
    Output::Reply { id, reply }
}

pub(super) fn refused(id: RequestId, why: Refusal) -> Output {
    Output::Refused { id, why }
}

/// Returns the empty command at index `number` in a sequence of commands from one leader.
pub(super) fn command(number: u64) -> Arc<Command> {
    let ballot = Ballot::ZERO.above(ReplicaId(1));
    let id = |number| CommandId {
        ballot,
        log_index: LogIndex(number),
    };
    Arc::new(Command {
        id: id(number),
        precedent: match number {
            1 => CommandId::NULL,
            _ => id(number - 1),
        },
        time: Time::ZERO,
        entries: Vec::new(),
    })
}

impl Harness {
    pub(super) fn new(replica_count: u16) -> Harness {
        let configuration =
            Configuration::new((0..replica_count).map(ReplicaId).collect()).unwrap();
        let config = Config::new(ReplicaId(0), configuration);
        Harness {
            replica: Executive::new(config, 1, Time::ZERO),
            now: Time::ZERO,
        }
    }

    /// Returns the first replica of a group of size `replica_count`, as a candidate.
    pub(super) fn trying(replica_count: u16) -> Harness {
        let mut bench = Harness::new(replica_count);
        while matches!(bench.replica.role, RoleState::Following) {
            bench.now = bench.now + Duration::from_millis(50);
            for input in [None, Some(Input::Tick)] {
                input.map(|tick| bench.step(tick));
                for other in 1..replica_count {
                    bench.deliver(other, &bench.heartbeat());
                }
            }
        }
        assert!(matches!(bench.replica.role, RoleState::Trying(_)));
        bench
    }

    /// Returns the first of three replicas, as leader with the promise of the second.
    pub(super) fn leading() -> Harness {
        let mut bench = Harness::trying(3);
        bench.promises(1, frontier());
        assert!(matches!(bench.replica.role, RoleState::Leading(_)));
        bench
    }

    /// Delivers a promise for the current ballot from peer `from`, which reports `frontier`.
    pub(super) fn promises(&mut self, from: u16, frontier: Frontier) -> Vec<Output> {
        self.deliver(
            from,
            &Message::BallotInfo {
                ballot: self.ballot(),
                committed: Vec::new(),
                votes: Vec::new(),
                frontier,
            },
        )
    }

    pub(super) fn ballot(&self) -> Ballot {
        self.replica.last_tried
    }

    /// Returns the heartbeat of a peer that knows of no leader and grants any pre-vote.
    pub(super) fn heartbeat(&self) -> Message {
        Message::Heartbeat(self.beat())
    }

    pub(super) fn beat(&self) -> Heartbeat {
        Heartbeat {
            promised: Ballot::ZERO,
            alive: false,
            stands: Candidacy::No,
            connected: true,
            hears: 0b11,
            leader_age: None,
            frontier: frontier(),
            voted: LogIndex(0),
            votes: true,
            timing: Timing {
                sent: self.now,
                answers: Some((self.now, Duration::ZERO)),
                ..Timing::default()
            },
            advice: Advice::MayStand,
        }
    }

    /// Delivers an event. Returns all outputs, including those that follow from its writes becoming
    /// durable.
    pub(super) fn step(&mut self, input: Input<'_>) -> Vec<Output> {
        let (mut all, mut out) = (Vec::new(), Vec::new());
        self.replica.step(input, self.now, &mut out);
        while !out.is_empty() {
            let write_sequences: Vec<_> = out
                .iter()
                .filter_map(|output| match output {
                    Output::Persist { write_sequence, .. } => Some(*write_sequence),
                    _ => None,
                })
                .collect();
            all.append(&mut out);
            for write_sequence in write_sequences {
                let durable = Input::Durable { write_sequence };
                self.replica.step(durable, self.now, &mut out);
            }
        }
        all.retain(|output| !matches!(output, Output::Wake { .. } | Output::Persist { .. }));
        all
    }

    pub(super) fn deliver(&mut self, from: u16, message: &Message) -> Vec<Output> {
        let (from, message) = (ReplicaId(from), message.to_bytes());
        self.step(Input::Message {
            from,
            message: &message,
        })
    }

    /// Delivers a message, and returns the records written up to and including the next heartbeat.
    pub(super) fn writes(&mut self, from: u16, message: &Message) -> Vec<Record> {
        let (from, message) = (ReplicaId(from), message.to_bytes());
        let mut out = Vec::new();
        let input = Input::Message {
            from,
            message: &message,
        };
        self.replica.step(input, self.now, &mut out);
        self.now = self.now + self.replica.config.settings.heartbeat;
        self.replica.step(Input::Tick, self.now, &mut out);
        let records = out.iter().flat_map(|output| match output {
            Output::Persist { records, .. } => records.clone(),
            _ => Vec::new(),
        });
        records
            .map(|record| Record::from_bytes(&record).unwrap())
            .collect()
    }

    pub(super) fn ask(&mut self, id: RequestId) -> Vec<Output> {
        self.step(Input::Request(Request {
            id,
            acknowledged: 0,
            call: bytes("call"),
        }))
    }

    /// Completes the execution that the replica requested in the outputs `asked`.
    pub(super) fn executed(
        &mut self,
        asked: &[Output],
        delta: &str,
        verdict: Verdict,
    ) -> Vec<Output> {
        let ticket = ticket(asked);
        let execution = Execution {
            delta: bytes(delta),
            reply: bytes("answer"),
            verdict,
        };
        self.step(Input::Executed { ticket, execution })
    }

    pub(super) fn confirmed(&mut self, from: u16, round: u64) -> Vec<Output> {
        let ballot = self.ballot();
        self.deliver(from, &Message::Confirmed { ballot, round })
    }
}

pub(super) fn ticket(asked: &[Output]) -> Ticket {
    let mut tickets = asked.iter().filter_map(|output| match output {
        Output::Execute(Execute { ticket, .. }) => Some(*ticket),
        _ => None,
    });
    tickets.next_back().unwrap()
}

pub(super) fn frontier() -> Frontier {
    Frontier {
        log_index: LogIndex(0),
        id: CommandId::NULL,
    }
}

/// Returns the frontier at `command(number)`.
pub(super) fn up_to(number: u64) -> Frontier {
    let id = command(number).id;
    Frontier {
        log_index: id.log_index,
        id,
    }
}

pub(super) fn messages(out: Vec<Output>, which: impl Fn(&Message) -> bool) -> Vec<Message> {
    out.into_iter()
        .filter_map(|output| match output {
            Output::Send { message, .. } => Message::from_bytes(&message).ok(),
            _ => None,
        })
        .filter(which)
        .collect()
}

/// Returns the recipients of the messages that match `which`.
pub(super) fn receivers(out: &[Output], which: impl Fn(&Message) -> bool) -> Vec<u16> {
    let sent = out.iter().filter_map(|output| match output {
        Output::Send { to, message } => Some((to.0, Message::from_bytes(message).ok()?)),
        _ => None,
    });
    let of_the_kind = sent.filter(|(_, message)| which(message));
    of_the_kind.map(|(to, _)| to).collect()
}

/// Returns the commands that one of three replicas proposes. Each must be sent to both peers.
pub(super) fn proposals(out: &[Output]) -> Vec<Arc<Command>> {
    let sent = messages(out.to_vec(), |message| {
        matches!(message, Message::BeginBallot { .. })
    });
    let commands = sent.into_iter().filter_map(|message| match message {
        Message::BeginBallot { command, .. } => Some(command),
        _ => None,
    });
    let commands: Vec<Arc<Command>> = commands.collect();
    let pairs = commands.chunks(2).map(|pair| match pair {
        [one, other] if one == other => Arc::clone(one),
        _ => panic!("a proposal was not sent to both peers"),
    });
    pairs.collect()
}

/// Returns the ids of the requests to be executed.
pub(super) fn executes(out: &[Output]) -> Vec<RequestId> {
    let ids = out.iter().filter_map(|output| match output {
        Output::Execute(Execute { id, .. }) => Some(*id),
        _ => None,
    });
    ids.collect()
}
