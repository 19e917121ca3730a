//! Checks that `now ()` follows the hosts' clocks, and goes back only when an operator resets it.

use super::Violation;
use crate::history::{Call, History, Operation};
use crate::protocols::Protocol;
use cmsl_runtime::identity::Reads;
use cmsl_runtime::sim::Cluster;
use std::time::Duration;

/// Distance by which a client's time may be ahead of the clocks under `reads any`.
const CLIENT_AHEAD_MAX: Duration = Duration::from_secs(5);

pub(super) fn follows_the_clock(
    operations: &[Operation],
    history: &History,
    protocol: &Protocol,
) -> Result<(), Violation> {
    let readings = operations
        .iter()
        .filter(|it| matches!(it.call, Call::Stamp | Call::ReadClock));
    let readings: Vec<(i64, &Operation)> =
        readings.filter_map(|it| Some((it.value()?, it))).collect();
    for (time, reading) in readings.iter().copied() {
        let (least, most) = errors_during(reading, history);
        let earliest = (Cluster::BEGIN + reading.invoked).nanos() + least;
        let latest = (Cluster::BEGIN + reading.returned + protocol.time_margin).nanos() + most;
        if !(earliest..=latest).contains(&time) {
            let error = (time - (Cluster::BEGIN + reading.invoked).nanos()) as f64 / 1e9;
            let what = format!("time: now () is wrong by {error:.3} s");
            return Err(Violation::new(what, [reading]));
        }
        let went_back = readings.iter().find(|(before, earlier)| {
            let mut resets = history.clock_resets.iter();
            // Under `reads any`, a read is ordered only with the calls of its own client.
            let is_ordered = protocol.reads == Reads::Latest
                || earlier.client == reading.client
                || [earlier.call, reading.call] == [Call::Stamp; 2];
            // Such a read stores its time only in the client, which drops it once the clocks are far
            // behind it.
            let is_dropped = protocol.reads == Reads::Any
                && earlier.call == Call::ReadClock
                && *before
                    > (Cluster::BEGIN + reading.invoked + CLIENT_AHEAD_MAX).nanos() + least.max(0);
            *before > time
                && is_ordered
                && !is_dropped
                && earlier.returned < reading.invoked
                && !resets.any(|it| earlier.invoked <= it.end && it.start <= reading.returned)
        });
        if let Some((_, earlier)) = went_back {
            return Err(Violation::new(
                "time: now () went back",
                [*earlier, reading],
            ));
        }
    }
    Ok(())
}

/// Returns the lowest and the highest error that the clocks may cause during an operation.
fn errors_during(operation: &Operation, history: &History) -> (i64, i64) {
    let all = &history.clock_errors;
    let begun = all.partition_point(|it| it.since <= operation.invoked);
    let periods = all.iter().skip(begun.saturating_sub(1));
    let periods = periods.take_while(|it| it.since <= operation.returned);
    let least = periods.clone().map(|it| it.range.start).min();
    let most = periods.map(|it| it.range.end).max();
    (least.unwrap_or(0), most.unwrap_or(0))
}

/// Checks that, while the clocks are synchronised, a change that begins after another was answered gets a
/// later time at any server.
pub(super) fn is_ordered_across_servers(history: &History) -> Result<(), Violation> {
    for period in &history.synchronised {
        let is_within =
            |it: &&Operation| period.contains(&it.invoked) && period.contains(&it.returned);
        let stamps = history
            .operations
            .iter()
            .filter(is_within)
            .filter(|it| it.call == Call::Stamp);
        let stamps = Vec::from_iter(stamps.filter(|it| it.value().is_some()));
        for later in &stamps {
            let mut before = stamps.iter().filter(|it| it.returned <= later.invoked);
            if let Some(earlier) = before.find(|it| it.value() >= later.value()) {
                let what = "timed: a later change got an earlier time";
                return Err(Violation::new(what, [*earlier, *later]));
            }
        }
    }
    Ok(())
}
