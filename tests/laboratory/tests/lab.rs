//! Devices by name, between which a test delivers or loses each message, with the supply chain of
//! the patent as their service.
//!
//! Heartbeats flow by themselves between the devices that run; every other message waits.

use std::collections::VecDeque;
use std::time::Duration;

use cmsl_laboratory::group::{Group, Wired};
use cmsl_runtime::object::{Damaged, Environment, Execution, Service, Verdict};
use cmsl_runtime::protocol::executive::{Ballot, Command, Config, Message, Record};
use cmsl_runtime::protocol::{Bytes, Input, LogIndex, MayLead, ReplicaId, WriteSequence};
use cmsl_runtime::wire::Wire;

/// Amounts of goods in the warehouses A, B and C.
pub type Goods = [i64; 3];

/// The devices, in the order of their names.
pub struct Lab {
    names: &'static [&'static str],
    group: Group<Warehouses>,
    /// Devices that do not run: their clocks stand still.
    paused: Vec<bool>,
}

impl Lab {
    /// Devices with these names.
    pub fn new(names: &'static [&'static str], settings: impl Fn(&mut Config)) -> Lab {
        let group = Group::new(names.len(), 7, |_, config| settings(config));
        Lab {
            names,
            group,
            paused: vec![false; names.len()],
        }
    }

    /// Lets a device have this on its disk before it starts.
    pub fn write(&mut self, name: &str, record: &Record) {
        let (index, now) = (self.index(name), self.group.now);
        let disk = &mut self.group.replicas[index].disk;
        disk.append(WriteSequence(0), vec![Bytes::from(record.to_bytes())], now);
        disk.sync(now);
    }

    /// Starts all devices.
    pub fn start(&mut self) {
        (0..self.names.len()).for_each(|index| self.group.start(index));
    }

    fn index(&self, name: &str) -> usize {
        self.names.iter().position(|known| *known == name).unwrap()
    }

    /// A device crashes; what it has written stays.
    pub fn crash(&mut self, name: &str) {
        let index = self.index(name);
        self.group.replicas[index].stop();
    }

    /// A device comes back.
    pub fn restart(&mut self, name: &str) {
        let index = self.index(name);
        self.group.start(index);
    }

    /// A device stands still from now on, though messages can still be delivered to it by name.
    pub fn pause(&mut self, name: &str) {
        let index = self.index(name);
        self.paused[index] = true;
    }

    /// Lets time pass, with heartbeats between the devices that run, until this device has sent
    /// something else. Only this one may stand.
    pub fn run_until_sends(&mut self, name: &str) {
        let index = self.index(name);
        for other in 0..self.names.len() {
            if !self.paused[other] {
                let stands = if other == index {
                    MayLead::Yes
                } else {
                    MayLead::No
                };
                self.group.step(other, Input::MayLead(stands));
            }
        }
        for _ in 0..100_000 {
            let mut sent = self.group.wires.iter();
            if sent.any(|wired| wired.from == index && !is_heartbeat(wired)) {
                return;
            }
            self.pass_time();
        }
        panic!("{name} never sends anything");
    }

    /// Lets a moment pass.
    pub fn pass_time(&mut self) {
        self.group.now = self.group.now + Duration::from_millis(1);
        for index in 0..self.names.len() {
            if !self.paused[index] {
                self.group.step(index, Input::Tick);
            }
        }
        // Some are answered at once.
        for _ in 0..2 {
            for beat in self.take(is_heartbeat) {
                if !self.paused[beat.from] && !self.paused[beat.to] {
                    self.group.deliver(&beat);
                }
            }
        }
        self.take(is_heartbeat);
    }

    /// Takes the messages that are accepted off their way.
    fn take(&mut self, accept: impl Fn(&Wired) -> bool) -> Vec<Wired> {
        let wires = std::mem::take(&mut self.group.wires);
        let (taken, rest) = wires.into_iter().partition(accept);
        self.group.wires = rest;
        taken
    }

    /// Delivers the messages that wait from one device to another; gives them as text.
    pub fn deliver(&mut self, from: &str, to: &str) -> String {
        self.deliver_matching(from, to, |_| true)
    }

    /// Delivers those whose text is accepted.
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

    /// Delivers this message, whoever would send it.
    pub fn tell(&mut self, from: &str, to: &str, message: &Message) {
        let wired = Wired {
            from: self.index(from),
            to: self.index(to),
            message: Bytes::from(message.to_bytes()),
        };
        self.group.deliver(&wired);
    }

    /// Loses every message that waits.
    pub fn lose_the_rest(&mut self) {
        self.group.wires.clear();
    }

    /// Loses every message that waits, but those from one device to another.
    pub fn lose_the_rest_but(&mut self, from: &str, to: &str) {
        let (from, to) = (self.index(from), self.index(to));
        self.take(|wired| (wired.from, wired.to) != (from, to));
    }

    /// Loses every message that waits, but those of one device.
    pub fn lose_the_rest_from_others(&mut self, from: &str) {
        let from = self.index(from);
        self.take(|wired| wired.from != from);
    }

    /// A client's request reaches a device; each session makes one.
    pub fn request(&mut self, name: &str, session: u128, call: &str) {
        let index = self.index(name);
        self.group.request(index, session, 1, call.as_bytes());
    }

    /// The amounts at a device, unissued executions included.
    pub fn goods(&self, name: &str) -> Goods {
        self.group.replicas[self.index(name)].service.goods
    }

    /// What a device has issued.
    pub fn committed(&self, name: &str) -> &[Command] {
        &self.group.committed[self.index(name)]
    }

    /// The number of the last command that it knows issued.
    pub fn last(&self, name: &str) -> LogIndex {
        self.group.status(self.index(name)).unwrap().committed
    }

    /// How many requests were answered.
    pub fn answers(&self) -> usize {
        let answers = self.group.answers.iter();
        answers.filter(|(_, answer)| answer.is_ok()).count()
    }
}

fn is_heartbeat(wired: &Wired) -> bool {
    wired.message.first() == Some(&Message::HEARTBEAT)
}

/// A message as the patent writes it.
fn show(wired: &Wired) -> String {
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

/// What a command sets.
fn show_command(command: &Command) -> String {
    let sets: Vec<String> = command
        .done()
        .map(|(_, _, delta)| String::from_utf8_lossy(delta).into_owned())
        .collect();
    format!("<{}>", sets.join("; "))
}

/// The ballot of this round that a device owns.
pub fn ballot(round: u64, replica_id: u16) -> Ballot {
    Ballot {
        round,
        replica_id: ReplicaId(replica_id),
    }
}

/// The service: runs `inbound A 500` or `transfer A B 100`.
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
        panic!("nothing is compacted here")
    }

    fn restore(&mut self, _: &[u8]) -> Result<(), Damaged> {
        panic!("nothing is compacted here")
    }

    fn hash(&self) -> [u8; 32] {
        [0; 32]
    }
}
