//! Parses and validates the `--kill` and `--restart` options of `cmsl run`: `WHO@SECONDS`.
//!
//! This module does no I/O, so an invalid schedule is rejected before anything is built or started.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// The maximum delay: one day.
const SECONDS_MAX: f64 = 86_400.0;

/// The target of a kill or restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// The host of the leader of the first replicated server. For a restart, the host that was last
    /// killed as leader.
    Leader,
    /// A host, by name.
    Host(String),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("leader"),
            Self::Host(name) => f.write_str(name),
        }
    }
}

/// A parsed `WHO@SECONDS`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimedTarget {
    pub who: Target,
    /// The delay from the start of the program's `main`.
    pub after: Duration,
}

impl fmt::Display for TimedTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.who, self.after.as_secs_f64())
    }
}

impl FromStr for TimedTarget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (who, seconds) = text
            .split_once('@')
            .ok_or("expected WHO@SECONDS, such as `leader@3` or `host2@0.5`")?;
        let who = match who {
            "" => return Err("no host before the `@`: write `leader@3` or `host2@3`".into()),
            "leader" => Target::Leader,
            name => Target::Host(name.to_owned()),
        };
        let seconds = seconds
            .parse::<f64>()
            .ok()
            .filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds))
            .ok_or_else(|| format!("`{seconds}` is not a number of seconds from 0 to 86400"))?;
        Ok(Self {
            who,
            after: Duration::from_secs_f64(seconds),
        })
    }
}

/// A scheduled action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Kill a kernel with SIGKILL.
    Kill(TimedTarget),
    /// Restart a killed kernel.
    Restart(TimedTarget),
}

impl Step {
    /// Returns the delay from the start of the program's `main`.
    pub fn after(&self) -> Duration {
        match self {
            Self::Kill(act) | Self::Restart(act) => act.after,
        }
    }
}

/// Returns the steps sorted by time, with kills before restarts at the same time.
///
/// Fails with a message if a host does not exist, or if no earlier kill can match a restart.
pub fn plan(
    kills: &[TimedTarget],
    restarts: &[TimedTarget],
    hosts: &[String],
) -> Result<Vec<Step>, String> {
    for act in kills.iter().chain(restarts) {
        if let Target::Host(name) = &act.who
            && !hosts.contains(name)
        {
            return Err(format!(
                "`{act}`: there is no host `{name}`; the hosts are {}",
                hosts.join(", ")
            ));
        }
    }
    for restart in restarts {
        let may_follow = |kill: &&TimedTarget| {
            kill.after <= restart.after && (kill.who == restart.who || kill.who == Target::Leader)
        };
        if kills.iter().find(may_follow).is_none() {
            let late = kills.iter().find(|kill| kill.who == restart.who);
            return Err(match late {
                Some(kill) => format!(
                    "`--restart {restart}` comes before `--kill {kill}`: schedule the restart \
                     after the kill"
                ),
                None => format!(
                    "`--restart {restart}` has no earlier kill; add `--kill {}@SECONDS`",
                    restart.who
                ),
            });
        }
    }
    let kills = kills.iter().cloned().map(Step::Kill);
    let mut steps: Vec<Step> = kills
        .chain(restarts.iter().cloned().map(Step::Restart))
        .collect();
    steps.sort_by_key(Step::after);
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn act(text: &str) -> TimedTarget {
        text.parse().unwrap()
    }

    #[test]
    fn steps_are_sorted_by_time_with_kills_first() {
        let hosts = ["host1".to_owned(), "host2".to_owned()];
        let kills = [act("host2@5"), act("leader@0.5")];
        let steps = plan(&kills, &[act("host2@5"), act("leader@2")], &hosts).unwrap();
        let expected = [
            Step::Kill(act("leader@0.5")),
            Step::Restart(act("leader@2")),
            Step::Kill(act("host2@5")),
            Step::Restart(act("host2@5")),
        ];
        assert_eq!(steps, expected);
    }

    #[test]
    fn unknown_host_is_rejected_with_the_list_of_hosts() {
        let hosts = ["host1".to_owned(), "host2".to_owned()];
        let message = plan(&[act("host9@1")], &[], &hosts).unwrap_err();
        assert_eq!(
            message,
            "`host9@1`: there is no host `host9`; the hosts are host1, host2"
        );
    }

    #[test]
    fn restart_without_an_earlier_kill_is_rejected() {
        let hosts = ["host1".to_owned()];
        let message = plan(&[], &[act("host1@2")], &hosts).unwrap_err();
        assert!(message.contains("has no earlier kill"), "{message}");
        let message = plan(&[act("host1@5")], &[act("host1@2")], &hosts).unwrap_err();
        assert!(message.contains("the restart after the kill"), "{message}");
    }

    #[test]
    fn malformed_arguments_are_rejected() {
        for wrong in [
            "leader",
            "@1",
            "leader@",
            "leader@-1",
            "leader@NaN",
            "host1@1e9",
        ] {
            assert!(wrong.parse::<TimedTarget>().is_err(), "{wrong}");
        }
    }
}
