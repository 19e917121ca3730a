//! Runs the conformance suite for a range of seeds, and prints what the runs exercised.

mod mix_search;

use cmsl_conformance::{Coverage, PROTOCOLS, Protocol, run, run_blobs, run_episode};
use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;

const USAGE: &str = "usage: conformance SEEDS [PROTOCOL [EPISODE] | blobs]
       conformance SEEDS mix [with NAME,… | without NAME,…]

Runs the suite for one protocol, or for all, and stops at the first failure.
With the name of an episode, such as \"idle servers\", plays only that one.
With `blobs`, runs the suite for blob stores.
SEEDS is a count such as 100, which starts at seed 0, or a range such as 100..200.
The range of a single seed, such as 17..18, also prints the logs of all hosts.

With `mix`, runs the mixed workload, and lists every seed that fails. Each seed chooses
its ingredients, unless `with` names them. SEEDS can also be a time such as 60m, for new seeds.";

fn main() -> ExitCode {
    let mut words: Vec<String> = std::env::args().skip(1).collect();
    if let [seeds, mode, choice @ ..] = &words[..]
        && mode == "mix"
    {
        return mix_search::search(seeds, choice).unwrap_or_else(|why| {
            eprintln!("{why}");
            ExitCode::from(2)
        });
    }
    let episode = (words.len() > 2).then(|| &*words.split_off(2).join(" ").leak());
    let Some((seeds, protocols)) = parse(&words) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    let searched = match protocols[..] {
        [] => search_blobs(seeds),
        _ => protocols
            .into_iter()
            .try_for_each(|it| search(it, seeds.clone(), episode)),
    };
    match searched {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            println!("{failure}");
            ExitCode::FAILURE
        }
    }
}

/// Returns no protocols for the suite of blobs.
fn parse(words: &[String]) -> Option<(Range<u64>, Vec<Protocol>)> {
    let (seeds, protocols) = match words {
        [seeds] => (seeds, PROTOCOLS.to_vec()),
        [seeds, name] if name == "blobs" => (seeds, Vec::new()),
        [seeds, name] => (seeds, vec![*PROTOCOLS.iter().find(|it| it.name == name)?]),
        _ => return None,
    };
    Some((parse_seeds(seeds)?, protocols))
}

fn parse_seeds(seeds: &str) -> Option<Range<u64>> {
    let (first, end) = seeds.split_once("..").unwrap_or(("0", seeds));
    let seeds = first.parse().ok()?..end.parse().ok()?;
    (!seeds.is_empty()).then_some(seeds)
}

fn search(
    protocol: Protocol,
    seeds: Range<u64>,
    episode: Option<&'static str>,
) -> Result<(), String> {
    let (mut coverage, mut lasted) = (Coverage::default(), Duration::ZERO);
    let count = seeds.end - seeds.start;
    for seed in seeds {
        let run =
            episode.map_or_else(|| run(protocol, seed), |it| run_episode(protocol, seed, it))?;
        if count == 1 {
            println!("{}", run.log);
        }
        run.failure.map_or(Ok(()), Err)?;
        coverage.add(&run.coverage);
        lasted += run.lasted;
    }
    let (name, seconds) = (protocol.name, lasted.as_secs());
    println!("{name}: no violation in {count} runs, {seconds} s simulated\n{coverage}");
    Ok(())
}

fn search_blobs(seeds: Range<u64>) -> Result<(), String> {
    let mut counts = BTreeMap::<&str, u64>::new();
    for seed in seeds.clone() {
        let run = run_blobs(seed)?;
        run.failure.map_or(Ok(()), Err)?;
        for (event, count) in run.counts {
            *counts.entry(event).or_default() += count;
        }
    }
    println!("blobs: no violation in {} runs", seeds.end - seeds.start);
    counts
        .iter()
        .for_each(|(event, count)| println!("{count:9} {event}"));
    Ok(())
}
