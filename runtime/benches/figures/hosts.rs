//! A cluster with any number of hosts that use a given carrier.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr as UnixAddress, UnixListener};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cmsl_runtime::blob::{Layout, TUNED};
use cmsl_runtime::client::{Client, Model, ServerSpec};
use cmsl_runtime::identity::{Reads, Replication, ServerId};
use cmsl_runtime::status::ask;
use cmsl_runtime::transport::Carrier;
use cmsl_runtime::wire::Wire;
use tempfile::TempDir;

use crate::cluster::{text, wait};
use crate::delay::Delay;
use crate::load::Load;
use crate::logical::calls::Calls;
use crate::process::{Cpus, Running, free_port};
use crate::service;

/// A running cluster, whose kernels are killed on drop.
pub struct Hosts {
    /// The client that creates the servers. They are unnamed, so it must stay connected to keep
    /// them alive.
    client: Client,
    kernels: Vec<Running>,
    addresses: Vec<SocketAddr>,
    best: Carrier,
    folder: TempDir,
}

fn free_addresses(count: u32) -> Result<BTreeSet<SocketAddr>, String> {
    let mut addresses = BTreeSet::new();
    while addresses.len() < count as usize {
        addresses.insert(SocketAddr::from(([127, 0, 0, 1], free_port()?)));
    }
    Ok(addresses)
}

impl Hosts {
    /// Starts `count` kernels that may use `best` and the carriers after it in the order multicast,
    /// UDP, TCP.
    pub fn start(folder: &Path, count: u32, best: Carrier) -> Result<Self, String> {
        Self::start_behind(folder, count, best, None)
    }

    /// Like `start`, optionally with a delay on every TCP connection.
    pub fn start_behind(
        folder: &Path,
        count: u32,
        best: Carrier,
        delay: Option<&Delay>,
    ) -> Result<Self, String> {
        Self::start_at(folder, &free_addresses(count)?, best, delay, || ())
    }

    /// Starts hosts that clients reach by TCP, as from another machine. The names of their Unix sockets are taken
    /// while they start.
    pub fn start_remote(folder: &Path, count: u32) -> Result<Self, String> {
        let addresses = free_addresses(count)?;
        let take = |at| {
            UnixListener::bind_addr(&UnixAddress::from_abstract_name(format!(
                "cmsl-kernel-{at}"
            ))?)
        };
        let taken = addresses
            .iter()
            .map(take)
            .collect::<Result<Vec<_>, _>>()
            .map_err(text)?;
        Self::start_at(folder, &addresses, Carrier::Tcp, None, || drop(taken))
    }

    fn start_at(
        folder: &Path,
        listened: &BTreeSet<SocketAddr>,
        best: Carrier,
        delay: Option<&Delay>,
        when_listening: impl FnOnce(),
    ) -> Result<Self, String> {
        let folder = TempDir::new_in(folder).map_err(text)?;
        let advertised = |at: &SocketAddr| delay.map_or(Ok(*at), |delay| delay.before(*at));
        let addresses: Result<Vec<_>, _> = listened.iter().map(advertised).collect();
        let addresses = addresses.map_err(text)?;
        let named = || ('a'..).map(String::from).zip(&addresses);
        let peers: Vec<_> = named().map(|(name, at)| format!("{name}={at}")).collect();
        let allowed = Carrier::ALL.into_iter().filter(|one| *one >= best);
        let allowed: Vec<_> = allowed.map(Carrier::name).collect();
        let own = std::env::current_exe().map_err(text)?;
        let kernels = named().zip(listened).map(|((name, _), at)| {
            Running::start(Cpus::Both, &own, |command| {
                command
                    .args(["kernel", "--with-parent", "--name", &name])
                    .args(["--listen", &at.to_string(), "--peers", &peers.join(",")])
                    .args(["--log", "warnings", "--data"])
                    .arg(folder.path().join(&name))
                    .env("CMSL_CARRIERS", allowed.join(","))
            })
        });
        let kernels = kernels.collect::<Result<_, _>>()?;
        for at in listened {
            wait("a host does not listen", || TcpStream::connect(at).ok())?;
        }
        // A host opens its Unix socket right after its port.
        std::thread::sleep(Duration::from_millis(50));
        when_listening();
        wait("the hosts cannot reach each other", || {
            let status = ask(&addresses).ok()?;
            let heard = status
                .answered
                .iter()
                .filter(|(id, host)| host.unheard_by.is_empty() && status.lacks(*id).is_none());
            (heard.count() == addresses.len()).then_some(())
        })?;
        Ok(Self {
            client: Client::connect(&addresses).map_err(text)?,
            kernels,
            addresses,
            best,
            folder,
        })
    }

    /// Creates a server in memory.
    pub fn create(&mut self, protocol: Replication, replicas: u32) -> Result<ServerId, String> {
        self.create_with(protocol, Reads::Latest, replicas)
    }

    pub fn create_with(
        &mut self,
        protocol: Replication,
        reads: Reads,
        replicas: u32,
    ) -> Result<ServerId, String> {
        let spec = ServerSpec {
            class: service::CLASS.to_owned(),
            args: service::CONSTRUCT.to_le_bytes().to_vec(),
            replicas,
            tolerance: 1,
            model: Model::Crash,
            protocol,
            reads,
            ..ServerSpec::default()
        };
        Ok(self.client.create(&spec).map_err(text)?[0])
    }

    /// Creates a blob store with these numbers of data and check fragments.
    pub fn create_blob_store(&mut self, name: &str, data: u32, check: u32) -> Result<(), String> {
        let layout = Layout::new(data as usize, check as usize);
        let spec = ServerSpec {
            class: "blob_store".to_owned(),
            args: [&TUNED.to_le_bytes()[..], &layout.to_bytes()].concat(),
            tolerance: check,
            model: Model::Crash,
            name: Some(name.to_owned()),
            durable: true,
            ..ServerSpec::default()
        };
        self.client.create(&spec).map(drop).map_err(text)
    }

    pub fn data_folders(&self) -> impl Iterator<Item = PathBuf> {
        let names = ('a'..).map(String::from).take(self.kernels.len());
        names.map(|name| self.folder.path().join(name))
    }

    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    pub fn kernels(&self) -> impl Iterator<Item = &Running> + Clone {
        self.kernels.iter()
    }

    /// Returns the processor time that each kernel has used.
    pub fn processor_seconds(&self) -> Result<Vec<f64>, String> {
        self.kernels
            .iter()
            .map(Running::processor_seconds)
            .collect()
    }

    /// Runs a workload against the host of the server's leader, or of its first member.
    pub fn load(&self, server: ServerId, calls: Calls, time: Duration) -> Result<Load, String> {
        calls.make(self.addresses[self.answering(server)?[0]], server, time)
    }

    /// Applies `fault` to a member's kernel, and returns the milliseconds until the next call is
    /// answered. The client is connected to a different member.
    pub fn pause(&mut self, server: ServerId, fault: fn(&mut Running)) -> Result<f64, String> {
        let members = self.answering(server)?;
        let mut client = Client::connect(&[self.addresses[members[0]]]).map_err(text)?;
        let arguments = (0_u64, vec![7_u8]).to_bytes();
        let mut call = || {
            let ticket = client.invoke(server, service::SET, &arguments)?;
            client.reply(ticket).map(drop)
        };
        call().map_err(text)?;
        let start = Instant::now();
        fault(&mut self.kernels[members[1]]);
        // Let the signal take effect, or the call could be answered before the fault.
        std::thread::sleep(Duration::from_millis(5));
        call().map_err(text)?;
        Ok(start.elapsed().as_secs_f64() * 1e3)
    }

    /// Suspends the kernel of the server's leader, or of its first member.
    pub fn suspend(&mut self, server: ServerId) -> Result<(), String> {
        let host = self.answering(server)?[0];
        self.kernels[host].stop();
        Ok(())
    }

    /// Waits until the server is ready and all hosts use the chosen carrier. Returns indexes into
    /// `addresses`: that of the leader or, under `protocol logical`, those of all members.
    fn answering(&self, server: ServerId) -> Result<Vec<usize>, String> {
        wait(
            &format!("{server} did not become ready on {}", self.best.name()),
            || {
                let status = ask(&self.addresses).ok()?;
                let view = status
                    .servers
                    .iter()
                    .find(|view| view.about.server == server)?;
                let leading = view
                    .replicas
                    .iter()
                    .filter(|(_, one)| one.leads && one.has_quorum);
                let leading: Vec<_> = leading.map(|(host, _)| usize::from(host.0)).collect();
                let mut ways = status.answered.iter().flat_map(|(_, host)| &host.carriers);
                let is_whole = view.leader.is_some() || leading.len() == view.about.hosts.len();
                (is_whole && !leading.is_empty() && ways.all(|(_, by)| *by == self.best))
                    .then_some(leading)
            },
        )
    }
}
