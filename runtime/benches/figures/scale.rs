//! The cost of many servers and of many hosts.

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use cmsl_runtime::client::{Client, Model, ServerSpec};
use cmsl_runtime::identity::Replication;
use cmsl_runtime::transport::Carrier;

use crate::cluster::{Called, Cluster, StorageMode, text};
use crate::compare::worst_fail_over;
use crate::hosts::Hosts;
use crate::logical::calls::SINGLE;
use crate::options::Options;
use crate::process::{Running, idle_load};
use crate::report::{Report, Target, median};
use crate::service;

const IDLE_SERVERS: usize = 3000;
/// The numbers of idle servers, and of hosts, for which the curves have a point.
const CURVE_SERVERS: [usize; 5] = [0, 100, 500, 1000, IDLE_SERVERS];
const CURVE_HOSTS: [u32; 5] = [3, 5, 9, 15, 25];
/// Number of creations that are timed in each round.
const CREATIONS: usize = 20;
/// Time that servers get to become idle.
const SETTLE: Duration = Duration::from_secs(4);

/// Creates a durable server with three replicas, and returns the microseconds that it took.
fn create(client: &mut Client, name: String) -> Result<f64, String> {
    let spec = ServerSpec {
        class: service::CLASS.to_owned(),
        args: service::CONSTRUCT.to_le_bytes().to_vec(),
        tolerance: 1,
        model: Model::Crash,
        name: Some(name),
        durable: true,
        ..ServerSpec::default()
    };
    let start = Instant::now();
    client.create(&spec).map_err(text)?;
    Ok(start.elapsed().as_secs_f64() * 1e6)
}

/// Compares the time to create a replicated server with the latency of a durable call.
pub fn creation(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let cluster = Cluster::start(StorageMode::Durable(&folder.join("creation")))?;
    let mut client = cluster.client()?;
    let (mut creations, mut calls) = (Vec::new(), Vec::new());
    for round in 0..options.rounds {
        let names = (0..CREATIONS).map(|number| format!("{round}-{number}"));
        let times: Result<Vec<f64>, _> = names.map(|name| create(&mut client, name)).collect();
        creations.push(median(&times?));
        let load = cluster.load(Called::Change, 1, options.load)?;
        calls.push(load.median_microseconds);
    }
    report.spread("create_us", &creations, None);
    report.ratio(
        "create_over_durable_call",
        &creations[..],
        &calls[..],
        Target::AtMost(20.0),
    );
    Ok(())
}

fn total(cluster: &Cluster, of: fn(&Running) -> Result<f64, String>) -> Result<f64, String> {
    cluster.kernels().map(of).sum()
}

/// Measures what idle servers cost, and how they affect the failover of a busy one.
pub fn servers(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let empty = Cluster::start_empty(&folder.join("empty"))?;
    let mut cluster = Cluster::start(StorageMode::Durable(&folder.join("servers")))?;
    let mut client = cluster.client()?;
    let resident = total(&cluster, Running::resident_kib)?;
    let files = total(&cluster, Running::open_files)?;
    let mut created = 0;
    for count in CURVE_SERVERS {
        for number in created..count {
            create(&mut client, number.to_string())?;
        }
        created = count;
        sleep(SETTLE);
        let percent = 100.0 * idle_load(cluster.kernels(), options.load)?;
        report.point("idle_percent_by_servers", count as f64, percent);
    }
    let replicas = (3 * IDLE_SERVERS) as f64;
    let grown = total(&cluster, Running::resident_kib)? - resident;
    report.figure("idle_replica_kib", grown / replicas, Target::AtMost(64.0));
    let opened = total(&cluster, Running::open_files)? - files;
    report.cost("idle_replica_files", opened / replicas);
    let (mut with, mut without) = (Vec::new(), Vec::new());
    for _ in 0..options.rounds {
        without.push(idle_load(empty.kernels(), options.load)?);
        with.push(idle_load(cluster.kernels(), options.load)?);
    }
    report.ratio("idle_3000_over_empty", &with, &without, Target::AtMost(2.0));
    let worst = worst_fail_over(&mut cluster, SETTLE, report)?;
    report.figure("failover_beside_3000_worst_s", worst, Target::AtMost(0.26));
    Ok(())
}

/// Measures the processor time of an idle host, and the latency of a call, in clusters of several sizes.
pub fn hosts(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    for count in CURVE_HOSTS {
        let mut hosts = Hosts::start(folder, count, Carrier::Tcp)?;
        let server = hosts.create(Replication::default(), 3)?;
        sleep(SETTLE);
        let percent = 100.0 * idle_load(hosts.kernels(), options.load)?;
        report.point("idle_percent_by_hosts", count.into(), percent);
        let latency = hosts
            .load(server, SINGLE, options.load)?
            .median_microseconds;
        report.point("latency_us_by_hosts", count.into(), latency);
    }
    Ok(())
}
