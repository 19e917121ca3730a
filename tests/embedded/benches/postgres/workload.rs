//! The workloads, and the result of one run.

use serde::{Deserialize, Serialize};

/// Number of entries, in the table and in all servers of a workload together.
pub const ENTRIES: usize = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Adds 1 to a random entry, and returns the sum.
    Write,
    /// The same, through another server.
    Nested,
    /// Returns a random entry.
    Read,
    /// Like `Write`, where the entries are keys, and the servers are the partitions of a keyed server.
    Keyed,
    /// Moves 1 from a random key to another, in an atomic function.
    Transfer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workload {
    pub operation: Operation,
    pub servers: usize,
    /// Number of tasks, each of which makes one call at a time.
    pub tasks: usize,
}

impl Workload {
    /// Parses a name such as `write_16_64`.
    pub fn parse(name: &str) -> Result<Self, String> {
        let parsed = || {
            let [operation, servers, tasks] = Vec::from_iter(name.split('_')).try_into().ok()?;
            let operation = match operation {
                "write" => Operation::Write,
                "nested" => Operation::Nested,
                "read" => Operation::Read,
                "keyed" => Operation::Keyed,
                "transfer" => Operation::Transfer,
                _ => return None,
            };
            let count = |text: &str| text.parse().ok().filter(|it| (1..=ENTRIES).contains(it));
            Some(Self {
                operation,
                servers: count(servers)?,
                tasks: count(tasks)?,
            })
        };
        parsed().ok_or_else(|| {
            format!("{name}: a workload is OPERATION_SERVERS_TASKS, with the operation write, nested, read, keyed or transfer")
        })
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Measured {
    pub calls_per_second: f64,
    /// The 99th percentile of the latency, in milliseconds.
    pub p99: f64,
}

impl Measured {
    pub fn new(calls_per_second: f64, mut microseconds: Vec<u32>) -> Self {
        microseconds.sort_unstable();
        let p99 = microseconds.get(microseconds.len() * 99 / 100);
        Self {
            calls_per_second,
            p99: p99.map_or(f64::NAN, |it| f64::from(*it) / 1e3),
        }
    }
}
