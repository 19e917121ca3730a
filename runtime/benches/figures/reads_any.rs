//! Benchmarks `reads any` against `reads latest`, under `protocol executive`.
//!
//! Throughput cannot grow with the replicas while all hosts share two processors. The benchmark
//! therefore measures how evenly the work is spread, and what a read costs.

use std::net::SocketAddr;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use cmsl_runtime::client::Client;
use cmsl_runtime::identity::{Reads, Replication, ServerId};
use cmsl_runtime::transport::Carrier;
use cmsl_runtime::wire::Wire;

use crate::cluster::text;
use crate::delay::Delay;
use crate::hosts::Hosts;
use crate::options::Options;
use crate::report::Target::AtMost;
use crate::report::{Report, median};
use crate::service::{GET, SEARCH};

/// Number of concurrent clients in the measurements of processor time.
const CLIENTS: usize = 4;

/// The name and the upper limit of each result.
const FIGURES: [(&str, f64); 5] = [
    ("any_busiest_of_three", 0.4),
    ("any_busiest_of_five", 0.25),
    ("any_processor_time", 1.1),
    ("any_traffic_between_hosts", 1.1),
    ("any_latency", 0.6),
];

pub fn measure(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let mut rounds = Vec::new();
    for _ in 0..options.rounds {
        let (three, _) = work_in_new_cluster(folder, 3, Reads::Any, SEARCH, options.load)?;
        let (five, _) = work_in_new_cluster(folder, 5, Reads::Any, SEARCH, options.load)?;
        let (_, any_time) = work_in_new_cluster(folder, 3, Reads::Any, GET, options.load)?;
        let (_, latest_time) = work_in_new_cluster(folder, 3, Reads::Latest, GET, options.load)?;
        let (any, any_traffic) = distant(folder, Reads::Any, options.load)?;
        let (latest, latest_traffic) = distant(folder, Reads::Latest, options.load)?;
        report.line(&format!(
            "reads any and latest: {any_time:.1} and {latest_time:.1} µs of processor time, \
             {any:.1} and {latest:.1} ms with delay, {any_traffic:.2} and {latest_traffic:.2} \
             times the idle traffic"
        ));
        let (time, latency) = (any_time / latest_time, any / latest);
        rounds.push([three, five, time, any_traffic, latency]);
    }
    for (index, (name, limit)) in FIGURES.into_iter().enumerate() {
        let values: Vec<f64> = rounds.iter().map(|round| round[index]).collect();
        report.figure(name, median(&values), AtMost(limit));
    }
    Ok(())
}

fn work_in_new_cluster(
    folder: &Path,
    replicas: u32,
    reads: Reads,
    method: u64,
    time: Duration,
) -> Result<(f64, f64), String> {
    let mut hosts = Hosts::start(folder, replicas, Carrier::Tcp)?;
    let server = hosts.create_with(Replication::Executive, reads, replicas)?;
    work(&hosts, (server, method), time)
}

/// Returns the busiest host's share of the hosts' processor time, and their total processor time for
/// one call, in microseconds.
pub fn work(hosts: &Hosts, call: (ServerId, u64), time: Duration) -> Result<(f64, f64), String> {
    let before = hosts.processor_seconds()?;
    let addresses = hosts.addresses();
    let count = thread::scope(|scope| {
        let start = || scope.spawn(|| latencies(addresses, call, time));
        let clients = [(); CLIENTS].map(|()| start());
        let latencies = clients.map(|it| it.join().map_err(|_| "a client panicked".to_owned()));
        let counts = latencies.into_iter().map(|it| Ok(it??.len()));
        counts.sum::<Result<usize, String>>()
    })?;
    let used = hosts.processor_seconds()?.into_iter().zip(before);
    let used: Vec<f64> = used.map(|(after, before)| after - before).collect();
    let (total, most) = (
        used.iter().sum::<f64>(),
        used.iter().copied().fold(0.0, f64::max),
    );
    Ok((most / total, total * 1e6 / count as f64))
}

/// Returns the median latency of a read on delayed links, in milliseconds, and the traffic between
/// the hosts as a multiple of their traffic without calls.
fn distant(folder: &Path, reads: Reads, time: Duration) -> Result<(f64, f64), String> {
    let delay = Delay::default();
    let mut hosts = Hosts::start_behind(folder, 3, Carrier::Tcp, Some(&delay))?;
    let server = hosts.create_with(Replication::Executive, reads, 3)?;
    let start = delay.bytes_between_hosts();
    let latencies = latencies(hosts.addresses(), (server, GET), time)?;
    let loaded = delay.bytes_between_hosts();
    thread::sleep(time);
    let idle = delay.bytes_between_hosts() - loaded;
    Ok((median(&latencies), (loaded - start) as f64 / idle as f64))
}

/// Makes one call after another, and returns their latencies in milliseconds.
pub fn latencies(
    addresses: &[SocketAddr],
    (server, method): (ServerId, u64),
    time: Duration,
) -> Result<Vec<f64>, String> {
    let end = Instant::now() + time;
    let mut client = Client::connect(addresses).map_err(text)?;
    let (arguments, mut latencies) = ((0_u64, vec![7_u8]).to_bytes(), Vec::new());
    while Instant::now() < end {
        let start = Instant::now();
        let ticket = client.invoke(server, method, &arguments).map_err(text)?;
        client.reply(ticket).map_err(text)?;
        client.forget(ticket);
        latencies.push(start.elapsed().as_secs_f64() * 1e3);
    }
    Ok(latencies)
}
