//! The map: the replicated state of a blob store.
//!
//! The leader turns a command into a list of [`Update`]s (`decide`), and every replica applies that list. A snapshot
//! is also a list of updates, which builds the state from an empty map.

mod decide;
mod query;
#[cfg(test)]
mod tests;

pub use decide::check_name;

use super::census::Patterns;
use super::{Census, Entry, Fragment, Layout, Stripe, StripeKey, Tag};
use cmsl_base::identity::HostId;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::{wire_enum, wire_struct};
use imbl::OrdMap;

/// The state of a store. It is cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Map {
    layout: Layout,
    counters: Counters,
    blobs: OrdMap<u64, Blob>,
    /// The stripes that were written. All their bytes past the end of the blob are zeros.
    stripes: OrdMap<StripeKey, Entry>,
    epochs: OrdMap<u64, Epoch>,
    draining: Vec<HostId>,
    // The remaining fields are derived from those above.
    names: OrdMap<String, u64>,
    name_bytes: usize,
    /// Pairs of an epoch and one of its drafts.
    drafts: imbl::OrdSet<(u64, u64)>,
    pins: usize,
    bytes: u128,
    patterns: Patterns,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The number of the blob that was created last.
    last_blob: u64,
    sweeps: u64,
    rebuilt: u64,
    /// The time, in nanoseconds, after which the current rebuild counts as over.
    rebuilding_until: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blob {
    owner: Owner,
    size: u64,
    /// `None` if the blob has not been written under a cluster version with tags.
    tag: Option<Tag>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Owner {
    Name(String),
    /// The blob is a draft of this epoch.
    Epoch(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Epoch {
    /// The time, in nanoseconds, after which it may be closed.
    until: i64,
    is_pin: bool,
}

/// One change to the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Update {
    Counters(Counters),
    /// Creates, changes or removes a blob, and drops the stripes past its end.
    Blob(u64, Option<Blob>),
    Stripe(StripeKey, Entry),
    Epoch(u64, Option<Epoch>),
    Drain(HostId),
}

impl Map {
    #[must_use]
    pub fn new(layout: Layout) -> Self {
        Self {
            layout,
            counters: Counters::default(),
            blobs: OrdMap::new(),
            stripes: OrdMap::new(),
            epochs: OrdMap::new(),
            draining: Vec::new(),
            names: OrdMap::new(),
            name_bytes: 0,
            drafts: imbl::OrdSet::new(),
            pins: 0,
            bytes: 0,
            patterns: Patterns::default(),
        }
    }

    pub fn apply(&mut self, update: Update) {
        match update {
            Update::Counters(counters) => self.counters = counters,
            Update::Blob(number, blob) => self.set_blob(number, blob),
            Update::Stripe(key, entry) => {
                self.patterns.add(&entry);
                if let Some(old) = self.stripes.insert(key, entry) {
                    self.patterns.remove(&old);
                }
            }
            Update::Epoch(number, epoch) => {
                let old = match epoch {
                    Some(epoch) => self.epochs.insert(number, epoch),
                    None => self.epochs.remove(&number),
                };
                let pins = |epoch: Option<Epoch>| usize::from(epoch.is_some_and(|it| it.is_pin));
                self.pins = self.pins + pins(epoch) - pins(old);
            }
            Update::Drain(host) => self.draining.push(host),
        }
    }

    fn set_blob(&mut self, number: u64, blob: Option<Blob>) {
        let size = blob.as_ref().map_or(0, |blob| blob.size);
        if let Some(old) = self.blobs.remove(&number) {
            self.bytes -= u128::from(old.size);
            match old.owner {
                Owner::Name(name) => {
                    self.name_bytes -= name.len();
                    self.names.remove(&name);
                }
                Owner::Epoch(epoch) => drop(self.drafts.remove(&(epoch, number))),
            }
        }
        let key = |stripe| StripeKey {
            blob: number,
            stripe,
        };
        let past_end = key(self.layout.stripes(&(0..size)).end)..=key(u64::MAX);
        for (key, entry) in self.stripes.clone().range(past_end) {
            self.patterns.remove(entry);
            self.stripes.remove(key);
        }
        let Some(blob) = blob else { return };
        self.bytes += u128::from(size);
        match &blob.owner {
            Owner::Name(name) => {
                self.name_bytes += name.len();
                self.names.insert(name.clone(), number);
            }
            Owner::Epoch(epoch) => drop(self.drafts.insert((*epoch, number))),
        }
        self.blobs.insert(number, blob);
    }

    #[must_use]
    pub fn layout(&self) -> Layout {
        self.layout
    }

    #[must_use]
    pub fn census(&self) -> Census {
        Census {
            layout: self.layout,
            blobs: self.names.len() as u64,
            bytes: u64::try_from(self.bytes).unwrap_or(u64::MAX),
            rebuilt: self.counters.rebuilt,
            sweeps: self.counters.sweeps,
            draining: self.draining.clone(),
            patterns: self.patterns.clone(),
        }
    }

    /// Returns the written stripes from a key on, in order.
    pub fn stripes_from(&self, key: StripeKey) -> impl Iterator<Item = Stripe> {
        self.stripes.range(key..).map(|(key, _)| self.stripe(*key))
    }

    fn stripe(&self, key: StripeKey) -> Stripe {
        let (entry, blob) = (self.stripes.get(&key), self.blobs.get(&key.blob));
        let size = entry.and(blob).map_or(0, |blob| blob.size);
        Stripe {
            key,
            entry: entry.cloned().unwrap_or_else(|| Entry::empty(&self.layout)),
            length: self.layout.within(key.stripe, size),
        }
    }

    /// Returns the map of a store that is restored on one host. That host has all data fragments, with the stamps as
    /// their ids, and the check fragments are lost. There are no epochs or drafts.
    #[must_use]
    pub fn restored(&self, host: HostId) -> Self {
        let mut map = Self::new(self.layout);
        map.counters.last_blob = self.counters.last_blob;
        for number in self.names.values() {
            map.set_blob(*number, self.blobs.get(number).cloned());
        }
        for Stripe {
            key, entry: old, ..
        } in self.named_stripes()
        {
            let fragment = |(index, fragment): (usize, &Fragment)| match fragment {
                Fragment::Zero => Fragment::Zero,
                _ if index < self.layout.data => Fragment::At(host, old.stamp),
                _ => Fragment::Lost,
            };
            let fragments = old.fragments.iter().enumerate().map(fragment).collect();
            map.apply(Update::Stripe(key, Entry { fragments, ..old }));
        }
        map
    }

    /// Returns the written stripes of all blobs but the drafts, in order.
    pub fn named_stripes(&self) -> impl Iterator<Item = Stripe> {
        let is_named = |blob: &Blob| matches!(blob.owner, Owner::Name(_));
        let stripes = self.stripes_from(StripeKey::default());
        stripes.filter(move |it| self.blobs.get(&it.key.blob).is_some_and(is_named))
    }

    #[must_use]
    pub fn is_open(&self, epoch: u64) -> bool {
        self.epochs.contains_key(&epoch)
    }
}

impl Wire for Map {
    const BYTES_MIN: usize = Layout::BYTES_MIN + 1;
    fn write(&self, to: &mut Writer) {
        to.value(&self.layout);
        let (blobs, stripes, epochs) = (self.blobs.iter(), self.stripes.iter(), self.epochs.iter());
        to.length(1 + blobs.len() + stripes.len() + epochs.len() + self.draining.len());
        let updates = [Update::Counters(self.counters)]
            .into_iter()
            .chain(blobs.map(|(number, blob)| Update::Blob(*number, Some(blob.clone()))))
            .chain(stripes.map(|(key, entry)| Update::Stripe(*key, entry.clone())))
            .chain(epochs.map(|(number, epoch)| Update::Epoch(*number, Some(*epoch))))
            .chain(self.draining.iter().copied().map(Update::Drain));
        updates.for_each(|update| to.value(&update));
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut map = Self::new(from.value()?);
        for _ in 0..from.count(1)? {
            map.apply(from.value()?);
        }
        Ok(map)
    }
}

wire_enum!(Update, 1, "update of a blob store" {
    0 => Counters(counters),
    1 => Blob(number, blob),
    2 => Stripe(key, entry),
    3 => Epoch(number, epoch),
    4 => Drain(host),
});

/// The first byte gives the kind of the owner, and tells whether a tag follows.
impl Wire for Blob {
    const BYTES_MIN: usize = 2;
    fn write(&self, to: &mut Writer) {
        let has_tag = 2 * u8::from(self.tag.is_some());
        match &self.owner {
            Owner::Name(name) => {
                to.u8(has_tag);
                to.value(name);
            }
            Owner::Epoch(epoch) => to.value(&(has_tag + 1, *epoch)),
        }
        to.value(&self.size);
        self.tag.iter().for_each(|tag| to.value(tag));
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let kind = from.u8()?;
        Ok(Self {
            owner: match kind {
                0 | 2 => Owner::Name(from.value()?),
                1 | 3 => Owner::Epoch(from.value()?),
                _ => return Err(WireError::BadTag("owner of a blob")),
            },
            size: from.value()?,
            tag: (kind >= 2).then(|| from.value()).transpose()?,
        })
    }
}

wire_struct!(Counters, 4, { last_blob, sweeps, rebuilt, rebuilding_until });
wire_struct!(Epoch, 2, { until, is_pin });
