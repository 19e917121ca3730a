//! The change from one epoch to the next: seal, cut, install, adopt.
//!
//! 1. Seal: a replica that sees a next epoch stops sending in the active one.
//! 2. Cut: the donor's cut is its history, followed by all other batches that it holds, sorted by
//!    stamp. The commands delivered at any replica are a prefix of this cut.
//! 3. Install: the new members store the cut, without delivering it.
//! 4. Adopt: they deliver the cut once the directory has made their epoch the active one.
//!
//! A *batch* is a set of requests that one member, its *source*, stamps and multicasts as one
//! message. A replica *holds* a batch once it has stored it. To *deliver* a batch is to commit it
//! as the next command of the *history*, the log of this protocol. The *group* is the directory's
//! record of a server's active epoch and of the next epoch, if one is being installed.

use std::collections::BTreeSet;

use super::config::Storage;
use super::group::{Group, Proposal};
use super::learner::Learner;
use super::member::Membership;
use super::message::{Install, Message};
use super::store::{Record, take_batches};
use super::{Logical, Pending};
use crate::{LogIndex, Output, ReplicaId};
use cmsl_base::clock::Time;

/// The donor's progress in installing the next epoch.
#[derive(Debug, Clone)]
pub(super) struct Donation {
    epoch: u64,
    /// The last command that the donor had delivered when it made the cut.
    after: LogIndex,
    /// The members that have not yet acknowledged the cut.
    pub missing: BTreeSet<ReplicaId>,
}

impl Donation {
    /// Returns the proposal that activates the epoch, once all members have the cut.
    pub(super) fn ready(&self) -> Option<Proposal> {
        self.missing
            .is_empty()
            .then_some(Proposal::Ready { number: self.epoch })
    }
}

impl Logical {
    /// Handles a decision of the directory, which may be outdated.
    pub(super) fn handle_group(&mut self, group: &Group, out: &mut Vec<Output>) {
        if self.epochs.learn(group, self.now) {
            self.follow_group();
            self.send_heartbeat(out);
            self.offer_cut(out);
        }
    }

    /// Handles traffic in epoch `number`, which proves that the directory has activated that epoch.
    pub(super) fn note_active_epoch(&mut self, number: u64, out: &mut Vec<Output>) {
        if let Some(group) = self.epochs.group.after(&Proposal::Ready { number }) {
            self.handle_group(&group, out);
        }
    }

    /// Brings this replica in line with a changed group: leaves the current epoch, adopts a stored
    /// cut if its epoch is now active, and then either joins the active epoch or, as the donor of
    /// the next one, makes its cut.
    pub(super) fn follow_group(&mut self) {
        let Group { active, next } = self.epochs.group.clone();
        self.member = None;
        (self.donation, self.proposed) = (None, Time::ZERO);
        if self.store.epoch < active.number {
            let pending_cut = self.store.pending_cut.as_ref();
            if pending_cut.is_some_and(|pending_cut| {
                pending_cut.epoch == active.number && pending_cut.is_whole()
            }) {
                self.adopt(active.number);
            } else if self.store.epoch != 0 {
                self.write(Record::Adopted(0));
            }
        }
        if self.store.epoch != active.number {
            return;
        }
        match next {
            None => {
                self.member = Membership::new(&active, self.me, self.store.last, &self.config);
                self.learner = Learner::default();
                self.note_departures();
                self.end_suspension();
            }
            Some(next) if next.donor() == Some(self.me) => {
                self.cut(next.number, next.replica_ids().collect())
            }
            Some(_) => {}
        }
    }

    fn adopt(&mut self, epoch: u64) {
        self.write(Record::Adopted(epoch));
        if self.config.storage == Storage::Copied
            && self.epochs.group.active.members.contains(&self.me)
        {
            self.trust_storage();
        }
    }

    /// Marks storage as complete: it holds everything that this replica is responsible for. The
    /// host is notified once the pending writes are durable.
    pub(super) fn trust_storage(&mut self) {
        self.config.storage = Storage::Whole;
        self.stable.flush_lazy();
        self.stable.hold(Pending::Trusted);
    }

    fn cut(&mut self, epoch: u64, missing: BTreeSet<ReplicaId>) {
        assert!(
            self.member.is_none(),
            "the donor must have sealed the active epoch"
        );
        assert_eq!(
            self.store.epoch, self.epochs.group.active.number,
            "the donor must hold the active epoch"
        );
        let batches: Vec<_> = self.store.held.values().cloned().collect();
        self.write(Record::PendingCut {
            epoch,
            count: batches.len() as u64,
        });
        batches
            .into_iter()
            .for_each(|batch| self.write(Record::Cut(batch)));
        self.stable
            .hold(Pending::Installed(self.me.replica_id, epoch));
        self.donation = Some(Donation {
            epoch,
            after: self.store.delivered(),
            missing,
        });
    }

    /// If this replica is the donor, announces its cut to the members that do not have it yet.
    pub(super) fn offer_cut(&self, out: &mut Vec<Output>) {
        if let Some((donation, install)) = self.donation.as_ref().zip(self.part_of_cut(None)) {
            self.send(
                donation.missing.iter().copied(),
                &Message::Install(install),
                out,
            );
        }
    }

    /// Returns the part of the cut that starts at batch `first`. With `None`, returns an
    /// announcement without batches.
    fn part_of_cut(&self, first: Option<u64>) -> Option<Install> {
        let (donation, pending_cut) = self
            .donation
            .as_ref()
            .zip(self.store.pending_cut.as_ref())?;
        let rest = first.and_then(|first| pending_cut.batches.get(usize::try_from(first).ok()?..));
        Some(Install {
            epoch: donation.epoch,
            after: donation.after,
            count: pending_cut.count,
            first: first.unwrap_or(0),
            batches: take_batches(rest.into_iter().flatten(), self.config.settings.piece_bytes),
        })
    }

    pub(super) fn handle_more_cut(
        &self,
        from: ReplicaId,
        epoch: u64,
        first: u64,
        out: &mut Vec<Output>,
    ) {
        if let Some(install) = self
            .part_of_cut(Some(first))
            .filter(|install| install.epoch == epoch)
        {
            self.send([from], &Message::Install(install), out);
        }
    }

    /// Stores a part of a cut, but only if it is for the epoch that this replica knows as the next
    /// one. The new cut replaces any stored cut. That is safe, because a replica that knows the
    /// next epoch also knows the active one, and has already adopted any cut stored for the active
    /// epoch.
    pub(super) fn handle_install(
        &mut self,
        from: ReplicaId,
        install: Install,
        out: &mut Vec<Output>,
    ) {
        let Install {
            epoch,
            after,
            count,
            first,
            batches,
        } = install;
        let next = self.epochs.group.next.as_ref();
        if !next.is_some_and(|next| next.number == epoch && next.members.contains(&self.me)) {
            return;
        }
        if self.store.delivered() < after {
            return self.catch_up(out);
        }
        let pending_cut = self
            .store
            .pending_cut
            .as_ref()
            .filter(|pending_cut| pending_cut.epoch == epoch);
        let mut has = pending_cut.map_or(0, |pending_cut| pending_cut.batches.len() as u64);
        if pending_cut.is_none() {
            self.write(Record::PendingCut { epoch, count });
            self.learner.answered(from);
        }
        if first == has && has < count && !batches.is_empty() {
            has += batches.len() as u64;
            batches
                .into_iter()
                .for_each(|batch| self.write(Record::Cut(batch)));
            self.learner.answered(from);
        }
        if has == count {
            self.stable.hold(Pending::Installed(from, epoch));
        } else if self.learner.may_ask(self.now) {
            self.send([from], &Message::MoreCut(epoch, has), out);
        }
    }

    pub(super) fn handle_installed(&mut self, from: ReplicaId, epoch: u64, out: &mut Vec<Output>) {
        if let Some(donation) = self
            .donation
            .as_mut()
            .filter(|donation| donation.epoch == epoch)
            && donation.missing.remove(&from)
        {
            out.extend(donation.ready().map(Output::from));
        }
    }
}
