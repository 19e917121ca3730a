//! Injects and repairs faults. A random or scheduled fault is injected only if the tolerances of
//! all servers allow it, unless the run may exceed them.

use super::clocks::Skew;
use super::directed::UNTIL_REPAIRED;
use super::events::{Event, ForKernel};
use super::faults::{BUSY, Fault, Kind, QUIET, ScheduledFault};
use super::kernel::Stop;
use super::network::CutLinks;
use super::{BEGIN, Faults, Simulation};
use cmsl_base::identity::HostId;
use cmsl_base::random::Random;
use cmsl_base::sorted::SortedMap;
use cmsl_kernel::host::Host;
use cmsl_net::status::HostStatus;
use std::sync::Arc;
use std::time::Duration;

/// A fault that was injected in a run.
#[derive(Clone, Copy, Debug)]
pub struct InjectedFault {
    /// The fault and its start time.
    pub strike: ScheduledFault,
    /// The end time, measured from the beginning of the run.
    pub until: Duration,
    /// Number of operations that the fault affected. It is zero for a partition that no message
    /// tried to cross, for example.
    pub times: u64,
}

/// Decides when a fault damages a disk permanently. It has its own random number generator, so that
/// its decisions do not change the other faults that a seed produces.
pub(crate) struct DiskLoss {
    chance: Random,
    /// Number of other faults to generate before the one that damages a disk.
    after: Option<u64>,
}

impl DiskLoss {
    /// Plans at most one such fault per run, and none in most runs, because it uses up tolerance
    /// for the rest of the run.
    pub(crate) fn new(seed: u64) -> Self {
        let mut chance = Random::new(seed.rotate_left(32) ^ 0xd15c);
        let after = chance.one_in(3).then(|| chance.below(6));
        Self { chance, after }
    }
}

/// In runs that may exceed the tolerances, one in this many faults damages a disk permanently.
const DISK_LOSS_ONE_IN: u64 = 12;

/// Maximum error of a wrong clock, in nanoseconds.
const SKEW: i64 = 3_600_000_000_000;

/// Interval at which the end of a graceful stop checks whether the kernel has exited.
const AWAIT_EXIT: Duration = Duration::from_millis(50);

impl Simulation {
    /// Schedules the first random fault, or all given faults.
    pub(crate) fn begin_fault(&mut self) {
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

    /// Generates and injects a random fault, and schedules the next one.
    pub(crate) fn fault_injection(&mut self) -> Result<(), String> {
        let mut fault = Fault::generate(self.options.hosts, &mut self.chance);
        let since = self.fault_injection.since(BEGIN);
        if self.shared.inner().status.is_none() {
            self.next_fault();
        }
        if self.options.beyond {
            if self.disk_loss.chance.one_in(DISK_LOSS_ONE_IN) {
                fault = fault.with_permanent_kind(&mut self.disk_loss.chance);
            }
        } else if self.disk_loss.after == Some(0) {
            fault = fault.with_permanent_kind(&mut self.disk_loss.chance);
            if self.is_allowed(fault) {
                self.disk_loss.after = None;
            }
        } else if let Some(after) = &mut self.disk_loss.after {
            *after -= 1;
        }
        self.inject(ScheduledFault { since, fault })
    }

    /// Injects a fault if it is allowed and `main` is still running.
    pub(crate) fn inject(&mut self, injection: ScheduledFault) -> Result<(), String> {
        self.check_agreement(false)?;
        let ended = self.shared.inner().status.is_some();
        if !ended && self.is_allowed(injection.fault) {
            self.fail(injection);
            (self.tell)(&format!("-- {injection}"));
        }
        Ok(())
    }

    /// Returns the status of every running kernel. The ids in it are those of the cluster, not
    /// numbers of machines.
    pub(crate) fn statuses(&mut self) -> Vec<HostStatus> {
        self.hosts
            .iter_mut()
            .filter_map(|host| host.core.as_mut())
            .map(Host::status)
            .collect()
    }

    /// Returns the active faults.
    pub(crate) fn failing(&self) -> impl Iterator<Item = Fault> {
        let injected = self
            .failing
            .iter()
            .filter_map(|number| self.injected.get(*number));
        injected.map(|injected| injected.strike.fault)
    }

    pub(crate) fn fail(&mut self, injection: ScheduledFault) {
        let ScheduledFault { fault, .. } = injection;
        let now = self.shared.inner().now;
        let over = now + fault.lasts;
        let number = self.injected.len();
        // A fault injected by a test lasts until the test repairs it.
        if over < UNTIL_REPAIRED {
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
            Kind::Replaced => return self.lose_host(me),
            Kind::Cut => return cut(CutLinks::All(me)),
            Kind::Deaf => return cut(CutLinks::To(me)),
            Kind::Mute => return cut(CutLinks::From(me)),
            Kind::Apart(other) => return cut(CutLinks::Between(me, other)),
            Kind::Lossy => return self.shared.inner().network.make_lossy(me, over, number),
            Kind::Reset => cut(CutLinks::All(me)),
            Kind::Pause
            | Kind::Slow
            | Kind::SlowDisk
            | Kind::BadDisk
            | Kind::FullDisk
            | Kind::Stop => {}
        }
        let shared = Arc::clone(&self.shared);
        let Some(host) = self.host(me) else { return };
        match fault.kind {
            Kind::Reset => host.reset(&shared),
            Kind::Stop => host.terminate(&shared),
            Kind::Pause => host.paused_until = over,
            Kind::Slow => host.slow_until = over,
            Kind::SlowDisk => host.slow_disk = (over, fault.lasts / 8),
            Kind::BadDisk => {
                host.folder.drives.begin_to_fail(&mut shared.inner().random);
                shared.inner().files_begin_to_fail(me);
            }
            Kind::FullDisk => {
                host.folder.drives.fill();
                shared.inner().files_are_full(me);
            }
            _ => {}
        }
    }

    /// Updates the number of operations that each active fault has affected.
    pub(crate) fn count_effects(&mut self) {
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

    /// Handles a kernel that has stopped. This is a violation unless a disk fault explains it.
    pub(crate) fn stopped(&mut self, me: HostId, why: Stop) -> Result<(), String> {
        let damaged_by_fault = self.host(me).and_then(|host| host.damaged_by_fault);
        let disk = |fault: &Fault| matches!(fault.kind, Kind::BadDisk | Kind::FullDisk);
        let expected = self.failing().any(|fault| fault.host == me && disk(&fault));
        match (why, damaged_by_fault) {
            // The kernel has detected corrupt data. The host is never restarted.
            (Stop::Disk(error), Some(number)) if !expected => {
                (self.tell)(&format!("-- host{} is permanently lost: {error}", me.0 + 1));
                if let Some(injected) = self.injected.get_mut(number) {
                    injected.times += 1;
                }
                self.end_kernel(me, false);
                if let Some(host) = self.host(me) {
                    host.is_gone = true;
                }
                Ok(())
            }
            (Stop::Requested, _) => {
                self.end_kernel(me, false);
                Ok(())
            }
            (Stop::Disk(_), _) if expected => {
                self.end_kernel(me, false);
                Ok(())
            }
            (Stop::Disk(error), _) => {
                Err(format!("the kernel of host{} stopped: {error}", me.0 + 1))
            }
            (Stop::Fault(why), _) => Err(format!("the kernel of host{} stopped: {why}", me.0 + 1)),
        }
    }

    /// Crashes the kernel, and corrupts or destroys its disk.
    fn disk_loss(&mut self, fault: Fault, number: usize) {
        self.end_kernel(fault.host, false);
        let shared = Arc::clone(&self.shared);
        let Some(host) = self.host(fault.host) else {
            return;
        };
        if fault.kind == Kind::LostDisk {
            host.folder.drives.lose();
            shared.inner().files_are_lost(fault.host);
            host.is_gone = true;
        } else {
            host.folder
                .drives
                .damage(fault.kind, &mut shared.inner().random);
            // Reset the count of affected operations, which the crash incremented. This fault
            // counts as having an effect only once the kernel detects the damage.
            host.injected = 0;
        }
        host.damaged_by_fault = Some(number);
    }

    pub(crate) fn end_kernel(&mut self, me: HostId, power: bool) {
        let shared = Arc::clone(&self.shared);
        if let Some(host) = self.host(me) {
            host.crash(power, &shared);
        }
        self.tell_peers_lost(me);
    }

    /// Closes a crashed kernel's connections to its peers, as its operating system would.
    fn tell_peers_lost(&mut self, gone: HostId) {
        let Some(from) = self.host(gone).map(|host| host.id) else {
            return;
        };
        let mut inner = self.shared.inner();
        let inner = &mut *inner;
        for (host, me) in self.hosts.iter().zip((0..).map(HostId)) {
            let open = host.peers.get(&from).filter(|open| open.machine == gone);
            if let Some(connection) = open.map(|open| open.number) {
                let (now, random) = (inner.now, &mut inner.random);
                let arrival = inner.network.arrival(Some(gone), Some(me), now, random);

                inner.for_kernel(
                    arrival.at,
                    (me, 0),
                    ForKernel::PeerLost { from, connection },
                );
            }
        }
    }

    /// Ends a fault, and restarts the kernel if the fault stopped it.
    pub(crate) fn mend(&mut self, number: usize) -> Result<(), String> {
        let Some(fault) = self.injected.get(number).map(|it| it.strike.fault) else {
            return Ok(());
        };
        if fault.kind == Kind::Replaced {
            return self.replace(fault.host, number);
        }
        let host = self.host(fault.host);
        if fault.kind == Kind::Stop && host.is_some_and(|host| host.is_shutting_down()) {
            let mut inner = self.shared.inner();
            let later = inner.now + AWAIT_EXIT;
            inner.at(later, Event::Mend(number));
            return Ok(());
        }
        self.end_fault(number);
        if fault.restarts() {
            self.restart(fault);
        }
        Ok(())
    }

    /// Removes a fault from the active ones.
    pub(crate) fn end_fault(&mut self, number: usize) {
        self.count_effects();
        self.failing.retain(|failing| *failing != number);
        self.mended = self.shared.inner().now;
    }

    /// Repairs the machine that a fault has stopped, and starts its kernel.
    fn restart(&mut self, fault: Fault) {
        let next = self.options.next;
        let stays_down = self
            .failing()
            .any(|other| other.host == fault.host && other.restarts());
        let shared = Arc::clone(&self.shared);
        let Some(host) = self.host(fault.host) else {
            return;
        };
        host.folder.drives.mend(&mut shared.inner().random);
        shared.inner().files_mend(fault.host);
        if fault.kind == Kind::Clock {
            let mut inner = shared.inner();
            let nanos = inner.random.below(2 * SKEW.unsigned_abs());
            let ahead = i64::try_from(nanos).unwrap_or(SKEW) - SKEW;
            inner.clocks.set(fault.host, Skew::at(BEGIN, ahead, 0));
        }
        if !host.is_gone && !host.stays_down && !stays_down {
            host.program = next.unwrap_or(host.program);
            host.start(None, &shared);
        }
    }
}

/// Returns, for the name of each kind, the number of faults and the number of those that had an
/// effect.
#[must_use]
pub fn effects(injected: &[InjectedFault]) -> SortedMap<&'static str, (usize, usize)> {
    let mut counts = SortedMap::<_, (usize, usize)>::new();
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

/// Prefixes of the lines in a `.faults` file that describe the run's settings.
const SETTINGS: [&str; 10] = [
    "program:",
    "seed:",
    "hosts:",
    "for:",
    "beyond:",
    "byzantine:",
    "liars:",
    "outside:",
    "argument:",
    "test:",
];

impl Faults {
    /// Parses a `.faults` file, which has one fault per line. Skips comments, which begin with `#`,
    /// and the settings, which the CLI reads.
    ///
    /// # Errors
    /// Returns a message with the number of the first invalid line.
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
