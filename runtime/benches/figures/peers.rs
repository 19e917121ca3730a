//! Compares replicated calls with etcd and OmniPaxos. The systems take turns within each round.
//!
//! Throughput is measured twice: with a connection for each client, which gives the figures that end in
//! `_separate`, and with shared connections. A peer then counts with the better of its two results.
//!
//! Against OmniPaxos, the separate clients of both systems connect over TCP. Otherwise CMSL's clients use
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

/// The throughput of CMSL and of a peer, each with separate and with shared connections.
#[derive(Default)]
struct Throughputs {
    ours: [Rounds; 2],
    theirs: [Rounds; 2],
}

impl Throughputs {
    fn report(&self, name: &str, target: Target, report: &mut Report) {
        let ([separate, shared], [peer, peer_shared]) = (
            self.ours.each_ref().map(Rounds::rates),
            self.theirs.each_ref().map(Rounds::rates),
        );
        let best = match median(&peer_shared) > median(&peer) {
            true => &peer_shared,
            false => &peer,
        };
        report.ratio(name, &shared, best, target);
        let ratios = Vec::from_iter(separate.iter().zip(&peer).map(|(ours, peer)| ours / peer));
        report.spread(&format!("{name}_separate"), &ratios, None);
    }
}

/// Measures one round of a system with separate and with shared connections.
fn add_both(
    [separate, shared]: &mut [Rounds; 2],
    system: &str,
    load: &dyn Fn(Offer) -> Result<Load, String>,
    offer: Offer,
    report: &Report,
) -> Result<(), String> {
    separate.add(&format!("{system}, separate"), load(offer)?, report);
    shared.add(&format!("{system}, shared"), load(offer.shared())?, report);
    Ok(())
}

/// Compares durable calls with etcd's puts: throughput for many clients, and latency for one.
pub fn etcd(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let cluster = Cluster::start(StorageMode::Durable(&folder.join("cmsl")))?;
    let peer = start_etcd(&folder.join("etcd"), report)?;
    let [many, one] = [CLIENTS, 1].map(|clients| Offer::closed(clients, options.load));
    let [mut call, mut put] = [(); 2].map(|()| Rounds::default());
    let mut rates = Throughputs::default();
    let mut shares = Vec::new();
    for _ in 0..options.rounds {
        let syncs = cluster.syncs()?;
        let load = cluster.offer(Called::Change, many)?;
        shares.push(many.calls_with_warm_up(&load) / (cluster.syncs()? - syncs).max(1) as f64);
        rates.ours[0].add("CMSL, separate", load, report);
        let load = cluster.offer(Called::Change, many.shared())?;
        rates.ours[1].add("CMSL, shared", load, report);
        call.add(
            "CMSL, 1 client",
            cluster.offer(Called::Change, one)?,
            report,
        );
        if let Some(peer) = &peer {
            add_both(&mut rates.theirs, "etcd", &|it| peer.load(it), many, report)?;
            put.add("etcd, 1 client", peer.load(one)?, report);
        }
    }
    report.spread("durable_calls_64", &rates.ours[1].rates(), None);
    report.spread("durable_calls_64_separate", &rates.ours[0].rates(), None);
    report.spread("durable_latency_us", &call.medians(), None);
    let batches = Some(Target::AtLeast(10.0));
    report.spread("commands_per_fsync_64", &shares, batches);
    if peer.is_some() {
        rates.report("durable_over_etcd_64", Target::AtLeast(5.0), report);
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
        let mut rates = Throughputs::default();
        for _ in 0..options.rounds {
            let ours = |it| cluster.offer(Called::Change, it);
            add_both(&mut rates.ours, "CMSL", &ours, offer, report)?;
            add_both(
                &mut rates.theirs,
                "OmniPaxos",
                &|it| peer.load(it),
                offer,
                report,
            )?;
        }
        rates.report(name, Target::AtLeast(1.0), report);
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
