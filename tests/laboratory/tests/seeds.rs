//! Runs a few seeds for quick feedback on a change, and snapshots the cost of scenarios and seeds.

use cmsl_laboratory::{Plan, Report, Scenario, play, run, scenarios};
use std::env;
use std::time::Duration;

/// Default number of seeds. The environment variable `CMSL_SEEDS` overrides it.
const SEEDS: u64 = 12;

fn seeds() -> std::ops::Range<u64> {
    let number = |name| {
        Some(
            env::var(name)
                .ok()?
                .parse()
                .expect("the variable is a number"),
        )
    };
    let first = number("CMSL_FIRST_SEED").unwrap_or(0);
    first..first + number("CMSL_SEEDS").unwrap_or(SEEDS)
}

#[test]
fn seeds_have_no_violation() {
    for seed in seeds() {
        let replica_count = if seed % 2 == 0 { 3 } else { 5 };
        let report = run(seed, &Plan::usual(replica_count));
        assert_eq!(report.violation, None, "seed {seed}");
    }
}

/// Runs the usual faults together with continual membership changes.
#[test]
fn seeds_with_membership_changes_have_no_violation() {
    let mut changes = 0;
    for seed in seeds() {
        let report = run(seed, &Plan::changing());
        assert_eq!(report.violation, None, "seed {seed}");
        changes += report.faults.changes;
    }
    assert!(
        changes >= 2 * seeds().count() as u64,
        "only {changes} membership changes"
    );
}

#[test]
fn seeds_with_declined_requests_have_no_violation() {
    for seed in seeds() {
        let report = run(seed, &Plan::declining(seed));
        assert_eq!(report.violation, None, "seed {seed}");
        assert!(report.faults.declines > 0, "seed {seed} declined nothing");
    }
}

/// Formats the cost of a scenario: messages including heartbeats, effects per replica, commands,
/// and the time until all requests are answered and all replicas have caught up.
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

/// Formats the total cost of some seeds, with faults and a network that loses, duplicates and
/// delays messages.
fn cost_among_faults(replica_count: usize) -> String {
    let reports: Vec<Report> = (0..SEEDS)
        .map(|seed| run(seed, &Plan::usual(replica_count)))
        .collect();
    let sum = |of: fn(&Report) -> u64| reports.iter().map(of).sum::<u64>();
    format!(
        "{SEEDS} seeds of {replica_count} devices: {} messages, {} effects, {} commands, {} requests in sequence and {} reads answered, {:?}",
        sum(|report| report.traffic.sent),
        sum(|report| report.effects.iter().sum()),
        sum(|report| report.committed),
        sum(|report| report.commands),
        sum(|report| report.reads),
        reports.iter().map(|report| report.lasted).sum::<Duration>()
    )
}

/// This snapshot does not test correctness. It makes a change visible in review if the change
/// causes the protocol to send more, write more or wait longer.
#[test]
fn the_costs() {
    let mut costs: Vec<String> = scenarios::all().iter().map(cost).collect();
    costs.extend([3, 5].map(cost_among_faults));
    insta::assert_snapshot!(costs.join("\n"));
}
