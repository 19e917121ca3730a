//! Hosts that run out of disk space.
//!
//! A host is *short* when its free space is below a reserve. When a server has too few other hosts
//! to go on without the short ones, calls that may change its data are refused, so that reads,
//! compaction and methods in progress still find room. If a disk fills up nevertheless, its writes
//! wait, and other hosts lead meanwhile.

use super::{Effect, Host};
use crate::call::{Call, is_of_runtime, is_read_only};
use crate::clock::Time;
use crate::identity::{HostId, ServerId};
use crate::kernel::log::Level;
use crate::kernel::replica::Replica;
use crate::object::{method_name, refusing};
use crate::status::{DiskSpace, size_text};
use std::collections::BTreeMap;

/// A shortage ends when the free space exceeds the reserve by this fraction of it.
const MARGIN: u64 = 8;

/// The disks that are short of space.
#[derive(Debug, Default)]
pub(super) struct Disks {
    own: Option<DiskSpace>,
    others: BTreeMap<HostId, DiskSpace>,
}

impl Disks {
    /// The disk of this host, if it is short.
    pub(super) fn own(&self) -> Option<DiskSpace> {
        self.own
    }

    /// Whether a write of this host is waiting for room.
    pub(super) fn is_full(&self) -> bool {
        self.own.is_some_and(|disk| disk.is_full)
    }

    pub(super) fn heard(&mut self, host: HostId, short_disk: Option<DiskSpace>) {
        match short_disk {
            Some(disk) => self.others.insert(host, disk),
            None => self.others.remove(&host),
        };
    }

    /// Takes a measurement. Returns a line for the log if the situation has changed.
    fn measured(&mut self, disk: DiskSpace) -> Option<(Level, String)> {
        let before = self.own.map(|before| before.is_full);
        let is_near =
            disk.free_bytes.saturating_sub(disk.reserve_bytes / MARGIN) < disk.reserve_bytes;
        self.own = (disk.is_short() || (before.is_some() && is_near)).then_some(disk);
        let (free, reserve) = (size_text(disk.free_bytes), size_text(disk.reserve_bytes));
        match self.own.map(|now| now.is_full) {
            now if now == before => None,
            Some(true) => Some((
                Level::Warning,
                "the disk is full: writes wait until there is room, and nothing is lost".to_owned(),
            )),
            Some(false) => Some((
                Level::Warning,
                format!(
                    "the disk is nearly full: {free} are free, and the reserve is {reserve}. Servers that \
                     depend on this host refuse calls that change data. Make room, or lower CMSL_DISK_RESERVE_MIB"
                ),
            )),
            None => Some((
                Level::Info,
                format!("the disk has room again: {free} are free"),
            )),
        }
    }
}

impl Host {
    pub(super) fn disk_measured(
        &mut self,
        disk: DiskSpace,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let Some((level, line)) = self.disks.measured(disk) else {
            return Ok(());
        };
        effects.push(Effect::Log(level, line));
        effects.push(Effect::Heartbeat(self.heartbeat()));
        let servers: Vec<ServerId> = self.replicas.keys().copied().collect();
        servers
            .into_iter()
            .try_for_each(|server| self.with_replica(server, now, effects, Replica::watch_disk))
    }

    /// The call that is executed in place of this one, if it must be refused for lack of space.
    ///
    /// Nested calls are not refused, because that would leave their caller's work half done.
    pub(super) fn refusal_for_space(&self, server: ServerId, call: &[u8]) -> Option<Vec<u8>> {
        if server == ServerId::DIRECTORY
            || (self.disks.own.is_none() && self.disks.others.is_empty())
        {
            return None;
        }
        let (replica, call) = (self.replicas.get(&server)?, Call::decode(call).ok()?);
        let method = call.method();
        if !call.chain.is_empty() || is_read_only(method) || is_of_runtime(method) {
            return None;
        }
        let (host, disk) = self.indispensable_short_disk(replica)?;
        let why = format!(
            "{}: {} was not executed, because host {} has {} of free disk space and a reserve of {}",
            replica.entry.class,
            method_name(replica.calls, method),
            self.name_of(host),
            size_text(if disk.is_full { 0 } else { disk.free_bytes }),
            size_text(disk.reserve_bytes),
        );
        Some(refusing(&call, &why))
    }

    /// A short disk that a durable server cannot do without.
    fn indispensable_short_disk(&self, replica: &Replica) -> Option<(HostId, DiskSpace)> {
        let hosts = &replica.entry.hosts;
        let majority = |hosts: &[HostId]| self.short_disk_among(hosts, hosts.len() / 2 + 1);
        match replica.entry.group {
            _ if !replica.entry.durable => None,
            None => majority(hosts),
            // One member is enough, but only the directory can exclude the others.
            Some(_) => self.short_disk_among(hosts, hosts.len()).and_then(|_| {
                self.short_disk_among(hosts, 1)
                    .or_else(|| majority(&self.directory_hosts()))
            }),
        }
    }

    /// A short disk of these hosts, if fewer than `needed` of them are up and have room.
    fn short_disk_among(&self, hosts: &[HostId], needed: usize) -> Option<(HostId, DiskSpace)> {
        let disk_of = |host: HostId| match host == self.options.me {
            true => self.disks.own,
            false => self.disks.others.get(&host).copied(),
        };
        let mut alive = hosts
            .iter()
            .copied()
            .filter(|host| self.membership.is_alive(*host));
        let with_room = alive
            .clone()
            .filter(|host| disk_of(*host).is_none())
            .count();
        let short = alive.find_map(|host| Some((host, disk_of(host)?)));
        short.filter(|_| with_room < needed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_is_logged_once_and_ends_a_little_above_the_reserve() {
        let mut disks = Disks::default();
        let mut measure = |free_bytes, is_full| {
            let line = disks.measured(DiskSpace {
                free_bytes,
                total_bytes: 8000,
                reserve_bytes: 800,
                is_full,
            });
            line.map(|(_, line)| line.split(':').next().unwrap().to_owned())
        };
        assert_eq!(measure(800, false), None);
        assert_eq!(measure(799, false).unwrap(), "the disk is nearly full");
        assert_eq!(measure(899, false), None);
        assert_eq!(measure(5000, true).unwrap(), "the disk is full");
        assert_eq!(measure(0, true), None);
        assert_eq!(measure(900, false).unwrap(), "the disk has room again");
    }
}
