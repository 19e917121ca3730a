//! Replacing a leader.
//!
//! A replica whose work is not committed in time *wishes* for the next view, but keeps voting in
//! its own. It repeats any wish that t + 1 replicas have, and enters a view once 2t + 1 replicas
//! wish for it. So the faulty replicas cannot depose a leader, and a correct replica with a bad
//! connection cannot end up alone in a view.
//!
//! On entering a view, a replica reports its highest certificate to the new leader. The leader
//! opens the view with the highest of a quorum's reports, which extends everything that any earlier
//! view has committed.

use cmsl_base::sorted::Sort;
use std::time::Duration;

use super::entry::Position;
use super::message::{Certificate, Payload, Proposal, View, ViewChange};
use super::order::Candidate;
use super::pool::Key;
use super::signing::Subject;
use super::{Bft, Deferred};
use crate::{Output, ReplicaId};
use cmsl_base::clock::Time;
use cmsl_base::identity::Signature;

/// The timeout of a view is this many heartbeats, plus the time of a few disk writes. It doubles
/// with each view in which nothing is committed.
const TIMEOUT_HEARTBEATS: u32 = 10;
const TIMEOUT_WRITES: u32 = 8;
const DOUBLINGS_MAX: u32 = 5;

/// The state of the current view that is not stored on disk.
#[derive(Debug, Clone, Default)]
pub(super) struct Round {
    /// The proposal of this replica, until it has a certificate.
    pub proposal: Option<Proposal>,
    pub candidate: Option<Candidate>,
    /// This replica's report for the leader, once the view is durable.
    pub report: Option<Payload>,
}

/// Something that the leader must get committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Work {
    Item(Key),
    /// An entry that this replica has voted for or is locked on.
    Entry(Position),
    /// The last entry of the epoch.
    Configuration,
}

/// The timer that watches the leader.
#[derive(Debug, Clone, Default)]
pub(super) struct Watch {
    pub wish: View,
    /// The oldest work, and the time since which it has been the oldest.
    oldest: Option<(Work, Time)>,
    has_forwarded: bool,
    /// Number of views that were entered since the last commit.
    failures: u32,
    entered: Time,
    /// Number of views that were entered since the replica started.
    pub changes: u64,
}

impl Watch {
    /// Returns the timer for a new epoch.
    pub fn after(before: &Self) -> Self {
        Self {
            changes: before.changes,
            ..Self::default()
        }
    }

    pub fn committed(&mut self) {
        self.failures = 0;
    }
}

impl Bft {
    pub(super) fn leader_of(&self, view: View) -> ReplicaId {
        ReplicaId(self.configuration.leader(self.config.server, view.0).0)
    }

    pub(super) fn leads(&self) -> bool {
        self.is_voter() && self.leader_of(self.voting.view) == self.config.me
    }

    pub(super) fn timeout(&self) -> Duration {
        let base = self.config.settings.heartbeat * TIMEOUT_HEARTBEATS;
        let writes = self.stable.takes(self.now) * TIMEOUT_WRITES;
        base * (1 << self.watch.failures.saturating_sub(1).min(DOUBLINGS_MAX)) + writes
    }

    /// Returns the work that has been waiting longest.
    pub(super) fn oldest_work(&self) -> Option<Work> {
        let tip = self.chain.tip();
        let item = || self.oldest_ready().map(Work::Item);
        let configuration = || {
            let is_idle = self.executor.index() == tip.index;
            let next = self.next_configuration().filter(|_| is_idle);
            next.map(|_| Work::Configuration)
        };
        let entry = || {
            let high = self.voting.high.as_ref().map(|high| high.rank.position);
            let open = high
                .max(self.voting.voted)
                .filter(|it| it.index > tip.index);
            open.map(Work::Entry)
        };
        let work = item().or_else(configuration).or_else(entry);
        work.filter(|_| self.has_state() && !self.ends_epoch(tip))
    }

    /// Forwards items after half the timeout, and suspects the leader after all of it.
    pub(super) fn watch_leader(&mut self, out: &mut Vec<Output>) {
        let work = self.oldest_work();
        if work != self.watch.oldest.map(|(work, _)| work) {
            self.watch.oldest = work.map(|work| (work, self.now));
            self.watch.has_forwarded = false;
        }
        let Some((_, since)) = self.watch.oldest else {
            return;
        };
        let (waited, timeout) = (self.now.since(since), self.timeout());
        if waited >= timeout {
            self.wish_for(self.voting.view.next(), out);
            // The others may not have received the items, and then have no reason to agree.
            (self.watch.oldest, self.watch.has_forwarded) = (None, false);
        } else if waited >= timeout / 2 && !std::mem::replace(&mut self.watch.has_forwarded, true) {
            self.forward(out);
        }
    }

    /// Sends the oldest items to all replicas, in case the client has not reached them.
    fn forward(&mut self, out: &mut Vec<Output>) {
        let limits = self.config.settings;
        let open = self.pool.iter().filter(|(_, it)| self.is_ready(it));
        let keys: Vec<Key> = open.map(|(key, _)| key).take(limits.batch_max).collect();
        let (mut items, mut bytes) = (Vec::new(), 0);
        for key in keys {
            if bytes < limits.command_bytes_max
                && let Some(item) = self.verify_pending(key, out)
            {
                bytes += item.content.size();
                items.push(item);
            }
        }
        if !items.is_empty() {
            self.broadcast(Payload::Forward(items), out);
        }
    }

    /// Suspects the leader without waiting for the timeout if this replica has lost its connection
    /// to it, or if it has declared that it cannot lead.
    pub(super) fn skip_absent_leader(&mut self, out: &mut Vec<Output>) {
        let (view, leader) = (self.voting.view, self.leader_of(self.voting.view));
        // If several views in a row have failed, give this one some time.
        let pause = self.config.settings.heartbeat * self.watch.failures.saturating_sub(1);
        if (self.has_abdicated(leader) || !self.is_reachable(leader))
            && self.watch.wish <= view
            && self.now.since(self.watch.entered) >= pause
            && self.oldest_work().is_some()
        {
            self.wish_for(view.next(), out);
        }
    }

    fn wish_for(&mut self, view: View, out: &mut Vec<Output>) {
        if view > self.watch.wish && self.is_voter() {
            self.watch.wish = view;
            self.send_progress(false, out);
            self.follow_wishes(out);
        }
    }

    pub(super) fn follow_wishes(&mut self, out: &mut Vec<Output>) {
        let others = self
            .members()
            .filter_map(|(_, peer)| peer.progress_in(self.voting.epoch));
        let mut wishes: Vec<View> = others.map(|it| it.wish).chain([self.watch.wish]).collect();
        wishes.order_by(|one, other| other.cmp(one));
        let faulty = usize::from(self.configuration.tolerance);
        let wished_by = |count: usize| wishes.get(count - 1).copied().unwrap_or_default();
        self.enter(wished_by(2 * faulty + 1));
        self.wish_for(wished_by(faulty + 1), out);
    }

    /// Leaves the current view for a later one. The replica never votes or locks in it again.
    pub(super) fn enter(&mut self, view: View) {
        if view <= self.voting.view {
            return;
        }
        (self.voting.view, self.voting.voted) = (view, None);
        self.round = Round::default();
        self.pool.forget_proposals();
        let watch = &mut self.watch;
        (watch.wish, watch.oldest, watch.entered) = (watch.wish.max(view), None, self.now);
        (watch.failures, watch.changes) = (watch.failures.saturating_add(1), watch.changes + 1);
        self.save_voting();
        self.stable.hold(Deferred::Enter(self.voting.epoch, view));
    }

    /// Reports the highest certificate to the leader, unless the view is already open.
    pub(super) fn send_report(&mut self, out: &mut Vec<Output>) {
        let (epoch, view) = (self.voting.epoch, self.voting.view);
        let high = self.voting.high.clone();
        let rank = high.as_ref().map(|high| high.rank);
        let is_open = self.voting.voted.is_some() || rank.is_some_and(|rank| rank.view == view);
        if view == View(0) || is_open || !self.is_voter() {
            return;
        }
        let report = self.round.report.take().unwrap_or_else(|| {
            let signature = self.sign(Subject::ViewChange(epoch, view, rank));
            Payload::ViewChange(view, high, signature)
        });
        self.round.report = Some(report.clone());
        match report {
            Payload::ViewChange(view, high, signature) if self.leads() => {
                self.handle_report(self.config.me, view, high, signature);
            }
            report => self.send([self.leader_of(view)], report, out),
        }
    }

    pub(super) fn handle_report(
        &mut self,
        from: ReplicaId,
        view: View,
        high: Option<Certificate>,
        signature: Signature,
    ) {
        let known = self.peers.get(&from).and_then(|peer| peer.report.as_ref());
        let is_new = view >= self.voting.view && known.is_none_or(|known| known.0 != view);
        if !is_new || self.leader_of(view) != self.config.me {
            return;
        }
        let rank = high.as_ref().map(|high| high.rank);
        let subject = Subject::ViewChange(self.voting.epoch, view, rank);
        let is_valid = rank.is_none_or(|rank| rank.view < view)
            && self
                .notary
                .verify_replica(&self.configuration, subject, (from, signature))
            && high.as_ref().is_none_or(|high| self.is_certificate(high));
        if is_valid {
            self.peers.entry(from).or_default().report = Some((view, high, signature));
        }
    }

    /// Returns the proposal that opens this replica's view, once a quorum has reported.
    pub(super) fn opening(&mut self, out: &mut Vec<Output>) -> Option<Proposal> {
        let view = self.voting.view;
        let reports = self
            .members()
            .filter_map(|(id, peer)| Some((id, peer.report.as_ref()?)));
        let reports: Vec<_> = reports.filter(|(_, report)| report.0 == view).collect();
        if view > View(0) && reports.len() < self.configuration.quorum() {
            return None;
        }
        let certificates = reports.iter().filter_map(|(_, report)| report.1.as_ref());
        let highest = certificates.max_by_key(|it| it.rank).cloned();
        let changes = reports.iter().map(|(id, (_, high, signature))| ViewChange {
            replica_id: *id,
            high: high.as_ref().map(|high| high.rank),
            signature: *signature,
        });
        let changes = changes.collect();
        Some(match highest {
            Some(highest) => Proposal::Again(changes, highest),
            None => Proposal::First(changes, self.next_entry(self.chain.tip(), out)?),
        })
    }

    /// Whether the reports of a quorum justify opening a view with this certificate, or without one.
    pub(super) fn may_open(
        &self,
        view: View,
        changes: &[ViewChange],
        opening: Option<&Certificate>,
    ) -> bool {
        let rank = opening.map(|opening| opening.rank);
        if view == View(0) {
            return rank.is_none();
        }
        let signed = changes.iter().map(|change| {
            let subject = Subject::ViewChange(self.voting.epoch, view, change.high);
            (subject, (change.replica_id, change.signature))
        });
        let configuration = &self.configuration;
        changes.iter().all(|change| change.high <= rank)
            && rank.is_none_or(|rank| rank.view < view)
            && self
                .notary
                .verify_many(configuration, configuration.quorum(), signed)
            && opening.is_none_or(|opening| self.is_certificate(opening))
    }
}
