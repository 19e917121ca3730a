//! Benchmarks of replicated calls. Each measurement alternates with that of its baseline.

use std::path::Path;

use crate::cluster::{Called, Cluster, StorageMode};
use crate::etcd::{self, EtcdCluster};
use crate::load::Load;
use crate::options::Options;
use crate::raw;
use crate::report::{Report, Target, median};

const CLIENTS: usize = 64;
const FAIL_OVERS: usize = 10;

/// Compares the latency of a replicated in-memory call with a raw round trip.
pub fn latency(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let cluster = Cluster::start(StorageMode::Volatile(&folder.join("latency")))?;
    let (mut calls, mut trips) = (Vec::new(), Vec::new());
    for _ in 0..options.rounds {
        trips.push(raw::round_trip()?);
        let load = cluster.load(Called::Change, 1, options.load)?;
        calls.push(load.median_microseconds);
        report.line(&format!(
            "  replicated call {:.1} µs (99 %: {:.1}), raw round trip {:.1} µs",
            load.median_microseconds,
            load.slow_microseconds,
            trips.last().copied().unwrap_or(f64::NAN)
        ));
    }
    let ratio = median(&calls) / median(&trips);
    report.figure("replicated_over_rtt", ratio, Target::AtMost(4.0));
    Ok(())
}

/// Compares the latency of a replicated call with and without encryption. The client connects over
/// TCP, as if from another machine.
pub fn encryption(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let plain = Cluster::start_remote(&folder.join("plain"), false, false)?;
    let encrypted = Cluster::start_remote(&folder.join("encrypted"), true, false)?;
    let (mut without, mut with) = (Vec::new(), Vec::new());
    for _ in 0..options.rounds {
        for (cluster, times) in [(&plain, &mut without), (&encrypted, &mut with)] {
            let load = cluster.load(Called::Change, 1, options.load)?;
            times.push(load.median_microseconds);
        }
        report.line(&format!(
            "  replicated call {:.1} µs, encrypted {:.1} µs",
            without.last().copied().unwrap_or(f64::NAN),
            with.last().copied().unwrap_or(f64::NAN)
        ));
    }
    let ratio = median(&with) / median(&without);
    report.figure("encrypted_over_plain", ratio, Target::AtMost(1.2));
    Ok(())
}

/// Compares the throughput of durable replicated calls from many clients with etcd's puts.
pub fn durable(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let cluster = Cluster::start(StorageMode::Durable(&folder.join("cmsl")))?;
    let peer = match etcd::installed() {
        Some(program) => Some(EtcdCluster::start(&program, &folder.join("etcd"))?),
        None => {
            report.warn(
                "etcd is not installed (Debian: etcd-server): durable_over_etcd_64 is absent",
            );
            None
        }
    };
    let (mut calls, mut puts, mut shares) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..options.rounds {
        let before = cluster.committed_and_syncs()?;
        let load = cluster.load(Called::Change, CLIENTS, options.load)?;
        let after = cluster.committed_and_syncs()?;
        calls.push(load.calls_a_second);
        shares.push((after.0 - before.0) as f64 / (after.1 - before.1).max(1) as f64);
        report.line(&format!(
            "  durable replicated calls, {CLIENTS} clients: {:.0} per second, median {:.0} µs",
            load.calls_a_second, load.median_microseconds
        ));
        if let Some(peer) = &peer {
            let load = peer.load(CLIENTS, options.load)?;
            puts.push(load.calls_a_second);
            report.line(&format!(
                "  etcd puts, {CLIENTS} clients: {:.0} per second, median {:.0} µs",
                load.calls_a_second, load.median_microseconds
            ));
        }
    }
    if !puts.is_empty() {
        let ratio = median(&calls) / median(&puts);
        report.figure("durable_over_etcd_64", ratio, Target::AtLeast(1.0));
    }
    report.figure(
        "commands_per_fsync_64",
        median(&shares),
        Target::AtLeast(2.0),
    );
    Ok(())
}

/// Compares reads with durable writes on the same server: latency for one client, and throughput
/// for many.
pub fn reads(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let cluster = Cluster::start(StorageMode::Durable(&folder.join("reads")))?;
    for (clients, name) in [(1, "read_over_change"), (CLIENTS, "reads_over_changes_64")] {
        let (mut reads, mut changes) = (Vec::new(), Vec::new());
        for _ in 0..options.rounds {
            for (called, loads) in [(Called::Read, &mut reads), (Called::Change, &mut changes)] {
                loads.push(cluster.load(called, clients, options.load)?);
            }
            let (Some(read), Some(change)) = (reads.last(), changes.last()) else {
                continue;
            };
            report.line(&format!(
                "  {clients} client(s): {:.0} reads per second, median {:.1} µs; {:.0} durable \
                 changes, median {:.1} µs",
                read.calls_a_second,
                read.median_microseconds,
                change.calls_a_second,
                change.median_microseconds
            ));
        }
        let of = |loads: &[Load], what: fn(&Load) -> f64| {
            median(&loads.iter().map(what).collect::<Vec<_>>())
        };
        let (what, bar): (fn(&Load) -> f64, _) = if clients == 1 {
            (|load| load.median_microseconds, Target::AtMost(1.0))
        } else {
            (|load| load.calls_a_second, Target::AtLeast(1.0))
        };
        report.figure(name, of(&reads, what) / of(&changes, what), bar);
    }
    Ok(())
}

/// Measures the longest interruption after the leader's kernel is killed.
pub fn fail_over(folder: &Path, report: &mut Report) -> Result<(), String> {
    let mut cluster = Cluster::start(StorageMode::Durable(&folder.join("failover")))?;
    let mut worst: f64 = 0.0;
    for _ in 0..FAIL_OVERS {
        let seconds = cluster.fail_over()?.as_secs_f64();
        report.line(&format!(
            "  interruption after the leader was killed: {seconds:.3} s"
        ));
        worst = worst.max(seconds);
    }
    report.figure("failover_worst_s", worst, Target::AtMost(2.0));
    Ok(())
}
