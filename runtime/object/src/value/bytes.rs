//! `bytes`: an immutable sequence of octets.

mod storage;

use super::edit::{self, APPEND, SET};
use super::pieces;
use super::text::STRING_BYTES_MAX;
use super::{List, Text, Value};
use crate::{Damaged, Decoder, Encoder, Outcome, Predefined, Raised, limits};
use cmsl_base::wire::{Part, hex};
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;
use storage::{Flat, SHARED_BYTES, Storage};

/// Number of octets that a description of a server's state shows.
const DESCRIBED_BYTES: usize = 32;

/// A CMSL `bytes`. Clones share the octets.
#[derive(Clone)]
pub struct Bytes(Storage);

#[track_caller]
fn bounded(length: usize) -> Outcome<()> {
    if length > STRING_BYTES_MAX {
        let why =
            format!("a value of type `bytes` can have {STRING_BYTES_MAX} octets, not {length}");
        return Err(Raised::resource_exhausted(why));
    }
    Ok(())
}

impl Bytes {
    /// `bytes (text)`: returns the UTF-8 encoding of a string.
    #[must_use]
    pub fn of_text(text: &Text) -> Self {
        Self::from(text.as_bytes())
    }

    /// `bytes (octets)`
    #[must_use]
    pub fn of_octets(octets: &List<u8>) -> Self {
        Self::from(Vec::from_iter(octets.iter().copied()))
    }

    /// Returns the number of octets.
    #[must_use]
    pub fn length(&self) -> i32 {
        i32::try_from(self.0.len()).unwrap_or(i32::MAX)
    }

    /// Returns the octet at `index`, counting from 0.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<u8> {
        let piece = self.0.pieces_from(super::list::position(index)).next();
        match piece.and_then(<[u8]>::first) {
            Some(octet) => Ok(*octet),
            None => Err(Raised::index(index, self.length().into())),
        }
    }

    /// Concatenates two values.
    ///
    /// # Errors
    /// `resource_exhausted` if the result exceeds 64 MiB.
    #[track_caller]
    pub fn join(&self, other: &Self) -> Outcome<Self> {
        bounded(self.0.len() + other.0.len())?;
        Ok(Self::from([&**self, &**other].concat()))
    }

    /// `+=`: appends `other`.
    ///
    /// # Errors
    /// `resource_exhausted` if the result exceeds 64 MiB.
    #[track_caller]
    pub fn push(&mut self, other: &Self) -> Outcome<()> {
        bounded(self.0.len() + other.0.len())?;
        self.push_unbounded(other);
        Ok(())
    }

    fn push_unbounded(&mut self, other: &Self) {
        limits::make(other.0.len());
        self.0.push(other.0.whole());
    }

    /// Returns `count` octets, starting at index `from`.
    ///
    /// # Errors
    /// `index_out_of_range` if the range is not within the value.
    #[track_caller]
    pub fn slice(&self, from: i64, count: i64) -> Outcome<Self> {
        let [start, wanted] = [from, count].map(super::list::position);
        let length = self.length().into();
        let Some(available) = self.0.len().checked_sub(start) else {
            return Err(Raised::index(from, length));
        };
        if wanted > available {
            return Err(Raised::index(from.saturating_add(count), length));
        }
        let mut part = Vec::with_capacity(wanted);
        for piece in self.0.pieces_from(start) {
            part.extend_from_slice(&piece[..piece.len().min(wanted - part.len())]);
            if part.len() == wanted {
                break;
            }
        }
        Ok(Self::from(part))
    }

    /// Returns the index of the first occurrence of `part`, or -1 if there is none.
    #[must_use]
    pub fn find(&self, part: &Self) -> i32 {
        let found = match part.len() {
            0 => Some(0),
            length => self.windows(length).position(|window| {
                limits::in_time();
                window == &**part
            }),
        };
        found.and_then(|at| i32::try_from(at).ok()).unwrap_or(-1)
    }

    /// Decodes the octets as UTF-8.
    ///
    /// # Errors
    /// `bad_cast` if they are not valid UTF-8.
    #[track_caller]
    pub fn text(&self) -> Outcome<Text> {
        match std::str::from_utf8(self) {
            Ok(text) => Ok(Text::from(text)),
            Err(error) => {
                let why = format!(
                    "the bytes are not valid UTF-8 at index {}",
                    error.valid_up_to()
                );
                Err(Raised::predefined(Predefined::BadCast, why))
            }
        }
    }

    /// Returns the octets as a list.
    #[must_use]
    pub fn octets(&self) -> List<u8> {
        self.iter().copied().collect()
    }

    /// Returns the octets without copying them.
    pub(crate) fn part(&self) -> Part {
        Part::from(Arc::clone(&self.0.whole().0))
    }
}

impl PartialEq for Bytes {
    fn eq(&self, other: &Self) -> bool {
        self.0.len() == other.0.len() && pieces::starts_with(self.0.pieces(), other.0.pieces())
    }
}

impl Eq for Bytes {}

impl PartialOrd for Bytes {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Bytes {
    fn cmp(&self, other: &Self) -> Ordering {
        (**self).cmp(other)
    }
}

impl Hash for Bytes {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl Deref for Bytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0.whole().0
    }
}

impl Default for Bytes {
    fn default() -> Self {
        Self::from(Vec::new())
    }
}

impl From<Vec<u8>> for Bytes {
    fn from(octets: Vec<u8>) -> Self {
        limits::reserve(octets.len());
        limits::make(octets.len() + SHARED_BYTES);
        Self(Storage::Flat(Flat::of(octets)))
    }
}

impl From<&[u8]> for Bytes {
    fn from(octets: &[u8]) -> Self {
        Self::from(octets.to_vec())
    }
}

/// Two hexadecimal digits for each octet.
impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex(self))
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self
            .get(..DESCRIBED_BYTES)
            .filter(|start| start.len() < self.0.len())
        {
            Some(start) => write!(f, "bytes {}… ({} octets)", hex(start), self.0.len()),
            None => write!(f, "bytes {self}"),
        }
    }
}

impl Value for Bytes {
    const HAS_PARTS: bool = true;
    const NOMINAL_BYTES: usize = 8;

    fn encoded_bytes(&self, _: usize) -> usize {
        1 + self.0.len()
    }

    fn write_edit(&self, old: &Self, out: &mut Encoder) -> bool {
        let (tag, skipped) = match pieces::starts_with(self.0.pieces(), old.0.pieces()) {
            true if self.0.len() == old.0.len() => return false,
            true => (APPEND, old.0.len()),
            false => (SET, 0),
        };
        out.out().u8(tag);
        pieces::write_from(self.0.pieces(), self.0.len(), skipped, out.out());
        true
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        match from.reader().u8()? {
            SET => *self = Self::read(from)?,
            // The writer's value may be beyond the limit, if it was converted from a list or a string.
            APPEND => self.push_unbounded(&Self::read(from)?),
            _ => return Err(edit::unknown()),
        }
        Ok(())
    }

    fn write(&self, out: &mut Encoder) {
        pieces::write_from(self.0.pieces(), self.0.len(), 0, out.out());
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        Ok(Self::from(from.reader().bytes()?))
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
