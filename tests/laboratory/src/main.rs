//! Searches for bugs in the replication protocols. Run it with `cargo run --release -p
//! cmsl-laboratory -- …`; see [`USAGE`].

use std::process::{Command, ExitCode};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cmsl_laboratory::every_effect::{Crashes, crash_at_every_effect};
use cmsl_laboratory::exhaustive::{Bounds, SearchResult, search};
use cmsl_laboratory::linearizable::{Verdict, judge};
use cmsl_laboratory::seeds::{Seeds, plan};
use cmsl_laboratory::{Counts, Plan, bft, logical, record, run, scenarios};

#[path = "../../cluster/program.rs"]
mod ledger;

const USAGE: &str = "usage: laboratory COMMAND

  minutes N           run `states`, then `crashes`, then new seeds until N minutes have passed
  seeds FROM COUNT    run COUNT seeds, stopping at the first violation; with COUNT 1, print the
                      full report
  declines FROM COUNT run COUNT seeds in which some requests are declined
  groups FROM COUNT   run COUNT seeds with continual membership changes, stopping at the first
                      violation
  histories COUNT     run COUNT seeds and check only that the clients' history is linearizable
  crashes             run scripted scenarios, crashing each replica before and after each effect
  states [COUNT]      explore the states of three replicas, up to COUNT states
  disks COUNT         run a whole program on simulated hosts and disks for COUNT seeds
  disks COUNT beyond  the same, with more failures than the program's tolerance allows
  logical FROM COUNT  like `seeds`, for `protocol logical`; with COUNT 1, print the faults and
                      the logs of all hosts
  bft FROM COUNT      like `seeds`, for `protocol bft` with one faulty replica
  logical minutes N   run new seeds of `protocol logical` for N minutes

The exit status is 1 if a violation was found.";

/// Default limit on the number of states to explore.
const STATES: u64 = 10_000_000;

/// A campaign (the command `minutes`) shorter than this many minutes explores a tenth of the
/// states.
const LONG: u64 = 30;

/// A campaign stops after this many violations.
const FINDINGS_MAX: usize = 10;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let numbers: Vec<u64> = words.iter().filter_map(|word| word.parse().ok()).collect();
    let found = match (words.as_slice(), numbers.as_slice()) {
        (["minutes", _], [minutes]) => campaign(*minutes),
        (["seeds", _, _], [seed, 1]) => one_seed(*seed),
        (["seeds", _, _], [from, count]) => seeds(*from, *count),
        (["bft", _, _], [from, count]) => bft_seeds(*from, *count),
        (["groups", _, _], [from, count]) => planned(*from, *count, |_| Plan::changing()),
        (["declines", _, _], [from, count]) => planned(*from, *count, Plan::declining),
        (["logical", "minutes", _], [minutes]) => {
            let end = Instant::now() + Duration::from_secs(minutes * 60);
            logical_seeds(
                (new_seed()..).take_while(|_| Instant::now() < end),
                FINDINGS_MAX,
            )
        }
        (["logical", _, _], [seed, 1]) => {
            println!("{}", logical::run(*seed).log);
            logical_seeds(*seed..=*seed, 1)
        }
        (["logical", _, _], [from, count]) => logical_seeds(*from..from + count, 1),
        (["histories", _], [count]) => histories(*count),
        (["crashes"], []) => print_crashes(&crash_at_every_effect(&scenarios::all())),
        (["states"], []) => print_states(&states(STATES)),
        (["states", _], [count]) => print_states(&states(*count)),
        (["disks", _], [count]) => disks(*count, false),
        (["disks", _, "beyond"], [count]) => disks(*count, true),
        // The simulated program, which `disks` starts as a child process.
        (["sim", ..], _) => {
            ledger::main();
            0
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    ExitCode::from(u8::from(found > 0))
}

fn one_seed(seed: u64) -> usize {
    let report = run(seed, &plan(seed));
    println!("{report:#?}");
    usize::from(report.violation.is_some())
}

fn planned(from: u64, count: u64, plan: fn(u64) -> Plan) -> usize {
    let mut faults = Counts::default();
    for seed in from..from + count {
        let report = run(seed, &plan(seed));
        faults.add(&report.faults);
        if let Some(violation) = report.violation {
            println!("found: seed {seed}: {violation}");
            return 1;
        }
    }
    println!(
        "no violation in {} membership changes, {} declined requests and {} faults",
        faults.changes,
        faults.declines,
        faults.total()
    );
    0
}

fn seeds(from: u64, count: u64) -> usize {
    let (mut all, begun) = (Seeds::default(), Instant::now());
    for seed in from..from + count {
        all.add(seed, || begun.elapsed());
        if let Some(found) = all.violations.first() {
            println!("found: {found}");
            return 1;
        }
    }
    all.rows().iter().for_each(tell);
    0
}

fn logical_seeds(seeds: impl Iterator<Item = u64>, findings_max: usize) -> usize {
    let (mut all, mut found) = (logical::Counters::default(), 0);
    for seed in seeds {
        let report = logical::run(seed);
        all.add(&report.counters);
        if let Some(failure) = report.failure {
            println!("{failure}");
            found += 1;
        }
        if found == findings_max {
            break;
        }
    }
    print!("{all}");
    found
}

/// Returns a first seed based on the current time. The tests already cover the lowest seeds.
fn new_seed() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    1_000 * since.unwrap_or_default().as_secs()
}

/// Runs seeds with only the black-box linearizability check.
fn histories(count: u64) -> usize {
    let found = (0..count).find(|seed| {
        let (_, history) = record(*seed, &plan(*seed), Vec::new());
        judge(&history) == Verdict::Impossible
    });
    match found {
        Some(seed) => println!("found: seed {seed}: the clients' history is not linearizable"),
        None => println!("{count} histories are linearizable or undecided"),
    }
    usize::from(found.is_some())
}

/// Simulates a whole program, in a separate process for each seed.
fn disks(count: u64, beyond: bool) -> usize {
    for seed in 0..count {
        let mut itself =
            Command::new(std::env::current_exe().expect("cannot locate this executable"));
        itself.args(["sim", "--seed", &seed.to_string(), "--seconds", "600"]);
        itself.args(["--beyond", if beyond { "yes" } else { "no" }]);
        itself.args(["--", "book", "400"]);
        let output = itself.output().expect("cannot start a child process");
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        let found = said
            .lines()
            .find_map(|line| line.strip_prefix("-- found: "));
        if let Some(found) = found {
            println!("found: seed {seed}: {found}");
            return 1;
        }
        assert!(output.status.success(), "seed {seed}: {output:?}");
    }
    println!("no violation in {count} runs");
    0
}

fn states(states: u64) -> SearchResult {
    search(Bounds {
        ballots: 2,
        requests: 2,
        restarts: 0,
        states: states as usize,
    })
}

fn campaign(minutes: u64) -> usize {
    let (begun, end) = (Instant::now(), Duration::from_secs(minutes * 60));
    let part = if minutes >= LONG { 1 } else { 10 };
    let mut found = print_states(&states(STATES / part));
    found += print_crashes(&crash_at_every_effect(&scenarios::all()));
    let mut all = Seeds::default();
    let mut seed = new_seed();
    while begun.elapsed() < end && all.violations.len() < FINDINGS_MAX {
        all.add(seed, || begun.elapsed());
        seed += 1;
    }
    all.rows().iter().for_each(tell);
    all.violations
        .iter()
        .for_each(|what| println!("found: {what}"));
    found + all.violations.len()
}

/// Prints a metric, its value, and the value that the tests require.
fn tell([figure, reached, asked]: &[String; 3]) {
    let asked = if asked.is_empty() {
        String::new()
    } else {
        format!(" (tests require {asked})")
    };
    println!("{figure}: {reached}{asked}");
}

fn print_states(searched: &SearchResult) -> usize {
    let (replica_count, messages) = searched.replicas_and_messages;
    let whole = if searched.exhausted { "all" } else { "not all" };
    println!(
        "states: {} ({whole}), {} steps, {replica_count} replica states, {messages} messages",
        searched.states, searched.steps
    );
    let Some((property, way)) = &searched.violation else {
        return 0;
    };
    println!("found: violation of `{property}` after these steps");
    way.iter().for_each(|step| println!("  {step}"));
    1
}

fn print_crashes(crashes: &Crashes) -> usize {
    println!(
        "crashes: {} scenarios, {} effects, {} of {} crashes injected, {:.0} simulated seconds",
        crashes.scenarios,
        crashes.effects,
        crashes.made,
        crashes.due(),
        crashes.seconds
    );
    let violations = crashes.violations.iter();
    violations.for_each(|what| println!("found: {what}"));
    crashes.violations.len()
}

/// Runs seeds of `protocol bft` until the first violation, and returns the number found.
fn bft_seeds(from: u64, count: u64) -> usize {
    let runs: Result<Vec<bft::Reached>, String> = (from..from + count).map(bft::run).collect();
    match &runs {
        Ok(runs) => {
            let entries: u64 = runs.iter().map(|run| run.entries).sum();
            let views: u64 = runs.iter().map(|run| run.view).sum();
            println!(
                "no violation in {count} runs, with {entries} entries and {views} view changes"
            );
        }
        Err(violation) => println!("{violation}"),
    }
    runs.is_err().into()
}
