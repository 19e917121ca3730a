//! A CMSL cluster of kernels, and the clients that generate load on it.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use cmsl_runtime::client::{Client, Model, Progress, Reply, ServerSpec};
use cmsl_runtime::contact::Contact;
use cmsl_runtime::identity::{HostId, Replication, ServerId};
use cmsl_runtime::status::{ServerView, ask, ask_with};
use cmsl_runtime::transport::Access;
use cmsl_runtime::wire::Wire;

use crate::load::{Load, Offer, runtime};
use crate::process::{Cpus, Running, free_port, output_of_this};
use crate::raw::PAYLOAD_BYTES;
use crate::report::median;
use crate::service;

const NAMES: [&str; 3] = ["a", "b", "c"];
const SERVER: &str = "measured";
/// Long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The storage mode of a cluster's server.
#[derive(Clone, Copy)]
pub enum StorageMode<'a> {
    /// In memory. The kernels keep their own data in this folder.
    Volatile(&'a Path),
    /// On disk, in this folder.
    Durable(&'a Path),
}

/// The method that the load generator calls.
#[derive(Clone, Copy)]
pub enum Called {
    /// The method that stores a value.
    Change,
    /// The method that returns the stored value.
    Read,
}

impl Called {
    const fn method(self) -> u64 {
        match self {
            Self::Change => service::PUT,
            Self::Read => service::GET,
        }
    }
}

/// A running cluster with one server.
pub struct Cluster {
    kernels: Vec<(Vec<String>, Option<Running>)>,
    addresses: Vec<SocketAddr>,
    /// `None` if the load generator uses the kernel's Unix socket. Otherwise it connects over TCP,
    /// as if from another machine, and this is the path of its key file, or empty for unencrypted
    /// connections.
    beyond: Option<String>,
}

impl Cluster {
    /// Starts three kernels and creates the server on them.
    pub fn start(keeping: StorageMode<'_>) -> Result<Self, String> {
        let (StorageMode::Volatile(folder) | StorageMode::Durable(folder)) = keeping;
        let mut cluster = Self::start_empty(folder)?;
        let is_durable = matches!(keeping, StorageMode::Durable(_));
        cluster.create(is_durable, Replication::default())?;
        Ok(cluster)
    }

    /// Starts three kernels without a server.
    pub fn start_empty(folder: &Path) -> Result<Self, String> {
        let mut peers = Vec::new();
        let mut addresses = Vec::new();
        for name in NAMES {
            let address = format!("127.0.0.1:{}", free_port()?);
            peers.push(format!("{name}={address}"));
            addresses.push(address);
        }
        let mut kernels = Vec::new();
        for (name, address) in NAMES.iter().zip(&addresses) {
            let mut words = vec![
                "kernel",
                "--name",
                name,
                "--listen",
                address,
                "--with-parent",
            ];
            let peers = peers.join(",");
            words.extend(["--peers", &peers]);
            let data = folder.join(name).display().to_string();
            words.extend(["--data", &data]);
            kernels.push((words.iter().map(|&word| word.to_owned()).collect(), None));
        }
        let addresses = addresses
            .iter()
            .map(|a| a.parse().expect("the address was formatted above"))
            .collect();
        let mut cluster = Self {
            kernels,
            addresses,
            beyond: None,
        };
        for kernel in 0..NAMES.len() {
            cluster.start_kernel(kernel)?;
        }
        Ok(cluster)
    }

    /// Starts three kernels that clients reach as if from another machine, with or without
    /// encryption.
    pub fn start_remote(folder: &Path, encrypted: bool, durable: bool) -> Result<Self, String> {
        fs::create_dir_all(folder).map_err(text)?;
        let at = |name: &str| folder.join(name).display().to_string();
        let ports = NAMES.map(|_| free_port());
        let ports: Vec<u16> = ports.into_iter().collect::<Result<_, _>>()?;
        let peers = NAMES.iter().zip(&ports);
        let peers: Vec<String> = peers
            .map(|(name, port)| format!("{name}=127.0.0.1:{port}"))
            .collect();
        let addresses = ports.iter().map(|port| ([127, 0, 0, 1], *port).into());
        let mut cluster = Self {
            kernels: Vec::new(),
            addresses: addresses.collect(),
            beyond: Some(String::new()),
        };
        let invite = |words: &[&str], file: &str| {
            let data = at(NAMES[0]);
            let words = [&["kernel", "invite"], words, &["--data", &data]].concat();
            fs::write(file, output_of_this(&words)?).map_err(text)
        };
        for (place, (name, port)) in NAMES.iter().zip(&ports).enumerate() {
            let (data, file) = (at(name), at(&format!("{name}.join")));
            let (listen, address) = (format!("0.0.0.0:{port}"), format!("127.0.0.1:{port}"));
            let peers = peers.join(",");
            let how = match (encrypted, place) {
                (false, _) => vec!["--name", name, "--peers", &peers],
                (true, 0) => vec!["init", "--name", name, "--address", &address],
                (true, _) => {
                    invite(&[name], &file)?;
                    vec!["join", &file, "--address", &address]
                }
            };
            let common = ["--data", &data, "--listen", &listen, "--with-parent"];
            let words = ["kernel"].iter().chain(&how).chain(&common);
            let words = words.map(|&word| word.to_owned()).collect();
            cluster.kernels.push((words, None));
            cluster.start_kernel(place)?;
            if encrypted {
                cluster.kernels[place].0 = restart_words(&data);
            }
        }
        wait("the hosts cannot reach each other", || {
            let hosts = ask(&cluster.addresses).ok()?.hosts;
            (hosts.iter().filter(|host| host.alive).count() == NAMES.len()).then_some(())
        })?;
        if encrypted {
            let file = at("load.key");
            invite(&["--client", "load"], &file)?;
            cluster.beyond = Some(file);
        }
        cluster.create(durable, Replication::default())?;
        Ok(cluster)
    }

    /// Starts a Byzantine cluster that tolerates one of its kernels.
    pub fn start_byzantine(
        folder: &Path,
        count: usize,
        protocol: Replication,
    ) -> Result<Self, String> {
        fs::create_dir_all(folder).map_err(text)?;
        let at = |name: &str| folder.join(name).display().to_string();
        let (operator, client) = (at("operator.key"), at("load.key"));
        let public =
            String::from_utf8(output_of_this(&["kernel", "keygen", &operator])?).map_err(text)?;
        let mut cluster = Self {
            kernels: Vec::new(),
            addresses: Vec::new(),
            beyond: Some(client.clone()),
        };
        let mut hosts = Vec::new();
        for name in ["a", "b", "c", "d", "e", "f", "g"].into_iter().take(count) {
            let address = SocketAddr::from(([127, 0, 0, 1], free_port()?));
            let words = format!(
                "kernel init --byzantine 1 --operator {} --name {name} --listen {address} --with-parent --data",
                public.trim()
            );
            let data = at(name);
            let words: Vec<&str> = words.split(' ').chain([data.as_str()]).collect();
            let mut kernel = Running::this(Cpus::Both, &words)?;
            hosts.push(kernel.line()?.trim().to_owned());
            cluster.kernels.push((restart_words(&data), Some(kernel)));
            cluster.addresses.push(address);
        }
        output_of_this(&[
            "kernel",
            "configure",
            "--byzantine",
            "1",
            "--key",
            &operator,
            "--hosts",
            &hosts.join(","),
        ])?;
        let key = output_of_this(&["kernel", "invite", "--client", "load", "--key", &operator])?;
        fs::write(client, key).map_err(text)?;
        cluster.create(true, protocol)?;
        Ok(cluster)
    }

    /// Returns the keys of the clients.
    fn access(&self) -> Result<Access, String> {
        let file = self.beyond.as_deref().filter(|file| !file.is_empty());
        Ok(file
            .map(Contact::named)
            .transpose()?
            .unwrap_or_default()
            .access())
    }

    /// Returns a new client.
    pub fn client(&self) -> Result<Client, String> {
        Client::connect_with(&self.addresses, Arc::new(self.access()?)).map_err(text)
    }

    fn create(&mut self, durable: bool, protocol: Replication) -> Result<(), String> {
        let model = if self.access()?.is_byzantine() {
            Model::Byzantine
        } else {
            Model::Crash
        };
        let spec = ServerSpec {
            class: service::CLASS.to_owned(),
            args: service::CONSTRUCT.to_le_bytes().to_vec(),
            replicas: 3,
            tolerance: 1,
            model,
            protocol,
            name: Some(SERVER.to_owned()),
            durable,
            ..ServerSpec::default()
        };
        self.client()?.create(&spec).map_err(text)?;
        self.wait_until_caught_up()
    }

    /// Creates a durable server that reads the cluster's server. Returns the median latency of such a
    /// nested read, relative to that of a direct one, for each round.
    pub fn nested_over_direct_reads(
        &self,
        rounds: usize,
        time: Duration,
    ) -> Result<Vec<f64>, String> {
        let mut direct = Caller::connect(&self.addresses, self.access()?, 0)?;
        let mut nested = Caller::connect(&self.addresses, self.access()?, direct.server.0)?;
        let spec = ServerSpec {
            class: service::PROXY.to_owned(),
            args: service::CONSTRUCT.to_le_bytes().to_vec(),
            replicas: 3,
            tolerance: 1,
            durable: true,
            ..ServerSpec::default()
        };
        nested.server = nested.client.create(&spec).map_err(text)?[0];
        let round = |_| {
            let nested = nested.median_seconds(service::GET_FROM, time)?;
            Ok(nested / direct.median_seconds(service::GET, time)?)
        };
        (0..rounds).map(round).collect()
    }

    fn start_kernel(&mut self, kernel: usize) -> Result<(), String> {
        let (words, running) = &mut self.kernels[kernel];
        *running = Some(Running::this(Cpus::Both, words)?);
        Ok(())
    }

    /// Runs this many clients against the leader's host, each with one call in flight.
    pub fn load(&self, called: Called, clients: usize, duration: Duration) -> Result<Load, String> {
        self.offer(called, Offer::closed(clients, duration))
    }

    pub fn offer(&self, called: Called, offer: Offer) -> Result<Load, String> {
        let mut leader = self.addresses[self.leader()?];
        if self.beyond.is_some() {
            // A kernel's Unix socket is named after its TCP address. No Unix socket exists for
            // 127.0.0.2, so the clients fall back to TCP.
            leader.set_ip([127, 0, 0, 2].into());
        }
        let (leader, method) = (leader.to_string(), called.method().to_string());
        let key = self.beyond.as_deref().unwrap_or_default();
        offer.run(&["cmsl-load", &leader, &method, key])
    }

    pub fn kernels(&self) -> impl Iterator<Item = &Running> + Clone {
        self.kernels.iter().flat_map(|(_, running)| running)
    }

    /// Returns the highest sync count among the server's replicas.
    pub fn syncs(&self) -> Result<u64, String> {
        let replicas = self.view()?.replicas.into_iter();
        Ok(replicas.map(|(_, it)| it.syncs).max().unwrap_or(0))
    }

    /// Returns the number of signatures that all replicas of the server have verified.
    pub fn verifications(&self) -> Result<u64, String> {
        let replicas = self.view()?.replicas;
        Ok(replicas
            .iter()
            .flat_map(|(_, it)| &it.audit)
            .map(|it| it.verifications)
            .sum())
    }

    /// Returns the index of the kernel that leads the server.
    fn leader(&self) -> Result<usize, String> {
        wait("the server has no leader", || {
            let HostId(leader) = self.view().ok()?.leader?;
            Some(usize::from(leader))
        })
    }

    /// Waits until the server has a leader and all replicas are present and caught up.
    fn wait_until_caught_up(&self) -> Result<(), String> {
        wait("the replicas did not all catch up", || {
            let server = self.view().ok()?;
            let level = server
                .replicas
                .iter()
                .all(|(_, replica)| replica.issued == server.issued);
            (level && server.leader.is_some() && server.replicas.len() == self.kernels.len())
                .then_some(())
        })
    }

    /// Returns the server's status, as the hosts report it.
    fn view(&self) -> Result<ServerView, String> {
        let status = ask_with(&self.addresses, &self.access()?).map_err(text)?;
        let is_it = |server: &ServerView| server.about.name.as_deref() == Some(SERVER);
        status
            .servers
            .into_iter()
            .find(is_it)
            .ok_or_else(|| "the server was not found".to_owned())
    }

    /// Kills the leader's kernel, and returns the time until a client's next call is answered. Then
    /// restarts the kernel and waits until it has caught up.
    pub fn fail_over(&mut self) -> Result<Duration, String> {
        let leader = self.leader()?;
        let mut addresses = self.addresses.clone();
        // Connect the client to a host other than the one that will be killed.
        addresses.rotate_left(leader + 1);
        let mut caller = Caller::connect(&addresses, self.access()?, 0)?;
        for _ in 0..100 {
            caller.call(Called::Change.method())?;
        }
        let start = Instant::now();
        if let Some(kernel) = &mut self.kernels[leader].1 {
            kernel.kill();
        }
        caller.call(Called::Change.method())?;
        let interruption = start.elapsed();
        self.start_kernel(leader)?;
        self.wait_until_caught_up()?;
        Ok(interruption)
    }
}

/// Returns the arguments that start a host again from its data folder.
fn restart_words(data: &str) -> Vec<String> {
    ["kernel", "run", "--with-parent", "--data", data]
        .map(str::to_owned)
        .into()
}

/// Polls until `ask` returns a value. On timeout, fails with the message `otherwise`.
pub fn wait<T>(otherwise: &str, mut ask: impl FnMut() -> Option<T>) -> Result<T, String> {
    let start = Instant::now();
    while start.elapsed() < TIMEOUT {
        if let Some(answer) = ask() {
            return Ok(answer);
        }
        thread::sleep(Duration::from_millis(10));
    }
    Err(otherwise.to_owned())
}

/// Converts an error to this program's error type.
pub fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// One client of the server.
struct Caller {
    client: Client,
    server: ServerId,
    arguments: Vec<u8>,
}

impl Caller {
    fn connect(addresses: &[SocketAddr], access: Access, key: u64) -> Result<Self, String> {
        let mut client = Client::connect_with(addresses, Arc::new(access)).map_err(text)?;
        let (_, server) = client
            .find(&[service::CLASS], SERVER)
            .map_err(text)?
            .ok_or("the server was not found")?;
        let arguments = arguments_for(key);
        Ok(Self {
            client,
            server,
            arguments,
        })
    }

    fn median_seconds(&mut self, method: u64, time: Duration) -> Result<f64, String> {
        let (end, mut latencies) = (Instant::now() + time, Vec::new());
        while Instant::now() < end {
            let start = Instant::now();
            self.call(method)?;
            latencies.push(start.elapsed().as_secs_f64());
        }
        Ok(median(&latencies))
    }

    fn call(&mut self, method: u64) -> Result<(), String> {
        let ticket = self
            .client
            .invoke(self.server, method, &self.arguments)
            .map_err(text)?;
        let reply = self.client.reply(ticket).map_err(text)?;
        self.client.forget(ticket);
        completed(&reply)
    }

    async fn call_as_task(&mut self, method: u64) -> Result<(), String> {
        let ticket = (self.client).begin(self.server, method, &self.arguments, None, None);
        let ticket = ticket.map_err(text)?;
        loop {
            match self.client.progress(ticket) {
                Progress::Done(reply) => return completed(&reply.map_err(text)?),
                Progress::Waits(pause) => {
                    let event = poll_fn(|task| self.client.poll_wait(task));
                    // Without an event, the client has a timer to handle.
                    let _ = tokio::time::timeout(pause, event).await;
                }
            }
        }
    }
}

/// Entry point of the load generator. `key` is the path of a key file, or empty if none is needed.
pub fn load_main([address, method, key]: [&str; 3], offer: Offer) -> Result<(), String> {
    let contact = match key {
        "" => Contact::default(),
        file => Contact::named(file)?,
    };
    let method: u64 = method.parse().map_err(|_| "not a method number")?;
    let address: SocketAddr = address.parse().map_err(|_| "not an address")?;
    if offer.is_shared {
        let first = Caller::connect(&[address], contact.access(), 0)?;
        return runtime()?.block_on(load_on_tasks(first, method, offer));
    }
    offer.on_threads(|key| {
        let mut caller = Caller::connect(&[address], contact.access(), key)?;
        Ok(move || caller.call(method))
    })
}

/// Calls on shared connections, as the tasks of a Rust service do.
async fn load_on_tasks(mut first: Caller, method: u64, offer: Offer) -> Result<(), String> {
    let template = first.client.take_template();
    let template = template.ok_or("these clients cannot share their connections")?;
    let (multiplexer, pump) = template.multiplexer().map_err(text)?;
    tokio::spawn(pump.run());
    let client = |key: usize| {
        let mut caller = Caller {
            client: template.client(&multiplexer),
            server: first.server,
            arguments: arguments_for(key as u64),
        };
        async move || caller.call_as_task(method).await
    };
    offer
        .on_tasks((0..offer.clients).map(client).collect())
        .await
}

fn arguments_for(key: u64) -> Vec<u8> {
    (key, vec![7_u8; PAYLOAD_BYTES]).to_bytes()
}

fn completed(reply: &Reply) -> Result<(), String> {
    match reply.raised {
        true => Err("the method raised an exception".to_owned()),
        false => Ok(()),
    }
}
