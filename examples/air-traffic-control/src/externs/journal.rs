//! A sensor's journal: a file on its host that records which reports were sent to the database and
//! acknowledged. The audit reads it at the end of the run. It is unrelated to the runtime's journal
//! of a method. A sensor that replaces a dead one has the next *generation* and starts its own
//! file.
//!
//! Each line is appended with one unbuffered write, so the journal is complete even if the process
//! is killed. The `entries` module lists the lines. The audit needs only the totals of acknowledged
//! batches, so a file that has reached its size limit is atomically replaced with a summary.

use super::entries::DIGEST_MODULUS;
use super::scratch::remove_abandoned;
use super::source::now_microseconds;
use crate::data::Tally;
use cmsl_runtime::Outside;
use cmsl_runtime::outside::FileWriter;
use std::collections::VecDeque;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Number of batch latencies kept for the percentiles.
const WAITS_KEPT: usize = 100;

/// Size at which a journal is summarised. A live feed fills this in about five minutes.
const BYTES_MAX: usize = 256 << 10;

/// Number of generations of a sensor whose journals are kept. Must equal the program's
/// `generations_kept`.
const GENERATIONS_KEPT: i32 = 8;

fn path_of(folder: &str, sensor: i32, generation: i32) -> PathBuf {
    Path::new(folder).join(format!("sensor-{sensor}-{generation}.journal"))
}

/// Returns the contents of a journal on this machine, or an empty string if there is none.
pub fn journal_text(outside: &mut Outside, folder: &str, sensor: i32, generation: i32) -> String {
    let text = outside.read_text(path_of(folder, sensor, generation));
    text.unwrap_or_default()
}

/// Stores a local copy of a journal from another machine.
pub fn keep_journal(
    outside: &mut Outside,
    folder: &str,
    sensor: i32,
    generation: i32,
    text: &str,
) -> Result<(), String> {
    outside
        .create_folder(folder)
        .and_then(|()| outside.write(path_of(folder, sensor, generation), text))
        .map_err(|why| format!("cannot write a journal to `{folder}`: {why}"))
}

/// Removes the journals that are too old to be kept beside this generation of the sensor.
fn remove_old_generations(outside: &Outside, folder: &str, sensor: i32, generation: i32) {
    let prefix = format!("sensor-{sensor}-");
    for name in outside.list(folder).unwrap_or_default() {
        let number = name
            .strip_prefix(&prefix)
            .and_then(|rest| rest.strip_suffix(".journal")?.parse::<i32>().ok());
        if number.is_some_and(|number| number <= generation - GENERATIONS_KEPT) {
            // If this fails, the next generation tries again.
            let _ = outside.remove(Path::new(folder).join(name));
        }
    }
}

/// Atomically creates or replaces a file, and opens it for appending.
fn replace(outside: &Outside, path: &Path, text: &str) -> io::Result<FileWriter> {
    if let Some(folder) = path.parent() {
        outside.create_folder(folder)?;
    }
    let beside = path.with_extension("new");
    outside.write(&beside, text)?;
    outside.rename(&beside, path)?;
    outside.append(path)
}

fn failure(path: &Path, why: &io::Error) -> String {
    format!("cannot write the journal `{}`: {why}", path.display())
}

/// An open journal.
pub struct Journal {
    path: PathBuf,
    /// The first line of the file.
    head: String,
    file: FileWriter,
    file_bytes: usize,
    outside: Outside,
    tally: Tally,
    /// Time when the last batch was sent, in microseconds.
    left: i64,
    /// Latencies of the most recent batches, in microseconds.
    waits: VecDeque<i64>,
    /// Latency of the slowest batch so far, in microseconds.
    longest_wait: i64,
    /// Digest of all reports sent so far.
    digest: i64,
}

impl Journal {
    /// Starts the journal for the given generation of a sensor. Reports up to `after` were
    /// acknowledged to an earlier generation and count as acknowledged.
    pub fn new(
        outside: &mut Outside,
        folder: &str,
        sensor: i32,
        generation: i32,
        after: i64,
    ) -> Result<Self, String> {
        let path = path_of(folder, sensor, generation);
        let head = format!("sensor {sensor} {after}");
        let text = format!("{head}\nstarted {}\n", now_microseconds(outside));
        let file = replace(outside, &path, &text).map_err(|why| failure(&path, &why))?;
        remove_old_generations(outside, folder, sensor, generation);
        remove_abandoned(outside, folder);
        Ok(Self {
            path,
            head,
            file,
            file_bytes: text.len(),
            outside: outside.clone(),
            tally: Tally {
                acknowledged: after,
                ..Tally::default()
            },
            left: 0,
            waits: VecDeque::new(),
            longest_wait: 0,
            digest: 0,
        })
    }

    /// Records that a batch is sent for the first time.
    pub fn sent(&mut self, first: i64, last: i64, digest: i64) -> Result<(), String> {
        (self.tally.sent, self.left) = (last, now_microseconds(&self.outside));
        self.digest = (self.digest + digest).rem_euclid(DIGEST_MODULUS);
        self.line(&format!("sent {first} {last} {digest} {}", self.left))
    }

    /// Records that a batch is resent.
    pub fn resent(&mut self, first: i64, last: i64) -> Result<(), String> {
        let now = now_microseconds(&self.outside);
        self.tally.resent += last - first + 1;
        self.line(&format!("resent {first} {last} {now}"))
    }

    /// Records that all reports up to `last` are acknowledged.
    pub fn acknowledged(&mut self, last: i64) -> Result<(), String> {
        let now = now_microseconds(&self.outside);
        self.tally.acknowledged = last;
        self.waits.truncate(WAITS_KEPT - 1);
        self.waits.push_front(now - self.left);
        self.longest_wait = self.longest_wait.max(now - self.left);
        self.line(&format!("acknowledged {last} {now}"))?;
        if self.file_bytes >= BYTES_MAX {
            self.summarise(now)?;
        }
        Ok(())
    }

    /// Returns the sensor's counters and the latencies of its recent batches.
    pub fn counts(&self) -> Tally {
        let mut waits = Vec::from(self.waits.clone());
        waits.sort_unstable();
        let at = |percent: usize| {
            waits
                .get(waits.len().saturating_sub(1) * percent / 100)
                .copied()
                .unwrap_or(0)
        };
        Tally {
            p50: at(50),
            p99: at(99),
            longest: at(100),
            ..self.tally
        }
    }

    /// Records that the sensor has finished.
    pub fn ended(&mut self) -> Result<(), String> {
        let now = now_microseconds(&self.outside);
        // The journal of a feed that was silent for long may have been removed as abandoned.
        if !self.outside.exists(&self.path) && self.tally.sent <= self.tally.acknowledged {
            self.summarise(now)?;
        }
        self.line(&format!("ended {now}"))
    }

    /// Replaces the file with a summary. Every batch must have been acknowledged.
    fn summarise(&mut self, now: i64) -> Result<(), String> {
        let text = format!(
            "{}\nstarted {now}\nsummary {} {} {} {now}\n",
            self.head, self.tally.acknowledged, self.digest, self.longest_wait
        );
        self.file =
            replace(&self.outside, &self.path, &text).map_err(|why| failure(&self.path, &why))?;
        self.file_bytes = text.len();
        Ok(())
    }

    fn line(&mut self, line: &str) -> Result<(), String> {
        self.file_bytes += line.len() + 1;
        self.file
            .write_all(format!("{line}\n").as_bytes())
            .map_err(|why| failure(&self.path, &why))
    }
}
