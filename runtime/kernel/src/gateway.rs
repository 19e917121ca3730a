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
use cmsl_client::contact::is_address;
use cmsl_net::status::ProcessStatus;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

pub use cmsl_client::contact::NOT_BYZANTINE;

/// The gateway of a program.
pub trait Offer: Send + Sync {
    /// Creates the gateway's threads.
    ///
    /// # Errors
    /// If that fails, or with [`Start::Strict`] if the gateway cannot listen.
    fn prepare(&self, options: &GatewayOptions, start: Start) -> Result<Prepared, String>;

    /// Returns the reason why the pattern of a token matches nothing. `servers` has the class and the name of each
    /// named server.
    fn mismatch(&self, pattern: &str, servers: &[(&str, &str)]) -> Option<String>;
}

/// Decides what happens if the gateway cannot bind its port or load its certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The host does not start.
    Strict,
    /// The host starts, and the gateway keeps trying.
    Lenient,
}

/// Starts to answer requests for a host. Dropping the result stops the gateway.
pub type Prepared = Box<dyn FnOnce(LocalHost) -> Box<dyn Send>>;

static OFFERED: OnceLock<Box<dyn Offer>> = OnceLock::new();

/// Default time after which the gateway closes a connection without requests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
const IDLE_SECONDS: RangeInclusive<u64> = 1..=86_400;

/// Makes `--gateway` available in this process.
pub fn offer(offer: Box<dyn Offer>) {
    OFFERED.get_or_init(|| offer);
}

pub(crate) fn offered() -> Option<&'static dyn Offer> {
    OFFERED.get().map(Box::as_ref)
}

/// The options `--gateway…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayOptions {
    /// `HOST:PORT`, whose name is not resolved yet.
    pub address: String,
    /// Whether the gateway may serve plain HTTP beyond the loopback interface.
    pub is_plain: bool,
    pub idle_timeout: Duration,
    /// The files of the certificate chain and of its private key.
    pub tls: Option<(PathBuf, PathBuf)>,
}

pub(crate) fn arguments() -> [Arg; 5] {
    let address = "Serve the methods that cmsl.toml exposes at http://127.0.0.1:PORT.\n\
                   HOST:PORT needs --gateway-cert or --gateway-plain";
    let cert = "Serve HTTPS with this PEM certificate chain. It is read again when\nit changes";
    let plain = "Serve HTTP beyond the loopback interface, behind a proxy that\nterminates TLS";
    let idle = "Close a connection that has no request for this time (default 75).\n\
                It should exceed the idle timeout of a proxy";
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
        option("gateway-idle", "SECONDS", idle).requires("gateway"),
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
        let seconds = value(matches, "gateway-idle").map(|text| {
            let seconds = text.parse().ok().filter(|it| IDLE_SECONDS.contains(it));
            let most = IDLE_SECONDS.end();
            seconds.ok_or_else(|| {
                format!("--gateway-idle {text}: expected a number of seconds from 1 to {most}")
            })
        });
        let file = |name| value(matches, name).map(PathBuf::from);
        let options = Self {
            address: at
                .parse()
                .map_or_else(|_| at.to_owned(), |port: u16| format!("127.0.0.1:{port}")),
            is_plain: is_set(matches, "gateway-plain"),
            idle_timeout: seconds
                .transpose()?
                .map_or(IDLE_TIMEOUT, Duration::from_secs),
            tls: file("gateway-cert").zip(file("gateway-key")),
        };
        // A name may fail to resolve only for a while.
        if options.address.parse::<SocketAddr>().is_ok() || !is_address(&options.address) {
            options.resolve()?;
        }
        Ok(Some(options))
    }

    /// Returns the address to listen on.
    ///
    /// # Errors
    /// If the name does not resolve, or if tokens would cross the network unencrypted.
    pub fn resolve(&self) -> Result<SocketAddr, String> {
        let at = &self.address;
        let address =
            cmsl_client::contact::address(at).map_err(|why| format!("--gateway {at}: {why}"))?;
        if self.tls.is_none() && !address.ip().is_loopback() && !self.is_plain {
            return Err(format!(
                "--gateway {at}: tokens would cross the network unencrypted; add --gateway-cert and \
                 --gateway-key, or --gateway-plain if a proxy terminates TLS"
            ));
        }
        Ok(address)
    }

    pub(crate) fn prepare(&self, start: Start) -> Result<Prepared, String> {
        offered()
            .ok_or("this program has no gateway")?
            .prepare(self, start)
    }
}

/// Returns metrics in the text format of Prometheus.
type Metrics = Box<dyn Fn() -> String + Send + Sync>;

/// The parts of a host's status and metrics that come from outside its kernel.
#[derive(Default)]
pub(crate) struct Report {
    pub metrics: OnceLock<Metrics>,
    /// `None` until the gateway, if there is one, has tried to listen.
    pub process: Mutex<Option<ProcessStatus>>,
}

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
    pub(crate) report: Arc<Report>,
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
            report: Arc::default(),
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

    /// Returns the cluster version, as far as this host knows.
    #[must_use]
    pub fn cluster_version(&self) -> u16 {
        self.catalogue(|it| it.version.active)
    }

    /// Whether the cluster still has version 3, as far as this host knows.
    #[must_use]
    pub fn is_version_3(&self) -> bool {
        self.cluster_version() < WAITING_VERSION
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
        self.report.metrics.get_or_init(|| Box::new(metrics));
    }

    /// Completes the start of the host, and records why its gateway does not listen, if that is so. Returns
    /// whether the reason has changed.
    pub fn report_gateway(&self, failure: Option<String>) -> bool {
        let mut process = self.report.process.lock();
        let process = process.get_or_insert_with(|| {
            let mut process = ProcessStatus::default();
            process.incarnation = cmsl_base::wall::random_bits();
            process
        });
        std::mem::replace(&mut process.gateway_failure, failure) != process.gateway_failure
    }

    /// Tells the parent process where the gateway listens.
    pub fn announce(&self, url: &str) {
        cmsl_object::output::print_for_host(format_args!("gateway {url}\n"));
    }
}
