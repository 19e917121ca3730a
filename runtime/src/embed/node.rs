//! A host that runs inside the user's own process.
//!
//! A host can also be started from the command line with `BIN kernel`, where `BIN` is the program's
//! executable. `HostBuilder` translates its settings into the arguments of that command, so that
//! both ways of starting a host are validated by the same code.

use super::cluster::Cluster;
use super::route::{Route, through};
use cmsl_base::identity::{HostId, Known, Secret};
use cmsl_base::thread;
use cmsl_client::contact::Contact;
use cmsl_kernel::commands::{self, Command};
use cmsl_kernel::driver::{Embedded, LimitSettings};
use cmsl_kernel::gateway::LocalHost;
use cmsl_kernel::options::KernelOptions;
use cmsl_kernel::options::arguments::NotRun;
use cmsl_net::status;
use cmsl_object::{Code, Program};
use cmsl_storage::Folder;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::{self, Display};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;

/// The options of `BIN kernel` that are builder methods here. Error messages name the method
/// instead.
const FLAGS: [&str; 8] = [
    "memory-mib",
    "listen",
    "address",
    "peers",
    "data",
    "log",
    "metrics",
    "byzantine",
];

const NO_KEY: &str = "the key of a host permits no calls in a Byzantine cluster; give this process a client key with .key()";

/// The settings of a host that will run in this process. [`spawn`](Self::spawn) starts it.
///
/// Choose how the host enters a cluster with one of [`peers`](Self::peers), [`init`](Self::init),
/// [`join`](Self::join) and [`byzantine`](Self::byzantine). Without any of them, the data folder must
/// already belong to a host.
#[must_use = "nothing runs before `.spawn().await`"]
pub struct HostBuilder {
    program: &'static Program,
    code: &'static Code,
    name: String,
    flags: BTreeMap<&'static str, OsString>,
    bootstraps: bool,
    invitation: Option<OsString>,
    /// The tolerance and the public operator key of a Byzantine cluster.
    byzantine: Option<(u16, String)>,
    key: Option<PathBuf>,
    /// The key that is derived from the shared secret.
    secret: Option<Result<Secret, String>>,
    sessions: Option<usize>,
    limits: LimitSettings,
}

/// The reason why a host did not start, is not ready, or has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostError(String);

/// A host running in this process. It dereferences to its [`Cluster`].
///
/// Dropping it stops the host like [`stop`](Self::stop), but without waiting.
pub struct Node {
    kernel: Embedded,
    cluster: Cluster,
    name: String,
    /// The data folder, if the cluster is Byzantine.
    byzantine: Option<PathBuf>,
    /// Whether the process has been given a client key.
    has_key: bool,
    was_ready: AtomicBool,
}

impl HostBuilder {
    /// Creates a builder for a program. Only generated code calls this.
    #[doc(hidden)]
    pub fn new(program: &'static Program, code: &'static Code, name: String) -> Self {
        cmsl_kernel::job::offer_methods(program);
        Self {
            program,
            code,
            name,
            flags: BTreeMap::new(),
            bootstraps: false,
            invitation: None,
            byzantine: None,
            key: None,
            secret: None,
            sessions: None,
            limits: LimitSettings::default(),
        }
    }

    fn flag(mut self, flag: &'static str, value: impl Into<OsString>) -> Self {
        self.flags.insert(flag, value.into());
        self
    }

    /// Sets the address, `HOST:PORT`, on which the host accepts connections from other hosts and
    /// clients.
    pub fn listen(self, address: impl Display) -> Self {
        self.flag("listen", address.to_string())
    }

    /// Sets the data folder, which is created if it does not exist. A relative path is resolved
    /// now, so the process may change its working directory later.
    pub fn data(self, folder: impl AsRef<Path>) -> Self {
        self.flag("data", absolute(folder.as_ref()))
    }

    /// Sets a fixed list of all hosts, including this one:
    /// `a=10.0.0.1:4000,b=10.0.0.2:4000,c=10.0.0.3:4000`. Give every host the same list. Without a
    /// [`secret`](Self::secret), their connections are **not encrypted**.
    pub fn peers(self, peers: impl AsRef<str>) -> Self {
        let peers = peers
            .as_ref()
            .split(|char: char| char == ',' || char.is_whitespace());
        let peers: Vec<&str> = peers.filter(|peer| !peer.is_empty()).collect();
        self.flag("peers", peers.join(","))
    }

    /// Encrypts the connections between the [`peers`](Self::peers) with a secret that they all share:
    /// at least 32 random characters, such as the output of `openssl rand -hex 32`. A host that has lost
    /// its data folder, or is not among the peers, then joins the cluster by itself.
    pub fn secret(mut self, secret: impl AsRef<[u8]>) -> Self {
        self.secret = Some(Secret::from_shared(secret.as_ref()));
        self
    }

    /// Bootstraps an encrypted cluster if the data folder is empty. Use it for the first start
    /// only: otherwise a host that has lost its data would bootstrap a second cluster.
    pub fn init(mut self) -> Self {
        self.bootstraps = true;
        self
    }

    /// Joins a cluster with an invitation file, unless the host has already joined. The `kernel
    /// invite` command of the program's executable writes that file.
    pub fn join(mut self, invitation: impl AsRef<Path>) -> Self {
        self.invitation = Some(absolute(invitation.as_ref()));
        self
    }

    /// Makes this a host of a Byzantine cluster, in which `tolerance` hosts may be faulty. `operator`
    /// is the public key that `kernel keygen` printed. A new host waits until the operator passes its
    /// [`introduction`](Node::introduction) to `kernel configure`.
    pub fn byzantine(mut self, tolerance: u16, operator: impl Display) -> Self {
        self.byzantine = Some((tolerance, operator.to_string()));
        self
    }

    /// Sets the key file with which this process calls the servers of a Byzantine cluster. `kernel
    /// invite --client` writes it. Calls fail until the file exists.
    pub fn key(mut self, file: impl AsRef<Path>) -> Self {
        self.key = Some(absolute(file.as_ref()).into());
        self
    }

    /// Sets the address at which other hosts reach this one, if it differs from the listen address.
    /// With [`peers`](Self::peers), an address in that list takes precedence.
    pub fn address(self, address: impl Display) -> Self {
        self.flag("address", address.to_string())
    }

    /// Sets the format of the log on stderr: `text`, `json`, or `warnings` for warnings only.
    pub fn log(self, how: &str) -> Self {
        self.flag("log", how)
    }

    /// Serves the host's Prometheus metrics at `http://ADDRESS/metrics`.
    pub fn metrics(self, address: impl Display) -> Self {
        self.flag("metrics", address.to_string())
    }

    /// Sets the maximum number of concurrent calls from this process. See
    /// [`Connect::sessions`](super::Connect::sessions).
    pub fn sessions(mut self, most: usize) -> Self {
        self.sessions = Some(most);
        self
    }

    /// Sets the memory budget of the host's servers, in MiB. They stop growing before their estimated
    /// use reaches it. Takes precedence over `CMSL_MEMORY_MIB`; by default there is no budget.
    pub fn memory_mib(self, mib: u32) -> Self {
        self.flag("memory-mib", mib.to_string())
    }

    /// Sets the memory limit of one call, in MiB. Takes precedence over `CMSL_CALL_MIB`; the
    /// default is 256.
    pub fn call_memory_mib(mut self, mib: u32) -> Self {
        self.limits.memory_bytes = Some(u64::from(mib) << 20);
        self
    }

    /// Sets the time limit of one call. Takes precedence over `CMSL_CALL_SECONDS`; by default there
    /// is no limit.
    pub fn call_time(mut self, limit: Duration) -> Self {
        self.limits.time = Some(limit);
        self
    }

    /// Starts the host on its own threads. Returns as soon as it listens, without waiting for other
    /// hosts.
    ///
    /// # Errors
    /// If a setting is invalid, the port or the folder is in use, or the data belongs to another
    /// host.
    pub async fn spawn(self) -> Result<Node, HostError> {
        let (tell, started) = oneshot::channel();
        let name = self.name.clone();
        // If the caller has stopped waiting, the node is dropped, which stops the host.
        thread::spawn("host", move || self.run(|node| drop(tell.send(node))))
            .map_err(|why| HostError::of(&name, why))?;
        let started = started
            .await
            .unwrap_or_else(|_| Err("it panicked during startup".to_owned()));
        started.map_err(|why| HostError::of(&name, why))
    }

    fn run(self, started: impl FnOnce(Result<Node, String>)) {
        let options = match self.options() {
            Ok(options) => options,
            Err(why) => {
                let method = |why: String, flag: &str| {
                    why.replace(
                        &format!("--{flag}"),
                        &format!(".{}()", flag.replace('-', "_")),
                    )
                };
                return started(Err(FLAGS.into_iter().fold(why, method)));
            }
        };
        Embedded::run(self.program, &options, self.limits, |kernel| {
            started(kernel.map(|kernel| {
                let has_key = self.key.is_some();
                let byzantine = options.data.clone().filter(|_| options.byzantine.is_some());
                let route: Route = match (self.key, &byzantine) {
                    (Some(file), _) => through(file),
                    (None, Some(_)) => Arc::new(|| Err(NO_KEY.to_owned())),
                    (None, None) => own_route(kernel.host.clone()),
                };
                let cluster = Cluster::at(self.code, route, self.sessions, None);
                Node {
                    kernel,
                    cluster,
                    name: self.name,
                    byzantine,
                    has_key,
                    was_ready: AtomicBool::new(false),
                }
            }));
        });
    }

    /// Validates the settings with the parser of `BIN kernel`.
    fn options(&self) -> Result<KernelOptions, String> {
        let text = |value: &OsString| {
            value
                .to_str()
                .map(str::to_owned)
                .ok_or(format!("{value:?} is not UTF-8"))
        };
        let mut flags = vec!["--name".to_owned(), self.name.clone()];
        for (flag, value) in &self.flags {
            flags.extend([format!("--{flag}"), text(value)?]);
        }
        let data = Path::new(self.flags.get("data").ok_or("--data is missing")?);
        let is_new = Folder::owner(data)
            .map_err(|why| why.to_string())?
            .is_none();
        let is_ordinary =
            self.flags.contains_key("peers") || self.bootstraps || self.invitation.is_some();
        if let Some((tolerance, operator)) = &self.byzantine {
            if is_ordinary {
                return Err(".byzantine() excludes .peers(), .init() and .join()".to_owned());
            }
            if is_new {
                flags.extend(
                    [
                        "--byzantine",
                        &tolerance.to_string(),
                        "--operator",
                        operator,
                    ]
                    .map(str::to_owned),
                );
            }
        }
        let command = match (
            self.flags.contains_key("peers"),
            self.bootstraps || self.byzantine.is_some(),
            &self.invitation,
        ) {
            (true, false, None) => {
                let secret = self.secret.clone().transpose();
                let key = secret.map_err(|why| format!(".secret(): {why}"))?;
                return self.check_trust(KernelOptions::parse_with(&flags, key)?);
            }
            (false, ..) if self.secret.is_some() => {
                return Err(".secret() needs .peers()".to_owned());
            }
            (true, ..) | (_, true, Some(_)) => {
                return Err(".peers(), .init() and .join() exclude each other".to_owned());
            }
            _ if !is_new => vec!["run".to_owned()],
            (_, true, None) => vec!["init".to_owned()],
            (_, false, Some(file)) => vec!["join".to_owned(), text(file)?],
            (_, false, None) => {
                let data = data.display();
                return Err(format!(
                    "{data} contains no host data. Is its disk mounted? A new host needs .peers(), \
                     .init() or .join()"
                ));
            }
        };
        let command = commands::parse(self.program.name, &[command, flags].concat());
        match command.map_err(NotRun::into_message)? {
            Command::Host(options) if options.name == self.name => self.check_trust(*options),
            Command::Host(options) => Err(format!(
                "its data folder or invitation is that of host {}",
                options.name
            )),
            _ => unreachable!("these commands start hosts"),
        }
    }

    /// Checks that the data folder belongs to the kind of cluster that the settings describe.
    fn check_trust(&self, options: KernelOptions) -> Result<KernelOptions, String> {
        let stored = options
            .byzantine
            .as_ref()
            .map(|it| (it.tolerance, it.operator.to_string()));
        let given = self
            .byzantine
            .as_ref()
            .map(|(tolerance, key)| (*tolerance, key.trim().to_lowercase()));
        match stored {
            None if given.is_some() => {
                Err("its data folder belongs to an ordinary cluster".to_owned())
            }
            None if self.key.is_some() => Err(".key() is for a host with .byzantine()".to_owned()),
            Some((tolerance, key))
                if given.is_some_and(|it| (it.0, &it.1) != (tolerance, &key)) =>
            {
                Err(format!(
                    "its data folder belongs to the cluster with .byzantine({tolerance}, \"{key}\")"
                ))
            }
            _ => Ok(options),
        }
    }
}

/// Returns the route to the cluster of a host in this process, with the host's key.
pub(super) fn own_route(host: LocalHost) -> Route {
    Arc::new(move || {
        let hosts = host.hosts();
        let contact = Contact::of(id_of(&host.name, &hosts).0, &hosts, host.key.clone());
        Ok((contact.addresses.clone(), Arc::new(contact.access())))
    })
}

/// Returns the id of the host with this name. A host that replaces another has the higher id.
fn id_of(name: &str, hosts: &[Known]) -> HostId {
    let named = hosts.iter().filter(|host| host.name == name);
    HostId(named.map(|host| host.number).max().unwrap_or(u16::MAX))
}

/// Makes a path absolute. If that fails, returns it unchanged; opening it later reports the error.
fn absolute(path: &Path) -> OsString {
    let absolute = std::path::absolute(path);
    absolute.map_or_else(|_| path.into(), OsString::from)
}

impl Node {
    /// Called by the gateway.
    #[doc(hidden)]
    #[must_use]
    pub fn local_host(&self) -> LocalHost {
        self.kernel.host.clone()
    }

    /// Returns the `NAME=ADDRESS/KEY` with which `kernel configure` names this host, or `None` if its
    /// cluster is not Byzantine.
    #[must_use]
    pub fn introduction(&self) -> Option<String> {
        commands::introduce(self.byzantine.as_ref()?).ok()
    }

    /// Checks that this host is ready: its servers are available, and its replicas have caught up.
    /// In a rolling upgrade, stop the next host only after this succeeds.
    ///
    /// Once this check has succeeded, it ignores replicas that are still moving to this host.
    /// Otherwise the loss of one host, whose replicas then move to the others, would make all other
    /// hosts unready.
    ///
    /// # Errors
    /// The reason why the host is not ready, or why it has [failed](Self::failed).
    pub async fn ready(&self) -> Result<(), HostError> {
        let route = Arc::clone(&self.sessions().route);
        let me = id_of(&self.name, &self.kernel.host.hosts());
        let was_ready = self.was_ready.load(Ordering::Relaxed);
        let (byzantine, has_key) = (self.byzantine.clone(), self.has_key);
        let lacks = move || {
            let ((addresses, access), me) = match byzantine {
                None => (route()?, me),
                Some(data) => {
                    let (contact, me) =
                        commands::own_contact(&data).map_err(|why| why.to_string())?;
                    has_key.then(&*route).transpose()?;
                    ((contact.addresses.clone(), Arc::new(contact.access())), me)
                }
            };
            match status::ask_with(&addresses, &access) {
                Ok(status) if was_ready => Ok(status.lacks_at_present(me)),
                Ok(status) => Ok(status.lacks(me)),
                Err(why) => Err(format!("no host answers: {why}")),
            }
        };
        let lacks = self.backend().spawn(move || lacks().unwrap_or_else(Some));
        let lacks = lacks
            .await
            .unwrap_or_else(|_| Some("cannot start a thread for the status query".to_owned()));
        let lacks = self.kernel.failure().or(lacks);
        self.was_ready.fetch_or(lacks.is_none(), Ordering::Relaxed);
        lacks.map_or(Ok(()), |why| Err(HostError::of(&self.name, why)))
    }

    /// Waits until the host fails, for example because of a disk error. The process keeps running,
    /// and its calls go to the other hosts.
    pub async fn failed(&self) -> HostError {
        match self.kernel.ended().await {
            Ok(()) => std::future::pending().await,
            Err(why) => HostError::of(&self.name, why),
        }
    }

    /// Transfers the leadership of this host's servers, stops the host, and releases its port and
    /// data folder. Clients continue with the other hosts.
    ///
    /// The host first waits up to 20 s for methods that call other servers. A method that does not
    /// finish within another 5 s is left to the next leader.
    ///
    /// # Errors
    /// If the host had failed, or one of its methods is still running 10 s after the first wait.
    pub async fn stop(&self) -> Result<(), HostError> {
        self.kernel.stop();
        self.kernel
            .ended()
            .await
            .map_err(|why| HostError::of(&self.name, why))
    }
}

impl Deref for Node {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Node").field(&self.name).finish()
    }
}

impl HostError {
    fn of(host: &str, why: impl Display) -> Self {
        Self(format!("host {host}: {why}"))
    }
}

impl Display for HostError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for HostError {}
