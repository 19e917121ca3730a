//! Failure detection by heartbeats.
//!
//! Any message from a host proves that it is alive, and heartbeats guarantee a message every
//! [`HEARTBEAT`]. A host is suspected after [`SUSPICION`] without a message, or later if it often
//! has long pauses, as on a slow link. A suspicion may be wrong, so only performance and placement
//! depend on it. If this process itself was paused, the length of the pause is added to the
//! timeouts of the other hosts.

use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::time::Duration;

/// Interval between heartbeats.
pub const HEARTBEAT: Duration = Duration::from_millis(50);
/// Minimum time without a message after which a host is suspected.
pub const SUSPICION: Duration = Duration::from_millis(250);
/// Longer gaps between messages count as outages, and do not raise the timeout.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// With each message, the estimate of a host's usual pause decays by 1/`PAUSE_DECAY`.
const PAUSE_DECAY: u32 = 16;
/// The additional silence that an overloaded host allows its peers. They probably have the same load,
/// and a wrong suspicion would make all servers change their leaders or members at once.
const PATIENCE: Duration = Duration::from_secs(2);
/// The time for which that patience outlasts the overload. The first host to recover would otherwise
/// suspect the others, which wakes all replicas and starts the overload again.
const PATIENCE_LASTS: Duration = Duration::from_secs(30);

/// Whether a majority of a server's hosts run the same version of the program as this host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProgramMajority {
    /// More than half of the hosts run this version.
    Majority,
    /// No version is known to run on more than half of the hosts.
    #[default]
    Undecided,
    /// Another version runs on more than half of the hosts.
    Minority,
}

/// Identifies the version of the program that a host runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProgramId {
    /// The fingerprint of the program's classes, as `status` shows it.
    pub fingerprint: String,
    /// A hash of `fingerprint` and the code of the program's server classes.
    pub code: u64,
}

/// The failure detector's state for one host.
#[derive(Clone, Debug, Default)]
struct Peer {
    heard: Option<Time>,
    alive: bool,
    incarnation: u64,
    /// The program that the host last reported. Empty before its first heartbeat.
    program: ProgramId,
    /// The time at which the host was added.
    known: Time,
    /// Decaying maximum of the gaps between the host's messages.
    pause: Duration,
}

impl Peer {
    /// Records a message. The gap of an outage does not count as a pause.
    fn record_message(&mut self, now: Time) {
        let pause = self.heard.map_or(Duration::ZERO, |heard| now.since(heard));
        let usual = self.pause - self.pause / PAUSE_DECAY;
        self.pause = if pause > PAUSE_MAX {
            usual
        } else {
            usual.max(pause)
        };
        self.heard = Some(now);
    }

    /// Whether the host has been silent for longer than its timeout.
    fn is_suspect(&self, now: Time) -> bool {
        let suspicion = SUSPICION.max(self.pause * 2);
        self.heard.is_some_and(|heard| now.since(heard) > suspicion)
    }
}

/// One host's view of which hosts are reachable.
#[derive(Debug)]
pub struct FailureDetector {
    me: HostId,
    peers: SortedMap<HostId, Peer>,
    beat_due: Time,
    /// The delay of messages that an overload explains. It does not count as silence.
    lag: Duration,
    patient_until: Time,
}

impl FailureDetector {
    /// Creates a view in which only `me` is reachable.
    #[must_use]
    pub fn new(
        me: HostId,
        hosts: impl IntoIterator<Item = HostId>,
        incarnation: u64,
        program: ProgramId,
        now: Time,
    ) -> Self {
        let own = Peer {
            heard: Some(now),
            alive: true,
            incarnation,
            program,
            known: now,
            pause: Duration::ZERO,
        };
        let mut membership = Self {
            me,
            peers: SortedMap::from([(me, own)]),
            beat_due: now,
            lag: Duration::ZERO,
            patient_until: now,
        };
        membership.follow(&hosts.into_iter().collect(), now);
        membership
    }

    /// Replaces the set of hosts. Returns whether it has changed.
    pub fn follow(&mut self, hosts: &BTreeSet<HostId>, now: Time) -> bool {
        let me = self.me;
        let before = self.peers.len();
        self.peers
            .retain(|host, _| *host == me || hosts.contains(host));
        let mut changed = self.peers.len() != before;
        for host in hosts {
            self.peers.entry(*host).or_insert_with(|| {
                changed = true;
                Peer {
                    known: now,
                    ..Peer::default()
                }
            });
        }
        changed
    }

    /// Returns how long an unreachable host has been silent, counted from when it was added if it
    /// never sent a message. Zero for a reachable or unknown host.
    #[must_use]
    pub fn silent_for(&self, host: HostId, now: Time) -> Duration {
        match self.peers.get(&host) {
            Some(peer) if !peer.alive => now.since(peer.heard.unwrap_or(peer.known)),
            _ => Duration::ZERO,
        }
    }

    /// Records a message from `host`. Returns whether the host was unreachable until now.
    pub fn heard(&mut self, host: HostId, now: Time) -> bool {
        let Some(peer) = self.peers.get_mut(&host) else {
            return false;
        };
        peer.record_message(now);
        if !peer.alive {
            // The host may have restarted, so its incarnation is unknown until its next heartbeat.
            peer.incarnation = 0;
        }
        !std::mem::replace(&mut peer.alive, true)
    }

    /// Records the incarnation and program that `host` reports. Returns whether the incarnation has
    /// changed.
    pub fn record_incarnation(
        &mut self,
        host: HostId,
        incarnation: u64,
        program: ProgramId,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(&host) else {
            return false;
        };
        peer.program = program;
        std::mem::replace(&mut peer.incarnation, incarnation) != incarnation
    }

    /// Returns the fingerprint of the program that `host` last reported. Empty before its first
    /// heartbeat.
    #[must_use]
    pub fn program(&self, host: HostId) -> &str {
        let peer = self.peers.get(&host);
        peer.map_or("", |peer| peer.program.fingerprint.as_str())
    }

    /// Returns whether a majority of `hosts` last reported this host's version of the program,
    /// another version, or neither.
    #[must_use]
    pub fn share(&self, hosts: &[HostId]) -> ProgramMajority {
        let program = |host: &HostId| self.peers.get(host).map(|peer| &peer.program);
        let known = || {
            hosts
                .iter()
                .filter_map(program)
                .filter(|one| !one.fingerprint.is_empty())
        };
        let has_majority =
            |one: &&ProgramId| 2 * known().filter(|other| other == one).count() > hosts.len();
        match known().find(has_majority) {
            None => ProgramMajority::Undecided,
            most if most == program(&self.me) => ProgramMajority::Majority,
            Some(_) => ProgramMajority::Minority,
        }
    }

    /// Records that `host` closed its connection. Returns whether it was reachable until now.
    pub fn lost(&mut self, host: HostId) -> bool {
        match self.peers.get_mut(&host) {
            Some(peer) if host != self.me => std::mem::replace(&mut peer.alive, false),
            _ => false,
        }
    }

    /// Records how long messages wait in this host's queue, and whether it is behind with its ticks.
    pub(crate) fn set_load(&mut self, lag: Duration, is_behind: bool, now: Time) {
        if is_behind {
            self.patient_until = now + PATIENCE_LASTS;
        }
        self.lag = lag;
        if now < self.patient_until {
            self.lag += PATIENCE;
        }
    }

    /// Marks hosts that have timed out as unreachable. Returns whether a heartbeat is due, and
    /// whether any host became unreachable.
    pub fn tick(&mut self, now: Time) -> (bool, bool) {
        if now < self.beat_due {
            return (false, false);
        }
        let late = now.since(self.beat_due);
        self.beat_due = now + HEARTBEAT;
        let mut changed = false;
        for (host, peer) in &mut self.peers {
            if *host == self.me || !peer.alive {
                continue;
            }
            let Some(heard) = peer.heard else { continue };
            if late > HEARTBEAT {
                peer.heard = Some(heard + late);
            } else if peer.is_suspect(now - self.lag) {
                peer.alive = false;
                changed = true;
            }
        }
        (true, changed)
    }

    /// Returns the time at which the next heartbeat is due.
    #[must_use]
    pub fn due(&self) -> Time {
        self.beat_due
    }

    /// Whether `host` is reachable.
    #[must_use]
    pub fn is_alive(&self, host: HostId) -> bool {
        self.peers.get(&host).is_some_and(|peer| peer.alive)
    }

    /// Returns the last reported incarnation of `host`. It is reset to 0 whenever the host becomes
    /// reachable, until its next heartbeat.
    #[must_use]
    pub fn incarnation(&self, host: HostId) -> u64 {
        self.peers.get(&host).map_or(0, |peer| peer.incarnation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(code: u64) -> ProgramId {
        let fingerprint = "96d9".to_owned();
        ProgramId { fingerprint, code }
    }

    fn at(ms: u64) -> Time {
        Time::ZERO + Duration::from_millis(ms)
    }

    #[test]
    fn silence_is_suspected_and_a_message_clears_it() {
        let mut membership =
            FailureDetector::new(HostId(0), (0..2).map(HostId), 1, program(0), at(0));
        assert!(membership.heard(HostId(1), at(0)));
        for ms in (0..=250).step_by(50) {
            assert_eq!(membership.tick(at(ms)), (true, false), "at {ms} ms");
        }
        assert_eq!(membership.tick(at(300)), (true, true));
        assert!(!membership.is_alive(HostId(1)));
        assert!(membership.heard(HostId(1), at(301)));
        assert!(membership.is_alive(HostId(1)));
    }

    /// A host on a slow link is suspected at most once, after which its timeout has adapted.
    #[test]
    fn usual_pauses_are_not_suspected() {
        let mut membership =
            FailureDetector::new(HostId(0), (0..2).map(HostId), 1, program(0), at(0));
        let mut suspected = 0;
        for ms in (0..20_000).step_by(50) {
            if ms % 400 == 0 {
                membership.heard(HostId(1), at(ms));
            }
            suspected += u32::from(membership.tick(at(ms)).1);
        }
        assert_eq!(suspected, 1);
        // An unusually long silence is still detected.
        assert!(
            (20_000..21_000)
                .step_by(50)
                .any(|ms| membership.tick(at(ms)).1)
        );
    }

    #[test]
    fn paused_observer_does_not_suspect_the_others() {
        let mut membership =
            FailureDetector::new(HostId(0), (0..2).map(HostId), 1, program(0), at(0));
        membership.tick(at(0));
        membership.heard(HostId(1), at(40));
        assert_eq!(membership.tick(at(5000)), (true, false));
        assert!(membership.is_alive(HostId(1)));
    }

    #[test]
    fn time_that_messages_spend_in_the_own_queue_is_no_silence() {
        let mut membership =
            FailureDetector::new(HostId(0), (0..2).map(HostId), 1, program(0), at(0));
        membership.heard(HostId(1), at(0));
        membership.set_load(Duration::from_secs(1), false, at(0));
        let suspected = (0..2000).step_by(50).find(|ms| membership.tick(at(*ms)).1);
        assert_eq!(suspected, Some(1300));
    }

    #[test]
    fn patience_outlasts_an_overload_for_a_limited_time() {
        for (silent_from, timeout) in [(1_000, 2_300), (31_000, 300)] {
            let mut membership =
                FailureDetector::new(HostId(0), (0..2).map(HostId), 1, program(0), at(0));
            let suspected = (0..60_000).step_by(50).find(|&ms| {
                if ms <= silent_from {
                    membership.heard(HostId(1), at(ms));
                }
                membership.set_load(Duration::ZERO, ms == 0, at(ms));
                membership.tick(at(ms)).1
            });
            assert_eq!(suspected, Some(silent_from + timeout));
        }
    }

    #[test]
    fn a_closed_connection_is_suspected_at_once() {
        let mut membership =
            FailureDetector::new(HostId(0), (0..2).map(HostId), 1, program(0), at(0));
        membership.heard(HostId(1), at(0));
        assert!(membership.lost(HostId(1)));
        assert!(!membership.lost(HostId(1)));
        assert!(!membership.lost(HostId(0)));
    }

    #[test]
    fn returning_host_has_no_incarnation_before_its_heartbeat() {
        let mut membership =
            FailureDetector::new(HostId(0), (0..2).map(HostId), 1, program(0), at(0));
        let other = HostId(1);
        membership.heard(other, at(0));
        membership.record_incarnation(other, 7, program(0));
        membership.heard(other, at(1));
        membership.lost(other);
        assert_eq!(membership.incarnation(other), 7);
        membership.heard(other, at(2));
        assert_eq!(membership.incarnation(other), 0);
        assert!(membership.record_incarnation(other, 7, program(0)));
    }

    #[test]
    fn program_majority_counts_all_hosts_of_the_server() {
        let hosts = [HostId(0), HostId(1), HostId(2)];
        let mut membership = FailureDetector::new(HostId(0), hosts, 1, program(2), at(0));
        assert_eq!(membership.share(&hosts), ProgramMajority::Undecided);
        let mut hears = |host, code| {
            membership.record_incarnation(HostId(host), 1, program(code));
            membership.share(&hosts)
        };
        assert_eq!(hears(1, 1), ProgramMajority::Undecided);
        assert_eq!(hears(2, 1), ProgramMajority::Minority);
        assert_eq!(hears(1, 2), ProgramMajority::Majority);
        assert_eq!(membership.share(&hosts[2..]), ProgramMajority::Minority);
    }
}
