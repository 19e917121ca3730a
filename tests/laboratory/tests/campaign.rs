//! Runs 15 minutes and one day of simulated time with random faults, and checks that the runs reach
//! minimum numbers of commands and faults.

use std::time::Instant;

use cmsl_laboratory::seeds::Seeds;

/// The numbers of seeds that add up to 15 minutes and to one day of simulated time.
const SEEDS_OF_A_QUARTER: u64 = 56;
const SEEDS_OF_A_DAY: u64 = 5_300;

/// Runs the seeds `0..seeds` on all cores.
fn run(seeds: u64) -> Seeds {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let begun = Instant::now();
    let part = |first: usize| {
        let mut part = Seeds::default();
        (0..seeds)
            .skip(first)
            .step_by(threads)
            .for_each(|seed| part.add(seed, || begun.elapsed()));
        part
    };
    std::thread::scope(|scope| {
        let parts: Vec<_> = (0..threads)
            .map(|first| scope.spawn(move || part(first)))
            .collect();
        let parts = parts.into_iter().map(|part| part.join().unwrap());
        parts.fold(Seeds::default(), Seeds::and)
    })
}

#[test]
fn fifteen_simulated_minutes_have_no_violation() {
    let all = run(SEEDS_OF_A_QUARTER);
    assert_eq!(all.violations, [] as [&str; 0]);
    assert!(all.seconds >= 900.0);
    assert!(all.commands >= 10_000);
    assert!(all.seconds_a_fault() <= 5.0);
}

#[test]
#[ignore = "takes long"]
fn one_simulated_day_has_no_violation() {
    let all = run(SEEDS_OF_A_DAY);
    for [figure, reached, asked] in all.rows() {
        println!("| {figure} | {reached} | {asked} |");
    }
    assert_eq!(all.violations, [] as [&str; 0]);
    assert!(all.seconds >= 86_400.0);
    assert!(all.operations_a_second() >= 20.0);
    assert!(all.seconds_a_fault() <= 5.0);
    assert!(all.commands >= 1_000_000);
    assert!(all.repeated * 100 >= all.count);
    let [whole, by_account, undecided] = all.searched;
    assert!(
        (whole + by_account) * 20 >= all.count,
        "{undecided} histories are undecided"
    );
    assert!(whole >= by_account);
    let faults = all.faults;
    for (kind, count, least) in [
        ("crashes", faults.crashes, 50_000),
        ("lost writes", faults.writes_lost, 1_000),
        ("cuts", faults.cuts, 80_000),
        ("pauses", faults.pauses, 8_000),
        ("stalls", faults.stalls, 2_000),
    ] {
        assert!(count >= least, "{count} {kind}");
    }
    let kinds = ["lost", "doubled", "late", "replayed"];
    for (kind, count) in kinds.into_iter().zip(all.messages) {
        assert!(count >= 1_000_000, "{count} messages {kind}");
    }
}
