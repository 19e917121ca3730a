//! Places the new fragments of a write on hosts, in rounds of requests, and derives the entries to commit.
//!
//! Fragment i of stripe s of blob b belongs at position (b + s + i) mod H in the list of all H hosts. If that host is
//! unavailable or has another fragment of the stripe, the fragment goes to the next free host.

use super::{Answer, Change, Entry, Fragment, Id, Layout, Name, Request, Stripe};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Part;
use std::collections::BTreeSet;

/// The new fragments of one stripe.
#[derive(Debug)]
pub struct StripeWrite {
    old: Stripe,
    kind: Kind,
    pieces: Vec<Piece>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Every piece must be stored.
    Delta,
    /// A piece that cannot be stored becomes `Lost`.
    Rewrite,
    /// A piece that cannot be stored leaves its position unchanged.
    Repair,
}

/// A fragment to be stored.
#[derive(Debug)]
struct Piece {
    index: usize,
    /// The fragment to which the bytes are added.
    base: Option<(HostId, Id)>,
    offset: usize,
    bytes: Part,
    /// The host to which it was sent.
    host: Option<HostId>,
    is_durable: bool,
}

/// One attempt to store the new fragments of several stripes.
#[derive(Debug)]
pub struct Staging {
    store: ServerId,
    id: Id,
    writes: Vec<StripeWrite>,
    /// The hosts that have not stored a fragment that they were sent.
    failed: BTreeSet<HostId>,
}

impl StripeWrite {
    pub(super) fn delta(old: Stripe, deltas: Vec<(usize, usize, Part)>) -> Self {
        let mut write = Self::new(old, Kind::Delta, deltas.into_iter());
        let entry = &write.old.entry;
        // The check fragments carry the change to a lost fragment.
        (write.pieces).retain(|piece| entry.fragment(piece.index) != Fragment::Lost);
        for piece in &mut write.pieces {
            piece.base = entry.fragment(piece.index).location();
        }
        write
    }

    pub(super) fn rewrite(old: Stripe, fragments: SortedMap<usize, Part>) -> Self {
        let pieces = fragments
            .into_iter()
            .map(|(index, bytes)| (index, 0, bytes));
        Self::new(old, Kind::Rewrite, pieces)
    }

    /// Stores some fragments of a stripe again, with the same content. If there are too few hosts, the first ones
    /// take precedence.
    #[must_use]
    pub fn repair(old: Stripe, fragments: Vec<(usize, Part)>) -> Self {
        let pieces = fragments
            .into_iter()
            .map(|(index, bytes)| (index, 0, bytes));
        Self::new(old, Kind::Repair, pieces)
    }

    fn new(old: Stripe, kind: Kind, pieces: impl Iterator<Item = (usize, usize, Part)>) -> Self {
        let piece = |(index, offset, bytes)| Piece {
            index,
            base: None,
            offset,
            bytes,
            host: None,
            is_durable: false,
        };
        let pieces = pieces.map(piece).collect();
        Self { old, kind, pieces }
    }

    /// Assigns hosts to the pieces that have none.
    fn place(&mut self, hosts: &[HostId], mut free: BTreeSet<HostId>) {
        for piece in &mut self.pieces {
            let base = piece.base.map(|(host, _)| host);
            piece.host = piece.host.or(base.filter(|host| free.contains(host)));
        }
        let kept = self
            .old
            .entry
            .holders()
            .filter(|_| self.kind != Kind::Rewrite);
        for host in kept.chain(self.pieces.iter().filter_map(|piece| piece.host)) {
            free.remove(&host);
        }
        let first = self.old.key.blob.wrapping_add(self.old.key.stripe) % hosts.len().max(1) as u64;
        let first = usize::try_from(first).unwrap_or(0);
        // The first pass keeps a displaced fragment from taking the regular host of another one.
        for candidates in [1, hosts.len()] {
            let open = self.pieces.iter_mut();
            for piece in open.filter(|piece| piece.host.is_none() && piece.base.is_none()) {
                let next = hosts.iter().cycle().skip(first + piece.index);
                piece.host = next
                    .take(candidates)
                    .copied()
                    .find(|host| free.remove(host));
            }
        }
    }

    /// Returns the new entry, or `None` if too few pieces were stored.
    fn entry(&self, layout: &Layout, id: Id) -> Option<Entry> {
        let mut entry = match self.kind {
            Kind::Rewrite => Entry::empty(layout),
            Kind::Delta | Kind::Repair => self.old.entry.clone(),
        };
        entry.stamp = id;
        for piece in &self.pieces {
            let fragment = entry.fragments.get_mut(piece.index)?;
            *fragment = match (piece.host.filter(|_| piece.is_durable), self.kind) {
                (Some(host), _) => Fragment::At(host, id),
                (None, Kind::Delta) => return None,
                (None, Kind::Rewrite) => Fragment::Lost,
                (None, Kind::Repair) => *fragment,
            };
        }
        let lost = entry.fragments.iter().filter(|it| **it == Fragment::Lost);
        let is_enough = match self.kind {
            Kind::Delta | Kind::Rewrite => lost.count() <= layout.check,
            Kind::Repair => self.pieces.iter().any(|piece| piece.is_durable),
        };
        is_enough.then_some(entry)
    }

    fn name(&self, store: ServerId, index: usize, id: Id) -> Name {
        let key = self.old.key;
        Name {
            store,
            key,
            index,
            id,
        }
    }
}

impl Staging {
    #[must_use]
    pub fn new(store: ServerId, id: Id, writes: Vec<StripeWrite>) -> Self {
        let failed = BTreeSet::new();
        Self {
            store,
            id,
            writes,
            failed,
        }
    }

    /// Returns the requests of the next round, or none if no more fragments can be stored. `hosts` lists all hosts.
    pub fn requests(
        &mut self,
        hosts: &[HostId],
        usable: &BTreeSet<HostId>,
    ) -> Vec<(HostId, Request)> {
        let mut requests = Vec::new();
        for write in &mut self.writes {
            write.place(hosts, usable - &self.failed);
            for piece in write.pieces.iter().filter(|piece| !piece.is_durable) {
                let put = Request::Put {
                    name: write.name(self.store, piece.index, self.id),
                    base: piece.base.map(|(_, id)| id),
                    offset: piece.offset,
                    delta: piece.bytes.clone(),
                };
                requests.extend(piece.host.map(|host| (host, put)));
            }
        }
        requests
    }

    /// Takes one answer for each request of the last round.
    pub fn accept(&mut self, answers: Vec<Answer>) {
        let pieces = self.writes.iter_mut().flat_map(|write| &mut write.pieces);
        let sent = pieces.filter(|piece| piece.host.is_some() && !piece.is_durable);
        for (piece, answer) in sent.zip(answers) {
            piece.is_durable = answer == Answer::Durable;
            if !piece.is_durable {
                self.failed.extend(piece.host.take());
            }
        }
    }

    /// Returns the changes to commit.
    ///
    /// # Errors
    /// Returns the numbers of the stripes of which too few fragments were stored.
    pub fn finish(&self, layout: &Layout) -> Result<Vec<Change>, Vec<u64>> {
        let (mut changes, mut incomplete) = (Vec::new(), Vec::new());
        for write in &self.writes {
            let (stripe, expected) = (write.old.key.stripe, write.old.entry.stamp);
            let is_empty = write.pieces.is_empty() && write.old.length == 0;
            match write.entry(layout, self.id) {
                Some(entry) => changes.push(Change {
                    stripe,
                    expected,
                    entry: (!is_empty).then_some(entry),
                }),
                None => incomplete.push(stripe),
            }
        }
        incomplete.is_empty().then_some(changes).ok_or(incomplete)
    }

    /// Returns the fragments that have been stored.
    #[must_use]
    pub fn stored(&self) -> Vec<(HostId, Name)> {
        let mut stored = Vec::new();
        for write in &self.writes {
            for piece in write.pieces.iter().filter(|piece| piece.is_durable) {
                let name = write.name(self.store, piece.index, self.id);
                stored.extend(piece.host.map(|host| (host, name)));
            }
        }
        stored
    }

    /// Returns the fragments that a commit replaces.
    #[must_use]
    pub fn replaced(&self) -> Vec<(HostId, Name)> {
        let of = |write: &StripeWrite| {
            let is_replaced = |(_, name): &(HostId, Name)| {
                let mut stored = write.pieces.iter().filter(|piece| piece.is_durable);
                write.kind == Kind::Rewrite || stored.any(|piece| piece.index == name.index)
            };
            Vec::from_iter(write.old.stored(self.store).filter(is_replaced))
        };
        self.writes.iter().flat_map(of).collect()
    }
}
