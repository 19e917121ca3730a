//! Crashes, restarts, random fault injection, and the end of the faults.

use super::*;
use crate::disk::Disk;
use crate::faults::Cut;
use crate::scenario::Unsynced;

/// The time within which an isolated leader detects that it is cut off.
const ISOLATION_DETECTED: Duration = Duration::from_millis(700);

impl World {
    pub(super) fn config(&self, index: usize) -> Option<Config> {
        let members = members::first(&self.plan);
        let mut config = Config::new(ReplicaId(index as u16), Configuration::new(members)?);
        let is_copied = self.hosts.get(index).is_some_and(|host| host.is_copied);
        config.has_lost_data = self.hosts.get(index).is_some_and(|host| host.is_erased);
        (config.voter, config.is_recovering) = (!is_copied, is_copied && !config.has_lost_data);
        if config.has_lost_data {
            config.contacts = (0..self.hosts.len() as u16).map(ReplicaId).collect();
        }
        config.window = self.swarm.window;
        config.settings.batch_max = self.swarm.batch_max;
        config.settings.snapshot_bytes = self.swarm.snapshot_bytes;
        config.settings.log_keep = self.swarm.log_keep;
        // Use small pieces, so that a snapshot transfer needs several messages.
        config.settings.piece_bytes = (config.settings.snapshot_bytes / 64).max(16);
        Some(config)
    }

    pub(super) fn restart(&mut self, index: usize) {
        let Some(config) = self.config(index) else {
            return;
        };
        let (seed, now) = (self.random.bits(), self.now);
        let Some(host) = self.hosts.get_mut(index) else {
            return;
        };
        if host.replica.protocol.is_some() {
            return;
        }
        let mut out = Vec::new();
        let recovered = host.replica.disk.recovered();
        match Executive::recover(config, seed, now + host.offset, &recovered, &mut out) {
            Ok(replica_id) => host.replica.protocol = Some(replica_id),
            Err(error) => {
                let what = error.to_string();
                self.violation = Some(Violation {
                    property: "recovery",
                    what,
                });
                return;
            }
        }
        let replica_id = ReplicaId(index as u16);
        let is_copied = self.hosts.get(index).is_some_and(|host| host.is_copied);
        self.observe(&Observation::Restarted {
            replica_id,
            is_copied,
        });
        self.perform(index, &mut out);
        self.work(index);
        self.drive(index, Input::Tick);
        self.tell_members(index);
    }

    pub(super) fn crash(&mut self, index: usize) {
        if self
            .hosts
            .get(index)
            .is_none_or(|host| host.replica.protocol.is_none())
        {
            return;
        }
        let down = self
            .random
            .between(Duration::from_millis(5), self.swarm.lasting);
        self.crash_for(index, Unsynced::Chance, down);
    }

    /// Crashes a running replica and schedules its restart after `down`.
    pub(super) fn crash_for(&mut self, index: usize, unsynced: Unsynced, down: Duration) {
        let Some(host) = self.hosts.get_mut(index) else {
            return;
        };
        if host.replica.protocol.is_none() {
            return;
        }
        self.faults.crashes += 1;
        if host.crash(unsynced, &mut self.random) {
            self.faults.writes_lost += 1;
        }
        // A group of fewer than three members need not survive a loss of data.
        if self.scripted.is_none() && !(self.members.shrinks && index < 2) {
            self.maybe_revert_disk(index);
        }
        self.at(self.now + down, Event::Restart { host: index });
    }

    /// May revert a crashed replica's disk to an older copy, erase it, or take a copy for later. Only one
    /// replica at a time has stale storage, because data that two replicas lose may be
    /// unrecoverable.
    fn maybe_revert_disk(&mut self, index: usize) {
        let others = self.hosts.iter().any(|host| host.is_copied);
        let Some(host) = self.hosts.get_mut(index) else {
            return;
        };
        if self.copies.erases {
            let is_due = !others && self.plan.replica_count > 1 && self.copies.should_inject();
            // As in a kernel, the data of an unfinished recovery is dropped.
            if is_due || host.is_erased {
                host.replica.disk.revert_to(Disk::default());
                (host.is_copied, host.is_erased) = (true, true);
                self.faults.copies += 1;
            }
            return;
        }
        match host.copy.take() {
            Some(copy) if !others && self.copies.should_inject() => {
                host.replica.disk.revert_to(copy);
                host.is_copied = true;
                self.faults.copies += 1;
            }
            Some(copy) if !self.copies.should_inject() => host.copy = Some(copy),
            _ => host.copy = Some(host.replica.disk.clone()),
        }
    }

    /// Picks the target of a fault, with a bias towards the leader.
    pub(super) fn victim(&mut self) -> usize {
        let chance = self.random.below(self.hosts.len() as u64) as usize;
        if !self.random.one_in(self.swarm.leader_one_in) {
            return chance;
        }
        self.leader().unwrap_or(chance)
    }

    /// Returns the leader with the highest ballot.
    fn leader(&self) -> Option<usize> {
        let leads = |host: &Host| {
            host.replica
                .protocol
                .as_ref()
                .map(|protocol| protocol.status())
                .filter(|status| status.serves)
        };
        let leader = self
            .hosts
            .iter()
            .enumerate()
            .filter_map(|(index, host)| Some((leads(host)?.round, index)))
            .max();
        leader.map(|(_, index)| index)
    }

    pub(super) fn next_fault(&mut self) {
        if self.healed.is_some() {
            return;
        }
        let enough = self.commands >= self.plan.commands && self.faults.total() >= self.plan.faults;
        if enough || self.now.since(Time::ZERO) > FAULT_PHASE_MAX {
            self.heal();
            return;
        }
        self.change_members();
        let fault = self.swarm.fault(&mut self.random);
        let done = self.inject(fault);
        // Faults become rarer over time, so that a run reaches its number of commands even under a
        // dense schedule.
        let backoff = 1 + u32::try_from(self.now.since(Time::ZERO).as_secs() / 4).unwrap_or(0);
        let pause = self
            .random
            .between(Duration::from_millis(20), self.swarm.pause * 2);
        self.at(done.max(self.now + pause * backoff), Event::Fault);
    }

    /// Injects a fault. Returns the earliest time at which the next fault may start.
    fn inject(&mut self, fault: Fault) -> Time {
        let victim = self.victim();
        let lasting = self
            .random
            .between(Duration::from_millis(5), self.swarm.lasting);
        let until = self.now + lasting;
        match fault {
            Fault::Crash { effects } => {
                let effects = self.random.below(effects);
                if let Some(host) = self.hosts.get_mut(victim) {
                    host.crash_in = Some(effects);
                }
            }
            Fault::CrashAll => (0..self.hosts.len()).for_each(|host| self.crash(host)),
            Fault::Cut(kind) => self.cut(kind, victim, until),
            Fault::Depose => {
                let victim = self.leader().unwrap_or(victim);
                let until = self.now
                    + self
                        .random
                        .between(ISOLATION_DETECTED / 2, ISOLATION_DETECTED);
                self.cut(Cut::Isolated, victim, until);
                return until;
            }
            Fault::Pause => {
                if let Some(host) = self.hosts.get_mut(victim) {
                    host.paused_until = until;
                    host.pause_noticed = false;
                }
            }
            Fault::Stall => {
                if let Some(host) = self.hosts.get_mut(victim) {
                    host.stalled_until = until;
                    host.stall_noticed = false;
                }
            }
        }
        self.now
    }

    fn cut(&mut self, kind: Cut, victim: usize, until: Time) {
        let replica_count = self.plan.replica_count;
        self.network.repair();
        faults::cut(
            kind,
            victim,
            replica_count,
            &mut self.network,
            &mut self.random,
        );
        self.repair_at = until;
        self.at(until, Event::Repair);
    }

    /// Repairs all links, unless a later cut has postponed the repair.
    pub(super) fn repair(&mut self) {
        if self.now >= self.repair_at {
            self.network.repair();
        }
    }

    /// Ends all faults and restarts all replicas. From now on, the group must recover.
    pub(super) fn heal(&mut self) {
        self.healed = Some(self.now);
        self.network.repair();
        self.network.conditions.lost = 0;
        self.network.conditions.late = 0;
        for host in &mut self.hosts {
            host.crash_in = None;
            host.paused_until = host.paused_until.min(self.now);
            host.stalled_until = host.stalled_until.min(self.now);
        }
        for index in 0..self.hosts.len() {
            self.restart(index);
        }
        for client in 0..self.clients.len() {
            if let Some(asker) = self.clients.get_mut(client) {
                asker.limit(REQUESTS_AFTER);
            }
            self.client_event(client);
        }
    }
}
