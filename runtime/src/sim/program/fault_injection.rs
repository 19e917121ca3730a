//! What fails: drawn or given, if the tolerances of all servers allow it, done and mended.

use super::directed::UNTIL_MENDED;
use super::events::{Event, ForKernel};
use super::faults::{BUSY, Fault, Kind, QUIET, ScheduledFault};
use super::kernel::Stop;
use super::network::Ways;
use super::shared::Skew;
use super::{BEGIN, Faults, Simulation};
use crate::identity::{HostId, Replication};
use crate::kernel::host::Host;
use crate::protocol::executive::Random;
use crate::status::{ClusterStatus, HostStatus, ServerView};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Something that failed in a run.
#[derive(Clone, Copy, Debug)]
pub struct InjectedFault {
    /// What, and when.
    pub strike: ScheduledFault,
    /// Until when, since the beginning of the run.
    pub until: Duration,
    /// How often it met something: a cut that no message met was none.
    pub times: u64,
}

/// What decides which disks are struck for good: of its own, so that whatever else fails is the
/// same with and without.
pub(super) struct DiskLoss {
    chance: Random,
    /// After so many other faults one strikes a disk.
    after: Option<u64>,
}

impl DiskLoss {
    /// At most one such fault a run, and in most runs none: not much else may fail after it.
    pub(super) fn new(seed: u64) -> Self {
        let mut chance = Random::new(seed.rotate_left(32) ^ 0xd15c);
        let after = chance.one_in(3).then(|| chance.below(6));
        Self { chance, after }
    }
}

/// Where more fails than tolerances promise to survive, one fault in so many strikes a disk for
/// good.
const DISK_LOSS_ONE_IN: u64 = 12;

/// A wrong clock is up to so many nanoseconds off.
const SKEW: i64 = 3_600_000_000_000;

/// Under the protocol `logical` a replica that was expelled counts as failed until it is back.
fn keeps_a_member(view: &ServerView, away: &BTreeSet<HostId>) -> bool {
    let mut members = view
        .replicas
        .iter()
        .filter(|(_, replica)| view.is_member(replica) && replica.has_quorum);
    view.about.protocol != Replication::Logical || members.any(|(host, _)| !away.contains(host))
}

impl Simulation {
    /// Sees to it that something will fail.
    pub(super) fn begin_fault(&mut self) {
        match &self.options.faults {
            Faults::None => {}
            Faults::Random => self.next_fault(),
            Faults::These(injections) => {
                let mut inner = self.shared.inner();
                for injection in injections {
                    inner.at(BEGIN + injection.since, Event::ScheduledFault(*injection));
                }
            }
        }
    }

    fn next_fault(&mut self) {
        let quiet = if self.options.beyond { BUSY } else { QUIET };
        self.fault_injection = self.fault_injection + Fault::quiet(quiet, &mut self.chance);
        self.shared
            .inner()
            .at(self.fault_injection, Event::FaultInjection);
    }

    /// Draws a fault, and when the next one is drawn.
    pub(super) fn fault_injection(&mut self) -> Result<(), String> {
        let mut fault = Fault::generate(self.options.hosts, &mut self.chance);
        let since = self.fault_injection.since(BEGIN);
        if self.shared.inner().status.is_none() {
            self.next_fault();
        }
        if self.options.beyond {
            if self.disk_loss.chance.one_in(DISK_LOSS_ONE_IN) {
                fault = fault.loses_disks(&mut self.disk_loss.chance);
            }
        } else if self.disk_loss.after == Some(0) {
            fault = fault.loses_disks(&mut self.disk_loss.chance);
            if self.is_allowed(fault) {
                self.disk_loss.after = None;
            }
        } else if let Some(after) = &mut self.disk_loss.after {
            *after -= 1;
        }
        self.inject(ScheduledFault { since, fault })
    }

    /// Something fails, if it may, and main still runs.
    pub(super) fn inject(&mut self, injection: ScheduledFault) -> Result<(), String> {
        self.check_agreement(false)?;
        let ended = self.shared.inner().status.is_some();
        if !ended && self.is_allowed(injection.fault) {
            self.fail(injection);
            (self.tell)(&format!("-- {injection}"));
        }
        Ok(())
    }

    /// Whether nothing else fails there, and every server survives it unless more was asked for.
    fn is_allowed(&mut self, fault: Fault) -> bool {
        let fails = self.failing().any(|other| other.host == fault.host);
        let is_gone = self.gone().any(|gone| gone == fault.host);
        !fails && !is_gone && (self.options.beyond || self.is_promised(fault))
    }

    /// Whether every server survives this fault, with those that last, as its tolerance promises.
    fn is_promised(&mut self, fault: Fault) -> bool {
        let failing: Vec<Fault> = self.failing().collect();
        let failing = failing.iter().chain([&fault]);
        let failing = failing.filter(|fault| fault.disables());
        let mut away: BTreeSet<HostId> = failing.map(|fault| fault.host).collect();
        // One whose disk is not what it was stays away once it looks.
        let hosts = self.hosts.iter().zip((0..).map(HostId));
        away.extend(
            hosts
                .filter(|(host, _)| host.lost_disks.is_some())
                .map(|(_, id)| id),
        );
        let statuses = self.statuses();
        let servers = statuses.iter().flat_map(|status| &status.servers);
        servers.into_iter().all(|server| {
            let lost = server.hosts.iter().filter(|host| away.contains(host));
            lost.count() <= server.tolerance as usize
        }) && (!fault.disables()
            || ClusterStatus::merge(&statuses)
                .servers
                .iter()
                .all(|view| keeps_a_member(view, &away)))
    }

    pub(super) fn statuses(&mut self) -> Vec<HostStatus> {
        self.hosts
            .iter_mut()
            .filter_map(|host| host.core.as_mut())
            .map(Host::status)
            .collect()
    }

    /// What fails at this moment.
    pub(super) fn failing(&self) -> impl Iterator<Item = Fault> {
        let injected = self
            .failing
            .iter()
            .filter_map(|number| self.injected.get(*number));
        injected.map(|injected| injected.strike.fault)
    }

    pub(super) fn fail(&mut self, injection: ScheduledFault) {
        let ScheduledFault { fault, .. } = injection;
        let now = self.shared.inner().now;
        let over = now + fault.lasts;
        let number = self.injected.len();
        // What a test has made fail, it mends itself.
        if over < UNTIL_MENDED {
            self.shared.inner().at(over, Event::Mend(number));
        }
        self.failing.push(number);
        self.injected.push(InjectedFault {
            strike: injection,
            until: over.since(BEGIN),
            times: 0,
        });
        let me = fault.host;
        if let Some(host) = self.host(me) {
            host.injected = 0;
        }
        let cut = |ways| self.shared.inner().network.cut(ways, over, number, now);
        match fault.kind {
            Kind::Crash | Kind::Clock => return self.end_kernel(me, false),
            Kind::Power => return self.end_kernel(me, true),
            Kind::Flip | Kind::Zeroed | Kind::Corrupt | Kind::Misdirected | Kind::LostDisk => {
                return self.disk_loss(fault, number);
            }
            Kind::Cut => return cut(Ways::All(me)),
            Kind::Deaf => return cut(Ways::To(me)),
            Kind::Mute => return cut(Ways::From(me)),
            Kind::Apart(other) => return cut(Ways::Between(me, other)),
            Kind::Lossy => return self.shared.inner().network.spoil(me, over, number),
            Kind::Reset => cut(Ways::All(me)),
            Kind::Pause | Kind::Slow | Kind::SlowDisk | Kind::BadDisk | Kind::FullDisk => {}
        }
        let shared = Arc::clone(&self.shared);
        let Some(host) = self.host(me) else { return };
        match fault.kind {
            Kind::Reset => host.reset(&shared),
            Kind::Pause => host.paused_until = over,
            Kind::Slow => host.slow_until = over,
            Kind::SlowDisk => host.slow_disk = (over, fault.lasts / 8),
            Kind::BadDisk => {
                host.drives.begin_to_fail(&mut shared.inner().random);
                shared.inner().files_begin_to_fail(me);
            }
            Kind::FullDisk => {
                host.drives.fill();
                shared.inner().files_are_full(me);
            }
            _ => {}
        }
    }

    /// Counts what the faults that last have met so far.
    pub(super) fn count_effects(&mut self) {
        for number in self.failing.clone() {
            let Some(host) = self
                .injected
                .get(number)
                .map(|injected| injected.strike.fault.host)
            else {
                continue;
            };
            let there = self.host(host).map_or(0, |host| host.injected);
            let on_the_way = self.shared.inner().network.injected(number);
            if let Some(injected) = self.injected.get_mut(number) {
                injected.times = there + on_the_way;
            }
        }
    }

    /// A kernel has stopped: as it should, if its disk was made to fail.
    pub(super) fn stopped(&mut self, me: HostId, why: Stop) -> Result<(), String> {
        let lost_disks = self.host(me).and_then(|host| host.lost_disks);
        let disk = |fault: &Fault| matches!(fault.kind, Kind::BadDisk | Kind::FullDisk);
        let expected = self.failing().any(|fault| fault.host == me && disk(&fault));
        match (why, lost_disks) {
            // What it keeps is not what it wrote. It says so, and nobody starts it again.
            (Stop::Disk(error), Some(number)) if !expected => {
                (self.tell)(&format!("-- host{} is given up: {error}", me.0 + 1));
                if let Some(injected) = self.injected.get_mut(number) {
                    injected.times += 1;
                }
                self.end_kernel(me, false);
                if let Some(host) = self.host(me) {
                    host.is_gone = true;
                }
                Ok(())
            }
            (Stop::Disk(_), _) if expected => {
                self.end_kernel(me, false);
                Ok(())
            }
            (Stop::Disk(error), _) => Err(format!("the kernel of host{} stops: {error}", me.0 + 1)),
            (Stop::Fault(why), _) => Err(format!("the kernel of host{} stops: {why}", me.0 + 1)),
        }
    }

    /// The kernel ends, and what its disk keeps is not what it wrote.
    fn disk_loss(&mut self, fault: Fault, number: usize) {
        self.end_kernel(fault.host, false);
        let shared = Arc::clone(&self.shared);
        let Some(host) = self.host(fault.host) else {
            return;
        };
        if fault.kind == Kind::LostDisk {
            host.drives.lose();
            shared.inner().files_are_lost(fault.host);
            host.is_gone = true;
        } else {
            host.drives.damage(fault.kind, &mut shared.inner().random);
            // It counts once the kernel has met it.
            host.injected = 0;
        }
        host.lost_disks = Some(number);
    }

    fn end_kernel(&mut self, me: HostId, power: bool) {
        let shared = Arc::clone(&self.shared);
        if let Some(host) = self.host(me) {
            host.crash(power, &shared);
        }
        self.tell_peers_lost(me);
    }

    /// The operating system of a host whose kernel is gone closes its connections.
    fn tell_peers_lost(&mut self, gone: HostId) {
        let mut inner = self.shared.inner();
        let inner = &mut *inner;
        for (host, me) in self.hosts.iter().zip((0..).map(HostId)) {
            if let Some(connection) = host.peers.get(&gone).copied() {
                let (now, random) = (inner.now, &mut inner.random);
                let arrival = inner.network.arrival(Some(gone), Some(me), now, random);
                let from = gone;
                inner.for_kernel(
                    arrival.at,
                    (me, 0),
                    ForKernel::PeerLost { from, connection },
                );
            }
        }
    }

    /// A fault is over.
    pub(super) fn mend(&mut self, number: usize) {
        self.count_effects();
        self.failing.retain(|failing| *failing != number);
        let Some(InjectedFault {
            strike: injection, ..
        }) = self.injected.get(number).copied()
        else {
            return;
        };
        let fault = injection.fault;
        if !fault.restarts() {
            return;
        }
        let program = self.options.next.unwrap_or(self.program);
        let hosts = self.options.hosts;
        let stays_down = self
            .failing()
            .any(|other| other.host == fault.host && other.restarts());
        let shared = Arc::clone(&self.shared);
        let Some(host) = self.host(fault.host) else {
            return;
        };
        host.drives.mend(&mut shared.inner().random);
        shared.inner().files_mend(fault.host);
        if fault.kind == Kind::Clock {
            let mut inner = shared.inner();
            let nanos = inner.random.below(2 * SKEW.unsigned_abs());
            let skew = i64::try_from(nanos).unwrap_or(SKEW) - SKEW;
            inner.clocks.insert(fault.host, Skew(skew));
        }
        if host.core.is_none() && !host.is_gone && !stays_down {
            host.start(program, hosts, &shared);
        }
    }
}

/// How many faults of each kind there were, and how many of them met something, by name.
#[must_use]
pub fn effects(injected: &[InjectedFault]) -> BTreeMap<&'static str, (usize, usize)> {
    let mut counts = BTreeMap::<_, (usize, usize)>::new();
    for InjectedFault {
        strike: injection,
        times,
        ..
    } in injected
    {
        let (all, effective) = counts.entry(injection.fault.kind.name()).or_default();
        *all += 1;
        *effective += usize::from(*times > 0);
    }
    counts
}

/// A file of faults may say what run they are of; these words begin such lines.
const SETTINGS: [&str; 7] = [
    "program:",
    "seed:",
    "hosts:",
    "for:",
    "beyond:",
    "outside:",
    "argument:",
];

impl Faults {
    /// Those strikes, one a line; what begins with `#` is a comment, and what says which run it was
    /// is for others.
    ///
    /// # Errors
    /// Which line is none.
    pub fn of_text(text: &str) -> Result<Self, String> {
        let lines = text.lines().map(str::trim).zip(1..);
        let injections = lines
            .filter(|(line, _)| !line.is_empty() && !line.starts_with('#'))
            .filter(|(line, _)| !SETTINGS.iter().any(|word| line.starts_with(word)))
            .map(|(line, number)| {
                let line = line.strip_prefix("-- ").unwrap_or(line);
                let injection: Result<ScheduledFault, String> = line.parse();
                injection.map_err(|why| format!("line {number}: {why}"))
            });
        injections.collect::<Result<_, _>>().map(Faults::These)
    }
}
