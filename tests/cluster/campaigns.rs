//! Fault campaigns against real kernels. Each campaign injects one kind of fault for a number of
//! rounds, under load, and checks the history of all clients.
//!
//! The server under test is a *ledger*, a replicated list of numbers. Clients send *appends*, which
//! add a number, and *counts*, which read the length. Labels such as F11 identify the faults, as
//! listed in `docs/book/src/testing.md`.
//!
//! Every campaign panics unless all of the following hold:
//!
//! - No acknowledged write is lost or executed twice.
//! - All replies are consistent with one order of operations, which every replica holds at the end.
//! - No kernel panics.
//! - New requests are answered once the fault is removed.
//! - The fault had an effect, for example that a partition dropped packets.
//!
//! Times are measured and reported in [`CampaignResults`], never asserted: they depend on the machine.

pub mod cuts;
pub mod disks;
pub mod files;
pub mod folders;
pub mod pauses;
pub mod replacements;
pub mod slowness;
pub mod storms;

use cmsl_harness::until;
use std::fmt;
use std::time::{Duration, Instant};

use cmsl_runtime::identity::ServerId;

use super::harness::{Cluster, all, ledger};
use super::history::History;
use super::load::{Load, LoadOptions, Recorder};
use super::network::Network;
use crate::Dice;

/// The number of appends and counts that must be answered after a fault is removed.
const NEW_REQUESTS: usize = 10;

/// The results of one campaign.
#[derive(Debug)]
pub struct CampaignResults {
    /// The name of the fault.
    pub fault: &'static str,
    /// The number of times that the fault was injected.
    pub rounds: u32,
    /// A count that shows that the fault had an effect, and its label, such as "packets dropped".
    pub effective: (u64, &'static str),
    /// The number of answered requests, all of which are part of a checked history.
    pub answered: usize,
    /// The duration of the outage in each round.
    pub away: Vec<Duration>,
}

impl CampaignResults {
    /// Creates empty results. `counted` is the label of `effective`.
    #[must_use]
    pub fn new(fault: &'static str, rounds: u32, counted: &'static str) -> Self {
        Self {
            fault,
            rounds,
            effective: (0, counted),
            answered: 0,
            away: Vec::new(),
        }
    }
}

impl fmt::Display for CampaignResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (count, what) = self.effective;
        let mut away = self.away.clone();
        away.sort();
        let milliseconds = |at: usize| away.get(at).map_or(0, Duration::as_millis);
        write!(
            f,
            "| {} | {} | {count} {what} | {} | {} ms | {} ms |",
            self.fault,
            self.rounds,
            self.answered,
            milliseconds(away.len() / 2),
            milliseconds(away.len().saturating_sub(1)),
        )
    }
}

/// A cluster with a ledger, and the clients that use it.
pub struct Scene {
    /// The hosts.
    pub cluster: Cluster,
    /// The hosts' private network, if any. Declared after `cluster`, so that it is dropped later.
    pub network: Option<Network>,
    /// The ledger, with a replica on each host.
    pub server: ServerId,
    /// The client that measures outages.
    pub probe: Recorder,
    hosts: usize,
    loads: Vec<Load>,
    past: History,
}

impl Scene {
    /// Starts hosts on loopback addresses.
    #[must_use]
    pub fn on_loopback(hosts: usize) -> Self {
        Self::with(Cluster::start(hosts), None, hosts)
    }

    /// Starts each host in its own network namespace, and adds `places` namespaces for clients.
    /// Returns `None` if this machine cannot create namespaces.
    #[must_use]
    pub fn on_network(hosts: usize, places: usize) -> Option<Self> {
        let network = Network::new(hosts + places)?;
        let cluster = Cluster::start_in(network.addresses(hosts), network.namespaces(hosts));
        Some(Self::with(cluster, Some(network), hosts))
    }

    /// Creates the ledger in a running cluster.
    #[must_use]
    pub fn with(cluster: Cluster, network: Option<Network>, hosts: usize) -> Self {
        let mut spec = ledger(u32::try_from(hosts).unwrap());
        // A named server outlives the session that created it.
        spec.name = Some("ledger".to_owned());
        let server = cluster.client().create(&spec).unwrap()[0];
        let probe = Recorder::new(&cluster.addresses, server);
        Self {
            cluster,
            network,
            server,
            probe,
            hosts,
            loads: Vec::new(),
            past: History::default(),
        }
    }

    /// Returns the private network. Panics if there is none.
    #[must_use]
    pub fn network(&self) -> &Network {
        self.network.as_ref().unwrap()
    }

    /// Starts clients that can reach all hosts.
    pub fn load(&mut self, manner: LoadOptions) {
        let load = Load::start(&self.cluster.addresses, self.server, None, manner);
        self.loads.push(load);
    }

    /// Starts clients in the namespace of a network node.
    #[must_use]
    pub fn load_at(&self, node: usize, manner: LoadOptions) -> Load {
        let namespace = self.network().namespace(node);
        Load::start(
            &self.cluster.addresses,
            self.server,
            Some(&namespace),
            manner,
        )
    }

    /// Waits until a host other than `host` leads, and returns a new session that does not connect
    /// to `host`.
    #[must_use]
    pub fn new_session_avoiding(&self, host: usize) -> Recorder {
        until("another leader", || {
            let leader = self.cluster.view(self.server)?.leader?;
            (usize::from(leader.0) != host).then_some(())
        });
        let mut addresses = self.cluster.addresses.clone();
        addresses.remove(host);
        Recorder::new(&addresses, self.server)
    }

    /// Stops all clients.
    pub fn unload(&mut self) {
        let history = self.stop_load();
        self.ends(history);
    }

    /// Stops all clients and returns their history.
    pub fn stop_load(&mut self) -> History {
        let loads = std::mem::take(&mut self.loads);
        History(loads.into_iter().flat_map(|load| load.stop().0).collect())
    }

    /// Adds operations to the history that is checked at the end.
    pub fn ends(&mut self, history: History) {
        self.past.0.extend(history.0);
    }

    /// Returns the number of requests that the running clients have had answered so far.
    #[must_use]
    pub fn answered(&self) -> u64 {
        self.loads.iter().map(Load::answered).sum()
    }

    /// Sends an append and a count, which must both be answered. Returns how long that took.
    pub fn time_to_answer(&mut self) -> Duration {
        timed(|| self.probe.append_and_count())
    }

    /// Checks that new requests are answered after a fault is removed.
    pub fn assert_recovered(&mut self) {
        (0..NEW_REQUESTS).for_each(|_| self.probe.append_and_count());
        // Wait for the hosts to reconnect, or the next partition would have no connections to
        // break.
        self.cluster.wait_until_connected();
    }

    /// Stops the clients, and waits until all replicas have the same state and vote. A replica that has
    /// lost records votes again only after it has heard from all others, so the next fault must wait.
    pub fn wait_until_caught_up(&mut self) {
        self.unload();
        for server in [self.server, ServerId::DIRECTORY] {
            self.cluster.converged(server, self.hosts);
            until("the votes of all replicas", || {
                let replicas = self.cluster.view(server)?.replicas;
                let voters = replicas.iter().filter(|(_, it)| it.votes);
                (voters.count() == self.hosts).then_some(())
            });
        }
    }

    /// Runs the final checks, and returns the number of answered requests.
    #[must_use]
    pub fn end(mut self) -> usize {
        self.assert_recovered();
        self.end_without(0)
    }

    /// Runs the final checks on a cluster in which `lost` hosts have lost their data.
    #[must_use]
    pub fn end_without(mut self, lost: usize) -> usize {
        self.unload();
        self.cluster.converged(self.server, self.hosts - lost);
        let held = all(&mut self.cluster.client(), self.server);
        for host in 0..self.hosts {
            let log = self.cluster.log(host);
            assert!(!log.contains("panicked"), "{log}");
        }
        let mut history = self.past;
        history.0.extend(self.probe.end().0);
        if let Err(why) = history.check(&held) {
            panic!("{why}");
        }
        history.answered()
    }
}

/// Runs `work` and returns how long it took, for a report.
pub fn timed(work: impl FnOnce()) -> Duration {
    let start = Instant::now();
    work();
    start.elapsed()
}

/// Sleeps while the clients work.
pub fn work_for(duration: Duration) {
    std::thread::sleep(duration);
}

/// Returns a pseudorandom number below `of` that depends only on the round.
#[must_use]
pub fn pick(round: u32, of: usize) -> usize {
    Dice::new(u64::from(round) + 1).below(of)
}
