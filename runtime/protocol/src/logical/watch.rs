//! Mutual monitoring of replicas: heartbeats, detection of slow members and of diverging results,
//! and the resulting proposals to the directory.
//!
//! A *batch* is a set of requests that one member stamped, and the *history* is the log of
//! committed batches. A *build* is a fingerprint of the behaviour of the server's methods, and a
//! replica executes only requests stamped by a member with the same build.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Logical;
use super::batch::{Batch, Rules};
use super::config::Storage;
use super::epoch::{Heartbeat, STALL_TIMEOUT};
use super::group::Member;
use super::install::Donation;
use super::message::Message;
use crate::{Bytes, LogIndex, Output, ReplicaId};

/// Maximum number of calls listed in a report of diverging results.
const SUSPECTED_CALLS_MAX: usize = 4096;

/// The members that this replica is waiting for, and counters of its progress. While this value
/// stays the same, the replica has made no progress.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Awaited {
    /// The members being waited for. Those that lag in execution come with their last executed
    /// command, the others with 0.
    members: Vec<(ReplicaId, LogIndex)>,
    progress: [u64; 3],
}

impl Logical {
    pub(super) fn heartbeat(&self) -> Heartbeat {
        Heartbeat {
            member: self.me,
            group: self.epochs.group.clone(),
            build: self.config.build,
            holds: self.store.epoch,
            delivered: self.store.delivered(),
            length: self.store.length(),
            mark: self.executor.executed.mark,
            is_trusted: self.config.storage != Storage::Copied,
            can_execute: self.can_execute() && !self.is_outdated,
            is_slow: self.stable.is_writing() && self.stable.takes(self.now) > STALL_TIMEOUT / 2,
            stops: self.stops,
            execution: self.executor.execution(),
            is_suspended: self.executor.is_suspended,
            hears: self
                .epochs
                .others()
                .map(|other| other.member.replica_id)
                .collect(),
        }
    }

    pub(super) fn send_heartbeat(&self, out: &mut Vec<Output>) {
        let own = self.heartbeat();
        let known = own.group.replica_ids().chain(own.hears.iter().copied());
        let all: BTreeSet<ReplicaId> = known.chain(self.epochs.wanted.iter().copied()).collect();
        self.send(all, &Message::Heartbeat(Box::new(own)), out);
    }

    pub(super) fn handle_heartbeat(&mut self, other: Heartbeat, out: &mut Vec<Output>) {
        let (replica_id, group) = (other.member.replica_id, other.group.clone());
        let is_new = self
            .epochs
            .other(replica_id)
            .is_none_or(|known| known.member != other.member);
        if other.build == self.config.build {
            self.executor.hashes.heard(replica_id, other.mark);
        }
        self.epochs.hear(other, self.now);
        self.handle_group(&group, out);
        self.follow_abandonment(out);
        self.catch_up(out);
        // A replica's first heartbeat triggers no proposal. That replica has not yet been told that
        // its heartbeats arrive here, so it has had no chance to react.
        if !is_new {
            self.propose(out);
        }
    }

    /// Runs the periodic tasks, once per heartbeat interval.
    pub(super) fn handle_beat(&mut self, out: &mut Vec<Output>) {
        if self.now.since(self.beat) > STALL_TIMEOUT / 4 {
            // This replica was paused, so the silence is not the others' fault. Restart the
            // timeouts.
            (self.epochs.since, self.awaited.1) = (self.now, self.now);
        }
        self.beat = self.now + self.config.settings.heartbeat;
        self.epochs.beat(&self.heartbeat(), self.now);
        let admits_spares = self.member.is_some() && !self.stops;
        let behind = self.epochs.spare_behind().filter(|_| admits_spares);
        let is_executing = self.executor.running_command().is_some();
        self.pace.beat(behind, is_executing, self.now);
        self.stable.flush_lazy();
        self.send_heartbeat(out);
        self.offer_cut(out);
        self.catch_up(out);
        self.exclude_slow_members();
        self.follow_abandonment(out);
        self.propose(out);
    }

    /// Returns the unexecuted batches whose build must be checked. A new build starts from a
    /// snapshot, so commands of a different build can only be at either end of the history. The
    /// result is therefore the first and the last unexecuted command with requests, and all
    /// uncommitted batches with requests.
    fn unexecuted(&self) -> impl Iterator<Item = &Arc<Batch>> {
        let has_requests = |batch: &&Arc<Batch>| !batch.requests.is_empty();
        let mut history = self
            .store
            .after(self.executor.log_index())
            .filter(has_requests);
        let ends = history.next().into_iter().chain(history.next_back());
        ends.chain(self.store.held.values().filter(has_requests))
    }

    /// Whether this replica is able to execute all of its outstanding requests.
    pub(super) fn can_execute(&self) -> bool {
        self.unexecuted().all(|batch| self.executor.accepts(batch))
    }

    /// Whether requests stamped by release 0.2.0 remain to be executed.
    pub(super) fn has_legacy_requests(&self) -> bool {
        self.unexecuted().any(|batch| batch.rules == Rules::Legacy)
    }

    /// Returns the members whose execution backlog is too large, each with its last executed
    /// command.
    pub(super) fn lagging(&self) -> impl Iterator<Item = (ReplicaId, LogIndex)> {
        let executed = |replica_id| match replica_id == self.me.replica_id {
            true => (replica_id, self.executor.log_index()),
            false => (replica_id, self.executor.hashes.of(replica_id).executed),
        };
        self.epochs
            .group
            .active
            .replica_ids()
            .map(executed)
            .filter(|(_, executed)| self.lags(*executed))
    }

    fn exclude_slow_members(&mut self) {
        let unknown = |replica_id| (replica_id, LogIndex(0));
        let latest = self.epochs.group.latest().number;
        let awaited = match (&self.member, &self.donation) {
            (Some(member), _) => Awaited {
                members: member
                    .order
                    .awaited()
                    .map(unknown)
                    .chain(self.lagging())
                    .collect(),
                progress: [
                    latest,
                    member
                        .link
                        .progress()
                        .wrapping_add(member.order.confirmed()),
                    self.store.delivered().0,
                ],
            },
            (None, Some(donation)) => Awaited {
                members: donation.missing.iter().copied().map(unknown).collect(),
                progress: [latest, 0, 0],
            },
            (None, None) => Awaited::default(),
        };
        // If this replica is itself among the members that block progress, it excludes no others.
        if awaited != self.awaited.0
            || awaited
                .members
                .iter()
                .any(|(replica_id, _)| *replica_id == self.me.replica_id)
        {
            self.awaited = (awaited, self.now);
        } else if self.now.since(self.awaited.1) > STALL_TIMEOUT {
            awaited
                .members
                .iter()
                .for_each(|(replica_id, _)| self.epochs.bar(*replica_id, self.now));
        }
    }

    pub(super) fn differs(&self, replica_id: ReplicaId) -> bool {
        self.executor.hashes.of(replica_id).differs.is_some()
    }

    /// Whether some members have diverged from this replica, and no majority is known to agree with
    /// it.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.executor
            .hashes
            .is_in_doubt(self.me.replica_id, self.epochs.group.active.replica_ids())
    }

    /// Reports each diverging member once, along with the calls that may have caused the
    /// divergence.
    fn report_differences(&mut self, out: &mut Vec<Output>) {
        let differing: BTreeSet<ReplicaId> = self
            .epochs
            .group
            .active
            .replica_ids()
            .filter(|replica_id| self.differs(*replica_id))
            .collect();
        for replica_id in differing.difference(&self.differing) {
            let other = self.executor.hashes.of(*replica_id);
            let number = other.differs.unwrap_or_default();
            let later = self.store.after(number).count();
            let requests = self
                .store
                .after(other.agreed)
                .rev()
                .skip(later)
                .flat_map(|batch| &batch.requests);
            let calls = requests
                .map(|request| Bytes::clone(&request.call))
                .take(SUSPECTED_CALLS_MAX)
                .collect();
            out.push(Output::Differs {
                replica_id: *replica_id,
                log_index: number,
                calls,
            });
        }
        self.differing = differing;
    }

    /// Sends any due proposal to the directory, at most once per half heartbeat interval. While it
    /// is unclear which replicas have diverged, no membership change is proposed: a suspected
    /// failure must not decide whose results prevail.
    pub(super) fn propose(&mut self, out: &mut Vec<Output>) {
        self.report_differences(out);
        if self.now < self.proposed {
            return;
        }
        let renew = || {
            let own = self.heartbeat();
            self.epochs
                .proposal(&own, |replica_id| self.differs(replica_id), self.now)
                .filter(|_| !self.is_in_doubt())
                .or_else(|| self.epochs.loss(&own, self.now))
        };
        if let Some(proposal) = self
            .donation
            .as_ref()
            .and_then(Donation::ready)
            .or_else(renew)
        {
            self.proposed = self.now + self.config.settings.heartbeat / 2;
            out.push(proposal.into());
        }
    }

    /// Returns another member to which clients can be redirected.
    pub(super) fn other_member(&self) -> Option<ReplicaId> {
        let answers = |member: &&Member| {
            self.epochs
                .other(member.replica_id)
                .is_some_and(|other| other.member == **member && !other.stops)
        };
        self.epochs
            .group
            .latest()
            .members
            .iter()
            .find(answers)
            .map(|member| member.replica_id)
    }
}
