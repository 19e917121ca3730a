//! A cluster of three etcd servers, and clients that generate load over persistent connections.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use crate::grpc::Etcd;
use crate::load::{Load, Offer, runtime};
use crate::process::{Cpus, Running, free_port};
use crate::raw::PAYLOAD_BYTES;

const START_PATIENCE: Duration = Duration::from_secs(30);

/// A running cluster.
pub struct EtcdCluster {
    _servers: Vec<Running>,
    /// The leader's client address.
    leader: String,
}

/// Returns the path of the etcd executable, if it is on `PATH`.
pub fn installed() -> Option<PathBuf> {
    let folders = std::env::var_os("PATH")?;
    std::env::split_paths(&folders)
        .map(|folder| folder.join("etcd"))
        .find(|path| path.is_file())
}

impl EtcdCluster {
    /// Starts three servers that keep their data in the folder.
    pub fn start(program: &Path, folder: &Path) -> Result<Self, String> {
        let mut ports = Vec::new();
        for name in ["a", "b", "c"] {
            ports.push((name, free_port()?, free_port()?));
        }
        let peers: Vec<String> = ports
            .iter()
            .map(|(name, _, peer)| format!("{name}=http://127.0.0.1:{peer}"))
            .collect();
        let mut servers = Vec::new();
        for (name, client, peer) in &ports {
            let client = format!("http://127.0.0.1:{client}");
            let peer = format!("http://127.0.0.1:{peer}");
            let data = folder.join(name);
            servers.push(Running::start(Cpus::Both, program, |command| {
                command
                    .args(["--name", name, "--listen-peer-urls", &peer])
                    .args(["--initial-advertise-peer-urls", &peer])
                    .args([
                        "--listen-client-urls",
                        &client,
                        "--advertise-client-urls",
                        &client,
                    ])
                    .args(["--initial-cluster", &peers.join(",")])
                    .args(["--logger", "zap", "--log-level", "error"])
                    .arg("--data-dir")
                    .arg(data)
                    .stderr(Stdio::null())
            })?);
        }
        let clients: Vec<String> = ports
            .iter()
            .map(|(_, client, _)| format!("127.0.0.1:{client}"))
            .collect();
        let leader = runtime()?.block_on(find_leader(&clients))?;
        Ok(Self {
            _servers: servers,
            leader,
        })
    }

    pub fn load(&self, offer: Offer) -> Result<Load, String> {
        offer.run(&["etcd-load", &self.leader])
    }
}

async fn find_leader(clients: &[String]) -> Result<String, String> {
    let start = Instant::now();
    while start.elapsed() < START_PATIENCE {
        for client in clients {
            if let Ok(mut etcd) = Etcd::connect(client).await
                && etcd.leads().await == Ok(true)
            {
                return Ok(client.clone());
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Err("etcd elected no leader".to_owned())
}

/// Entry point of the load generator.
pub fn load_main(address: &str, offer: Offer) -> Result<(), String> {
    runtime()?.block_on(async {
        let (first, mut clients) = (Etcd::connect(address).await?, Vec::new());
        for client in 0..offer.clients {
            let mut etcd = match offer.is_shared || client == 0 {
                true => first.clone(),
                false => Etcd::connect(address).await?,
            };
            let key = format!("key{client:05}");
            clients.push(async move || etcd.put(key.as_bytes(), &[7; PAYLOAD_BYTES]).await);
        }
        offer.on_tasks(clients).await
    })
}
