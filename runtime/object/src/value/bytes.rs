//! `bytes`: an immutable sequence of octets.

use super::edit::{self, APPEND, SET};
use super::text::STRING_BYTES_MAX;
use super::{List, Text, Value};
use crate::{Damaged, Decoder, Encoder, Outcome, Predefined, Raised, limits};
use cmsl_base::wire::{Part, hex};
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// Approximate memory overhead of a value, in bytes.
const SHARED_BYTES: usize = 64;
/// Number of octets that a description of a server's state shows.
const DESCRIBED_BYTES: usize = 32;

/// A CMSL `bytes`. Clones share the octets.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bytes(Arc<Vec<u8>>);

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
        i32::try_from(self.len()).unwrap_or(i32::MAX)
    }

    /// Returns the octet at `index`, counting from 0.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<u8> {
        match usize::try_from(index)
            .ok()
            .and_then(|index| self.get(index))
        {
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
        bounded(self.len() + other.len())?;
        Ok(Self::from([&**self, &**other].concat()))
    }

    /// `+=`: appends `other`, in place unless a copy shares the octets.
    ///
    /// # Errors
    /// `resource_exhausted` if the result exceeds 64 MiB.
    #[track_caller]
    pub fn push(&mut self, other: &Self) -> Outcome<()> {
        bounded(self.len() + other.len())?;
        self.push_unbounded(other);
        Ok(())
    }

    fn push_unbounded(&mut self, other: &Self) {
        limits::make(other.len());
        if Arc::get_mut(&mut self.0).is_none() {
            limits::hold(self.len() + SHARED_BYTES);
        }
        limits::hold(other.len());
        Arc::make_mut(&mut self.0).extend_from_slice(other);
    }

    /// Returns `count` octets, starting at index `from`.
    ///
    /// # Errors
    /// `index_out_of_range` if the range is not within the value.
    #[track_caller]
    pub fn slice(&self, from: i64, count: i64) -> Outcome<Self> {
        let rest = usize::try_from(from).ok().and_then(|from| self.get(from..));
        let part = rest.and_then(|rest| rest.get(..usize::try_from(count).ok()?));
        let wrong = if rest.is_some() {
            from.saturating_add(count)
        } else {
            from
        };
        match part {
            Some(part) => Ok(Self::from(part)),
            None => Err(Raised::index(wrong, self.length().into())),
        }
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
        Part::from(Arc::clone(&self.0))
    }
}

impl Drop for Bytes {
    fn drop(&mut self) {
        if Arc::strong_count(&self.0) == 1 {
            limits::release(self.0.len() + SHARED_BYTES);
        }
    }
}

impl Deref for Bytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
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
        limits::hold(octets.len() + SHARED_BYTES);
        Self(Arc::new(octets))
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
            .filter(|start| start.len() < self.len())
        {
            Some(start) => write!(f, "bytes {}… ({} octets)", hex(start), self.len()),
            None => write!(f, "bytes {self}"),
        }
    }
}

impl Value for Bytes {
    const HAS_PARTS: bool = true;
    const NOMINAL_BYTES: usize = 8;

    fn encoded_bytes(&self, _: usize) -> usize {
        1 + self.len()
    }

    fn write_edit(&self, old: &Self, out: &mut Encoder) -> bool {
        if self == old {
            return false;
        }
        let appended = self.strip_prefix(&**old);
        out.out().u8(appended.map_or(SET, |_| APPEND));
        out.out().bytes(appended.unwrap_or(self));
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
        out.out().bytes(self);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        Ok(Self::from(from.reader().bytes()?))
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
