//! Starting a kernel: opens its data folder, and starts its threads and connections.

use super::announce::{announce, listed};
use super::carriers::Carriers;
use super::connections::Connections;
use super::deferred::DeferredHandler;
use super::dialer::{Dialer, known};
use super::ending::Ending;
use super::event_queue::EventQueue;
use super::limits::LimitSettings;
use super::logger::Logger;
use super::memory::Gauge;
use super::result_types::note_missed_versions;
use super::service::keep_main;
use super::space::{RESERVE_VARIABLE, size_variable};
use super::{BLOCKING_THREADS_MAX, Core, Driver};
use crate::driver::oversized_methods::Greedy;
use crate::driver::priority::Turns;
use crate::host::{BALANCE_AFTER, FINALIZE_AFTER, Host, HostOptions, Peer};
use crate::monitoring::log::Level;
use crate::options::KernelOptions;
use crate::replication::ProtocolRecord;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, JoinState, ServerId, VERSION_MIN};
use cmsl_base::mutex::Mutex;
use cmsl_base::schema::Schema;
use cmsl_base::sorted::SortedMap;
use cmsl_base::thread;
use cmsl_base::wall::seconds_variable;
use cmsl_base::wall::{WallClock, random_bits};
use cmsl_base::wire::checksum;
use cmsl_client::contact::address;
use cmsl_net::transport::tcp::Tcp;
use cmsl_net::transport::{Access, Endpoint, Identity, Introduction, ListenError, Listening, Role};
use cmsl_object::limits::CallLimits;
use cmsl_object::{Program, texts_of};
use cmsl_storage::{Folder, GroupCommit, NodeIdentity, StorageError};
use std::num::NonZero;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Condvar, Once, OnceLock, Weak};
use std::thread::available_parallelism;
use std::time::Duration;
use std::{fmt, io};
use tokio::runtime::{Builder, Runtime};

/// Default time after which an unnamed server is deleted once the client program that created it
/// has disconnected.
const ORPHAN_AFTER: Duration = Duration::from_secs(60);
/// Default capacity of the receive buffer, in packets.
const RECEIVE_PACKETS: usize = 1024;
/// Retry interval for resolving this host's own DNS name.
const LOOK_UP_AGAIN: Duration = Duration::from_secs(5);
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(1);
/// Number of Tokio workers. It is small because they all contend for the lock `Driver::core`, and
/// above one so that a slow method on one worker does not stall the host.
const WORKERS: usize = 2;

/// An error that prevents a kernel from starting.
#[derive(Debug)]
pub enum StartError {
    /// The address cannot be bound.
    Listen(ListenError),
    /// The data folder cannot be used.
    Storage(StorageError),
    /// The schema given with `--written-by` cannot be read.
    Schema(String),
    /// A setting or an environment variable has an invalid value.
    Setting(String),
    /// The operating system cannot provide threads or an event queue.
    System(io::Error),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listen(error) => error.fmt(f),
            Self::Storage(error) => error.fmt(f),
            Self::Schema(why) => write!(f, "--written-by: {why}"),
            Self::Setting(why) => f.write_str(why),
            Self::System(error) => write!(f, "cannot start threads: {error}"),
        }
    }
}

impl std::error::Error for StartError {}

/// Starts a kernel on its own threads.
pub(super) fn launch(
    program: &'static Program,
    options: &KernelOptions,
    ending: Arc<Ending>,
    limits: LimitSettings,
) -> Result<(Runtime, Running), StartError> {
    let limits = limits.of_calls().map_err(StartError::Setting)?;
    let (folder, join_state) = match &options.data {
        Some(path) => {
            let opened = Folder::open(path, node_identity(program, options)?);
            let (folder, mut join_state) = opened.map_err(StartError::Storage)?;
            note_missed_versions(&folder, program, options.joins.is_some())
                .map_err(StartError::Storage)?;
            if let (Some(cluster), JoinState::New) = (options.joins, join_state) {
                join_state = JoinState::Member(cluster);
                folder.store(join_state).map_err(StartError::Storage)?;
            }
            if options.written_by.is_some() && first_classes(Some(&folder))?.is_empty() {
                let (name, path) = (&options.name, path.display());
                cmsl_object::output::log_line(format_args!(
                    "kernel {name}: --written-by is ignored: {path} has no data from release 0.1.0"
                ));
            }
            (Some(folder), join_state)
        }
        None => (None, JoinState::Member(new_cluster())),
    };
    let owner = Arc::clone(&ending);
    let runtime = Builder::new_multi_thread()
        .worker_threads(WORKERS)
        .thread_name("cmsl-host")
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .thread_stack_size(thread::STACK_BYTES)
        .on_thread_start(move || {
            thread::mark_essential();
            thread::set_owner(Arc::clone(&owner) as _);
        })
        .enable_all()
        .build()
        .map_err(StartError::System)?;
    match start(
        program,
        options,
        folder,
        join_state,
        &runtime,
        Arc::clone(&ending),
        limits,
    ) {
        Ok(running) => Ok((runtime, running)),
        Err(error) => {
            // Shut down before returning, so that an immediate retry finds the port free.
            let _ = ending.end();
            runtime.shutdown_timeout(Duration::from_secs(1));
            Err(error)
        }
    }
}

/// The resources that live as long as the kernel.
pub(super) struct Running {
    pub driver: Arc<Driver>,
    pub listening: Listening,
}

/// Returns the identity that this host presents in handshakes.
pub(super) fn identity(
    program: &Program,
    options: &KernelOptions,
    join_state: JoinState,
) -> Identity {
    let names: Vec<&[u8]> = options
        .initial_hosts
        .iter()
        .flat_map(|name| [name.as_bytes(), &[0]])
        .collect();
    Identity {
        cluster: match join_state {
            JoinState::Member(cluster) => cluster,
            JoinState::New | JoinState::Bootstrap(_) => 0,
        },
        program: program.name.to_owned(),
        number: options.me.0,
        hosts: checksum(&names),
        ..Identity::outside(Role::Kernel, &options.name)
    }
}

/// Opens further local sockets, under the host's advertised address and, if that is a name, under
/// each of its addresses. Local clients can then use the same address as remote ones.
fn listen_locally(
    tcp: &Tcp,
    options: &KernelOptions,
    identity: &Introduction,
    late: &Arc<DeferredHandler>,
    runtime: &Runtime,
) {
    let own = options.peers.get(&options.me).map(|own| own.at.as_str());
    let own = own.filter(|at| options.byzantine.is_none() && !at.ends_with(":0"));
    let Some(own) = own.map(Endpoint::parse) else {
        return;
    };
    let (tcp, identity, late) = (tcp.clone(), identity.clone(), Arc::clone(late));
    let listen = move |at: String| tcp.listen_local(&at, identity.clone(), Arc::clone(&late) as _);
    // This fails for the address that the host listens on, which has its socket already.
    let mut sockets = vec![listen(own.to_string())];
    runtime.spawn(async move {
        while own.name().is_some() && sockets.len() == 1 {
            let own = own.clone();
            let found = tokio::task::spawn_blocking(move || own.resolve(LOOK_UP_TIMEOUT)).await;
            sockets.extend(found.iter().flatten().map(|at| listen(at.to_string())));
            tokio::time::sleep(LOOK_UP_AGAIN).await;
        }
        // Keep the sockets for as long as the kernel runs.
        std::future::pending::<()>().await;
    });
}

fn start(
    program: &'static Program,
    options: &KernelOptions,
    folder: Option<Folder>,
    join_state: JoinState,
    runtime: &Runtime,
    ending: Arc<Ending>,
    limits: CallLimits,
) -> Result<Running, StartError> {
    let tcp = Tcp::new(runtime.handle().clone());
    let bootstrapped = Arc::default();
    let access = Access::new(options.key.clone(), listed(options), None);
    let access = Arc::new(access);
    let identity = Introduction::new(
        identity(program, options, join_state),
        Arc::clone(&bootstrapped),
        Arc::clone(&access),
    );
    identity.finalize(folder.as_ref().map_or(0, Folder::version));
    let late = Arc::new(DeferredHandler::default());
    let listening = tcp
        .listen(&options.listen, identity.clone(), Arc::clone(&late) as _)
        .map_err(StartError::Listen)?;
    if let Some(folder) = &folder {
        folder.listens(join_state).map_err(StartError::Storage)?;
    }
    listen_locally(&tcp, options, &identity, &late, runtime);
    let mut peers = options.peers.clone();
    // For port 0, use the port that the operating system assigned.
    if let Some(own) = peers.get_mut(&options.me)
        && own.at.ends_with(":0")
    {
        *own = Peer::new(&own.name, listening.address()).with_key(own.key);
    }
    let carriers = Carriers::new(listening.address()).map_err(StartError::Setting)?;
    let resources = Resources {
        peers: &peers,
        access,
        carriers,
        folder,
        join_state,
        bootstrapped,
    };
    let driver = driver(program, options, resources, runtime, ending, limits)?;
    // This is the only initialisation, so it cannot fail.
    let _ = driver.dialer.set(Dialer::new(tcp, identity, options.me));
    driver.introduce(program, options)?;
    driver.measure_disk();
    driver.watch_memory();
    late.set(Arc::new(Connections(Arc::clone(&driver))));
    if let JoinState::Member(_) = join_state {
        driver.open(ServerId::DIRECTORY, options.data.is_none());
        driver.clean();
    }
    driver.watch_disk();
    driver.watch_files();
    if let Some(dialer) = driver.dialer.get() {
        dialer.follow(&driver, &peers);
    }
    if options.announces {
        let (driver, options) = (Arc::downgrade(&driver), options.clone());
        thread::spawn("announce", move || announce(&driver, &peers, &options))
            .map_err(StartError::System)?;
    }
    if let Some(arguments) = &options.main {
        keep_main(&driver, arguments.clone()).map_err(StartError::System)?;
    }
    let timer = Arc::clone(&driver);
    thread::spawn("timer", move || timer.run_timer()).map_err(StartError::System)?;
    Ok(Running { driver, listening })
}

/// Returns the options of the `Host` state machine, with defaults for those that depend on the
/// environment or on the data folder. `new_cluster` and `random` must differ at each start.
pub fn host_options(
    program: &'static Program,
    options: &KernelOptions,
    join_state: JoinState,
    new_cluster: u128,
    random: u64,
) -> HostOptions {
    let mut peers = options.peers.clone();
    if let Some(own) = peers.get_mut(&options.me) {
        own.is_announced = options.announces;
    }
    HostOptions {
        me: options.me,
        peers,
        initial_hosts: u16::try_from(options.initial_hosts.len()).unwrap_or(u16::MAX),
        replace_after: options.replace_after,
        permanent_hosts: options.discovery.as_ref().map(|it| it.permanent.clone()),
        classes: program.classes,
        fingerprint: program.fingerprint,
        first_classes: Vec::new(),
        assumes_unchanged: false,
        programs: Vec::new(),
        volatile: options.data.is_none(),
        join_state,
        version: VERSION_MIN,
        finalize_after: Some(FINALIZE_AFTER),
        balance_after: Some(BALANCE_AFTER),
        new_cluster,
        incarnation: random | 1,
        orphan_after: ORPHAN_AFTER,
        key: options.key.clone(),
        logs_calls: options.watching.logs_calls,
        receive_packets: RECEIVE_PACKETS,
        starter: Arc::new(ProtocolRecord::start),
        byzantine: options.configured(),
    }
}

/// Creates the `Host` state machine, which the driver wraps.
fn host(
    program: &'static Program,
    options: &KernelOptions,
    peers: &SortedMap<HostId, Peer>,
    folder: Option<&Folder>,
    join_state: JoinState,
    now: Time,
) -> Result<Host, StartError> {
    let options = KernelOptions {
        peers: peers.clone(),
        ..options.clone()
    };
    let (new_cluster, random) = (new_cluster(), random_bits());
    let mut host = Host::new(
        HostOptions {
            first_classes: first_classes(folder)?,
            assumes_unchanged: assumes_unchanged(),
            programs: programs(folder)?,
            orphan_after: seconds_variable("CMSL_ORPHAN_SECONDS").unwrap_or(ORPHAN_AFTER),
            version: folder.map_or(VERSION_MIN, Folder::version),
            finalize_after: delay("CMSL_FINALIZE_SECONDS", FINALIZE_AFTER)?,
            balance_after: delay("CMSL_BALANCE_SECONDS", BALANCE_AFTER)?,
            receive_packets: cmsl_net::transport::udp::receive_packets(),
            ..host_options(program, &options, join_state, new_cluster, random)
        },
        now,
    );
    if is_set("CMSL_PREVIOUS_PROGRAM")
        && let Some(folder) = folder
        && let Some(id) = host.declare_previous()
    {
        folder.record_program(id).map_err(StartError::Storage)?;
    }
    Ok(host)
}

/// The data folder and the network of a starting host.
struct Resources<'a> {
    peers: &'a SortedMap<HostId, Peer>,
    access: Arc<Access>,
    carriers: Carriers,
    folder: Option<Folder>,
    join_state: JoinState,
    bootstrapped: Arc<OnceLock<u128>>,
}

fn driver(
    program: &'static Program,
    options: &KernelOptions,
    resources: Resources<'_>,
    runtime: &Runtime,
    ending: Arc<Ending>,
    limits: CallLimits,
) -> Result<Arc<Driver>, StartError> {
    let Resources {
        peers,
        access,
        carriers,
        folder,
        join_state,
        bootstrapped,
    } = resources;
    let gauge = Gauge::new(options, &ending).map_err(StartError::Setting)?;
    let clock = WallClock::new();
    let host = host(
        program,
        options,
        peers,
        folder.as_ref(),
        join_state,
        clock.now(),
    )?;
    let disk_reserve = size_variable(RESERVE_VARIABLE).map_err(StartError::Setting)?;
    let keeper = super::fragments::keeper(options.me, options.data.as_deref(), disk_reserve);
    let cores = available_parallelism().map_or(1, NonZero::get);
    let driver = Arc::new(Driver {
        keeper: Arc::new(keeper),
        core: Mutex::new(Core::new(host, carriers)),
        event_queue: EventQueue::default(),
        writes: Default::default(),
        clock,
        dialer: OnceLock::new(),
        known: Arc::new(Mutex::new(known(peers))),
        report: OnceLock::new(),
        me: options.me,
        access,
        logger: Arc::new(logger(options, &ending)),
        initial_hosts: options.initial_hosts.clone(),
        main: Mutex::default(),
        ending,
        folder,
        bootstrapped,
        commit: OnceLock::new(),
        shared_log: Once::new(),
        timer: Condvar::new(),
        worker_runs_methods: AtomicBool::new(false),
        runtime: runtime.handle().clone(),
        limits,
        disk_reserve,
        pool: super::pool::Pool::new(runtime.handle().clone(), usize::MAX),
        openers: super::pool::Pool::new(runtime.handle().clone(), super::pool::OPENERS_MAX),
        rest: Default::default(),
        gauge: Arc::new(gauge),
        encodings: Arc::default(),
        turns: Turns::new(cores),
        runners: super::runners::Runners::new(cores),
        greedy: Greedy::default(),
        folder_writes: AtomicUsize::new(0),
    });
    let weak: Weak<Driver> = Arc::downgrade(&driver);
    let commit = GroupCommit::start(move |completed| {
        if let Some(driver) = weak.upgrade() {
            driver.committed(completed);
        }
    })
    .map_err(StartError::System)?;
    // This is the only initialisation, so it cannot fail.
    let _ = driver.commit.set(commit);
    Ok(driver)
}

pub(super) fn logger(options: &KernelOptions, ending: &Ending) -> Logger {
    Logger {
        host: options.name.clone(),
        style: options.watching.log,
        is_embedded: ending.is_embedded(),
    }
}

impl Driver {
    /// Logs the startup line, and starts the metrics endpoint if one is configured.
    fn introduce(
        self: &Arc<Self>,
        program: &Program,
        options: &KernelOptions,
    ) -> Result<(), StartError> {
        let version = env!("CARGO_PKG_VERSION");
        let data = match &options.data {
            Some(folder) => format!("data in {}", folder.display()),
            None => "data in memory only".to_owned(),
        };
        self.say(
            Level::Info,
            format_args!(
                "starting: program {} ({}), CMSL {version}, {data}",
                program.name, program.fingerprint
            ),
        );
        if cfg!(panic = "abort") {
            let warning = "this executable was built with panic = \"abort\", so a method that exceeds its \
                           limits ends the host; build it with panic = \"unwind\"";
            self.say(Level::Warning, format_args!("{warning}"));
        }
        let is_reached = address(&options.listen).is_ok_and(|at| !at.ip().is_loopback());
        if is_reached && !self.access.is_encrypted() {
            self.note(
                "connections are not encrypted, so anyone who can reach this port can change the \
                 data; give all hosts the same --secret-file, or .secret() in Rust",
            );
        }
        let own = options.peers.get(&options.me);
        if options.has_secret && own.is_some_and(|own| own.next_key.is_some()) {
            self.note("`kernel rotate` has registered a new key, but this host was started with the old secret");
        }
        let Some(address) = options.watching.metrics else {
            return Ok(());
        };
        self.show_metrics(address).map_err(|error| {
            StartError::Listen(ListenError {
                address: address.to_string(),
                why: error.to_string(),
            })
        })
    }
}

/// Returns the class definitions of the program that wrote the data folder under release 0.1.0.
/// Empty if the folder has no data from that release.
fn first_classes(folder: Option<&Folder>) -> Result<Vec<String>, StartError> {
    let classes = folder.map_or(Ok(Vec::new()), Folder::first_classes);
    classes.map_err(StartError::Storage)
}

/// Returns the ids of the program versions that have run on the data folder. Empty if there is no
/// folder.
fn programs(folder: Option<&Folder>) -> Result<Vec<u64>, StartError> {
    let programs = folder.map_or(Ok(Vec::new()), Folder::programs);
    programs.map_err(StartError::Storage)
}

/// Whether the operator has declared the source code unchanged since an earlier release ran it.
pub(crate) fn assumes_unchanged() -> bool {
    is_set("CMSL_ASSUME_UNCHANGED")
}

pub(super) fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| value == "1")
}

/// Reads an environment variable that holds a number of seconds, or `never`.
fn delay(variable: &str, default: Duration) -> Result<Option<Duration>, StartError> {
    let text = std::env::var(variable).unwrap_or_default();
    let seconds = |text: &str| Duration::try_from_secs_f64(text.parse().ok()?).ok();
    match text.trim() {
        "" => Ok(Some(default)),
        never if never.eq_ignore_ascii_case("never") => Ok(None),
        text => seconds(text).map(Some).ok_or_else(|| {
            StartError::Setting(format!(
                "{variable}={text}: not a number of seconds, or `never`"
            ))
        }),
    }
}

/// Generates the id of a new cluster. It is never 0, which means "no cluster".
pub(crate) fn new_cluster() -> u128 {
    (u128::from(random_bits()) << 64 | u128::from(random_bits())).max(1)
}

/// Returns a runtime for a host that only answers handshakes, because it cannot start yet.
pub(super) fn waiting_runtime() -> Result<tokio::runtime::Runtime, StartError> {
    let mut builder = Builder::new_multi_thread();
    let runtime = builder.worker_threads(1).enable_all().build();
    runtime.map_err(StartError::System)
}

/// Returns the node identity that the data folder must have.
pub(crate) fn node_identity(
    program: &Program,
    options: &KernelOptions,
) -> Result<NodeIdentity, StartError> {
    let schema = options.written_by.as_deref().map(Schema::open);
    let schema = schema.transpose().map_err(StartError::Schema)?;
    let own = program.classes.first();
    let own = || own.map_or(Vec::new(), |class| (class.blank)().classes());
    Ok(NodeIdentity {
        version: VERSION_MIN,
        is_read_only: false,
        has_secret: options.has_secret,
        program: program.name.to_owned(),
        host: options.name.clone(),
        number: options.me.0,
        listen: options.listen.clone(),
        hosts: options.initial_hosts.clone(),
        known: known(&options.peers),
        key: options.key.clone(),
        // Stored so that a host that stops before it has joined can resume joining.
        invitation: options.invitation.clone(),
        byzantine: options.byzantine.clone(),
        first_format: first_format(program, options),
        is_named: schema.is_some(),
        classes: schema.as_ref().map_or_else(own, texts_of),
    })
}

/// Returns the cluster id as release 0.1.0 computed it, from the names of the program and the
/// hosts.
fn first_format(program: &Program, options: &KernelOptions) -> u128 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(program.name.as_bytes());
    for name in &options.initial_hosts {
        hasher.update(&[0]);
        hasher.update(name.as_bytes());
    }
    let hash = hasher.finalize();
    let identity = hash
        .as_bytes()
        .first_chunk()
        .map_or(0, |bytes| u128::from_le_bytes(*bytes));
    // Avoid 0, which matches any cluster.
    identity.max(1)
}
