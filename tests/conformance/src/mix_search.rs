//! The command-line mode for the mixed workload.

use super::{USAGE, parse_seeds};
use cmsl_conformance::{Ingredients, run_mix};
use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

/// Runs the seeds, and prints the failures. Returns an error if the arguments are wrong.
pub fn search(seeds: &str, choice: &[String]) -> Result<ExitCode, String> {
    let (seeds, limit) = parse_extent(seeds).ok_or(USAGE)?;
    let (chosen, left_out): (Option<Ingredients>, Ingredients) = match choice {
        [] => (None, "".parse()?),
        [word, names @ ..] if word == "with" => (Some(names.join(",").parse()?), "".parse()?),
        [word, names @ ..] if word == "without" => (None, names.join(",").parse()?),
        _ => return Err(USAGE.to_owned()),
    };
    let (begun, first, is_replay) = (Instant::now(), seeds.start, seeds.end - seeds.start == 1);
    let (mut runs, mut failures, mut lasted) = (0, 0, Duration::ZERO);
    let mut counts = BTreeMap::<&str, u64>::new();
    for seed in seeds.take_while(|_| begun.elapsed() < limit) {
        let mix = chosen.clone().unwrap_or_else(|| Ingredients::of_seed(seed));
        let run = run_mix(seed, &mix.without(&left_out))?;
        if is_replay {
            println!("{}", run.log);
        }
        if let Some(failure) = run.failure {
            failures += 1;
            let lines = Vec::from_iter(failure.lines());
            match lines[..] {
                [what, .., replay] if !is_replay => println!("{what}\n  {replay}"),
                _ => println!("{failure}"),
            }
        }
        for event in run.events {
            *counts.entry(event).or_default() += 1;
        }
        (runs, lasted) = (runs + 1, lasted + run.lasted);
    }
    let seconds = lasted.as_secs();
    println!("mix: {failures} of {runs} runs from seed {first} failed, {seconds} s simulated");
    for (event, count) in counts {
        println!("{count:9} {event}");
    }
    Ok(ExitCode::from(u8::from(failures > 0)))
}

/// Returns the seeds and the time limit. New seeds begin at the current time in milliseconds.
fn parse_extent(text: &str) -> Option<(Range<u64>, Duration)> {
    let Some(minutes) = text.strip_suffix('m') else {
        return Some((parse_seeds(text)?, Duration::MAX));
    };
    let first = SystemTime::UNIX_EPOCH.elapsed().ok()?.as_millis() as u64;
    let limit = Duration::from_secs(60) * minutes.parse().ok()?;
    Some((first..u64::MAX, limit))
}
