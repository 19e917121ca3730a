//! Compares the memory and the restart time of a host with those of Redis.

use crate::Outcome;
use crate::hosts::Hosts;
use crate::redis::Redis;
use std::path::Path;
use std::time::Instant;

const RESTARTS: usize = 5;

/// Prints the growth of the resident memory per entry. For the three hosts, that includes their logs
/// and snapshots.
pub fn memory(program: &Path, count: u64) -> Outcome<()> {
    for (kind, limit) in [("map", 1.2), ("objects", 1.5), ("lists", 1.5)] {
        let (hosts, mut redis) = (Hosts::new(program, 3)?, Redis::new()?);
        let before = (hosts.resident_bytes()?, redis.resident_bytes()?);
        hosts.fill(kind, count, 0)?;
        redis.fill(kind, count)?;
        let ours = (hosts.resident_bytes()? - before.0) / count as f64;
        let theirs = (redis.resident_bytes()? - before.1) / count as f64;
        println!(
            "{kind}: {ours:.0} bytes per entry; Redis takes {theirs:.0}: {:.2} times (limit {limit})",
            ours / theirs
        );
    }
    Ok(())
}

/// Prints the median time from the start of a killed host to its first reply. Redis loads a snapshot,
/// and the host loads its last snapshot and the log after it.
pub fn restart(program: &Path, count: u64) -> Outcome<()> {
    let (mut hosts, mut redis) = (Hosts::new(program, 1)?, Redis::new()?);
    hosts.fill("objects", count, 0)?;
    redis.fill("objects", count)?;
    redis.ask("SAVE")?;
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..RESTARTS {
        hosts.stop()?;
        redis.stop()?;
        let begun = Instant::now();
        hosts.start()?;
        if hosts.main("size")?.trim() != count.to_string() {
            return Err("the host has lost objects".into());
        }
        ours.push(begun.elapsed());
        let begun = Instant::now();
        redis.start()?;
        redis.wait_for(count)?;
        theirs.push(begun.elapsed());
    }
    ours.sort_unstable();
    theirs.sort_unstable();
    let (ours, theirs) = (ours[RESTARTS / 2], theirs[RESTARTS / 2]);
    println!(
        "restart with {count} objects: {ours:.2?}; Redis takes {theirs:.2?}: {:.2} times (limit 1)",
        ours.div_duration_f64(theirs)
    );
    Ok(())
}
