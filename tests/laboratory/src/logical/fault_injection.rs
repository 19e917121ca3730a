//! Random fault injection, and the end of the faults.
//!
//! Faults stay within what the protocol tolerates: a host loses data only while another member
//! still has that data. Any other fault may affect any number of hosts at once.

use std::time::Duration;

use cmsl_runtime::protocol::multicast::Storage;

use super::{Cluster, Event};
use crate::faults::{self, Cut, Fault};
use crate::{Disk, Unsynced};

/// Maximum duration of the occasional long fault. It exceeds the members' timeouts.
const LONG: Duration = Duration::from_secs(5);

/// Maximum size of a group, except during a membership change.
pub(super) const MEMBERS_MAX: usize = 4;

impl Cluster {
    /// Counts and logs an event at a host.
    pub(super) fn count(&mut self, kind: &'static str, index: usize) {
        self.counters.count(kind, 1);
        self.note(format_args!("{kind}: host {index}"));
    }

    fn any_host(&mut self) -> usize {
        self.random.below(self.hosts.len() as u64) as usize
    }

    /// Picks the target of a fault, usually a member of the latest epoch.
    fn victim(&mut self) -> usize {
        let members = self.group().latest().members.clone();
        match members.get(self.random.below(members.len() as u64 + 1) as usize) {
            Some(member) => usize::from(member.replica_id.0),
            None => self.any_host(),
        }
    }

    fn lasting(&mut self) -> Duration {
        let most = if self.random.one_in(16) {
            LONG
        } else {
            self.setup.swarm.lasting
        };
        self.random.between(Duration::from_millis(5), most)
    }

    /// Injects a random fault.
    pub(super) fn inject(&mut self) {
        let (victim, lasting) = (self.victim(), self.lasting());
        let host = &self.hosts[victim];
        let runs = host.replica.protocol.is_some() && host.paused_until <= self.now;
        match self.random.below(12) {
            0 | 1 => {
                let other = self.victim();
                if runs && other != victim && self.hosts[other].is_up {
                    self.count("wrong suspicions", other);
                    self.suspect(victim, other, lasting);
                }
            }
            2 => {
                let count = 1 + self.random.below(MEMBERS_MAX as u64) as usize;
                let hosts: Vec<usize> = (0..count.max(self.setup.members))
                    .map(|_| self.any_host())
                    .collect();
                self.want(&hosts);
            }
            3 if runs && self.random.one_in(2) && self.may_stop(victim) => {
                self.count("orderly stops", victim);
                self.stop(victim);
                // Stop now: later this host might be the last one that has the state.
                if self.setup.storage == Storage::Volatile {
                    self.stop_if_idle(victim);
                }
            }
            _ => match self.setup.swarm.fault(&mut self.random) {
                Fault::Crash { effects } => {
                    self.hosts[victim].crash_in = Some(self.random.below(effects));
                }
                Fault::CrashAll => (0..self.hosts.len()).for_each(|index| self.crash(index)),
                Fault::Cut(kind) if self.random.one_in(6) => {
                    self.cut(kind, self.hosts.len(), lasting)
                }
                Fault::Cut(kind) => self.cut(kind, victim, lasting),
                Fault::Depose => self.cut(Cut::Isolated, victim, lasting),
                Fault::Pause if runs => {
                    self.count("pauses", victim);
                    self.hosts[victim].paused_until = self.now + lasting;
                }
                Fault::Stall if runs && self.setup.storage != Storage::Volatile => {
                    self.count("stalled disks", victim);
                    self.hosts[victim].stalled_until = self.now + lasting;
                }
                Fault::Pause | Fault::Stall => {}
            },
        }
    }

    fn cut(&mut self, kind: Cut, center: usize, lasting: Duration) {
        self.note(format_args!(
            "cut: {kind:?} around {center} for {lasting:.0?}"
        ));
        self.network.repair();
        faults::cut(
            kind,
            center,
            self.hosts.len() + 1,
            &mut self.network,
            &mut self.random,
        );
        self.repair_at = self.now + lasting;
        self.events.push(self.repair_at, Event::Repair);
    }

    /// Crashes a host, unless that would lose the state. The host may also lose unsynced writes,
    /// recent directory entries, or its disk.
    pub(super) fn crash(&mut self, index: usize) {
        if !self.hosts[index].is_up || !self.may_stop(index) {
            return;
        }
        self.count("crashes", index);
        let kinds = [Unsynced::Kept, Unsynced::Lost, Unsynced::Chance];
        let unsynced = kinds[self.random.below(3) as usize];
        self.kill(index, unsynced);
        if self.random.one_in(3) {
            let known = &mut self.hosts[index].known;
            *known -= self.random.below(*known as u64 + 1) as usize;
        }
        if self.setup.storage != Storage::Volatile {
            self.replace_disk(index);
        }
        self.start_later(index);
    }

    /// Occasionally erases the disk of a crashed host, or reverts it to an older copy.
    fn replace_disk(&mut self, index: usize) {
        let is_replaced = self.may_lose_data(index) && self.random.one_in(self.setup.disks_one_in);
        let latest = self.group().latest().number;
        let host = &mut self.hosts[index];
        if !is_replaced {
            return;
        }
        let (disk, storage, kind) = match host.copy.clone().filter(|_| !self.random.one_in(3)) {
            Some(copy) => (copy, Storage::Copied, "disks replaced by copies"),
            None => (Disk::default(), Storage::Lost, "disks lost"),
        };
        host.replica.disk.revert_to(disk);
        (host.storage, host.data_lost_in_epoch) = (storage, latest);
        self.count(kind, index);
    }

    /// Saves a copy of a random host's disk.
    pub(super) fn copy_disk(&mut self) {
        let index = self.any_host();
        self.hosts[index].copy = Some(self.hosts[index].replica.disk.clone());
    }

    /// Schedules the restart of a host. Scripted tests, which have no clients, restart hosts
    /// themselves.
    pub(super) fn start_later(&mut self, index: usize) {
        if !self.clients.is_empty() {
            let at = self.now + self.lasting();
            self.events.push(at, Event::Start(index));
        }
    }

    /// Stops injecting faults, and runs until all current faults have ended.
    pub(super) fn heal(&mut self) {
        self.network.repair();
        (self.network.conditions.lost, self.network.conditions.late) = (0, 0);
        let swarm = &mut self.setup.swarm;
        (swarm.replay_one_in, swarm.slow_one_in) = (u64::MAX, u64::MAX);
        for host in &mut self.hosts {
            host.crash_in = None;
            host.suspects_until.fill(self.now);
        }
        while self.checkers.violation.is_none() && self.is_disturbed() {
            (0..self.hosts.len()).for_each(|index| self.start(index));
            self.advance(Duration::from_millis(50));
        }
        self.note("all faults have ended");
    }

    fn is_disturbed(&self) -> bool {
        self.hosts.iter().any(|host| {
            !host.is_up
                || host.stopping.is_some()
                || host.paused_until.max(host.stalled_until) > self.now
        })
    }
}
