//! Compares replicated calls with etcd and OmniPaxos. The systems take turns within each round.
//!
//! Against OmniPaxos, all clients of both systems connect over TCP. Against etcd, CMSL's clients use
//! the host's Unix socket where they can, as they do by default.

use std::path::Path;

use crate::cluster::{Called, Cluster, StorageMode};
use crate::etcd::{self, EtcdCluster};
use crate::load::{Load, Offer};
use crate::omnipaxos::OmniPaxosCluster;
use crate::options::Options;
use crate::report::{Report, Target, median};

const CLIENTS: usize = 64;
/// The fixed load for the 99th percentile, in calls per second. All three systems can sustain it.
const OFFERED: f64 = 4000.0;
/// The numbers of clients for which the curves have a point.
const CURVE_CLIENTS: [usize; 9] = [1, 2, 4, 8, 16, 32, 64, 128, 256];

fn start_etcd(folder: &Path, report: &mut Report) -> Result<Option<EtcdCluster>, String> {
    let program = etcd::installed();
    if program.is_none() {
        report.warn("etcd is not installed (Debian: etcd-server), so its figures are absent");
    }
    let start = |program: std::path::PathBuf| EtcdCluster::start(&program, folder);
    program.map(start).transpose()
}

/// The results of one system under one load, a result per round.
#[derive(Default)]
struct Rounds(Vec<Load>);

impl Rounds {
    fn add(&mut self, system: &str, load: Load, report: &Report) {
        report.line(&format!("  {system}: {load}"));
        self.0.push(load);
    }

    fn rates(&self) -> Vec<f64> {
        self.0.iter().map(|it| it.calls_a_second).collect()
    }

    fn medians(&self) -> Vec<f64> {
        self.0.iter().map(|it| it.median_microseconds).collect()
    }

    fn tails(&self) -> Vec<f64> {
        self.0.iter().map(|it| it.slow_microseconds).collect()
    }
}

/// Compares durable calls with etcd's puts: throughput for many clients, and latency for one.
pub fn etcd(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let cluster = Cluster::start(StorageMode::Durable(&folder.join("cmsl")))?;
    let peer = start_etcd(&folder.join("etcd"), report)?;
    let [many, one] = [CLIENTS, 1].map(|clients| Offer::closed(clients, options.load));
    let [mut calls, mut call, mut puts, mut put] = [(); 4].map(|()| Rounds::default());
    let mut shares = Vec::new();
    for _ in 0..options.rounds {
        let syncs = cluster.syncs()?;
        let load = cluster.offer(Called::Change, many)?;
        shares.push(many.calls_with_warm_up(&load) / (cluster.syncs()? - syncs).max(1) as f64);
        calls.add("CMSL, 64 clients", load, report);
        call.add(
            "CMSL, 1 client",
            cluster.offer(Called::Change, one)?,
            report,
        );
        if let Some(peer) = &peer {
            puts.add("etcd, 64 clients", peer.load(many)?, report);
            put.add("etcd, 1 client", peer.load(one)?, report);
        }
    }
    report.spread("durable_calls_64", &calls.rates(), None);
    report.spread("durable_latency_us", &call.medians(), None);
    let batches = Some(Target::AtLeast(10.0));
    report.spread("commands_per_fsync_64", &shares, batches);
    if peer.is_some() {
        report.ratio(
            "durable_over_etcd_64",
            &calls.rates()[..],
            &puts.rates()[..],
            Target::AtLeast(5.0),
        );
        report.ratio(
            "durable_latency_over_etcd",
            &call.medians()[..],
            &put.medians()[..],
            Target::AtMost(0.5),
        );
    }
    Ok(())
}

/// Compares the throughput with that of OmniPaxos, with and without a disk.
pub fn omnipaxos(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let offer = Offer::closed(CLIENTS, options.load);
    for (name, is_durable) in [
        ("durable_over_omnipaxos_64", true),
        ("memory_over_omnipaxos_64", false),
    ] {
        let folder = folder.join(name);
        let cluster = Cluster::start_remote(&folder, false, is_durable)?;
        let peer = OmniPaxosCluster::start(is_durable.then_some(&folder.join("omnipaxos")))?;
        let (mut calls, mut puts) = (Rounds::default(), Rounds::default());
        for _ in 0..options.rounds {
            calls.add("CMSL", cluster.offer(Called::Change, offer)?, report);
            puts.add("OmniPaxos", peer.load(offer)?, report);
        }
        report.ratio(name, &calls.rates(), &puts.rates(), Target::AtLeast(1.0));
    }
    Ok(())
}

/// Puts a load on one system.
type System = Box<dyn Fn(Offer) -> Result<Load, String>>;

/// Starts the durable clusters of all systems, with clients that connect over TCP.
fn all_durable(folder: &Path, report: &mut Report) -> Result<Vec<(&'static str, System)>, String> {
    let cmsl = Cluster::start_remote(&folder.join("cmsl"), false, true)?;
    let omnipaxos = OmniPaxosCluster::start(Some(&folder.join("omnipaxos")))?;
    let mut systems: Vec<(_, System)> = vec![
        ("cmsl", Box::new(move |it| cmsl.offer(Called::Change, it))),
        ("omnipaxos", Box::new(move |it| omnipaxos.load(it))),
    ];
    if let Some(etcd) = start_etcd(&folder.join("etcd"), report)? {
        systems.push(("etcd", Box::new(move |it| etcd.load(it))));
    }
    Ok(systems)
}

/// Returns the results of each system under the same load.
fn alternate(
    systems: &[(&str, System)],
    offer: Offer,
    rounds: usize,
    report: &Report,
) -> Result<Vec<Rounds>, String> {
    let mut results: Vec<Rounds> = systems.iter().map(|_| Rounds::default()).collect();
    for _ in 0..rounds {
        for ((name, system), result) in systems.iter().zip(&mut results) {
            let title = format!("{name}, {} client(s)", offer.clients);
            result.add(&title, system(offer)?, report);
        }
    }
    Ok(results)
}

/// Measures the 99th percentile of the latency of durable calls at a fixed offered load.
pub fn tail(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let systems = all_durable(&folder.join("tail"), report)?;
    let offer = Offer {
        rate: Some(OFFERED),
        ..Offer::closed(CLIENTS, options.load)
    };
    let results = alternate(&systems, offer, options.rounds, report)?;
    for ((name, _), result) in systems.iter().zip(results) {
        report.spread(
            &format!("{name}_p99_us_at_{OFFERED}"),
            &result.tails(),
            None,
        );
    }
    Ok(())
}

/// Measures the throughput and latency of durable calls for a growing number of clients.
pub fn curves(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let systems = all_durable(&folder.join("curves"), report)?;
    for clients in CURVE_CLIENTS {
        let offer = Offer::closed(clients, options.load);
        let results = alternate(&systems, offer, options.rounds.min(3), report)?;
        for ((name, _), result) in systems.iter().zip(results) {
            let [rate, latency] = [result.rates(), result.medians()].map(|it| median(&it));
            report.point(&format!("{name}_calls_by_clients"), clients as f64, rate);
            report.point(&format!("{name}_latency_us_by_calls"), rate, latency);
        }
    }
    Ok(())
}
