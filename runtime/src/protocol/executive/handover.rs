//! A leader gives way to another device: if its links are slow, or its host is about to stop.
//!
//! Each device tells the others the round trip between it and a quorum. A leader whose own is many
//! times longer, and noticeably so, for a while, asks the best of them to lead. It goes on leading
//! until that one's ballot reaches it, so that nobody waits for an election.
//!
//! Links look better once nothing goes through them. So whoever gave way tells, for long, the
//! round trip that it had as a leader: where all are equally slow under load, each gives way once
//! at most.

#[cfg(test)]
mod tests;

use std::time::Duration;

use super::heartbeat::Advice;
use super::{Eligibility, Executive, RoleState};
use crate::clock::Time;
use crate::protocol::{MayLead, Output, Reason, ReplicaId};

/// A leader gives way only if its round trip is so many times that of another.
const TIMES: u32 = 8;
/// And only if it is at least this.
const NOTICEABLE: Duration = Duration::from_millis(20);
/// And only if it was so for this time.
const LASTING: Duration = Duration::from_secs(1);
/// If it then still leads, it tries that again after this time.
const AGAIN: Duration = Duration::from_secs(60);
/// So long it tells the round trip that it had as a leader.
const REMEMBERED: Duration = Duration::from_secs(600);

/// What a device remembers of giving way.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Handover {
    /// Since when another is much better connected than this device, which leads.
    slow_since: Option<Time>,
    /// When it last gave way, and its round trip to a quorum then.
    gave_way: Option<(Time, Duration)>,
    /// When it asked another to lead because its host stops.
    asked: Option<Time>,
}

impl Executive {
    /// The round trip to a quorum that this device would have as a leader; none if it may not lead.
    pub(super) fn round_trip_as_leader(&self) -> Option<Duration> {
        if self.may_lead() != MayLead::Yes || self.eligibility() == Eligibility::Cannot {
            return None;
        }
        let gave_way = self.election.handover.gave_way;
        let before = gave_way.filter(|(at, _)| self.now.since(*at) < REMEMBERED);
        let before = before.map_or(Duration::ZERO, |(_, round_trip)| round_trip);
        Some(self.quorum_round_trip()?.max(before))
    }

    /// The device that is to lead in place of this one, if there is one. It is named for a while;
    /// if it does not lead after that, something keeps it from it.
    pub(super) fn successor(&mut self) -> Option<ReplicaId> {
        let better = self.better_connected();
        let (now, handover) = (self.now, &mut self.election.handover);
        let Some((replica_id, own)) = better else {
            handover.slow_since = None;
            return None;
        };
        let since = *handover.slow_since.get_or_insert(now);
        let lasted = now.since(since);
        if lasted > AGAIN {
            handover.slow_since = None;
        }
        if lasted < LASTING || lasted > LASTING * 2 {
            return None;
        }
        handover.gave_way = Some((now, own));
        Some(replica_id)
    }

    /// The device with the best links, if they are much better than those of this one, which leads;
    /// with the round trip between this one and a quorum.
    fn better_connected(&self) -> Option<(ReplicaId, Duration)> {
        if !matches!(self.role, RoleState::Leading(_)) {
            return None;
        }
        let own = self.quorum_round_trip()?;
        let (best, replica_id) = self.best_connected()?;
        (own >= NOTICEABLE && own > best * TIMES).then_some((replica_id, own))
    }

    /// Asks another device to lead, for this one's host stops. False if there is none, or it takes
    /// longer than an election would.
    pub(super) fn hand_over(&mut self, out: &mut Vec<Output>) -> bool {
        if let Some(asked) = self.election.handover.asked {
            return self.now.since(asked) < self.election_range().1;
        }
        let Some((_, replica_id)) = self.best_connected() else {
            return false;
        };
        self.election.handover.asked = Some(self.now);
        self.tell(replica_id, Advice::Lead, out);
        true
    }

    /// The shortest round trip to a quorum among the other devices that may lead, and whose it is.
    fn best_connected(&self) -> Option<(Duration, ReplicaId)> {
        let connected = self.election.connected(&self.config, self.now);
        let replica_ids = self.configuration().replica_ids().iter().enumerate();
        let others = replica_ids.filter(|(position, replica_id)| {
            **replica_id != self.config.replica_id && connected.contains(*position)
        });
        let round_trips = others.filter_map(|(_, replica_id)| {
            let link = self.election.link(*replica_id)?;
            Some((link.quorum?, *replica_id))
        });
        round_trips.min()
    }

    /// The leader asks this device to lead in its place.
    pub(super) fn take_over(&mut self, from: ReplicaId, out: &mut Vec<Output>) {
        let follows =
            matches!(self.role, RoleState::Following) && self.next_ballot.replica_id == from;
        if follows && self.round_trip_as_leader().is_some() {
            self.stand(Reason::Handover, out);
        }
    }
}
