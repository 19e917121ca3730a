//! Tests elections with slow disks, high latency and low bandwidth. The group must still elect a
//! leader, and keep it unless another replica would do better.
//!
//! In the other protocol tests, messages and writes take milliseconds. Here each test sets their
//! duration, and one client makes one request at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cmsl_laboratory::group::Echo;
use cmsl_laboratory::replica::{Done, Replica};
use cmsl_runtime::clock::Time;
use cmsl_runtime::object::Environment;
use cmsl_runtime::protocol::executive::{Config, Configuration};
use cmsl_runtime::protocol::{
    Bytes, Input, Output, Protocol, ReplicaId, Request, RequestId, Status,
};

/// Overhead of each message on the wire, in bytes.
const HEADERS: usize = 70;
/// Interval at which the client looks for the leader and sends its current request.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

enum Event {
    /// A message has reached the receiver's link, and still has to pass through it.
    Comes(usize, usize, Bytes),
    Message(usize, usize, Bytes),
    Synced(usize),
    Wake(usize),
    Client,
}

/// The speed of one replica's disk and link.
#[derive(Debug, Clone, Copy)]
struct Pace {
    /// Duration of a sync. A sync starts only after the previous one has finished.
    sync: Duration,
    /// One-way latency to the network. A message takes the sum of the sender's and the receiver's.
    distance: Duration,
    /// Bandwidth of the link in each direction.
    bytes_a_second: u64,
}

const FAST: Pace = Pace {
    sync: Duration::from_micros(200),
    distance: Duration::from_micros(100),
    bytes_a_second: 1 << 30,
};

struct World {
    now: Time,
    events: BTreeMap<(Time, u64), Event>,
    count: u64,
    replicas: Vec<Replica<Echo>>,
    paces: Vec<Pace>,
    /// The times at which each replica's link becomes idle: outbound, then inbound.
    free: Vec<[Time; 2]>,
    /// The time at which each disk finishes its pending writes.
    disks: Vec<Time>,
    wakes: Vec<Time>,
    /// An isolated replica, which can neither send nor receive.
    away: Option<usize>,
    call: Bytes,
    sequence: u64,
    answered: u64,
    /// The successive leaders.
    leaders: Vec<usize>,
}

impl World {
    fn new(paces: &[Pace], seed: u64) -> World {
        let all: Vec<ReplicaId> = (0..paces.len()).map(|at| ReplicaId(at as u16)).collect();
        let configuration = Configuration::new(all.clone()).unwrap();
        let count = paces.len();
        let mut world = World {
            now: Time::from_nanos(1),
            events: BTreeMap::new(),
            count: 0,
            replicas: vec![Replica::default(); count],
            paces: paces.to_vec(),
            free: vec![[Time::ZERO; 2]; count],
            disks: vec![Time::ZERO; count],
            wakes: vec![Time::NEVER; count],
            away: None,
            call: Bytes::from([7; 500]),
            sequence: 1,
            answered: 0,
            leaders: Vec::new(),
        };
        for (index, replica_id) in all.into_iter().enumerate() {
            let mut config = Config::new(replica_id, configuration.clone());
            config.settings.snapshot_bytes = usize::MAX;
            let seed = seed << 8 | index as u64;
            let out = world.replicas[index].start(config, seed, world.now);
            world.perform(index, out);
            world.step(index, Input::Tick);
        }
        world.at(world.now, Event::Client);
        world
    }

    fn at(&mut self, time: Time, event: Event) {
        self.count += 1;
        self.events.insert((time, self.count), event);
    }

    fn step(&mut self, index: usize, input: Input<'_>) {
        let mut out = Vec::new();
        let protocol = self.replicas[index].protocol.as_mut().unwrap();
        protocol.step(input, self.now, &mut out);
        self.perform(index, out);
    }

    fn perform(&mut self, index: usize, out: Vec<Output>) {
        for output in out {
            match output {
                Output::Send { to, message } => self.send(index, usize::from(to.0), message),
                Output::Persist {
                    write_sequence,
                    records,
                } => {
                    let done = self.write(index);
                    self.replicas[index]
                        .disk
                        .append(write_sequence, records, done);
                }
                Output::Wake { at } => {
                    self.wakes[index] = at;
                    self.at(at.max(self.now), Event::Wake(index));
                }
                Output::Reply { id, .. } if id.sequence == self.sequence => {
                    self.sequence += 1;
                    self.answered += 1;
                }
                other => {
                    self.replicas[index].take(other);
                }
            }
        }
        while let Some(operation) = self.replicas[index].next_operation() {
            let environment = Environment::isolated(self.now.nanos(), 0);
            let done = self.replicas[index].perform(operation, &environment);
            if let Some(Done::Input(input)) = done {
                self.step(index, input);
            }
        }
    }

    /// Schedules the sync of a write that starts now, and returns its completion time.
    fn write(&mut self, index: usize) -> Time {
        let sync = self.paces[index].sync;
        let busy = self.disks[index];
        // Writes that arrive while the disk is busy share the next sync.
        let done = if busy > self.now + sync {
            busy
        } else {
            busy.max(self.now) + sync
        };
        self.disks[index] = done;
        self.at(done, Event::Synced(index));
        done
    }

    fn send(&mut self, from: usize, to: usize, message: Bytes) {
        if self.away == Some(from) || self.away == Some(to) {
            return;
        }
        let sent = self.through(from, 0, &message);
        let distance = self.paces[from].distance + self.paces[to].distance;
        self.at(sent + distance, Event::Comes(from, to, message));
    }

    /// Queues a message on a replica's link (`way` 0 is outbound, 1 is inbound), and returns the
    /// time at which its transmission ends.
    fn through(&mut self, replica_id: usize, way: usize, message: &[u8]) -> Time {
        let bytes = (message.len() + HEADERS) as u64;
        let takes =
            Duration::from_nanos(bytes * 1_000_000_000 / self.paces[replica_id].bytes_a_second);
        let free = &mut self.free[replica_id][way];
        *free = self.now.max(*free) + takes;
        *free
    }

    fn ask(&mut self) {
        let leading = (0..self.replicas.len())
            .filter(|index| self.status(*index).serves)
            .max_by_key(|index| self.status(*index).round);
        let Some(leader) = leading else {
            return;
        };
        if self.leaders.last() != Some(&leader) {
            self.leaders.push(leader);
        }
        let request = Request {
            id: RequestId {
                session: 1,
                sequence: self.sequence,
            },
            acknowledged: self.sequence - 1,
            call: Bytes::clone(&self.call),
        };
        self.step(leader, Input::Request(request));
    }

    /// Runs the simulation for the given time.
    fn pass(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(entry) = self.events.first_entry()
            && entry.key().0 <= until
        {
            let ((time, _), event) = entry.remove_entry();
            self.now = self.now.max(time);
            match event {
                Event::Comes(from, to, message) => {
                    let here = self.through(to, 1, &message);
                    self.at(here, Event::Message(from, to, message));
                }
                Event::Message(from, to, message) => {
                    let (from, message) = (ReplicaId(from as u16), &message);
                    self.step(to, Input::Message { from, message });
                }
                Event::Synced(index) => {
                    if let Some(write_sequence) = self.replicas[index].disk.sync(self.now) {
                        self.step(index, Input::Durable { write_sequence });
                    }
                }
                Event::Wake(index) if self.wakes[index] <= self.now => {
                    self.step(index, Input::Tick);
                }
                Event::Wake(_) => {}
                Event::Client => {
                    self.ask();
                    self.at(self.now + POLL_INTERVAL, Event::Client);
                }
            }
        }
        self.now = until;
    }

    fn status(&self, index: usize) -> Status {
        self.replicas[index].protocol.as_ref().unwrap().status()
    }

    /// Returns the round of the highest ballot.
    fn round(&self) -> u64 {
        let rounds = (0..self.replicas.len()).map(|index| self.status(index).round);
        rounds.max().unwrap()
    }

    /// Runs until the first reply, and returns the time taken.
    fn first_answer(&mut self) -> Duration {
        let before = self.now;
        while self.answered == 0 {
            assert!(self.now.since(before) < ms(60_000), "no answer");
            self.pass(ms(10));
        }
        self.now.since(before)
    }

    /// Asserts that during `time` the leader does not change, no ballot starts, and at least
    /// `least` requests are answered.
    fn keeps_its_leader(&mut self, time: Duration, least: u64) {
        let before = (self.round(), self.leaders.len(), self.answered);
        self.pass(time);
        let after = (self.round(), self.leaders.len());
        assert_eq!(after, (before.0, before.1), "{:?}", self.leaders);
        let answered = self.answered - before.2;
        assert!(answered >= least, "{answered} answers in {time:?}");
    }
}

/// Returns the longest time to the first reply among several groups with this pace. Also asserts
/// that each group then keeps its leader.
fn longest(pace: Pace, least: u64) -> Duration {
    let groups = [3, 5]
        .into_iter()
        .flat_map(|replica_count| (0..5).map(move |seed| (replica_count, seed)));
    let times = groups.map(|(replica_count, seed)| {
        let mut world = World::new(&vec![pace; replica_count], seed);
        let took = world.first_answer();
        // Let the other initial candidates give up.
        world.pass(ms(3_000));
        world.keeps_its_leader(ms(30_000), least);
        took
    });
    let longest = times.max().unwrap();
    println!("{pace:?}: first reply within {longest:?}");
    longest
}

#[test]
fn slow_disks_find_a_leader_and_keep_it() {
    let sync = ms(500);
    assert!(longest(Pace { sync, ..FAST }, 15) < ms(8_000));
}

#[test]
fn far_replicas_find_a_leader_and_keep_it() {
    let distance = ms(75);
    assert!(longest(Pace { distance, ..FAST }, 60) < ms(3_000));
}

#[test]
fn far_replicas_with_slow_disks_find_a_leader_and_keep_it() {
    let (distance, sync) = (ms(75), ms(500));
    let pace = Pace {
        distance,
        sync,
        ..FAST
    };
    assert!(longest(pace, 10) < ms(10_000));
}

/// An isolated follower times out and tries to campaign. This must not affect the leader, even
/// after the follower reconnects.
#[test]
fn reconnecting_follower_does_not_depose_the_leader() {
    for seed in 0..4 {
        let mut world = World::new(&[FAST; 3], seed);
        world.first_answer();
        let follower = (world.leaders[0] + 1 + seed as usize % 2) % 3;
        for away in [200, 1_000, 5_000] {
            world.away = Some(follower);
            world.keeps_its_leader(ms(away), 1);
            world.away = None;
            world.keeps_its_leader(ms(1_000), 50);
        }
    }
}

/// The follower's link has far too little bandwidth for the leader's traffic.
#[test]
fn a_slow_follower_does_not_depose_the_leader() {
    for seed in 0..2 {
        let mut world = World::new(&[FAST; 3], seed);
        world.first_answer();
        let follower = (world.leaders[0] + 1) % 3;
        world.paces[follower].bytes_a_second = 4_000;
        world.keeps_its_leader(ms(20_000), 1_000);
    }
}

/// The leader's link drops to 256 kbit/s. Another replica soon takes over, and remains the leader
/// even after the link recovers.
#[test]
fn leader_with_a_slow_link_hands_over_once() {
    for seed in 0..2 {
        let mut world = World::new(&[FAST; 3], seed);
        world.first_answer();
        let slow = world.leaders[0];
        world.paces[slow].bytes_a_second = 32_000;
        world.pass(ms(5_000));
        assert_eq!(world.leaders.len(), 2, "{:?}", world.leaders);
        world.keeps_its_leader(ms(20_000), 1_000);
        world.paces[slow] = FAST;
        world.free[slow] = [world.now; 2];
        world.keeps_its_leader(ms(20_000), 1_000);
    }
}

/// If all links are equally slow, no replica would be a better leader.
#[test]
fn equally_slow_replicas_keep_their_leader() {
    let pace = Pace {
        bytes_a_second: 64_000,
        ..FAST
    };
    let mut world = World::new(&[pace; 3], 1);
    world.first_answer();
    world.pass(ms(2_000));
    let before: BTreeSet<usize> = world.leaders.iter().copied().collect();
    world.keeps_its_leader(ms(60_000), 100);
    assert_eq!(before.len(), 1);
}
