//! The agreement of a server's replicas to *quiesce*: to stop their timers and messages while the
//! server is idle. It works the same way for every protocol.
//!
//! A replica is *settled* if it has nothing to do but send heartbeats. Its *token* is then a hash of
//! its log position, leader and membership, so equal tokens mean that no replica lags.
//!
//! 1. A replica that has had the same token for a while attaches an [`Offer`] to its heartbeats.
//! 2. Its offer is *unanimous* while the latest messages of all reachable peers offer the same token.
//! 3. Once all of these are unanimous too, it becomes *quiet* and tells its peers, which follow. It
//!    repeats that to any peer that still sends an offer.
//! 4. Any other message, and any request, wakes it. Its plain heartbeats then wake its peers.
//!
//! The clock of a quiet state machine stands still, so it resumes as if no time had passed. The
//! heartbeats between hosts detect failures meanwhile. No protocol depends on time for safety, so a
//! mistake here can cause a delay or an election, but cannot lose a command.

use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;
use cmsl_client::message::Offer;
use std::time::Duration;

/// Time since the last request or commit after which a replica may offer to quiesce.
const IDLE_AFTER: Duration = Duration::from_secs(1);
/// Time for which the token must not have changed. It exceeds the minimum election timeout, so a
/// replica has noticed by then that its leader is silent.
const STABLE_AFTER: Duration = Duration::from_millis(200);

/// One replica's part in the agreement, and the clock of its state machine.
#[derive(Debug, Default)]
pub(super) struct Quiescence {
    /// The time since which the replica has been quiet, if it is.
    quiet_since: Option<Time>,
    /// Total length of the earlier quiet periods and stalls.
    paused: Duration,
    /// The time for which the clock has waited for the next tick. It does not postpone that tick.
    stalled: Duration,
    /// The latest time that the state machine has been given.
    latest: Option<Time>,
    /// The current token, and the time since which the replica has had it.
    token: Option<(u64, Time)>,
    last_work: Option<Time>,
    /// The peers whose latest message was an offer. `None` is a host that has no replica.
    offers: SortedMap<HostId, Option<Offer>>,
}

/// The result of a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    StayAwake,
    Offer(Offer),
    Quiesce { token: u64 },
}

impl Quiescence {
    pub fn is_quiet(&self) -> bool {
        self.quiet_since.is_some()
    }

    /// Whether the replica is quiet, but must wake because something has changed.
    pub fn is_disturbed(&self) -> bool {
        self.is_quiet() && self.token.is_none()
    }

    /// Returns the token and the time at which the replica got it.
    pub fn token(&self) -> Option<(u64, Time)> {
        self.token
    }

    /// Converts the host's time to that of the state machine.
    fn machine_time(&self, now: Time) -> Time {
        self.quiet_since.unwrap_or(now) - self.paused - self.stalled
    }

    /// Returns the time of the state machine, whose clock stalls at `limit` but never goes back.
    pub fn advance(&mut self, now: Time, limit: Time) -> Time {
        if let Some(latest) = self.latest {
            self.stalled += self.machine_time(now).since(limit.max(latest));
        }
        *self.latest.insert(self.machine_time(now))
    }

    /// Records that the tick for which the clock may have stalled has come.
    pub fn end_stall(&mut self) {
        self.paused += std::mem::take(&mut self.stalled);
    }

    /// Converts a deadline of the state machine to the host's time.
    pub fn host_time(&self, deadline: Time) -> Time {
        match self.quiet_since {
            Some(_) => Time::NEVER,
            None => deadline + self.paused,
        }
    }

    /// Records a request or a commit. Returns the time of the previous one.
    pub fn note_work(&mut self, now: Time) -> Option<Time> {
        self.token = None;
        self.last_work.replace(now)
    }

    /// Records that the state machine may no longer be settled.
    pub fn disturb(&mut self) {
        self.token = None;
    }

    /// Records a peer's message that has no offer.
    pub fn note_dissent(&mut self, from: HostId) {
        self.offers.remove(&from);
    }

    /// Records a peer's offer or, with `None`, that its host has no replica.
    pub fn note_offer(&mut self, from: HostId, offer: Option<Offer>) {
        self.offers.insert(from, offer);
    }

    /// Whether the replica is quiet with this token, or is offering it.
    pub fn agrees_to(&self, token: u64, now: Time) -> bool {
        let is_idle = self.last_work.is_none_or(|at| now.since(at) >= IDLE_AFTER);
        let is_stable = |(own, since)| own == token && now.since(since) >= STABLE_AFTER;
        is_idle && self.token.is_some_and(is_stable)
    }

    /// Handles a tick, after which the replica has this token if it is settled. `peers` are the other
    /// hosts of the server that are reachable.
    pub fn tick(&mut self, token: Option<u64>, peers: &[HostId], now: Time) -> Decision {
        if token != self.token.map(|(token, _)| token) {
            self.token = token.zip(Some(now));
        }
        let Some(token) = token.filter(|token| self.agrees_to(*token, now)) else {
            return Decision::StayAwake;
        };
        let all_offer = |accepts: fn(Offer) -> bool| {
            let agrees = |offer: Offer| offer.token == token && accepts(offer);
            let mut offers = peers.iter().map(|peer| self.offers.get(peer));
            offers.all(|offer| offer.is_some_and(|offer| offer.is_none_or(agrees)))
        };
        if all_offer(|offer| offer.is_unanimous) {
            return Decision::Quiesce { token };
        }
        Decision::Offer(Offer {
            token,
            is_unanimous: all_offer(|_| true),
        })
    }

    /// Stops the clock of the state machine.
    pub fn quiesce(&mut self, now: Time) {
        self.quiet_since.get_or_insert(now);
    }

    /// Stops the clock without an agreement.
    pub fn rest(&mut self, token: u64, now: Time) {
        self.token = Some((token, now));
        self.quiesce(now);
    }

    /// Restarts the clock. Returns whether the replica was quiet.
    pub fn wake(&mut self, now: Time) -> bool {
        let Some(since) = self.quiet_since.take() else {
            return false;
        };
        self.paused += now.since(since);
        self.token = None;
        self.offers.clear();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEERS: [HostId; 2] = [HostId(1), HostId(2)];

    fn at(milliseconds: u64) -> Time {
        Time::ZERO + Duration::from_millis(milliseconds)
    }

    fn offer(token: u64, is_unanimous: bool) -> Offer {
        Offer {
            token,
            is_unanimous,
        }
    }

    /// Returns the decision of an idle replica with token 7, given the latest messages of its peers.
    fn decision(offers: &[Option<Offer>]) -> Decision {
        let mut replica = Quiescence::default();
        replica.tick(Some(7), &PEERS, at(0));
        for (peer, offer) in PEERS.into_iter().zip(offers) {
            replica.note_offer(peer, *offer);
        }
        replica.tick(Some(7), &PEERS, at(200))
    }

    #[test]
    fn replica_quiesces_only_when_all_peers_are_unanimous() {
        let [ready, unanimous, lagging] =
            [(7, false), (7, true), (6, true)].map(|(a, b)| Some(offer(a, b)));
        assert_eq!(decision(&[unanimous]), Decision::Offer(offer(7, false)));
        assert_eq!(
            decision(&[unanimous, lagging]),
            Decision::Offer(offer(7, false))
        );
        assert_eq!(
            decision(&[unanimous, ready]),
            Decision::Offer(offer(7, true))
        );
        assert_eq!(
            decision(&[unanimous, unanimous]),
            Decision::Quiesce { token: 7 }
        );
        assert_eq!(decision(&[unanimous, None]), Decision::Quiesce { token: 7 });
    }

    #[test]
    fn work_and_new_tokens_postpone_quiescence() {
        let mut replica = Quiescence::default();
        replica.note_work(at(0));
        let mut is_awake =
            |token, time| replica.tick(Some(token), &[], at(time)) == Decision::StayAwake;
        assert!(is_awake(7, 50) && is_awake(7, 950));
        assert!(is_awake(8, 1000) && is_awake(8, 1150));
        assert!(!is_awake(8, 1200));
    }

    #[test]
    fn clock_stalls_at_an_overdue_tick_without_postponing_it() {
        let mut replica = Quiescence::default();
        assert_eq!(replica.advance(at(100), at(150)), at(100));
        assert_eq!(replica.advance(at(900), at(150)), at(150));
        assert_eq!(replica.advance(at(950), at(120)), at(150));
        assert_eq!(replica.host_time(at(150)), at(150));
        replica.end_stall();
        assert_eq!(replica.host_time(at(200)), at(1000));
        assert_eq!(replica.advance(at(960), at(200)), at(160));
    }

    #[test]
    fn clock_stands_still_while_quiet() {
        let mut replica = Quiescence::default();
        replica.quiesce(at(100));
        assert_eq!(replica.machine_time(at(5000)), at(100));
        assert_eq!(replica.host_time(at(150)), Time::NEVER);
        assert!(replica.wake(at(9000)));
        assert_eq!(replica.machine_time(at(9010)), at(110));
        assert_eq!(replica.host_time(at(150)), at(9050));
    }
}
