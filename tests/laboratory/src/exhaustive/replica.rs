//! One replica of the model: the real protocol state machine with a service, an instantaneous disk,
//! and the checks that concern a single replica.

use std::collections::BTreeMap;
use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::object::{Damaged, Environment, Execution, Service, Verdict};
use cmsl_runtime::protocol::executive::Role;
use cmsl_runtime::protocol::executive::{
    Ballot, Command, CommandId, Config, Configuration, Executive, Frontier, Message,
};
use cmsl_runtime::protocol::{Bytes, Input, LogIndex, Output, ReplicaId, Request, RequestId};
use cmsl_runtime::wire::Wire;

use super::REPLICAS;
use crate::disk::Disk;
use crate::replica::Replica;

/// The names of the properties that are checked for each replica.
pub const REPLICA_PROPERTIES: [&str; 4] = [
    "dependence",
    "promises kept",
    "exactly once",
    "one sequence",
];
const DEPENDENCE: usize = 0;
const PROMISES: usize = 1;
const ONCE: usize = 2;
const SEQUENCE: usize = 3;

/// An event at one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Event {
    /// The message with this id arrives.
    Message(u32),
    /// The request of this client arrives.
    Request(u8),
    /// The election timeout expires, and the replica starts a ballot.
    Campaign,
    /// The replica crashes and restarts.
    Restart,
}

/// A message in flight.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Envelope {
    pub from: usize,
    pub to: usize,
    pub message: Bytes,
}

/// A replica together with the state of its checks.
#[derive(Debug, Clone)]
pub struct Node {
    replica: Replica<Trail>,
    index: usize,
    /// Whether the replica may crash. If not, its disk is never read and is cleared after each
    /// event.
    restarts: bool,
    judged: CheckState,
    /// Number of ballots that the replica has started.
    pub ballots: u8,
}

/// The replica's behaviour so far, as far as the checks need it.
#[derive(Debug, Clone, Default)]
struct CheckState {
    promised: Option<Ballot>,
    votes: BTreeMap<LogIndex, (Ballot, CommandId)>,
    committed: Vec<Command>,
    has_led: bool,
    proposed_again: usize,
    broken: Option<(&'static str, String)>,
}

/// A summary of a replica's state, from which the model derives its actions and properties.
#[derive(Debug)]
pub struct Summary {
    pub ballots: u8,
    pub takes_requests: bool,
    /// Digests of the committed commands.
    pub committed: Vec<u64>,
    pub has_led: bool,
    /// The highest log index at which the replica proposed a command from an earlier ballot again.
    pub proposed_again: usize,
    /// The first violated property, and a description of the violation.
    pub broken: Option<(&'static str, String)>,
}

/// The frozen clock.
const NOW: Time = Time::from_nanos(1);

fn config(index: usize) -> Config {
    let replica_ids = (0..REPLICAS)
        .map(|replica_id| ReplicaId(replica_id as u16))
        .collect();
    let configuration =
        Configuration::new(replica_ids).expect("the model has at least one replica");
    let mut config = Config::new(ReplicaId(index as u16), configuration);
    config.settings.heartbeat = Duration::ZERO;
    config.election_min = Duration::ZERO;
    config.election_max = Duration::ZERO;
    config.batch_delay = Duration::ZERO;
    config.group_delay = Duration::ZERO;
    config.settings.batch_max = 1;
    config
}

impl Node {
    /// Creates a replica with an empty disk.
    pub fn new(index: usize, restarts: bool) -> Node {
        let mut replica = Replica::default();
        // The outputs of a first start can be ignored.
        let _ = replica.start(config(index), 0, NOW);
        Node {
            replica,
            index,
            restarts,
            judged: CheckState::default(),
            ballots: 0,
        }
    }

    /// Applies an event, runs the checks, and returns the messages sent.
    pub fn happen(&mut self, event: Event, envelope: Option<&Envelope>) -> Vec<Envelope> {
        let before = self.last_committed();
        let mut given = match event {
            Event::Message(_) => envelope.map_or(Vec::new(), |envelope| {
                let (from, message) = (ReplicaId(envelope.from as u16), &envelope.message);
                self.step(Input::Message { from, message })
            }),
            Event::Request(client) => self.step(Input::Request(Request {
                id: RequestId {
                    session: u128::from(client),
                    sequence: 1,
                },
                acknowledged: 0,
                call: Bytes::from([client]),
            })),
            Event::Campaign => {
                self.ballots += 1;
                self.ask(|protocol, out| protocol.stand_now(out))
            }
            Event::Restart => {
                self.judged.committed.clear();
                self.replica.start(config(self.index), 0, NOW)
            }
        };
        given.extend(self.ask(|protocol, out| protocol.forget_incidentals(out)));
        self.note_votes();
        let mut sent = Vec::new();
        let mut answered = Vec::new();
        for output in given {
            match output {
                Output::Send { to, message } => self.send(usize::from(to.0), &message, &mut sent),
                Output::Committed { log_index: number } => self.commit(number),
                Output::Reply { id, reply } => answered.push((id, reply)),
                // The model has no timers, no compaction and no nested calls.
                _ => {}
            }
        }
        self.judge_state();
        self.judge_answers(answered);
        self.tell_frontier(before, &mut sent);
        self.judged.has_led |= self.role() == Some(Role::Leading);
        sent
    }

    fn step(&mut self, input: Input<'_>) -> Vec<Output> {
        self.replica.step(input, NOW, self.index as u64)
    }

    /// Calls a method of the state machine that has no corresponding `Input`, and performs its
    /// outputs.
    fn ask(&mut self, act: impl FnOnce(&mut Executive, &mut Vec<Output>)) -> Vec<Output> {
        let mut out = Vec::new();
        if let Some(replica_id) = &mut self.replica.protocol {
            act(replica_id, &mut out);
        }
        self.replica.perform_all(out, NOW, self.index as u64)
    }

    fn last_committed(&self) -> LogIndex {
        let protocol = self.replica.protocol.as_ref();
        protocol.map_or(LogIndex(0), |protocol| protocol.last_committed())
    }

    fn role(&self) -> Option<Role> {
        let protocol = self.replica.protocol.as_ref();
        protocol.map(Executive::role)
    }

    /// Records the votes that the current event wrote to disk.
    fn note_votes(&mut self) {
        for (number, (ballot, id)) in self.replica.disk.votes() {
            if ballot.replica_id == ReplicaId(self.index as u16) && id.ballot != ballot {
                let number = number.0 as usize;
                self.judged.proposed_again = self.judged.proposed_again.max(number);
            }
            self.judged.votes.insert(number, (ballot, id));
        }
        if !self.restarts {
            self.replica.disk = Disk::default();
        }
    }

    /// Checks that each answered request is committed with the same reply.
    fn judge_answers(&mut self, answered: Vec<(RequestId, Bytes)>) {
        for (id, reply) in answered {
            let entries = self
                .judged
                .committed
                .iter()
                .flat_map(|command| command.done());
            let mut replies = entries.filter(|(entry, ..)| entry.id == id);
            let committed = replies.any(|(_, committed, _)| *committed == reply);
            drop(replies);
            if !committed {
                self.record_violation(ONCE, format!("{id} was answered but not committed"));
            }
        }
    }

    fn send(&mut self, to: usize, bytes: &Bytes, sent: &mut Vec<Envelope>) {
        let Ok(message) = Message::from_bytes(bytes) else {
            return;
        };
        let message = match message {
            Message::Heartbeat(_) => return,
            // `alive` only affects how soon a replica campaigns, which the checker controls here.
            Message::MyNextBallot { ballot, .. } => Message::MyNextBallot {
                ballot,
                alive: false,
            },
            other => other,
        };
        match &message {
            Message::BallotInfo { ballot, .. } => self.promise(*ballot),
            Message::Voted { ballot, id } => {
                self.promise(*ballot);
                let before = LogIndex(id.log_index.0 - 1);
                let vote = self.judged.votes.get(&before);
                let knows = before <= self.last_committed()
                    || vote.is_some_and(|(voted, _)| voted >= ballot);
                if !knows {
                    self.record_violation(
                        DEPENDENCE,
                        format!("voted for {id} without its precedent"),
                    );
                }
            }
            _ => {}
        }
        sent.push(Envelope {
            from: self.index,
            to,
            message: Bytes::from(message.to_bytes()),
        });
    }

    fn promise(&mut self, ballot: Ballot) {
        if let Some(promised) = self.judged.promised.filter(|promised| *promised > ballot) {
            self.record_violation(
                PROMISES,
                format!("used {ballot} after promising {promised}"),
            );
        }
        self.judged.promised = self.judged.promised.max(Some(ballot));
    }

    fn commit(&mut self, number: LogIndex) {
        let protocol = self.replica.protocol.as_ref();
        let Some(command) = protocol.and_then(|protocol| protocol.committed(number)) else {
            self.record_violation(DEPENDENCE, format!("{number} was committed after a gap"));
            return;
        };
        let committed = self.judged.committed.clone();
        let last = committed.last().map_or(CommandId::NULL, |last| last.id);
        if command.precedent != last {
            self.record_violation(
                DEPENDENCE,
                format!(
                    "{} was committed after {last}, which is not its precedent",
                    command.id
                ),
            );
        }
        let mut state = state_after(&committed);
        for (entry, reply, delta) in command.done() {
            let earlier = self
                .judged
                .committed
                .iter()
                .flat_map(|command| &command.entries);
            if earlier.filter(|other| other.id == entry.id).count() > 0 {
                self.record_violation(ONCE, format!("{} was committed twice", entry.id));
            }
            state.extend(delta.iter());
            if **reply != *state {
                let what = format!("{} returned {reply:?} instead of {state:?}", entry.id);
                self.record_violation(SEQUENCE, what);
            }
        }
        self.judged.committed.push(Command::clone(&command));
    }

    /// Checks that the service's committed state is the result of the committed commands.
    fn judge_state(&mut self) {
        let (state, settled) = (
            state_after(&self.judged.committed),
            self.replica.service.settled(),
        );
        if settled != state {
            let what = format!("the state is {settled:?}, not {state:?}");
            self.record_violation(SEQUENCE, what);
        }
    }

    fn record_violation(&mut self, which: usize, what: String) {
        let replica_id = self.index;
        self.judged.broken.get_or_insert((
            REPLICA_PROPERTIES[which],
            format!("replica {replica_id}: {what}"),
        ));
    }

    /// Sends the commit index to the other replicas if it has advanced, as a heartbeat would.
    fn tell_frontier(&mut self, before: LogIndex, sent: &mut Vec<Envelope>) {
        let number = self.last_committed();
        let protocol = self.replica.protocol.as_ref();
        let command = protocol.and_then(|protocol| protocol.committed(number));
        let Some(command) = command.filter(|_| number > before) else {
            return;
        };
        let id = command.id;
        let message = Message::Success {
            frontier: Frontier {
                log_index: number,
                id,
            },
        };
        let message = Bytes::from(message.to_bytes());
        sent.extend(
            (0..REPLICAS)
                .filter(|to| *to != self.index)
                .map(|to| Envelope {
                    from: self.index,
                    to,
                    message: Bytes::clone(&message),
                }),
        );
    }

    pub fn look(&self, digest: impl Fn(&Command) -> u64) -> Summary {
        Summary {
            ballots: self.ballots,
            takes_requests: self.role() != Some(Role::Following),
            committed: self.judged.committed.iter().map(digest).collect(),
            has_led: self.judged.has_led,
            proposed_again: self.judged.proposed_again,
            broken: self.judged.broken.clone(),
        }
    }
}

/// Returns the state that results from these commands.
fn state_after(committed: &[Command]) -> Vec<u8> {
    let deltas = committed.iter().flat_map(Command::done);
    deltas
        .flat_map(|(_, _, delta)| delta.iter().copied())
        .collect()
}

/// A service that appends the client and the executing replica to its state for each execution. The
/// result thus depends on the replica, like that of a nondeterministic method.
#[derive(Debug, Clone, Default)]
struct Trail {
    state: Vec<u8>,
    settled: usize,
}

/// Number of bytes that one execution appends.
const DELTA_BYTES: usize = 2;

impl Trail {
    fn settled(&self) -> &[u8] {
        self.state.get(..self.settled).unwrap_or(&self.state)
    }
}

impl Service for Trail {
    fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let delta = vec![call.first().copied().unwrap_or(0), environment.seed as u8];
        self.state.extend(&delta);
        Execution {
            delta,
            reply: self.state.clone(),
            verdict: Verdict::Completed,
        }
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        self.state.extend(delta);
        Ok(())
    }

    fn undo(&mut self) {
        let left = self.state.len().saturating_sub(DELTA_BYTES);
        self.state.truncate(left);
    }

    fn discard_undo(&mut self) {
        self.settled += DELTA_BYTES;
    }

    fn snapshot(&self) -> Vec<u8> {
        self.settled().to_vec()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
        (self.state, self.settled) = (snapshot.to_vec(), snapshot.len());
        Ok(())
    }

    fn hash(&self) -> [u8; 32] {
        *blake3::hash(self.settled()).as_bytes()
    }
}
