//! `cargo run --release -p cmsl-laboratory -- …` searches for faults of the replication protocol;
//! see [`USAGE`].

use std::process::{Command, ExitCode};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cmsl_laboratory::every_effect::{Crashes, crash_at_every_effect};
use cmsl_laboratory::exhaustive::{Bounds, Searched, search};
use cmsl_laboratory::linearizable::{Verdict, judge};
use cmsl_laboratory::seeds::{Seeds, plan};
use cmsl_laboratory::{Counts, Plan, logical, record, run, scenarios};

#[path = "../../cluster/program.rs"]
mod ledger;

/// What can be asked for.
const USAGE: &str = "usage: laboratory COMMAND

  minutes N           all states of a small group, a crash at every effect, and seeds in the rest of the time
  seeds FROM COUNT    these seeds, to the first that finds something; a single one with its whole report
  groups FROM COUNT   seeds of groups whose devices change all the time, to the first that finds something
  histories COUNT     seeds, judged by nothing but a search for an order of what clients saw
  crashes             scripted scenarios with a crash before and after each effect of each device
  states [COUNT]      all states of three devices, up to so many
  disks COUNT         a program with hosts on simulated disks, for so many seeds; `disks COUNT beyond` lets more
                      fail than its tolerance promises to survive
  logical FROM COUNT  as `seeds`, for the protocol `logical`; a single one with its faults and epochs
  logical minutes N   new seeds of it for so long

It ends with status 1 if something was found.";

/// Up to so many states without another wish.
const STATES: u64 = 10_000_000;

/// A campaign of fewer minutes searches a tenth of the states.
const LONG: u64 = 30;

/// A campaign ends after so many findings.
const FINDINGS_MAX: usize = 10;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let numbers: Vec<u64> = words.iter().filter_map(|word| word.parse().ok()).collect();
    let found = match (words.as_slice(), numbers.as_slice()) {
        (["minutes", _], [minutes]) => campaign(*minutes),
        (["seeds", _, _], [seed, 1]) => one_seed(*seed),
        (["seeds", _, _], [from, count]) => seeds(*from, *count),
        (["groups", _, _], [from, count]) => groups(*from, *count),
        (["logical", "minutes", _], [minutes]) => {
            let end = Instant::now() + Duration::from_secs(minutes * 60);
            logical_seeds(
                (new_seed()..).take_while(|_| Instant::now() < end),
                FINDINGS_MAX,
            )
        }
        (["logical", _, _], [seed, 1]) => {
            logical::run(*seed)
                .log
                .iter()
                .for_each(|line| println!("{line}"));
            logical_seeds(*seed..=*seed, 1)
        }
        (["logical", _, _], [from, count]) => logical_seeds(*from..from + count, 1),
        (["histories", _], [count]) => histories(*count),
        (["crashes"], []) => tell_crashes(&crash_at_every_effect(&scenarios::all())),
        (["states"], []) => tell_states(&states(STATES)),
        (["states", _], [count]) => tell_states(&states(*count)),
        (["disks", _], [count]) => disks(*count, false),
        (["disks", _, "beyond"], [count]) => disks(*count, true),
        // The program itself, as `disks` starts it.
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

fn groups(from: u64, count: u64) -> usize {
    let mut faults = Counts::default();
    for seed in from..from + count {
        let report = run(seed, &Plan::changing());
        faults.add(&report.faults);
        if let Some(violation) = report.violation {
            println!("found: seed {seed}: {violation}");
            return 1;
        }
    }
    println!(
        "{} changes of groups among {} faults: nothing",
        faults.changes,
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
    let (mut all, mut found) = (logical::Figures::default(), 0);
    for seed in seeds {
        let report = logical::run(seed);
        all.add(&report.figures);
        if let Some(violation) = report.violation {
            println!("found: seed {seed}: {violation}");
            found += 1;
        }
        if found == findings_max {
            break;
        }
    }
    print!("{all}");
    found
}

/// Another one each time: the tests have the first ones.
fn new_seed() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    1_000 * since.unwrap_or_default().as_secs()
}

/// What can be found by looking at clients alone.
fn histories(count: u64) -> usize {
    let found = (0..count).find(|seed| {
        let (_, history) = record(*seed, &plan(*seed), Vec::new());
        judge(&history) == Verdict::Impossible
    });
    match found {
        Some(seed) => println!("found: seed {seed}: there is no order for what clients saw"),
        None => println!("{count} histories have an order, or were too long to find it"),
    }
    usize::from(found.is_some())
}

/// What a program shows in a process of its own for each seed.
fn disks(count: u64, beyond: bool) -> usize {
    for seed in 0..count {
        let mut itself = Command::new(std::env::current_exe().expect("a process knows its file"));
        itself.args(["sim", "--seed", &seed.to_string(), "--seconds", "600"]);
        itself.args(["--beyond", if beyond { "yes" } else { "no" }]);
        itself.args(["--", "book", "400"]);
        let output = itself.output().expect("it starts again");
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
    println!("{count} runs ended as they should");
    0
}

fn states(states: u64) -> Searched {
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
    let mut found = tell_states(&states(STATES / part));
    found += tell_crashes(&crash_at_every_effect(&scenarios::all()));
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

/// A figure, what was reached, and what the tests ask for.
fn tell([figure, reached, asked]: &[String; 3]) {
    let asked = if asked.is_empty() {
        String::new()
    } else {
        format!(" (tests ask for {asked})")
    };
    println!("{figure}: {reached}{asked}");
}

fn tell_states(searched: &Searched) -> usize {
    let (replica_ids, messages) = searched.replicas_and_messages;
    let whole = if searched.exhausted { "all" } else { "not all" };
    println!(
        "states: {} ({whole}), {} steps, {replica_ids} states of a device, {messages} messages",
        searched.states, searched.steps
    );
    let Some((property, way)) = &searched.violation else {
        return 0;
    };
    println!("found: {property}, after");
    way.iter().for_each(|step| println!("  {step}"));
    1
}

fn tell_crashes(crashes: &Crashes) -> usize {
    println!(
        "crashes: {} scenarios, {} effects, {} of {} crashes made, {:.0} simulated seconds",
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
