//! Deletion of orphaned servers: an unnamed server is deleted some time after the session that
//! created it has disconnected.
//!
//! A session is *present* while it has a connection to any kernel, even an idle one. Kernels list
//! their connected sessions in heartbeats. The host that leads the directory deletes the servers
//! whose owner has been absent for too long. In a Byzantine cluster, a session is absent only while
//! a quorum of hosts say so, and it takes t + 1 hosts to delete its servers.

use super::Host;
use crate::directory::Catalogue;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::host::failure_detector::HEARTBEAT;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_client::call::directory::DirectoryCall;
use std::collections::BTreeSet;
use std::time::Duration;

/// Interval at which a host of a Byzantine cluster signs deletions, and their maximum number.
const PROPOSE_AGAIN: Duration = Duration::from_millis(500);
const PROPOSALS_MAX: usize = 64;

/// The time at which each session that owns servers was last seen on any host.
#[derive(Debug, Default)]
pub(super) struct Presence {
    seen: SortedMap<u128, Time>,
    looked: Option<Time>,
    /// In a Byzantine cluster, the owners in the latest heartbeat of each host.
    reported: SortedMap<HostId, BTreeSet<u128>>,
    /// The time at which this host last signed the deletion of orphans.
    proposed: Time,
}

impl Presence {
    /// Records that another host has a connection from `session`.
    pub(super) fn seen(&mut self, session: u128, now: Time) {
        // Ignore sessions that are not known to own a server, so that they cannot accumulate.
        if let Some(seen) = self.seen.get_mut(&session) {
            *seen = now;
        }
    }

    /// Counts each session as present unless a quorum, with this host, reports it absent. A host that
    /// cannot be heard may be connected to it.
    fn assume_present(&mut self, quorum: usize, now: Time) {
        for (session, seen) in &mut self.seen {
            let others = self.reported.values().filter(|it| !it.contains(session));
            if 1 + others.count() < quorum {
                *seen = now;
            }
        }
    }

    /// Returns the servers whose owner has been absent for longer than `patience`. `here` holds the
    /// sessions that are connected to this host.
    fn orphans(
        &mut self,
        catalogue: &Catalogue,
        here: &BTreeSet<u128>,
        patience: Duration,
        now: Time,
    ) -> Vec<ServerId> {
        let stopped = self.looked.map_or(Duration::ZERO, |at| now.since(at));
        self.looked = Some(now);
        if stopped > 2 * HEARTBEAT {
            // This process was paused and could not see any session, so the pause does not count as
            // absence.
            self.seen.values_mut().for_each(|at| *at = *at + stopped);
        }
        let owned = &catalogue.index.owned;
        self.seen.retain(|session, _| owned.contains_key(session));
        for &session in owned.keys() {
            let seen = self.seen.entry(session).or_insert(now);
            if here.contains(&session) {
                *seen = now;
            }
        }
        let gone = |session: &u128| {
            let seen = self.seen.get(session);
            seen.is_some_and(|at| now.since(*at) > patience)
        };
        let orphans = owned.iter().filter(|(owner, _)| gone(owner));
        orphans.flat_map(|(_, servers)| servers).copied().collect()
    }

    /// Restarts the timeouts that have expired, so that the request to delete the orphans is not
    /// repeated while it commits.
    fn postpone(&mut self, patience: Duration, now: Time) {
        let expired = self
            .seen
            .values_mut()
            .filter(|at| now.since(**at) > patience);
        expired.for_each(|at| *at = (*at).max(now - HEARTBEAT));
    }
}

impl Host {
    /// Returns the sessions that are connected to this host and own servers.
    pub(super) fn owners_here(&self) -> Vec<u128> {
        let present = self.clients.sessions();
        present
            .filter(|session| self.presence.seen.contains_key(session))
            .copied()
            .collect()
    }

    /// Records the owners that another host lists in its heartbeat.
    pub(super) fn heard_owners(&mut self, from: HostId, mut owners: Vec<u128>, now: Time) {
        let presence = &mut self.presence;
        if self.byzantine.is_some() {
            owners.retain(|session| presence.seen.contains_key(session));
            presence.reported.insert(from, owners.into_iter().collect());
        } else {
            owners.into_iter().for_each(|it| presence.seen(it, now));
        }
    }

    /// Deletes orphaned servers if this host leads the directory.
    pub(super) fn end_orphans(
        &mut self,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let here: BTreeSet<u128> = self.clients.sessions().copied().collect();
        if let Some(byzantine) = &self.byzantine {
            let (presence, membership) = (&mut self.presence, &self.detector);
            presence.reported.retain(|id, _| membership.is_alive(*id));
            presence.assume_present(byzantine.newest.configuration.quorum(), now);
        }
        let orphans = {
            let shared = self.shared.lock();
            let patience = self.options.orphan_after;
            self.presence
                .orphans(&shared.committed, &here, patience, now)
        };
        if self.byzantine.is_some() {
            if !orphans.is_empty() && now.since(self.presence.proposed) >= PROPOSE_AGAIN {
                self.presence.proposed = now;
                for orphan in orphans.into_iter().take(PROPOSALS_MAX) {
                    self.propose_deletion(orphan, now, effects)?;
                }
            }
            return Ok(());
        }
        if orphans.is_empty() || !self.leads_directory() {
            return Ok(());
        }
        self.presence.postpone(self.options.orphan_after, now);
        let call = DirectoryCall::Delete(orphans).to_bytes();
        self.ask_directory(call, now, effects)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::{Change, Entry};
    use std::sync::Arc;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn catalogue(owners: &[Option<u128>]) -> Catalogue {
        let begin = owners.iter().zip(1..).map(|(owner, id)| {
            Arc::new(Entry {
                id: ServerId(id),
                class: "c".to_owned(),
                args: Vec::new(),
                name: None,
                owner: *owner,
                tolerance: 0,
                priority: 0,
                durable: true,
                hosts: Vec::new(),
                protocol: Default::default(),
                reads: cmsl_base::identity::Reads::Latest,
                affinity: None,
                coordination: None,
            })
        });
        let mut catalogue = Catalogue::default();
        catalogue.apply(&Change {
            begin: begin.collect(),
            ..Change::default()
        });
        catalogue
    }

    /// Checks for orphans at every heartbeat in the interval `ms`, and returns the last result.
    fn look(
        presence: &mut Presence,
        here: &[u128],
        elsewhere: &[u128],
        ms: (u64, u64),
    ) -> Vec<u64> {
        let catalogue = catalogue(&[None, Some(7), Some(8), Some(9)]);
        let mut orphans = Vec::new();
        for at in (ms.0..ms.1).step_by(50) {
            let now = Time::ZERO + Duration::from_millis(at);
            elsewhere
                .iter()
                .for_each(|session| presence.seen(*session, now));
            let here = here.iter().copied().collect();
            orphans = presence.orphans(&catalogue, &here, TIMEOUT, now);
        }
        orphans.iter().map(|id| id.0).collect()
    }

    #[test]
    fn only_servers_of_absent_sessions_are_orphans() {
        let mut presence = Presence::default();
        assert_eq!(look(&mut presence, &[7], &[8], (0, 900)), [0_u64; 0]);
        assert_eq!(look(&mut presence, &[7], &[8], (900, 1500)), [4]);
        assert_eq!(look(&mut presence, &[], &[8], (1500, 2200)), [4]);
        assert_eq!(look(&mut presence, &[], &[8], (2200, 3000)), [2, 4]);
    }

    #[test]
    fn deleting_one_orphan_does_not_delay_the_next() {
        let mut presence = Presence::default();
        assert_eq!(look(&mut presence, &[7], &[8], (0, 500)), [0_u64; 0]);
        assert_eq!(look(&mut presence, &[7], &[], (500, 1200)), [4]);
        presence.postpone(TIMEOUT, Time::ZERO + Duration::from_millis(1150));
        assert_eq!(look(&mut presence, &[7], &[], (1200, 1700)), [3]);
    }

    #[test]
    fn silent_host_does_not_confirm_a_liar() {
        let mut presence = Presence::default();
        look(&mut presence, &[], &[], (0, 50));
        // Host 1 denies every session, host 2 has session 7, and host 3 cannot be heard.
        presence.reported = [(HostId(1), [].into()), (HostId(2), [7].into())].into();
        look(&mut presence, &[], &[], (50, 900));
        presence.assume_present(3, Time::ZERO + Duration::from_millis(900));
        assert_eq!(look(&mut presence, &[], &[], (900, 1500)), [3, 4]);
    }

    #[test]
    fn paused_host_does_not_count_the_pause_as_absence() {
        let mut presence = Presence::default();
        assert_eq!(look(&mut presence, &[], &[7, 8, 9], (0, 500)), [0_u64; 0]);
        assert_eq!(look(&mut presence, &[], &[], (9_000, 9_500)), [0_u64; 0]);
    }
}
