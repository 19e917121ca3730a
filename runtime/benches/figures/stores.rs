//! Measures the time until simultaneous writes by many replicas on one host are durable. In each
//! *round*, every replica appends one record, and the round ends when all records are durable.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use cmsl_runtime::storage::disk::RealDisk;
use cmsl_runtime::storage::{Completed, GroupCommit, Log, Owner, StoreId};

use crate::options::Options;
use crate::raw::sync_rate;
use crate::report::{Report, Target, median};

/// Size of the record that each replica writes per round.
const RECORD_BYTES: usize = 300;
const ROUNDS: u64 = 200;
const WAIT: Duration = Duration::from_secs(60);

/// Measures rounds of writes for several replica counts, with the host's shared log and with a sync
/// per log. Results are relative to the cost of one sync, measured just before.
pub fn measure(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    for (replicas, name, at_most) in [
        (1, "round_of_1_log_in_syncs", 2.0),
        (8, "round_of_8_logs_in_syncs", 3.0),
        (100, "round_of_100_logs_in_syncs", 8.0),
    ] {
        let (mut shared, mut own, mut ratios) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..options.rounds {
            let sync = 1e3 / sync_rate(folder)?;
            let took = round(folder, replicas, true)?;
            shared.push(took);
            ratios.push(took / sync);
            own.push(round(folder, replicas, false)?);
        }
        report.line(&format!(
            "{replicas} logs, a record of {RECORD_BYTES} bytes to each: {:.2} ms until all are durable, {:.2} ms \
             without a shared log",
            median(&shared),
            median(&own)
        ));
        report.figure(name, median(&ratios), Target::AtMost(at_most));
    }
    Ok(())
}

/// Returns the mean time of a round, in milliseconds.
fn round(folder: &Path, replicas: u64, is_shared: bool) -> Result<f64, String> {
    let folder = tempfile::tempdir_in(folder).map_err(|error| error.to_string())?;
    let open = |replica: u64| {
        let folder = folder.path().join(replica.to_string());
        std::fs::create_dir(&folder).map_err(|error| error.to_string())?;
        let owner = Owner {
            cluster: 1,
            replica: u128::from(replica),
        };
        let opened = Log::open(Box::new(RealDisk::new(folder)), owner);
        opened.map_err(|error| error.to_string())
    };
    let (done, rounds) = channel();
    let commit = GroupCommit::start(move |completed| {
        let _ = done.send(completed);
    });
    let commit = commit.map_err(|error| error.to_string())?;
    if is_shared {
        commit.share(Box::new(open(replicas)?.0));
    }
    let stores: Result<Vec<StoreId>, String> = (0..replicas)
        .map(|replica| Ok(commit.add(u128::from(replica), Box::new(open(replica)?.0))))
        .collect();
    let (stores, record) = (stores?, Arc::from(vec![7; RECORD_BYTES]));
    let start = Instant::now();
    for write_sequence in 1..=ROUNDS {
        for store in &stores {
            commit.append(*store, write_sequence, vec![Arc::clone(&record)]);
        }
        wait(&rounds, stores.len())?;
    }
    Ok(start.elapsed().as_secs_f64() * 1e3 / ROUNDS as f64)
}

/// Waits until `count` stores have reported their record as durable.
fn wait(rounds: &Receiver<Completed>, mut count: usize) -> Result<(), String> {
    while count > 0 {
        let completed = rounds.recv_timeout(WAIT);
        let completed = completed.map_err(|error| error.to_string())?;
        if let Some((_, error)) = completed.failed.first() {
            return Err(error.to_string());
        }
        count = count.saturating_sub(completed.durable.len());
    }
    Ok(())
}
