//! A few seeds, for those who change something and want to know soon; and what scenarios and seeds
//! cost.

use cmsl_laboratory::{Plan, Report, Scenario, play, run, scenarios};
use std::env;
use std::time::Duration;

/// So many seeds, unless `CMSL_SEEDS` says otherwise.
const SEEDS: u64 = 12;

fn seeds() -> u64 {
    let asked = env::var("CMSL_SEEDS").ok();
    asked.map_or(SEEDS, |asked| asked.parse().expect("a number of seeds"))
}

#[test]
fn seeds_hold() {
    for seed in 0..seeds() {
        let replica_ids = if seed % 2 == 0 { 3 } else { 5 };
        let report = run(seed, &Plan::usual(replica_ids));
        assert_eq!(report.violation, None, "seed {seed}");
    }
}

/// A group whose devices change all the time, among the same faults.
#[test]
fn groups_change() {
    let mut changes = 0;
    for seed in 0..seeds() {
        let report = run(seed, &Plan::changing());
        assert_eq!(report.violation, None, "seed {seed}");
        changes += report.faults.changes;
    }
    assert!(changes >= 2 * seeds(), "{changes} changes");
}

/// What a scenario costs: messages with the heartbeats, effects of each device, commands, and the
/// time until all is answered and everywhere.
fn cost(scenario: &Scenario) -> String {
    let report = play(scenario, &Plan::usual(3), None);
    assert_eq!(report.violation, None, "{}", scenario.name);
    let effects: Vec<String> = report.effects.iter().map(u64::to_string).collect();
    format!(
        "{}: {} messages, {} effects, {} commands, {:?}",
        scenario.name,
        report.traffic.sent,
        effects.join("+"),
        report.committed,
        report.lasted
    )
}

/// What seeds cost all together, with faults and a network that loses, doubles and delays.
fn cost_among_faults(replica_ids: usize) -> String {
    let reports: Vec<Report> = (0..SEEDS)
        .map(|seed| run(seed, &Plan::usual(replica_ids)))
        .collect();
    let sum = |of: fn(&Report) -> u64| reports.iter().map(of).sum::<u64>();
    format!(
        "{SEEDS} seeds of {replica_ids} devices: {} messages, {} effects, {} commands, {} requests in sequence and {} reads answered, {:?}",
        sum(|report| report.traffic.sent),
        sum(|report| report.effects.iter().sum()),
        sum(|report| report.committed),
        sum(|report| report.commands),
        sum(|report| report.reads),
        reports.iter().map(|report| report.lasted).sum::<Duration>()
    )
}

/// Nothing here is right or wrong; but what makes the protocol say more, write more or wait longer
/// shall be seen when it is made.
#[test]
fn the_costs() {
    let mut costs: Vec<String> = scenarios::all().iter().map(cost).collect();
    costs.extend([3, 5].map(cost_among_faults));
    insta::assert_snapshot!(costs.join("\n"));
}
