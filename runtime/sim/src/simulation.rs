//! The parameters and the state of a run, and the dispatch of its events.

use crate::beyond::Progress;
use crate::byzantine::Byzantine;
use crate::events::{Event, ForKernel};
use crate::fault_injection::{DiskLoss, InjectedFault};
use crate::faults::ScheduledFault;
use crate::kernel::{Command, SimulatedHost};
use crate::record::{Names, Record};
use crate::shared::Shared;
use crate::sockets::{Recordings, Sockets};
use crate::steps::Steps;
use crate::world::SimulatedWorld;
use crate::{liars, scheduler};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, JoinState, ServerId};
use cmsl_base::random::Random;
use cmsl_base::sorted::SortedMap;
use cmsl_object::Program;
use std::sync::Arc;
use std::time::Duration;

/// Virtual time at the start of every run: an arbitrary day in 2001.
pub(crate) const BEGIN: Time = Time::from_nanos(1_000_000_000_000_000_000);
/// The id of a cluster that was bootstrapped before the run began.
pub(crate) const CLUSTER: u128 = 1;

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed, which determines the whole run.
    pub seed: u64,
    /// Number of hosts.
    pub hosts: u16,
    /// The faults to inject.
    pub faults: Faults,
    /// Whether faults may exceed the servers' tolerances. The program may then stop making
    /// progress, but must not give wrong results.
    pub beyond: bool,
    /// Time limit for `main`, in virtual time.
    pub at_most: Duration,
    /// The program's own arguments.
    pub arguments: Vec<String>,
    /// Whether to include a picture in the report.
    pub draws_picture: bool,
    /// The bytes that each external address sends to `extern` Rust code that connects to it.
    pub outside: Recordings,
    /// A newer version of the program, which each host runs after its first restart.
    pub next: Option<&'static Program>,
    /// `None` for an ordinary cluster.
    pub byzantine: Option<Byzantine>,
}

/// The faults to inject in a run. Concurrent faults never exceed the servers' tolerances unless
/// `Options::beyond` is set.
#[derive(Clone, Debug)]
pub enum Faults {
    /// No faults.
    None,
    /// Random faults, derived from the seed.
    Random,
    /// A fixed schedule.
    These(Vec<ScheduledFault>),
}

/// The state of a run, owned by the director thread.
pub(crate) struct Simulation {
    pub(crate) program: &'static Program,
    pub(crate) options: Options,
    pub(crate) shared: Arc<Shared>,
    /// The machines, by number.
    pub(crate) hosts: Vec<SimulatedHost>,
    /// The second kernel of each lying machine.
    pub(crate) twins: SortedMap<HostId, liars::Twin>,
    pub(crate) injected: Vec<InjectedFault>,
    /// Indexes into `injected` of the faults that are still active.
    pub(crate) failing: Vec<usize>,
    /// The time at which a fault last ended.
    pub(crate) mended: Time,
    /// The record and the time when `main` exited, kept for the picture.
    pub(crate) ended: Option<(Record, Time)>,
    /// Time of the next random fault.
    pub(crate) fault_injection: Time,
    /// Decides when a fault damages a disk permanently.
    pub(crate) disk_loss: DiskLoss,
    /// Generates the random faults. It is separate from the run's generator, so that replaying the
    /// faults from a file gives the same run.
    pub(crate) chance: Random,
    pub(crate) progress: Progress,
    pub(crate) has_stopped: bool,
    /// The first state hash seen for each server, log index and version of the program, and the
    /// machine that reported it. Versions with different attributes hash a state differently.
    pub(crate) seen: SortedMap<(ServerId, u64, String), (HostId, [u8; 32])>,
    pub(crate) events: u64,
    pub(crate) trace: u64,
    pub(crate) tell: fn(&str),
    pub(crate) steps: Option<Steps>,
    /// Commands committed since the step debugger last checked.
    pub(crate) newly: Vec<(ServerId, u64)>,
}

impl Simulation {
    /// Starts the hosts of a bootstrapped cluster, and makes the current thread the director. A
    /// Byzantine cluster is started later, by `start_byzantine`.
    pub(crate) fn new(
        program: &'static Program,
        options: &Options,
        tell: fn(&str),
        steps: Option<Steps>,
    ) -> Self {
        let mut simulation = Self::without_cluster(program, options, tell, steps);
        // The hosts skip the bootstrap, but must adopt the latest version as a new cluster does.
        simulation.shared.inner().finalize_after = std::time::Duration::ZERO;
        for host in simulation
            .hosts
            .iter_mut()
            .filter(|_| options.byzantine.is_none())
        {
            host.command = Command::Peers(options.hosts);
            host.folder.store(JoinState::Member(CLUSTER));
            host.start(None, &simulation.shared);
        }
        simulation
    }

    /// Runs the hosts until they use the latest cluster version, as a new cluster does before it creates its
    /// first server. The step debugger does not count those commands.
    pub(crate) fn await_latest_version(&mut self) -> Result<(), String> {
        const STEP: std::time::Duration = std::time::Duration::from_millis(10);
        let is_ready = |host: &SimulatedHost| {
            let version = host.core.as_ref().map(|core| core.cluster_version());
            version.is_none_or(|it| it == cmsl_base::identity::VERSION_MAX)
        };
        let mut until = self.shared.inner().now;
        let deadline = until + STEP * 1000;
        while until < deadline && !self.hosts.iter().all(is_ready) {
            until = until + STEP;
            self.run_until(until, || false)?;
        }
        let record = &mut self.shared.inner().record;
        record.take_committed();
        record.count = 0;
        Ok(())
    }

    /// Like `new`, but all data folders are empty and no kernel runs.
    pub(crate) fn without_cluster(
        program: &'static Program,
        options: &Options,
        tell: fn(&str),
        steps: Option<Steps>,
    ) -> Self {
        let shared = Arc::new(Shared::new(options.seed, BEGIN));
        let names = Names::of(program);
        shared.inner().record = Record::new(options.draws_picture || steps.is_some(), names);
        shared.inner().sockets = Sockets::new(options.hosts, options.outside.clone());
        cmsl_client::world::enter(Arc::new(SimulatedWorld {
            shared: Arc::clone(&shared),
            place: None,
        }));
        let hosts = (0..options.hosts)
            .map(|host| SimulatedHost::new(HostId(host), program, &mut shared.inner()))
            .collect();
        Simulation {
            program,
            options: options.clone(),
            hosts,
            twins: SortedMap::new(),
            shared,
            injected: Vec::new(),
            failing: Vec::new(),
            mended: Time::ZERO,
            ended: None,
            fault_injection: BEGIN,
            disk_loss: DiskLoss::new(options.seed),
            chance: Random::new(!options.seed),
            progress: Progress::NONE,
            has_stopped: false,
            seen: SortedMap::new(),
            events: 0,
            trace: 0xcbf2_9ce4_8422_2325,
            tell,
            steps,
            newly: Vec::new(),
        }
    }

    pub(crate) fn count(&mut self, event: &Event, now: Time) {
        if !matches!(
            event,
            Event::FaultInjection | Event::ScheduledFault(_) | Event::Look
        ) {
            self.events += 1;
            self.mark(now.nanos().unsigned_abs());
        }
    }

    pub(crate) fn mark(&mut self, bits: u64) {
        self.trace = (self.trace ^ bits)
            .wrapping_mul(0x0000_0100_0000_01b3)
            .rotate_left(17);
    }

    pub(crate) fn host(&mut self, host: HostId) -> Option<&mut SimulatedHost> {
        self.hosts.get_mut(usize::from(host.0))
    }

    pub(crate) fn perform(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Resume { actor, wait } => self.resume(actor, wait),
            Event::Kernel {
                host,
                incarnation,
                what,
            } => return self.kernel(host, incarnation, what),
            Event::Join { pair } => self.join(pair),
            Event::Dial { ends, link } => self.dial(ends, link),
            Event::Client {
                ends,
                link,
                connection,
                what,
                sent,
            } => self.client(ends, link, connection, what, sent),
            Event::Socket(what) => self.shared.inner().socket(what),
            Event::FaultInjection => return self.fault_injection(),
            Event::ScheduledFault(injection) => return self.inject(injection),
            Event::Look => self.look(),
            Event::Mend(injection) => return self.mend(injection),
            Event::Order(order) => return order(self),
        }
        self.shared.inner().violation.take().map_or(Ok(()), Err)
    }

    pub(crate) fn resume(&mut self, actor: scheduler::Actor, wait: u64) {
        let place = self.shared.inner().threads.get(&actor).map(|t| t.place);
        if let Some(Some((host, _))) = place
            && let Some(until) = self.pause_of(host)
        {
            self.shared.inner().at(until, Event::Resume { actor, wait });
            return;
        }
        let resumes = self.shared.inner().resumes(actor, wait);
        if resumes {
            self.shared.scheduler.run_actor(actor);
        }
    }

    /// Returns the time until which a host is paused or busy, or `None` if it can run now.
    pub(crate) fn pause_of(&mut self, host: HostId) -> Option<Time> {
        let now = self.shared.inner().now;
        let host = self.host(host)?;
        host.injected += u64::from(host.paused_until > now);
        let until = host.paused_until.max(host.busy_until);
        (until > now).then_some(until)
    }

    pub(crate) fn kernel(
        &mut self,
        at: HostId,
        incarnation: u64,
        what: ForKernel,
    ) -> Result<(), String> {
        if let Some(until) = self.pause_of(at) {
            let host = at;
            let event = Event::Kernel {
                host,
                incarnation,
                what,
            };
            self.shared.inner().at(until, event);
            return Ok(());
        }
        let Some(what) = self.deliver_to_twin(at, incarnation, what) else {
            return Ok(());
        };
        let shared = Arc::clone(&self.shared);
        let Some(host) = self.host(at) else {
            return Ok(());
        };
        if host.is_unconfigured() {
            return host.await_configuration(&what, &shared);
        }
        // A message from another kernel has incarnation 0, which matches any incarnation. It is
        // dropped later if its connection has closed.
        if host.core.is_none() || (incarnation != 0 && incarnation != host.incarnation) {
            let mut inner = shared.inner();
            let now = inner.now;
            inner.record.lost(what.sent(), now);
            return Ok(());
        }
        match host.handle(what, &shared) {
            Ok(()) => Ok(()),
            Err(why) => self.stopped(at, why),
        }
    }
}
