//! The history of a run: every call as its client saw it, and the operator's actions that change
//! what the calls may return. All times are true times since the beginning of the run.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// The number of cells of the class `board`.
pub(crate) const KEYS: u64 = 8;
/// The value of a cell before its first write.
pub(crate) const INITIAL: i64 = -1;
/// The value of a cell that has been removed.
pub(crate) const REMOVED: i64 = 0;

/// A method of the class `journal` or `board`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// Appends this id, which no other call appends to the same server.
    Append(i64),
    /// One read of the length, or several that are sent together.
    Size,
    /// Follows a `refresh` if the server has `reads any`.
    Contents,
    /// Returns `now ()` and stores it.
    Stamp,
    /// Returns `now ()` in a read-only method.
    ReadClock,
    /// Writes the second number to the cell with this key. No other call writes it to that cell.
    Put(i64, i64),
    /// Reads the cell with this key.
    Get(i64),
}

/// The outcome of a call, as its client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Answered(Vec<i64>),
    /// `settle` has returned true.
    Executed,
    /// The call raised `server_failed` with this message, or `settle` has returned false.
    Failed(String),
    /// The call raised `outcome_unknown` with this message, or has not returned.
    Unknown(String),
}

#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub client: u64,
    pub server: String,
    pub call: Call,
    /// The relay whose method made the call for the client. The times are then those of the client's
    /// call.
    pub through: Option<String>,
    pub invoked: Duration,
    /// The time at which the client learnt the outcome. `Duration::MAX` while it is unknown.
    pub returned: Duration,
    pub outcome: Outcome,
}

impl Operation {
    /// Returns the result of a method that returns one number.
    pub(crate) fn value(&self) -> Option<i64> {
        match &self.outcome {
            Outcome::Answered(values) if self.call != Call::Contents => values.first().copied(),
            Outcome::Answered(_) | Outcome::Executed | Outcome::Failed(_) | Outcome::Unknown(_) => {
                None
            }
        }
    }

    /// Returns the ids that the reply shows to be in the list, each with its position.
    pub(crate) fn entries(&self) -> Vec<(i64, i64)> {
        match (self.call, &self.outcome) {
            (Call::Append(id), _) => Vec::from_iter(self.value().map(|position| (position, id))),
            (Call::Contents, Outcome::Answered(ids)) => (1..).zip(ids.iter().copied()).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the operation as if its client had never learnt the outcome.
    fn undecided(&self) -> Self {
        match self.outcome {
            Outcome::Failed(_) | Outcome::Unknown(_) => self.clone(),
            Outcome::Answered(_) | Outcome::Executed => Self {
                returned: Duration::MAX,
                outcome: Outcome::Unknown("the cluster was restored".to_owned()),
                ..self.clone()
            },
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (invoked, client) = (self.invoked.as_secs_f64(), self.client);
        write!(
            f,
            "{invoked:.6} s: client {client} calls {:?} of {}",
            self.call, self.server
        )?;
        if let Some(relay) = &self.through {
            write!(f, " through {relay}")?;
        }
        let at = self.returned.as_secs_f64();
        match &self.outcome {
            Outcome::Answered(ids) if self.call == Call::Contents => {
                write!(f, ", and gets {} ids at {at:.6} s", ids.len())
            }
            Outcome::Answered(values) => write!(f, ", and gets {values:?} at {at:.6} s"),
            Outcome::Executed => write!(f, ", and learns at {at:.6} s that it was executed"),
            Outcome::Failed(why) => write!(f, ", which fails at {at:.6} s: {why}"),
            Outcome::Unknown(why) => write!(f, ", with an unknown outcome: {why}"),
        }
    }
}

/// The errors that `now ()` may have from a certain time on, because of the hosts' clocks.
#[derive(Clone, Debug)]
pub(crate) struct ClockErrors {
    pub since: Duration,
    /// In nanoseconds. Positive means ahead.
    pub range: Range<i64>,
}

#[derive(Debug, Default)]
pub(crate) struct History {
    pub operations: Vec<Operation>,
    /// The times at which calls of `contend` have returned, in order.
    pub turns: Vec<Duration>,
    pub clock_errors: Vec<ClockErrors>,
    /// The periods in which `kernel reset-clock` ran.
    pub clock_resets: Vec<Range<Duration>>,
    /// Periods without faults in which all hosts reported synchronised clocks.
    pub synchronised: Vec<Range<Duration>>,
    /// The period from the start of a backup until the cluster was restored from it.
    pub restored: Option<Range<Duration>>,
    /// Whether that backup warned that it does not show one instant.
    pub is_backup_torn: bool,
}

impl History {
    /// Returns the operations of each server. A restored server counts as a second one, whose
    /// history begins with the calls that were answered before the backup.
    pub(crate) fn by_server(&self) -> Vec<Vec<Operation>> {
        let mut names: Vec<&str> = self.operations.iter().map(|it| &*it.server).collect();
        names.sort_unstable();
        names.dedup();
        let mut servers = Vec::new();
        for name in names {
            let all = self.operations.iter().filter(|it| it.server == name);
            let Some(lost) = &self.restored else {
                servers.push(all.cloned().collect());
                continue;
            };
            let original = all.clone().map(|it| match it.returned < lost.end {
                true => it.clone(),
                false => it.undecided(),
            });
            // A relay may report a reply that it received from the original server. So may a client
            // that has sent several reads together.
            let is_certain = |it: &Operation| {
                let is_fork = matches!((it.call, &it.outcome), (Call::Size, Outcome::Answered(sizes)) if sizes.len() > 1);
                let is_direct = it.through.is_none() && it.outcome != Outcome::Executed && !is_fork;
                it.returned < lost.start
                    || it.invoked >= lost.end
                    || (it.returned >= lost.end && is_direct)
            };
            let restored = all.map(|it| match is_certain(it) {
                true => it.clone(),
                false => it.undecided(),
            });
            servers.extend([original.collect(), restored.collect()]);
        }
        servers
    }
}
