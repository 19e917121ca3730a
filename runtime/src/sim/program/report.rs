//! What a run showed, and its lines for people.

use super::{InjectedFault, effects};
use std::fmt;
use std::time::Duration;

/// What a run showed.
#[derive(Clone, Debug)]
pub struct Report {
    /// How main ended; none if it did not.
    pub status: Option<i32>,
    /// What failed, when, and how often it met something.
    pub struck: Vec<InjectedFault>,
    /// What should not have been.
    pub found: Option<String>,
    /// How the program stopped, where it may.
    pub stopped: Option<String>,
    /// Virtual time.
    pub lasted: Duration,
    /// Events.
    pub events: u64,
    /// Identifies what happened.
    pub trace: u64,
    /// The last seconds as SVG, if that was asked for.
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
            writeln!(f, "-- faults that met something: {}", kinds.join(", "))?;
        }
        if let Some(how) = &self.stopped {
            writeln!(f, "-- stopped, as it may: {how}")?;
        }
        if let Some(found) = &self.found {
            writeln!(f, "-- found: {found}")?;
        }
        Ok(())
    }
}
