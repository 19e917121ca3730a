//! Measures the latency of calls while hosts collect garbage or take a snapshot.

use crate::Outcome;
use crate::hosts::Hosts;
use std::fs;
use std::path::Path;
use std::time::Instant;

const HEARTBEAT_MICROSECONDS: f64 = 50_000.0;
/// Duration of each measurement without a snapshot.
const USUAL_SECONDS: u32 = 10;
/// Duration of each measurement during the snapshot. It is repeated until the backup finishes.
const BUSY_SECONDS: u32 = 3;

/// Prints the longest time for which a host does not answer, while all objects are replaced and then
/// dropped at once. A second client measures it by calling an empty server on each host in turn. The
/// same calls to an idle cluster show how much of that is time spent waiting for a processor.
pub fn collection(program: &Path, objects: u64) -> Outcome<()> {
    let (hosts, idle) = (Hosts::new(program, 3)?, Hosts::new(program, 1)?);
    hosts.fill("objects", objects, 0)?;
    for (what, command) in [
        ("replacing", format!("fill objects {objects} 0")),
        ("dropping", "clear".to_owned()),
    ] {
        let (ours, control) = std::thread::scope(|scope| {
            let probes = [&hosts, &idle].map(|it| scope.spawn(|| it.main("probe").ok()));
            let worked = hosts.main(&command);
            let finished = [&hosts, &idle].map(|it| it.main("finish"));
            let [ours, control] = probes.map(|probe| probe.join().ok().flatten());
            finished.into_iter().try_fold(worked?, |_, next| next)?;
            Outcome::Ok(ours.zip(control).ok_or("a probe failed")?)
        })?;
        let (ours, control) = (sorted(&[ours])?, sorted(&[control])?);
        let longest = percentile(&ours, 100.0)?;
        println!(
            "{what} {objects} objects: calls to other servers take up to {longest} us (99.9 %: {}), \
             and those to an idle cluster {} us (99.9 %: {}): {:.2} times the heartbeat (limit 0.2)",
            percentile(&ours, 99.9)?,
            percentile(&control, 100.0)?,
            percentile(&control, 99.9)?,
            longest as f64 / HEARTBEAT_MICROSECONDS
        );
    }
    Ok(())
}

/// Prints the latency of calls that modify one object, before, during and after a backup, which forces a
/// host to take a snapshot. Then compares a restart of all hosts with reading their files.
pub fn snapshot(program: &Path, objects: u64, bytes: u64) -> Outcome<()> {
    let mut hosts = Hosts::new(program, 3)?;
    hosts.fill("objects", objects, bytes)?;
    let touch = |hosts: &Hosts, seconds| hosts.main(&format!("touch {objects} {seconds}"));
    let mut usual = vec![touch(&hosts, USUAL_SECONDS)?];
    let mut backup = hosts.backup()?;
    let mut busy = Vec::new();
    while backup.try_wait()?.is_none() {
        busy.push(touch(&hosts, BUSY_SECONDS)?);
    }
    if !backup.wait()?.success() {
        return Err("the backup failed".into());
    }
    usual.push(touch(&hosts, USUAL_SECONDS)?);
    let (usual, busy) = (
        percentile(&sorted(&usual)?, 99.0)?,
        percentile(&sorted(&busy)?, 99.0)?,
    );
    println!(
        "p99 latency is {usual} us normally and {busy} us during a snapshot: {:.1} times",
        busy as f64 / usual as f64
    );

    hosts.stop()?;
    let begun = Instant::now();
    let read = read_all(hosts.folder.path())?;
    let reading = begun.elapsed();
    let begun = Instant::now();
    hosts.start()?;
    hosts.main("size")?;
    let starting = begun.elapsed();
    println!(
        "first reply {starting:.1?} after restarting all hosts; reading their {} MiB takes \
         {reading:.1?}: {:.1} times",
        read >> 20,
        starting.as_secs_f64() / reading.as_secs_f64()
    );
    Ok(())
}

/// Parses the latencies that clients have printed, in microseconds and one per line.
fn sorted(printed: &[String]) -> Outcome<Vec<u64>> {
    let lines = printed.iter().flat_map(|text| text.lines());
    let mut times: Vec<u64> = lines.map(str::parse).collect::<Result<_, _>>()?;
    times.sort_unstable();
    Ok(times)
}

fn percentile(sorted: &[u64], percent: f64) -> Outcome<u64> {
    let last = sorted
        .len()
        .checked_sub(1)
        .ok_or("no calls were measured")?;
    Ok(sorted[(last as f64 * percent / 100.0) as usize])
}

/// Reads all files below `folder` and returns their total size in bytes.
fn read_all(folder: &Path) -> Outcome<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        bytes += if path.is_dir() {
            read_all(&path)?
        } else {
            fs::read(&path)?.len() as u64
        };
    }
    Ok(bytes)
}
