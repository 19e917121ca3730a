//! Simulates clients and replicas of one cell on random schedules, which are far more hostile than those
//! of a real network. Replicas crash and lose their storage while the members keep changing.

mod host;

use super::operation::{Next, Operation, Writer};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::random::Random;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_protocol::register::{
    Base, Cell, Group, Member, Proposal, Quorums, Response, State, Store, Tag,
};
use cmsl_protocol::{Bytes, Input, Output, Protocol, ReplicaId, Request, RequestId};
use host::{Host, READ};
use std::collections::BTreeSet;
use std::time::Duration;

const HOSTS: u16 = 6;
const CLIENTS: u16 = 4;
/// The address of the directory. Hosts come before it, and clients after it.
const DIRECTORY: u16 = HOSTS;
/// The address of the services of all hosts.
const SERVICE: u16 = u16::MAX;
const STEPS: u64 = 6_000;

#[derive(Clone)]
enum Packet {
    Peer(Bytes),
    Request(Request),
    Reply(u64, Response),
    Proposal(Bytes),
    /// Tells a host the directory's current record.
    News,
    /// Completes a host's oldest write to disk.
    Sync,
    /// Ends the query that a host is running.
    Executed,
}

/// A call in progress.
struct Call {
    operation: Operation,
    /// The number of its current phase.
    phase: u64,
    /// Its index in the history.
    index: usize,
    is_read: bool,
}

/// A call as its client saw it. Times are counted in steps.
#[derive(Clone, Copy, Debug)]
struct Event {
    /// The value that is written, or that was read. The initial value is 0.
    value: Option<u64>,
    invoked: u64,
    returned: u64,
}

struct World {
    random: Random,
    step: u64,
    group: Group,
    wanted: BTreeSet<ReplicaId>,
    hosts: Vec<Host>,
    calls: SortedMap<u16, Call>,
    /// The packets in flight, each with its sender and receiver.
    packets: Vec<(u16, u16, Packet)>,
    /// The links that currently deliver nothing. That of a host to itself is its disk.
    stalled: BTreeSet<(u16, u16)>,
    /// All proposals so far. A late copy of each can arrive at any time.
    proposals: BTreeSet<Bytes>,
    history: Vec<Event>,
    /// The tag of each value.
    tags: SortedMap<u64, Tag>,
    /// The highest tag that a finished call has written or read.
    acknowledged: Tag,
    /// The host that is taking a backup, and the tag that the backup must have.
    backup: Option<(u16, Tag)>,
    backups: usize,
}

impl World {
    fn new(seed: u64) -> Self {
        let (members, tolerance) =
            [(3, 1), (3, 1), (4, 1), (5, 2), (5, 1), (3, 0)][seed as usize % 6];
        let member = |id| Member {
            replica_id: ReplicaId(id),
            incarnation: 0,
        };
        let mut group = Group::new(tolerance, (0..members).map(member).collect());
        let (delta, reply) = Default::default();
        group.base = Some(Base { delta, reply });
        let mut world = Self {
            random: Random::new(seed),
            step: 0,
            wanted: group.replica_ids().collect(),
            group,
            hosts: Vec::new(),
            calls: SortedMap::new(),
            packets: Vec::new(),
            stalled: BTreeSet::new(),
            proposals: BTreeSet::new(),
            history: Vec::new(),
            tags: SortedMap::new(),
            acknowledged: Tag::default(),
            backup: None,
            backups: 0,
        };
        for id in 0..HOSTS {
            world.hosts.push(Host::new(id, world.group.clone()));
            world.restart(id);
        }
        world
    }

    fn now(&self) -> Time {
        Time::ZERO + Duration::from_millis(self.step)
    }

    fn any(&mut self, count: u16) -> u16 {
        self.random.below(count.into()) as u16
    }

    fn restart(&mut self, id: u16) {
        self.backup.take_if(|(host, _)| *host == id);
        let (seed, now) = (self.random.bits(), self.now());
        let outputs = self.hosts[usize::from(id)].restart(seed, now);
        self.send(id, outputs);
        self.packets.push((DIRECTORY, id, Packet::News));
    }

    fn input(&mut self, id: u16, input: Input<'_>) {
        let now = self.now();
        let outputs = self.hosts[usize::from(id)].step(input, now);
        self.send(id, outputs);
    }

    fn send(&mut self, from: u16, outputs: Vec<Output>) {
        let packets = outputs.into_iter().filter_map(|output| match output {
            Output::Send { to, message } => Some((to.0, Packet::Peer(message))),
            Output::Directory(proposal) => Some((DIRECTORY, Packet::Proposal(proposal))),
            Output::Persist { .. } | Output::SaveSnapshot { .. } => Some((from, Packet::Sync)),
            Output::Execute(_) => Some((SERVICE, Packet::Executed)),
            Output::Reply { id, reply } => Some((
                id.session as u16,
                Packet::Reply(id.sequence, Response::in_reply(&reply)?),
            )),
            _ => None,
        });
        self.packets
            .extend(packets.map(|(to, packet)| (from, to, packet)));
    }

    /// Sends a client's request to most of the members, and perhaps to other hosts.
    fn request(&mut self, client: u16, sequence: u64, call: Vec<u8>) {
        if let Some(Store { cell, .. }) = Store::in_call(&call) {
            self.tags
                .extend(u64::from_bytes(&cell.value).map(|value| (value, cell.tag)));
        }
        let request = Request {
            id: RequestId {
                session: client.into(),
                sequence,
            },
            acknowledged: 0,
            call: call.into(),
        };
        for host in 0..HOSTS {
            if self.group.replica_ids().any(|it| it.0 == host) != self.random.one_in(5) {
                self.packets
                    .push((client, host, Packet::Request(request.clone())));
            }
        }
    }

    /// Lets a client begin a call, or repeat its request.
    fn prompt(&mut self, client: u16) {
        let (step, index) = (self.step, self.history.len());
        if !self.calls.contains_key(&client) {
            let value = self.random.one_in(2).then_some(step);
            let writer = Writer {
                session: client.into(),
                write: step,
                has_journal: false,
            };
            let operation = Operation::new(value.unwrap_or(READ).to_bytes(), writer);
            let (invoked, returned, phase) = (step, u64::MAX, RequestId::READS + step);
            self.history.push(Event {
                value,
                invoked,
                returned,
            });
            self.calls.insert(
                client,
                Call {
                    operation,
                    phase,
                    index,
                    is_read: value.is_none(),
                },
            );
        }
        let call = &self.calls[&client];
        let mut request = call.operation.request();
        // Every other read comes from a client with a read-only key.
        let event = &self.history[call.index];
        let is_reader = call.is_read && event.invoked.is_multiple_of(2);
        if let Some(store) = Store::in_call(&request).filter(|_| is_reader) {
            request = store.to_check();
        }
        self.request(client, call.phase, request);
    }

    fn handle_reply(&mut self, host: u16, client: u16, phase: u64, response: Response) {
        let Some(call) = self.calls.get_mut(&client).filter(|it| it.phase == phase) else {
            return;
        };
        call.operation.record(HostId(host), response);
        match call.operation.next(&mut Vec::new()) {
            Next::Wait => {}
            Next::Send => {
                call.phase = RequestId::READS + self.step;
                self.prompt(client);
            }
            Next::Finish(reply, complete) => {
                let event = &mut self.history[call.index];
                event
                    .value
                    .get_or_insert_with(|| u64::from_bytes(&reply.body).unwrap_or(0));
                event.returned = self.step;
                self.calls.remove(&client);
                let tag = event.value.and_then(|value| self.tags.get(&value));
                self.acknowledged = self.acknowledged.max(tag.copied().unwrap_or_default());
                if let Some(complete) = complete {
                    self.request(client, u64::MAX, complete.to_call());
                }
            }
        }
    }

    fn deliver(&mut self) {
        let index = self.random.below(self.packets.len().max(1) as u64) as usize;
        let is_open = |(from, to, _): &&(u16, u16, Packet)| !self.stalled.contains(&(*from, *to));
        if self.packets.get(index).filter(is_open).is_none() {
            return;
        }
        match self.packets.swap_remove(index) {
            (from, to, Packet::Peer(message)) => {
                let (from, message) = (ReplicaId(from), &message[..]);
                self.input(to, Input::Message { from, message });
            }
            (_, to, Packet::Request(request)) => self.input(to, Input::Request(request)),
            (from, to, Packet::Reply(phase, response)) => {
                self.handle_reply(from, to, phase, response)
            }
            (_, _, Packet::Proposal(proposal)) => {
                self.proposals.insert(Bytes::clone(&proposal));
                if let Some(group) = self.group.after(Proposal::from_bytes(&proposal).unwrap()) {
                    self.group = group;
                    self.announce();
                }
            }
            (_, to, Packet::News) => {
                self.hosts[usize::from(to)].group = self.group.clone();
                let replica_ids = self.wanted.clone();
                self.input(to, Input::Members { replica_ids });
                self.input(to, Input::Directory(&self.group.to_bytes()));
            }
            (from, _, Packet::Executed) => {
                if let Some((ticket, execution)) = self.hosts[usize::from(from)].executed.take() {
                    self.input(from, Input::Executed { ticket, execution });
                }
            }
            (_, to, Packet::Sync) => {
                if let Some(write_sequence) = self.hosts[usize::from(to)].sync() {
                    self.input(to, Input::Durable { write_sequence });
                }
            }
        }
    }

    fn announce(&mut self) {
        self.packets
            .extend((0..HOSTS).map(|to| (DIRECTORY, to, Packet::News)));
    }

    /// Makes something happen other than the delivery of a packet.
    fn disturb(&mut self) {
        let (host, client) = (self.any(HOSTS), DIRECTORY + 1 + self.any(CLIENTS));
        match self.random.below(400) {
            0..4 => self.restart(host),
            4 if self.random.one_in(4) => {
                self.hosts[usize::from(host)].lose_storage();
                self.restart(host);
            }
            5..8 => {
                let count = self.wanted.len();
                while self.wanted.len() >= count {
                    let gone = self.any(HOSTS);
                    self.wanted.retain(|it| it.0 != gone && it.0 != host);
                }
                while self.wanted.len() < count {
                    let new = self.any(HOSTS);
                    self.wanted.insert(ReplicaId(new));
                }
                self.announce();
            }
            8..14 => drop(self.calls.remove(&client)),
            14..18 => self.input(host, Input::WantSnapshot),
            18..22 => {
                self.hosts[usize::from(host)].machine().begin_backup();
                self.backup = Some((host, self.acknowledged));
            }
            22..32 => {
                let nodes = DIRECTORY + 1 + CLIENTS;
                self.stalled = (0..16)
                    .map(|_| (self.any(nodes), self.any(nodes)))
                    .collect();
                let [deaf, slow, busy] = [(); 3].map(|()| self.any(HOSTS));
                self.stalled.extend([
                    (DIRECTORY, host),
                    (DIRECTORY, deaf),
                    (slow, slow),
                    (busy, SERVICE),
                ]);
            }
            32..40 => {
                let copies = self.proposals.iter().cloned().map(Packet::Proposal);
                self.packets
                    .extend(copies.take(12).map(|it| (host, DIRECTORY, it)));
            }
            40..200 => self.input(host, Input::Tick),
            _ if !self.calls.contains_key(&client) || self.random.one_in(5) => self.prompt(client),
            _ => {}
        }
    }

    fn check_backup(&mut self) -> Result<(), String> {
        let Some((host, least)) = self.backup else {
            return Ok(());
        };
        let Some((_, parts)) = self.hosts[usize::from(host)].machine().snapshot() else {
            return Ok(());
        };
        (self.backup, self.backups) = (None, self.backups + 1);
        let cells = State::decode(&parts[0]).unwrap().cells;
        match cells.first().map_or(Tag::default(), |cell| cell.tag) {
            tag if tag < least => Err(format!("a backup has {tag:?}, but {least:?} was answered")),
            _ => Ok(()),
        }
    }

    /// Checks that no read quorum could miss a finished call, even if all hosts lost power now. Few
    /// schedules go on to make the read that would show it.
    fn check_quorums(&self) -> Result<(), String> {
        let answers = self
            .hosts
            .iter()
            .filter_map(|it| it.answer_after_power_loss(self.now()));
        let stale = Vec::from_iter(answers.filter(|(_, tag)| *tag < self.acknowledged));
        for (epoch, _) in &stale {
            let count = stale.iter().filter(|(other, _)| other == epoch).count();
            if count >= Quorums::of(epoch.members.len(), self.group.tolerance).read {
                return Err(format!(
                    "a read in {epoch:?} can miss {:?}",
                    self.acknowledged
                ));
            }
        }
        Ok(())
    }

    /// Checks that no two values each have a call that returned before a call of the other was invoked.
    fn check_history(&self) -> Result<(), String> {
        let mut values = SortedMap::from([(0, (0, 0))]);
        for (value, event) in self.history.iter().filter_map(|it| Some((it.value?, it))) {
            let (returned, invoked) = values.entry(value).or_insert((u64::MAX, 0));
            (*returned, *invoked) = (event.returned.min(*returned), event.invoked.max(*invoked));
        }
        for (one, (returned, invoked)) in &values {
            let mut others = values.range(one + 1..);
            if let Some((other, _)) = others.find(|(_, it)| *returned < it.1 && it.0 < *invoked) {
                return Err(format!(
                    "the values {one} and {other} each came before the other"
                ));
            }
        }
        Ok(())
    }

    fn run(&mut self) -> Result<(), String> {
        while self.step < STEPS {
            self.step += 1;
            let before = (self.acknowledged, self.group.active.number);
            match self.random.one_in(4 + self.packets.len() as u64 / 8) {
                true => self.disturb(),
                false => self.deliver(),
            }
            self.check_backup()?;
            if before != (self.acknowledged, self.group.active.number)
                || self.step.is_multiple_of(40)
            {
                self.check_quorums()?;
            }
        }
        self.check_history()
    }
}

fn assert_linearizable(seeds: std::ops::Range<u64>) {
    let (runs, mut calls, mut epochs, mut backups) = (seeds.clone().count(), 0, 0, 0);
    for seed in seeds {
        let mut world = World::new(seed);
        assert_eq!(world.run(), Ok(()), "seed {seed}");
        calls += world
            .history
            .iter()
            .filter(|it| it.returned < u64::MAX)
            .count();
        epochs += world.group.active.number as usize - 1;
        backups += world.backups;
    }
    println!("{runs} runs: {calls} calls, {epochs} epochs and {backups} backups completed");
    assert!(calls > 10 * runs && epochs > runs / 2 && backups > runs / 2);
}

#[test]
fn cell_is_linearizable_on_a_few_schedules() {
    assert_linearizable(0..24);
}

#[test]
#[ignore = "takes long"]
fn cell_is_linearizable_on_many_schedules() {
    assert_linearizable(0..2_000);
}

#[test]
fn query_that_outlasts_its_epoch_is_not_answered() {
    let mut world = World::new(0);
    let request = Request {
        id: RequestId {
            session: 9,
            sequence: RequestId::READS + 1,
        },
        acknowledged: 0,
        call: READ.to_bytes().into(),
    };
    world.input(0, Input::Request(request));
    world.group.active.number += 1;
    world.input(0, Input::Directory(&world.group.to_bytes()));
    let (now, host) = (world.now(), &mut world.hosts[0]);
    let (ticket, execution) = host.executed.take().unwrap();
    let outputs = host.step(Input::Executed { ticket, execution }, now);
    assert!(
        matches!(outputs[..], [Output::Refused { .. }]),
        "{outputs:?}"
    );
}

#[test]
fn store_of_a_read_only_client_changes_nothing() {
    let mut world = World::new(0);
    let store = Store {
        base: cmsl_base::wire::checksum(&[&[]]),
        cell: Cell {
            name: "cell".into(),
            tag: Tag {
                count: 1,
                ..Tag::default()
            },
            value: 1_u64.to_bytes().into(),
        },
        is_complete: false,
    };
    let mut is_written = |sequence: u64, call: Vec<u8>| {
        let id = RequestId {
            session: 9,
            sequence: RequestId::READS + sequence,
        };
        let (acknowledged, call, now) = (0, call.into(), world.now());
        let request = Request {
            id,
            acknowledged,
            call,
        };
        let outputs = world.hosts[0].step(Input::Request(request), now);
        outputs
            .iter()
            .any(|it| matches!(it, Output::Persist { .. }))
    };
    assert!(!is_written(1, store.to_check()));
    assert!(is_written(2, store.to_call()));
}
