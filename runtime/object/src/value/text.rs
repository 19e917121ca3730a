//! `string`: UTF-8 text. Lengths and indices count chars, not bytes.

mod methods;
mod storage;

use super::Value;
use super::edit::{self, APPEND, SET};
use crate::{Damaged, Decoder, Encoder, Outcome, Raised, limits};
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use storage::Storage;

/// Maximum size, in bytes, of a string that a program builds. A longer one raises
/// `resource_exhausted` rather than exhausting the memory of the process.
pub const STRING_BYTES_MAX: usize = 1 << 26;

/// The nominal size of a string in addition to its bytes.
const OVERHEAD_BYTES: usize = 32;
/// A concatenation shares its left operand instead of copying it, if that operand has at least this
/// many bytes and is [`SHARING_RATIO`] times as long as the right one.
const SHARING_BYTES_MIN: usize = 4096;
const SHARING_RATIO: usize = 8;

/// A CMSL `string`. Cloning takes constant time.
#[derive(Clone)]
pub struct Text(Storage);

/// A borrow of a string for the duration of a loop that only indexes it.
pub struct TextView<'a> {
    /// Empty unless the string is ASCII and in one piece.
    ascii: &'a [u8],
    length: i32,
    text: &'a Text,
}

impl TextView<'_> {
    #[inline]
    #[must_use]
    pub fn length(&self) -> i32 {
        self.length
    }

    #[inline]
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<char> {
        let position = super::list::position(index);
        if let Some(byte) = self.ascii.get(position) {
            return Ok(char::from(*byte));
        }
        match self.text.0.search(position) {
            Some(char) => Ok(char),
            None => Err(Raised::index(index, self.length.into())),
        }
    }
}

impl Text {
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn view(&self) -> TextView<'_> {
        TextView {
            ascii: self.0.ascii(),
            length: self.length(),
            text: self,
        }
    }

    /// Converts a `String`, enforcing the size limit for strings that a program builds.
    ///
    /// # Errors
    /// `resource_exhausted` if it exceeds 64 MiB.
    #[track_caller]
    pub fn new(text: String) -> Outcome<Text> {
        bounded(text.len())?;
        Ok(Text::from(text))
    }

    /// Evaluates a string literal that consists of ASCII characters.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn literal(text: &'static str) -> Text {
        limits::make_if_legacy(1, text.len() + OVERHEAD_BYTES);
        Text(Storage::Literal(text))
    }

    /// Evaluates a literal key of an element that is changed in place. Release 0.2.0 evaluated it
    /// `evaluations` times.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn key(text: &'static str, evaluations: usize) -> Text {
        limits::make_if_legacy(evaluations, text.len() + OVERHEAD_BYTES);
        Text(match text.is_ascii() {
            true => Storage::Literal(text),
            false => Storage::of(text),
        })
    }

    /// Returns the number of chars.
    #[inline]
    #[must_use]
    pub fn length(&self) -> i32 {
        i32::try_from(self.0.chars()).unwrap_or(i32::MAX)
    }

    /// Returns the char at `index`, counting from 0.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<char> {
        self.view().at(index)
    }

    /// Concatenates two strings.
    ///
    /// # Errors
    /// `resource_exhausted` if the result exceeds 64 MiB.
    #[track_caller]
    pub fn join(&self, other: &Text) -> Outcome<Text> {
        let (left, right) = (self.0.bytes(), other.0.bytes());
        bounded(left + right)?;
        limits::make(left + right + OVERHEAD_BYTES);
        if left >= SHARING_BYTES_MIN.max(right * SHARING_RATIO) {
            let mut joined = self.clone();
            joined.0.push(&other.0);
            return Ok(joined);
        }
        Ok(Text(self.0.followed_by(&other.0)))
    }

    /// `+=`: appends `other`, in time proportional to its length.
    ///
    /// # Errors
    /// `resource_exhausted` if the result exceeds 64 MiB.
    #[inline]
    #[track_caller]
    pub fn push(&mut self, other: &Text) -> Outcome<()> {
        let added = other.0.bytes();
        let bytes = self.0.bytes() + added;
        bounded(bytes)?;
        limits::make(match limits::is_legacy() {
            true => bytes + OVERHEAD_BYTES,
            false => added,
        });
        self.0.push(&other.0);
        Ok(())
    }

    /// Appends `part` to a string that is being built.
    ///
    /// # Errors
    /// `resource_exhausted` if the result exceeds 64 MiB.
    #[track_caller]
    pub fn append(text: &mut String, part: &str) -> Outcome<()> {
        bounded(text.len() + part.len())?;
        text.push_str(part);
        Ok(())
    }

    /// Returns `count` chars, starting at index `from`.
    ///
    /// # Errors
    /// `index_out_of_range` if the range is not within the string.
    #[track_caller]
    pub fn substring(&self, from: i64, count: i64) -> Outcome<Text> {
        let length = i64::from(self.length());
        if from < 0 || from > length {
            return Err(Raised::index(from, length));
        }
        if count < 0 || count > length - from {
            return Err(Raised::index(from.saturating_add(count), length));
        }
        let parts = self.0.slice(from as usize..(from + count) as usize);
        Ok(Text::from(&*parts))
    }
}

#[inline]
#[track_caller]
fn bounded(bytes: usize) -> Outcome<()> {
    #[cold]
    #[track_caller]
    fn too_long(bytes: usize) -> Raised {
        Raised::resource_exhausted(format!(
            "a string of {bytes} bytes; at most {STRING_BYTES_MAX}"
        ))
    }
    if bytes > STRING_BYTES_MAX {
        return Err(too_long(bytes));
    }
    Ok(())
}

impl Deref for Text {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        self.0.as_str()
    }
}

impl PartialEq for Text {
    #[inline]
    fn eq(&self, other: &Text) -> bool {
        self.0.equals(&other.0)
    }
}

impl Eq for Text {}

impl PartialOrd for Text {
    #[inline]
    fn partial_cmp(&self, other: &Text) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Text {
    #[inline]
    fn cmp(&self, other: &Text) -> Ordering {
        // Short keys are common, and comparing them as numbers avoids a call of `memcmp`.
        let (one, other) = (self.as_bytes(), other.as_bytes());
        let common = one.len().min(other.len());
        let words = |text: &[u8]| {
            let text = text.get(..common).filter(|_| common <= 16)?;
            let (first, last) = (*text.first_chunk()?, *text.last_chunk()?);
            Some(u128::from(u64::from_be_bytes(first)) << 64 | u128::from(u64::from_be_bytes(last)))
        };
        match (words(one), words(other)) {
            (Some(a), Some(b)) => a.cmp(&b).then(one.len().cmp(&other.len())),
            _ => one.cmp(other),
        }
    }
}

impl Hash for Text {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl Default for Text {
    #[inline]
    fn default() -> Text {
        Text::literal("")
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Text {
        limits::make(text.len() + OVERHEAD_BYTES);
        Text(Storage::of(text))
    }
}

impl From<String> for Text {
    fn from(text: String) -> Text {
        Text::from(text.as_str())
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.pieces().try_for_each(|piece| f.write_str(piece))
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

impl Value for Text {
    const HAS_PARTS: bool = true;
    const NOMINAL_BYTES: usize = 16;

    fn write(&self, out: &mut Encoder) {
        self.0.write_from(0, out.out());
    }

    fn encoded_bytes(&self, _: usize) -> usize {
        1 + self.0.bytes()
    }

    fn write_edit(&self, old: &Text, out: &mut Encoder) -> bool {
        let is_extended = self.0.starts_with(&old.0);
        if is_extended && self.0.bytes() == old.0.bytes() {
            return false;
        }
        let kept = if is_extended { old.0.bytes() } else { 0 };
        out.out().u8(if kept > 0 { APPEND } else { SET });
        self.0.write_from(kept, out.out());
        true
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        match from.reader().u8()? {
            SET => *self = Text::read(from)?,
            // The writer's string may be beyond the limit of `push`, for example after `upper`.
            APPEND => self.0.push(&Text::read(from)?.0),
            _ => return Err(edit::unknown()),
        }
        Ok(())
    }

    fn read(from: &mut Decoder<'_>) -> Result<Text, Damaged> {
        Ok(Text::from(from.reader().str()?))
    }

    fn print(&self, out: &mut super::Printer<'_>) {
        out.quoted('"', self);
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
