//! Handling of low disk space.
//!
//! A host is *short* of space when its free space is below a configured reserve. If a server cannot
//! commit without writing to a short host, calls that may change its data are rejected. That leaves
//! room for reads, compaction and methods in progress. If a disk fills up anyway, writes to it
//! wait, and other hosts take over as leaders.

use super::Host;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::monitoring::log::Level;
use crate::replica::Replica;
use crate::replication;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::{Call, NO_SPACE, is_read_only, is_reserved_method};
use cmsl_net::status::{DiskSpace, size_text};
use cmsl_object::{encode_refusal, method_name};

/// Hysteresis: a shortage ends when the free space exceeds the reserve by 1/`MARGIN` of it.
const MARGIN: u64 = 8;

/// The disks that are short of space.
#[derive(Debug, Default)]
pub(super) struct Disks {
    own: Option<DiskSpace>,
    others: SortedMap<HostId, DiskSpace>,
}

impl Disks {
    /// Returns this host's disk space if it is short.
    pub(super) fn own(&self) -> Option<DiskSpace> {
        self.own
    }

    /// Whether another host has reported that it is short.
    pub(super) fn is_short(&self, host: HostId) -> bool {
        self.others.contains_key(&host)
    }

    /// Whether a write on this host is waiting for free space.
    pub(super) fn is_full(&self) -> bool {
        self.own.is_some_and(|disk| disk.is_full)
    }

    pub(super) fn heard(&mut self, host: HostId, short_disk: Option<DiskSpace>) {
        match short_disk {
            Some(disk) => self.others.insert(host, disk),
            None => self.others.remove(&host),
        };
    }

    /// Records a measurement. Returns a log line if the disk's condition has changed.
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
                "the disk is full: writes wait until space is freed, and no data is lost"
                    .to_owned(),
            )),
            Some(false) => Some((
                Level::Warning,
                format!(
                    "the disk is nearly full: {free} free, reserve {reserve}. Servers that depend \
                     on this host reject calls that change data. Free some space, or lower \
                     CMSL_DISK_RESERVE_MIB"
                ),
            )),
            None => Some((
                Level::Info,
                format!("the disk has enough space again: {free} free"),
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
    ) -> Result<(), Fatal> {
        let Some((level, line)) = self.disks.measured(disk) else {
            return Ok(());
        };
        effects.push(Effect::Log(level, line));
        effects.push(Effect::Heartbeat(self.heartbeat()));
        self.visit_all(now, effects, Replica::watch_host)
    }

    /// If `call` must be rejected for lack of disk space or memory, returns a substitute call whose
    /// execution only raises the error.
    pub(super) fn refusal_for_space(&self, server: ServerId, call: &[u8]) -> Option<Vec<u8>> {
        self.refusal_for_disk(server, call)
            .or_else(|| self.refusal_for_memory(server, call))
    }

    /// Nested calls, which one server's method makes to another server, are never rejected, because
    /// that would leave their caller's work half done. Neither are calls to a blob store, because they are the way to
    /// remove blobs, and its keepers have stopped accepting data long before.
    fn refusal_for_disk(&self, server: ServerId, call: &[u8]) -> Option<Vec<u8>> {
        if server == ServerId::DIRECTORY
            || (self.disks.own.is_none() && self.disks.others.is_empty())
        {
            return None;
        }
        let (replica, call) = (self.replicas.get(&server)?, Call::decode(call).ok()?);
        let method = call.method();
        let is_exempt = !call.chain.is_empty() || replica.census().is_some();
        // A read would wait for the migration, which needs space too.
        let is_read = is_read_only(method) && !replica.is_migrating();
        if is_exempt || is_read || is_reserved_method(method) {
            return None;
        }
        let (host, disk) = self.indispensable_short_disk(replica)?;
        let why = format!(
            "{}: {} {NO_SPACE} {} has {} of free disk space and a reserve of {}",
            replica.entry.class,
            method_name(replica.class.calls, method),
            self.name_of(host),
            size_text(if disk.is_full { 0 } else { disk.free_bytes }),
            size_text(disk.reserve_bytes),
        );
        Some(encode_refusal(&call, &why))
    }

    /// Whether a server cannot commit without a host that is short of space.
    pub(super) fn lacks_disk_space(&self, server: ServerId) -> bool {
        (self.disks.own.is_some() || !self.disks.others.is_empty())
            && server != ServerId::DIRECTORY
            && self
                .replicas
                .get(&server)
                .is_some_and(|it| self.indispensable_short_disk(it).is_some())
    }

    /// Returns a host that is short of space and that a durable server cannot do without, with its
    /// disk space.
    fn indispensable_short_disk(&self, replica: &Replica) -> Option<(HostId, DiskSpace)> {
        let entry = Some(&replica.entry).filter(|entry| entry.durable)?;
        let disks = replication::Disks {
            short_among: &|hosts, needed| self.short_disk_among(hosts, needed),
            directory: &self.directory_hosts(),
        };
        entry.policy().blocking_disk(entry, &disks)
    }

    /// Returns a short host among `hosts` if fewer than `needed` of them are up and have space.
    fn short_disk_among(&self, hosts: &[HostId], needed: usize) -> Option<(HostId, DiskSpace)> {
        let disk_of = |host: HostId| match host == self.options.me {
            true => self.disks.own,
            false => self.disks.others.get(&host).copied(),
        };
        let mut alive = hosts
            .iter()
            .copied()
            .filter(|host| self.detector.is_alive(*host));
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
    fn shortage_is_logged_once_and_ends_slightly_above_the_reserve() {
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
        assert_eq!(
            measure(900, false).unwrap(),
            "the disk has enough space again"
        );
    }
}
