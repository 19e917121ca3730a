//! Chooses the faults of a run from its seed and from the *baseline*, a run without faults.
//!
//! A program is vulnerable while its calls are in flight, which may be a tiny part of its time. Most
//! faults therefore wait until the program has made a certain progress with its calls, and most hit
//! the host that executed the latest call. The others are spread evenly over the baseline's time.
//!
//! The schedule has its own random number generator and does not otherwise affect the run, so a file
//! with the injected faults reproduces the run.

use super::super::faults::{Fault, Kind, ScheduledFault};
use super::super::{BEGIN, Options, Simulation};
use super::injection::{Direction, Injection};
use cmsl_base::identity::HostId;
use cmsl_base::random::Random;
use cmsl_client::UNAVAILABLE_AFTER;
use std::time::Duration;

/// The baseline's time for each host fault that a run may have in addition to `FAULTS_MIN`.
const TIME_PER_FAULT: Duration = Duration::from_secs(1);
/// Number of host faults that even the shortest program may meet.
const FAULTS_MIN: u64 = 6;
const FAULTS_MAX: u64 = 4_000;
const OUTAGES_MAX: u64 = 3;
/// The greatest steps of the clocks.
const AHEAD_MAX: Duration = Duration::from_secs(5);
const BEHIND_MAX: Duration = Duration::from_secs(90);
const STALL: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(300));
/// Range of the duration of an outage that only delays calls.
const SHORT: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(8));
/// Range of the duration of an outage that makes one call fail.
const LONG: (Duration, Duration) = (
    UNAVAILABLE_AFTER.saturating_add(Duration::from_millis(500)),
    UNAVAILABLE_AFTER.saturating_mul(2),
);
/// Range of the duration of an outage that also makes the next attempts fail. It stays below the
/// minute after which the hosts delete the servers of an unreachable program.
const LONGER: (Duration, Duration) = (LONG.1, UNAVAILABLE_AFTER.saturating_mul(4));
/// Maximum delay of a fault after its trigger. It is about the time that one call takes.
pub(super) const DELAY_MAX: Duration = Duration::from_millis(8);

/// The extent of a program's run without faults.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Baseline {
    pub lasted: Duration,
    /// The final value of `Story::progress`.
    pub progress: u64,
}

/// One or several faults that begin together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Episode {
    /// A fault from which the host recovers.
    Transient,
    /// A host stands still for so short a time that the others hardly notice. The calls that pile up
    /// meanwhile then race each other.
    Stall,
    /// A host's clock is set wrong, if the program's servers use the time.
    ClockStep,
    /// A lost or damaged disk.
    Permanent,
    Of(Kind),
    /// The machine of `main` is cut off for a time in this range.
    MainCutOff((Duration, Duration)),
    /// Several hosts are cut off for a time in this range.
    Partition((Duration, Duration)),
    /// All hosts lose power.
    Blackout,
}

/// The faults that a run has yet to meet.
pub(super) struct Schedule {
    random: Random,
    baseline: Baseline,
    /// The episodes that wait for progress, last first.
    by_progress: Vec<(u64, Episode)>,
    /// The episodes that wait for a time, last first.
    by_time: Vec<(Duration, Episode)>,
}

impl Schedule {
    /// Plans the faults of hosts, within their tolerance unless the run may exceed it.
    pub(super) fn new(options: &Options, baseline: Baseline) -> Self {
        let mut schedule = Self {
            random: Random::new(options.seed.rotate_left(24) ^ 0x5c4e_d01e),
            baseline,
            by_progress: Vec::new(),
            by_time: Vec::new(),
        };
        let density = if options.beyond { 4 } else { 1 };
        let most = FAULTS_MIN + baseline.lasted.as_secs() / TIME_PER_FAULT.as_secs();
        let count = 1 + schedule.random.below((most * density).min(FAULTS_MAX));
        // A lost host uses up the tolerance for the rest of the run, so most runs have none.
        let mut may_lose_host = schedule.random.one_in(3);
        for _ in 0..count {
            let episode = match schedule.random.below(12) {
                0 => Episode::Of(Kind::Replaced),
                1 => Episode::Of(Kind::Stop),
                2 if options.beyond || std::mem::take(&mut may_lose_host) => Episode::Permanent,
                3..6 => Episode::Stall,
                6..8 => Episode::ClockStep,
                _ => Episode::Transient,
            };
            schedule.plan(episode);
        }
        schedule
    }

    /// Adds outages to most runs. They make calls fail only if `longest` allows that.
    pub(super) fn add_outages(&mut self, longest: Duration) {
        // A failed call often ends the run, so some runs must do without them to find other bugs.
        let only_delays = longest < LONGER.1 || self.random.one_in(3);
        let kinds = if only_delays { 6 } else { 20 };
        for _ in 0..self.random.below(OUTAGES_MAX + 1) {
            let episode = match self.random.below(kinds) {
                0..3 => Episode::MainCutOff(SHORT),
                3..6 => Episode::Partition(SHORT),
                6..13 => Episode::MainCutOff(LONG),
                13..15 => Episode::MainCutOff(LONGER),
                15..18 => Episode::Partition(LONG),
                18 => Episode::Partition(LONGER),
                _ => Episode::Blackout,
            };
            self.plan(episode);
        }
    }

    fn plan(&mut self, episode: Episode) {
        let baseline = self.baseline;
        // The first episode always waits for progress, which is certain to come before `main` exits.
        if baseline.progress > 0 && (self.by_progress.is_empty() || !self.random.one_in(4)) {
            let progress = self.random.below(baseline.progress);
            let place = self.by_progress.partition_point(|(at, _)| *at > progress);
            self.by_progress.insert(place, (progress, episode));
        } else {
            let time = self.random.between(Duration::ZERO, baseline.lasted);
            let place = self.by_time.partition_point(|(at, _)| *at > time);
            self.by_time.insert(place, (time, episode));
        }
    }

    /// Returns the faults of the next episode if it has been triggered. They begin shortly after the
    /// present time.
    pub(super) fn triggered(&mut self, simulation: &mut Simulation) -> Vec<Injection> {
        let (now, progress, busy_host) = {
            let inner = simulation.shared.inner();
            // Until a server exists, nothing says which faults it tolerates.
            let story = inner.record.story.as_ref();
            let Some(story) = story.filter(|story| story.creating.is_none()) else {
                return Vec::new();
            };
            (inner.now.since(BEGIN), story.progress, story.busy_host)
        };
        let by_progress = self.by_progress.pop_if(|(at, _)| *at < progress);
        let episode = by_progress.map(|(_, episode)| episode).or_else(|| {
            let by_time = self.by_time.pop_if(|(at, _)| *at <= now);
            by_time.map(|(_, episode)| episode)
        });
        let Some(episode) = episode else {
            return Vec::new();
        };
        // Short delays are much more likely than long ones.
        let delay = DELAY_MAX / (1 << self.random.below(10));
        let step = Duration::from_micros(1);
        let since = Fault::quiet((now + step, now + step + delay), &mut self.random);
        let mut fault = Fault::generate(simulation.options.hosts, &mut self.random);
        if let Some(host) = busy_host.filter(|_| !self.random.one_in(3)) {
            if fault.kind == Kind::Apart(host) {
                fault.kind = Kind::Apart(fault.host);
            }
            fault.host = host;
        }
        self.faults_of(episode, ScheduledFault { since, fault }, simulation)
    }

    /// Turns a random transient fault into the faults of an episode.
    fn faults_of(
        &mut self,
        episode: Episode,
        ScheduledFault { since, fault }: ScheduledFault,
        simulation: &mut Simulation,
    ) -> Vec<Injection> {
        let tolerated = |fault| vec![Injection::Tolerated(ScheduledFault { since, fault })];
        let outage = |host, kind, lasts| {
            let fault = Fault { host, kind, lasts };
            Injection::Outage(ScheduledFault { since, fault })
        };
        let hosts = (0..simulation.options.hosts).map(HostId);
        match episode {
            Episode::ClockStep if simulation.has_read_a_clock() => {
                let (direction, most) = match self.random.below(3) {
                    0 => (Direction::Ahead, AHEAD_MAX),
                    1 => (Direction::Behind, AHEAD_MAX),
                    _ => (Direction::Behind, BEHIND_MAX),
                };
                let by = Fault::quiet((most / 25, most), &mut self.random);
                // The cluster clock would hide the step of a single host.
                let step = |host| Injection::ClockStep {
                    since,
                    host,
                    direction,
                    by,
                };
                hosts.map(step).collect()
            }
            Episode::Transient | Episode::ClockStep => tolerated(fault),
            Episode::Stall => {
                let lasts = Fault::quiet(STALL, &mut self.random);
                tolerated(Fault {
                    kind: Kind::Pause,
                    lasts,
                    ..fault
                })
            }
            Episode::Permanent => tolerated(fault.with_permanent_kind(&mut self.random)),
            Episode::Of(kind) => tolerated(Fault { kind, ..fault }),
            Episode::MainCutOff(range) => {
                let lasts = Fault::quiet(range, &mut self.random);
                vec![Injection::MainCutOff { since, lasts }]
            }
            Episode::Partition(range) => {
                let lasts = Fault::quiet(range, &mut self.random);
                let cut = hosts.filter(|host| *host == fault.host || !self.random.one_in(3));
                cut.map(|host| outage(host, Kind::Cut, lasts)).collect()
            }
            // A server without a tolerance has declared that its host does not fail.
            Episode::Blackout if simulation.has_intolerant_server() => Vec::new(),
            Episode::Blackout => hosts
                .map(|host| outage(host, Kind::Power, fault.lasts))
                .collect(),
        }
    }
}

impl Simulation {
    fn has_read_a_clock(&self) -> bool {
        let inner = self.shared.inner();
        inner
            .record
            .story
            .as_ref()
            .is_some_and(|story| story.has_read_a_clock)
    }

    fn has_intolerant_server(&mut self) -> bool {
        let statuses = self.statuses();
        let mut servers = statuses.iter().flat_map(|status| &status.servers);
        servers.any(|server| server.tolerance == 0)
    }
}
