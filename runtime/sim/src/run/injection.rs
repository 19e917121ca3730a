//! The faults of a program's run, including *outages*: faults that heal, but that make servers
//! unavailable to their callers while they last.

use super::super::clocks::Skew;
use super::super::faults::{Fault, Kind, ScheduledFault};
use super::super::{BEGIN, Faults, Simulation};
use cmsl_base::identity::HostId;
use cmsl_base::random::Random;
use std::fmt;
use std::time::Duration;

/// Ends the line of a fault that is injected even if a server does not tolerate it.
const OUTAGE: &str = " (outage)";

/// Maximum error of a clock that is set: a year.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// A fault with its start time. Its text form is a line of a `.faults` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Injection {
    /// A fault of a host. It is dropped if it exceeds a tolerance that the run must respect.
    Tolerated(ScheduledFault),
    /// A fault of a host, regardless of the tolerances.
    Outage(ScheduledFault),
    /// The machine of `main` is partitioned from all hosts.
    MainCutOff { since: Duration, lasts: Duration },
    /// The system clock of a running host is set to be wrong by this much.
    ClockStep {
        since: Duration,
        host: HostId,
        direction: Direction,
        by: Duration,
    },
}

/// The direction in which a clock is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Ahead,
    Behind,
}

impl Direction {
    fn words(self) -> &'static str {
        match self {
            Self::Ahead => "has its clock set ahead by",
            Self::Behind => "has its clock set back by",
        }
    }
}

impl Injection {
    /// Parses a `.faults` file.
    pub(super) fn all_in(text: &str) -> Result<Vec<Self>, String> {
        let (mut own, mut others) = (Vec::new(), String::new());
        for line in text.lines() {
            match Self::in_line(line.trim()) {
                Some(injection) => own.push(injection),
                None => others.push_str(line),
            }
            others.push('\n');
        }
        let tolerated = match Faults::of_text(&others)? {
            Faults::These(faults) => faults,
            Faults::None | Faults::Random => Vec::new(),
        };
        Ok(tolerated
            .into_iter()
            .map(Self::Tolerated)
            .chain(own)
            .collect())
    }

    /// Parses the lines that `Faults::of_text` does not know.
    fn in_line(line: &str) -> Option<Self> {
        let line = line.strip_prefix("-- ").unwrap_or(line);
        if let Some(fault) = line.strip_suffix(OUTAGE) {
            return fault.parse().ok().map(Self::Outage);
        }
        // The other lines have the same parts as that of a host that is cut off.
        let as_cut = |words: &str, instead: &str| {
            let (before, after) = line.split_once(words)?;
            format!("{before}{instead}{after}")
                .parse::<ScheduledFault>()
                .ok()
        };
        if let Some(ScheduledFault { since, fault }) =
            as_cut("main is cut off for", "host1 is cut off for")
        {
            let lasts = fault.lasts;
            return Some(Self::MainCutOff { since, lasts });
        }
        [Direction::Ahead, Direction::Behind]
            .into_iter()
            .find_map(|direction| {
                let ScheduledFault { since, fault } = as_cut(direction.words(), "is cut off for")?;
                Some(Self::ClockStep {
                    since,
                    host: fault.host,
                    direction,
                    by: fault.lasts,
                })
            })
    }

    /// Returns the start time, measured from the beginning of the run.
    pub(crate) fn since(self) -> Duration {
        match self {
            Self::Tolerated(fault) | Self::Outage(fault) => fault.since,
            Self::MainCutOff { since, .. } | Self::ClockStep { since, .. } => since,
        }
    }

    /// Returns the time for which the fault can hold up the program.
    pub(crate) fn lasts(self) -> Duration {
        match self {
            Self::Tolerated(fault) | Self::Outage(fault) => fault.fault.lasts,
            Self::MainCutOff { lasts, .. } | Self::ClockStep { by: lasts, .. } => lasts,
        }
    }

    /// Returns the fault if it is of one of the kinds in [`Kind`].
    pub(crate) fn of_host(self) -> Option<ScheduledFault> {
        match self {
            Self::Tolerated(fault) | Self::Outage(fault) => Some(fault),
            Self::MainCutOff { .. } | Self::ClockStep { .. } => None,
        }
    }

    pub(crate) fn host(self) -> Option<HostId> {
        match self {
            Self::Tolerated(fault) | Self::Outage(fault) => Some(fault.fault.host),
            Self::ClockStep { host, .. } => Some(host),
            Self::MainCutOff { .. } => None,
        }
    }

    pub(crate) fn is_outage(self) -> bool {
        matches!(self, Self::Outage(_) | Self::MainCutOff { .. })
    }

    /// Returns the name of its kind for reports, unless a [`Kind`] provides it.
    pub(crate) fn own_name(self) -> Option<&'static str> {
        match self {
            Self::Tolerated(_) | Self::Outage(_) => None,
            Self::MainCutOff { .. } => Some("main cut off"),
            Self::ClockStep { .. } => Some("clock step"),
        }
    }

    /// Returns the text form without the start time.
    pub(crate) fn what(self) -> String {
        match self {
            Self::Tolerated(fault) => fault.fault.to_string(),
            Self::Outage(fault) => format!("{}{OUTAGE}", fault.fault),
            Self::ClockStep {
                host,
                direction,
                by,
                ..
            } => {
                format!(
                    "host{} {} {:.6} s",
                    host.0 + 1,
                    direction.words(),
                    by.as_secs_f64()
                )
            }
            Self::MainCutOff { lasts, .. } => {
                format!("main is cut off for {:.6} s", lasts.as_secs_f64())
            }
        }
    }
}

impl fmt::Display for Injection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.6} s: {}", self.since().as_secs_f64(), self.what())
    }
}

impl Simulation {
    /// Injects a fault if `main` is still running and the fault is possible. Returns whether it was
    /// injected, except that this is always false for a tolerated fault.
    pub(super) fn try_to_inject(&mut self, injection: Injection) -> Result<bool, String> {
        if self.shared.inner().status.is_some() {
            return Ok(false);
        }
        match injection {
            Injection::Tolerated(fault) => return self.inject(fault).map(|()| false),
            Injection::Outage(fault) if self.is_possible(fault.fault) => self.fail(fault),
            Injection::Outage(_) => return Ok(false),
            Injection::MainCutOff { since, lasts } => self.cut_off_main(since + lasts),
            Injection::ClockStep {
                host,
                direction,
                by,
                ..
            } => {
                let nanos = i64::try_from(by.min(CLOCK_ERROR_MAX).as_nanos()).unwrap_or_default();
                let ahead = if direction == Direction::Ahead {
                    nanos
                } else {
                    -nanos
                };
                let mut inner = self.shared.inner();
                let skew = Skew::at(inner.now, ahead, 0);
                inner.clocks.set(host, skew);
            }
        }
        (self.tell)(&format!("-- {injection}"));
        Ok(true)
    }

    /// Whether a fault can be combined with those that its host already has. A partition always can.
    fn is_possible(&self, fault: Fault) -> bool {
        let mut broken = self.failing().map(|other| other.host).chain(self.gone());
        fault.kind == Kind::Cut || broken.all(|host| host != fault.host)
    }

    /// Delays all further messages to and from `main`. A link delivers its messages in order, so it
    /// is enough to reserve an arrival at the end of the outage on each link.
    fn cut_off_main(&mut self, until: Duration) {
        let network = &mut self.shared.inner().network;
        let mut random = Random::new(self.options.seed);
        for host in (0..self.options.hosts).map(|host| Some(HostId(host))) {
            network.arrival(None, host, BEGIN + until, &mut random);
            network.arrival(host, None, BEGIN + until, &mut random);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn injections_round_trip_through_text() {
        let lines = [
            "1.000000 s: host1 is cut off for 2.000000 s",
            "1.500000 s: host2 is cut off for 12.000000 s (outage)",
            "3.000001 s: main is cut off for 11.000000 s",
            "4.000000 s: host3 has its clock set back by 0.250000 s",
        ];
        let read = Injection::all_in(&format!("seed: 4\n{}", lines.join("\n"))).unwrap();
        let written: Vec<String> = read.iter().map(ToString::to_string).collect();
        assert_eq!(written, lines);
    }

    #[test]
    fn invalid_outage_is_rejected_with_its_line_number() {
        let text =
            "1.000000 s: main is cut off for 1.000000 s\n2.000000 s: main is slow for 1.000000 s";
        let why = Injection::all_in(text).unwrap_err();
        assert!(why.starts_with("line 2: "), "{why}");
    }
}
