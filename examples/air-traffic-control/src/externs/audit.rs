//! The audit at the end of a run, which checks that the database has neither lost nor duplicated a
//! report.
//!
//! Each sensor numbers its reports, sends them in batches, and logs them in a file, its *journal*
//! (see `journal.rs`). A sensor that replaces a dead one has the next *generation* and its own
//! journal. The audit compares the journals with the state of each replica of the database.
//!
//! A separate process (this executable's `inspect` command) fetches the committed state of each
//! replica, without calling the database. The audit relies on this state and the journals, not on
//! the statistics that the running program reports.

use super::entries::Entries;
use crate::data::AccountResult;
use cmsl_runtime::Outside;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// Maximum time to wait for all replicas to reach the same log index.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// The reports of one sensor that a replica holds: all sequence numbers up to `last`, plus `ahead`
/// further reports that follow a missing one.
#[derive(Debug, Default, Clone, PartialEq)]
struct Held {
    last: i64,
    ahead: i64,
    count: i64,
    twice: i64,
    digest: i64,
}

/// One replica's state, as reported by `database::audit`.
#[derive(Debug, Default, Clone, PartialEq)]
struct Replica {
    issued: i64,
    state_hash: String,
    track_hash: String,
    sensors: BTreeMap<i64, Held>,
}

/// Compares the journals in `folder` with the replicas of server `name`. `alive` lists the sensors
/// that reached the end of the feed.
pub fn account_for(
    outside: &mut Outside,
    folder: &str,
    name: &str,
    alive: &[i32],
) -> Result<AccountResult, String> {
    let journals = journals(outside, folder)?;
    let replicas = converged_replicas(outside, name)?;
    Ok(compare(&journals, &replicas, alive))
}

/// Like `account_for`, for a database that runs inside `main` or whose replicas cannot be read.
/// `state` is the result of its `audit` method.
pub fn account_of(
    outside: &mut Outside,
    folder: &str,
    state: &str,
    alive: &[i32],
) -> Result<AccountResult, String> {
    let journals = journals(outside, folder)?;
    let replica = replica(0, String::new(), state)?;
    Ok(compare(&journals, &[replica], alive))
}

fn compare(journals: &[Entries], replicas: &[Replica], alive: &[i32]) -> AccountResult {
    let mut account = AccountResult {
        replicas: i64::try_from(replicas.len()).unwrap_or(i64::MAX),
        longest_gap: longest_gap(journals),
        ..AccountResult::default()
    };
    let newest = |journal: &Entries| {
        journals
            .iter()
            .filter(|other| other.sensor == journal.sensor)
            .all(|other| other.generation <= journal.generation)
    };
    for journal in journals {
        let lives = alive
            .iter()
            .any(|sensor| i64::from(*sensor) == journal.sensor);
        if lives && newest(journal) {
            account.sent += journal.sent;
            account.acknowledged += journal.acknowledged;
        } else if !lives {
            account.abandoned += journal.sent - journal.acknowledged;
        }
        let lost = replicas.iter().map(|replica| lost(journal, replica)).max();
        account.lost = account.lost.max(0) + lost.unwrap_or(journal.acknowledged);
    }
    let doubled = replicas
        .iter()
        .map(|replica| replica.sensors.values().map(twice).sum());
    account.duplicates = doubled.max().unwrap_or(0);
    account.state_hash = same(replicas.iter().map(|replica| replica.state_hash.as_str()));
    account.track_hash = same(replicas.iter().map(|replica| replica.track_hash.as_str()));
    account
}

/// Returns the common value of the strings, or a message that lists the differing values.
fn same<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    let distinct: std::collections::BTreeSet<&str> = texts.collect();
    match distinct.len() {
        1 => distinct.first().copied().unwrap_or_default().to_owned(),
        _ => format!(
            "differs: {}",
            distinct.into_iter().collect::<Vec<_>>().join(" ")
        ),
    }
}

/// Counts the reports that the journal records as acknowledged but the replica does not hold.
fn lost(journal: &Entries, replica: &Replica) -> i64 {
    let held = replica
        .sensors
        .get(&journal.sensor)
        .cloned()
        .unwrap_or_default();
    // `held.ahead` counts the reports that follow a missing sequence number. Some of them may never
    // have been acknowledged, so they cannot stand in for acknowledged ones.
    let unacknowledged = journal.sent - journal.acknowledged;
    let ahead = (held.ahead - unacknowledged).max(0);
    let missing = (journal.acknowledged - held.last - ahead).max(0);
    // Even if all sequence numbers are present, the reports could differ. Compare the digests.
    let comparable = journal.after == 0
        && journal.sent == journal.acknowledged
        && held.last == journal.sent
        && held.ahead == 0;
    if comparable && held.digest != journal.digest {
        return journal.acknowledged.max(1);
    }
    missing
}

/// Counts the reports that the replica accepted more than once.
fn twice(held: &Held) -> i64 {
    held.twice.max(held.count - held.last - held.ahead).max(0)
}

/// The sending or acknowledgement of a batch of reports. `longest_gap` sorts these by time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Sent,
    /// Sent by a sensor that died before the acknowledgement. The batch counts as waiting until the
    /// next acknowledgement to any sensor.
    SentUnacknowledged,
    Answered,
}

/// Returns the longest time, in seconds, during which reports were waiting and nothing was
/// committed. A gap starts when the first waiting batch is sent, or at the previous
/// acknowledgement, and ends at the next acknowledgement. For the summarised part of a journal, the
/// longest latency of a batch is used, which is an upper bound.
fn longest_gap(journals: &[Entries]) -> f64 {
    let most = |of: fn(&Entries) -> i64| journals.iter().map(of).max().unwrap_or(0);
    let summarised = most(|journal| journal.summarised);
    let mut events: Vec<(i64, Event)> = Vec::new();
    for journal in journals {
        let answered = journal.acknowledgements.len();
        for (index, time) in journal.sendings.iter().enumerate() {
            if index < answered {
                events.push((*time, Event::Sent));
            } else if *time >= summarised {
                // For an earlier batch, the acknowledgement that ended the wait may be missing.
                events.push((*time, Event::SentUnacknowledged));
            }
        }
        events.extend(
            journal
                .acknowledgements
                .iter()
                .map(|time| (*time, Event::Answered)),
        );
    }
    events.sort_unstable();
    let (mut waiting, mut in_vain, mut since) = (0, 0, 0);
    let mut longest = most(|journal| journal.longest_wait);
    for (time, what) in events {
        match what {
            Event::Answered => {
                longest = longest.max(time - since);
                since = time;
                waiting -= 1 + in_vain;
                in_vain = 0;
            }
            Event::Sent | Event::SentUnacknowledged => {
                if waiting == 0 {
                    since = time;
                }
                waiting += 1;
                in_vain += i64::from(what == Event::SentUnacknowledged);
            }
        }
    }
    // A gap is never zero: round one below the clock's resolution up to a microsecond.
    longest.max(1) as f64 / 1e6
}

fn journals(outside: &Outside, folder: &str) -> Result<Vec<Entries>, String> {
    let failed = |why: std::io::Error| format!("cannot read the journals in `{folder}`: {why}");
    let mut journals = Vec::new();
    outside.create_folder(folder).map_err(failed)?;
    for name in outside.list(folder).map_err(failed)? {
        let path = Path::new(folder).join(name);
        if path
            .extension()
            .is_some_and(|extension| extension == "journal")
        {
            let name = path
                .file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned();
            let generation = name.rsplit('-').next().and_then(|text| text.parse().ok());
            let text = outside.read_text(&path).map_err(failed)?;
            journals.push(Entries::parse(&text, generation.unwrap_or(0)));
        }
    }
    journals.sort_by_key(|journal| (journal.sensor, journal.generation));
    Ok(journals)
}

/// Reads all reachable replicas once they have reached the same log index, or after `CONVERGENCE_TIMEOUT`.
fn converged_replicas(outside: &Outside, name: &str) -> Result<Vec<Replica>, String> {
    let begun = outside.monotonic();
    loop {
        let read = replicas(outside, name);
        if let Ok(replicas) = &read
            && let Some(first) = replicas.first()
            && replicas
                .iter()
                .all(|replica| replica.issued == first.issued)
        {
            return read;
        }
        if outside.monotonic() - begun > CONVERGENCE_TIMEOUT {
            return read;
        }
        outside.sleep(Duration::from_millis(100));
    }
}

fn replicas(outside: &Outside, name: &str) -> Result<Vec<Replica>, String> {
    let mut replicas = Vec::new();
    for line in inspected(outside, name)? {
        let text = |key: &str| value_of(&line, key).unwrap_or_default();
        let issued = text("issued").parse().unwrap_or(-1);
        replicas.push(replica(
            issued,
            text("state_hash").to_owned(),
            text("result"),
        )?);
    }
    if replicas.is_empty() {
        return Err(format!("no replica of `{name}` could be read"));
    }
    Ok(replicas)
}

/// Parses `tracks HASH|sensor NUMBER LAST AHEAD COUNT TWICE DIGEST|…`.
fn replica(issued: i64, state_hash: String, text: &str) -> Result<Replica, String> {
    let mut replica = Replica {
        issued,
        state_hash,
        ..Replica::default()
    };
    for part in text.split('|') {
        if let Some(hash) = part.strip_prefix("tracks ") {
            replica.track_hash = hash.to_owned();
        } else if let Some(numbers) = part.strip_prefix("sensor ") {
            let numbers: Vec<i64> = numbers
                .split(' ')
                .filter_map(|word| word.parse().ok())
                .collect();
            let [sensor, last, ahead, count, twice, digest] = numbers.as_slice() else {
                return Err(format!(
                    "cannot parse the audit result of a replica: {part}"
                ));
            };
            let held = Held {
                last: *last,
                ahead: *ahead,
                count: *count,
                twice: *twice,
                digest: *digest,
            };
            replica.sensors.insert(*sensor, held);
        }
    }
    Ok(replica)
}

/// Returns the number of leader changes after the first election, or -1 if it is unknown.
pub fn failovers(outside: &mut Outside, name: &str) -> i64 {
    let changes = inspected(outside, name).map(|lines| {
        lines
            .iter()
            .filter_map(|line| value_of(line, "leader_changes")?.parse().ok())
            .max()
    });
    changes.ok().flatten().unwrap_or(-1)
}

/// Runs this executable's `inspect` command and returns one line of JSON per replica.
fn inspected(outside: &Outside, name: &str) -> Result<Vec<String>, String> {
    let cluster = cluster(outside)?;
    let text = this_program(&[
        "inspect",
        "--cluster",
        &cluster,
        "--server",
        name,
        "--method",
        "audit",
    ])?;
    let lines = text.lines().filter(|line| line.starts_with('{'));
    Ok(lines.map(str::to_owned).collect())
}

/// Extracts the number or string stored under `key` in a line of JSON. Quotation marks inside
/// strings are escaped, so the key cannot match inside a value. The strings extracted here contain
/// no quotation marks.
fn value_of<'l>(line: &'l str, key: &str) -> Option<&'l str> {
    let (_, value) = line.split_once(&format!("\"{key}\":"))?;
    match value.strip_prefix('"') {
        Some(text) => text.split('"').next(),
        None => value.split([',', '}']).next(),
    }
}

/// Whether the replicas can be read, which requires a cluster of real processes. In a simulation,
/// the simulator compares the replicas instead.
pub fn shows_replicas(outside: &mut Outside) -> bool {
    cluster(outside).is_ok()
}

fn cluster(outside: &Outside) -> Result<String, String> {
    outside.variable("CMSL_CLUSTER").ok_or_else(|| {
        "replicas can only be read in a cluster: start the program with `cmsl run`".to_owned()
    })
}

/// Runs this executable in a child process and returns its standard output.
#[expect(
    clippy::disallowed_types,
    reason = "the audit must be independent of the program, and a simulation never calls this"
)]
fn this_program(arguments: &[&str]) -> Result<String, String> {
    use std::process::{Command, Stdio};
    let program = std::env::current_exe().map_err(|why| why.to_string())?;
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .map_err(|why| format!("cannot start the audit: {why}"))?;
    if output.status.success() {
        return String::from_utf8(output.stdout).map_err(|why| why.to_string());
    }
    Err(String::from_utf8_lossy(&output.stderr).trim().to_owned())
}
