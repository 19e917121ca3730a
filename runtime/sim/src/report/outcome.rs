//! The outcome of a program's run for its author: what failed, and the history that led to it.

use super::super::BEGIN;
use super::super::record::Story;
use super::super::run::Problem;
use super::Report;
use super::history::History;
use super::line::{abridge, seconds};
use cmsl_base::clock::Time;
use cmsl_client::world::Failure;
use cmsl_object::value::Timestamp;
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::iter::repeat_n;

/// Maximum number of unfinished calls, and of servers, that a report lists.
const LISTED_MAX: usize = 8;

const DEADLOCK_HELP: &str =
    "help: remove one of these calls, for example by passing its result as an argument instead";

/// The result of a trial.
pub struct Outcome {
    pub report: Report,
    pub(crate) problem: Option<Problem>,
    pub(crate) story: Story,
    /// The time at which `main` exited.
    pub(crate) exited: Option<Time>,
    /// Number of lying hosts. They are not in the JSON counts, because a summary of many runs names them itself.
    pub(crate) liars: usize,
    /// Whether the whole history is shown, even if nothing failed.
    pub shows_everything: bool,
}

impl Problem {
    /// Returns the first line of the report.
    pub(crate) fn headline(&self) -> String {
        match self {
            Self::Check(_, failure) | Self::Uncaught(failure) => {
                format!("{}: {}", failure.class, failure.message)
            }
            Self::Status(status) => format!("main exited with status {status}"),
            Self::Hang(limit) => format!("main has not exited after {} s", limit.as_secs()),
            Self::Runtime(why) => why.clone(),
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::Check(..) => "check",
            Self::Uncaught(_) => "exception",
            Self::Status(_) => "status",
            Self::Hang(_) => "hang",
            Self::Runtime(_) => "runtime",
        }
    }

    fn failure(&self) -> Option<&Failure> {
        match self {
            Self::Check(_, failure) | Self::Uncaught(failure) => Some(failure),
            Self::Status(_) | Self::Hang(_) | Self::Runtime(_) => None,
        }
    }

    /// Returns a text that is the same for all runs that fail in the same way.
    fn signature(&self) -> String {
        match self {
            Self::Check(_, failure) | Self::Uncaught(failure) => {
                format!("{} at {}", failure.class, failure.position)
            }
            Self::Status(_) => self.headline(),
            Self::Hang(_) | Self::Runtime(_) => self.headline().replace(char::is_numeric, ""),
        }
    }
}

/// Returns the heading of a history. If the lines contain timestamps, it gives the one of time zero.
fn heading(shown: &[String]) -> String {
    let begin = Timestamp(BEGIN.nanos()).to_string();
    let (day, _) = begin.split_once('T').unwrap_or_default();
    if shown.iter().any(|line| line.contains(day)) {
        format!("history (0 s is {begin}):")
    } else {
        "history:".to_owned()
    }
}

impl Outcome {
    /// Returns the report as text. Every line starts with `-- `.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for line in self.lines().iter().flat_map(|line| line.lines()) {
            let _ = writeln!(text, "-- {line}");
        }
        text
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(history) = self.history() {
            if let Some(problem) = &self.problem {
                lines.push(format!("found: {}", problem.headline()));
                let details = self.details(problem, &history);
                lines.extend(details.iter().map(|line| format!("  {line}")));
            }
            let shown = self.shown(&history);
            lines.extend((!shown.is_empty()).then(|| heading(&shown)));
            lines.extend(shown);
            lines.extend((!history.states.is_empty()).then(|| "last state:".to_owned()));
            let states = history.states.iter().take(LISTED_MAX);
            lines.extend(
                states.map(|(server, (_, state))| format!("  {} {state}", history.server(*server))),
            );
            let more = history.states.len().saturating_sub(LISTED_MAX);
            lines.extend((more > 0).then(|| format!("  and {more} more servers")));
        }
        let mut others = self.other_faults();
        others.extend(repeat_n("lying host", self.liars));
        lines.extend(self.report.summary(&others));
        lines
    }

    /// Returns the outcome for `cmsl sim`, which reads it from the program's standard output.
    pub fn json(&self) -> Value {
        let faults = self.story.faults.iter();
        let faults: Vec<String> = faults.map(|(fault, _)| fault.to_string()).collect();
        let effective = self.report.struck.iter().filter(|fault| fault.times > 0);
        // A `main` that hangs has done all that it will do by its last change.
        let lasted = self
            .exited
            .or(self.story.last_change)
            .unwrap_or(BEGIN)
            .since(BEGIN);
        json!({
            "failure": self.problem.as_ref().map(|problem| self.json_of(problem)),
            "stopped": self.report.stopped,
            "faults": faults,
            "effective_faults": effective.count() + self.other_faults().len(),
            "microseconds": u64::try_from(lasted.as_micros()).unwrap_or(u64::MAX),
            "progress": self.story.progress,
            "text": self.text(),
        })
    }

    fn json_of(&self, problem: &Problem) -> Value {
        let history = self.history().unwrap_or_default();
        let failure = problem.failure();
        let operands = failure.iter().flat_map(|failure| &failure.operands);
        let values = operands.map(|(text, value)| json!({ "expression": text, "value": value }));
        let shown = self.shown(&history);
        json!({
            "kind": problem.kind(),
            "signature": problem.signature(),
            "message": problem.headline(),
            "position": failure.map(|failure| &failure.position).filter(|it| !it.is_empty()),
            "values": values.collect::<Vec<_>>(),
            "history": shown.iter().map(|line| line.trim_start()).collect::<Vec<_>>(),
        })
    }

    fn history(&self) -> Option<History> {
        (self.problem.is_some() || self.shows_everything).then(|| History::of(&self.story))
    }

    fn shown(&self, history: &History) -> Vec<String> {
        if self.shows_everything {
            return history.lines.iter().map(ToString::to_string).collect();
        }
        abridge(&history.lines)
    }

    /// Returns the lines below the headline: the position, the values, and the call in progress.
    fn details(&self, problem: &Problem, history: &History) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(failure) = problem.failure() {
            lines
                .extend((!failure.position.is_empty()).then(|| format!("at {}", failure.position)));
            lines.extend(failure.details.iter().cloned());
        }
        match problem {
            Problem::Check(finished, _) => {
                let server = || format!("a call to {}", history.server(finished.id.server));
                let call = history.calls.get(&finished.id.call).cloned();
                lines.push(format!("in {}", call.unwrap_or_else(server)));
                let changes = finished.changes.join(", ");
                lines.extend((!changes.is_empty()).then(|| format!("which had set {changes}")));
            }
            Problem::Uncaught(_) => {
                let at = self.exited.map_or(0.0, seconds);
                lines.push(format!("which ended main after {at:.3} s"));
            }
            Problem::Hang(_) => {
                if let Some(deadlock) = history.deadlock() {
                    lines.extend([deadlock, DEADLOCK_HELP.to_owned()]);
                }
                let calls = history.unfinished.iter().take(LISTED_MAX);
                lines.extend(
                    calls.map(|(at, call)| {
                        format!("unfinished since {:.3} s: {call}", seconds(*at))
                    }),
                );
            }
            Problem::Status(_) | Problem::Runtime(_) => {}
        }
        lines
    }

    /// Returns the kinds of the faults that the report does not list.
    fn other_faults(&self) -> Vec<&'static str> {
        let faults = self.story.faults.iter();
        faults.filter_map(|(fault, _)| fault.own_name()).collect()
    }
}
