//! The result of a simulated run, and its text form.

mod deadlock;
mod history;
mod line;
mod outcome;

pub(crate) use history::History;
pub(crate) use line::abridge;
pub(crate) use outcome::Outcome;

use super::{InjectedFault, effects};
use std::fmt;
use std::time::Duration;

/// The result of a simulated run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The exit status of `main`, or `None` if it did not exit.
    pub status: Option<i32>,
    /// The injected faults, each with its time and the number of operations that it affected.
    pub struck: Vec<InjectedFault>,
    /// The problem that the run found, if any.
    pub found: Option<String>,
    /// A description of how the program stopped, if it did so in a run whose faults may exceed the
    /// servers' tolerances.
    pub stopped: Option<String>,
    /// Duration of the run, in virtual time.
    pub lasted: Duration,
    /// Number of events processed.
    pub events: u64,
    /// A hash of the times of all events. Identical runs have the same trace.
    pub trace: u64,
    /// A diagram of the last seconds as SVG, if one was requested.
    pub picture: Option<String>,
}

impl Report {
    /// Returns the lines about the run as a whole. `others` has the kind of each fault that `struck`
    /// does not list.
    fn summary(&self, others: &[&'static str]) -> Vec<String> {
        let faults = self.struck.len() + others.len();
        let plural = if faults == 1 { "" } else { "s" };
        let mut lines = vec![format!(
            "{:.6} s simulated, {faults} fault{plural}, {} events, trace {:016x}",
            self.lasted.as_secs_f64(),
            self.events,
            self.trace
        )];
        let mut effects = effects(&self.struck);
        for name in others {
            let (all, effective) = effects.entry(name).or_default();
            (*all, *effective) = (*all + 1, *effective + 1);
        }
        let is_untested = effects.values().all(|(_, effective)| *effective == 0);
        if faults > 0 {
            let of_a_kind = |(name, (all, effective)): (_, (usize, usize))| match effective == all {
                true => format!("{name} {all}"),
                false => format!("{name} {effective} of {all}"),
            };
            let kinds: Vec<String> = effects.into_iter().map(of_a_kind).collect();
            lines.push(format!("faults that had an effect: {}", kinds.join(", ")));
        }
        if is_untested && self.found.is_none() {
            lines
                .push("this run met no fault, so it says nothing about fault tolerance".to_owned());
        }
        lines.extend(
            self.stopped
                .iter()
                .map(|how| format!("stopped, which is allowed: {how}")),
        );
        lines
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = self.found.iter().map(|found| format!("found: {found}"));
        found
            .chain(self.summary(&[]))
            .try_for_each(|line| writeln!(f, "-- {line}"))
    }
}
