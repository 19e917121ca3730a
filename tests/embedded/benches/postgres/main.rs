//! Compares the calls of a Rust service with the same operations in PostgreSQL.
//!
//! ```text
//! cargo bench -p embedded --bench postgres -- [--rounds N] [--seconds S] [WORKLOAD…]
//! ```
//!
//! A workload is named `OPERATION_SERVERS_TASKS`, such as `write_16_64`. The two systems take turns.
//! The load moves to the next instance of the service in each round, because calls are cheaper in the
//! process of their server's leader.

mod accounts;
mod peer;
mod service;
mod workload;

use peer::Postgres;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;
use workload::{Measured, Workload};

cmsl_runtime::include!("tally");

type Fallible<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The default workloads, each with the goal for its throughput relative to PostgreSQL's.
const WORKLOADS: [(&str, Option<f64>); 11] = [
    ("write_1_1", None),
    ("write_1_64", Some(3.0)),
    ("write_1_1024", Some(5.0)),
    ("read_1_64", Some(1.2)),
    ("write_16_64", Some(1.5)),
    ("write_1000_64", Some(1.0)),
    ("write_1_10240", None),
    ("keyed_1_64", None),
    ("transfer_1_64", Some(2.0)),
    ("keyed_16_64", None),
    ("transfer_16_64", Some(0.4)),
];
/// PostgreSQL gets a connection for each task, up to this number. With more, it becomes slower.
const CONNECTIONS_MAX: usize = 64;
/// Time after a run of the service in which its idle replicas stop their heartbeats.
const PAUSE: Duration = Duration::from_secs(2);

fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let words = Vec::from_iter(arguments.iter().map(String::as_str));
    let outcome = match words[..] {
        ["service", name, address, peers, data] => service::main(name, address, peers, data),
        _ if words.contains(&"--bench") => compare(&words),
        _ => Ok(()),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("error: {why}");
            ExitCode::FAILURE
        }
    }
}

fn compare(words: &[&str]) -> Fallible<()> {
    let (mut rounds, mut seconds, mut names) = (6, 5, Vec::new());
    let mut words = words.iter().copied();
    while let Some(word) = words.next() {
        let mut number = || {
            let number = words.next().and_then(|it| it.parse().ok());
            (number.filter(|it| *it > 0)).ok_or(format!("{word} needs a positive number"))
        };
        match word {
            "--bench" => {}
            "--rounds" => rounds = number()?,
            "--seconds" => seconds = number()?,
            name => names.push(name),
        }
    }
    if names.is_empty() {
        names.extend(WORKLOADS.map(|(name, _)| name));
    }
    let workloads = names.iter().map(|name| Workload::parse(name));
    let workloads = workloads.collect::<Result<Vec<_>, _>>()?;
    let duration = Duration::from_secs(seconds as u64);

    // Unlike /tmp, this folder is on a disk on all common systems.
    let folder = tempfile::tempdir_in("/var/tmp")?;
    let readable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&folder, readable)?;
    let postgres = Postgres::start(&folder.path().join("postgres"))?;
    println!("PostgreSQL {}", postgres.version()?);
    for (name, workload) in names.into_iter().zip(workloads) {
        let mut instances = Instance::start_all(&folder.path().join(name))?;
        let mut results = Vec::new();
        for round in 0..rounds {
            let ours = instances[round % 3].measure(workload, duration)?;
            std::thread::sleep(PAUSE);
            let connections = workload.tasks.min(CONNECTIONS_MAX);
            let theirs = postgres.measure(workload.operation, connections, duration)?;
            results.push((ours, theirs));
        }
        let memory = instances.iter().filter_map(Instance::peak_mib).max();
        report(name, &results, memory.unwrap_or_default());
    }
    Ok(())
}

fn report(name: &str, results: &[(Measured, Measured)], peak_mib: u64) {
    let spread = |of: fn(&(Measured, Measured)) -> f64| Spread::of(results.iter().map(of));
    let ratio = spread(|(ours, theirs)| ours.calls_per_second / theirs.calls_per_second);
    let goal = WORKLOADS
        .iter()
        .find_map(|it| it.1.filter(|_| it.0 == name));
    let verdict = goal.map_or(String::new(), |goal| match ratio.median >= goal {
        true => format!("; the goal of {goal} holds"),
        false => format!("; the goal of {goal} is MISSED"),
    });
    println!("{name}: {ratio:.2} times PostgreSQL{verdict}");
    println!(
        "  CMSL        {:.0} calls/s, p99 {:.1} ms, at most {peak_mib} MiB in a process",
        spread(|it| it.0.calls_per_second),
        spread(|it| it.0.p99),
    );
    println!(
        "  PostgreSQL  {:.0} calls/s, p99 {:.1} ms",
        spread(|it| it.1.calls_per_second),
        spread(|it| it.1.p99),
    );
}

/// The median and the range of the rounds.
struct Spread {
    median: f64,
    min: f64,
    max: f64,
}

impl Spread {
    fn of(values: impl Iterator<Item = f64>) -> Self {
        let mut values = Vec::from_iter(values);
        values.sort_by(f64::total_cmp);
        let last = values.len() - 1;
        Self {
            median: values[last / 2].midpoint(values[last.div_ceil(2)]),
            min: values[0],
            max: values[last],
        }
    }
}

impl std::fmt::Display for Spread {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (Self { median, min, max }, digits) = (self, f.precision().unwrap_or(0));
        write!(f, "{median:.digits$} ({min:.digits$} to {max:.digits$})")
    }
}

/// A process of the service.
struct Instance(Child);

impl Instance {
    fn start_all(folder: &Path) -> Fallible<Vec<Self>> {
        let addresses = cmsl_harness::free_addresses(3);
        let peers = cmsl_harness::peer_list(&addresses);
        let start = |(number, address): (usize, &std::net::SocketAddr)| {
            let name = cmsl_harness::Hosts::name(number);
            let mut command = Command::new(std::env::current_exe()?);
            command.args(["service", &name, &address.to_string(), &peers]);
            command.arg(folder.join(name));
            Ok(Self(
                command
                    .stdin(Stdio::piped())
                    .stdout(Stdio::piped())
                    .spawn()?,
            ))
        };
        addresses.iter().enumerate().map(start).collect()
    }

    fn measure(&mut self, workload: Workload, duration: Duration) -> Fallible<Measured> {
        let pipes = self.0.stdin.as_mut().zip(self.0.stdout.as_mut());
        let (input, output) = pipes.ok_or("the service has no pipes")?;
        writeln!(input, "{}", serde_json::to_string(&(workload, duration))?)?;
        let mut line = String::new();
        match BufReader::new(output).read_line(&mut line)? {
            0 => Err("the service has ended".into()),
            _ => Ok(serde_json::from_str(&line)?),
        }
    }

    /// Returns the highest resident memory of the process so far.
    fn peak_mib(&self) -> Option<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0.id())).ok()?;
        let line = status.lines().find_map(|it| it.strip_prefix("VmHWM:"))?;
        Some(line.split_whitespace().next()?.parse::<u64>().ok()? >> 10)
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}
