//! Compares four replicas under `protocol bft` with three under `protocol executive`. Both clusters
//! are durable and encrypted.

use std::path::Path;

use cmsl_runtime::identity::Replication;

use crate::cluster::{Called, Cluster};
use crate::load::WARM_UP;
use crate::options::Options;
use crate::report::{Report, Target, median};

const CALLERS: usize = 64;
const FAIL_OVERS: usize = 9;

/// Takes all measurements and reports the results.
pub fn measure(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let mut bft = Cluster::start_byzantine(&folder.join("bft"), 4, Replication::Bft)?;
    let mut executive = Cluster::start_remote(&folder.join("executive"), true, true)?;
    let (mut verifications, mut throughput, mut latency) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..options.rounds {
        let before = bft.verifications()?;
        let many = bft
            .load(Called::Change, CALLERS, options.load)?
            .calls_a_second;
        let calls = many * (WARM_UP + options.load).as_secs_f64();
        verifications.push((bft.verifications()? - before) as f64 / calls);
        let usual_many = executive
            .load(Called::Change, CALLERS, options.load)?
            .calls_a_second;
        let one = bft
            .load(Called::Change, 1, options.load)?
            .median_microseconds;
        let usual_one = executive
            .load(Called::Change, 1, options.load)?
            .median_microseconds;
        report.line(&format!(
            "  {CALLERS} callers: bft {many:.0} calls per second, executive {usual_many:.0}; one caller: bft {one:.0} µs, executive {usual_one:.0} µs"
        ));
        throughput.push(many / usual_many);
        latency.push(one / usual_one);
    }
    let (mut pauses, mut usual_pauses) = (Vec::new(), Vec::new());
    for _ in 0..FAIL_OVERS {
        pauses.push(bft.fail_over()?.as_secs_f64() * 1e3);
        usual_pauses.push(executive.fail_over()?.as_secs_f64() * 1e3);
    }
    report.line(&format!(
        "  pause after the leader was killed, in ms: bft {pauses:.1?}, executive {usual_pauses:.1?}"
    ));
    report.figure(
        "bft_verifications_per_call",
        median(&verifications),
        Target::AtMost(2.0),
    );
    report.figure(
        "bft_throughput_over_executive",
        median(&throughput),
        Target::AtLeast(0.15),
    );
    report.figure(
        "bft_latency_over_executive",
        median(&latency),
        Target::AtMost(5.0),
    );
    report.figure(
        "bft_pause_over_executive",
        median(&pauses) / median(&usual_pauses),
        Target::AtMost(4.0),
    );
    Ok(())
}
