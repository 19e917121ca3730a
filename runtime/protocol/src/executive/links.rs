//! Measures round-trip times and write latencies, and derives the timeouts from them, so that
//! servers with distant hosts or slow disks can also elect a leader.
//!
//! Each heartbeat carries its send time. It also echoes the send time of the receiver's last
//! heartbeat, together with the time elapsed since that one arrived. Subtracting both from the
//! current time gives the round-trip time, without comparing the clocks of different hosts. The
//! configured timeouts are lower bounds, and [`TIMEOUT_MAX`] is the upper bound.

#[cfg(test)]
mod tests;

use std::time::Duration;

use super::configuration::ReplicaSet;
use super::heartbeat::Timing;
use super::{Executive, RoleState};
use crate::ReplicaId;
use cmsl_base::clock::Time;

/// Maximum time to wait for a single response, regardless of the measurements.
pub(super) const TIMEOUT_MAX: Duration = Duration::from_secs(10);

/// Maximum amount that a slow disk adds to the retransmission timeout.
const WRITE_MAX: Duration = Duration::from_secs(1);

/// Each new sample has weight `1 / SMOOTHING` in the moving average of the round-trip time.
const SMOOTHING: u32 = 8;

/// Two round-trip times agree if neither exceeds twice the other by more than this.
const DEVIATION_MAX: Duration = Duration::from_millis(3);

/// Number of failed ballots after which the ballot timeout stops growing.
const FAILURES_MAX: u32 = 5;

/// Latency measurements for the link to one peer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Link {
    /// The send time of the peer's last heartbeat by the peer's clock, and its local arrival time.
    latest: Option<(Time, Time)>,
    /// The send time of the latest local heartbeat that the peer has echoed.
    answered: Option<Time>,
    round_trip: Duration,
    /// The latest sample of the round-trip time.
    sample: Duration,
    /// The peer's write latency.
    writes: Duration,
    /// The peer's round-trip time to a quorum, if the peer may lead.
    pub(super) quorum: Option<Duration>,
    /// The time of the last retransmission to the peer.
    repeated: Time,
}

impl Link {
    /// A link without any measurements.
    pub(super) const NEW: Link = Link {
        latest: None,
        answered: None,
        round_trip: Duration::ZERO,
        sample: Duration::ZERO,
        writes: Duration::ZERO,
        quorum: None,
        repeated: Time::ZERO,
    };

    /// Updates the measurements from a heartbeat of the peer. `since` is the time of this replica's
    /// first heartbeat.
    pub(super) fn heard(&mut self, timing: &Timing, since: Time, now: Time) {
        self.latest = Some((timing.sent, now));
        self.writes = timing.writes.min(TIMEOUT_MAX);
        self.quorum = timing.quorum;
        let Some((sent, held)) = timing.answers else {
            return;
        };
        // Ignore echoes that are old or from before a restart: the clock may have been adjusted
        // while this replica was down.
        if sent < since || sent > now || self.answered.is_some_and(|answered| sent <= answered) {
            return;
        }
        let took = now.since(sent).saturating_sub(held).min(TIMEOUT_MAX);
        self.round_trip = match self.answered {
            None => took,
            Some(_) => self.round_trip - self.round_trip / SMOOTHING + took / SMOOTHING,
        };
        (self.answered, self.sample) = (Some(sent), took);
    }

    /// Whether the averages of either side may still reflect a delay that is over. Even a small remainder
    /// matters if it keeps the peer above `successor_limit`. The peer needs at most `detour` longer to reach a
    /// quorum than to reach this replica.
    fn is_doubtful(&self, successor_limit: Option<Duration>, detour: Duration) -> bool {
        let exceeds = |one: Duration, other: Duration| one > other * 2 + DEVIATION_MAX;
        exceeds(self.round_trip, self.sample)
            || exceeds(self.sample, self.round_trip)
            || self.quorum.is_some_and(|it| exceeds(it, self.round_trip))
            || successor_limit
                .is_some_and(|it| self.sample + detour <= it && self.quorum > Some(it))
    }

    /// Returns the echo to include in the next heartbeat.
    pub(super) fn answers(&self, now: Time) -> Option<(Time, Duration)> {
        self.latest.map(|(sent, came)| (sent, now.since(came)))
    }

    pub(super) fn has_echo(&self) -> bool {
        self.latest.is_some()
    }

    /// Drops the echo. Its age is wrong after the clock has been stopped.
    pub(super) fn forget_echo(&mut self) {
        self.latest = None;
    }

    /// Returns the smoothed round-trip time, or `None` before the first measurement.
    pub(super) fn round_trip(&self) -> Option<Duration> {
        self.answered.map(|_| self.round_trip)
    }

    /// Returns the time without messages after which the peer is considered unreachable.
    pub(super) fn silence(&self, least: Duration) -> Duration {
        least.max(self.round_trip * 2).min(TIMEOUT_MAX)
    }

    /// Returns the expected response time for a request that requires a write on the peer. The
    /// local write latency `own` is used as long as the peer's is unknown.
    fn answer(&self, own: Duration) -> Duration {
        let writes = if self.writes.is_zero() {
            own
        } else {
            self.writes
        };
        self.round_trip + writes
    }

    /// Returns the retransmission timeout.
    pub(super) fn patience(&self, beat: Duration) -> Duration {
        self.patience_if(self.round_trip, beat)
    }

    fn patience_if(&self, round_trip: Duration, beat: Duration) -> Duration {
        let answers = round_trip * 2 + self.writes.min(WRITE_MAX);
        answers.clamp(beat, TIMEOUT_MAX.max(beat))
    }

    /// Whether an unanswered message that was sent to the peer at time `sent` should be resent. If
    /// the peer's heartbeat echoes are overdue, the link may be congested, and retransmissions
    /// would only lengthen its backlog. The timeout is then extended.
    fn is_resend_due(&self, sent: Time, beat: Duration, now: Time) -> bool {
        let late = self.answered.map_or(Duration::ZERO, |answered| {
            now.since(answered).saturating_sub(beat * 4)
        });
        let patience = self.patience_if(self.round_trip.max(late), beat);
        now.since(sent.max(self.repeated)) >= patience
    }

    /// Records a retransmission to the peer.
    pub(super) fn note_retransmission(&mut self, now: Time) {
        self.repeated = now;
    }
}

impl Executive {
    /// Whether a replica's response to a message sent at time `sent` is overdue.
    pub(super) fn is_late(&self, replica_id: ReplicaId, sent: Time) -> bool {
        let link = self.election.link(replica_id);
        link.is_some_and(|link| link.is_resend_due(sent, self.config.settings.heartbeat, self.now))
    }

    /// Returns the peers whose response to a message sent at time `sent` is overdue.
    pub(super) fn late_replicas(&self, sent: Time) -> Vec<ReplicaId> {
        let replica_ids = self.configuration().replica_ids().iter();
        let others = replica_ids.filter(|replica_id| **replica_id != self.config.replica_id);
        let late = others.filter(|replica_id| self.is_late(**replica_id, sent));
        late.copied().collect()
    }

    /// Returns the time until a quorum has responded, given this replica's response time `own` and
    /// a function `takes` that returns each peer's. Returns `None` until there are measurements for
    /// a quorum.
    fn time_until_quorum(
        &self,
        own: Duration,
        takes: impl Fn(&Link) -> Duration,
    ) -> Option<Duration> {
        let connected = self.election.connected(&self.config, self.now);
        let replica_ids = self.configuration().replica_ids().iter().enumerate();
        let mut times: Vec<(Duration, usize)> = replica_ids
            .filter_map(|(position, replica_id)| {
                if *replica_id == self.config.replica_id {
                    return Some((own, position));
                }
                let link = self.election.link(*replica_id)?;
                let link = connected.contains(position).then_some(link)?;
                link.round_trip().map(|_| (takes(link), position))
            })
            .collect();
        times.sort_unstable();
        let mut answered = ReplicaSet::default();
        times.into_iter().find_map(|(time, position)| {
            answered.insert(position);
            self.is_quorum(answered).then_some(time)
        })
    }

    /// Whether this is a leader whose measurements of a reachable peer need more samples.
    pub(super) fn has_doubtful_link(&self) -> bool {
        let reachable = self.election.reachable();
        let is_reachable = |replica_id| {
            let position = self.configuration().position(replica_id);
            position.is_some_and(|it| reachable.contains(it))
        };
        let limit = self.successor_limit();
        let is_pair_enough = self.configuration().quorum() <= 2;
        let own = self.quorum_round_trip().filter(|_| !is_pair_enough);
        let detour = own.unwrap_or_default();
        matches!(self.role, RoleState::Leading(_))
            && (self.election.links())
                .any(|(peer, link)| link.is_doubtful(limit, detour) && is_reachable(peer))
    }

    /// Updates the round-trip time to a quorum. It is cached because every request and every vote
    /// needs it.
    pub(super) fn measure_round_trip(&mut self) {
        self.election.round_trip = self.time_until_quorum(Duration::ZERO, |link| link.round_trip);
    }

    pub(super) fn quorum_round_trip(&self) -> Option<Duration> {
        self.election.round_trip
    }

    /// Returns the local write latency.
    pub(super) fn write_latency(&self) -> Duration {
        self.stable.takes(self.now).min(TIMEOUT_MAX)
    }

    /// Returns the time that a quorum needs to persist a record and acknowledge it.
    pub(super) fn quorum_write_latency(&self) -> Duration {
        let own = self.write_latency();
        self.time_until_quorum(own, |link| link.answer(own))
            .unwrap_or(own)
    }

    /// Returns the minimum and maximum election timeout. The range grows with the round-trip time,
    /// because a candidate's messages take that much longer to reach its peers.
    pub(super) fn election_range(&self) -> (Duration, Duration) {
        let round_trip = self.quorum_round_trip().unwrap_or_default();
        let least = self.config.election_min.max(round_trip);
        let most = self.config.election_max.max(round_trip * 3);
        (least.min(TIMEOUT_MAX), most.min(TIMEOUT_MAX))
    }

    /// Returns the time for which a new ballot may run without progress. It grows with each failed
    /// ballot.
    pub(super) fn ballot_timeout(&mut self) -> Duration {
        let (least, most) = self.election_range();
        let drawn = self.random.between(least, most);
        let needs = self.write_latency() + self.quorum_write_latency();
        let failures = self.election.failures().min(FAILURES_MAX);
        (drawn + needs * (1 << failures)).min(TIMEOUT_MAX)
    }

    /// Returns the time for which a candidate waits for the first promise.
    ///
    /// A peer reports the latency of its last write, which may be long ago if the server is idle.
    /// The candidate has just written, so it expects the peers to take at least as long. It allows
    /// for two writes, because a promise may have to wait for a write that is in progress.
    pub(super) fn promise_timeout(&self) -> Duration {
        let needs = self.quorum_write_latency().max(self.write_latency());
        (needs * 2).min(TIMEOUT_MAX)
    }

    /// Returns the time for which a candidate waits for the next response.
    pub(super) fn response_timeout(&self) -> Duration {
        let needs = self.quorum_write_latency() * 2;
        self.config.election_min.max(needs).min(TIMEOUT_MAX)
    }
}
