//! Checks the invariants of `protocol logical` at every message.
//!
//! The replicas run in a simulated cluster with the production kernel, directory and storage, and
//! with the servers, clients and history checks of the conformance suite. An `interceptor` wraps each
//! state machine. It shows every step to the checkers, and passes the protocol's messages through an
//! unreliable network. That network does not affect the hosts' other traffic, so the directory stays
//! available, and epochs can change many times in a second.
//!
//! [`run`] derives the clients and the faults from a seed. With [`play`], a test scripts them.

mod check;
mod fault_injection;
mod interceptor;
mod probe;
mod seeds;

use std::time::Duration;

use cmsl_conformance::{JOURNAL, Operator, PROTOCOLS, Step, run_with};
use cmsl_runtime::clock::Time;
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::protocol::Status;
use cmsl_runtime::protocol::logical::Group;
use cmsl_runtime::sim::Cluster;
use cmsl_runtime::world;

pub use probe::{Counters, Difference, Probe};
pub use seeds::{Setup, run};

use probe::SharedProbe;

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The event counters.
    pub counters: Counters,
    /// The setup, the faults and the logs of all hosts.
    pub log: String,
    /// The first violation, followed by the faults that led to it.
    pub failure: Option<String>,
}

/// A script's handle to a running cluster.
pub struct Experiment<'a> {
    /// Starts, stops and kills the hosts.
    pub operator: &'a mut Operator,
    probe: SharedProbe,
    setup: Setup,
    journal: ServerId,
}

/// Sets up a cluster with the journal and the relay, and runs a script on it.
///
/// # Panics
/// Panics if the operating system cannot start a thread.
#[must_use]
pub fn play(
    setup: Setup,
    seed: u64,
    script: impl FnOnce(&mut Experiment<'_>) -> Step + Send + 'static,
) -> Report {
    let protocol = PROTOCOLS.into_iter().find(|it| it.name == "logical");
    let protocol = protocol.expect("the conformance suite has the protocol");
    let probe = SharedProbe::new(setup.hosts, seed);
    let shared = probe.clone();
    let run = run_with(protocol, seed, move |operator| {
        operator.note(format!("{setup:?}"));
        let starter = interceptor::starter(shared.clone(), setup.clone());
        operator.cluster.set_starter(starter);
        let journal = operator.set_up(setup.hosts, setup.replicas, setup.storage)?;
        let mut experiment = Experiment {
            operator,
            probe: shared,
            setup,
            journal,
        };
        experiment.await_members()?;
        script(&mut experiment)
    });
    let run = run.expect("threads can be started");
    let mut probe = probe.lock();
    probe.count_traffic();
    probe.counters.count("seeds", 1);
    probe
        .counters
        .count("simulated seconds", run.lasted.as_secs());
    // A broken invariant is the cause of whatever the clients saw afterwards.
    let broken = probe.violation().map(|violation| {
        let rest = run
            .failure
            .as_deref()
            .and_then(|text| text.split_once('\n'));
        let story = rest.map_or("", |(_, story)| story);
        format!("found: logical seed {seed}: {violation}\n{story}")
    });
    Report {
        counters: probe.counters.clone(),
        log: run.log,
        failure: broken.or(run.failure),
    }
}

impl Experiment<'_> {
    /// Lets time pass.
    ///
    /// # Errors
    /// Fails if a checker has found a violation.
    pub fn pass(&self, time: Duration) -> Step {
        world::sleep(time);
        let violation = self.probe.lock().violation();
        violation.map_or(Ok(()), |violation| Err(violation.to_string().into()))
    }

    /// Applies an action to the state that the interceptors share. The action must not wait.
    pub fn probe<T>(&self, action: impl FnOnce(&mut Probe) -> T) -> T {
        action(&mut self.probe.lock())
    }

    fn now(&self) -> Time {
        Cluster::BEGIN + self.operator.cluster.elapsed()
    }

    /// Makes the replicas on `host` suspect those on `other` for the given time.
    pub fn suspect(&self, host: HostId, other: HostId, time: Duration) {
        let until = self.now() + time;
        self.probe.lock().suspicions.insert((host, other), until);
    }

    /// Returns the journal's group.
    #[must_use]
    pub fn group(&self) -> Group {
        self.probe.lock().servers[&self.journal].group().clone()
    }

    /// Returns the hosts of the journal's active epoch, in ascending order.
    #[must_use]
    pub fn members(&self) -> Vec<HostId> {
        let group = self.group();
        let mut members = Vec::from_iter(group.active.replica_ids().map(|it| HostId(it.0)));
        members.sort_unstable();
        members
    }

    /// Returns the status of the journal's replica on a host, unless that replica is closed.
    #[must_use]
    pub fn status(&self, host: HostId) -> Option<Status> {
        let probe = self.probe.lock();
        let replica = probe.replicas.get(&(self.journal, host))?;
        replica.status.clone()
    }

    /// Whether the journal answers a new client within a few seconds.
    #[must_use]
    pub fn answers(&self) -> bool {
        self.operator.answers(JOURNAL)
    }

    /// Waits until the members of each server are its target hosts, and serve requests.
    fn await_members(&self) -> Step {
        self.operator.insist("the groups do not recover", || {
            let probe = self.probe.lock();
            match probe.violation() {
                Some(_) => Ok(()),
                None => probe.check_members(),
            }
        })?;
        self.pass(Duration::ZERO)
    }

    /// Waits until the groups have recovered and every client gets answers, and compares the replicas.
    ///
    /// # Errors
    /// Fails if a group does not recover, or if a checker has found a violation.
    pub fn finish(&self) -> Step {
        self.await_members()?;
        self.operator.expect_answers()?;
        self.operator.finish()?;
        self.pass(Duration::ZERO)
    }
}
