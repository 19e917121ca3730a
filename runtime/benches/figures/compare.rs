//! Benchmarks of replicated calls. Each measurement alternates with that of its baseline.

use std::path::Path;
use std::time::Duration;

use crate::cluster::{Called, Cluster, StorageMode};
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
    report.ratio("replicated_over_rtt", &calls, &trips, Target::AtMost(2.0));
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
    let rounds = cluster.nested_over_direct_reads(options.rounds, options.load)?;
    report.spread("nested_read_over_read", &rounds, None);
    Ok(())
}

/// Measures the longest interruption after the leader's kernel is killed.
pub fn fail_over(folder: &Path, report: &mut Report) -> Result<(), String> {
    let mut cluster = Cluster::start(StorageMode::Durable(&folder.join("failover")))?;
    let worst = worst_fail_over(&mut cluster, Duration::ZERO, report)?;
    report.figure("failover_worst_s", worst, Target::AtMost(0.26));
    Ok(())
}

/// Kills the leader's kernel repeatedly, with a pause before each time. Returns the longest
/// interruption in seconds.
pub fn worst_fail_over(
    cluster: &mut Cluster,
    pause: Duration,
    report: &Report,
) -> Result<f64, String> {
    let mut worst: f64 = 0.0;
    for _ in 0..FAIL_OVERS {
        std::thread::sleep(pause);
        let seconds = cluster.fail_over()?.as_secs_f64();
        report.line(&format!(
            "  interruption after the leader was killed: {seconds:.3} s"
        ));
        worst = worst.max(seconds);
    }
    Ok(worst)
}
