//! Layer 3 of `protocol logical`: decides when a replica proposes a new epoch to the directory, and
//! with which members.
//!
//! The decisions rest on heartbeats and timeouts, and a wrong one only costs time. Just one rule
//! here protects data: a replica whose storage may be stale lets other replicas be the donor.
//!
//! The *group* is the directory's record of a server's active epoch and of the next epoch, if one
//! is being installed. A *batch* is a set of requests that one member, its *source*, stamps and
//! multicasts as one message. To *deliver* a batch is to commit it as the next command of the
//! *history*, the log of this protocol. A replica *holds* a batch once it has stored it, and holds
//! an epoch if it has that epoch's cut and every batch that it acknowledged in the epoch.

use cmsl_base::sorted::SortedMap;
use cmsl_base::wire_struct;
use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::group::{Group, Member, Proposal};
use super::hashes::Mark;
use crate::{LogIndex, ReplicaId};
use cmsl_base::clock::Time;

/// Time to wait for a donor that appears to have failed, before another member proposes itself as
/// donor.
const DONOR_TIMEOUT: Duration = Duration::from_millis(250);
/// Maximum time for which a replica may be silent while its host is reachable, or may block the
/// other members, before it is dropped from the membership.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a replica stays excluded after it has blocked the other members.
const EXCLUSION_TIME: Duration = Duration::from_secs(5);
/// A spare may join once it has reached the position that the members had this many heartbeats ago.
const BEATS_BEHIND_MAX: usize = 6;

/// The state that a replica periodically sends to all other replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    /// The sender.
    pub member: Member,
    /// The directory's latest decision, as far as the sender has seen.
    pub group: Group,
    pub build: u64,
    /// The epoch whose messages the sender holds, or 0 if there is none.
    pub holds: u64,
    /// The last command that the sender has delivered.
    pub delivered: LogIndex,
    /// The value that `delivered` would have if all held batches were delivered.
    pub length: LogIndex,
    /// The last command that the sender has executed, with its checksum.
    pub mark: Mark,
    /// False if the sender's storage is known to be a copy.
    pub is_trusted: bool,
    /// Whether the sender's version of the program is able to execute all requests that the sender
    /// has stored but not executed.
    pub can_execute: bool,
    /// Whether the sender's writes are so slow that it would block the other members.
    pub is_slow: bool,
    /// Whether the sender's host is shutting down.
    pub stops: bool,
    /// The current or next execution: the log index of a command, and the position of a request
    /// within it.
    pub execution: (LogIndex, u64),
    /// Whether the sender has suspended that execution in order to abandon it.
    pub is_suspended: bool,
    /// The replicas from which the sender receives heartbeats.
    pub hears: Vec<ReplicaId>,
}

wire_struct!(Heartbeat, 58, {
    member, group, build, holds, delivered, length, mark, is_trusted, can_execute, is_slow, stops,
    execution, is_suspended, hears,
});

/// One replica's view of the membership and of the other replicas' health.
#[derive(Debug, Clone)]
pub(super) struct Epochs {
    pub group: Group,
    /// When `group` last changed, or this replica last resumed after a pause.
    pub since: Time,
    /// The target membership.
    pub wanted: BTreeSet<ReplicaId>,
    /// The replicas whose hosts are reachable. `None` until the driver reports them; all hosts
    /// count as reachable until then.
    pub reachable: Option<BTreeSet<ReplicaId>>,
    /// The members whose hosts were replaced. Empty for a durable server.
    pub removed: BTreeSet<ReplicaId>,
    heard: SortedMap<ReplicaId, (Heartbeat, Time)>,
    /// Excluded replicas, each with the time at which its exclusion ends.
    barred: SortedMap<ReplicaId, Time>,
    /// The last delivered and the last executed command at each of this replica's recent
    /// heartbeats, oldest first.
    recent: VecDeque<(LogIndex, LogIndex)>,
}

impl Epochs {
    pub(super) fn new(group: Group, now: Time) -> Self {
        Self {
            wanted: group.active.replica_ids().collect(),
            group,
            since: now,
            reachable: None,
            removed: BTreeSet::new(),
            heard: SortedMap::new(),
            barred: SortedMap::new(),
            recent: VecDeque::new(),
        }
    }

    /// Adopts a decision of the directory if it is newer than the known one. Returns whether it
    /// was.
    pub(super) fn learn(&mut self, group: &Group, now: Time) -> bool {
        let is_newer = group.version() > self.group.version();
        if is_newer {
            (self.group, self.since) = (group.clone(), now);
        }
        is_newer
    }

    pub(super) fn hear(&mut self, heartbeat: Heartbeat, now: Time) {
        self.heard
            .insert(heartbeat.member.replica_id, (heartbeat, now));
    }

    /// Notes this replica's progress and expires old entries. Called for each periodic heartbeat.
    pub(super) fn beat(&mut self, own: &Heartbeat, now: Time) {
        self.recent.push_back((own.delivered, own.mark.number));
        if self.recent.len() > BEATS_BEHIND_MAX {
            self.recent.pop_front();
        }
        self.heard
            .retain(|_, (_, at)| now.since(*at) <= STALL_TIMEOUT);
        self.barred.retain(|_, until| now < *until);
    }

    /// Temporarily excludes a replica that has blocked the other members.
    pub(super) fn bar(&mut self, replica_id: ReplicaId, now: Time) {
        self.barred.insert(replica_id, now + EXCLUSION_TIME);
    }

    fn is_reachable(&self, replica_id: ReplicaId) -> bool {
        self.reachable
            .as_ref()
            .is_none_or(|all| all.contains(&replica_id))
    }

    /// Returns the latest heartbeat of every other reachable replica.
    pub(super) fn others(&self) -> impl Iterator<Item = &Heartbeat> + Clone {
        let all = self.heard.values().map(|(heartbeat, _)| heartbeat);
        all.filter(|other| self.is_reachable(other.member.replica_id))
    }

    pub(super) fn other(&self, replica_id: ReplicaId) -> Option<&Heartbeat> {
        self.others()
            .find(|other| other.member.replica_id == replica_id)
    }

    /// Whether all members are present, and no replica can be added or removed at the moment.
    pub(super) fn is_settled(&self, me: Member) -> bool {
        let active = &self.group.active;
        let is_present = |member: &Member| {
            let other = self.other(member.replica_id);
            *member == me || other.is_some_and(|it| it.member == *member && !it.stops)
        };
        let mut missing = self.wanted.iter().filter(|id| active.place(**id).is_none());
        let has_surplus = missing.clone().count() == 0 && active.members.len() > self.wanted.len();
        self.group.next.is_none()
            && !has_surplus
            && active.members.iter().all(is_present)
            && !missing.any(|id| self.is_reachable(*id))
    }

    /// Whether another member appears to have failed or restarted.
    pub(super) fn is_gone(&self, member: Member, now: Time) -> bool {
        match self.other(member.replica_id) {
            Some(other) => other.member != member,
            None => !self.is_reachable(member.replica_id) || now.since(self.since) > STALL_TIMEOUT,
        }
    }

    /// Whether every member has been removed, or has reported that it no longer holds the active epoch.
    fn nobody_holds(&self, own: &Heartbeat) -> bool {
        let active = &self.group.active;
        let has_lost = |one: &&Heartbeat| one.group.active == *active && one.holds < active.number;
        let lost = self.others().chain([own]).filter(has_lost);
        let has_reported = |id| lost.clone().any(|one| one.member.replica_id == id);
        let mut members = active.replica_ids();
        members.all(|id| self.removed.contains(&id) || has_reported(id))
    }

    /// Whether the state is lost. The directory must have confirmed the loss, because a partitioned
    /// replica may believe that an epoch is active although it was superseded long ago.
    pub(super) fn is_lost(&self, own: &Heartbeat) -> bool {
        self.group.is_lost() && self.nobody_holds(own)
    }

    /// Returns the proposal that declares the state lost, if no member holds the active epoch. The
    /// proposal is returned only `STALL_TIMEOUT` after the group last changed, so that a donor's
    /// last proposal can reach the directory first.
    pub(super) fn loss(&self, own: &Heartbeat, now: Time) -> Option<Proposal> {
        let is_due = !self.group.is_lost() && now.since(self.since) > STALL_TIMEOUT;
        let version = self.group.version();
        (is_due && self.nobody_holds(own)).then_some(Proposal::Lost { version })
    }

    /// Doubles `time` for each epoch that failed to become active, up to a factor of 8.
    fn backed_off(&self, time: Duration) -> Duration {
        let (active, latest) = self.group.version();
        time * (1 << latest.saturating_sub(active).saturating_sub(1).min(3))
    }

    /// Returns the proposal that this replica should send to the directory now, if any. `differs`
    /// returns true for replicas whose results diverge from this replica's.
    pub(super) fn proposal(
        &self,
        own: &Heartbeat,
        differs: impl Fn(ReplicaId) -> bool,
        now: Time,
    ) -> Option<Proposal> {
        let (active, latest) = (&self.group.active, self.group.latest());
        let place = active.place(own.member.replica_id)?;
        if own.holds != active.number || !own.can_execute {
            return None;
        }
        let members = self.members(own, differs, now);
        let loses = !latest.members.iter().all(|member| members.contains(member));
        let is_due = match self.group.next.as_ref().and_then(|next| next.donor()) {
            Some(donor) if donor == own.member => loses,
            Some(donor) => {
                let is_gone = donor.replica_id == own.member.replica_id || self.is_gone(donor, now);
                let time = if is_gone {
                    DONOR_TIMEOUT
                } else {
                    2 * STALL_TIMEOUT
                };
                let turn = DONOR_TIMEOUT / 4 * u32::try_from(place).ok()?;
                now.since(self.since) > self.backed_off(time) + turn && self.may_donate(own, now)
            }
            None => (loses || members.len() > latest.members.len()) && self.may_donate(own, now),
        };
        is_due.then_some(Proposal::Renew {
            latest: latest.number,
            holds: own.holds,
            members,
        })
    }

    /// Whether this replica may be the donor. A member that has not restarted always may.
    ///
    /// After a restart, its storage may be a stale image. It then becomes the donor only if all
    /// other members have reported that they are no better candidates, or if it has waited
    /// `STALL_TIMEOUT` for those reports and its storage is not known to be a copy.
    fn may_donate(&self, own: &Heartbeat, now: Time) -> bool {
        let active = &self.group.active;
        if active.members.contains(&own.member) {
            return true;
        }
        if self.others().any(|other| other.delivered > own.length) {
            return false;
        }
        let members = self
            .others()
            .filter(|other| active.place(other.member.replica_id).is_some());
        let informed = members
            .clone()
            .filter(|other| other.group.active == *active);
        let mut holders = members.filter(|other| other.holds == active.number);
        let rank = |one: &Heartbeat| {
            let never_stopped = active.members.contains(&one.member);
            (
                never_stopped,
                one.is_trusted,
                one.length,
                one.can_execute,
                Reverse(one.member.replica_id),
            )
        };
        if informed.count() + 1 == active.members.len()
            && holders.clone().all(|other| rank(other) < rank(own))
        {
            return true;
        }
        let is_better =
            |other: &Heartbeat| other.is_trusted && other.can_execute && other.length > own.length;
        own.is_trusted && now.since(self.since) > STALL_TIMEOUT && !holders.any(is_better)
    }

    /// Returns the members that an epoch would have with this replica as its donor.
    fn members(
        &self,
        own: &Heartbeat,
        differs: impl Fn(ReplicaId) -> bool,
        now: Time,
    ) -> Vec<Member> {
        let is_welcome = |replica_id| {
            replica_id != own.member.replica_id
                && !differs(replica_id)
                && !self.barred.contains_key(&replica_id)
        };
        let can_stay = |other: &Heartbeat| other.build == own.build && (own.stops || !other.stops);
        let stays = |member: &&Member| {
            is_welcome(member.replica_id)
                && !self.is_gone(**member, now)
                && self.other(member.replica_id).is_none_or(can_stay)
        };
        let is_donor = self.group.latest().donor() == Some(own.member);
        let before = if is_donor {
            self.group.latest()
        } else {
            &self.group.active
        };
        let mut members = vec![own.member];
        members.extend(before.members.iter().filter(stays));
        let has = |members: &[Member], replica_id: ReplicaId| {
            members.iter().any(|one| one.replica_id == replica_id)
        };
        if self.group.next.is_none()
            && self
                .wanted
                .iter()
                .all(|replica_id| has(&members, *replica_id))
        {
            members
                .retain(|member| *member == own.member || self.wanted.contains(&member.replica_id));
        }
        for spare in self.others().filter(|spare| can_stay(spare) && !own.stops) {
            let replica_id = spare.member.replica_id;
            let is_connected = |member: &Member| {
                spare.hears.contains(&member.replica_id)
                    && self
                        .other(member.replica_id)
                        .is_none_or(|other| other.hears.contains(&replica_id))
            };
            let is_wanted = self.wanted.contains(&replica_id)
                && is_welcome(replica_id)
                && !has(&members, replica_id);
            if is_wanted && self.is_nearly_caught_up(spare) && members.iter().all(is_connected) {
                members.push(spare.member);
            }
        }
        members
    }

    /// Returns the last executed command of the most advanced spare that has executed too few to join.
    pub(super) fn spare_behind(&self) -> Option<LogIndex> {
        let (_, executed) = self.recent.front()?;
        let is_spare = |it: &&Heartbeat| {
            let id = it.member.replica_id;
            self.wanted.contains(&id) && !self.group.active.members.contains(&it.member)
        };
        let could_join = |it: &&Heartbeat| is_spare(it) && !it.is_slow && !it.stops;
        let positions = self.others().filter(could_join).map(|it| it.mark.number);
        positions.filter(|it| it < executed).max()
    }

    /// Whether a spare has caught up so far that the members would not have to wait long for it.
    fn is_nearly_caught_up(&self, spare: &Heartbeat) -> bool {
        let (delivered, executed) = self.recent.front().copied().unwrap_or_default();
        spare.can_execute
            && !spare.is_slow
            && spare.length >= delivered
            && spare.mark.number >= executed
    }
}
