//! The faults of a simulated run. They are plain values that can be printed, parsed, and removed
//! one by one to shrink a failing run. Their text form is the syntax of `.faults` files.

use cmsl_base::identity::HostId;
use cmsl_base::random::Random;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Range of the interval between two faults.
pub(crate) const QUIET: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(4));
/// The shorter range for runs in which faults should overlap.
pub(crate) const BUSY: (Duration, Duration) = (Duration::from_millis(1), Duration::from_secs(1));
/// Range of a fault's duration.
const LASTS: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(3));

/// A failure of one host that lasts for some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The affected host.
    pub host: HostId,
    /// The kind of failure.
    pub kind: Kind,
    /// The duration of the failure.
    pub lasts: Duration,
}

/// The kinds of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The kernel crashes and is restarted.
    Crash,
    /// The host loses power, and with it data that was not synced.
    Power,
    /// The kernel crashes and is restarted with a clock that is wrong by up to an hour.
    Clock,
    /// The host is partitioned from all others, in both directions.
    Cut,
    /// No messages reach the host.
    Deaf,
    /// No messages leave the host.
    Mute,
    /// The host is partitioned from this other host.
    Apart(HostId),
    /// The host's connections break, messages in flight are lost, and it cannot open new
    /// connections.
    Reset,
    /// Some messages between this kernel and other kernels are lost, duplicated or delayed.
    Lossy,
    /// The kernel is paused.
    Pause,
    /// The kernel takes up to several milliseconds for each event.
    Slow,
    /// Each disk write is delayed by an eighth of the fault's duration.
    SlowDisk,
    /// The disk fails after a few more operations, which stops the kernel. The kernel is restarted
    /// with a working disk.
    BadDisk,
    /// The disk is full, which stops the kernel. The kernel is restarted when there is space again.
    FullDisk,
    /// The kernel crashes, and one bit on its disk is flipped before the restart.
    Flip,
    /// The kernel crashes, and one block on its disk is zeroed before the restart.
    Zeroed,
    /// The kernel crashes, and one block on its disk is filled with random bytes before the
    /// restart.
    Corrupt,
    /// The kernel crashes. Before the restart, one block overwrites another, and its original
    /// location is zeroed.
    Misdirected,
    /// The kernel crashes and its disk is destroyed, so the host is permanently lost.
    LostDisk,
    /// The host is permanently lost with its disk. When the fault's duration has passed, an operator
    /// invites a replacement, which joins with an empty data folder under the same name and
    /// address. The fault ends once the new host has joined.
    Replaced,
    /// The kernel shuts down gracefully, as on SIGTERM. It is restarted when the fault's duration
    /// has passed, or when it has exited if that is later.
    Stop,
}

/// Every kind with its text in `.faults` files. The host in `Apart` is a placeholder.
const KINDS: [(Kind, &str); 21] = [
    (Kind::Crash, "ends and is started again after"),
    (Kind::Power, "loses its power, and has it again after"),
    (
        Kind::Clock,
        "ends and is started again with a wrong clock after",
    ),
    (Kind::Cut, "is cut off for"),
    (Kind::Deaf, "hears nobody for"),
    (Kind::Mute, "is heard by nobody for"),
    (Kind::Apart(HostId(0)), "do not hear each other for"),
    (
        Kind::Reset,
        "loses its connections, and makes no new ones for",
    ),
    (Kind::Lossy, "has a bad network for"),
    (Kind::Pause, "stands still for"),
    (Kind::Slow, "is slow for"),
    (Kind::SlowDisk, "has a slow disk for"),
    (Kind::BadDisk, "has a failing disk, and a sound one after"),
    (Kind::FullDisk, "has a full disk, and room again after"),
    (
        Kind::Flip,
        "ends and is started again with a flipped bit on its disk after",
    ),
    (
        Kind::Zeroed,
        "ends and is started again with a block of zeros on its disk after",
    ),
    (
        Kind::Corrupt,
        "ends and is started again with a block of garbage on its disk after",
    ),
    (
        Kind::Misdirected,
        "ends and is started again with a misplaced block on its disk after",
    ),
    (Kind::LostDisk, "loses its disk, and is given up after"),
    (
        Kind::Replaced,
        "is lost, and is replaced by a new host after",
    ),
    (Kind::Stop, "shuts down gracefully, and is restarted after"),
];

/// Number of transient kinds that random faults have. They come first in `KINDS`.
const TRANSIENT_KINDS: usize = 14;
/// Number of kinds that may cause the permanent loss of a host. They come next.
const PERMANENT_KINDS: usize = 5;

impl Fault {
    /// Generates a random transient fault.
    pub(crate) fn generate(hosts: u16, random: &mut Random) -> Fault {
        let mut any = |below: u16| u16::try_from(random.below(u64::from(below))).unwrap_or(0);
        let host = any(hosts);
        let other = (host + 1 + any((hosts - 1).max(1))) % hosts;
        let kinds = u16::try_from(TRANSIENT_KINDS).unwrap_or(1);
        let kind = match KINDS.get(usize::from(any(kinds))) {
            // With a single host there is no other host to partition it from, so cut it off from
            // `main` instead.
            Some((Kind::Apart(_), _)) if hosts < 2 => Kind::Cut,
            Some((Kind::Apart(_), _)) => Kind::Apart(HostId(other)),
            Some((kind, _)) => *kind,
            None => Kind::Crash,
        };
        let lasts = random.between(LASTS.0, LASTS.1);
        Fault {
            host: HostId(host),
            kind,
            lasts: micros(lasts),
        }
    }

    /// Returns a fault with the same host and duration, but of a random kind that may cause the
    /// permanent loss of the host.
    pub(crate) fn with_permanent_kind(self, random: &mut Random) -> Fault {
        let kinds = KINDS.get(TRANSIENT_KINDS..TRANSIENT_KINDS + PERMANENT_KINDS);
        let kinds = kinds.unwrap_or(&[]);
        let place = random.below((kinds.len() as u64).max(1));
        let drawn = usize::try_from(place)
            .ok()
            .and_then(|place| kinds.get(place));
        Fault {
            kind: drawn.map_or(Kind::LostDisk, |(kind, _)| *kind),
            ..self
        }
    }

    /// Returns a random interval until the next fault.
    pub(crate) fn quiet((least, most): (Duration, Duration), random: &mut Random) -> Duration {
        micros(random.between(least, most))
    }

    /// Whether the host's replicas may be unavailable during the fault.
    pub(crate) fn disables(self) -> bool {
        !matches!(self.kind, Kind::SlowDisk | Kind::Slow | Kind::Lossy)
    }

    /// Whether the kernel is restarted when the fault ends.
    pub(crate) fn restarts(self) -> bool {
        matches!(
            self.kind,
            Kind::Crash | Kind::Power | Kind::Clock | Kind::BadDisk | Kind::FullDisk | Kind::Stop
        ) || self.kind.damages()
    }
}

/// Truncates to microseconds, the precision of the text form.
fn micros(duration: Duration) -> Duration {
    Duration::from_micros(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))
}

impl Kind {
    /// Whether the fault corrupts stored data.
    pub(crate) fn damages(self) -> bool {
        matches!(
            self,
            Kind::Flip | Kind::Zeroed | Kind::Corrupt | Kind::Misdirected
        )
    }

    /// Returns the short name used in reports and pictures.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Kind::Crash => "crash",
            Kind::Power => "power",
            Kind::Clock => "clock",
            Kind::Cut => "cut",
            Kind::Deaf => "deaf",
            Kind::Mute => "mute",
            Kind::Apart(_) => "apart",
            Kind::Reset => "reset",
            Kind::Lossy => "lossy",
            Kind::Pause => "pause",
            Kind::Slow => "slow",
            Kind::SlowDisk => "slow disk",
            Kind::BadDisk => "bad disk",
            Kind::FullDisk => "full disk",
            Kind::Flip => "flipped bit",
            Kind::Zeroed => "zeroed block",
            Kind::Corrupt => "corrupt block",
            Kind::Misdirected => "misdirected block",
            Kind::LostDisk => "lost disk",
            Kind::Replaced => "replaced host",
            Kind::Stop => "graceful stop",
        }
    }

    fn words(self) -> &'static str {
        let same = |kind: Kind| std::mem::discriminant(&kind) == std::mem::discriminant(&self);
        let known = KINDS.iter().find(|(kind, _)| same(*kind));
        known.map_or("", |(_, words)| words)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "host{} ", self.host.0 + 1)?;
        if let Kind::Apart(other) = self.kind {
            write!(f, "and host{} ", other.0 + 1)?;
        }
        write!(f, "{} {:.6} s", self.kind.words(), self.lasts.as_secs_f64())
    }
}

impl FromStr for Fault {
    type Err = String;

    /// Parses the format that `Display` writes.
    fn from_str(text: &str) -> Result<Fault, String> {
        let wrong = || format!("\"{text}\" is not a valid fault");
        let (host, rest) = host(text).ok_or_else(wrong)?;
        let (other, rest) = match rest.strip_prefix("and ") {
            Some(rest) => host_and(rest).ok_or_else(wrong)?,
            None => (None, rest),
        };
        KINDS
            .iter()
            .find_map(|(kind, words)| {
                let lasts = seconds(rest.strip_prefix(words)?.strip_prefix(' ')?)?;
                let kind = match (kind, other) {
                    (Kind::Apart(_), Some(other)) => Kind::Apart(other),
                    (Kind::Apart(_), None) | (_, Some(_)) => return None,
                    (kind, None) => *kind,
                };
                Some(Fault { host, kind, lasts })
            })
            .ok_or_else(wrong)
    }
}

fn host_and(text: &str) -> Option<(Option<HostId>, &str)> {
    host(text).map(|(other, rest)| (Some(other), rest))
}

/// Parses a host name, and returns the host and the rest of the string.
fn host(text: &str) -> Option<(HostId, &str)> {
    let (number, rest) = text.strip_prefix("host")?.split_once(' ')?;
    let number: u16 = number.parse().ok()?;
    Some((HostId(number.checked_sub(1)?), rest))
}

/// Parses a duration: seconds with exactly six decimals, followed by the unit.
fn seconds(text: &str) -> Option<Duration> {
    let (whole, decimals) = text.strip_suffix(" s")?.split_once('.')?;
    let micros = (decimals.len() == 6).then(|| decimals.parse().ok())??;
    Duration::from_secs(whole.parse().ok()?).checked_add(Duration::from_micros(micros))
}

/// A fault with its start time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledFault {
    /// The start time, measured from the beginning of the run.
    pub since: Duration,
    /// The fault to inject.
    pub fault: Fault,
}

impl ScheduledFault {
    /// Returns the one or two hosts that the fault involves.
    pub fn hosts(&self) -> impl Iterator<Item = HostId> + use<> {
        let other = match self.fault.kind {
            Kind::Apart(other) => Some(other),
            _ => None,
        };
        [Some(self.fault.host), other].into_iter().flatten()
    }
}

impl fmt::Display for ScheduledFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.6} s: {}", self.since.as_secs_f64(), self.fault)
    }
}

impl FromStr for ScheduledFault {
    type Err = String;

    fn from_str(text: &str) -> Result<ScheduledFault, String> {
        let (since, fault) = text
            .split_once(": ")
            .ok_or_else(|| format!("\"{text}\" is not a valid fault"))?;
        let since = seconds(since).ok_or_else(|| format!("\"{since}\" is not a valid time"))?;
        Ok(ScheduledFault {
            since,
            fault: fault.parse()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_round_trip_through_text() {
        let mut random = Random::new(1);
        let mut kinds = std::collections::BTreeSet::new();
        for since in 0..500 {
            let mut fault = Fault::generate(5, &mut random);
            let disk_losses = |fault: Fault| fault.kind == Kind::LostDisk || fault.kind.damages();
            assert!(!disk_losses(fault));
            if random.one_in(3) {
                fault = fault.with_permanent_kind(&mut random);
                assert!(disk_losses(fault));
            }
            if let Some(kind) = [Kind::Replaced, Kind::Stop].get(since as usize) {
                fault.kind = *kind;
            }
            kinds.insert(fault.kind.name());
            let injection = ScheduledFault {
                since: Duration::from_micros(since * 1_234_567),
                fault,
            };
            assert_eq!(injection.to_string().parse(), Ok(injection));
        }
        assert_eq!(kinds.len(), KINDS.len());
    }

    #[test]
    fn single_host_is_not_partitioned_from_itself() {
        let mut random = Random::new(1);
        let drawn: Vec<Fault> = (0..200).map(|_| Fault::generate(1, &mut random)).collect();
        assert!(drawn.iter().any(|fault| fault.kind == Kind::Cut));
        for Fault { host, kind, .. } in drawn {
            assert!(host == HostId(0) && !matches!(kind, Kind::Apart(_)));
        }
    }

    #[test]
    fn malformed_faults_are_rejected() {
        for text in [
            "",
            "1.000000 s",
            "1.000000 s: ",
            "1.000000 s: host0 is cut off for 1.000000 s",
            "1.000000 s: host1 is cut off for 1 s",
            "1.000000 s: host1 and host2 is cut off for 1.000000 s",
            "1.000000 s: host1 do not hear each other for 1.000000 s",
            "1.0 s: host1 is cut off for 1.000000 s",
            "18446744073709551616.000000 s: host1 is cut off for 1.000000 s",
            "1.000000 s: host1 is cut off for 18446744073709551616.000000 s",
        ] {
            assert!(text.parse::<ScheduledFault>().is_err(), "{text}");
        }
    }
}
