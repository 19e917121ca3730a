//! The home's side of the commit protocol of atomic blocks, as a state machine without I/O.
//!
//! It follows the *committed* records, so no message depends on a command that could be rolled back. It
//! stores nothing: a new leader starts with an empty coordinator, and asks again.

use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::atomic::{Floor, Message, Prepare, Step, StepResult};
use cmsl_client::call::queued::Standing;
use cmsl_object::{Agenda, Progress};
use std::collections::BTreeSet;
use std::time::Duration;

/// Time after which an undecided block is aborted.
const DECISION_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which unanswered messages are sent again, to all hosts of their participant.
const REPEAT: Duration = Duration::from_millis(100);
/// Maximum number of decisions that are repeated to one participant at a time.
const REPEATED_MAX: usize = 256;
/// Time for which acknowledged records are gathered for one `Forget`.
const FORGET_DELAY: Duration = Duration::from_millis(20);
const FORGOTTEN_MAX: usize = 4096;
/// Maximum number of commits in a floor. Further ones keep the floor from rising.
const COMMITTED_MAX: usize = 1024;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Output {
    /// A command for the home.
    Submit(Step),
    /// A `Prepare` or a `Finish` for the leader of a participant, whose host may be unknown.
    Ask(ServerId, Option<HostId>, Step),
}

#[derive(Default)]
pub(super) struct Coordinator {
    /// The highest number of a record that has been seen.
    last: u64,
    undecided: SortedMap<u64, Undecided>,
    /// For each record, the number of participants that have yet to acknowledge its decision.
    unacknowledged: SortedMap<u64, usize>,
    participants: SortedMap<ServerId, Participant>,
    /// The records that can be removed, and the time at which that is next requested.
    forgotten: Vec<u64>,
    forget_at: Option<Time>,
    repeat_at: Option<Time>,
    pub outputs: Vec<Output>,
}

struct Undecided {
    began: Time,
    /// The participants that have not voted.
    missing: Vec<ServerId>,
    returned: Option<Vec<u8>>,
    needs_refresh: bool,
    /// The `Decide` or `Abort` that has been submitted.
    step: Option<Step>,
}

#[derive(Default)]
struct Participant {
    leader: Option<HostId>,
    /// The blocks that it has not acknowledged, each with its decision and the time of that.
    open: SortedMap<u64, Option<(bool, Time)>>,
    /// The last decision that was repeated. Once that is acknowledged, the next ones follow at once.
    repeated_until: u64,
    /// The commits that it has acknowledged before another participant.
    committed: BTreeSet<u64>,
}

impl Participant {
    fn floor(&mut self, unacknowledged: &SortedMap<u64, usize>) -> Floor {
        self.committed.retain(|it| unacknowledged.contains_key(it));
        let open = self.open.keys().next().copied().unwrap_or(0);
        let number = self
            .committed
            .iter()
            .nth(COMMITTED_MAX)
            .map_or(open, |it| open.min(*it));
        let committed = self.committed.range(..number).copied().collect();
        Floor { number, committed }
    }
}

impl Coordinator {
    pub fn wake(&self) -> Time {
        let times = self.repeat_at.into_iter().chain(self.forget_at);
        times.min().unwrap_or(Time::NEVER)
    }

    /// Handles the records and the decisions that have been committed since the last call.
    pub fn follow(&mut self, home: ServerId, agenda: &Agenda, now: Time) {
        for record in agenda.records_after(self.last) {
            let (number, servers) = (record.number, participants_of(&record.progress));
            for server in &servers {
                self.participants
                    .entry(*server)
                    .or_default()
                    .open
                    .insert(number, None);
            }
            self.unacknowledged.insert(number, servers.len());
            let block = Undecided {
                began: now,
                missing: servers,
                returned: None,
                needs_refresh: false,
                step: None,
            };
            self.undecided.insert(number, block);
            self.last = number;
            self.prepare(home, number, agenda, false);
            self.repeat_at.get_or_insert(now + REPEAT);
        }
        for number in Vec::from_iter(self.undecided.keys().copied()) {
            match agenda.record(number).map(|it| &it.progress) {
                Some(Progress::Undecided { .. }) => {}
                Some(Progress::Decided {
                    commits,
                    participants,
                }) => {
                    self.undecided.remove(&number);
                    for &server in participants {
                        let participant = self.participants.entry(server).or_default();
                        participant.open.insert(number, Some((*commits, now)));
                        let step = Step::Finish {
                            block: (home, number),
                            floor: participant.floor(&self.unacknowledged),
                            commits: *commits,
                        };
                        self.outputs
                            .push(Output::Ask(server, participant.leader, step));
                    }
                }
                // An earlier leader has finished the block.
                None => {
                    self.undecided.remove(&number);
                    self.unacknowledged.remove(&number);
                    for participant in self.participants.values_mut() {
                        participant.open.remove(&number);
                    }
                }
            }
        }
    }

    /// Sends `Prepare` to the participants that have not voted.
    fn prepare(&mut self, home: ServerId, number: u64, agenda: &Agenda, is_repeated: bool) {
        let (Some(Progress::Undecided { begin, .. }), Some(block)) = (
            agenda.record(number).map(|it| &it.progress),
            self.undecided.get(&number),
        ) else {
            return;
        };
        let parts = begin.participants.iter();
        for part in parts.filter(|it| block.missing.contains(&it.server)) {
            let participant = self.participants.entry(part.server).or_default();
            let others = begin.participants.iter().map(|it| it.server);
            let step = Step::Prepare(Prepare {
                block: (home, number),
                others: others.filter(|it| *it != part.server).collect(),
                age: begin.age,
                discards: begin.discards,
                part: part.clone(),
            });
            let host = participant.leader.filter(|_| !is_repeated);
            self.outputs.push(Output::Ask(part.server, host, step));
        }
    }

    /// Handles an answer of a participant. `from` is `None` if this host answers in its place.
    pub fn hear(&mut self, home: ServerId, message: Message, from: Option<HostId>, now: Time) {
        let (Message::Vote {
            participant: server,
            number,
            ..
        }
        | Message::Finished {
            participant: server,
            number,
        }) = message
        else {
            return;
        };
        let Some(participant) = self.participants.get_mut(&server) else {
            return;
        };
        participant.leader = from;
        match message {
            Message::Vote {
                result, reads_any, ..
            } => self.count_vote(number, server, result, reads_any),
            _ if let Some(&Some((commits, _))) = participant.open.get(&number) => {
                participant.open.remove(&number);
                if commits && self.unacknowledged.get(&number) > Some(&1) {
                    participant.committed.insert(number);
                }
                if participant.repeated_until == number {
                    self.repeat_decisions(home, server, now);
                }
                self.count_acknowledgement(number, now);
            }
            Message::Finished { .. } | Message::Ask(..) => {}
        }
    }

    fn count_vote(&mut self, number: u64, server: ServerId, result: StepResult, reads_any: bool) {
        let Some(block) = self
            .undecided
            .get_mut(&number)
            .filter(|it| it.step.is_none())
        else {
            return;
        };
        match result {
            StepResult::Yes(returned) => {
                block.missing.retain(|it| *it != server);
                block.returned = block.returned.take().or(returned);
                block.needs_refresh |= reads_any;
                block.step = block.missing.is_empty().then(|| Step::Decide {
                    number,
                    returned: block.returned.take(),
                    needs_refresh: block.needs_refresh,
                });
            }
            StepResult::No(outcome) => block.step = Some(Step::Abort { number, outcome }),
            StepResult::Done
            | StepResult::Wait(_)
            | StepResult::Overdue(_)
            | StepResult::Known(_) => {}
        }
        self.outputs.extend(block.step.clone().map(Output::Submit));
    }

    fn count_acknowledgement(&mut self, number: u64, now: Time) {
        let Some(missing) = self.unacknowledged.get_mut(&number) else {
            return;
        };
        *missing -= 1;
        if *missing == 0 {
            self.unacknowledged.remove(&number);
            self.forgotten.push(number);
            self.forget_at.get_or_insert(now + FORGET_DELAY);
        }
    }

    /// Does what is due.
    pub fn tick(&mut self, home: ServerId, agenda: &Agenda, now: Time) {
        if self.forget_at.take_if(|at| *at <= now).is_some() {
            self.forgotten.retain(|it| agenda.record(*it).is_some());
            for numbers in self.forgotten.chunks(FORGOTTEN_MAX) {
                self.outputs
                    .push(Output::Submit(Step::Forget(numbers.to_vec())));
            }
            self.forget_at = (!self.forgotten.is_empty()).then_some(now + REPEAT);
        }
        if self.repeat_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        for number in Vec::from_iter(self.undecided.keys().copied()) {
            let Some(block) = self
                .undecided
                .get_mut(&number)
                .filter(|it| now.since(it.began) >= REPEAT)
            else {
                continue;
            };
            if now.since(block.began) >= DECISION_TIMEOUT
                && !matches!(block.step, Some(Step::Abort { .. }))
            {
                let outcome = Standing::Conflict.to_reply();
                block.step = Some(Step::Abort { number, outcome });
            }
            match block.step.clone() {
                Some(step) => self.outputs.push(Output::Submit(step)),
                None => self.prepare(home, number, agenda, true),
            }
        }
        for server in Vec::from_iter(self.participants.keys().copied()) {
            self.repeat_decisions(home, server, now);
        }
        self.repeat_at = (!self.unacknowledged.is_empty()).then_some(now + REPEAT);
    }

    fn repeat_decisions(&mut self, home: ServerId, server: ServerId, now: Time) {
        let Some(participant) = self.participants.get_mut(&server) else {
            return;
        };
        let floor = participant.floor(&self.unacknowledged);
        for (&number, decision) in participant.open.iter().take(REPEATED_MAX) {
            if let Some((commits, _)) = decision.filter(|(_, at)| now.since(*at) >= REPEAT) {
                let step = Step::Finish {
                    block: (home, number),
                    floor: floor.clone(),
                    commits,
                };
                self.outputs.push(Output::Ask(server, None, step));
                participant.repeated_until = number;
            }
        }
    }
}

fn participants_of(progress: &Progress) -> Vec<ServerId> {
    match progress {
        Progress::Undecided { begin, .. } => {
            begin.participants.iter().map(|it| it.server).collect()
        }
        Progress::Decided { participants, .. } => participants.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floor_keeps_the_commits_that_another_participant_lacks() {
        let (home, fast, slow) = (ServerId(1), ServerId(2), ServerId(3));
        let mut coordinator = Coordinator::default();
        for (number, commits) in [(10, true), (11, false), (12, true)] {
            coordinator.unacknowledged.insert(number, 2);
            for server in [fast, slow] {
                let participant = coordinator.participants.entry(server).or_default();
                participant
                    .open
                    .insert(number, Some((commits, Time::NEVER)));
            }
        }
        let mut acknowledge = |participant, number| {
            coordinator.hear(
                home,
                Message::Finished {
                    participant,
                    number,
                },
                None,
                Time::NEVER,
            );
            let fast = coordinator.participants.get_mut(&fast).unwrap();
            let Floor { number, committed } = fast.floor(&coordinator.unacknowledged);
            (number, committed)
        };
        assert_eq!(acknowledge(fast, 10), (11, vec![10]));
        assert_eq!(acknowledge(fast, 11), (12, vec![10]));
        assert_eq!(acknowledge(slow, 10), (12, vec![]));
    }
}
