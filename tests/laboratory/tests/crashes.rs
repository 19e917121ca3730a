//! Runs scripted scenarios with a crash of each replica before and after each of its effects.

use cmsl_laboratory::every_effect::crash_at_every_effect;
use cmsl_laboratory::{Plan, Scenario, play, scenarios};
use std::collections::BTreeSet;

#[test]
fn there_are_at_least_twenty_scenarios_with_unique_names() {
    let scenarios = scenarios::all();
    let names: BTreeSet<&str> = scenarios.iter().map(|scenario| scenario.name).collect();
    assert_eq!(names.len(), scenarios.len());
    assert!(names.len() >= 20);
}

/// Scripted faults must coincide with the clients' requests, so clients must start on time.
#[test]
fn clients_start_at_their_scripted_time() {
    for scenario in scenarios::all() {
        let begins = scenario.clients.iter().map(|script| script.begins).min();
        let report = play(&scenario, &Plan::usual(3), None);
        assert_eq!(report.asked, begins, "{}", scenario.name);
    }
}

/// Tests every `parts`th scenario, starting at index `part`.
fn crash_in_part(part: usize, parts: usize) {
    let scenarios = scenarios::all().into_iter().skip(part).step_by(parts);
    let scenarios: Vec<Scenario> = scenarios.collect();
    let crashes = crash_at_every_effect(&scenarios);
    println!("{crashes:?}");
    assert_eq!(crashes.violations, [] as [&str; 0]);
    assert_eq!(
        crashes.made,
        crashes.due(),
        "not all planned crashes occurred"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn even_scenarios_survive_a_crash_at_every_effect() {
    crash_in_part(0, 2);
}

#[test]
#[ignore = "takes long"]
fn odd_scenarios_survive_a_crash_at_every_effect() {
    crash_in_part(1, 2);
}
