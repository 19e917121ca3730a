//! The result of a simulated run, and its text form.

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

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults = self.struck.len();
        writeln!(
            f,
            "-- {:.6} s simulated, {faults} faults, {} events, trace {:016x}",
            self.lasted.as_secs_f64(),
            self.events,
            self.trace
        )?;
        if faults > 0 {
            let of_a_kind = |(name, (all, effective)): (_, (usize, usize))| match effective == all {
                true => format!("{name} {all}"),
                false => format!("{name} {effective} of {all}"),
            };
            let kinds: Vec<String> = effects(&self.struck).into_iter().map(of_a_kind).collect();
            writeln!(f, "-- faults that had an effect: {}", kinds.join(", "))?;
        }
        if let Some(how) = &self.stopped {
            writeln!(f, "-- stopped, which is allowed: {how}")?;
        }
        if let Some(found) = &self.found {
            writeln!(f, "-- found: {found}")?;
        }
        Ok(())
    }
}
