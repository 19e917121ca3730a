//! Changing the members.
//!
//! 1. A replica that is wanted as a member copies the cells in the background.
//! 2. Any replica then proposes the next epoch to the directory.
//! 3. Each member of that epoch *seals* the active one at a write quorum, which answers no clients from
//!    then on, and merges the cells of those replicas. Sealing only a read quorum would stop writes, but
//!    the others could still give stale reads.
//! 4. The directory activates the epoch once its own write quorum has merged. Calls pause from step 3
//!    until then.
//!
//! Seals are never lifted. An epoch that does not become active is replaced by another.

use std::collections::BTreeSet;
use std::time::Duration;

use super::group::{Epoch, Member, Proposal, Quorums};
use super::message::Identity;
use super::{Pending, Register};
use crate::ReplicaId;

/// Interval at which a proposal is repeated.
const PROPOSAL_INTERVAL: Duration = Duration::from_millis(250);
/// Time after which an epoch that is still not active may be replaced.
const STALLED_AFTER: Duration = Duration::from_secs(2);

/// The members of the active epoch, counted by what has become of their cells.
#[derive(Default)]
struct Census {
    /// The members that still have their storage.
    sound: usize,
    /// The members that run from a copy of it.
    copies: usize,
    removed: usize,
    /// The members of which nothing is known.
    silent: usize,
}

impl Register {
    /// Returns the epoch that this replica must seal at the others, or 0.
    pub(super) fn epoch_to_seal(&self) -> u64 {
        let group = &self.config.group;
        match &group.next {
            Some((next, _)) if next.members.contains(&self.me()) => group.active.number,
            Some(_) | None => 0,
        }
    }

    /// Whether these replicas of the active epoch together hold every completed write, and leave no
    /// quorum that could still answer once they are sealed.
    fn are_enough(&self, identity_of: impl Fn(ReplicaId) -> Option<Identity>) -> bool {
        let (census, quorums) = (self.census(identity_of), self.config.group.quorums());
        let members = self.config.group.active.members.len();
        // If all replicas take part, those that have lost their storage need not count against the
        // write quorum. If all have only copies, these are the best that exists. A replaced host may
        // still be running behind a partition, so such hosts must not be a read quorum.
        let are_all = census.silent == 0 && census.removed < quorums.read;
        census.sound >= quorums.write
            || (are_all
                && (census.sound >= quorums.read || census.sound + census.copies == members))
    }

    fn census(&self, identity_of: impl Fn(ReplicaId) -> Option<Identity>) -> Census {
        let mut census = Census::default();
        for member in &self.config.group.active.members {
            match identity_of(member.replica_id) {
                Some(it) if it.incarnation == member.incarnation => census.sound += 1,
                Some(it) if it.copy_of == Some(member.incarnation) => census.copies += 1,
                Some(_) => {}
                None if self.removed.contains(&member.replica_id) => census.removed += 1,
                None => census.silent += 1,
            }
        }
        census
    }

    /// Whether all members of the active epoch are reachable or removed, and too few remain to seal it.
    pub(super) fn is_state_lost(&self) -> bool {
        let identity_of = |id| self.state_of(id).map(|hello| hello.identity);
        self.census(identity_of).silent == 0 && !self.are_enough(identity_of)
    }

    /// Sends the directory the proposal that is due, once this replica's writes are durable.
    pub(super) fn propose(&mut self) {
        let seal = self.epoch_to_seal();
        self.seal(seal);
        if self.now < self.next_proposal {
            return;
        }
        let proposal = match &self.config.group.base {
            None => self
                .queries
                .own_base
                .clone()
                .filter(|_| self.is_current)
                .map(Proposal::Base),
            Some(_) => self
                .merged()
                .or_else(|| self.successor().map(Proposal::Next)),
        };
        if let Some(proposal) = proposal {
            self.next_proposal = self.now + PROPOSAL_INTERVAL;
            self.stable.hold(Pending::Emit(proposal.into()));
        } else if seal == 0 {
            self.next_proposal = self.next_beat;
        }
    }

    /// Returns the report that this replica has merged the cells of the active epoch, if it is due.
    fn merged(&self) -> Option<Proposal> {
        let (next, reported) = self.config.group.next.as_ref()?;
        let (me, seal) = (self.me(), self.epoch_to_seal());
        let sealed = |id: ReplicaId| {
            if id == me.replica_id {
                return Some(self.identity);
            }
            let page = self.peers.get(&id)?.last_page.as_ref()?;
            (page.sealed >= seal).then_some(page.sender.identity)
        };
        (seal > 0 && !reported.contains(&me) && self.are_enough(sealed))
            .then_some(Proposal::Merged(next.number, me))
    }

    /// Returns the epoch to propose, if one is needed and can become active.
    pub(super) fn successor(&self) -> Option<Epoch> {
        let group = &self.config.group;
        let members = match &group.next {
            None => self.members_among(&self.wanted)?,
            Some(_) if self.now.since(self.group_since) < STALLED_AFTER => return None,
            Some(_) => (self.members_among(&self.wanted))
                .or_else(|| self.members_among(&group.active.replica_ids().collect()))?,
        };
        let can_seal = || self.are_enough(|id| self.state_of(id).map(|hello| hello.identity));
        (members != group.latest().members && can_seal()).then(|| Epoch {
            number: group.latest().number + 1,
            members,
        })
    }

    /// Returns these replicas as members. Returns `None` unless a write quorum of them is reachable, and
    /// the new ones have copied the cells.
    fn members_among(&self, replica_ids: &BTreeSet<ReplicaId>) -> Option<Vec<Member>> {
        let group = &self.config.group;
        let member = |&replica_id: &ReplicaId| {
            let mut active = group.active.members.iter().copied();
            let present = active.find(|it| it.replica_id == replica_id);
            let copied = self.state_of(replica_id).filter(|hello| hello.has_copied);
            let incarnation = copied.map(|hello| hello.identity.incarnation);
            // A single replica that was restarted from a copy has nobody to copy from.
            let alone =
                (replica_ids.len() == 1 && replica_id == self.config.me && present.is_some())
                    .then_some(self.identity.incarnation);
            let new = incarnation.or(alone).map(|incarnation| Member {
                replica_id,
                incarnation,
            });
            new.or(present)
        };
        let members: Vec<Member> = replica_ids.iter().map(member).collect::<Option<_>>()?;
        let is_up = |it: &&Member| {
            let hello = self.state_of(it.replica_id);
            hello.is_some_and(|hello| hello.identity.incarnation == it.incarnation)
        };
        let needed = Quorums::of(members.len(), group.tolerance).write.max(1);
        (members.iter().filter(is_up).count() >= needed).then_some(members)
    }
}
