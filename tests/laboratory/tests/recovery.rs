//! Tests that a group soon answers again after any set of link cuts, provided that some replica is
//! still connected to a quorum.
//!
//! Replica 0 leads when the links are cut, so enumerating all cuts covers every partition that a
//! leader can be in. A message takes one millisecond, and disk writes are instantaneous.

use std::time::Duration;

use cmsl_laboratory::group::{Echo, Group};
use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::ReplicaId;
use cmsl_runtime::protocol::executive::{Config, Configuration};
use cmsl_runtime::random::Random;

/// The message latency, and the time step of the simulation.
const STEP: Duration = Duration::from_millis(1);
/// The group must keep answering for this long after the links are cut.
const AFTERWARDS: Duration = Duration::from_millis(1500);
/// The time limit for a reply, as a multiple of the maximum election timeout.
const ELECTIONS: u32 = 4;

/// A group and the state of its links.
struct Linked {
    group: Group<Echo>,
    links: Links,
    election_max: Duration,
    /// The sequence number of the latest request.
    sequence: u64,
}

/// Whether each link is intact, indexed by sender and then by receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Links(Vec<Vec<bool>>);

impl Links {
    fn whole(replica_count: usize) -> Links {
        Links(vec![vec![true; replica_count]; replica_count])
    }

    fn cut(&mut self, from: usize, to: usize) {
        self.0[from][to] = false;
    }

    fn cut_between(&mut self, one: usize, other: usize) {
        self.cut(one, other);
        self.cut(other, one);
    }

    fn cut_off(&mut self, replica_id: usize) {
        (0..self.0.len()).for_each(|other| self.cut_between(replica_id, other));
    }

    fn hold(&self, from: usize, to: usize) -> bool {
        self.0[from][to]
    }

    fn are_two_way(&self) -> bool {
        let replicas = 0..self.0.len();
        let mut pairs = replicas
            .clone()
            .flat_map(|one| replicas.clone().map(move |other| (one, other)));
        pairs.all(|(one, other)| self.hold(one, other) == self.hold(other, one))
    }

    /// Whether some replica forms a quorum with the replicas to which it has two-way links.
    fn connect_a_quorum(&self) -> bool {
        let replica_count = self.0.len();
        (0..replica_count).any(|one| {
            let others = (0..replica_count).filter(|other| *other != one);
            let connected = others.filter(|other| self.hold(one, *other) && self.hold(*other, one));
            1 + connected.count() > replica_count / 2
        })
    }
}

/// Returns all combinations of two-way link cuts.
fn cuts(replica_count: usize) -> impl Iterator<Item = Links> {
    let pairs: Vec<(usize, usize)> = (0..replica_count)
        .flat_map(|one| (one + 1..replica_count).map(move |other| (one, other)))
        .collect();
    (0..1_u64 << pairs.len()).map(move |cut| {
        let mut links = Links::whole(replica_count);
        for (bit, (one, other)) in pairs.iter().enumerate() {
            if cut >> bit & 1 == 1 {
                links.cut_between(*one, *other);
            }
        }
        links
    })
}

impl Linked {
    fn new(replica_count: usize, seed: u64) -> Linked {
        let configuration = Configuration::new(vec![ReplicaId(0)]).unwrap();
        Linked {
            group: Group::new(replica_count, seed, |_, _| {}).started(),
            links: Links::whole(replica_count),
            election_max: Config::new(ReplicaId(0), configuration).election_max,
            sequence: 0,
        }
    }

    /// Advances time by one step, and delivers the messages in flight over intact links.
    fn pass(&mut self) {
        let wires = std::mem::take(&mut self.group.wires);
        self.group.pass(STEP);
        for wired in wires {
            if self.links.hold(wired.from, wired.to) {
                self.group.deliver(&wired);
            }
        }
    }

    fn now(&self) -> Time {
        self.group.now
    }

    fn is_answered(&self) -> bool {
        let mut answers = self.group.answers.iter();
        answers.any(|(id, answer)| id.sequence == self.sequence && answer.is_ok())
    }

    /// Sends a new request to every replica that acts as leader until it is answered. Returns the
    /// time taken, or `None` on timeout.
    fn answers(&mut self) -> Option<Duration> {
        let begun = self.now();
        self.sequence += 1;
        self.group.answers.clear();
        while !self.is_answered() {
            if self.now().since(begun) > self.election_max * ELECTIONS {
                return None;
            }
            for index in 0..self.group.replicas.len() {
                let status = self.group.status(index);
                if status.is_some_and(|status| status.serves) {
                    self.group.request(index, 1, self.sequence, b"call");
                }
            }
            self.pass();
        }
        Some(self.now().since(begun))
    }
}

/// Returns the longest wait for a reply after the links are cut, or `None` on timeout. The replica
/// `behind`, if given, is isolated beforehand so that it misses some commands.
fn longest_wait(links: &Links, behind: Option<usize>, seed: u64) -> Option<Duration> {
    let mut group = Linked::new(links.0.len(), seed);
    for _ in 0..20 {
        group.answers()?;
    }
    if let Some(replica_id) = behind {
        group.links.cut_off(replica_id);
        for _ in 0..20 {
            group.answers()?;
        }
    }
    group.links = links.clone();
    let (begun, mut longest) = (group.now(), Duration::ZERO);
    let mut round = None;
    while group.now().since(begun) < AFTERWARDS {
        longest = longest.max(group.answers()?);
        let statuses = (0..links.0.len()).filter_map(|index| group.group.status(index));
        let highest = statuses.map(|status| status.round).max();
        if group.now().since(begun) > AFTERWARDS / 2 && links.are_two_way() {
            // By now the leader must be stable: replicas that cannot reach it must not depose it.
            let before = round.replace(highest).unwrap_or(highest);
            assert_eq!(before, highest, "a new ballot started with {links:?}");
        }
    }
    Some(longest)
}

/// Returns a generator of links with up to `most` random cuts, each made by `cut`.
fn some_cuts(
    replica_count: usize,
    most: u64,
    cut: fn(&mut Links, usize, usize),
) -> impl FnMut() -> Links {
    let mut random = Random::new(1);
    move || {
        let mut links = Links::whole(replica_count);
        for _ in 0..=random.below(most) {
            let [one, other] = [(); 2].map(|()| random.below(replica_count as u64));
            cut(&mut links, one as usize, other as usize);
        }
        links
    }
}

/// Asserts that the group answers in time in every case that leaves a quorum connected. A case
/// consists of the links and an optional lagging replica.
fn answer_soon(cases: impl Iterator<Item = (Links, Option<usize>)>) {
    let connected = cases.filter(|(links, _)| links.connect_a_quorum());
    let times: Vec<Duration> = connected
        .zip(0..)
        .map(|((links, behind), seed)| {
            let time = longest_wait(&links, behind, seed);
            time.unwrap_or_else(|| {
                panic!("seed {seed}: timed out with {links:?}, lagging replica {behind:?}")
            })
        })
        .collect();
    let longest = times.iter().max().unwrap();
    let count = times.len();
    println!("{count} partitions, longest wait for a reply {longest:?}");
}

fn three_replicas(times: usize) {
    let behind = [None, Some(0), Some(1), Some(2)];
    let cases = behind
        .into_iter()
        .flat_map(|behind| cuts(3).map(move |links| (links, behind)));
    let cases: Vec<_> = cases.collect();
    answer_soon((0..times).flat_map(|_| cases.clone()));
}

fn five_replicas(one_in: usize) {
    answer_soon(cuts(5).step_by(one_in).map(|links| (links, None)));
}

/// Each follower in turn lacks the latest commands, and may be the only replica that is connected
/// to a quorum.
fn five_replicas_of_which_one_is_behind(one_in: usize) {
    let cases = cuts(5).zip((1..5).cycle()).step_by(one_in);
    answer_soon(cases.map(|(links, behind)| (links, Some(behind))));
}

fn seven_replicas(ways: usize) {
    let mut links = some_cuts(7, 14, Links::cut_between);
    answer_soon((0..ways).map(|_| (links(), None)));
}

/// Tests links that are cut in one direction only.
fn five_replicas_of_which_some_are_deaf_or_mute(ways: usize) {
    let mut links = some_cuts(5, 12, Links::cut);
    answer_soon((0..ways).map(|_| (links(), None)));
}

#[test]
#[ignore = "takes long"]
fn groups_recover_quickly_from_any_partition() {
    three_replicas(1);
    five_replicas(37);
    five_replicas_of_which_one_is_behind(41);
    seven_replicas(10);
    five_replicas_of_which_some_are_deaf_or_mute(30);
}

#[test]
#[ignore = "takes long"]
fn three_and_seven_replicas_recover_from_any_partition() {
    three_replicas(20);
    seven_replicas(300);
}

#[test]
#[ignore = "takes long"]
fn five_replicas_recover_from_any_partition() {
    five_replicas(1);
}

#[test]
#[ignore = "takes long"]
fn five_replicas_recover_with_a_lagging_replica() {
    five_replicas_of_which_one_is_behind(1);
}

#[test]
#[ignore = "takes long"]
fn five_replicas_recover_from_one_way_cuts() {
    five_replicas_of_which_some_are_deaf_or_mute(1_000);
}
