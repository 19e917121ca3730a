//! Which hosts are heard: failure detection by heartbeats.
//!
//! Every message of a host counts as a sign of life, and heartbeats make sure that there is one
//! every [`HEARTBEAT`]. A host that was silent for [`SUSPICION`] is suspected, or later where
//! pauses are usual, as on a slow link; a suspicion may be wrong, and nothing but speed and
//! placement depends on it. When this process itself was stopped for a while, the others get that
//! time on top: it was not they who were silent.

use crate::clock::Time;
use crate::identity::HostId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often a host says that it lives.
pub const HEARTBEAT: Duration = Duration::from_millis(50);
/// Silence after which a host is suspected.
pub const SUSPICION: Duration = Duration::from_millis(250);
/// A longer silence is no usual pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// With each message, what is taken for a usual pause loses one part in so many.
const FORGETTING: u32 = 16;

/// The share of a server's hosts that run the program of this host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Share {
    /// More than half of them do.
    Majority,
    /// No program is known to run on more than half of them.
    #[default]
    Undecided,
    /// Another program runs on more than half of them.
    Minority,
}

/// The program that a host runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProgramId {
    /// The fingerprint of its classes, as `status` shows it.
    pub fingerprint: String,
    /// A hash of that and of the code of its server classes.
    pub code: u64,
}

/// What is known of one host.
#[derive(Clone, Debug)]
struct Peer {
    heard: Option<Time>,
    alive: bool,
    incarnation: u64,
    /// The program that it runs, or ran last; empty if it was never heard.
    program: ProgramId,
    /// Since when it is one of the hosts.
    known: Time,
    /// The longest pause between its messages lately.
    pause: Duration,
}

impl Peer {
    /// A message came. That of a host that comes back ends no pause.
    fn speaks(&mut self, now: Time) {
        let pause = self.heard.map_or(Duration::ZERO, |heard| now.since(heard));
        let usual = self.pause - self.pause / FORGETTING;
        self.pause = if pause > PAUSE_MAX {
            usual
        } else {
            usual.max(pause)
        };
        self.heard = Some(now);
    }

    /// Whether its silence is more than a usual pause.
    fn is_suspect(&self, now: Time) -> bool {
        let suspicion = SUSPICION.max(self.pause * 2);
        self.heard.is_some_and(|heard| now.since(heard) > suspicion)
    }
}

/// What one host knows of all.
#[derive(Debug)]
pub struct Membership {
    me: HostId,
    peers: BTreeMap<HostId, Peer>,
    beat_due: Time,
}

impl Membership {
    /// Nobody but `me` is heard yet.
    #[must_use]
    pub fn new(
        me: HostId,
        hosts: impl IntoIterator<Item = HostId>,
        (incarnation, program): (u64, ProgramId),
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
            peers: BTreeMap::from([(me, own)]),
            beat_due: now,
        };
        membership.follow(&hosts.into_iter().collect(), now);
        membership
    }

    /// The hosts are these from now on; whether they were others.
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
                    heard: None,
                    alive: false,
                    incarnation: 0,
                    program: ProgramId::default(),
                    known: now,
                    pause: Duration::ZERO,
                }
            });
        }
        changed
    }

    /// For how long a host has not been heard.
    #[must_use]
    pub fn silent_for(&self, host: HostId, now: Time) -> Duration {
        match self.peers.get(&host) {
            Some(peer) if !peer.alive => now.since(peer.heard.unwrap_or(peer.known)),
            _ => Duration::ZERO,
        }
    }

    /// A message of that host arrived; whether it was not heard before.
    pub fn heard(&mut self, host: HostId, now: Time) -> bool {
        let Some(peer) = self.peers.get_mut(&host) else {
            return false;
        };
        peer.speaks(now);
        if !peer.alive {
            // It may have restarted: only a heartbeat tells.
            peer.incarnation = 0;
        }
        !std::mem::replace(&mut peer.alive, true)
    }

    /// That host says in which life it is, and which program it runs; whether that is news.
    pub fn incarnations(&mut self, host: HostId, incarnation: u64, program: ProgramId) -> bool {
        let Some(peer) = self.peers.get_mut(&host) else {
            return false;
        };
        peer.program = program;
        std::mem::replace(&mut peer.incarnation, incarnation) != incarnation
    }

    /// The program that a host runs, or ran last; empty if it was never heard.
    #[must_use]
    pub fn program(&self, host: HostId) -> &str {
        let peer = self.peers.get(&host);
        peer.map_or("", |peer| peer.program.fingerprint.as_str())
    }

    /// The share of these hosts that run, or ran last, the program of `me`.
    #[must_use]
    pub fn share(&self, hosts: &[HostId]) -> Share {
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
            None => Share::Undecided,
            most if most == program(&self.me) => Share::Majority,
            Some(_) => Share::Minority,
        }
    }

    /// The connection to that host was closed by its end; whether it was heard before.
    pub fn lost(&mut self, host: HostId) -> bool {
        match self.peers.get_mut(&host) {
            Some(peer) if host != self.me => std::mem::replace(&mut peer.alive, false),
            _ => false,
        }
    }

    /// Whether it is time for heartbeats; suspects who was silent, and says whether anybody was.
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
            } else if peer.is_suspect(now) {
                peer.alive = false;
                changed = true;
            }
        }
        (true, changed)
    }

    /// When the next heartbeat is due.
    #[must_use]
    pub fn due(&self) -> Time {
        self.beat_due
    }

    /// Whether that host is heard.
    #[must_use]
    pub fn is_alive(&self, host: HostId) -> bool {
        self.peers.get(&host).is_some_and(|peer| peer.alive)
    }

    /// The life that host was last heard in; 0 before its first heartbeat since it came (back).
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
        let mut membership = Membership::new(HostId(0), (0..2).map(HostId), (1, program(0)), at(0));
        assert!(membership.heard(HostId(1), at(0)));
        for ms in (0..=250).step_by(50) {
            assert_eq!(membership.tick(at(ms)), (true, false), "at {ms} ms");
        }
        assert_eq!(membership.tick(at(300)), (true, true));
        assert!(!membership.is_alive(HostId(1)));
        assert!(membership.heard(HostId(1), at(301)));
        assert!(membership.is_alive(HostId(1)));
    }

    /// On a slow link a host is suspected once at most: then its pauses are known.
    #[test]
    fn usual_pauses_are_not_suspected() {
        let mut membership = Membership::new(HostId(0), (0..2).map(HostId), (1, program(0)), at(0));
        let mut suspected = 0;
        for ms in (0..20_000).step_by(50) {
            if ms % 400 == 0 {
                membership.heard(HostId(1), at(ms));
            }
            suspected += u32::from(membership.tick(at(ms)).1);
        }
        assert_eq!(suspected, 1);
        // Silence that is not usual is noticed all the same.
        assert!(
            (20_000..21_000)
                .step_by(50)
                .any(|ms| membership.tick(at(ms)).1)
        );
    }

    #[test]
    fn a_stopped_observer_does_not_suspect_the_others() {
        let mut membership = Membership::new(HostId(0), (0..2).map(HostId), (1, program(0)), at(0));
        membership.tick(at(0));
        membership.heard(HostId(1), at(40));
        assert_eq!(membership.tick(at(5000)), (true, false));
        assert!(membership.is_alive(HostId(1)));
    }

    #[test]
    fn a_closed_connection_is_suspected_at_once() {
        let mut membership = Membership::new(HostId(0), (0..2).map(HostId), (1, program(0)), at(0));
        membership.heard(HostId(1), at(0));
        assert!(membership.lost(HostId(1)));
        assert!(!membership.lost(HostId(1)));
        assert!(!membership.lost(HostId(0)));
    }

    #[test]
    fn a_host_that_comes_back_has_no_incarnation_before_it_says_one() {
        let mut membership = Membership::new(HostId(0), (0..2).map(HostId), (1, program(0)), at(0));
        let other = HostId(1);
        membership.heard(other, at(0));
        membership.incarnations(other, 7, program(0));
        membership.heard(other, at(1));
        membership.lost(other);
        assert_eq!(membership.incarnation(other), 7);
        membership.heard(other, at(2));
        assert_eq!(membership.incarnation(other), 0);
        assert!(membership.incarnations(other, 7, program(0)));
    }

    #[test]
    fn a_program_has_a_majority_only_among_all_hosts_of_a_server() {
        let hosts = [HostId(0), HostId(1), HostId(2)];
        let mut membership = Membership::new(HostId(0), hosts, (1, program(2)), at(0));
        assert_eq!(membership.share(&hosts), Share::Undecided);
        let mut hears = |host, code| {
            membership.incarnations(HostId(host), 1, program(code));
            membership.share(&hosts)
        };
        assert_eq!(hears(1, 1), Share::Undecided);
        assert_eq!(hears(2, 1), Share::Minority);
        assert_eq!(hears(1, 2), Share::Majority);
        assert_eq!(membership.share(&hosts[2..]), Share::Minority);
    }
}
