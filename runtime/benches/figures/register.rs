//! Benchmarks `protocol register` against `protocol executive`, each with three replicas in memory.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use cmsl_runtime::client::Client;
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_runtime::transport::Carrier;
use cmsl_runtime::wire::Wire;

use crate::cluster::text;
use crate::delay::{DELAY, Delay};
use crate::hosts::Hosts;
use crate::options::Options;
use crate::reads_any::{latencies, work};
use crate::report::Target::AtMost;
use crate::report::{Report, median};
use crate::service::{GET, SET};

/// The name and the upper limit of each ratio to `executive`, and the unit of the measurement.
const RATIOS: [(&str, f64, &str); 5] = [
    ("register_read_latency", 0.6, "ms"),
    ("register_write_latency", 1.1, "ms"),
    ("register_pause", 0.1, "ms"),
    ("register_read_processor_time", 1.25, "µs"),
    ("register_write_processor_time", 2.0, "µs"),
];

pub fn measure(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let (mut rounds, mut slow_reads) = (Vec::new(), Vec::new());
    for _ in 0..options.rounds {
        let register = round(folder, Replication::Register, options.load)?;
        rounds.push((
            register,
            round(folder, Replication::Executive, options.load)?,
        ));
        slow_reads.push(reads_beside_writes(folder, options.load)?);
    }
    for (index, (name, limit, unit)) in RATIOS.into_iter().enumerate() {
        let of = |value: fn(f64, f64) -> f64| {
            median(&Vec::from_iter(
                rounds
                    .iter()
                    .map(|(own, peer)| value(own[index], peer[index])),
            ))
        };
        let (own, peer) = (of(|own, _| own), of(|_, peer| peer));
        report.line(&format!(
            "{name}: {own:.1} {unit}, and {peer:.1} {unit} under executive"
        ));
        report.figure(name, of(|own, peer| own / peer), AtMost(limit));
    }
    report.figure(
        "register_slow_reads_percent",
        median(&slow_reads),
        AtMost(1.0),
    );
    Ok(())
}

/// Returns the measurements for [`RATIOS`].
fn round(folder: &Path, protocol: Replication, time: Duration) -> Result<[f64; 5], String> {
    let (read, write, pause) = {
        let (mut hosts, server) = distant(folder, protocol)?;
        let latency =
            |method| latencies(hosts.addresses(), (server, method), time).map(|it| median(&it));
        (latency(GET)?, latency(SET)?, pause(&mut hosts, server)?)
    };
    let mut hosts = Hosts::start(folder, 3, Carrier::Tcp)?;
    let server = hosts.create(protocol, 3)?;
    let processor_time = |method| work(&hosts, (server, method), time).map(|(_, it)| it);
    Ok([
        read,
        write,
        pause,
        processor_time(GET)?,
        processor_time(SET)?,
    ])
}

fn distant(folder: &Path, protocol: Replication) -> Result<(Hosts, ServerId), String> {
    let mut hosts = Hosts::start_behind(folder, 3, Carrier::Tcp, Some(&Delay::default()))?;
    let server = hosts.create(protocol, 3)?;
    Ok((hosts, server))
}

fn write(client: &mut Client, server: ServerId) -> Result<(), String> {
    let ticket = client.invoke(server, SET, &(0_u64, vec![7_u8]).to_bytes());
    ticket
        .and_then(|ticket| client.reply(ticket))
        .map(drop)
        .map_err(text)
}

/// Suspends the leader or a member, and returns the longest of the next writes, in milliseconds.
fn pause(hosts: &mut Hosts, server: ServerId) -> Result<f64, String> {
    let mut client = Client::connect(hosts.addresses()).map_err(text)?;
    (0..10).try_for_each(|_| write(&mut client, server))?;
    hosts.suspend(server)?;
    (0..20).try_fold(0.0, |longest: f64, _| {
        let start = Instant::now();
        write(&mut client, server).map(|()| longest.max(start.elapsed().as_secs_f64() * 1e3))
    })
}

/// Returns the percentage of reads that take two round trips, while another client writes their cell
/// ten times per second.
fn reads_beside_writes(folder: &Path, time: Duration) -> Result<f64, String> {
    let (hosts, server) = distant(folder, Replication::Register)?;
    let mut writer = Client::connect(hosts.addresses()).map_err(text)?;
    let (addresses, time) = (hosts.addresses(), time * 3);
    let reads = thread::scope(|scope| {
        let reader = scope.spawn(|| latencies(addresses, (server, GET), time));
        while !reader.is_finished() {
            let next = Instant::now() + Duration::from_millis(100);
            write(&mut writer, server)?;
            thread::sleep(next.saturating_duration_since(Instant::now()));
        }
        reader
            .join()
            .map_err(|_| "the reader panicked".to_owned())?
    })?;
    // The first read also finds the members.
    let slow = reads
        .iter()
        .skip(1)
        .filter(|it| **it >= 4e3 * DELAY.as_secs_f64());
    Ok(100.0 * slow.count() as f64 / reads.len() as f64)
}
