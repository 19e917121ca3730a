//! Reading ranges of one stripe's fragments, in rounds of requests.
//!
//! The first round asks for the wanted ranges themselves. If one is unavailable, the read is *degraded*: later rounds
//! ask for the same range of k other fragments, from which it is computed. Only fragments that the entry names are
//! used, so the result is always the content of that one entry.

use super::code::Shards;
use super::layout::hull;
use super::{Answer, Code, Fragment, Request, Stripe};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::{Sort, SortedMap};
use cmsl_base::wire::Part;
use std::collections::BTreeSet;
use std::ops::Range;

/// A read of one stripe.
#[derive(Debug)]
pub struct Fetch {
    store: ServerId,
    code: Code,
    stripe: Stripe,
    wanted: Vec<(usize, Range<usize>)>,
    received: SortedMap<usize, (Range<usize>, Part)>,
    asked: Vec<(usize, Range<usize>)>,
    /// The fragments that cannot be read at present.
    failed: BTreeSet<usize>,
    /// Whether a fragment is unavailable only because of its host, so that a later attempt may succeed.
    may_recover: bool,
}

impl Fetch {
    /// `wanted` lists ranges of fragments, with at most one for each index.
    #[must_use]
    pub fn new(
        store: ServerId,
        code: Code,
        stripe: Stripe,
        wanted: Vec<(usize, Range<usize>)>,
    ) -> Self {
        let indexes = 0..code.layout.width();
        let having = |kind| {
            indexes
                .clone()
                .filter(|it| stripe.entry.fragment(*it) == kind)
                .collect::<Vec<_>>()
        };
        let zeros = (0..code.layout.fragment_bytes, Part::default());
        Self {
            received: having(Fragment::Zero)
                .into_iter()
                .map(|it| (it, zeros.clone()))
                .collect(),
            failed: having(Fragment::Lost).into_iter().collect(),
            store,
            code,
            stripe,
            wanted,
            asked: Vec::new(),
            may_recover: false,
        }
    }

    /// Returns the requests of the next round. There are none once the read is complete or impossible.
    pub fn requests(&mut self, reachable: &BTreeSet<HostId>) -> Vec<(HostId, Request)> {
        for (host, name) in self.stripe.stored(self.store) {
            if !reachable.contains(&host) {
                self.may_recover |= self.failed.insert(name.index);
            }
        }
        self.asked = self.next_ranges();
        let get = |(index, range): &(usize, Range<usize>)| {
            let (host, name) = self.stripe.locate(self.store, *index)?;
            let (offset, length) = (range.start, range.len());
            Some((
                host,
                Request::Get {
                    name,
                    offset,
                    length,
                },
            ))
        };
        self.asked.iter().filter_map(get).collect()
    }

    /// Takes one answer for each request of the last round.
    pub fn accept(&mut self, answers: &mut impl Iterator<Item = Answer>) {
        for ((index, range), answer) in std::mem::take(&mut self.asked).into_iter().zip(answers) {
            match answer {
                Answer::Bytes(bytes) if bytes.len() <= range.len() => {
                    self.received.insert(index, (range, bytes));
                }
                answer => {
                    self.may_recover |= answer != Answer::Gone;
                    self.failed.insert(index);
                }
            }
        }
    }

    /// Returns the wanted ranges, each cut short where only zeros follow, or `None` if too few fragments were read.
    #[must_use]
    pub fn finish(&self) -> Option<Vec<Part>> {
        let window = self.window();
        let mut all = self.shards(&window);
        if !window.is_empty() {
            if all.len() < self.code.layout.data {
                return None;
            }
            all = self.code.decode(&all, window.len());
            if self.missing().any(|(index, _)| !all.contains_key(index)) {
                all.extend(self.code.encode(&all, window.len()));
            }
        }
        let computed =
            |index: &usize, range: &Range<usize>| Some(cut(all.get(index)?, &window, range));
        let part = |(index, range): &(usize, Range<usize>)| {
            self.part(*index, range).or_else(|| computed(index, range))
        };
        self.wanted.iter().map(part).collect()
    }

    /// Whether a read that has failed may succeed when more hosts are reachable.
    #[must_use]
    pub fn may_recover(&self) -> bool {
        self.may_recover
    }

    fn next_ranges(&self) -> Vec<(usize, Range<usize>)> {
        let is_blocked = self.missing().any(|(index, _)| self.failed.contains(index));
        // A damaged fragment is the last resort, because a scrub may have found it wrong despite its checksums.
        let is_damaged = |index: &usize| self.stripe.entry.fragment(*index).is_missing();
        if !is_blocked && !self.missing().any(|(index, _)| is_damaged(index)) {
            return self.missing().cloned().collect();
        }
        let window = self.window();
        let have = self.shards(&window);
        let is_open = |index: &usize| !have.contains_key(index) && !self.failed.contains(index);
        let mut open = Vec::from_iter((0..self.code.layout.width()).filter(is_open));
        open.order_by_key(is_damaged);
        let needed = self.code.layout.data.saturating_sub(have.len());
        // The new range replaces any earlier one, so it includes the wanted range of the same fragment.
        let range = |index: usize| {
            let wanted = self.wanted.iter().filter(|(it, _)| *it == index);
            hull(wanted.map(|(_, range)| range).chain([&window]))
        };
        match open.get(..needed) {
            Some(chosen) => chosen.iter().map(|it| (*it, range(*it))).collect(),
            None if is_blocked => Vec::new(),
            None => self.missing().cloned().collect(),
        }
    }

    /// Returns the wanted ranges that have not been received.
    fn missing(&self) -> impl Iterator<Item = &(usize, Range<usize>)> {
        let wanted = self.wanted.iter();
        wanted.filter(|(index, range)| self.part(*index, range).is_none())
    }

    /// Returns the range of all fragments that is needed to compute the missing ones.
    fn window(&self) -> Range<usize> {
        hull(self.missing().map(|(_, range)| range))
    }

    fn shards(&self, window: &Range<usize>) -> Shards {
        let shard = |index: &usize| Some((*index, self.part(*index, window)?));
        self.received.keys().filter_map(shard).collect()
    }

    fn part(&self, index: usize, range: &Range<usize>) -> Option<Part> {
        let (have, bytes) = self.received.get(&index)?;
        (have.start <= range.start && range.end <= have.end).then(|| cut(bytes, have, range))
    }
}

/// Returns `range` from the bytes of the larger range `have`.
fn cut(bytes: &Part, have: &Range<usize>, range: &Range<usize>) -> Part {
    let within = |offset: usize| (offset - have.start).min(bytes.len());
    let part = bytes.part(within(range.start)..within(range.end));
    part.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blob::{Entry, Id, Layout, REED_SOLOMON, StripeKey};

    /// Reads the first fragment of a 2+1 stripe. It should be 1, but is marked as damaged and contains 9.
    fn read_damaged(reachable: &[u16]) -> Option<Vec<Part>> {
        let (layout, stamp) = (Layout::new(2, 1), Id::default());
        let at = |host| Fragment::At(HostId(host), stamp);
        let fragments = vec![Fragment::Damaged(HostId(0), stamp), at(1), at(2)];
        let (key, entry) = (StripeKey::default(), Entry { stamp, fragments });
        let (code, stripe) = (
            Code {
                layout,
                coder: &REED_SOLOMON,
            },
            Stripe {
                key,
                entry,
                length: 1,
            },
        );
        let mut fetch = Fetch::new(ServerId(1), code, stripe, vec![(0, 0..1)]);
        let reachable = reachable.iter().copied().map(HostId).collect();
        while let requests @ [_, ..] = &fetch.requests(&reachable)[..] {
            let content = |(host, _): &(HostId, _)| vec![[9, 2, 3][usize::from(host.0)]].into();
            fetch.accept(&mut requests.iter().map(content).map(Answer::Bytes));
        }
        fetch.finish()
    }

    #[test]
    fn damaged_fragment_is_read_only_if_it_cannot_be_computed() {
        assert_eq!(read_damaged(&[0, 1, 2]), Some(vec![vec![1].into()]));
        assert_eq!(read_damaged(&[0]), Some(vec![vec![9].into()]));
        assert_eq!(read_damaged(&[1]), None);
    }
}
