//! How long answers take: round trips to the others, and writes. What a device waits for follows
//! from it, so that far hosts and slow disks find a leader too.
//!
//! Each heartbeat carries the time at which it was sent, and that of the receiver's last one with
//! the time that has passed since it came: what remains is the round trip. No clock is compared
//! with another. The settings are the least that a device waits, and [`PATIENCE_MAX`] is the most.

#[cfg(test)]
mod tests;

use std::time::Duration;

use super::Executive;
use super::configuration::ReplicaSet;
use super::heartbeat::Timing;
use crate::clock::Time;
use crate::protocol::ReplicaId;

/// Nobody waits longer for a single answer, whatever was measured.
pub(super) const PATIENCE_MAX: Duration = Duration::from_secs(10);

/// What a slow disk adds to the time after which a message is sent again is no more than this.
const WRITE_MAX: Duration = Duration::from_secs(1);

/// The next round trip changes what is taken for usual by one in so many parts.
const SMOOTHING: u32 = 8;

/// After so many failed ballots the next ones are not given more time.
const FAILURES_MAX: u32 = 5;

/// What a device knows of the way to another.
#[derive(Debug, Clone, Copy)]
pub(super) struct Link {
    /// When the other's last heartbeat was sent, by its clock, and when it came.
    latest: Option<(Time, Time)>,
    /// When the last of this device's heartbeats was sent that the other has answered.
    answered: Option<Time>,
    round_trip: Duration,
    /// How long the other's writes take.
    writes: Duration,
    /// The time in which a quorum answers the other, if it may lead.
    pub(super) quorum: Option<Duration>,
    /// When something was last sent to it again.
    repeated: Time,
}

impl Link {
    /// One on which nothing was sent.
    pub(super) const NEW: Link = Link {
        latest: None,
        answered: None,
        round_trip: Duration::ZERO,
        writes: Duration::ZERO,
        quorum: None,
        repeated: Time::ZERO,
    };

    /// A heartbeat of the other came; `since` is when this device sent its first.
    pub(super) fn heard(&mut self, timing: &Timing, since: Time, now: Time) {
        self.latest = Some((timing.sent, now));
        self.writes = timing.writes.min(PATIENCE_MAX);
        self.quorum = timing.quorum;
        let Some((sent, held)) = timing.answers else {
            return;
        };
        // Clocks may have been set while this device was down.
        if sent < since || sent > now || self.answered.is_some_and(|answered| sent <= answered) {
            return;
        }
        let took = now.since(sent).saturating_sub(held).min(PATIENCE_MAX);
        self.round_trip = match self.answered {
            None => took,
            Some(_) => self.round_trip - self.round_trip / SMOOTHING + took / SMOOTHING,
        };
        self.answered = Some(sent);
    }

    /// What the next heartbeat answers.
    pub(super) fn answers(&self, now: Time) -> Option<(Time, Duration)> {
        self.latest.map(|(sent, came)| (sent, now.since(came)))
    }

    /// How long messages to the other and back take; none before that was measured.
    pub(super) fn round_trip(&self) -> Option<Duration> {
        self.answered.map(|_| self.round_trip)
    }

    /// A device that was silent for longer than this is taken to be gone.
    pub(super) fn silence(&self, least: Duration) -> Duration {
        least.max(self.round_trip * 2).min(PATIENCE_MAX)
    }

    /// The time after which there is an answer to what takes the other a write; `own` is what one
    /// takes here, as long as nothing is known of the other's.
    fn answer(&self, own: Duration) -> Duration {
        let writes = if self.writes.is_zero() {
            own
        } else {
            self.writes
        };
        self.round_trip + writes
    }

    /// The time after which something that is not answered is sent again.
    pub(super) fn patience(&self, beat: Duration) -> Duration {
        self.patience_if(self.round_trip, beat)
    }

    fn patience_if(&self, round_trip: Duration, beat: Duration) -> Duration {
        let answers = round_trip * 2 + self.writes.min(WRITE_MAX);
        answers.clamp(beat, PATIENCE_MAX.max(beat))
    }

    /// Whether something that was sent to a device of the group at this time, and is not answered,
    /// is to be sent again. What waits on a slow link only grows if more is added, so answers to
    /// heartbeats that are late count as well.
    fn is_due_again(&self, sent: Time, beat: Duration, now: Time) -> bool {
        let late = self.answered.map_or(Duration::ZERO, |answered| {
            now.since(answered).saturating_sub(beat * 4)
        });
        let patience = self.patience_if(self.round_trip.max(late), beat);
        now.since(sent.max(self.repeated)) >= patience
    }

    /// Something is sent to it again.
    pub(super) fn repeats(&mut self, now: Time) {
        self.repeated = now;
    }
}

impl Executive {
    /// Whether a device should have answered by now what was sent to it then.
    pub(super) fn is_late(&self, replica_id: ReplicaId, sent: Time) -> bool {
        let link = self.election.link(replica_id);
        link.is_some_and(|link| link.is_due_again(sent, self.config.heartbeat, self.now))
    }

    /// The others that should have answered by now what was sent to them then.
    pub(super) fn late_replicas(&self, sent: Time) -> Vec<ReplicaId> {
        let replica_ids = self.configuration().replica_ids().iter();
        let others = replica_ids.filter(|replica_id| **replica_id != self.config.replica_id);
        let late = others.filter(|replica_id| self.is_late(**replica_id, sent));
        late.copied().collect()
    }

    /// The time in which a quorum has answered, this device included, if each other takes so long;
    /// none as long as there is no quorum of which that is known.
    fn quorum_answers(&self, own: Duration, takes: impl Fn(&Link) -> Duration) -> Option<Duration> {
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

    /// Notes the round trip to a quorum, which every request and every vote needs.
    pub(super) fn measure_round_trip(&mut self) {
        self.election.round_trip = self.quorum_answers(Duration::ZERO, |link| link.round_trip);
    }

    /// The round trip to a quorum.
    pub(super) fn quorum_round_trip(&self) -> Option<Duration> {
        self.election.round_trip
    }

    /// How long this device's writes take.
    pub(super) fn own_writes(&self) -> Duration {
        self.stable.takes(self.now).min(PATIENCE_MAX)
    }

    /// The time in which a quorum has written something and said so.
    pub(super) fn quorum_writes(&self) -> Duration {
        let own = self.own_writes();
        self.quorum_answers(own, |link| link.answer(own))
            .unwrap_or(own)
    }

    /// The least and the most time without a leader after which one stands. Whoever stands is heard
    /// by the others a while later, so the range grows with the distance.
    pub(super) fn election_range(&self) -> (Duration, Duration) {
        let round_trip = self.quorum_round_trip().unwrap_or_default();
        let least = self.config.election_min.max(round_trip);
        let most = self.config.election_max.max(round_trip * 3);
        (least.min(PATIENCE_MAX), most.min(PATIENCE_MAX))
    }

    /// How long a ballot that is begun now may go without progress; longer after others failed.
    pub(super) fn ballot_patience(&mut self) -> Duration {
        let (least, most) = self.election_range();
        let drawn = self.random.between(least, most);
        let needs = self.own_writes() + self.quorum_writes();
        let failures = self.election.failures().min(FAILURES_MAX);
        (drawn + needs * (1 << failures)).min(PATIENCE_MAX)
    }

    /// How long a candidate waits for the next answer.
    pub(super) fn answer_patience(&self) -> Duration {
        let needs = self.quorum_writes() * 2;
        self.config.election_min.max(needs).min(PATIENCE_MAX)
    }
}
