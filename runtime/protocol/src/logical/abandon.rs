//! Abandoning a method that does not terminate, and storing the end of a slow one so that its replay is spared.
//!
//! All replicas must agree on whether a method has run, so a method is abandoned by committing a
//! special recorded value to the log. However, a member that has finished the method by then might
//! already have replied to the caller. So each member first *suspends* the execution: it stops the
//! method and reports this in its heartbeats. The recorded value is stamped only when all members
//! have suspended the execution. If any member has finished the method instead, the others resume
//! it. They also resume it in a new epoch, because a member that has left may have finished it.

use super::batch::RecordedValue;
use super::epoch::Heartbeat;
use super::store::Record;
use super::{Logical, Pending};
use crate::{Execution, Finished, Output, RequestId, Ticket};
use cmsl_base::identity::WAITING_VERSION;
use std::collections::BTreeSet;

impl Logical {
    /// Handles an operator's order to abandon the method of request `id`.
    pub(super) fn handle_abandon(&mut self, id: RequestId, out: &mut Vec<Output>) {
        let is_running = self.executor.running_command() == Some(id);
        if self.member.is_some() && is_running && self.may_suspend() {
            self.executor.suspend(out);
            self.send_heartbeat(out);
        }
    }

    fn may_suspend(&self) -> bool {
        let (executor, stored) = (&self.executor, self.store.finished);
        executor.running_command().is_some()
            && !executor.is_abandoned()
            && !self.members_heard().any(|other| self.has_ended(other))
            && self.replays.may_abandon(
                stored,
                executor.execution(),
                executor.has_successor(),
                self.now,
            )
    }

    /// Returns the heartbeat of each other member, or `None` for one that is not heard.
    fn members_heard(&self) -> impl Iterator<Item = Option<&Heartbeat>> + Clone {
        let members = self.member.iter().flat_map(|it| &it.epoch.members);
        members.filter(|other| **other != self.me).map(|member| {
            self.epochs
                .other(member.replica_id)
                .filter(|other| other.member == *member)
        })
    }

    /// Whether another replica has finished the current execution. One that has committed more commands may
    /// have moved on because the method was abandoned, so its progress proves nothing.
    fn has_ended(&self, other: Option<&Heartbeat>) -> bool {
        other.is_some_and(|other| {
            other.execution > self.executor.execution() && other.delivered <= self.store.delivered()
        })
    }

    /// Whether a method is running that some replica may have finished.
    pub(super) fn is_running_method_in_doubt(&self) -> bool {
        let (executor, stored) = (&self.executor, self.store.finished);
        let execution = executor.execution();
        executor.running_command().is_some()
            && !executor.is_abandoned()
            && (self
                .epochs
                .others()
                .any(|other| self.has_ended(Some(other)))
                || (self.replays).may_have_finished(stored, execution, executor.has_successor()))
    }

    /// Puts all logged commands in doubt if a replica has left, or if this one has just taken the place of another.
    pub(super) fn note_departures(&mut self) {
        let wanted = self.epochs.wanted.iter().copied();
        let present = BTreeSet::from_iter(wanted.chain(self.epochs.group.replica_ids()));
        let has_joined = self.is_newcomer && self.member.is_some();
        if has_joined || !self.present.is_subset(&present) {
            let untracked = self.store.length();
            self.replays.recovered = self.replays.recovered.max(untracked);
            if let Some(stored) = self.store.finished.filter(|it| it.untracked < untracked) {
                self.write(Record::Finished(Finished {
                    untracked,
                    ..stored
                }));
            }
        }
        self.is_newcomer &= !has_joined;
        self.present = present;
    }

    /// Resumes a suspended method in a new epoch. If the previous epoch abandoned it, the cut has that decision.
    pub(super) fn end_suspension(&mut self) {
        if self.executor.is_suspended && self.member.is_some() {
            self.executor.local_value = None;
            // A member of release 0.3.0 relies on the suspensions of earlier epochs.
            self.executor.is_suspended = self.version < WAITING_VERSION;
        }
    }

    /// Ends an execution, at once or when it is stored as finished.
    pub(super) fn handle_executed(
        &mut self,
        ticket: Ticket,
        execution: Execution,
        out: &mut Vec<Output>,
    ) {
        let executor = &self.executor;
        let is_command = executor.running_command().is_some() && ticket == executor.ticket;
        let record = self.replays.record(
            self.store.finished,
            executor.execution(),
            self.version,
            self.now,
        );
        match record.filter(|_| is_command && !self.is_newcomer) {
            Some(finished) => {
                self.write(Record::Finished(finished));
                self.replays.hold(ticket, execution);
                self.stable.hold(Pending::Executed(ticket));
            }
            None => self
                .executor
                .end(ticket, execution, &self.config.settings, out),
        }
    }

    /// Suspends, resumes or abandons the current execution, based on the other members' heartbeats.
    pub(super) fn follow_abandonment(&mut self, out: &mut Vec<Output>) {
        let Some(member) = &self.member else {
            // This replica is not a member. If another replica has moved on to a later execution,
            // the members have decided without this replica, which therefore stops waiting. If they
            // abandoned the method, the recorded value arrives during catch-up.
            let execution = self.executor.execution();
            if self.executor.is_suspended
                && self
                    .epochs
                    .others()
                    .any(|other| other.execution > execution)
            {
                (self.executor.is_suspended, self.executor.local_value) = (false, None);
            }
            return;
        };
        let (execution, epoch) = (self.executor.execution(), member.epoch.number);
        let has_suspended = |other: Option<&Heartbeat>| {
            other.is_some_and(|it| {
                it.is_suspended && it.execution == execution && it.group.active.number == epoch
            })
        };
        if self.members_heard().any(|other| self.has_ended(other)) {
            self.executor.is_suspended = false;
        } else if self.executor.is_suspended {
            if self.members_heard().all(has_suspended) {
                self.executor.local_value = Some(RecordedValue::abandonment(execution));
            }
        } else if self.members_heard().any(has_suspended) && self.may_suspend() {
            self.executor.suspend(out);
        }
    }
}
