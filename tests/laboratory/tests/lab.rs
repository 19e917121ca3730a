//! A test harness with named replicas of a supply chain service, which moves goods between
//! warehouses.
//!
//! Heartbeats between running replicas are delivered automatically. Every other message waits until
//! the test delivers or drops it.

use std::collections::VecDeque;
use std::time::Duration;

use cmsl_laboratory::group::{Group, InFlight};
use cmsl_runtime::object::{Damaged, Environment, Execution, Service, Verdict};
use cmsl_runtime::protocol::executive::{Ballot, Command, Config, Message, Record};
use cmsl_runtime::protocol::{Bytes, Input, LogIndex, MayServe, ReplicaId, WriteSequence};
use cmsl_runtime::wire::Wire;

/// Amounts of goods in the warehouses A, B and C.
pub type Goods = [i64; 3];

/// A group of replicas, indexed in the order of `names`.
pub struct Lab {
    names: &'static [&'static str],
    group: Group<Warehouses>,
    /// Whether each replica is paused. A paused replica gets no ticks or heartbeats.
    paused: Vec<bool>,
}

impl Lab {
    /// Creates a replica for each name, without starting it.
    pub fn new(names: &'static [&'static str], settings: impl Fn(&mut Config)) -> Lab {
        let group = Group::new(names.len(), 7, |_, config| settings(config));
        Lab {
            names,
            group,
            paused: vec![false; names.len()],
        }
    }

    /// Writes a record to a replica's disk before the replica starts.
    pub fn write(&mut self, name: &str, record: &Record) {
        let (index, now) = (self.index(name), self.group.now);
        let disk = &mut self.group.replicas[index].disk;
        disk.append(WriteSequence(0), vec![Bytes::from(record.to_bytes())], now);
        disk.sync(now);
    }

    /// Starts all replicas.
    pub fn start(&mut self) {
        (0..self.names.len()).for_each(|index| self.group.start(index));
    }

    fn index(&self, name: &str) -> usize {
        self.names.iter().position(|known| *known == name).unwrap()
    }

    /// Crashes a replica. Its disk keeps all writes.
    pub fn crash(&mut self, name: &str) {
        let index = self.index(name);
        self.group.replicas[index].stop();
    }

    /// Restarts a replica from its disk.
    pub fn restart(&mut self, name: &str) {
        let index = self.index(name);
        self.group.start(index);
    }

    /// Pauses a replica for the rest of the test. Messages can still be delivered to it explicitly.
    pub fn pause(&mut self, name: &str) {
        let index = self.index(name);
        self.paused[index] = true;
    }

    /// Advances time until this replica sends a message other than a heartbeat. No other replica
    /// may campaign.
    pub fn run_until_sends(&mut self, name: &str) {
        let index = self.index(name);
        for other in 0..self.names.len() {
            if !self.paused[other] {
                let stands = if other == index {
                    MayServe::Yes
                } else {
                    MayServe::No
                };
                self.group.step(other, Input::MayServe(stands));
            }
        }
        for _ in 0..100_000 {
            let mut sent = self.group.wires.iter();
            if sent.any(|wired| wired.from == index && !is_heartbeat(wired)) {
                return;
            }
            self.pass_time();
        }
        panic!("{name} sent nothing but heartbeats");
    }

    /// Advances time by one millisecond and exchanges heartbeats.
    pub fn pass_time(&mut self) {
        self.group.now = self.group.now + Duration::from_millis(1);
        for index in 0..self.names.len() {
            if !self.paused[index] {
                self.group.step(index, Input::Tick);
            }
        }
        // Two rounds, because some heartbeats get an immediate response.
        for _ in 0..2 {
            for beat in self.take(is_heartbeat) {
                if !self.paused[beat.from] && !self.paused[beat.to] {
                    self.group.deliver(&beat);
                }
            }
        }
        self.take(is_heartbeat);
    }

    /// Removes and returns the messages in flight that match `accept`.
    fn take(&mut self, accept: impl Fn(&InFlight) -> bool) -> Vec<InFlight> {
        let wires = std::mem::take(&mut self.group.wires);
        let (taken, rest) = wires.into_iter().partition(accept);
        self.group.wires = rest;
        taken
    }

    /// Delivers all messages in flight from one replica to another, and returns them formatted as a
    /// string.
    pub fn deliver(&mut self, from: &str, to: &str) -> String {
        self.deliver_matching(from, to, |_| true)
    }

    /// Like `deliver`, but only for messages whose formatted string matches `accept`.
    pub fn deliver_matching(
        &mut self,
        from: &str,
        to: &str,
        accept: impl Fn(&str) -> bool,
    ) -> String {
        let (from, to) = (self.index(from), self.index(to));
        let chosen =
            self.take(|wired| wired.from == from && wired.to == to && accept(&show(wired)));
        let mut texts = Vec::new();
        for wired in chosen.iter().filter(|wired| !is_heartbeat(wired)) {
            texts.push(show(wired));
            self.group.deliver(wired);
        }
        texts.join(", ")
    }

    /// Delivers a fabricated message.
    pub fn tell(&mut self, from: &str, to: &str, message: &Message) {
        let wired = InFlight {
            from: self.index(from),
            to: self.index(to),
            message: Bytes::from(message.to_bytes()),
        };
        self.group.deliver(&wired);
    }

    /// Drops all messages in flight.
    pub fn lose_the_rest(&mut self) {
        self.group.wires.clear();
    }

    /// Drops all messages in flight except those from `from` to `to`.
    pub fn lose_the_rest_but(&mut self, from: &str, to: &str) {
        let (from, to) = (self.index(from), self.index(to));
        self.take(|wired| (wired.from, wired.to) != (from, to));
    }

    /// Drops all messages in flight except those sent by `from`.
    pub fn lose_the_rest_from_others(&mut self, from: &str) {
        let from = self.index(from);
        self.take(|wired| wired.from != from);
    }

    /// Delivers the only request of a session to a replica.
    pub fn request(&mut self, name: &str, session: u128, call: &str) {
        let index = self.index(name);
        self.group.request(index, session, 1, call.as_bytes());
    }

    /// Returns the amounts at a replica, including uncommitted executions.
    pub fn goods(&self, name: &str) -> Goods {
        self.group.replicas[self.index(name)].service.goods
    }

    /// Returns the commands that a replica has committed since its last start.
    pub fn committed(&self, name: &str) -> &[Command] {
        &self.group.committed[self.index(name)]
    }

    /// Returns a replica's commit index.
    pub fn last(&self, name: &str) -> LogIndex {
        self.group.status(self.index(name)).unwrap().committed
    }

    /// Returns the number of replies sent to clients, excluding refusals.
    pub fn answers(&self) -> usize {
        let answers = self.group.answers.iter();
        answers.filter(|(_, answer)| answer.is_ok()).count()
    }
}

fn is_heartbeat(wired: &InFlight) -> bool {
    wired.message.first() == Some(&Message::HEARTBEAT)
}

/// Formats a message as its name and main fields, such as `Voted(1, 17)` for a vote at log index 1
/// in ballot 17.
fn show(wired: &InFlight) -> String {
    let message = Message::from_bytes(&wired.message).unwrap();
    match &message {
        Message::NextBallot { ballot, first } => {
            format!("NextBallot({}, {first})", ballot.round)
        }
        Message::BallotInfo {
            ballot,
            committed,
            votes,
            frontier,
        } => {
            let d: Vec<String> = committed
                .iter()
                .map(|command| show_command(command))
                .collect();
            let v: Vec<String> = votes
                .iter()
                .map(|vote| {
                    format!(
                        "({}, {}, {})",
                        vote.command.log_index(),
                        vote.ballot.round,
                        show_command(&vote.command)
                    )
                })
                .collect();
            format!(
                "BallotInfo({}, {{{}}}, {{{}}}, frontier {})",
                ballot.round,
                d.join(", "),
                v.join(", "),
                frontier.log_index
            )
        }
        Message::MyNextBallot { ballot, .. } => format!("MyNextBal({})", ballot.round),
        Message::BeginBallot {
            ballot, command, ..
        } => {
            format!(
                "BeginBallot({}, {}, {})",
                command.log_index(),
                ballot.round,
                show_command(command)
            )
        }
        Message::Voted { ballot, id } => format!("Voted({}, {})", id.log_index, ballot.round),
        Message::Success { frontier } => format!("Success({})", frontier.log_index),
        Message::Commands { commands, .. } => {
            let all: Vec<String> = commands
                .iter()
                .map(|command| {
                    format!(
                        "Success({}, {})",
                        command.log_index(),
                        show_command(command)
                    )
                })
                .collect();
            all.join(", ")
        }
        other => format!("{other:?}"),
    }
}

/// Formats the assignments in a command's deltas.
fn show_command(command: &Command) -> String {
    let sets: Vec<String> = command
        .done()
        .map(|(_, _, delta)| String::from_utf8_lossy(delta).into_owned())
        .collect();
    format!("<{}>", sets.join("; "))
}

pub fn ballot(round: u64, replica_id: u16) -> Ballot {
    Ballot {
        round,
        replica_id: ReplicaId(replica_id),
    }
}

/// The supply chain service. It executes calls such as `inbound A 500` and `transfer A B 100`.
#[derive(Debug, Clone, Default)]
pub struct Warehouses {
    goods: Goods,
    undo: VecDeque<Goods>,
}

impl Service for Warehouses {
    fn execute(&mut self, call: &[u8], _: &Environment) -> Execution {
        let text = String::from_utf8(call.to_vec()).unwrap();
        let words: Vec<&str> = text.split(' ').collect();
        let place = |name: &str| usize::from(name.as_bytes()[0] - b'A');
        let mut goods = self.goods;
        let delta = match words[..] {
            ["inbound", at, amount] => {
                goods[place(at)] += amount.parse::<i64>().unwrap();
                format!("{at}={}", goods[place(at)])
            }
            ["transfer", from, to, amount] => {
                let amount: i64 = amount.parse().unwrap();
                goods[place(from)] -= amount;
                goods[place(to)] += amount;
                let (left, there) = (goods[place(from)], goods[place(to)]);
                format!("{from}={left} {to}={there}")
            }
            _ => panic!("no such function: {text}"),
        };
        self.undo.push_back(self.goods);
        if goods.iter().any(|amount| *amount < 0) {
            return Execution {
                delta: Vec::new(),
                reply: b"insufficient".to_vec(),
                verdict: Verdict::PreconditionFailed,
            };
        }
        self.goods = goods;
        Execution {
            reply: delta.clone().into_bytes(),
            delta: delta.into_bytes(),
            verdict: Verdict::Completed,
        }
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        self.undo.push_back(self.goods);
        for set in str::from_utf8(delta).unwrap().split_whitespace() {
            let (name, amount) = set.split_once('=').unwrap();
            self.goods[usize::from(name.as_bytes()[0] - b'A')] = amount.parse().unwrap();
        }
        Ok(())
    }

    fn undo(&mut self) {
        self.goods = self.undo.pop_back().unwrap();
    }

    fn discard_undo(&mut self) {
        self.undo.pop_front().unwrap();
    }

    fn snapshot(&self) -> Vec<u8> {
        panic!("these tests take no snapshots")
    }

    fn restore(&mut self, _: &[u8]) -> Result<(), Damaged> {
        panic!("these tests take no snapshots")
    }

    fn hash(&self) -> [u8; 32] {
        [0; 32]
    }
}
