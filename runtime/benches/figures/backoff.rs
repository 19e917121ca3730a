//! Compares `protocol backoff` and `turns` with `protocol bft`, each on seven hosts.

use std::path::Path;
use std::time::{Duration, Instant};

use cmsl_runtime::call::{CONTEND, method};
use cmsl_runtime::client::{Client, Model, ServerSpec};
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_runtime::wire::Wire;

use crate::cluster::{Called, Cluster, text};
use crate::options::Options;
use crate::report::{Report, median};
use crate::service::{CLASS, CONSTRUCT, GET, TURNS};

const HOSTS: usize = 7;
const CALLERS: usize = 16;
/// The capacity of the session table of a `backoff` server.
const SESSIONS: usize = 256;
/// The length of a turn and the assumed delay, in seconds.
const TIMING: (f64, f64) = (0.001, 0.005);
/// Long enough for the replicas to unlock.
const PAUSE: Duration = Duration::from_millis(15);

/// Takes all measurements and reports the results.
pub fn measure(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let (mut throughput, mut turns) = (Vec::new(), Vec::new());
    let start = |it: Replication| {
        Cluster::start_byzantine(&folder.join(format!("{}-7", it.name())), HOSTS, it)
    };
    let (bft, backoff) = (start(Replication::Bft)?, start(Replication::Backoff)?);
    let mut client = bft.client()?;
    let timing = (method("turns(double, double)"), TIMING).to_bytes();
    let gate = create(&mut client, TURNS, timing)?;
    let store = create(&mut client, CLASS, CONSTRUCT.to_bytes())?;
    let load = |cluster: &Cluster, callers| cluster.load(Called::Change, callers, options.load);
    let latency = |report: &mut Report| {
        let mut ratios = Vec::new();
        for _ in 0..options.rounds {
            let [one, usual] =
                [load(&backoff, 1)?, load(&bft, 1)?].map(|it| it.median_microseconds);
            report.line(&format!(
                "  one caller: backoff {one:.0} µs, bft {usual:.0} µs"
            ));
            ratios.push(one / usual);
        }
        Ok::<_, String>(median(&ratios))
    };
    let ratio = latency(report)?;
    report.cost("backoff_latency_over_bft", ratio);
    // The state holds the sessions of past callers, so the remaining figures are for a full table.
    for _ in 0..SESSIONS / CALLERS {
        backoff.load(Called::Change, CALLERS, Duration::from_millis(300))?;
    }
    let ratio = latency(report)?;
    report.cost("backoff_latency_after_many_callers_over_bft", ratio);
    for _ in 0..options.rounds {
        let [many, usual] =
            [load(&backoff, CALLERS)?, load(&bft, CALLERS)?].map(|it| it.calls_a_second);
        let turn = after_pauses(&mut client, gate, CONTEND)?;
        let call = after_pauses(&mut client, store, GET)?;
        report.line(&format!(
            "  {CALLERS} callers: backoff {many:.0} calls per second, bft {usual:.0}; after a pause: a turn {turn:.0} µs, a bft call {call:.0} µs"
        ));
        throughput.push(many / usual);
        turns.push(turn / call);
    }
    report.cost("backoff_throughput_over_bft", median(&throughput));
    report.cost("turn_latency_over_bft", median(&turns));
    Ok(())
}

fn create(client: &mut Client, class: &str, args: Vec<u8>) -> Result<ServerId, String> {
    let spec = ServerSpec {
        class: class.to_owned(),
        args,
        tolerance: 1,
        model: Model::Byzantine,
        durable: true,
        ..ServerSpec::default()
    };
    Ok(client.create(&spec).map_err(text)?[0])
}

/// Returns the median latency of single calls, in microseconds.
fn after_pauses(client: &mut Client, server: ServerId, method: u64) -> Result<f64, String> {
    let mut times = Vec::new();
    for _ in 0..100 {
        std::thread::sleep(PAUSE);
        let start = Instant::now();
        let ticket = client.invoke(server, method, &[]).map_err(text)?;
        client.reply(ticket).map_err(text)?;
        times.push(start.elapsed().as_secs_f64() * 1e6);
        client.forget(ticket);
    }
    Ok(median(&times))
}
