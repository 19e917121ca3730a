//! One run of the suite, from its seed to its report.

use crate::check::{Violation, check};
use crate::clients::Clients;
use crate::coverage::Coverage;
use crate::episodes::play;
use crate::operator::{Operator, SECOND, SharedDiary, Step};
use crate::protocols::Protocol;
use crate::versions::{Source, Version};
use cmsl_runtime::kernel::options::REPLACE_AFTER;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::{Cluster, ScriptReport, Settings, run_script};
use std::fmt::Write as _;
use std::time::Duration;

/// Time limit of a run, in virtual time.
const AT_MOST: Duration = Duration::from_secs(900);

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Run {
    /// If a guarantee was broken: the seed, the operations that show it, and the faults and actions
    /// of the run.
    pub failure: Option<String>,
    /// The faults and actions of the run, together with the logs of all hosts.
    pub log: String,
    /// The events that took effect.
    pub coverage: Coverage,
    /// The names of the operator's completed episodes and procedures, in order.
    pub events: Vec<&'static str>,
    /// Duration of the run, in virtual time.
    pub lasted: Duration,
    /// A hash of the times of all events. Identical runs have the same trace.
    pub trace: u64,
}

/// Runs the suite once.
///
/// # Errors
/// Fails if the operating system cannot start a thread.
pub fn run(protocol: Protocol, seed: u64) -> Result<Run, String> {
    run_with(protocol, seed, |operator| play(operator, None))
}

/// Like [`run`], but repeats one episode, which must always be possible.
///
/// # Errors
/// Fails if the operating system cannot start a thread.
pub fn run_episode(protocol: Protocol, seed: u64, name: &'static str) -> Result<Run, String> {
    run_with(protocol, seed, move |operator| play(operator, Some(name)))
}

/// Like [`run`], but the operator follows the given script instead of the suite's episodes.
///
/// # Errors
/// Fails if the operating system cannot start a thread.
pub fn run_with(
    protocol: Protocol,
    seed: u64,
    script: impl FnOnce(&mut Operator) -> Step + Send + 'static,
) -> Result<Run, String> {
    run_source(Source::Servers, protocol, seed, script)
}

pub(crate) fn run_source(
    source: Source,
    protocol: Protocol,
    seed: u64,
    script: impl FnOnce(&mut Operator) -> Step + Send + 'static,
) -> Result<Run, String> {
    let settings = settings(seed, protocol.machines());
    let (clients, diary) = (Clients::default(), SharedDiary::default());
    clients.board().reads = protocol.reads;
    clients.board().has_cells = protocol.has_cells();
    clients.board().has_relays = protocol.has_relays();
    let shared = (clients.clone(), diary.clone());
    let report = run_script(source.program(Version::First), settings, move |cluster| {
        let (clients, diary) = shared;
        let mut operator = Operator::new(
            cluster,
            source,
            (protocol, settings),
            clients,
            diary.clone(),
        );
        if let Err(violation) = script(&mut operator) {
            operator.note(operator.cluster.status().to_text());
            diary.lock().violation = Some(violation);
        }
    })?;
    let history = std::mem::take(&mut clients.board().history);
    let diary = std::mem::take(&mut *diary.lock());
    // A wrong reply says more than the stuck cluster that it may have led to.
    let violation = check(&history, &protocol).err();
    let violation = violation.or(report.found.clone().map(Violation::from));
    let mut story = story(&diary.lines, &report);
    let failure = violation.or(diary.violation).map(|violation| {
        let mut text = format!("found: {} seed {seed}: {}\n", protocol.name, violation.what);
        for operation in violation.operations {
            let _ = writeln!(text, "  {operation}");
        }
        format!("{text}{settings:?}\n{}", in_order(story.clone()))
    });
    let logged = report.log.iter();
    story.extend(logged.map(|it| {
        (
            it.at,
            format!("  {}: {}", Cluster::name(it.machine), it.text),
        )
    }));
    Ok(Run {
        failure,
        log: in_order(story),
        coverage: Coverage::of(&protocol, &diary.events, &history, &report),
        events: diary.events,
        lasted: report.lasted,
        trace: report.trace,
    })
}

/// Chooses the limits of a run. Small limits make servers evict sessions and move replicas and leaders.
fn settings(seed: u64, machines: u16) -> Settings {
    let mut random = Random::new(!seed);
    Settings {
        seed,
        machines,
        replace_after: if random.one_in(2) {
            SECOND * 4
        } else {
            REPLACE_AFTER
        },
        sessions: (!random.one_in(3)).then(|| 6 + random.below(3) as usize),
        reply_bytes: random.one_in(4).then_some(200),
        balance_after: SECOND * if random.one_in(2) { 1 } else { 10 },
        at_most: AT_MOST,
    }
}

/// Returns the operator's actions and the injected faults, each with its time.
fn story(actions: &[(Duration, String)], report: &ScriptReport) -> Vec<(Duration, String)> {
    let faults = report
        .injected
        .iter()
        .map(|it| (it.strike.since, it.strike.fault.to_string()));
    actions.iter().cloned().chain(faults).collect()
}

pub(crate) fn in_order(mut lines: Vec<(Duration, String)>) -> String {
    lines.sort_by_key(|(at, _)| *at);
    lines.iter().fold(String::new(), |mut text, (at, line)| {
        let _ = writeln!(text, "{:.6} s: {line}", at.as_secs_f64());
        text
    })
}
