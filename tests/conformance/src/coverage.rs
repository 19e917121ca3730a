//! Counts how often each kind of event took effect, so that a search which no longer reaches a case
//! shows a zero.

use crate::episodes::episodes;
use crate::history::{History, Outcome};
use crate::protocols::Protocol;
use cmsl_runtime::sim::{ScriptReport, effects};
use std::collections::BTreeMap;
use std::fmt;

/// The operator's procedures that only some episodes need.
const PROCEDURES: &[&str] = &[
    "bootstrap with --peers",
    "bootstrap with invitations",
    "interrupted method is abandoned",
    "previous version unblocks a server",
];

/// Events in the kernels, each with a part of its log line.
const LOGGED: &[(&str, &str)] = &[
    (
        "host with an empty folder is excluded",
        "its data folder is empty",
    ),
    ("host is replaced", "was replaced by a new host"),
    ("host is removed", "was removed from the cluster"),
    ("replica moves away", "has moved to another host"),
    ("replica finds a copied folder", "was copied or moved"),
    (
        "replica finds its folder missing",
        "the data of this replica is missing",
    ),
    (
        "method waits for the previous version",
        "a method was interrupted",
    ),
    ("clock is ignored", "ahead of most hosts"),
    ("time is frozen", "now () is frozen"),
];

/// Events that clients see, each with a part of the exception's message.
const RAISED: &[(&str, &str)] = &[
    ("session or reply is evicted", "has forgotten this"),
    ("server is deleted", "was deleted"),
    (
        "call is settled as not executed",
        "settle () returned false",
    ),
];

/// The number of events of each kind, by group and name.
#[derive(Clone, Debug, Default)]
pub struct Coverage(BTreeMap<(&'static str, &'static str), usize>);

impl Coverage {
    pub(crate) fn of(
        protocol: &Protocol,
        events: &[&'static str],
        history: &History,
        report: &ScriptReport,
    ) -> Self {
        let procedures = PROCEDURES.iter().filter(|_| !protocol.is_byzantine());
        let names = episodes(protocol)
            .map(|it| it.name)
            .chain(procedures.copied());
        let mut coverage = Self(names.map(|name| (("operator", name), 0)).collect());
        let mut count = |group, name, count| *coverage.0.entry((group, name)).or_default() += count;
        events.iter().for_each(|name| count("operator", *name, 1));
        for (name, (_, effective)) in effects(&report.injected) {
            count("fault", name, effective);
        }
        if protocol.has_turns() {
            count("call", "turn is won", history.turns.len());
        }
        count("fault", "lie", report.lies as usize);
        for (name, part) in LOGGED {
            let lines = report.log.iter().filter(|line| line.text.contains(part));
            count("kernel", name, lines.count());
        }
        for operation in &history.operations {
            let group = if operation.through.is_some() {
                "nested call"
            } else {
                "call"
            };
            let (name, why) = match &operation.outcome {
                Outcome::Answered(_) => ("answered", ""),
                Outcome::Executed => ("settled as executed", ""),
                Outcome::Failed(why) => ("server_failed", &**why),
                Outcome::Unknown(why) => ("outcome unknown", &**why),
            };
            count(group, name, 1);
            for (name, part) in RAISED {
                count("call", name, usize::from(why.contains(part)));
            }
        }
        coverage
    }

    /// Adds the events of another run.
    pub fn add(&mut self, other: &Self) {
        for (kind, count) in &other.0 {
            *self.0.entry(*kind).or_default() += count;
        }
    }

    /// Returns the names of the operator's episodes that never completed.
    #[must_use]
    pub fn missed_episodes(&self, protocol: &Protocol) -> Vec<&'static str> {
        let names = episodes(protocol).map(|episode| episode.name);
        names
            .filter(|name| self.0.get(&("operator", name)) == Some(&0))
            .collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows = self.0.iter();
        rows.try_for_each(|((group, name), count)| writeln!(f, "{count:8}  {group}: {name}"))
    }
}
