//! Measures the cost of a large state: call latency during a snapshot, and the time to restart all
//! hosts.
//!
//! `cargo bench -p cmsl --bench state -- [--objects N] [--bytes N]`
//!
//! Three local hosts store `--objects` objects, each with a string of `--bytes` bytes. Each call
//! modifies one object. Latency is measured before, during and after a backup, which forces a host
//! to take a snapshot. Then all hosts are killed and restarted, and the time to the first reply is
//! compared with the time that it takes to read their files.

use std::error::Error;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const HOSTS: usize = 3;
/// Duration of each measurement without a snapshot.
const USUAL_SECONDS: &str = "10";
/// Duration of each measurement during the snapshot. It is repeated until the backup finishes.
const BUSY_SECONDS: &str = "3";
/// Time allowed for the hosts to finish writing the initial data.
const SETTLES: Duration = Duration::from_secs(15);

type Outcome<T> = Result<T, Box<dyn Error>>;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if !words.iter().any(|word| word == "--bench") {
        eprintln!("run this benchmark with: cargo bench -p cmsl --bench state");
        return ExitCode::SUCCESS;
    }
    let after = |name: &str, usual: &str| {
        let value = words.iter().skip_while(|word| *word != name).nth(1);
        value.cloned().unwrap_or(usual.to_owned())
    };
    match measure(&after("--objects", "1000000"), &after("--bytes", "1000")) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("error: {why}");
            ExitCode::FAILURE
        }
    }
}

fn measure(objects: &str, bytes: &str) -> Outcome<()> {
    let mut hosts = Hosts::build()?;
    hosts.start()?;
    hosts.main(&["fill", objects, bytes])?;
    std::thread::sleep(SETTLES);
    let touch = |hosts: &Hosts, seconds| hosts.main(&["touch", objects, seconds]);
    let mut usual = vec![touch(&hosts, USUAL_SECONDS)?];
    let mut backup = hosts.backup()?;
    let mut busy = Vec::new();
    while backup.try_wait()?.is_none() {
        busy.push(touch(&hosts, BUSY_SECONDS)?);
    }
    if !backup.wait()?.success() {
        return Err("the backup failed".into());
    }
    usual.push(touch(&hosts, USUAL_SECONDS)?);
    let (usual, busy) = (p99(&usual)?, p99(&busy)?);
    println!(
        "p99 latency is {usual} us normally and {busy} us during a snapshot: {:.1} times",
        busy as f64 / usual as f64
    );

    hosts.stop()?;
    let begun = Instant::now();
    let read = read_all(hosts.folder.path())?;
    let reading = begun.elapsed();
    let begun = Instant::now();
    hosts.start()?;
    hosts.main(&["size"])?;
    let starting = begun.elapsed();
    println!(
        "first reply {starting:.1?} after restarting all hosts; reading their {} MiB takes \
         {reading:.1?}: {:.1} times",
        read >> 20,
        starting.as_secs_f64() / reading.as_secs_f64()
    );
    Ok(())
}

/// Returns the 99th percentile of the latencies, in microseconds, that the test program's `touch`
/// command printed, one per line.
fn p99(printed: &[String]) -> Outcome<u64> {
    let lines = printed.iter().flat_map(|text| text.lines());
    let mut times: Vec<u64> = lines.map(str::parse).collect::<Result<_, _>>()?;
    times.sort_unstable();
    let place = times.len() * 99 / 100;
    times
        .get(place)
        .copied()
        .ok_or("no calls were measured".into())
}

/// Reads all files below `folder` and returns their total size in bytes.
fn read_all(folder: &Path) -> Outcome<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        bytes += if path.is_dir() {
            read_all(&path)?
        } else {
            fs::read(&path)?.len() as u64
        };
    }
    Ok(bytes)
}

/// The compiled program and its running hosts.
struct Hosts {
    program: PathBuf,
    addresses: Vec<String>,
    running: Vec<Child>,
    folder: TempDir,
}

impl Hosts {
    fn build() -> Outcome<Self> {
        let folder = tempfile::tempdir()?;
        let program = folder.path().join("store");
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/state/store.cmsl");
        let mut cmsl = Command::new(env!("CARGO_BIN_EXE_cmsl"));
        cmsl.arg("build").arg(source).arg("--release").arg("-o");
        if !cmsl.arg(&program).status()?.success() {
            return Err("the program does not compile".into());
        }
        let listeners: Result<Vec<_>, _> = (0..HOSTS)
            .map(|_| TcpListener::bind("127.0.0.1:0"))
            .collect();
        let addresses: Result<Vec<_>, _> = listeners?
            .iter()
            .map(|listener| listener.local_addr().map(|address| address.to_string()))
            .collect();
        Ok(Self {
            program,
            addresses: addresses?,
            running: Vec::new(),
            folder,
        })
    }

    fn start(&mut self) -> Outcome<()> {
        let named = self.addresses.iter().enumerate();
        let peers: Vec<String> = named
            .map(|(host, address)| format!("host{host}={address}"))
            .collect();
        let peers = peers.join(",");
        for (host, address) in self.addresses.iter().enumerate() {
            let name = format!("host{host}");
            let mut kernel = Command::new(&self.program);
            kernel.args(["kernel", "--name", &name, "--listen", address]);
            kernel.args(["--peers", &peers, "--data"]);
            kernel.arg(self.folder.path().join(&name));
            let kernel = kernel.stdout(Stdio::null()).stderr(Stdio::null());
            self.running.push(kernel.spawn()?);
        }
        Ok(())
    }

    fn stop(&mut self) -> Outcome<()> {
        for mut host in self.running.drain(..) {
            host.kill()?;
            host.wait()?;
        }
        Ok(())
    }

    /// Runs the program's `main` and returns its stdout.
    fn main(&self, arguments: &[&str]) -> Outcome<String> {
        let output = Command::new(&self.program)
            .args(arguments)
            .env("CMSL_CLUSTER", self.addresses.join(","))
            .env("CMSL_UNAVAILABLE_SECONDS", "300")
            .output()?;
        if output.status.success() {
            Ok(String::from_utf8(output.stdout)?)
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into())
        }
    }

    fn backup(&self) -> Outcome<Child> {
        let mut backup = Command::new(&self.program);
        backup.args(["kernel", "backup"]);
        backup.arg(self.folder.path().join("backup"));
        backup.args(["--cluster", &self.addresses.join(",")]);
        Ok(backup.stdout(Stdio::null()).spawn()?)
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        let _ = self.stop();
    }
}
