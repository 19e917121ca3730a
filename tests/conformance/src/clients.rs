//! The client programs of a run. Each is the `main` of `servers.cmsl` on a simulated thread, so its
//! calls go through generated code and the production client. Two thirds of those that call the durable
//! servers [share](sharing) their connections and lanes.

mod contenders;
mod process;
mod sharing;

pub(crate) use contenders::{GATE, TURN};
pub(crate) use process::with_process;

use crate::history::{History, Operation};
use crate::operator::{MACHINES, OFFICE};
use crate::versions::Version;
use cmsl_runtime::client::Connector;
use cmsl_runtime::identity::{HostId, Reads};
use cmsl_runtime::object::Start;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::Cluster;
use process::Process;
use sharing::Sharing;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The name of the durable server that the relays call.
pub const JOURNAL: &str = "journal";
/// The name of the durable server that calls another.
pub(crate) const RELAY: &str = "relay";

/// A call that the operator asks a client to make.
#[derive(Clone, Debug)]
pub(crate) enum Request {
    Append(String),
    /// Calls this relay, which appends to [`JOURNAL`].
    Forward(String),
    Contents(String),
    Stamp(String),
}

/// The workload of a client while it has no requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Habit {
    /// It calls the durable servers until the run ends.
    Durable,
    /// It calls the volatile server until the run ends. Other clients avoid that server, because
    /// they would spend much of the run waiting for it.
    Volatile,
    /// It makes this many calls to the durable servers, and exits.
    Visit(u32),
}

/// The rate and the size of the clients' calls.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// Maximum time between two calls of a client. A relay's method continues for up to the same time
    /// after its own call.
    pub thinking: Duration,
    /// Maximum size of the unused argument that some calls have, in bytes.
    pub padding_max: u64,
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            thinking: Duration::from_millis(200),
            padding_max: 0,
        }
    }
}

/// The state that the clients and the operator share.
#[derive(Debug, Default)]
pub(crate) struct Board {
    pub history: History,
    pub workload: Workload,
    /// The time for which a relay's method continues after its own call, in place of a random one.
    pub relay_pause: Option<Duration>,
    /// The `reads` property of the servers.
    pub reads: Reads,
    /// Whether the servers other than the relays are boards.
    pub has_cells: bool,
    /// Whether the relays forward calls. Otherwise they are plain journals.
    pub has_relays: bool,
    /// The keys that have been removed. Each is removed only once, to keep the values unique.
    removed: BTreeSet<i64>,
    /// The names of the durable servers that the clients call. [`JOURNAL`] comes first.
    pub durable: Vec<String>,
    /// The name of the current volatile server.
    pub volatile: String,
    /// For each running client, the requests that it has yet to complete.
    pub requests: BTreeMap<u64, VecDeque<Request>>,
    /// For each client that gave up a request, its attempts.
    pub given_up: BTreeMap<u64, Vec<Operation>>,
    /// Whether the clients make no calls but those that the operator requests.
    pub is_paused: bool,
    /// Whether the clients exit after their requests.
    pub is_over: bool,
    /// The exit status of a client that has failed.
    pub failed_with: Option<i32>,
    sharing: Sharing,
    /// The last number that was given to a client or an entry.
    last_id: u32,
    /// The clients up to this number exit after their requests.
    dismissed: u64,
}

impl Board {
    /// Lets the clients that are running exit after their requests.
    pub(crate) fn dismiss_all(&mut self) {
        self.dismissed = self.last_id.into();
    }
}

/// A handle to the [`Board`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Clients(Arc<Mutex<Board>>);

impl Clients {
    /// Locks the board. A simulated thread must release it before it waits.
    pub(crate) fn board(&self) -> MutexGuard<'_, Board> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a client on a machine without a host, and returns its number.
    pub(crate) fn start(
        &self,
        cluster: &Cluster,
        machine: HostId,
        habit: Habit,
        requests: Vec<Request>,
    ) -> u64 {
        let number = {
            let mut board = self.board();
            board.last_id += 1;
            let number = u64::from(board.last_id);
            board.requests.insert(number, requests.into());
            number
        };
        let mut random = Random::new(cmsl_runtime::world::random_bits());
        let (own, seed) = (connector(cluster, &mut random), random.bits());
        let shares = matches!(habit, Habit::Durable) && machine == OFFICE && number % 3 > 0;
        let sharing = shares.then(|| self.board().sharing.clone());
        let process = Process::new(number, habit, random, self.clone(), cluster.clone());
        let clients = self.clone();
        cluster.spawn(machine, move || {
            let borrower = sharing.and_then(|it| it.join(&own));
            let start = Start {
                arguments: Vec::new(),
                connector: borrower.as_ref().map_or(own, |it| it.connector.clone()),
                seed,
            };
            process.enter(borrower);
            let status = (Version::First.program().main)(start);
            let mut board = clients.board();
            board.requests.remove(&number);
            board.failed_with = board.failed_with.or(Some(status).filter(|it| *it != 0));
        });
        number
    }

    /// Whether a client is running and has requests left.
    pub(crate) fn is_busy(&self, client: u64) -> bool {
        let board = self.board();
        board.requests.get(&client).is_some_and(|it| !it.is_empty())
    }
}

/// Returns a connector that tries a random host first.
pub(crate) fn connector(cluster: &Cluster, random: &mut Random) -> Connector {
    let mut addresses: Vec<_> = (0..MACHINES).map(HostId).map(Cluster::address).collect();
    addresses.rotate_left(random.below(MACHINES.into()) as usize);
    let contact = cluster.client_contact();
    contact.map_or_else(|| Connector::new(addresses), |it| it.connector())
}
