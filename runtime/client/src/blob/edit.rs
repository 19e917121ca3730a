//! Turns a change to a blob into the new fragments of each stripe.
//!
//! A stripe is written in one of two ways. A *delta update* sends only the changes to the data fragments that it
//! touches and to the check fragments. A *rewrite* replaces all fragments, and can place them on any hosts. A delta
//! update must reach all its hosts, so it never reduces the redundancy of a stripe. If that is impossible, the stripe is
//! rewritten: its old content has then just been verified, and spare hosts can stand in for unavailable ones.

use super::code::{Shards, add};
use super::layout::hull;
use super::{Code, Failure, Fragment, Layout, SizeChange, Start, Stripe, StripeWrite, View};
use cmsl_base::identity::HostId;
use cmsl_base::wire::Part;
use std::collections::BTreeSet;
use std::ops::Range;

/// Maximum size of a blob, which must fit the CMSL type `long`.
const SIZE_MAX: u64 = i64::MAX.unsigned_abs();

/// A change to a blob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// Replaces the bytes at an offset.
    Write(u64, Part),
    /// Inverts the bits at an offset that are set in the mask.
    Flip(u64, Part),
    /// Adds bytes at the end. If a size is given, the blob must have that size.
    Append(Option<u64>, Part),
    Resize(u64),
}

/// The part of an [`Edit`] that falls into one stripe.
#[derive(Clone, Debug)]
pub struct StripeEdit {
    pub stripe: Stripe,
    range: Range<usize>,
    bytes: Part,
    is_mask: bool,
    /// The stripe's length after the edit.
    length: usize,
}

/// The way in which a stripe is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Delta,
    Rewrite,
}

impl Edit {
    /// Returns the start and the length of the range whose stripes may change.
    #[must_use]
    pub fn extent(&self) -> (Start, usize) {
        match self {
            Self::Write(offset, bytes) | Self::Flip(offset, bytes) => {
                (Start::At(*offset), bytes.len())
            }
            Self::Append(_, bytes) => (Start::End, bytes.len()),
            Self::Resize(size) => (Start::At(*size), 1),
        }
    }

    /// Returns the edits of the stripes in a view of the [`extent`](Self::extent), and the change of the size.
    ///
    /// # Errors
    /// Fails if the blob does not have the expected size, or would become too large.
    pub fn plan(&self, view: &View) -> Result<(Vec<StripeEdit>, SizeChange), Failure> {
        let ((start, length), from) = (self.extent(), view.size);
        let range = start.range(length, from);
        let (bytes, size, end) = match self {
            Self::Append(Some(expected), _) if *expected != from => {
                let why = format!("the blob has {from} bytes, not {expected}");
                return Err(Failure::Precondition(why));
            }
            Self::Append(_, bytes) => (
                bytes,
                SizeChange::Exactly {
                    from,
                    to: range.end,
                },
                range.end,
            ),
            Self::Write(_, bytes) | Self::Flip(_, bytes) if bytes.is_empty() => {
                (bytes, SizeChange::AtLeast(0), 0)
            }
            Self::Write(_, bytes) | Self::Flip(_, bytes) => {
                (bytes, SizeChange::AtLeast(range.end), range.end)
            }
            Self::Resize(to) => (&Part::default(), SizeChange::Exactly { from, to: *to }, *to),
        };
        if end > SIZE_MAX {
            let why = format!("a blob can have at most {SIZE_MAX} bytes");
            return Err(Failure::Exhausted(why));
        }
        let edit = |stripe: &Stripe| self.in_stripe(stripe, &view.layout, &range, bytes);
        let stripes = view.stripes.iter().filter_map(edit);
        // Growing changes no stripe, because the bytes past the end are always zeros.
        let grows = matches!(self, Self::Resize(to) if *to >= from);
        Ok((stripes.filter(|_| !grows).collect(), size))
    }

    fn in_stripe(
        &self,
        stripe: &Stripe,
        layout: &Layout,
        range: &Range<u64>,
        bytes: &Part,
    ) -> Option<StripeEdit> {
        let number = stripe.key.stripe;
        let within = layout.within(number, range.start)..layout.within(number, range.end);
        let (range, bytes, length) = match self {
            // The map itself drops the stripes that begin at or after the new end.
            Self::Resize(_) if within.start == 0 => return None,
            Self::Resize(_) => (0..0, Part::default(), within.start.min(stripe.length)),
            Self::Write(..) | Self::Flip(..) | Self::Append(..) => {
                let skipped = layout.start_of(number).saturating_sub(range.start);
                let skipped = usize::try_from(skipped).ok()?;
                let bytes = bytes.part(skipped..skipped + within.len())?;
                (within.clone(), bytes, stripe.length.max(within.end))
            }
        };
        Some(StripeEdit {
            stripe: stripe.clone(),
            range,
            bytes,
            is_mask: matches!(self, Self::Flip(..)),
            length,
        })
    }
}

impl StripeEdit {
    /// Chooses the method, given the hosts that can store fragments now.
    #[must_use]
    pub fn method(&self, layout: &Layout, usable: &BTreeSet<HostId>) -> Method {
        let entry = &self.stripe.entry;
        let data = layout
            .split(&self.range)
            .into_iter()
            .map(|(index, _)| index);
        let touched = data.chain(layout.data..layout.width());
        let is_blocked = touched
            .map(|index| entry.fragment(index))
            .any(|it| match it {
                Fragment::At(host, _) => !usable.contains(&host),
                Fragment::Damaged(..) => true,
                Fragment::Zero | Fragment::Lost => false,
            });
        // A repair could lose every race against frequent writes, so the writer restores the redundancy itself.
        let holders = BTreeSet::from_iter(entry.holders().filter(|host| usable.contains(host)));
        let wanted = entry.fragments.iter().filter(|it| **it != Fragment::Zero);
        let can_improve = holders.len() < wanted.count().min(usable.len());
        let is_cut = self.range.is_empty();
        match is_cut || self.replaces_all() || is_blocked || can_improve {
            true => Method::Rewrite,
            false => Method::Delta,
        }
    }

    /// Returns the range of the stripe's old content that a method needs.
    #[must_use]
    pub fn needs(&self, method: Method) -> Range<usize> {
        let end = self.stripe.length.min(self.length);
        match method {
            Method::Rewrite if self.replaces_all() => 0..0,
            Method::Rewrite => 0..end,
            Method::Delta if self.is_mask => 0..0,
            Method::Delta => self.range.start.min(end)..self.range.end.min(end),
        }
    }

    /// Computes the new fragments. `old` is the range that the method [`needs`](Self::needs).
    #[must_use]
    pub fn write(&self, code: &Code, method: Method, mut old: Vec<u8>) -> StripeWrite {
        assert_eq!(old.len(), self.needs(method).len());
        match method {
            Method::Rewrite if self.replaces_all() => self.rewrite(code, &self.bytes),
            Method::Rewrite => {
                old.resize(self.length, 0);
                let changed = old.get_mut(self.range.clone()).unwrap_or_default();
                if !self.is_mask {
                    changed.fill(0);
                }
                add(changed, &self.bytes);
                self.rewrite(code, &old.into())
            }
            Method::Delta => {
                old.resize(self.bytes.len(), 0);
                add(&mut old, &self.bytes);
                self.update(code, &old.into())
            }
        }
    }

    /// Whether nothing of the old content remains.
    fn replaces_all(&self) -> bool {
        self.range == (0..self.length) && (!self.is_mask || self.stripe.length == 0)
    }

    fn rewrite(&self, code: &Code, content: &Part) -> StripeWrite {
        let layout = &code.layout;
        let data = split(layout, 0, content).map(|(index, _, bytes)| (index, bytes));
        let mut fragments = Shards::from_iter(data);
        if !content.is_empty() {
            let length = layout.fragment_length(layout.data, content.len());
            fragments.extend(code.encode(&fragments, length));
        }
        StripeWrite::rewrite(self.stripe.clone(), fragments)
    }

    fn update(&self, code: &Code, delta: &Part) -> StripeWrite {
        let mut deltas = Vec::from_iter(split(&code.layout, self.range.start, delta));
        let ranges = code.layout.split(&self.range);
        let window = hull(ranges.iter().map(|(_, range)| range));
        let aligned = deltas.iter().map(|(index, offset, bytes)| {
            let zeros = vec![0; offset - window.start];
            (*index, Part::from([&zeros, &**bytes].concat()))
        });
        let checks = code.encode(&aligned.collect(), window.len());
        deltas.extend(checks.into_iter().map(|(at, it)| (at, window.start, it)));
        StripeWrite::delta(self.stripe.clone(), deltas)
    }
}

/// Splits the bytes at an offset in a stripe. Returns the index of each data fragment, the offset in it, and the bytes.
fn split(
    layout: &Layout,
    offset: usize,
    bytes: &Part,
) -> impl Iterator<Item = (usize, usize, Part)> {
    let parts = layout.split(&(offset..offset + bytes.len())).into_iter();
    parts.map(move |(index, range)| {
        let skipped = index * layout.fragment_bytes + range.start - offset;
        let part = bytes.part(skipped..skipped + range.len());
        (index, range.start, part.unwrap_or_default())
    })
}
