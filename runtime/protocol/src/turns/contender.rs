//! The client's side of the protocol.
//!
//! An attempt that only a minority answers locks those replicas for nothing. The client therefore
//! first *locates* the group with a question that has no effect, and does so again after an attempt
//! without a quorum.

use cmsl_base::sorted::SortedMap;
use std::time::Duration;

use super::{Group, Verdict};
use crate::ReplicaId;
use cmsl_base::clock::Time;
use cmsl_base::random::Random;
use cmsl_base::replication::turns_quorum;

/// Range of the interval at which the question for the group is repeated.
const LOCATE_EVERY: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(200));
/// The range of the pause doubles at most this often. Losses count time rather than competitors, so
/// with more doublings a client could pause for long after all others have left.
const DOUBLINGS_MAX: u32 = 5;
/// A client gives up only after this many attempts in a row whose answers were late.
const LATE_MAX: u32 = 3;

/// A question to the replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Attempt {
    /// Asks for the group.
    Locate,
    /// Asks for a turn.
    Contend,
}

/// The conditions under which a client wins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// In a Byzantine cluster: the epoch and the hosts of the client's configuration.
    pub trusted: Option<(u64, Vec<ReplicaId>)>,
    /// The number of replicas that may lie.
    pub liars: usize,
    /// If set, turns may overlap: answers count for this long, and this number of them is a quorum.
    pub lenience: Option<(Duration, usize)>,
}

impl Rule {
    /// Returns the number of answers that an attempt needs.
    #[must_use]
    pub fn quorum(&self, replicas: usize) -> usize {
        let strict = turns_quorum(replicas, self.liars);
        self.lenience.map_or(strict, |(_, quorum)| quorum)
    }

    fn admits(&self, from: ReplicaId, group: &Group) -> bool {
        let is_trusted = |(epoch, hosts): &(u64, Vec<ReplicaId>)| {
            (*epoch, hosts) == (group.epoch, &group.replica_ids)
        };
        group.replica_ids.contains(&from) && self.trusted.as_ref().is_none_or(is_trusted)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Pausing,
    /// With the current interval between questions.
    Locating(Duration),
    Contending,
}

/// A client that wants turns at one server.
#[derive(Debug, Clone)]
pub struct Contender {
    /// Changes with the configuration of a Byzantine cluster.
    pub rule: Rule,
    random: Random,
    group: Option<Group>,
    phase: Phase,
    /// The end of the phase, or the time of the next question for the group.
    due: Time,
    /// Identifies the current question.
    number: u64,
    answers: SortedMap<ReplicaId, Verdict>,
    failures: u32,
    /// Number of attempts in a row for which too few answers came in time.
    late: u32,
    /// The time since which no attempt has had a quorum. A pause after a quorum does not count.
    silent_since: Time,
}

impl Contender {
    /// Returns a client that knows nothing about the server yet.
    #[must_use]
    pub fn new(rule: Rule, seed: u64) -> Self {
        Self {
            rule,
            random: Random::new(seed),
            group: None,
            phase: Phase::Pausing,
            due: Time::NEVER,
            number: 0,
            answers: SortedMap::new(),
            failures: 0,
            late: 0,
            silent_since: Time::ZERO,
        }
    }

    /// Starts to contend at the given time. Answers to earlier questions no longer count.
    pub fn begin(&mut self, at: Time) {
        (self.phase, self.due, self.silent_since) = (Phase::Pausing, at, at);
        (self.failures, self.late) = (0, 0);
    }

    /// Returns the group, once it is located.
    #[must_use]
    pub fn group(&self) -> Option<&Group> {
        self.group.as_ref()
    }

    /// Returns the time of the next [`Contender::tick`].
    #[must_use]
    pub fn due(&self) -> Time {
        self.due
    }

    /// Excludes `pause` from the time that counts toward [`Contender::failure`], unless attempts are
    /// late. The pauses between those are all the time that passes.
    pub fn extend_timeout(&mut self, pause: Duration, now: Time) {
        if self.late == 0 {
            self.silent_since = (self.silent_since + pause).min(now).max(self.silent_since);
        }
    }

    /// Returns the question to send now, with its number. `now` must not be later than the sending.
    pub fn tick(&mut self, now: Time) -> Option<(u64, Attempt)> {
        if now < self.due {
            return None;
        }
        match (self.phase, &self.group) {
            (Phase::Locating(interval), _) => {
                let interval = (interval * 2).min(LOCATE_EVERY.1);
                (self.phase, self.due) = (Phase::Locating(interval), now + interval);
                Some((self.number, Attempt::Locate))
            }
            (Phase::Pausing, Some(group)) => {
                let limit = group.timing.delay.saturating_mul(2);
                let limit = self.rule.lenience.map_or(limit, |(limit, _)| limit);
                Some(self.ask(Attempt::Contend, Phase::Contending, now + limit))
            }
            (Phase::Contending, Some(group))
                if self.answers.len() >= self.rule.quorum(group.replica_ids.len()) =>
            {
                self.back_off(now);
                None
            }
            (Phase::Pausing | Phase::Contending, _) => {
                self.late += u32::from(self.group.take().is_some());
                let interval = LOCATE_EVERY.0;
                Some(self.ask(Attempt::Locate, Phase::Locating(interval), now + interval))
            }
        }
    }

    fn ask(&mut self, attempt: Attempt, phase: Phase, due: Time) -> (u64, Attempt) {
        (self.phase, self.due) = (phase, due);
        self.answers.clear();
        self.number += 1;
        (self.number, attempt)
    }

    /// Counts an answer, and returns whether the client has won. `now` must not be earlier than the
    /// arrival.
    pub fn count(&mut self, from: ReplicaId, number: u64, verdict: Verdict, now: Time) -> bool {
        if number != self.number || !self.rule.admits(from, &verdict.group) {
            return false;
        }
        let group = verdict.group.clone();
        let (replicas, liars) = (group.replica_ids.len(), self.rule.liars);
        let quorum = self.rule.quorum(replicas);
        match self.phase {
            Phase::Locating(_) => {
                self.answers.insert(from, verdict);
                if self.answers.values().filter(|it| it.group == group).count() >= quorum {
                    // A late attempt may have locked the replicas.
                    let pause = self.pause(&group) * u32::from(self.late > 0);
                    (self.phase, self.due) = (Phase::Pausing, now + pause);
                    self.group = Some(group);
                }
            }
            Phase::Contending if now <= self.due && self.group == Some(group) => {
                self.answers.entry(from).or_insert(verdict);
                let free = self.answers.values().filter(|it| it.is_free).count();
                let (has_quorum, needed) = (self.answers.len() >= quorum, quorum - liars);
                if has_quorum && free >= needed {
                    (self.phase, self.due) = (Phase::Pausing, Time::NEVER);
                    return true;
                }
                let is_hopeless = replicas - (self.answers.len() - free) < needed;
                if has_quorum && (is_hopeless || self.rule.lenience.is_some()) {
                    self.back_off(now);
                }
            }
            Phase::Contending | Phase::Pausing => {}
        }
        false
    }

    /// Pauses after a lost attempt, or after a turn in which another client has interfered.
    pub fn back_off(&mut self, now: Time) {
        self.failures += 1;
        let group = self.group.clone();
        let due = now + group.map_or(Duration::ZERO, |group| self.pause(&group));
        (self.phase, self.due) = (Phase::Pausing, due);
        (self.late, self.silent_since) = (0, due);
    }

    fn pause(&mut self, group: &Group) -> Duration {
        let doublings = self.failures.clamp(1, DOUBLINGS_MAX);
        let unit = group.timing.unit();
        self.random
            .between(unit, unit.saturating_mul(1 << doublings))
    }

    /// Returns the reason to give up, if no attempt has had a quorum for longer than `limit`.
    #[must_use]
    pub fn failure(&self, limit: Duration, now: Time) -> Option<String> {
        if now.since(self.silent_since) <= limit {
            return None;
        }
        match (&self.group, self.phase) {
            (Some(group), _) if self.late >= LATE_MAX => Some(format!(
                "its replicas take more than twice the assumed delay of {} s to answer; create it \
                 with a longer one, as in `turns (length, delay)`",
                group.timing.delay.as_secs_f64()
            )),
            (None, Phase::Locating(interval)) if interval == LOCATE_EVERY.1 => {
                Some("too few of its replicas answer".to_owned())
            }
            _ => None,
        }
    }
}
