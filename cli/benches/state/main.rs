//! Measures the costs of a large state on real hosts:
//!
//! ```sh
//! cargo bench -p cmsl --bench state -- [memory] [restart] [pause] [snapshot] [--objects N] [--bytes N]
//! ```
//!
//! `memory` and `restart` compare with Redis, and need `redis-server`. `pause` uses ten
//! times `--objects`, and only `snapshot` uses `--bytes`. `--program FILE` measures an executable that
//! was already built from `store.cmsl`.

mod footprint;
mod hosts;
mod pauses;
mod redis;

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;

const PARTS: [&str; 4] = ["memory", "restart", "pause", "snapshot"];

type Outcome<T> = Result<T, Box<dyn Error>>;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if !words.iter().any(|word| word == "--bench") {
        eprintln!("run this benchmark with: cargo bench -p cmsl --bench state");
        return ExitCode::SUCCESS;
    }
    match measure(&words) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("error: {why}");
            ExitCode::FAILURE
        }
    }
}

fn measure(words: &[String]) -> Outcome<()> {
    let after = |name: &str| words.iter().skip_while(|word| *word != name).nth(1);
    let objects = after("--objects").map_or(Ok(1_000_000), |it| it.parse())?;
    let bytes = after("--bytes").map_or(Ok(1000), |it| it.parse())?;
    let is_named = |part: &str| words.iter().any(|word| word == part);
    let is_wanted = |part: &&str| is_named(part) || !PARTS.into_iter().any(is_named);

    let folder = tempfile::tempdir()?;
    let program = match after("--program") {
        Some(program) => PathBuf::from(program),
        None => hosts::build(folder.path())?,
    };
    for part in PARTS.into_iter().filter(is_wanted) {
        match part {
            "memory" => footprint::memory(&program, objects)?,
            "restart" => footprint::restart(&program, objects)?,
            "pause" => pauses::collection(&program, 10 * objects)?,
            _ => pauses::snapshot(&program, objects, bytes)?,
        }
    }
    Ok(())
}
