//! Simulated clusters for the tests of a Rust service: no processes, no ports, no files.
//!
//! The hosts are those of `cmsl sim`. Their time is virtual, and passes only while the test waits
//! for the cluster. On a runtime with one thread, as `#[tokio::test]` has, a seed gives the same
//! run each time.

mod simulation;

pub use crate::sim::program::Report;
pub(super) use simulation::Simulation;

use super::backend::Backend;
use super::cluster::{Cluster, SESSIONS_MAX};
use super::sessions::{Sessions, fixed};
use crate::identity::HostId;
use crate::object::Code;
use crate::program::Program;
use crate::sim::program::{Directed, Faults, Kind, Options, Recordings};
use crate::status::HostStatus;
use crate::transport::Access;
use std::future::{Ready, ready};
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Names the seed of the tests that name none.
const SEED_VARIABLE: &str = "CMSL_SEED";
const HOSTS_MAX: u16 = 63;
/// So often, with such pauses, a leader is looked for.
const LOOKS_MAX: u32 = 1000;
const LOOK_AGAIN: Duration = Duration::from_millis(10);

/// The module `testing` of an included program.
#[doc(hidden)]
#[macro_export]
macro_rules! testing_module {
    () => {
        /// Simulated clusters for tests.
        pub mod testing {
            pub use $crate::embed::testing::{Report, TestCluster, TestClusterBuilder};

            /// So many simulated hosts, named `host1`, `host2` and so on; `.await` starts them.
            pub fn cluster(hosts: u16) -> TestClusterBuilder {
                use super::program::client::{CODE, PROGRAM};
                TestClusterBuilder::new(PROGRAM, CODE, hosts)
            }
        }
    };
}

/// The settings of a simulated cluster; `.await` starts it.
#[must_use = "nothing runs before `.await`"]
pub struct TestClusterBuilder {
    program: &'static Program,
    code: &'static Code,
    hosts: u16,
    seed: Option<u64>,
    faults: Faults,
    picture: Option<PathBuf>,
}

impl TestClusterBuilder {
    /// For a program; generated code calls this.
    #[doc(hidden)]
    pub fn new(program: &'static Program, code: &'static Code, hosts: u16) -> Self {
        assert!(
            (1..=HOSTS_MAX).contains(&hosts),
            "a cluster has 1 to {HOSTS_MAX} hosts, not {hosts}"
        );
        Self {
            program,
            code,
            hosts,
            seed: None,
            faults: Faults::None,
            picture: None,
        }
    }

    /// All delays and random faults follow from it. Without this it is `CMSL_SEED`, or 1.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Hosts, networks and disks fail every few seconds, as in `cmsl sim`: never more at a time
    /// than the servers tolerate.
    pub fn random_faults(mut self) -> Self {
        self.faults = Faults::Random;
        self
    }

    /// Draws the messages of the last seconds into this SVG file, at [`TestCluster::finish`] or
    /// when the test fails.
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
                    .unwrap_or_else(|_| panic!("{SEED_VARIABLE}: \"{text}\" is no number")),
            )
        };
        let seed = self.seed.or_else(named).unwrap_or(1);
        let options = Options {
            seed,
            hosts: self.hosts,
            faults: self.faults,
            beyond: false,
            at_most: Duration::MAX,
            arguments: Vec::new(),
            recorded_values: self.picture.is_some(),
            outside: Recordings::new(),
            next: None,
        };
        let hosts = Directed::start(self.program, options).unwrap_or_else(|why| panic!("{why}"));
        let sessions = Sessions::new(fixed(hosts.addresses(), Access::default()), SESSIONS_MAX);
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

/// Simulated hosts. It stands for its [`Cluster`] wherever one is asked for; the test is a client
/// on a machine of its own.
///
/// If the test fails, the seed and all faults are printed. The methods panic if there is no host of
/// the name, or the simulator finds that replicas differ.
pub struct TestCluster {
    cluster: Cluster,
    simulation: Arc<Simulation>,
    seed: u64,
    picture: Option<PathBuf>,
}

impl TestCluster {
    /// The names of all hosts.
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
            None => panic!("there is no host \"{name}\", only {}", hosts.join(", ")),
        }
    }

    /// The host loses its power, and with it all that was not on its disk yet.
    #[track_caller]
    pub fn kill(&self, host: &str) {
        let host = self.host(host);
        self.simulation
            .direct(|hosts| hosts.fail(host, Kind::Power));
    }

    /// Starts a host with what its disk has. One that runs is killed first.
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

    /// The host runs on, but neither the others nor the test reach it until [`heal`](Self::heal).
    #[track_caller]
    pub fn cut(&self, host: &str) {
        let host = self.host(host);
        self.simulation.direct(|hosts| hosts.fail(host, Kind::Cut));
    }

    /// These two do not hear each other until [`heal`](Self::heal).
    #[track_caller]
    pub fn cut_between(&self, one: &str, other: &str) {
        let (one, other) = (self.host(one), self.host(other));
        self.simulation
            .direct(|hosts| hosts.fail(one, Kind::Apart(other)));
    }

    /// Ends all cuts. What was sent meanwhile arrives late.
    pub fn heal(&self) {
        self.simulation.direct(Directed::heal);
    }

    /// Lets virtual time pass. The hosts and the other tasks of the test work meanwhile.
    pub async fn advance(&self, time: Duration) {
        self.sleep(time).await;
    }

    /// The virtual time: what `now ()` says in a method.
    #[must_use]
    pub fn now(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_nanos(self.simulation.now().nanos().unsigned_abs())
    }

    /// The host that leads the server of this name. Waits for one, and panics after 10 s.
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
        for _ in 0..LOOKS_MAX {
            let hosts = self.simulation.direct(Directed::statuses);
            if let Some((_, host)) = hosts.iter().filter_map(ballot).max() {
                return name_of(host);
            }
            self.advance(LOOK_AGAIN).await;
        }
        panic!("no server named \"{server}\" has a leader");
    }

    /// Ends all faults, and checks that the replicas of each server come to the same state.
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
        eprintln!("-- a simulated cluster with seed {}", self.seed);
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
