//! The third layer: when a device asks the directory for another epoch, and with whom.
//!
//! It decides by heartbeats and timeouts, and may be wrong about any of them: that costs time. One
//! rule guards data: a device whose storage may be old lets others be the donor.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::group::{Group, Member, Proposal};
use super::hashes::Mark;
use crate::clock::Time;
use crate::protocol::{LogIndex, ReplicaId};

/// A donor that is not heard gets so long, before another member takes its place.
const SUSPICION: Duration = Duration::from_millis(250);
/// So long may a replica be silent while its host is heard, or hold the others up.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);
/// One that held them up stays out for so long.
const BARRED: Duration = Duration::from_secs(5);
/// A spare may enter when it is where the members were so many heartbeats ago.
const BEATS_BEHIND_MAX: usize = 6;

/// What a device says of itself to all others, again and again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    /// Who it is.
    pub member: Member,
    /// What it knows the directory to have decided.
    pub group: Group,
    /// Its build.
    pub build: u64,
    /// The epoch whose messages it holds; 0 if there is none.
    pub holds: u64,
    /// The last command that it has delivered.
    pub delivered: LogIndex,
    /// The same if it delivered all that it holds.
    pub length: LogIndex,
    /// What it has executed.
    pub mark: Mark,
    /// Whether its storage is no copy.
    pub is_trusted: bool,
    /// Whether it can execute all requests that it has yet to.
    pub can_execute: bool,
    /// Whether its writes take so long that it would hold the others up.
    pub is_slow: bool,
    /// Whether its host is about to stop.
    pub stops: bool,
    /// The execution that it runs or will run next: a command, and the place of a request in it.
    pub execution: (LogIndex, u64),
    /// Whether it has suspended that execution in order to abandon it.
    pub is_suspended: bool,
    /// The devices that it hears.
    pub hears: Vec<ReplicaId>,
}

fields!(Heartbeat, 58, {
    member, group, build, holds, delivered, length, mark, is_trusted, can_execute, is_slow, stops,
    execution, is_suspended, hears,
});

/// The layer at one device.
#[derive(Debug, Clone)]
pub(super) struct Epochs {
    pub group: Group,
    /// When that was news, or this device last woke from a pause.
    pub since: Time,
    /// The devices that are to be members.
    pub wanted: BTreeSet<ReplicaId>,
    /// Those whose hosts are heard; none if nobody says so.
    pub reachable: Option<BTreeSet<ReplicaId>>,
    heard: BTreeMap<ReplicaId, (Heartbeat, Time)>,
    /// Those that stay out until then.
    barred: BTreeMap<ReplicaId, Time>,
    /// What was delivered and executed here at the last heartbeats, the oldest first.
    recent: VecDeque<(LogIndex, LogIndex)>,
}

impl Epochs {
    pub(super) fn new(group: Group, now: Time) -> Self {
        Self {
            wanted: group.active.replica_ids().collect(),
            group,
            since: now,
            reachable: None,
            heard: BTreeMap::new(),
            barred: BTreeMap::new(),
            recent: VecDeque::new(),
        }
    }

    /// Takes what the directory has decided; whether that is news.
    pub(super) fn learn(&mut self, group: &Group, now: Time) -> bool {
        let is_news = group.version() > self.group.version();
        if is_news {
            (self.group, self.since) = (group.clone(), now);
        }
        is_news
    }

    pub(super) fn hear(&mut self, heartbeat: Heartbeat, now: Time) {
        self.heard
            .insert(heartbeat.member.replica_id, (heartbeat, now));
    }

    /// This device sends a regular heartbeat.
    pub(super) fn beat(&mut self, own: &Heartbeat, now: Time) {
        self.recent.push_back((own.delivered, own.mark.number));
        if self.recent.len() > BEATS_BEHIND_MAX {
            self.recent.pop_front();
        }
        self.heard.retain(|_, (_, at)| now.since(*at) <= PATIENCE);
        self.barred.retain(|_, until| now < *until);
    }

    /// A device has held the others up.
    pub(super) fn bar(&mut self, replica_id: ReplicaId, now: Time) {
        self.barred.insert(replica_id, now + BARRED);
    }

    fn is_reachable(&self, replica_id: ReplicaId) -> bool {
        self.reachable
            .as_ref()
            .is_none_or(|all| all.contains(&replica_id))
    }

    /// What the others that are heard said last.
    pub(super) fn others(&self) -> impl Iterator<Item = &Heartbeat> + Clone {
        let all = self.heard.values().map(|(heartbeat, _)| heartbeat);
        all.filter(|other| self.is_reachable(other.member.replica_id))
    }

    pub(super) fn other(&self, replica_id: ReplicaId) -> Option<&Heartbeat> {
        self.others()
            .find(|other| other.member.replica_id == replica_id)
    }

    /// Whether another member seems to have failed or restarted.
    pub(super) fn is_gone(&self, member: Member, now: Time) -> bool {
        match self.other(member.replica_id) {
            Some(other) => other.member != member,
            None => !self.is_reachable(member.replica_id) || now.since(self.since) > PATIENCE,
        }
    }

    /// Whether every member has said that it holds nothing of the active epoch any more.
    fn nobody_holds(&self, own: &Heartbeat) -> bool {
        let active = &self.group.active;
        let has_lost = |one: &&Heartbeat| one.group.active == *active && one.holds < active.number;
        let lost = self.others().chain([own]).filter(has_lost);
        let lost = lost.filter(|one| active.place(one.member.replica_id).is_some());
        lost.count() == active.members.len()
    }

    /// Whether the state is lost. The directory must agree: a device that is cut off may take an
    /// epoch for the active one that has long had a successor.
    pub(super) fn is_lost(&self, own: &Heartbeat) -> bool {
        self.group.is_lost() && self.nobody_holds(own)
    }

    /// Asks it to agree, once a donor's last proposal has had time to arrive.
    pub(super) fn loss(&self, own: &Heartbeat, now: Time) -> Option<Proposal> {
        let is_due = !self.group.is_lost() && now.since(self.since) > PATIENCE;
        let version = self.group.version();
        (is_due && self.nobody_holds(own)).then_some(Proposal::Lost { version })
    }

    /// A time that doubles with each epoch that did not become active.
    fn backed_off(&self, time: Duration) -> Duration {
        let (active, latest) = self.group.version();
        time * (1 << latest.saturating_sub(active).saturating_sub(1).min(3))
    }

    /// What this device should ask of the directory now. `differs` tells the devices whose results
    /// are others than its own.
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
                let time = if is_gone { SUSPICION } else { 2 * PATIENCE };
                let turn = SUSPICION / 4 * u32::try_from(place).ok()?;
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

    /// After a restart its storage may be an old image. It is the donor if all other members have
    /// said that they are no better, or if it has waited for that and is no known copy.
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
        own.is_trusted && now.since(self.since) > PATIENCE && !holders.any(is_better)
    }

    /// The members of an epoch whose donor this device would be.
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
        let goes_on = |other: &Heartbeat| other.build == own.build && (own.stops || !other.stops);
        let stays = |member: &&Member| {
            is_welcome(member.replica_id)
                && !self.is_gone(**member, now)
                && self.other(member.replica_id).is_none_or(goes_on)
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
        for spare in self.others().filter(|spare| goes_on(spare) && !own.stops) {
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
            if is_wanted && self.is_near(spare) && members.iter().all(is_connected) {
                members.push(spare.member);
            }
        }
        members
    }

    /// Whether the others would not have to wait long for it.
    fn is_near(&self, spare: &Heartbeat) -> bool {
        let (delivered, executed) = self.recent.front().copied().unwrap_or_default();
        spare.can_execute
            && !spare.is_slow
            && spare.length >= delivered
            && spare.mark.number >= executed
    }
}
