//! Simulated clusters for testing a Rust service without processes, ports or files.
//!
//! The hosts run in the same simulator as `cmsl sim`. Their time is virtual, and advances only
//! while the test waits for the cluster. On a single-threaded runtime, which is the default of
//! `#[tokio::test]`, the same seed always produces the same run.

mod simulation;

pub use cmsl_sim::Report;
pub(super) use simulation::Simulation;

use super::backend::Backend;
use super::cluster::Cluster;
use super::route::fixed;
use super::sessions::Sessions;
use cmsl_base::identity::HostId;
use cmsl_net::status::HostStatus;
use cmsl_object::{Code, Program};
use cmsl_sim::{Byzantine, Directed, Faults, Kind, Options, Recordings};
use std::future::{Ready, ready};
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The environment variable with the seed for tests that do not set one.
const SEED_VARIABLE: &str = "CMSL_SEED";
const HOSTS_MAX: u16 = 63;
/// Number of attempts to find a leader.
const LEADER_POLLS_MAX: u32 = 1000;
/// Virtual time between two attempts to find a leader.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Defines the `testing` submodule of a program that is included with `include!`.
#[doc(hidden)]
#[macro_export]
macro_rules! testing_module {
    () => {
        /// Simulated clusters for tests.
        pub mod testing {
            pub use $crate::embed::testing::{Report, TestCluster, TestClusterBuilder};

            /// Returns a builder for a simulated cluster whose hosts are named `host1`, `host2` and
            /// so on. `.await` it to start them.
            pub fn cluster(hosts: u16) -> TestClusterBuilder {
                use super::program::client::{CODE, PROGRAM};
                TestClusterBuilder::new(PROGRAM, CODE, hosts)
            }
        }
    };
}

/// A builder for a simulated cluster. `.await` it to start the hosts.
#[must_use = "the cluster does not start until this is awaited"]
pub struct TestClusterBuilder {
    program: &'static Program,
    code: &'static Code,
    hosts: u16,
    seed: Option<u64>,
    byzantine: Option<Byzantine>,
    faults: Faults,
    picture: Option<PathBuf>,
}

impl TestClusterBuilder {
    /// Called by generated code.
    #[doc(hidden)]
    pub fn new(program: &'static Program, code: &'static Code, hosts: u16) -> Self {
        assert!(
            (1..=HOSTS_MAX).contains(&hosts),
            "a cluster must have 1 to {HOSTS_MAX} hosts, not {hosts}"
        );
        Self {
            program,
            code,
            hosts,
            seed: None,
            byzantine: None,
            faults: Faults::None,
            picture: None,
        }
    }

    /// Sets the seed that determines all delays and random faults. The default is `CMSL_SEED`, or 1
    /// if that is not set.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Injects host, network and disk faults every few seconds, as `cmsl sim` does. There are never
    /// more simultaneous faults than the servers tolerate.
    pub fn random_faults(mut self) -> Self {
        self.faults = Faults::Random;
        self
    }

    /// Makes the cluster Byzantine, and lets `tolerance` of its hosts lie. It needs at least three
    /// times as many hosts, and one more.
    pub fn byzantine(mut self, tolerance: u16) -> Self {
        self.byzantine = Some(Byzantine {
            tolerance,
            liars: tolerance,
        });
        self
    }

    /// Writes a diagram of the last seconds' messages to this SVG file, at [`TestCluster::finish`]
    /// or when the test fails.
    pub fn picture(mut self, file: impl Into<PathBuf>) -> Self {
        self.picture = Some(file.into());
        self
    }
}

impl IntoFuture for TestClusterBuilder {
    type Output = TestCluster;
    type IntoFuture = Ready<TestCluster>;

    fn into_future(self) -> Ready<TestCluster> {
        let named = || {
            let text = std::env::var(SEED_VARIABLE).ok()?;
            Some(
                text.trim()
                    .parse()
                    .unwrap_or_else(|_| panic!("{SEED_VARIABLE}: \"{text}\" is not a number")),
            )
        };
        let seed = self.seed.or_else(named).unwrap_or(1);
        let options = Options {
            byzantine: self.byzantine,
            seed,
            hosts: self.hosts,
            faults: self.faults,
            beyond: false,
            at_most: Duration::MAX,
            arguments: Vec::new(),
            draws_picture: self.picture.is_some(),
            outside: Recordings::new(),
            next: None,
        };
        let hosts = Directed::start(self.program, options).unwrap_or_else(|why| panic!("{why}"));
        let sessions = Sessions::new(fixed(hosts.addresses(), hosts.access()), None);
        let simulation = Simulation::start(hosts, self.code);
        let backend = Backend::Simulated(Arc::clone(&simulation));
        ready(TestCluster {
            cluster: Cluster::new(self.code, backend, sessions, None),
            simulation,
            seed,
            picture: self.picture,
        })
    }
}

/// A simulated cluster. It dereferences to [`Cluster`], and the test acts as a client on a separate
/// machine.
///
/// If the test fails, the seed and all injected faults are printed.
///
/// # Panics
/// The methods panic if a host name is unknown, or if the simulator detects that replicas have
/// diverged.
pub struct TestCluster {
    cluster: Cluster,
    simulation: Arc<Simulation>,
    seed: u64,
    picture: Option<PathBuf>,
}

impl TestCluster {
    /// Returns the names of all hosts.
    #[must_use]
    pub fn hosts(&self) -> Vec<String> {
        (0..)
            .map(HostId)
            .take(self.addresses().len())
            .map(name_of)
            .collect()
    }

    #[track_caller]
    fn host(&self, name: &str) -> HostId {
        let hosts = self.hosts();
        match (0..).zip(&hosts).find(|(_, host)| *host == name) {
            Some((number, _)) => HostId(number),
            None => panic!(
                "there is no host \"{name}\"; the hosts are {}",
                hosts.join(", ")
            ),
        }
    }

    /// Simulates a power failure. The host loses all data that was not synced to its disk.
    #[track_caller]
    pub fn kill(&self, host: &str) {
        let host = self.host(host);
        self.simulation
            .direct(|hosts| hosts.fail(host, Kind::Power));
    }

    /// Starts a host from the data on its disk. A running host is killed first.
    #[track_caller]
    pub fn restart(&self, host: &str) {
        let (name, host) = (host, self.host(host));
        if self
            .simulation
            .direct(Directed::statuses)
            .iter()
            .any(|status| status.me == host)
        {
            self.kill(name);
        }
        self.simulation.direct(|hosts| hosts.restart(host));
    }

    /// Isolates a host from the other hosts and from the test until [`heal`](Self::heal) is called.
    /// The host keeps running.
    #[track_caller]
    pub fn cut(&self, host: &str) {
        let host = self.host(host);
        self.simulation.direct(|hosts| hosts.fail(host, Kind::Cut));
    }

    /// Cuts the link between two hosts until [`heal`](Self::heal) is called.
    #[track_caller]
    pub fn cut_between(&self, one: &str, other: &str) {
        let (one, other) = (self.host(one), self.host(other));
        self.simulation
            .direct(|hosts| hosts.fail(one, Kind::Apart(other)));
    }

    /// Restores all cut links. Messages that were sent during a cut arrive late.
    pub fn heal(&self) {
        self.simulation.direct(Directed::heal);
    }

    /// Advances virtual time, while the hosts and the test's other tasks keep running.
    pub async fn advance(&self, time: Duration) {
        self.sleep(time).await;
    }

    /// Returns the virtual time, which `now ()` returns in a method.
    #[must_use]
    pub fn now(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_nanos(self.simulation.now().nanos().unsigned_abs())
    }

    /// Waits until the named server has a leader, and returns the name of its host.
    ///
    /// # Panics
    /// If there is no leader after 10 s of virtual time.
    pub async fn leader(&self, server: &str) -> String {
        let ballot = |host: &HostStatus| {
            let named = host
                .servers
                .iter()
                .find(|known| known.name.as_deref() == Some(server))?;
            let replica = host
                .replicas
                .iter()
                .find(|replica| replica.server == named.server)?;
            (replica.leads && replica.has_quorum).then_some((replica.ballot, host.me))
        };
        for _ in 0..LEADER_POLLS_MAX {
            let hosts = self.simulation.direct(Directed::statuses);
            if let Some((_, host)) = hosts.iter().filter_map(ballot).max() {
                return name_of(host);
            }
            self.advance(LEADER_POLL_INTERVAL).await;
        }
        panic!("no server named \"{server}\" has a leader");
    }

    /// Ends all faults, and checks that the replicas of each server converge to the same state.
    pub fn finish(self) -> Report {
        self.simulation.direct(Directed::settle);
        self.report().unwrap_or_else(|why| panic!("{why}"))
    }

    fn report(&self) -> Result<Report, String> {
        let report = self.simulation.report()?;
        if let Some((file, picture)) = self.picture.as_ref().zip(report.picture.as_ref()) {
            std::fs::write(file, picture)
                .map_err(|why| format!("cannot write {}: {why}", file.display()))?;
        }
        Ok(report)
    }
}

fn name_of(host: HostId) -> String {
    format!("host{}", host.0 + 1)
}

impl Deref for TestCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        eprintln!("-- simulated cluster with seed {}", self.seed);
        match self.report() {
            Ok(report) => {
                report
                    .struck
                    .iter()
                    .for_each(|injected| eprintln!("-- {}", injected.strike));
                eprint!("{report}");
            }
            Err(why) => eprintln!("-- {why}"),
        }
    }
}
