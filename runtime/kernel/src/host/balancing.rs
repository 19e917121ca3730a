//! Decides when the cluster is calm enough for balancing, and spreads the leaders over the hosts.
//!
//! Each heartbeat says how many servers its host leads. A host that leads at least two more than
//! another host of one of its servers hands that server over. The directory's leader moves the
//! replicas, as [`crate::host::balance`] plans it.
//!
//! The partitions of a keyed server instead go to the hosts that [`partition_leaders`] names, so that each
//! keyed server is even by itself.
//!
//! A server that is between two leaders counts for no host. Handovers therefore go in rounds, and each
//! waits for the result of the last. On slow hosts, the leaders would otherwise move back and forth.

use super::Host;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::host::balance::partition_leaders;
use crate::host::failure_detector::ProgramMajority;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::message::Stop;
use cmsl_protocol::{Input, ReplicaId};
use std::collections::BTreeSet;
use std::time::Duration;

/// The default time for which the cluster must have been calm before anything moves for balance.
pub const BALANCE_AFTER: Duration = Duration::from_secs(60);
/// Minimum interval between rounds of handovers. The heartbeats show the result of a round by then.
const ROUND: Duration = Duration::from_millis(500);
/// Maximum time for which a round waits for a server that has no leader.
const ROUND_MAX: Duration = Duration::from_secs(60);
/// Interval after a round that has found nothing to hand over, or in which a successor has not reacted.
const FRUITLESS_ROUND: Duration = Duration::from_secs(5);
/// Maximum number of handovers in a round.
const HANDOVERS_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Balancing {
    calm_since: Option<Time>,
    /// The servers that this host leads, without the directory.
    led: BTreeSet<ServerId>,
    /// The number of servers that each other host leads, if it takes part in balancing.
    others: SortedMap<HostId, u32>,
    next_round: Time,
    /// The start of the current round, and its servers that have no new leader yet.
    round: Option<(Time, Vec<ServerId>)>,
    /// The server that was handed over last. The next round continues after it.
    last: Option<ServerId>,
}

impl Balancing {
    pub fn leads(&self) -> u32 {
        u32::try_from(self.led.len()).unwrap_or(u32::MAX)
    }

    pub fn heard(&mut self, host: HostId, leads: Option<u32>) {
        match leads {
            Some(leads) => self.others.insert(host, leads),
            None => self.others.remove(&host),
        };
    }

    pub fn forget(&mut self, server: ServerId) {
        self.led.remove(&server);
    }

    /// Restarts the wait for a calm cluster.
    pub fn interrupt(&mut self) {
        self.calm_since = None;
    }
}

impl Host {
    /// Whether the cluster has been calm for long enough.
    pub(super) fn may_balance(&self, now: Time) -> bool {
        let wait = self.balancing.calm_since.zip(self.options.balance_after);
        wait.is_some_and(|(since, wait)| now.since(since) >= wait)
    }

    /// A host without a data folder takes no part, because a replica that moved there would not be durable.
    pub(super) fn takes_part_in_balancing(&self) -> bool {
        self.options.balance_after.is_some() && !self.options.volatile
    }

    /// Whether all hosts take part, are up, are staying, run the same program, and have disk space and
    /// memory.
    fn is_calm(&self) -> bool {
        let me = self.options.me;
        let hosts = Vec::from_iter(self.peers.keys().copied());
        let is_well = |host: &HostId| {
            self.balancing.others.contains_key(host)
                && self.stop_of(*host) == Some(Stop::Running)
                && self.detector.share(&[*host]) == ProgramMajority::Majority
                && !self.disks.is_short(*host)
        };
        self.takes_part_in_balancing()
            && self.stopping.own == Stop::Running
            && self.disks.own().is_none()
            && self.memory.short_among(&hosts, &self.detector).is_none()
            && self.peers.keys().filter(|it| **it != me).all(is_well)
            && self.host_ids().count() == self.peers.len()
    }

    /// Notes which of these servers this host leads, and hands some over if it leads too many. Called
    /// at each heartbeat.
    pub(super) fn tend_leaders(
        &mut self,
        servers: &[ServerId],
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        for replica in servers.iter().filter_map(|it| self.replicas.get(it)) {
            let (server, status) = (replica.entry.id, replica.protocol_status());
            match status.serves && status.leadership.is_some() && server != ServerId::DIRECTORY {
                true => self.balancing.led.insert(server),
                false => self.balancing.led.remove(&server),
            };
        }
        let since = self.balancing.calm_since.unwrap_or(now);
        self.balancing.calm_since = self.is_calm().then_some(since);
        self.follow_round(now);
        let is_due = self.balancing.round.is_none() && now >= self.balancing.next_round;
        // Replicas that wait for their turn may have no leader, and need the processor time more.
        if !is_due || !self.may_balance(now) || !self.replicas.schedule().is_calm() {
            return Ok(());
        }
        let mut handovers = self.partition_handovers();
        if handovers.is_empty() {
            handovers = self.next_handovers();
        }
        if handovers.is_empty() {
            self.balancing.next_round = now + FRUITLESS_ROUND;
            return Ok(());
        }
        self.balancing.round = Some((now, handovers.iter().map(|(it, _)| *it).collect()));
        for (server, to) in handovers {
            self.balancing.last = Some(server);
            self.with_replica(server, now, effects, |replica, cx| {
                replica.step(Input::HandOverTo(to), cx)
            })?;
        }
        Ok(())
    }

    /// Ends the current round once each of its servers has another leader, or is quiet again. A new leader
    /// counts only when it serves, so the pause that follows is as long as the round.
    fn follow_round(&mut self, now: Time) {
        let Some((began, servers)) = &mut self.balancing.round else {
            return;
        };
        let (me, lasted) = (ReplicaId(self.options.me.0), now.since(*began));
        servers.retain(|server| {
            let replica = self.replicas.get(server).filter(|it| !it.is_quiet());
            let leadership = replica.and_then(|it| it.protocol_status().leadership);
            leadership.is_some_and(|it| match it.leader {
                Some(leader) => leader == me && lasted < FRUITLESS_ROUND,
                None => lasted < ROUND_MAX,
            })
        });
        if servers.is_empty() {
            self.balancing.round = None;
            self.balancing.next_round = now + lasted.clamp(ROUND, ROUND_MAX);
        }
    }

    fn partition_handovers(&self) -> Vec<(ServerId, ReplicaId)> {
        let leaders = partition_leaders(&self.shared().committed);
        let handovers = leaders.iter().filter_map(|(server, leader)| {
            let is_misplaced = *leader != self.options.me && self.balancing.led.contains(server);
            let (replica, to) = (
                self.replicas.get(server).filter(|_| is_misplaced)?,
                ReplicaId(leader.0),
            );
            replica.successors().contains(&to).then_some((*server, to))
        });
        handovers.take(HANDOVERS_MAX).collect()
    }

    fn next_handovers(&self) -> Vec<(ServerId, ReplicaId)> {
        let Balancing { led, last, .. } = &self.balancing;
        let (mut own, mut others) = (self.balancing.leads(), self.balancing.others.clone());
        others.retain(|host, _| self.peers.contains_key(host));
        // Several hosts may hand over to the same one at once, so each gives only what it has above the mean.
        let total = others.values().map(|it| *it as usize).sum::<usize>() + led.len();
        let surplus = led.len().saturating_sub(total / (others.len() + 1));
        let later = led.iter().filter(|it| Some(**it) > *last);
        let servers = later.chain(led.iter().take_while(|it| Some(**it) <= *last));
        let mut handovers = Vec::new();
        let replicas = servers.filter_map(|it| self.replicas.get(it));
        for replica in replicas.filter(|it| it.entry.partitions().is_none()) {
            if handovers.len() == surplus.clamp(1, HANDOVERS_MAX)
                || others.values().all(|leads| own.saturating_sub(*leads) <= 1)
            {
                break;
            }
            let successors = replica.successors().into_iter();
            let counted = successors.filter_map(|it| Some((*others.get(&HostId(it.0))?, it)));
            if let Some((leads, to)) = counted
                .min()
                .filter(|(leads, _)| own.saturating_sub(*leads) > 1)
            {
                others.insert(HostId(to.0), leads + 1);
                own -= 1;
                handovers.push((replica.entry.id, to));
            }
        }
        handovers
    }
}
