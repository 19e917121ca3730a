//! Benchmarks `protocol timed` against `protocol logical`, each with two members in memory.

use std::path::Path;

use cmsl_runtime::identity::Replication;
use cmsl_runtime::status::ask;
use cmsl_runtime::transport::Carrier;

use crate::cluster::text;
use crate::hosts::Hosts;
use crate::options::Options;
use crate::reads_any::latencies;
use crate::report::Target::AtMost;
use crate::report::{Report, median};
use crate::service::SET;

pub fn measure(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let mut hosts = Hosts::start(folder, 3, Carrier::Tcp)?;
    let logical = hosts.create(Replication::Logical, 2)?;
    let timed = hosts.create(Replication::Timed, 2)?;
    let latency = |server| {
        latencies(hosts.addresses(), (server, SET), options.load).map(|it| median(&it) * 1e3)
    };
    let mut ratios = Vec::new();
    for _ in 0..options.rounds {
        let (logical, timed) = (latency(logical)?, latency(timed)?);
        let hosts = ask(hosts.addresses()).map_err(text)?.answered;
        let skews = hosts
            .iter()
            .map(|(_, host)| host.clock.skew.as_secs_f64() * 1e6);
        let skew = median(&Vec::from_iter(skews));
        report.line(&format!(
            "timed and logical: {timed:.0} and {logical:.0} µs, with a skew of {skew:.0} µs"
        ));
        ratios.push(timed / (logical + 2.0 * skew));
    }
    report.figure(
        "timed_over_logical_plus_two_skews",
        median(&ratios),
        AtMost(1.0),
    );
    Ok(())
}
