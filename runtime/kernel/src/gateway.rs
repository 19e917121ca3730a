//! The host's side of the HTTP gateway: its options, and the view of the host that it gets.
//!
//! The gateway is in the crate `cmsl-gateway`, which only programs with a `[gateway]` section link.
//! Such a program offers it before it parses its arguments.

use super::directory::{Catalogue, Shared};
use crate::monitoring::log::Level;
use crate::options::arguments::{is_set, option, switch, value};
use clap::{Arg, ArgMatches};
use cmsl_base::identity::{Known, Secret, WAITING_VERSION};
use cmsl_base::mutex::Mutex;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

pub use cmsl_client::contact::NOT_BYZANTINE;

/// Binds the gateway's port and loads its certificate.
type Prepare = dyn Fn(&GatewayOptions) -> Result<Prepared, String> + Send + Sync;

/// Starts to answer requests for a host. Dropping the result stops the gateway.
pub type Prepared = Box<dyn FnOnce(LocalHost) -> Box<dyn Send>>;

static OFFERED: OnceLock<Box<Prepare>> = OnceLock::new();

/// Makes `--gateway` available in this process.
pub fn offer(prepare: Box<Prepare>) {
    OFFERED.get_or_init(|| prepare);
}

/// The options `--gateway…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayOptions {
    pub address: SocketAddr,
    /// The files of the certificate chain and of its private key.
    pub tls: Option<(PathBuf, PathBuf)>,
}

pub(crate) fn arguments() -> [Arg; 4] {
    let address = "Serve the methods that cmsl.toml exposes at http://127.0.0.1:PORT.\n\
                   HOST:PORT needs --gateway-cert or --gateway-plain";
    let cert = "Serve HTTPS with this PEM certificate chain. It is read again when\nit changes";
    let plain = "Serve HTTP beyond the loopback interface, behind a proxy that\nterminates TLS";
    [
        option("gateway", "PORT", address),
        option("gateway-cert", "FILE", cert).requires_all(["gateway", "gateway-key"]),
        option(
            "gateway-key",
            "FILE",
            "The PEM private key of the certificate",
        )
        .requires("gateway-cert"),
        switch("gateway-plain", plain)
            .requires("gateway")
            .conflicts_with("gateway-cert"),
    ]
}

impl GatewayOptions {
    pub(crate) fn from_matches(matches: &ArgMatches) -> Result<Option<Self>, String> {
        let Some(at) = value(matches, "gateway") else {
            return Ok(None);
        };
        if OFFERED.get().is_none() {
            return Err(
                "--gateway: this program exposes nothing; add a [gateway] section to its cmsl.toml"
                    .to_owned(),
            );
        }
        let own = at
            .parse()
            .map(|port: u16| (Ipv4Addr::LOCALHOST, port).into());
        let address = own.or_else(|_| cmsl_client::contact::address(at));
        let address: SocketAddr = address.map_err(|why| format!("--gateway {at}: {why}"))?;
        let file = |name| value(matches, name).map(PathBuf::from);
        let tls = file("gateway-cert").zip(file("gateway-key"));
        if tls.is_none() && !address.ip().is_loopback() && !is_set(matches, "gateway-plain") {
            return Err(format!(
                "--gateway {at}: tokens would cross the network unencrypted; add --gateway-cert and \
                 --gateway-key, or --gateway-plain if a proxy terminates TLS"
            ));
        }
        Ok(Some(Self { address, tls }))
    }

    pub(crate) fn prepare(&self) -> Result<Prepared, String> {
        OFFERED.get().ok_or("this program has no gateway")?(self)
    }
}

/// Returns metrics in the text format of Prometheus.
pub(crate) type Metrics = Box<dyn Fn() -> String + Send + Sync>;

type Log = Box<dyn Fn(Level, &str) + Send + Sync>;

/// The parts of a running kernel that a gateway uses. They outlive the kernel.
pub(crate) struct Attachment {
    pub directory: Arc<Mutex<Shared>>,
    pub known: Arc<Mutex<Vec<Known>>>,
    pub log: Log,
    /// The contents of the file `exposed` at the start.
    pub exposed: String,
    /// Replaces that file in the background.
    pub record_exposed: Box<dyn Fn(String) + Send + Sync>,
    pub has_version_3: bool,
}

/// The record that a gateway keeps in its host's data folder.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct ExposedMethods<'a> {
    pub text: &'a str,
    /// Whether servers may store replies under cluster version 3 while this process runs, or the operator
    /// has declared that such replies have the present types.
    pub has_version_3: bool,
}

impl ExposedMethods<'_> {
    /// The first line of a record that lacks earlier versions of the program.
    pub const INCOMPLETE: &'static str = "incomplete\n";
}

/// A host in this process.
#[derive(Clone)]
pub struct LocalHost {
    pub name: String,
    pub is_byzantine: bool,
    pub key: Option<Secret>,
    /// Stands in for the kernel's list until the kernel runs.
    first_known: Vec<Known>,
    pub(crate) kernel: Arc<OnceLock<Attachment>>,
    pub(crate) metrics: Arc<OnceLock<Metrics>>,
}

impl LocalHost {
    /// Creates the view of a kernel that is not attached yet.
    pub(crate) fn new(options: &super::options::KernelOptions, first_known: Vec<Known>) -> Self {
        Self {
            name: options.name.clone(),
            is_byzantine: options.byzantine.is_some(),
            key: options.key.clone(),
            first_known,
            kernel: Arc::default(),
            metrics: Arc::default(),
        }
    }

    /// Lists the cluster's hosts. After the kernel has stopped, returns the last known list.
    #[must_use]
    pub fn hosts(&self) -> Vec<Known> {
        self.kernel
            .get()
            .map_or_else(|| self.first_known.clone(), |it| it.known.lock().clone())
    }

    /// Reads this host's replica of the directory, which may lag. The kernel waits for `read`.
    pub fn catalogue<T>(&self, read: impl FnOnce(&Catalogue) -> T) -> T {
        match self.kernel.get().map(|it| it.directory.lock()) {
            Some(shared) => read(&shared.committed),
            None => read(&Catalogue::default()),
        }
    }

    /// Whether a host of the cluster is unreachable, so that its program is unknown.
    #[must_use]
    pub fn misses_a_host(&self) -> bool {
        let misses = |it: &Attachment| it.directory.lock().hosts.iter().any(|host| !host.alive);
        self.kernel.get().is_none_or(misses)
    }

    /// Whether a reachable host runs a program with other classes or methods.
    #[must_use]
    pub fn has_other_program(&self) -> bool {
        self.kernel
            .get()
            .is_some_and(|it| it.directory.lock().has_other_program)
    }

    /// Whether the cluster still has version 3, as far as this host knows.
    #[must_use]
    pub fn is_version_3(&self) -> bool {
        self.catalogue(|it| it.version.active < WAITING_VERSION)
    }

    /// Returns the gateway's record of its methods, or `None` until the kernel runs.
    #[must_use]
    pub fn exposed_methods(&self) -> Option<ExposedMethods<'_>> {
        self.kernel.get().map(|it| ExposedMethods {
            text: &it.exposed,
            has_version_3: it.has_version_3,
        })
    }

    /// Replaces that record for later starts of the host.
    pub fn record_exposed_methods(&self, text: String) {
        if let Some(kernel) = self.kernel.get() {
            (kernel.record_exposed)(text);
        }
    }

    /// Writes a line to the host's log.
    pub fn log(&self, level: Level, line: &str) {
        match self.kernel.get() {
            Some(kernel) => (kernel.log)(level, line),
            None => cmsl_object::output::log_line(format_args!("kernel {}: {line}", self.name)),
        }
    }

    /// Adds to the host's `/metrics`.
    pub fn offer_metrics(&self, metrics: impl Fn() -> String + Send + Sync + 'static) {
        self.metrics.get_or_init(|| Box::new(metrics));
    }

    /// Tells the parent process where the gateway listens.
    pub fn announce(&self, url: &str) {
        cmsl_object::output::print_for_host(format_args!("gateway {url}\n"));
    }
}
