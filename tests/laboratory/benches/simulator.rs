//! Measures the simulator's speed in simulated seconds per second on one core, for groups of three
//! replicas with clients, faults and checkers.
//!
//! `cargo bench -p cmsl-laboratory`

use std::time::Instant;

use cmsl_laboratory::{Plan, run};

/// Number of seeds in one measurement.
const SEEDS: u64 = 200;

/// Number of measurements. The fastest counts, because other load on the machine can only slow a
/// measurement down.
const ROUNDS: usize = 5;

/// Target speed, in simulated seconds per second.
const TARGET: f64 = 1_000.0;

/// Simulates three replicas with the usual faults for each seed. Returns the total simulated
/// seconds and the number of answered requests.
fn simulate() -> (f64, u64) {
    let plan = Plan::usual(3);
    let reports = (0..SEEDS).map(|seed| run(seed, &plan));
    reports.fold((0.0, 0), |(seconds, operations), report| {
        let operations = operations + report.commands + report.reads;
        (seconds + report.lasted.as_secs_f64(), operations)
    })
}

fn main() {
    if !std::env::args().any(|word| word == "--bench") {
        eprintln!("run this benchmark with `cargo bench -p cmsl-laboratory`");
        return;
    }
    let mut best = 0.0_f64;
    for _ in 0..ROUNDS {
        let begun = Instant::now();
        let (seconds, operations) = simulate();
        let rate = seconds / begun.elapsed().as_secs_f64();
        let busy = operations as f64 / seconds;
        println!(
            "  {seconds:.0} simulated seconds at {busy:.1} operations/s: {rate:.0} times real time"
        );
        best = best.max(rate);
    }
    let verdict = if best >= TARGET { "holds" } else { "MISSED" };
    println!("simulated_seconds_per_s = {best:.0} (at least {TARGET}: {verdict})");
}
