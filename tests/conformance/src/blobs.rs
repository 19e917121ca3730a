//! The guarantees of blob stores, checked on a whole simulated cluster.
//!
//! Clients read and write a few small blobs while the `episodes` cut power, destroy disks, flip bits and change the
//! hosts. The `history` of each blob must be linearizable, and an `audit` keeps comparing the map with the files. The
//! store has tiny fragments and short epochs, so that a short run has many stripes and many races.

mod audit;
mod clients;
mod episodes;
mod history;
mod tags;

use crate::recorders::program::client::PROGRAM;
use cmsl_runtime::blob::{Layout, TUNED};
use cmsl_runtime::client::{BlobError, Client, Connector, Model, ServerSpec};
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::{Cluster, Settings, run_script};
use cmsl_runtime::wire::Wire;
use cmsl_runtime::world;
use history::History;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// Number of machines that only run clients. They follow those of the hosts.
const CLIENT_MACHINES: u16 = 2;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct BlobRun {
    /// If a guarantee was broken: the seed, the violation, and the events of the run.
    pub failure: Option<String>,
    /// The number of times that each kind of event occurred.
    pub counts: BTreeMap<&'static str, u64>,
}

/// The state that the threads of a run share.
#[derive(Default)]
struct Board {
    history: History,
    violation: Option<String>,
    lines: Vec<(Duration, String)>,
    counts: BTreeMap<&'static str, u64>,
    /// The hosts whose fragments an episode has damaged or destroyed.
    damaged: BTreeSet<HostId>,
    /// Incremented when `damaged` is cleared.
    round: u64,
    /// The number of the client that should be running on each machine.
    clients: BTreeMap<HostId, u64>,
    is_over: bool,
}

/// A thread's handle to the run.
#[derive(Clone)]
struct Run {
    cluster: Cluster,
    layout: Layout,
    /// Number of machines for hosts.
    hosts: u16,
    /// Whether some clients write conditionally.
    uses_tags: bool,
    store: ServerId,
    board: Arc<Mutex<Board>>,
}

type Step<T = ()> = Result<T, String>;

/// Runs the simulation with one seed.
///
/// # Errors
/// Fails if the operating system cannot start a thread.
pub fn run_blobs(seed: u64) -> Result<BlobRun, String> {
    let mut random = Random::new(!seed);
    let mut pick = |count: usize| random.below(count as u64) as usize;
    let (data, check) = [(2, 1), (2, 1), (1, 1), (3, 1), (2, 2), (3, 2), (1, 2)][pick(7)];
    let layout = Layout {
        fragment_bytes: [64, 128, 128, 4160][pick(4)],
        epoch_timeout: Duration::from_millis([1200, 6000][pick(2)]),
        scrub_period: Duration::from_secs(8),
        ..Layout::new(data, check)
    };
    let hosts = (layout.width().max(2 * check + 1) + pick(2)) as u16;
    let settings = Settings {
        seed,
        // The last machine runs the audit.
        machines: hosts + CLIENT_MACHINES + 1,
        balance_after: Duration::from_secs(2),
        replace_after: Duration::from_secs([3, 600][pick(2)]),
        sessions: None,
        reply_bytes: None,
        at_most: Duration::from_secs(900),
    };
    let board = Arc::new(Mutex::new(Board::default()));
    let shared = Arc::clone(&board);
    let report = run_script(PROGRAM, settings, move |cluster| {
        let mut run = Run {
            cluster,
            layout,
            hosts,
            uses_tags: seed % 4 == 1,
            store: ServerId::DIRECTORY,
            board: shared,
        };
        if let Err(why) = run.begin().and_then(|()| episodes::play(&run)) {
            run.note(run.cluster.status().to_text());
            let page = run.connector().with_blobs(|it| audit::page(&run, it));
            for stripe in page.iter().flat_map(|page| &page.stripes) {
                run.note(format!("{stripe:?}"));
            }
            run.fail(why);
        }
    })?;
    let mut board = std::mem::take(&mut *board.lock().expect("no thread has panicked"));
    let violation = board
        .history
        .check()
        .err()
        .or(report.found)
        .or(board.violation);
    let faults = report
        .injected
        .iter()
        .map(|it| (it.strike.since, it.strike.fault.to_string()));
    let logs = report.log.iter().filter(|it| it.text.contains("fragment"));
    board.lines.extend(faults.chain(logs.map(|it| {
        (
            it.at,
            format!("  {}: {}", Cluster::name(it.machine), it.text),
        )
    })));
    let story = || crate::run::in_order(board.lines);
    Ok(BlobRun {
        failure: violation.map(|why| {
            format!(
                "found: blobs seed {seed}: {why}\n{layout:?}\n{settings:?}\n{}",
                story()
            )
        }),
        counts: board.counts,
    })
}

impl Run {
    fn board(&self) -> MutexGuard<'_, Board> {
        self.board.lock().expect("no thread has panicked")
    }

    fn note(&self, line: impl Into<String>) {
        let at = self.cluster.elapsed();
        self.board().lines.push((at, line.into()));
    }

    fn count(&self, event: &'static str) {
        *self.board().counts.entry(event).or_default() += 1;
    }

    fn fail(&self, why: String) {
        self.note(format!("violation: {why}"));
        self.board().violation.get_or_insert(why);
    }

    fn machines(&self) -> impl Iterator<Item = HostId> + use<> {
        (0..self.hosts).map(HostId)
    }

    fn connector(&self) -> Connector {
        Connector::new(self.machines().map(Cluster::address).collect())
    }

    /// Repeats `attempt` until it succeeds, for at most a minute.
    fn insist<T>(&self, what: &str, mut attempt: impl FnMut() -> Step<T>) -> Step<T> {
        let deadline = self.cluster.elapsed() + Duration::from_secs(60);
        loop {
            let violation = self.board().violation.clone();
            violation.map_or(Ok(()), Err)?;
            match attempt() {
                Err(_) if self.cluster.elapsed() < deadline => {
                    world::sleep(Duration::from_millis(50))
                }
                result => return result.map_err(|why| format!("{what}: {why}")),
            }
        }
    }

    /// Like `insist`, for an operation of a new client.
    fn ask<T>(
        &self,
        what: &str,
        operation: impl Fn(&mut Client) -> Result<T, BlobError>,
    ) -> Step<T> {
        self.insist(what, || {
            self.connector()
                .with_blobs(&operation)
                .map_err(|why| format!("{why:?}"))
        })
    }

    /// Starts the hosts, and creates the servers.
    fn begin(&mut self) -> Step {
        for machine in self.machines() {
            self.cluster.start_with_peers(machine, self.hosts);
        }
        self.insist("bootstrap", || {
            let status = self.cluster.status();
            self.machines()
                .find_map(|host| status.lacks(host))
                .map_or(Ok(()), Err)
        })?;
        let spec = ServerSpec {
            class: "blob_store".to_owned(),
            args: [&TUNED.to_le_bytes()[..], &self.layout.to_bytes()].concat(),
            count: 1,
            tolerance: self.layout.check as u32,
            model: Model::Crash,
            name: Some("store".to_owned()),
            durable: true,
            ..ServerSpec::default()
        };
        self.store = self.ask("create the store", |client| Ok(client.create(&spec)?[0]))?;
        clients::create_servers(self)
    }
}
