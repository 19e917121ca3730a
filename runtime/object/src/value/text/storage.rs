//! The representations of a string. Each knows its number of chars.
//!
//! A string that has been appended to has spare capacity. If a copy shares its bytes, as the undo
//! record of an attribute does, further appends go to a new *piece* instead of copying it. Nothing
//! that a program can observe depends on the representation.

use crate::limits;
use crate::value::pieces::{self, COPIED_BYTES_MAX, Piece};
use arrayvec::ArrayString;
use cmsl_base::wire::Writer;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::OnceLock;
use triomphe::Arc;

const INLINE_BYTES_MAX: usize = 16;
/// A string of at most this size gets neither spare capacity nor an index of its chars.
const SHORT_BYTES_MAX: usize = 64;
/// The index of a string that is not ASCII has an entry for each run of this many chars.
const CHARS_PER_MARK: usize = 8;
/// Approximate overhead of an allocation.
const ALLOCATION_BYTES: usize = 32;

#[derive(Clone)]
pub(super) enum Storage {
    Inline {
        text: ArrayString<INLINE_BYTES_MAX>,
        chars: u8,
    },
    /// ASCII.
    Literal(&'static str),
    /// ASCII, or short.
    Exact {
        text: Exact,
        chars: u32,
    },
    Growing(Arc<Growing>),
    Pieces(Arc<Pieces>),
}

#[derive(Clone)]
pub(super) struct Exact(Arc<str>);

pub(super) struct Growing {
    text: String,
    chars: usize,
    /// The byte offset of every [`CHARS_PER_MARK`]th char.
    marks: OnceLock<Vec<usize>>,
}

#[derive(Clone)]
pub(super) struct Pieces {
    /// None of them consists of pieces itself.
    pieces: Vec<Storage>,
    bytes: usize,
    chars: usize,
    /// The concatenation, once an operation has needed it.
    whole: OnceLock<Storage>,
}

impl Storage {
    pub fn of(text: &str) -> Self {
        let chars = match text.is_ascii() {
            true => text.len(),
            false => text.chars().count(),
        };
        Self::counted(text, chars)
    }

    fn counted(text: &str, chars: usize) -> Self {
        if let Ok(text) = ArrayString::from(text) {
            let chars = chars as u8;
            return Self::Inline { text, chars };
        }
        match u32::try_from(chars) {
            Ok(count) if chars == text.len() || text.len() <= SHORT_BYTES_MAX => {
                limits::reserve(text.len());
                limits::hold(text.len() + ALLOCATION_BYTES);
                Self::Exact {
                    text: Exact(Arc::from(text)),
                    chars: count,
                }
            }
            _ => Self::growing(&[text], chars),
        }
    }

    fn growing(parts: &[&str], chars: usize) -> Self {
        let bytes = parts.iter().map(|part| part.len()).sum();
        limits::reserve(bytes);
        limits::hold(bytes + Growing::OVERHEAD_BYTES);
        Self::Growing(Arc::new(Growing {
            text: parts.concat(),
            chars,
            marks: OnceLock::new(),
        }))
    }

    #[inline]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Inline { text, .. } => text,
            Self::Literal(text) => text,
            Self::Exact { text, .. } => &text.0,
            Self::Growing(growing) => &growing.text,
            Self::Pieces(pieces) => pieces.whole(),
        }
    }

    #[inline]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Pieces(pieces) => pieces.bytes,
            _ => self.as_str().len(),
        }
    }

    #[inline]
    pub fn chars(&self) -> usize {
        match self {
            Self::Inline { chars, .. } => usize::from(*chars),
            Self::Literal(text) => text.len(),
            Self::Exact { chars, .. } => *chars as usize,
            Self::Growing(growing) => growing.chars,
            Self::Pieces(pieces) => pieces.chars,
        }
    }

    #[inline]
    pub fn is_ascii(&self) -> bool {
        self.bytes() == self.chars()
    }

    fn parts(&self) -> &[Self] {
        match self {
            Self::Pieces(pieces) => pieces
                .whole
                .get()
                .map_or(&pieces.pieces, std::slice::from_ref),
            _ => std::slice::from_ref(self),
        }
    }

    pub fn pieces(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.parts().iter().map(Self::as_str)
    }

    /// Returns the bytes if each is a char and all are in one piece, and otherwise none.
    #[inline]
    pub fn ascii(&self) -> &[u8] {
        match !matches!(self, Self::Pieces(_)) && self.is_ascii() {
            true => self.as_str().as_bytes(),
            false => &[],
        }
    }

    /// Returns the char at an index.
    #[cold]
    pub fn search(&self, mut index: usize) -> Option<char> {
        for piece in self.parts() {
            if index < piece.chars() {
                return piece.as_str().get(piece.offset(index)..)?.chars().next();
            }
            index -= piece.chars();
        }
        None
    }

    /// Returns the byte offset of a char in a single piece. `index` is at most the number of chars.
    fn offset(&self, index: usize) -> usize {
        let text = self.as_str();
        let (start, skipped) = match self {
            _ if self.is_ascii() => return index,
            Self::Growing(growing) => {
                let mark = growing.marks().get(index / CHARS_PER_MARK);
                (mark.copied().unwrap_or(text.len()), index % CHARS_PER_MARK)
            }
            _ => (0, index),
        };
        let mut chars = text.get(start..).unwrap_or_default().char_indices();
        chars.nth(skipped).map_or(text.len(), |(at, _)| start + at)
    }

    /// Returns a range of chars.
    pub fn slice(&self, Range { mut start, mut end }: Range<usize>) -> Cow<'_, str> {
        let mut found = Cow::Borrowed("");
        for piece in self.parts() {
            let chars = piece.chars();
            if start < end.min(chars) {
                let bytes = piece.offset(start)..piece.offset(end.min(chars));
                found += piece.as_str().get(bytes).unwrap_or_default();
            }
            (start, end) = (start.saturating_sub(chars), end.saturating_sub(chars));
        }
        found
    }

    #[inline]
    pub fn equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Pieces(_), _) | (_, Self::Pieces(_)) => {
                self.bytes() == other.bytes() && self.starts_with(other)
            }
            _ => self.as_str() == other.as_str(),
        }
    }

    pub fn starts_with(&self, prefix: &Self) -> bool {
        fn bytes_of(text: &Storage) -> impl Iterator<Item = &[u8]> {
            let parts = match text {
                Storage::Pieces(pieces) => &pieces.pieces,
                _ => std::slice::from_ref(text),
            };
            parts.iter().map(|piece| piece.as_str().as_bytes())
        }
        pieces::starts_with(bytes_of(self), bytes_of(prefix))
    }

    pub fn ends_with(&self, suffix: &Self) -> bool {
        let mut rest = suffix.as_str().as_bytes();
        for piece in self.pieces().rev() {
            let (before, last) = rest.split_at(rest.len().saturating_sub(piece.len()));
            if !piece.as_bytes().ends_with(last) {
                return false;
            }
            rest = before;
        }
        rest.is_empty()
    }

    /// Encodes the string without its first `skipped` bytes.
    pub fn write_from(&self, skipped: usize, to: &mut Writer) {
        pieces::write_from(self.pieces().map(str::as_bytes), self.bytes(), skipped, to);
    }

    /// Returns a copy of both strings, without spare capacity.
    pub fn followed_by(&self, other: &Self) -> Self {
        let chars = self.chars() + other.chars();
        let mut short = ArrayString::<SHORT_BYTES_MAX>::new();
        if self.bytes() + other.bytes() <= SHORT_BYTES_MAX {
            short.push_str(self.as_str());
            short.push_str(other.as_str());
            return Self::counted(&short, chars);
        }
        let parts: Vec<&str> = self.pieces().chain(other.pieces()).collect();
        Self::growing(&parts, chars)
    }

    #[inline]
    pub fn push(&mut self, other: &Self) {
        if !self.push_in_place(other) {
            self.push_to_shared(other);
        }
    }

    fn push_to_shared(&mut self, other: &Self) {
        match self {
            Self::Pieces(pieces) => match pieces.whole.get() {
                Some(whole) => {
                    *self = whole.clone();
                    self.push(other);
                }
                None => Arc::make_mut(pieces).push(other),
            },
            _ if self.bytes() <= COPIED_BYTES_MAX => *self = self.followed_by(other),
            _ => {
                let mut pieces = Pieces {
                    pieces: vec![self.clone()],
                    bytes: self.bytes(),
                    chars: self.chars(),
                    whole: OnceLock::new(),
                };
                pieces.push(other);
                *self = Self::Pieces(Arc::new(pieces));
            }
        }
    }
}

impl Piece for Storage {
    fn bytes(&self) -> usize {
        Storage::bytes(self)
    }

    #[inline]
    fn push_in_place(&mut self, other: &Self) -> bool {
        if let Self::Growing(growing) = self
            && let Some(growing) = Arc::get_mut(growing)
        {
            growing.push(other.as_str(), other.chars());
            return true;
        }
        false
    }

    fn followed_by(&self, other: &Self) -> Self {
        Storage::followed_by(self, other)
    }

    fn copied(&self) -> Self {
        Self::Literal("").followed_by(self)
    }
}

impl Drop for Exact {
    fn drop(&mut self) {
        if self.0.is_unique() {
            limits::release(self.0.len() + ALLOCATION_BYTES);
        }
    }
}

impl Growing {
    const OVERHEAD_BYTES: usize = size_of::<Self>() + 2 * ALLOCATION_BYTES;

    #[inline]
    fn push(&mut self, text: &str, chars: usize) {
        limits::hold(text.len());
        if let Some(marks) = self.marks.get_mut() {
            add_marks(marks, self.text.len(), self.chars, text);
        }
        self.text.push_str(text);
        self.chars += chars;
    }

    fn marks(&self) -> &[usize] {
        self.marks.get_or_init(|| {
            let mut marks = Vec::new();
            add_marks(&mut marks, 0, 0, &self.text);
            marks
        })
    }
}

/// Extends the index of a string of this many bytes and chars to cover the appended `text`.
fn add_marks(marks: &mut Vec<usize>, bytes: usize, chars: usize, text: &str) {
    let skipped = chars.next_multiple_of(CHARS_PER_MARK) - chars;
    let marked = text.char_indices().skip(skipped).step_by(CHARS_PER_MARK);
    marks.extend(marked.map(|(at, _)| bytes + at));
}

impl Drop for Growing {
    fn drop(&mut self) {
        limits::release(self.text.len() + Self::OVERHEAD_BYTES);
    }
}

impl Pieces {
    #[cold]
    fn whole(&self) -> &str {
        let whole = self.whole.get_or_init(|| {
            let parts: Vec<&str> = self.pieces.iter().map(Storage::as_str).collect();
            // The limit is checked when the next value is created.
            limits::unmetered(|| Storage::growing(&parts, self.chars))
        });
        whole.as_str()
    }

    fn push(&mut self, other: &Storage) {
        self.bytes += other.bytes();
        self.chars += other.chars();
        // Another thread may have set it in the meantime.
        self.whole.take();
        pieces::push(&mut self.pieces, other);
    }
}
