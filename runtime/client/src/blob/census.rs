//! A summary of the map that shows the redundancy of a store without a scan of its entries.
//!
//! Stripes are counted by *pattern*: the hosts of their intact fragments, and the number of missing ones. Placement is
//! regular, so even a large store has few patterns.

use super::{Entry, Layout};
use cmsl_base::identity::HostId;
use cmsl_base::sorted::Sort;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::wire_struct;
use imbl::OrdMap;
use std::collections::BTreeSet;

/// The summary of a map. It is cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Census {
    pub layout: Layout,
    pub blobs: u64,
    /// The sum of the sizes of all blobs.
    pub bytes: u64,
    /// Number of fragments that the current rebuild has stored.
    pub rebuilt: u64,
    /// Number of changes that may have left fragments to delete.
    pub sweeps: u64,
    /// The hosts that must not receive fragments.
    pub draining: Vec<HostId>,
    pub(super) patterns: Patterns,
}

/// The number of stripes with each pattern.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Patterns(OrdMap<Pattern, u64>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Pattern {
    /// Sorted. After a restore, a host can occur several times.
    holders: Vec<HostId>,
    /// The hosts of the damaged fragments, sorted.
    damaged: Vec<HostId>,
    /// Number of lost or damaged fragments.
    missing: usize,
}

/// The hosts of the cluster as one host sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostStates {
    pub reachable: BTreeSet<HostId>,
    /// The hosts that are being removed.
    pub leaving: BTreeSet<HostId>,
    /// The hosts that were removed or replaced, or have been unreachable for longer than `--replace-after`.
    pub lost: BTreeSet<HostId>,
}

/// The redundancy of a store's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// Number of further hosts whose loss every stripe survives.
    pub survives: usize,
    /// Number of stripes with too few fragments on reachable hosts.
    pub unreadable: u64,
    /// Number of fragments that have to be rebuilt or moved.
    pub pending: u64,
    /// The reachable hosts that have fragments.
    pub holders: BTreeSet<HostId>,
}

impl HostStates {
    /// Returns the hosts that can receive fragments.
    #[must_use]
    pub fn usable(&self) -> BTreeSet<HostId> {
        &self.reachable - &self.leaving
    }

    /// Whether a host's fragments must be rebuilt elsewhere.
    fn gives_up(&self, host: HostId) -> bool {
        self.lost.contains(&host) || self.leaving.contains(&host)
    }

    /// Returns the indexes of a stripe's fragments that can be rebuilt or moved now, the most urgent first.
    #[must_use]
    pub fn repairs(&self, entry: &Entry) -> Vec<usize> {
        let (mut missing, mut misplaced, mut holders) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (index, fragment) in entry.fragments.iter().enumerate() {
            match fragment.holder() {
                Some(host) if self.gives_up(host) && !self.reachable.contains(&host) => {
                    missing.push(index)
                }
                Some(host) if !holders.insert(host) || self.gives_up(host) => misplaced.push(index),
                None if fragment.is_missing() => missing.push(index),
                Some(_) | None => {}
            }
        }
        let free = self.usable().difference(&holders).count();
        missing.into_iter().chain(misplaced).take(free).collect()
    }
}

impl Patterns {
    pub(super) fn add(&mut self, entry: &Entry) {
        *self.0.entry(Pattern::of(entry)).or_default() += 1;
    }

    pub(super) fn remove(&mut self, entry: &Entry) {
        let pattern = Pattern::of(entry);
        let count = self.0.get_mut(&pattern).expect("the entry was added");
        *count -= 1;
        if *count == 0 {
            self.0.remove(&pattern);
        }
    }
}

impl Pattern {
    fn of(entry: &Entry) -> Self {
        let mut holders = Vec::from_iter(entry.holders());
        holders.order();
        let missing = entry.fragments.iter().filter(|it| it.is_missing()).count();
        let damaged = entry.fragments.iter().filter(|it| it.is_missing());
        let mut damaged = Vec::from_iter(damaged.filter_map(|it| Some(it.location()?.0)));
        damaged.order();
        Self {
            holders,
            damaged,
            missing,
        }
    }

    /// Returns the number of further hosts that may fail, or `None` if the stripe is unreadable.
    fn survives(&self, layout: &Layout, hosts: &HostStates) -> Option<usize> {
        let (up, down): (Vec<&[HostId]>, Vec<_>) = (self.holders.chunk_by(|a, b| a == b))
            .partition(|same| same.iter().all(|host| hosts.reachable.contains(host)));
        let mut spare = layout
            .check
            .checked_sub(self.missing + down.concat().len())?;
        let mut shares = Vec::from_iter(up.iter().map(|same| same.len()));
        shares.order();
        let mut losses = 0;
        while let Some(left) = spare.checked_sub(shares.pop().unwrap_or(1)) {
            (spare, losses) = (left, losses + 1);
        }
        Some(losses)
    }

    /// Whether enough fragments are on reachable hosts, counting the damaged ones, which may be readable after all.
    fn may_be_readable(&self, layout: &Layout, hosts: &HostStates) -> bool {
        let stored = self.holders.iter().chain(&self.damaged);
        let down = stored
            .filter(|host| !hosts.reachable.contains(host))
            .count();
        self.missing + down <= layout.check + self.damaged.len()
    }

    /// Whether `host` could receive a fragment that has to be rebuilt or moved.
    fn needs(&self, host: HostId, hosts: &HostStates) -> bool {
        self.pending(hosts) > 0 && !self.holders.contains(&host)
    }

    /// Returns the number of fragments that have to be rebuilt or moved.
    fn pending(&self, hosts: &HostStates) -> usize {
        let staying = BTreeSet::from_iter(self.holders.iter().filter(|it| !hosts.gives_up(**it)));
        self.missing + self.holders.len() - staying.len()
    }
}

impl Census {
    #[must_use]
    pub fn health(&self, hosts: &HostStates) -> Health {
        let mut health = Health {
            survives: self.layout.check,
            unreadable: 0,
            pending: 0,
            holders: &self.holders() & &hosts.reachable,
        };
        for (pattern, stripes) in &self.patterns.0 {
            let survives = pattern.survives(&self.layout, hosts);
            health.survives = health.survives.min(survives.unwrap_or(0));
            health.unreadable += survives.map_or(*stripes, |_| 0);
            health.pending += pattern.pending(hosts) as u64 * stripes;
        }
        health
    }

    /// Whether a repair is worth trying.
    #[must_use]
    pub fn may_repair(&self, hosts: &HostStates) -> bool {
        let targets = hosts.usable();
        self.patterns.0.keys().any(|it| {
            it.may_be_readable(&self.layout, hosts)
                && targets.iter().any(|host| it.needs(*host, hosts))
        })
    }

    /// Whether a readable stripe has a fragment that could be rebuilt on or moved to `host`.
    #[must_use]
    pub fn has_repair_for(&self, host: HostId, hosts: &HostStates) -> bool {
        let is_due =
            |it: &Pattern| it.needs(host, hosts) && it.survives(&self.layout, hosts).is_some();
        hosts.usable().contains(&host) && self.patterns.0.keys().any(is_due)
    }

    /// Returns the hosts that have intact fragments.
    #[must_use]
    pub fn holders(&self) -> BTreeSet<HostId> {
        let patterns = self.patterns.0.keys();
        patterns.flat_map(|it| &it.holders).copied().collect()
    }

    /// Whether a host has no fragment that is needed, and will never receive one.
    #[must_use]
    pub fn is_drained(&self, host: HostId) -> bool {
        let is_needed = |it: &Pattern| {
            it.holders.contains(&host)
                || (it.damaged.contains(&host) && it.missing > self.layout.check)
        };
        self.draining.contains(&host) && !self.patterns.0.keys().any(is_needed)
    }
}

wire_struct!(Census, 7, { layout, blobs, bytes, rebuilt, sweeps, draining, patterns });
wire_struct!(Pattern, 3, { holders, damaged, missing });

impl Wire for Patterns {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.value(&Vec::from_iter(self.0.clone()));
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self(from.value::<Vec<(Pattern, u64)>>()?.into()))
    }
}
