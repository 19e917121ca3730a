//! The source files of one compilation, and spans that point into them.
//!
//! Adding a file never fails. If it is too large, is not UTF-8 or contains NUL bytes, the problem
//! is recorded as `InvalidText` and reported when the file is parsed. A byte order mark is removed,
//! and offsets count from the first byte after it.

use std::fmt;
use std::ops::Range;

/// Maximum size of a source file, in bytes.
pub const SOURCE_BYTES_MAX: usize = 16 << 20;

/// Identifies a source file by the order in which it was added to [`Sources`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct FileId(u32);

impl FileId {
    /// Returns the id of the file with the given zero-based index.
    #[must_use]
    pub fn at(index: u32) -> Self {
        Self(index)
    }

    /// Returns the zero-based index of the file.
    #[must_use]
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

/// A range of bytes in a source file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Span {
    /// The file that the offsets refer to.
    pub file: FileId,
    /// Offset of the first byte.
    pub start: u32,
    /// Offset just past the last byte.
    pub end: u32,
}

impl Span {
    /// Creates a span of the bytes `start..end` of `file`.
    #[must_use]
    pub fn new(file: FileId, start: u32, end: u32) -> Self {
        Self { file, start, end }
    }

    /// Returns the smallest span that covers both spans, which must be in the same file.
    #[must_use]
    pub fn to(self, other: Self) -> Self {
        Self {
            file: self.file,
            start: self.start.min(other.start),
            end: self.end.max(other.end),
        }
    }

    /// Returns the span as a range of byte offsets.
    #[must_use]
    pub fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }
}

impl fmt::Debug for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}..{}", self.file.0, self.start, self.end)
    }
}

/// A line and column, as shown to the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// Line number, starting at 1.
    pub line: u32,
    /// Column in characters (not bytes), starting at 1.
    pub column: u32,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.line, self.column)
    }
}

/// The reason why a file is not valid source text, detected before parsing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InvalidText {
    TooLarge,
    NotUtf8 { at: usize },
    Nul { at: usize },
}

/// One source file.
#[derive(Debug, Clone)]
pub struct Source {
    name: String,
    text: String,
    line_starts: Vec<u32>,
    damage: Option<InvalidText>,
}

impl Source {
    fn new(name: String, bytes: Vec<u8>) -> Self {
        let (text, damage) = decode(bytes);
        let behind = |(newline, _)| u32::try_from(newline + 1).unwrap_or(u32::MAX);
        let line_starts = std::iter::once(0)
            .chain(text.match_indices('\n').map(behind))
            .collect();
        Self {
            name,
            text,
            line_starts,
            damage,
        }
    }

    /// Returns the file name shown in diagnostics.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the contents without a byte order mark. Invalid UTF-8 is replaced with U+FFFD, and a
    /// file that is too large is empty.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the text that `span` covers, or an empty string if the span is out of bounds.
    #[must_use]
    pub fn slice(&self, span: Span) -> &str {
        self.text.get(span.range()).unwrap_or_default()
    }

    /// Returns the line and column of a byte offset. An offset past the end counts as the end.
    #[must_use]
    pub fn position(&self, offset: u32) -> Position {
        let line = self.line_index(offset as usize);
        let start = self.line_start(line).unwrap_or_default();
        let mut end = (offset as usize).clamp(start, self.text.len());
        while !self.text.is_char_boundary(end) {
            end -= 1;
        }
        let before = self.text.get(start..end).unwrap_or_default();
        Position {
            line: count(line),
            column: count(before.chars().count()),
        }
    }

    pub(crate) fn damage(&self) -> Option<InvalidText> {
        self.damage
    }

    pub(crate) fn line_index(&self, offset: usize) -> usize {
        self.line_starts
            .partition_point(|&start| start as usize <= offset)
            .saturating_sub(1)
    }

    /// Returns the offset at which a zero-based line starts. The line after the last one starts at
    /// the end of the text.
    pub(crate) fn line_start(&self, line: usize) -> Option<usize> {
        match self.line_starts.get(line) {
            Some(&start) => Some(start as usize),
            None if line == self.line_starts.len() => Some(self.text.len()),
            None => None,
        }
    }
}

/// Converts a zero-based index to a one-based number.
fn count(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX).saturating_add(1)
}

pub(crate) fn decode(mut bytes: Vec<u8>) -> (String, Option<InvalidText>) {
    if bytes.len() > SOURCE_BYTES_MAX {
        return (String::new(), Some(InvalidText::TooLarge));
    }
    if bytes.starts_with(b"\xef\xbb\xbf") {
        bytes.drain(..3);
    }
    // Classic Mac OS ended lines with a carriage return. Next to line feeds, it is only white space.
    if !bytes.trim_ascii_end().contains(&b'\n') && !bytes.ends_with(b"\r\n") {
        for byte in bytes.iter_mut().filter(|byte| **byte == b'\r') {
            *byte = b'\n';
        }
    }
    let (text, damage) = match String::from_utf8(bytes) {
        Ok(text) => (text, None),
        Err(error) => {
            let at = error.utf8_error().valid_up_to();
            let text = String::from_utf8_lossy(error.as_bytes()).into_owned();
            (text, Some(InvalidText::NotUtf8 { at }))
        }
    };
    let damage = damage.or_else(|| text.find('\0').map(|at| InvalidText::Nul { at }));
    (text, damage)
}

/// All source files of one compilation.
#[derive(Debug, Clone, Default)]
pub struct Sources {
    files: Vec<Source>,
}

impl Default for &Sources {
    fn default() -> Self {
        const { &Sources { files: Vec::new() } }
    }
}

impl Sources {
    /// Creates an empty set of files.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a file from its raw bytes. Encoding errors are reported when the file is parsed.
    pub fn add(&mut self, name: impl Into<String>, bytes: impl Into<Vec<u8>>) -> FileId {
        let id = FileId(u32::try_from(self.files.len()).expect("fewer than 2^32 source files"));
        self.files.push(Source::new(name.into(), bytes.into()));
        id
    }

    /// Appends a newline and `text` to a file, and returns the offset at which `text` starts. The
    /// line table is not updated, so line and column numbers are not valid for the appended text.
    pub(crate) fn append(&mut self, file: FileId, text: &str) -> usize {
        let Some(source) = self.files.get_mut(file.index()) else {
            return 0;
        };
        source.text.push('\n');
        let start = source.text.len();
        source.text.push_str(text);
        start
    }

    /// Discards the contents of a file.
    pub(crate) fn clear(&mut self, file: FileId) {
        if let Some(source) = self.files.get_mut(file.index()) {
            source.text.clear();
        }
    }

    /// Returns the file with the given id.
    ///
    /// # Panics
    /// Panics if the id is out of range, which means that it belongs to a different `Sources`.
    #[must_use]
    pub fn source(&self, file: FileId) -> &Source {
        self.files
            .get(file.index())
            .expect("the file id belongs to this `Sources`")
    }

    /// Returns the text that `span` covers.
    #[must_use]
    pub fn slice(&self, span: Span) -> &str {
        self.source(span.file).slice(span)
    }

    /// Returns the line and column at which `span` starts.
    #[must_use]
    pub fn position(&self, span: Span) -> Position {
        self.source(span.file).position(span.start)
    }

    /// Iterates over the files in the order in which they were added.
    pub fn iter(&self) -> impl Iterator<Item = (FileId, &Source)> {
        (0..).map(FileId).zip(&self.files)
    }
}
