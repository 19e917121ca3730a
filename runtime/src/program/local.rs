//! A temporary cluster on this machine, for a program that was started without `CMSL_CLUSTER`.
//!
//! Its kernels are child processes that run the same executable. They stop when this process exits,
//! because their standard input closes.

use cmsl_base::wall::random_bits;
use std::fmt::Display;
use std::fs::DirBuilder;
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Number of attempts to start several hosts. Another process may take a port between choosing and
/// binding it.
const ATTEMPTS: usize = 3;

/// Set in the environment of the child processes. A child that reaches `Local::start` has run the
/// user's `main` instead of a kernel, and must not start further children.
const VARIABLE: &str = "CMSL_LOCAL_HOST";

/// The running kernels. Dropping this stops them and deletes their data.
pub(crate) struct Local {
    hosts: Vec<Host>,
    folder: Option<PathBuf>,
}

struct Host {
    address: SocketAddr,
    child: Child,
}

impl Local {
    /// Starts `hosts` kernels and waits until they listen.
    pub(crate) fn start(hosts: usize) -> Result<Self, String> {
        if std::env::var_os(VARIABLE).is_some() {
            return Err(
                "this process was started as a host, but its main did not call `host_if_asked`"
                    .to_owned(),
            );
        }
        if hosts <= 1 {
            let arguments = ["--name", "local", "--listen", "127.0.0.1:0", "--volatile"];
            let hosts = vec![Host::start(&arguments.map(str::to_owned))?];
            return Ok(Self {
                hosts,
                folder: None,
            });
        }
        let mut why = String::new();
        for _ in 0..ATTEMPTS {
            match Self::start_several(hosts) {
                Ok(local) => return Ok(local),
                Err(error) => why = error,
            }
        }
        Err(why)
    }

    fn start_several(count: usize) -> Result<Self, String> {
        let folder = folder()?;
        let mut local = Self {
            hosts: Vec::new(),
            folder: Some(folder.clone()),
        };
        let addresses = free_addresses(count).map_err(cannot("find a free port for"))?;
        let named: Vec<(String, SocketAddr)> = (1..)
            .map(|number| format!("host{number}"))
            .zip(addresses)
            .collect();
        let peers: Vec<String> = named
            .iter()
            .map(|(name, address)| format!("{name}={address}"))
            .collect();
        let peers = peers.join(",");
        for (name, address) in &named {
            let data = folder.join(name).to_string_lossy().into_owned();
            let listen = address.to_string();
            let arguments = [
                "--name",
                name,
                "--listen",
                &listen,
                "--peers",
                &peers,
                "--data",
                &data,
                "--temporary",
            ];
            local
                .hosts
                .push(Host::start(&arguments.map(str::to_owned))?);
        }
        Ok(local)
    }

    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.hosts.iter().map(|host| host.address).collect()
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        for host in &mut self.hosts {
            // A kernel stops when its standard input closes.
            drop(host.child.stdin.take());
        }
        for host in &mut self.hosts {
            let _ = host.child.wait();
        }
        if let Some(folder) = &self.folder {
            // The folder is in the temporary directory, so the system removes any leftovers.
            let _ = std::fs::remove_dir_all(folder);
        }
    }
}

impl Host {
    /// Starts a kernel and waits until it listens.
    fn start(arguments: &[String]) -> Result<Self, String> {
        let executable = std::env::current_exe().map_err(cannot("find"))?;
        let mut child = Command::new(executable)
            .arg("kernel")
            .args(arguments)
            .arg("--with-parent")
            // The kernel shares this program's terminal.
            .args(["--log", "warnings"])
            .env(VARIABLE, "")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Ctrl-C must reach only this process, which then stops the kernels cleanly.
            .process_group(0)
            .spawn()
            .map_err(cannot("start"))?;
        match listening(&mut child) {
            Ok(address) => Ok(Self { address, child }),
            Err(why) => {
                // The kernel prints its own error, and may have exited already.
                let _ = child.kill();
                let _ = child.wait();
                Err(why)
            }
        }
    }
}

/// Reads the address from the kernel's `listening` line.
fn listening(child: &mut Child) -> Result<SocketAddr, String> {
    let output = child
        .stdout
        .take()
        .ok_or("the local kernel has no output")?;
    let mut line = String::new();
    BufReader::new(output)
        .read_line(&mut line)
        .map_err(cannot("read from"))?;
    line.strip_prefix("listening ")
        .and_then(|rest| rest.trim().parse().ok())
        .ok_or_else(|| {
            "the local kernel did not start; a Rust program must call `host_if_asked` at the start \
             of main"
                .to_owned()
        })
}

fn cannot<E: Display>(what: &'static str) -> impl Fn(E) -> String {
    move |error| format!("cannot {what} a local kernel: {error}")
}

/// Returns loopback addresses whose ports are currently free.
fn free_addresses(count: usize) -> std::io::Result<Vec<SocketAddr>> {
    // Keep all listeners open until the end, so that the ports are distinct.
    let listeners = (0..count)
        .map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))
        .collect::<std::io::Result<Vec<_>>>()?;
    listeners.iter().map(TcpListener::local_addr).collect()
}

/// Creates a temporary folder that only this user can access.
fn folder() -> Result<PathBuf, String> {
    let name = format!("cmsl-{}-{:016x}", std::process::id(), random_bits());
    let path = std::env::temp_dir().join(name);
    make(&path).map_err(cannot("create a folder for"))?;
    Ok(path)
}

fn make(path: &Path) -> std::io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}
