//! A simulation without `main`, controlled by a test that advances time and injects faults.
//!
//! The test sends closures (*orders*) to the *director*, the thread that processes the simulation's
//! events, and waits for each to finish. The two threads therefore never run at the same time. The
//! director needs its own thread because it runs methods, which need a large stack.

use super::faults::{Fault, Kind, ScheduledFault};
use super::run::SETTLING;
use super::shared::Shared;
use super::world::SimulatedWorld;
use super::{BEGIN, Options, Report, Simulation, links};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::thread;
use cmsl_client::world::World;
use cmsl_net::status::HostStatus;
use cmsl_net::transport::Access;
use cmsl_object::Program;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

/// End time of the faults that a test injects. No run reaches it, so they last until they are
/// repaired.
pub(crate) const UNTIL_REPAIRED: Time = Time::from_nanos(i64::MAX / 2);

type DirectorTask = Box<dyn FnOnce(&mut Simulation) + Send>;

/// A simulated cluster, which shuts down when this value is dropped.
pub struct Directed {
    orders: Sender<DirectorTask>,
    shared: Arc<Shared>,
    hosts: u16,
}

impl Directed {
    pub fn start(program: &'static Program, options: Options) -> Result<Self, String> {
        let (orders, given) = channel::<DirectorTask>();
        let (tell, started) = channel();
        let hosts = options.hosts;
        thread::spawn("director", move || {
            let mut simulation = Simulation::new(program, &options, |_| {}, None);
            let started = simulation.start_byzantine();
            simulation.begin_fault();
            let _ = tell.send(started.map(|()| Arc::clone(&simulation.shared)));
            given.into_iter().for_each(|order| order(&mut simulation));
            simulation.end();
        })
        .map_err(|why| format!("cannot start a thread for the simulation: {why}"))?;
        let shared = started.recv().map_err(|_| broken())??;
        Ok(Self {
            orders,
            shared,
            hosts,
        })
    }

    fn order<T: Send + 'static>(
        &self,
        order: impl FnOnce(&mut Simulation) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let (tell, done) = channel();
        let _ = self.orders.send(Box::new(move |simulation| {
            if let Ok(outcome) = catch_unwind(AssertUnwindSafe(|| order(simulation))) {
                let _ = tell.send(outcome);
            }
        }));
        done.recv().map_err(|_| broken())?
    }

    /// Returns the simulated clock and network for the test's clients, which run on a simulated
    /// machine that is not a host.
    pub fn world(&self) -> impl World + use<> {
        let shared = Arc::clone(&self.shared);
        SimulatedWorld {
            shared,
            place: None,
        }
    }

    pub fn addresses(&self) -> Vec<SocketAddr> {
        (0..self.hosts).map(HostId).map(links::address).collect()
    }

    /// Returns the keys of the test's clients.
    pub fn access(&self) -> Access {
        let contact = self.shared.inner().client_contact();
        contact.map(|it| it.access()).unwrap_or_default()
    }

    pub fn now(&self) -> Time {
        self.shared.inner().now
    }

    /// Processes events until the given time, or until `interrupted` returns true.
    pub fn run(
        &self,
        until: Time,
        interrupted: impl Fn() -> bool + Send + 'static,
    ) -> Result<(), String> {
        self.order(move |simulation| simulation.run_until(until, interrupted))
    }

    /// Injects a fault regardless of the servers' tolerances. It lasts until it is repaired.
    pub fn fail(&self, host: HostId, kind: Kind) -> Result<(), String> {
        self.order(move |simulation| {
            simulation.check_agreement(false)?;
            let now = simulation.shared.inner().now;
            let (since, lasts) = (now.since(BEGIN), UNTIL_REPAIRED.since(now));
            let fault = Fault { host, kind, lasts };
            simulation.fail(ScheduledFault { since, fault });
            Ok(())
        })
    }

    /// Restarts a host that the test has stopped.
    pub fn restart(&self, host: HostId) -> Result<(), String> {
        self.order(move |simulation| {
            simulation.repair_all(|fault| fault.host == host && fault.restarts())
        })
    }

    /// Ends all partitions that the test has injected.
    pub fn heal(&self) -> Result<(), String> {
        self.order(Simulation::heal)
    }

    /// Returns the status of every running host.
    pub fn statuses(&self) -> Result<Vec<HostStatus>, String> {
        self.order(|simulation| Ok(simulation.statuses()))
    }

    /// Repairs all faults, and checks that all replicas converge to the same state.
    pub fn settle(&self) -> Result<(), String> {
        self.order(|simulation| {
            simulation.shared.inner().status = Some(0);
            simulation.heal()?;
            simulation.repair_all(Fault::restarts)?;
            let until = simulation.shared.inner().now + SETTLING;
            simulation.run_until(until, || false)?;
            simulation.check_agreement(true)
        })
    }

    /// Returns the report for the run so far.
    pub fn report(&self, found: Option<String>) -> Result<Report, String> {
        self.order(|simulation| {
            let unrepaired = simulation.unrepaired(|_| true);
            unrepaired
                .into_iter()
                .for_each(|number| simulation.set_end_to_now(number));
            Ok(simulation.report(found))
        })
    }
}

fn broken() -> String {
    "an assertion in the runtime failed".to_owned()
}

impl Simulation {
    pub(crate) fn run_until(
        &mut self,
        until: Time,
        interrupted: impl Fn() -> bool,
    ) -> Result<(), String> {
        while !interrupted() {
            let Some(event) = self.shared.inner().next_event_until(until) else {
                break;
            };
            let now = self.shared.inner().now;
            self.count(&event, now);
            self.perform(event)?;
        }
        Ok(())
    }

    /// Returns the indexes of the test's unrepaired faults that match the predicate.
    fn unrepaired(&self, is_such: impl Fn(Fault) -> bool) -> Vec<usize> {
        let lasts = |number: &usize| {
            let injected = self.injected.get(*number);
            injected.is_some_and(|injected| {
                BEGIN + injected.until >= UNTIL_REPAIRED && is_such(injected.strike.fault)
            })
        };
        self.failing.iter().copied().filter(lasts).collect()
    }

    /// Sets a fault's end time to now.
    fn set_end_to_now(&mut self, number: usize) {
        let until: Duration = self.shared.inner().now.since(BEGIN);
        if let Some(injected) = self.injected.get_mut(number) {
            injected.until = until;
            injected.strike.fault.lasts = until.saturating_sub(injected.strike.since);
        }
    }

    fn repair_all(&mut self, is_such: impl Fn(Fault) -> bool) -> Result<(), String> {
        for number in self.unrepaired(is_such) {
            self.set_end_to_now(number);
            self.mend(number)?;
        }
        Ok(())
    }

    /// Ends the partitions, and reschedules the events that they delayed.
    fn heal(&mut self) -> Result<(), String> {
        self.repair_all(|fault| !fault.restarts())?;
        let mut inner = self.shared.inner();
        let now = inner.now;
        inner.network.heal(UNTIL_REPAIRED, now);
        for (time, event) in inner.take_events_from(UNTIL_REPAIRED) {
            inner.at(now + time.since(UNTIL_REPAIRED), event);
        }
        Ok(())
    }
}
