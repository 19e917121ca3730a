//! Benchmarks `protocol logical` on each carrier, against raw sockets and against `protocol
//! executive`.
//!
//! The benchmark runs several rounds. Each round takes every measurement once, on freshly started
//! hosts. All servers keep their state in memory only.

mod bare;
pub mod calls;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use cmsl_runtime::identity::Replication::{Executive, Logical};
use cmsl_runtime::transport::Carrier::{Multicast, Tcp, Udp};

use crate::cluster::text;
use crate::hosts::Hosts;
use crate::options::Options;
use crate::process::{Cpus, Running};
use crate::report::Target::{self, AtLeast, AtMost};
use crate::report::{Report, median};
use calls::{LARGE, SINGLE, SMALL};

/// Time after which the runtime treats a silent host as failed, in milliseconds. It is the baseline
/// for the pauses after a failure.
const SUSPICION: f64 = 250.0;

/// The measurements. `Time…` is a latency in microseconds. `Pause…` is the time from a host's
/// failure to the next reply, in milliseconds. `Suspicion` is the constant `SUSPICION`. All others
/// are rates per second: `Large…` and `Small…` name the call size, `Eight…` has eight replicas, and
/// `Losing…` runs with packet loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Measured {
    TimeOfTwoRawTrips,
    TimeOfLogical,
    TimeOfExecutive,
    LargeRawUdp,
    LargeRawTcp,
    LargeByMulticast,
    LargeByUdp,
    LargeByTcp,
    LargeOfExecutive,
    EightByMulticast,
    EightByUdp,
    LosingNothing,
    LosingDatagrams,
    LosingAnyPackets,
    SmallOfLogical,
    SmallOfExecutive,
    PauseAtKill,
    PauseAtSilence,
    Suspicion,
}
use Measured::*;

type Round = BTreeMap<Measured, f64>;

/// The name, numerator, denominator and target of each result.
const FIGURES: [(&str, Measured, Measured, Target); 10] = [
    (
        "logical_latency",
        TimeOfLogical,
        TimeOfTwoRawTrips,
        AtMost(1.5),
    ),
    (
        "logical_multicast",
        LargeByMulticast,
        LargeRawUdp,
        AtLeast(0.7),
    ),
    ("logical_udp", LargeByUdp, LargeRawUdp, AtLeast(0.7)),
    ("logical_tcp", LargeByTcp, LargeRawTcp, AtLeast(0.8)),
    ("logical_eight", EightByMulticast, EightByUdp, AtLeast(2.0)),
    (
        "logical_udp_loss",
        LosingDatagrams,
        LosingNothing,
        AtLeast(0.5),
    ),
    (
        "logical_any_loss",
        LosingAnyPackets,
        LosingNothing,
        AtLeast(0.5),
    ),
    (
        "logical_to_executive",
        SmallOfLogical,
        SmallOfExecutive,
        AtLeast(1.2),
    ),
    ("logical_kill", PauseAtKill, Suspicion, AtMost(2.0)),
    ("logical_silence", PauseAtSilence, Suspicion, AtMost(2.0)),
];

/// Takes all measurements and reports the results.
pub fn measure(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    // There are many measurements, so each is short.
    let time = options.load / 4;
    let mut rounds = Vec::new();
    for _ in 0..options.rounds {
        let mut round = on_loopback(folder, time)?;
        for (what, lost) in [
            (LosingNothing, "udp dport 0"),
            (LosingDatagrams, "meta l4proto udp numgen random mod 20 0"),
            (LosingAnyPackets, "numgen random mod 20 0"),
        ] {
            match losing(lost, folder, time) {
                Ok(rate) => drop(round.insert(what, rate)),
                Err(why) => report.warn(&format!(
                    "cannot measure {what:?} (needs unshare, ip, nft): {why}"
                )),
            }
        }
        rounds.push(round);
    }
    report.line("times in µs, pauses in ms, all others in calls or messages per second:");
    for what in rounds.iter().take(1).flat_map(Round::keys) {
        let all: Vec<f64> = rounds
            .iter()
            .filter_map(|round| round.get(what).copied())
            .collect();
        report.line(&format!("  {what:?}: {:.0} of {all:.0?}", median(&all)));
    }
    for (name, above, below, bar) in FIGURES {
        let ratio = |round: &Round| Some(round.get(&above)? / round.get(&below)?);
        let ratios: Vec<f64> = rounds.iter().filter_map(ratio).collect();
        match below {
            _ if ratios.is_empty() => {}
            Suspicion => report.figure(name, ratios.into_iter().fold(0.0, f64::max), bar),
            _ => report.figure(name, median(&ratios), bar),
        }
    }
    Ok(())
}

fn on_loopback(folder: &Path, time: Duration) -> Result<Round, String> {
    let mut round = Round::from([
        (Suspicion, SUSPICION),
        (LargeRawUdp, bare::rate("udp", time)?),
        (LargeRawTcp, bare::rate("tcp", time)?),
        (TimeOfTwoRawTrips, 2.0 * bare::round_trip()?),
    ]);
    let mut hosts = Hosts::start(folder, 3, Multicast)?;
    let (three, two) = (hosts.create(Logical, 3)?, hosts.create(Logical, 2)?);
    let executive = hosts.create(Executive, 3)?;
    for (what, server) in [(TimeOfLogical, three), (TimeOfExecutive, executive)] {
        round.insert(what, hosts.load(server, SINGLE, time)?.median_microseconds);
    }
    for (what, server, calls) in [
        (LargeByMulticast, three, LARGE),
        (LargeOfExecutive, executive, LARGE),
        (SmallOfLogical, two, SMALL),
        (SmallOfExecutive, executive, SMALL),
    ] {
        round.insert(what, hosts.load(server, calls, time)?.calls_a_second);
    }
    round.insert(PauseAtKill, hosts.pause(three, Running::kill)?);
    drop(hosts);
    for (what, replicas, carrier) in [
        (LargeByUdp, 3, Udp),
        (LargeByTcp, 3, Tcp),
        (EightByMulticast, 8, Multicast),
        (EightByUdp, 8, Udp),
    ] {
        let mut hosts = Hosts::start(folder, replicas, carrier)?;
        let server = hosts.create(Logical, replicas)?;
        round.insert(what, hosts.load(server, LARGE, time)?.calls_a_second);
        if what == LargeByUdp {
            round.insert(PauseAtSilence, hosts.pause(server, Running::stop)?);
        }
    }
    Ok(round)
}

/// Measures large calls per second in a network namespace that drops the packets matching the
/// nftables expression `packets`. Segmentation offload (GSO) is off, so packets are dropped
/// individually.
fn losing(packets: &str, folder: &Path, time: Duration) -> Result<f64, String> {
    let script = format!(
        "ip link set lo up mtu 1500 gso_max_segs 1 && nft 'add table ip loss; \
         add chain ip loss input {{ type filter hook input priority 0; }}; \
         add rule ip loss input {packets} drop' && exec \"$@\""
    );
    let own = std::env::current_exe().map_err(text)?;
    let mut within = Running::start(Cpus::Both, Path::new("unshare"), |command| {
        command
            .args(["--map-root-user", "--net", "sh", "-c", &script, "sh"])
            .arg(own);
        command
            .args(["logical", "large", &time.as_millis().to_string()])
            .arg(folder)
    })?;
    within.numbers().map(|[rate]| rate)
}

/// Entry point of the child processes that this benchmark starts.
pub fn main(words: &[&str]) -> Result<(), String> {
    let time = |word: &str| word.parse().map(Duration::from_millis).map_err(text);
    match *words {
        ["echo"] => bare::echo().map_err(text),
        ["trips", address] => bare::trips(address).map_err(text),
        ["udp", millis] => bare::udp(time(millis)?).map_err(text),
        ["tcp", millis] => bare::tcp(time(millis)?).map_err(text),
        ["calls", millis, ref rest @ ..] => calls::main(time(millis)?, rest),
        ["large", millis, folder] => {
            let mut hosts = Hosts::start(Path::new(folder), 3, Multicast)?;
            let server = hosts.create(Logical, 3)?;
            let load = hosts.load(server, LARGE, time(millis)?)?;
            drop(hosts);
            println!("{}", load.calls_a_second);
            Ok(())
        }
        _ => Err(format!("unknown child process: {words:?}")),
    }
}
