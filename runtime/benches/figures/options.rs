//! Command-line options.

use std::path::PathBuf;
use std::time::Duration;

pub struct Options {
    /// Print one JSON object on stdout at the end.
    pub json: bool,
    /// The benchmarks to run. Empty means all.
    only: Vec<String>,
    /// Number of times each measurement is repeated.
    pub rounds: usize,
    /// Duration of one measurement under load.
    pub load: Duration,
    /// The parent of the data folders. It must be on a disk-backed file system.
    pub data: Option<PathBuf>,
}

const PARTS: [&str; 20] = [
    "raw",
    "stores",
    "latency",
    "encryption",
    "durable",
    "omnipaxos",
    "tail",
    "curves",
    "creation",
    "servers",
    "hosts",
    "reads",
    "reads-any",
    "register",
    "timed",
    "failover",
    "logical",
    "byzantine",
    "backoff",
    "blobs",
];

impl Options {
    pub fn parse(words: &[&str]) -> Result<Self, String> {
        let mut options = Self {
            json: false,
            only: Vec::new(),
            rounds: 5,
            load: Duration::from_secs(3),
            data: None,
        };
        let mut words = words.iter();
        while let Some(&word) = words.next() {
            let mut value = || words.next().ok_or(format!("{word} needs a value"));
            match word {
                // Cargo adds this flag.
                "--bench" => {}
                "--json" => options.json = true,
                "--rounds" => options.rounds = number(word, value()?)?.max(1),
                "--seconds" => options.load = Duration::from_secs(number(word, value()?)? as u64),
                "--data" => options.data = Some(PathBuf::from(value()?)),
                "--only" => {
                    options.only = value()?.split(',').map(str::to_owned).collect();
                    if let Some(part) = options.only.iter().find(|p| !PARTS.contains(&p.as_str())) {
                        return Err(format!(
                            "--only {part}: the benchmarks are {}",
                            PARTS.join(",")
                        ));
                    }
                }
                _ => return Err(format!("unknown option {word}")),
            }
        }
        Ok(options)
    }

    /// Whether the benchmark with this name is selected.
    pub fn wants(&self, part: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|wanted| wanted == part)
    }
}

fn number(option: &str, value: &str) -> Result<usize, String> {
    value
        .parse()
        .map_err(|_| format!("{option} {value}: not a number"))
}
