//! The memory reserve of a host, and what it knows about the memory of its peers.
//!
//! The driver reports how much memory is free. The *reserve* is the part of it that must stay free: a
//! fixed *margin*, and room for the copies that snapshots, backups and restarts make of the states.
//! The reserve therefore falls when a state shrinks, even if the allocator keeps the freed memory.
//!
//! Every replica must apply every committed command, so a server is affected as soon as one of its
//! reachable hosts is short. The totals are updated incrementally, and nothing here visits replicas.

mod room;
#[cfg(test)]
mod tests;

pub(crate) use room::Room;

use super::directory::Catalogue;
use crate::effect::Effect;
use crate::host::failure_detector::FailureDetector;
use crate::monitoring::log::Level;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::message::{Capacity, Sender, ToPeer};
use cmsl_net::status::{MEMORY_VERSION, MemoryPressure, MemorySource, MemorySpace, size_text};
use std::collections::BTreeSet;

/// The limit of a host that knows none. Such a host still reports the sizes of its replicas.
pub(crate) const UNLIMITED: u64 = 1 << 60;
/// A report lists up to this many replicas, of at least this size.
const LISTED_MAX: usize = 1024;
const LISTED_BYTES_MIN: u64 = 64 << 10;
/// Approximate memory of a replica with an empty state. As much again is reserved for it.
const REPLICA_BYTES: u64 = 16 << 10;
/// The memory that a call may hold however little is free.
const CALL_BYTES_MIN: u64 = 8 << 20;
/// Resident memory per byte of state that snapshots, past commands and their freed remains explain.
const ENCODED_COPIES: u64 = 4;
/// The most by which a state is assumed to expand when it is decoded. More memory than that probably
/// has another use.
const EXPANSION_MAX: u64 = 8;

/// One measurement of the limit that leaves a host the least room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryReading {
    pub(crate) source: MemorySource,
    pub(crate) limit_bytes: u64,
    /// `None` if the host shares its process, and must estimate its use from its states.
    pub(crate) used_bytes: Option<u64>,
    pub(crate) free_bytes: u64,
    /// 0 if the host shares its process.
    pub(crate) resident_bytes: u64,
    /// 0 if the operator has turned refusals off.
    pub(crate) margin_bytes: u64,
    /// Whether a state was being encoded, which is one of the purposes of the reserve.
    pub(crate) is_encoding: bool,
}

/// The sizes of one replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// The encoded size of the state.
    pub state_bytes: u64,
    /// The snapshot and the past commands that the protocol holds.
    pub held_bytes: u64,
}

impl Usage {
    /// Returns the amount by which `held_bytes` can rise without any growth of the state: the snapshot
    /// and the commands can each become as large as the state.
    fn upcoming_bytes(self) -> u64 {
        (2 * self.state_bytes).saturating_sub(self.held_bytes) + REPLICA_BYTES
    }

    fn estimated_bytes(self) -> u64 {
        2 * self.state_bytes + self.held_bytes + REPLICA_BYTES
    }
}

/// The reaction of a host to a shortage, besides a warning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Response {
    #[default]
    None,
    /// Other hosts may run a release that cannot read the reports.
    Refuse,
    RefuseAndReport(Sender),
}

/// The latest report of a host.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub name: String,
    pub space: MemorySpace,
    pub capacity: Capacity,
}

impl Report {
    /// Completes a refusal that ends in "because host". The text is constant, so that repeated
    /// refusals of a timer are logged once.
    pub fn reason(&self) -> String {
        let (name, limit) = (&self.name, size_text(self.space.limit_bytes));
        format!("{name} is short of memory (its limit is {limit}), so the server must not grow")
    }

    /// Returns the number of empty replicas for which the host has room.
    pub fn room_for_replicas(&self) -> u64 {
        let space = self.space;
        match (
            space.pressure,
            space.free_bytes.checked_sub(space.reserve_bytes),
        ) {
            (MemoryPressure::Short | MemoryPressure::Critical, _) => 0,
            (_, Some(room)) => room / (3 * REPLICA_BYTES),
            // The host is below its reserve, and only warns.
            (_, None) => u64::MAX,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Memory {
    /// This host and its latest measurement.
    reading: Option<(HostId, MemoryReading)>,
    response: Response,
    /// The free memory when no state was last being encoded.
    calm_free_bytes: u64,
    /// Growth of the states since the measurement.
    grown_bytes: u64,
    usages: SortedMap<ServerId, Usage>,
    by_size: BTreeSet<(u64, ServerId)>,
    /// The sums over `usages`.
    upcoming_bytes: u64,
    estimated_bytes: u64,
    state_bytes: u64,
    /// The highest values so far. Unlike the current ones, their ratio is not distorted by memory that
    /// the allocator keeps after a state has shrunk.
    state_bytes_peak: u64,
    resident_bytes_peak: u64,
    /// The pressure of this host, regardless of whether it refuses anything.
    pressure: MemoryPressure,
    reports: SortedMap<HostId, Report>,
}

impl Memory {
    /// Returns this host's memory, or `None` if it knows no limit.
    pub fn own(&self) -> Option<MemorySpace> {
        Some(self.reports.get(&self.reading?.0)?.space).filter(|it| it.limit_bytes < UNLIMITED)
    }

    pub fn is_low(&self) -> bool {
        self.pressure >= MemoryPressure::Low
    }

    pub fn is_short(&self) -> bool {
        self.pressure >= MemoryPressure::Short
    }

    pub fn reports(&self) -> &SortedMap<HostId, Report> {
        &self.reports
    }

    /// Returns the report of the reachable host that is shortest of memory, if any of `hosts` is short.
    pub fn short_among(&self, hosts: &[HostId], detector: &FailureDetector) -> Option<&Report> {
        let short = self.reports.iter().filter(|(host, report)| {
            report.space.pressure >= MemoryPressure::Short
                && hosts.contains(host)
                && detector.is_alive(**host)
        });
        short.map(|it| it.1).max_by_key(|it| it.space.pressure)
    }

    /// Returns the most that one call may hold without endangering the host.
    pub fn call_bytes_max(&self) -> u64 {
        let own = self.own().filter(|_| self.refuses());
        own.map_or(u64::MAX, |own| (own.free_bytes / 3).max(CALL_BYTES_MIN))
    }

    pub fn heard(&mut self, host: HostId, report: Report) {
        self.reports.insert(host, report);
    }

    pub fn forget_host(&mut self, host: HostId) {
        self.reports.remove(&host);
    }

    pub fn measured(
        &mut self,
        me: HostId,
        name: String,
        reading: MemoryReading,
        response: Response,
        effects: &mut Vec<Effect>,
    ) {
        (self.reading, self.response, self.grown_bytes) = (Some((me, reading)), response, 0);
        if !reading.is_encoding {
            self.calm_free_bytes = reading.free_bytes;
        }
        self.resident_bytes_peak = self.resident_bytes_peak.max(reading.resident_bytes);
        self.reports.insert(
            me,
            Report {
                name,
                ..Report::default()
            },
        );
        self.assess(effects);
        self.report(effects);
    }

    /// Records the sizes of a replica. Growth counts at once, without waiting for a measurement.
    pub fn record(&mut self, server: ServerId, usage: Usage, effects: &mut Vec<Effect>) {
        let (before, pressure) = (self.forget(server), self.pressure);
        self.grown_bytes += usage.state_bytes.saturating_sub(before.state_bytes);
        self.usages.insert(server, usage);
        self.by_size.insert((usage.state_bytes, server));
        self.upcoming_bytes += usage.upcoming_bytes();
        self.estimated_bytes += usage.estimated_bytes();
        self.state_bytes += usage.state_bytes;
        self.state_bytes_peak = self.state_bytes_peak.max(self.state_bytes);
        self.assess(effects);
        if self.pressure != pressure {
            self.report(effects);
        }
    }

    /// Removes a replica from the totals, and returns its sizes.
    pub fn forget(&mut self, server: ServerId) -> Usage {
        let Some(usage) = self.usages.remove(&server) else {
            return Usage::default();
        };
        self.by_size.remove(&(usage.state_bytes, server));
        self.upcoming_bytes -= usage.upcoming_bytes();
        self.estimated_bytes -= usage.estimated_bytes();
        self.state_bytes -= usage.state_bytes;
        usage
    }

    fn refuses(&self) -> bool {
        self.response != Response::None && self.reading.is_some_and(|it| it.1.margin_bytes > 0)
    }

    /// Returns the estimated ratio of a decoded state to its snapshot.
    fn expansion(&self) -> u64 {
        let ratio = self.resident_bytes_peak / self.state_bytes_peak.max(1);
        ratio.saturating_sub(ENCODED_COPIES).clamp(1, EXPANSION_MAX)
    }

    /// Completes this host's report, and sends it.
    fn report(&mut self, effects: &mut Vec<Effect>) {
        let (refuses, copies) = (self.refuses(), 2 + self.expansion());
        let Some((me, reading)) = self.reading else {
            return;
        };
        let own = self.reports.entry(me).or_default();
        let largest = self
            .by_size
            .range((LISTED_BYTES_MIN, ServerId(0))..)
            .rev()
            .take(LISTED_MAX);
        // Half of the margin counts as room, so that a full host can be replaced by one of the same size.
        let room = (own.space.free_bytes + reading.margin_bytes / 2)
            .saturating_sub(own.space.reserve_bytes);
        own.capacity = Capacity {
            room_bytes: if refuses { room } else { UNLIMITED },
            needs: largest
                .map(|(bytes, server)| (*server, bytes * copies))
                .collect(),
        };
        if let Response::RefuseAndReport(sender) = self.response {
            let message = ToPeer::Memory(own.space, own.capacity.clone());
            effects.push(Effect::Heartbeat(message.sent_by(sender)));
        }
    }

    /// Returns the room that these hosts have for replicas that move.
    pub fn room(&self, hosts: impl Iterator<Item = HostId>, catalogue: &Catalogue) -> Room {
        // A host reports within a second of joining, or of the change of the cluster version.
        let is_due = self.response != Response::None && catalogue.version.active >= MEMORY_VERSION;
        let unreported = if is_due { 0 } else { UNLIMITED };
        let capacity = |host| (host, self.reports.get(&host).map(|it| &it.capacity));
        Room::new(&Vec::from_iter(hosts.map(capacity)), unreported, catalogue)
    }

    /// Updates this host's own report, and logs a change of its pressure.
    fn assess(&mut self, effects: &mut Vec<Effect>) {
        let Some((me, reading)) = self.reading else {
            return;
        };
        let mut space = self.space(reading);
        let before = self.pressure;
        self.pressure = pressure(space, reading.margin_bytes, before);
        space.pressure = match self.refuses() {
            true => self.pressure,
            false => self.pressure.min(MemoryPressure::Low),
        };
        self.reports.entry(me).and_modify(|it| it.space = space);
        if self.pressure != before && self.pressure.min(before) < MemoryPressure::Short {
            effects.push(self.log_line(space, before));
        }
    }

    fn space(&self, reading: MemoryReading) -> MemorySpace {
        let unmeasured = match reading.used_bytes {
            // A change is in the state and in the past commands.
            Some(_) => 2 * self.grown_bytes,
            None => self.estimated_bytes,
        };
        // A replica that installs a snapshot holds it and its decoded state beside the old ones.
        let largest = self.by_size.last().map_or(0, |it| it.0);
        let copies = largest * (1 + self.expansion());
        // An rlimit also counts the unused parts of the stacks and buffers that encode large states. It
        // never counts freed heap memory as returned, so this part must vanish with the states too.
        let buffers = match reading.source {
            MemorySource::Rlimit => reading.margin_bytes,
            _ => 0,
        };
        let in_use =
            (self.calm_free_bytes.saturating_sub(reading.free_bytes)).min(largest + buffers);
        let mut space = MemorySpace::default();
        space.source = reading.source;
        space.limit_bytes = reading.limit_bytes;
        space.used_bytes = reading.used_bytes.unwrap_or(0) + unmeasured;
        space.free_bytes = reading.free_bytes.saturating_sub(unmeasured);
        space.reserve_bytes =
            reading.margin_bytes + self.upcoming_bytes + copies + buffers.min(self.estimated_bytes)
                - in_use;
        space
    }

    fn log_line(&self, space: MemorySpace, before: MemoryPressure) -> Effect {
        let (level, what) = match self.pressure {
            MemoryPressure::Normal => (Level::Info, "there is enough memory again"),
            MemoryPressure::Low if before > self.pressure => {
                (Level::Info, "free memory is above the reserve again")
            }
            MemoryPressure::Low => (Level::Warning, "memory is getting low"),
            _ if self.refuses() => (
                Level::Warning,
                "memory is nearly full, so the servers on this host refuse to grow",
            ),
            _ => (
                Level::Warning,
                "memory is nearly full, and this host will be killed if its servers keep growing",
            ),
        };
        let largest = self
            .by_size
            .last()
            .filter(|it| self.pressure > before && it.0 >= LISTED_BYTES_MIN);
        let advice = largest.map_or_else(String::new, |(bytes, server)| {
            let size = size_text(*bytes);
            format!(
                ". The largest state is that of {server}, with {size}. Remove data, or add memory"
            )
        });
        Effect::Log(level, format!("{what}: {space}{advice}"))
    }
}

/// Classifies the figures of a host. A level ends only some way above the point at which it began.
fn pressure(space: MemorySpace, margin_bytes: u64, before: MemoryPressure) -> MemoryPressure {
    let (reserve, obtainable) = (space.reserve_bytes, space.used_bytes + space.free_bytes);
    let hysteresis = (obtainable / 32).max(margin_bytes / 8);
    let levels = [
        (
            MemoryPressure::Critical,
            reserve.saturating_sub(margin_bytes / 2),
            margin_bytes / 8,
        ),
        (MemoryPressure::Short, reserve, hysteresis),
        (
            MemoryPressure::Low,
            reserve + obtainable / 5,
            2 * hysteresis,
        ),
    ];
    let reached = levels.into_iter().find(|(level, threshold, hysteresis)| {
        space.free_bytes < threshold + if before >= *level { *hysteresis } else { 0 }
    });
    reached.map_or(MemoryPressure::Normal, |it| it.0)
}
