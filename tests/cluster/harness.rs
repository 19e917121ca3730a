//! A cluster of `cluster-program`, and a client for its `ledger` class: a replicated list of
//! numbers that most cluster tests append to and read back.

use cmsl_harness::{Hosts, free_addresses, kernel_command, peer_list, until};
use cmsl_runtime::call::{method, read_only};
use cmsl_runtime::client::{CallError, Client, Model, Reply, ServerSpec};
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::status::{self, ClusterStatus, ServerView};
use cmsl_runtime::wire::Wire;
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

/// The constructor of a ledger.
pub const CONSTRUCT: u64 = method("construct");
/// Appends a number and returns the new length.
pub const APPEND: u64 = method("append");
/// Returns the length.
pub const COUNT: u64 = read_only(method("count"));
/// Returns the numbers from an index on, as many as fit in a reply.
pub const ALL: u64 = read_only(method("all"));

/// [`Hosts`] that run `cluster-program`.
pub struct Cluster {
    hosts: Hosts,
    /// The network namespace of each host. Empty if they use this machine's network.
    namespaces: Vec<String>,
    /// The invitation file of each host that has replaced a lost one.
    invited: BTreeMap<usize, PathBuf>,
    /// The proxy through which hosts with a lower index reach each host. Empty without proxies.
    detours: Vec<SocketAddr>,
}

impl Deref for Cluster {
    type Target = Hosts;

    fn deref(&self) -> &Hosts {
        &self.hosts
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Hosts {
        &mut self.hosts
    }
}

fn program() -> PathBuf {
    crate::beside_tests("cluster-program")
}

/// Returns the command that runs `cluster-program` as a host.
pub fn kernel(name: &str, listen: &str, peers: &str, data: &Path) -> Command {
    kernel_command(&program(), name, listen, peers, data)
}

/// Returns the command for an invited host: `join` at its first start, and `run` afterwards.
fn joined(file: &Path, listen: &str, data: &Path) -> Command {
    let mut command = Command::new(program());
    command.arg("kernel");
    if data.exists() {
        command.arg("run");
    } else {
        command.arg("join").arg(file).args(["--listen", listen]);
    }
    command.arg("--with-parent").arg("--data").arg(data);
    command
}

/// Wraps a command so that it runs in a network namespace.
pub fn within(namespace: &str, command: &Command) -> Command {
    let mut within = Command::new("ip");
    within
        .args(["netns", "exec", namespace])
        .arg(command.get_program())
        .args(command.get_args());
    within
}

impl Cluster {
    /// Starts hosts on loopback addresses.
    pub fn start(hosts: usize) -> Self {
        Self::start_with(hosts, &[])
    }

    /// Starts hosts on loopback addresses, with these environment variables.
    pub fn start_with(hosts: usize, variables: &[(&'static str, &str)]) -> Self {
        let mut cluster = Self::prepare(free_addresses(hosts), Vec::new());
        for (name, value) in variables {
            cluster.set_variable(name, value);
        }
        (0..hosts).for_each(|host| cluster.restart(host));
        cluster
    }

    /// Starts hosts at these addresses, each in its network namespace if there are any.
    pub fn start_in(addresses: Vec<SocketAddr>, namespaces: Vec<String>) -> Self {
        let mut cluster = Self::prepare(addresses, namespaces);
        (0..cluster.addresses.len()).for_each(|host| cluster.restart(host));
        cluster
    }

    /// Prepares hosts without starting them.
    pub fn prepare(addresses: Vec<SocketAddr>, namespaces: Vec<String>) -> Self {
        Self {
            hosts: Hosts::at(addresses),
            namespaces,
            invited: BTreeMap::new(),
            detours: Vec::new(),
        }
    }

    /// From their next start on, hosts reach those with a higher index through these proxies.
    pub fn detour(&mut self, addresses: Vec<SocketAddr>) {
        self.detours = addresses;
    }

    /// Returns the value of `--peers` for one host, with proxy addresses for the hosts that it
    /// reaches through a proxy.
    fn peers_of(&self, host: usize) -> String {
        let mut addresses = self.addresses.clone();
        for (index, detour) in self.detours.iter().enumerate().skip(host + 1) {
            addresses[index] = *detour;
        }
        peer_list(&addresses)
    }

    /// Starts a stopped host.
    pub fn restart(&mut self, host: usize) {
        let (data, address) = (self.data(host), self.addresses[host].to_string());
        let mut command = match self.invited.get(&host) {
            Some(file) => joined(file, &address, &data),
            None => kernel(&Hosts::name(host), &address, &self.peers_of(host), &data),
        };
        if let Some(namespace) = self.namespaces.get(host) {
            command = within(namespace, &command);
        }
        self.spawn(host, &mut command);
    }

    /// Kills a host, deletes its data, and starts a replacement at the same address.
    pub fn replace(&mut self, host: usize) {
        self.kill(host);
        fs::remove_dir_all(self.data(host)).unwrap();
        let name = Hosts::name(host);
        let invited = Command::new(program())
            .args(["kernel", "invite", &name, "--replaces", &name, "--data"])
            .arg(self.data((host + 1) % self.addresses.len()))
            .output()
            .unwrap();
        let why = String::from_utf8_lossy(&invited.stderr);
        assert!(invited.status.success(), "{why}");
        let file = self.data(host).with_extension("join");
        fs::write(&file, invited.stdout).unwrap();
        self.invited.insert(host, file);
        self.restart(host);
    }

    /// Starts a host that is expected to exit by itself, and returns its exit status.
    pub fn restart_and_wait(&mut self, host: usize) -> ExitStatus {
        self.restart(host);
        self.wait_for_exit(host)
    }

    /// Connects a client to the first host that answers.
    pub fn client(&self) -> Client {
        Client::connect(&self.addresses).unwrap()
    }

    /// Connects a client to any host except this one.
    pub fn client_avoiding(&self, host: usize) -> Client {
        let mut addresses = self.addresses.clone();
        addresses.remove(host);
        Client::connect(&addresses).unwrap()
    }

    /// Waits until each host can reach all others.
    pub fn wait_until_connected(&self) {
        for address in &self.addresses {
            until("a host that reaches all others", || {
                let mut client = Client::connect(&[*address]).ok()?;
                let hosts = client.hosts().unwrap();
                hosts.iter().all(|host| host.alive).then_some(())
            });
        }
    }

    /// Returns the status of one server.
    pub fn view(&self, server: ServerId) -> Option<ServerView> {
        let ClusterStatus { servers, .. } = status::ask(&self.addresses).ok()?;
        servers.into_iter().find(|view| view.about.server == server)
    }

    /// Waits until a server has a leader, and returns the index of that host.
    pub fn leader(&self, server: ServerId) -> usize {
        until("a leader", || {
            let status = status::ask(&self.addresses).ok()?;
            let mut servers = status.servers.iter();
            let leader = servers.find(|view| view.about.server == server)?.leader?;
            // A replacement has a new id, but keeps the name.
            let name = status.host_name(leader);
            (0..self.addresses.len()).find(|host| Hosts::name(*host) == name)
        })
    }

    /// Waits until `replicas` replicas have committed the same commands and have the same state.
    pub fn converged(&self, server: ServerId, replicas: usize) -> u64 {
        until("equal replicas", || {
            let view = self.view(server)?;
            let first = view.replicas.first()?.1.clone();
            let equal = view.replicas.iter().all(|(_, replica)| {
                replica.issued == first.issued
                    && replica.state_hash == first.state_hash
                    && replica.state_hash.is_some()
            });
            (equal && view.replicas.len() == replicas).then_some(first.issued)
        })
    }
}

/// Returns the options for creating a durable ledger with this many replicas.
pub fn ledger(replicas: u32) -> ServerSpec {
    ServerSpec {
        class: "ledger".to_owned(),
        args: CONSTRUCT.to_le_bytes().to_vec(),
        replicas,
        model: Model::Crash,
        durable: true,
        ..ServerSpec::default()
    }
}

/// Starts three hosts, and creates a ledger with a replica on each.
pub fn with_ledger() -> (Cluster, Client, ServerId) {
    let cluster = Cluster::start(3);
    cluster.wait_until_connected();
    let mut client = cluster.client();
    let server = client.create(&ledger(3)).unwrap()[0];
    cluster.converged(server, 3);
    (cluster, client, server)
}

/// Calls and waits for the reply.
pub fn call(
    client: &mut Client,
    server: ServerId,
    method: u64,
    arguments: &[u8],
) -> Result<Reply, CallError> {
    let ticket = client.invoke(server, method, arguments)?;
    let reply = client.reply(ticket);
    client.forget(ticket);
    reply
}

/// Appends a number.
pub fn append(client: &mut Client, server: ServerId, number: u64) {
    let reply = call(client, server, APPEND, &number.to_le_bytes()).unwrap();
    assert!(!reply.raised);
}

/// All numbers of a ledger, in order.
pub fn all(client: &mut Client, server: ServerId) -> Vec<u64> {
    let mut numbers = Vec::new();
    loop {
        let place = (numbers.len() as u64).to_le_bytes();
        let reply = call(client, server, ALL, &place).unwrap();
        let piece = Vec::<u64>::from_bytes(&reply.body).unwrap();
        if piece.is_empty() {
            return numbers;
        }
        numbers.extend(piece);
    }
}
