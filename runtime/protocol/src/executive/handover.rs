//! Leadership transfer, for a leader that is removed, whose links are slow, or whose host is about to
//! stop or leads too many servers.
//!
//! Each replica reports its round-trip time to a quorum. If the leader's round-trip time is at
//! least `ROUND_TRIP_MIN`, and stays many times longer than a peer's for `SLOW_PERIOD`, the leader
//! asks the best-connected peer to take over. It keeps leading until that peer's ballot arrives, so
//! clients do not wait for an election timeout.
//!
//! Links look faster when they are idle. A replica that has handed over therefore keeps reporting,
//! for a long time, the round-trip time that it had as leader. If all replicas are equally slow
//! under load, each hands over at most once.

#[cfg(test)]
mod tests;

use std::time::Duration;

use super::heartbeat::Advice;
use super::{Eligibility, Executive, RoleState};
use crate::{MayServe, Output, Reason, ReplicaId};
use cmsl_base::clock::Time;

/// The leader hands over only if its round-trip time exceeds a peer's by this factor.
const SLOWDOWN_FACTOR: u32 = 8;
/// The leader hands over only if its round-trip time is at least this long.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(20);
/// The leader hands over only if the conditions of `SLOWDOWN_FACTOR` and `ROUND_TRIP_MIN` have both
/// held for this long.
const SLOW_PERIOD: Duration = Duration::from_secs(1);
/// Interval after which a leader retries a handover that did not succeed.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// Time for which a former leader keeps reporting the round-trip time that it had as leader.
const PENALTY_PERIOD: Duration = Duration::from_secs(600);

/// A leader hands over for balance only to a peer whose round-trip time is at most twice its own, or
/// at most this long.
const ROUND_TRIP_NEGLIGIBLE: Duration = Duration::from_millis(5);

/// The state of current and past handovers.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Handover {
    /// The time since which a peer has been much better connected than this leader.
    slow_since: Option<Time>,
    /// The time of the last handover, and the round-trip time to a quorum at that moment.
    last_handover: Option<(Time, Duration)>,
    /// The time at which this leader asked a peer to take over because its host is stopping.
    asked: Option<Time>,
    transfer: Option<Transfer>,
}

/// A handover for balance. The leader starts no execution meanwhile.
#[derive(Debug, Clone, Copy)]
struct Transfer {
    /// `None` once the successor has been asked.
    successor: Option<ReplicaId>,
    until: Time,
}

impl Handover {
    /// Whether a peer is so much better connected that it may soon be asked to take over.
    pub(super) fn is_considered(&self) -> bool {
        self.slow_since.is_some()
    }

    pub(super) fn is_transferring(&self) -> bool {
        self.transfer.is_some()
    }
}

impl Executive {
    /// Returns the round-trip time to a quorum that this replica would have as leader, or `None` if
    /// it may not lead.
    pub(super) fn round_trip_as_leader(&self) -> Option<Duration> {
        if self.may_lead() != MayServe::Yes || self.eligibility() == Eligibility::Cannot {
            return None;
        }
        let last_handover = self.election.handover.last_handover;
        let before = last_handover.filter(|(at, _)| self.now.since(*at) < PENALTY_PERIOD);
        let before = before.map_or(Duration::ZERO, |(_, round_trip)| round_trip);
        Some(self.quorum_round_trip()?.max(before))
    }

    /// Returns the replica that should take over, if any. A successor is returned only for a
    /// limited time: if it has not taken over by then, something is preventing it.
    pub(super) fn successor(&mut self) -> Option<ReplicaId> {
        let better = self.better_connected();
        let (now, handover) = (self.now, &mut self.election.handover);
        let Some((replica_id, own)) = better else {
            handover.slow_since = None;
            return None;
        };
        let since = *handover.slow_since.get_or_insert(now);
        let lasted = now.since(since);
        if lasted > RETRY_INTERVAL {
            handover.slow_since = None;
        }
        if lasted < SLOW_PERIOD || lasted > SLOW_PERIOD * 2 {
            return None;
        }
        handover.last_handover = Some((now, own));
        Some(replica_id)
    }

    /// If this replica is the leader and a peer has much faster links, returns the best such peer
    /// and the leader's own round-trip time to a quorum.
    fn better_connected(&self) -> Option<(ReplicaId, Duration)> {
        if !matches!(self.role, RoleState::Leading(_)) {
            return None;
        }
        let own = self.quorum_round_trip()?;
        let (best, replica_id) = self.best_connected()?;
        (own >= ROUND_TRIP_MIN && own > best * SLOWDOWN_FACTOR).then_some((replica_id, own))
    }

    /// Asks a peer to take over because this host is stopping. Returns `false` if there is no
    /// suitable peer, or if the handover is taking longer than an election would.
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

    /// Asks a peer to take over from this leader, which is no longer a member.
    pub(super) fn name_successor(&self, out: &mut Vec<Output>) {
        if let Some((_, replica_id)) = self.best_connected() {
            self.tell(replica_id, Advice::Lead, out);
        }
    }

    /// Returns the shortest round-trip time to a quorum among the peers that may lead, and the peer
    /// that has it.
    fn best_connected(&self) -> Option<(Duration, ReplicaId)> {
        self.possible_leaders().min()
    }

    /// Returns the connected peers that may lead, each after its round-trip time to a quorum.
    fn possible_leaders(&self) -> impl Iterator<Item = (Duration, ReplicaId)> {
        let connected = self.election.connected(&self.config, self.now);
        let replica_ids = self.configuration().replica_ids().iter().enumerate();
        let others = replica_ids.filter(move |(position, replica_id)| {
            **replica_id != self.config.replica_id && connected.contains(*position)
        });
        others.filter_map(|(_, replica_id)| {
            let link = self.election.link(*replica_id)?;
            Some((link.quorum?, *replica_id))
        })
    }

    /// Returns the peers whose links are about as fast as those of this leader, or faster.
    pub(super) fn suitable_successors(&self) -> Vec<ReplicaId> {
        let limit = self.successor_limit();
        let suitable = self.possible_leaders().filter(|(it, _)| Some(*it) <= limit);
        suitable.map(|(_, replica_id)| replica_id).collect()
    }

    /// Returns the longest round-trip time to a quorum that a suitable successor may have.
    pub(super) fn successor_limit(&self) -> Option<Duration> {
        let leads = matches!(self.role, RoleState::Leading(_)) && !self.wants_other_members();
        let own = self.quorum_round_trip().filter(|_| leads);
        own.map(|own| (own * 2).max(ROUND_TRIP_NEGLIGIBLE))
    }

    pub(super) fn begin_transfer(&mut self, successor: ReplicaId) {
        if self.suitable_successors().contains(&successor) {
            self.election.handover.transfer = Some(Transfer {
                successor: Some(successor),
                until: self.now + self.election_range().0,
            });
        }
    }

    /// Asks the successor once the work in progress is committed, or gives the transfer up.
    pub(super) fn continue_transfer(&mut self, out: &mut Vec<Output>) {
        let Some(Transfer { successor, until }) = self.election.handover.transfer else {
            return;
        };
        if self.now >= until || !matches!(self.role, RoleState::Leading(_)) {
            self.election.handover.transfer = None;
            self.run_waiting(out);
        } else if let Some(successor) = successor.filter(|_| self.has_finished_work()) {
            self.election.handover.transfer = Some(Transfer {
                successor: None,
                until: self.now + self.election_range().0,
            });
            self.tell(successor, Advice::Lead, out);
        }
    }

    /// Handles the leader's request to take over.
    pub(super) fn take_over(&mut self, from: ReplicaId, out: &mut Vec<Output>) {
        let follows =
            matches!(self.role, RoleState::Following) && self.next_ballot.replica_id == from;
        if follows && self.round_trip_as_leader().is_some() {
            self.campaign(Reason::Handover, out);
        }
    }
}
