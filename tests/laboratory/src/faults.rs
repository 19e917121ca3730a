//! The fault schedule. Each seed selects its own mix of faults and settings (a *swarm*), so that
//! some runs have many faults of one kind and none of another.

use std::time::Duration;

use super::network::{Network, NetworkConditions};
use cmsl_runtime::random::Random;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Number of replicas.
    pub replica_count: usize,
    /// Minimum number of sequenced requests to answer before the faults stop.
    pub commands: u64,
    /// Minimum number of effective faults.
    pub faults: u64,
    /// The initial size of the group, if its membership changes during the run. The remaining
    /// replicas start outside the group.
    pub changing: Option<usize>,
    /// Whether replicas are told to decline some requests, as they are to break a deadlock.
    pub declines: bool,
}

impl Plan {
    /// Returns the plan that the tests use, usually with 3 or 5 replicas: 200 commands and 10
    /// faults.
    #[must_use]
    pub fn usual(replica_count: usize) -> Plan {
        Plan {
            replica_count,
            commands: 200,
            faults: 10,
            changing: None,
            declines: false,
        }
    }

    /// Returns a plan with five replicas, three of them initial members, and continual membership
    /// changes.
    #[must_use]
    pub fn changing() -> Plan {
        Plan {
            changing: Some(3),
            ..Plan::usual(5)
        }
    }

    /// Returns a plan in which some requests are declined. An odd seed also changes the membership.
    #[must_use]
    pub fn declining(seed: u64) -> Plan {
        let plan = if seed.is_multiple_of(2) {
            Plan::usual(3)
        } else {
            Plan::changing()
        };
        Plan {
            declines: true,
            ..plan
        }
    }
}

/// Counts of the faults that had an effect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Crashes of running replicas.
    pub crashes: u64,
    /// Crashes that lost unsynced writes.
    pub writes_lost: u64,
    /// Link cuts that blocked at least one message.
    pub cuts: u64,
    /// Pauses that delayed at least one event.
    pub pauses: u64,
    /// Disk stalls that delayed at least one write.
    pub stalls: u64,
    /// Disks that reverted to an older copy, or were erased, while their replica was down.
    pub copies: u64,
    /// Committed membership changes.
    pub changes: u64,
    /// Committed refusals of requests.
    pub declines: u64,
}

impl Counts {
    /// Returns the total of crashes, cuts, pauses and stalls. A crash counts once, whatever it
    /// lost.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.crashes + self.cuts + self.pauses + self.stalls
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Counts) {
        self.crashes += other.crashes;
        self.writes_lost += other.writes_lost;
        self.cuts += other.cuts;
        self.pauses += other.pauses;
        self.stalls += other.stalls;
        self.copies += other.copies;
        self.changes += other.changes;
        self.declines += other.declines;
    }
}

/// Decides when a disk reverts to an older copy, or is erased. Each happens in one run out of four.
#[derive(Debug)]
pub struct Copies {
    chance: Random,
    one_in: Option<u64>,
    /// Whether this run erases disks instead of reverting them.
    pub erases: bool,
}

impl Copies {
    /// Derives the frequency of the fault from the seed.
    #[must_use]
    pub fn generate(seed: u64) -> Copies {
        let mut chance = Random::new(!seed);
        let reverts = chance.one_in(4);
        let erases = !reverts && chance.one_in(3);
        let one_in = (reverts || erases).then(|| 1 + chance.below(4));
        Copies {
            chance,
            one_in,
            erases,
        }
    }

    /// Decides randomly whether to inject the fault now.
    pub fn should_inject(&mut self) -> bool {
        self.one_in.is_some_and(|one_in| self.chance.one_in(one_in))
    }
}

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A replica crashes after a random number of further outputs.
    Crash {
        /// Exclusive upper bound for that number.
        effects: u64,
    },
    /// All replicas crash at once.
    CrashAll,
    /// Links are cut.
    Cut(Cut),
    /// The leader is isolated until about when it would detect that, and no other fault starts
    /// during that time. Another replica takes over while the old one still acts as leader.
    Depose,
    /// A replica is suspended.
    Pause,
    /// A disk temporarily stops syncing.
    Stall,
}

/// The shape of a network partition, relative to a central replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// The central replica can neither send nor receive.
    Isolated,
    /// The central replica cannot receive.
    Deaf,
    /// The central replica cannot send.
    Mute,
    /// The other replicas are connected only to the central one.
    Star,
    /// The replicas form a line, each connected only to its neighbours.
    Chain,
    /// The replicas are split randomly into two sets.
    Halves,
    /// Each direction of each link is cut with probability 1/2.
    Chance,
    /// The central replica is connected to only one other. All other links are intact.
    SingleLink,
    /// The central replica and one other are cut off from the rest.
    Pair,
}

/// The mix of faults and settings for one seed.
#[derive(Debug, Clone)]
pub struct Swarm {
    /// Network conditions while faults are injected.
    pub conditions: NetworkConditions,
    /// The kinds of fault, with their relative weights.
    pub kinds: Vec<(Fault, u64)>,
    /// One in this many faults targets the leader. The others target a random replica.
    pub leader_one_in: u64,
    /// Typical interval between two faults.
    pub pause: Duration,
    /// Maximum duration of a fault.
    pub lasting: Duration,
    /// Maximum duration of a disk sync.
    pub sync: Duration,
    /// One in this many messages triggers a replay of old messages to the same replica.
    pub replay_one_in: u64,
    /// One in this many executions is slow.
    pub slow_one_in: u64,
    /// A snapshot is taken after this many bytes of commands.
    pub snapshot_bytes: usize,
    /// Number of commands kept in memory after a snapshot covers them.
    pub log_keep: usize,
    /// Number of clients.
    pub clients: u64,
    /// Maximum number of requests that a client has in flight.
    pub depth: usize,
    /// Maximum delay between two requests of a client, in milliseconds.
    pub pace: u64,
    /// Maximum number of uncommitted commands.
    pub window: usize,
    /// Maximum number of executions in a command.
    pub batch_max: usize,
}

impl Swarm {
    /// Returns settings with no faults, a reliable network and one client.
    pub(super) fn calm() -> Swarm {
        Swarm {
            conditions: NetworkConditions::default(),
            kinds: Vec::new(),
            leader_one_in: 1,
            pause: Duration::ZERO,
            lasting: Duration::ZERO,
            sync: Duration::ZERO,
            replay_one_in: u64::MAX,
            slow_one_in: u64::MAX,
            snapshot_bytes: usize::MAX,
            log_keep: usize::MAX,
            clients: 1,
            depth: 1,
            pace: 20,
            window: 8,
            batch_max: 64,
        }
    }

    /// Generates a random mix.
    #[must_use]
    pub fn generate(random: &mut Random) -> Swarm {
        let mut pick = |values: &[u64]| {
            values
                .get(random.below(values.len() as u64) as usize)
                .copied()
                .unwrap_or(0)
        };
        let conditions = NetworkConditions {
            lost: pick(&[0, 5, 30, 100, 250]),
            doubled: pick(&[0, 10, 50, 200]),
            late: pick(&[0, 0, 5, 30, 80]),
            delay: Duration::from_micros(pick(&[100, 500, 3_000, 15_000])),
        };
        let cuts = [
            Cut::Isolated,
            Cut::Deaf,
            Cut::Mute,
            Cut::Star,
            Cut::Chain,
            Cut::Halves,
            Cut::Chance,
            Cut::SingleLink,
            Cut::Pair,
        ];
        let mut kinds: Vec<(Fault, u64)> = cuts
            .into_iter()
            .map(|cut| (Fault::Cut(cut), pick(&[0, 1, 1, 3])))
            .collect();
        for effects in [1, 4, 12, 40] {
            kinds.push((Fault::Crash { effects }, pick(&[0, 1, 2, 4])));
        }
        kinds.push((Fault::CrashAll, pick(&[0, 0, 1])));
        kinds.push((Fault::Depose, pick(&[0, 1, 3])));
        kinds.push((Fault::Pause, pick(&[0, 1, 3])));
        kinds.push((Fault::Stall, pick(&[0, 1, 2])));
        // Ensures that at least one kind of fault has a nonzero weight.
        kinds.push((Fault::Cut(Cut::Chance), 1));
        Swarm {
            conditions,
            kinds,
            leader_one_in: pick(&[1, 2, 2, 4]),
            pause: Duration::from_millis(pick(&[60, 150, 300, 500])),
            lasting: Duration::from_millis(pick(&[60, 250, 600, 1_200])),
            sync: Duration::from_micros(pick(&[0, 100, 1_000, 8_000, 30_000])),
            replay_one_in: pick(&[1_000_000, 100, 20]),
            slow_one_in: pick(&[1_000_000, 200, 20]),
            snapshot_bytes: pick(&[1 << 30, 20_000, 3_000]) as usize,
            log_keep: pick(&[1_000, 10, 0]) as usize,
            clients: pick(&[3, 5, 8]),
            depth: pick(&[1, 2, 4]) as usize,
            pace: pick(&[220, 220, 500]),
            window: pick(&[2, 4, 8]) as usize,
            batch_max: pick(&[1, 2, 64]) as usize,
        }
    }

    /// Picks a random fault according to the weights.
    pub fn fault(&self, random: &mut Random) -> Fault {
        let total: u64 = self.kinds.iter().map(|(_, weight)| weight).sum();
        let mut at = random.below(total.max(1));
        for (fault, weight) in &self.kinds {
            if at < *weight {
                return *fault;
            }
            at -= weight;
        }
        Fault::Pause
    }
}

/// Cuts links in the given shape around the replica `center`.
pub fn cut(
    cut: Cut,
    center: usize,
    replica_count: usize,
    network: &mut Network,
    random: &mut Random,
) {
    let others = (0..replica_count).filter(|other| *other != center);
    match cut {
        Cut::Isolated => others.for_each(|other| network.cut_both(center, other)),
        Cut::Deaf => others.for_each(|other| network.cut(other, center)),
        Cut::Mute => others.for_each(|other| network.cut(center, other)),
        Cut::SingleLink => {
            let friend = (center + 1) % replica_count;
            others
                .filter(|other| *other != friend)
                .for_each(|other| network.cut_both(center, other));
        }
        Cut::Pair => {
            let friend = (center + 1) % replica_count;
            let rest: Vec<usize> = others.filter(|other| *other != friend).collect();
            for other in rest {
                network.cut_both(center, other);
                network.cut_both(friend, other);
            }
        }
        Cut::Star => pairs(replica_count)
            .filter(|(one, other)| *one != center && *other != center)
            .for_each(|(one, other)| network.cut_both(one, other)),
        Cut::Chain => {
            let place = |replica_id: usize| (replica_id + replica_count - center) % replica_count;
            pairs(replica_count)
                .filter(|(one, other)| place(*one).abs_diff(place(*other)) > 1)
                .for_each(|(one, other)| network.cut_both(one, other));
        }
        Cut::Halves => {
            let half = random.bits();
            pairs(replica_count)
                .filter(|(one, other)| (half >> one) & 1 != (half >> other) & 1)
                .for_each(|(one, other)| network.cut_both(one, other));
        }
        Cut::Chance => {
            for (one, other) in pairs(replica_count) {
                if random.one_in(2) {
                    network.cut(one, other);
                }
                if random.one_in(2) {
                    network.cut(other, one);
                }
            }
        }
    }
}

fn pairs(replica_count: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..replica_count).flat_map(move |one| (one + 1..replica_count).map(move |other| (one, other)))
}
