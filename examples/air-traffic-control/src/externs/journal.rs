//! A sensor's journal: a file on its host that records which reports were sent to the database and
//! acknowledged. The audit reads it at the end of the run. It is unrelated to the runtime's journal
//! of a method. A sensor that replaces a dead one has the next *generation* and starts its own
//! file.
//!
//! Each line is appended with one unbuffered write, so the journal is complete even if the process
//! is killed. The lines are `sensor NUMBER AFTER`, `sent FIRST LAST DIGEST TIME`, `resent FIRST
//! LAST TIME`, `acknowledged LAST TIME` and `ended TIME`. `FIRST` and `LAST` are the sequence
//! numbers of a batch of reports, and `DIGEST` is the batch's hash. `AFTER` is the last report
//! acknowledged to an earlier generation. Times are in microseconds since 1970.

use super::source::now_microseconds;
use crate::data::Tally;
use cmsl_runtime::Outside;
use cmsl_runtime::outside::FileWriter;
use std::collections::VecDeque;
use std::io::Write;
use std::path::{Path, PathBuf};

/// Number of batch latencies kept for the percentiles.
const WAITS_KEPT: usize = 100;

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
        .write(path_of(folder, sensor, generation), text)
        .map_err(|why| format!("cannot write a journal to `{folder}`: {why}"))
}

/// An open journal.
pub struct Journal {
    file: FileWriter,
    outside: Outside,
    tally: Tally,
    /// Time when the last batch was sent, in microseconds.
    left: i64,
    /// Latencies of the most recent batches, in microseconds.
    waits: VecDeque<i64>,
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
        let failed = |why| format!("cannot write the journal `{}`: {why}", path.display());
        outside.create_folder(folder).map_err(failed)?;
        let file = outside.append(&path).map_err(failed)?;
        let outside = outside.clone();
        let tally = Tally {
            acknowledged: after,
            ..Tally::default()
        };
        let mut journal = Self {
            file,
            outside,
            tally,
            left: 0,
            waits: VecDeque::new(),
        };
        journal.line(&format!("sensor {sensor} {after}"))?;
        Ok(journal)
    }

    /// Records that a batch is sent for the first time.
    pub fn sent(&mut self, first: i64, last: i64, digest: i64) -> Result<(), String> {
        (self.tally.sent, self.left) = (last, now_microseconds(&self.outside));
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
        self.line(&format!("acknowledged {last} {now}"))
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
        self.line(&format!("ended {now}"))
    }

    fn line(&mut self, line: &str) -> Result<(), String> {
        self.file
            .write_all(format!("{line}\n").as_bytes())
            .map_err(|why| format!("cannot write the journal: {why}"))
    }
}
