//! Document text addressed by line and column in the negotiated encoding, and the mapping of
//! offsets across edits.

use super::protocol::{Position, Range};

/// The unit in which columns are counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Encoding {
    /// Bytes.
    Utf8,
    /// UTF-16 code units, which every editor supports.
    #[default]
    Utf16,
    /// Unicode code points.
    Utf32,
}

impl Encoding {
    /// Parses the name of an LSP position encoding.
    pub fn named(name: &str) -> Option<Self> {
        let all = [Self::Utf8, Self::Utf16, Self::Utf32];
        all.into_iter().find(|encoding| encoding.name() == name)
    }

    /// Returns the name that LSP uses for the encoding.
    pub fn name(self) -> &'static str {
        match self {
            Self::Utf8 => "utf-8",
            Self::Utf16 => "utf-16",
            Self::Utf32 => "utf-32",
        }
    }

    /// Returns the number of columns that `c` occupies.
    fn width(self, c: char) -> u32 {
        let width = match self {
            Self::Utf8 => c.len_utf8(),
            Self::Utf16 => c.len_utf16(),
            Self::Utf32 => 1,
        };
        width as u32
    }
}

/// A text with an index of its line starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Text {
    text: String,
    starts: Vec<usize>,
    encoding: Encoding,
}

impl Text {
    pub fn new(text: String, encoding: Encoding) -> Self {
        let newlines = text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n');
        let starts = std::iter::once(0)
            .chain(newlines.map(|(at, _)| at + 1))
            .collect();
        Self {
            text,
            starts,
            encoding,
        }
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Converts a position to a byte offset. A position past the end of its line, or of the text,
    /// is clamped to that end.
    pub fn offset(&self, position: Position) -> usize {
        let line = position.line as usize;
        let Some(&start) = self.starts.get(line) else {
            return self.text.len();
        };
        let end = self.starts.get(line + 1).copied();
        let whole = self.text.get(start..end.unwrap_or(self.text.len()));
        let line = whole.unwrap_or_default().trim_end_matches(['\r', '\n']);
        let mut units = 0;
        for (at, c) in line.char_indices() {
            if units >= position.character {
                return start + at;
            }
            units += self.encoding.width(c);
        }
        start + line.len()
    }

    /// Converts a byte offset to a position.
    pub fn position(&self, offset: usize) -> Position {
        let mut offset = offset.min(self.text.len());
        while !self.text.is_char_boundary(offset) {
            offset -= 1;
        }
        let line = self
            .starts
            .partition_point(|&start| start <= offset)
            .saturating_sub(1);
        let start = self.starts.get(line).copied().unwrap_or_default();
        let before = self.text.get(start..offset).unwrap_or_default();
        Position {
            line: u32::try_from(line).unwrap_or(u32::MAX),
            character: before.chars().map(|c| self.encoding.width(c)).sum(),
        }
    }

    /// Converts a byte range to a range of positions.
    pub fn range(&self, offsets: std::ops::Range<usize>) -> Range {
        Range {
            start: self.position(offsets.start),
            end: self.position(offsets.end),
        }
    }

    /// Returns the text with `range` replaced by `new`. Without a range, the whole text is
    /// replaced.
    #[must_use]
    pub fn changed(&self, range: Option<Range>, new: &str) -> Self {
        let Some(range) = range else {
            return Self::new(new.to_owned(), self.encoding);
        };
        let start = self.offset(range.start);
        let end = self.offset(range.end).max(start);
        let mut text = String::with_capacity(self.text.len() + new.len());
        text.push_str(self.text.get(..start).unwrap_or_default());
        text.push_str(new);
        text.push_str(self.text.get(end..).unwrap_or_default());
        Self::new(text, self.encoding)
    }
}

/// Maps offsets between an old and a new version of a text. Only offsets in their common prefix and
/// common suffix have a counterpart.
#[derive(Debug, Clone, Copy)]
pub struct Shift {
    prefix: usize,
    old_tail: usize,
    new_tail: usize,
}

impl Shift {
    pub fn between(old: &str, new: &str) -> Self {
        let (old, new) = (old.as_bytes(), new.as_bytes());
        let prefix = equal(old, new, |bytes, at, count| bytes.get(at..at + count));
        let rest = old.len().min(new.len()) - prefix;
        let suffix = equal(old, new, |bytes, at, count| {
            let end = bytes.len().checked_sub(at)?;
            bytes.get(end.checked_sub(count)?..end)
        });
        let suffix = suffix.min(rest);
        Self {
            prefix,
            old_tail: old.len() - suffix,
            new_tail: new.len() - suffix,
        }
    }

    /// Maps an offset in the new text to the old one. Returns `None` inside the edited region.
    pub fn to_old(self, offset: usize) -> Option<usize> {
        moved(offset, self.prefix, self.new_tail, self.old_tail)
    }

    /// Maps a range of the old text to the new one. Returns `None` if the range was edited.
    pub fn to_new(self, range: std::ops::Range<usize>) -> Option<std::ops::Range<usize>> {
        let start = moved(range.start, self.prefix, self.old_tail, self.new_tail)?;
        let end = moved(range.end, self.prefix, self.old_tail, self.new_tail)?;
        (end.checked_sub(start) == Some(range.len())).then_some(start..end)
    }

    /// Maps a range of the old text to the new one, resizing it to cover any edit inside it.
    pub fn stretched(self, range: std::ops::Range<usize>) -> std::ops::Range<usize> {
        let start = moved(range.start, self.prefix, self.old_tail, self.new_tail);
        let end = moved(range.end, self.prefix, self.old_tail, self.new_tail);
        start.unwrap_or(self.prefix)..end.unwrap_or(self.new_tail)
    }
}

fn moved(offset: usize, prefix: usize, tail: usize, new_tail: usize) -> Option<usize> {
    if offset <= prefix {
        return Some(offset);
    }
    Some(new_tail + offset.checked_sub(tail)?)
}

/// Returns the length of the common prefix or suffix of `one` and `two`. `part(bytes, at, count)`
/// must skip `at` bytes and return the next `count`, working from the start for a prefix and from
/// the end for a suffix.
fn equal<'a>(
    one: &'a [u8],
    two: &'a [u8],
    part: impl Fn(&'a [u8], usize, usize) -> Option<&'a [u8]>,
) -> usize {
    let mut count = 0;
    for step in [4096, 64, 1] {
        while let (Some(a), Some(b)) = (part(one, count, step), part(two, count, step))
            && a == b
        {
            count += step;
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(line: u32, character: u32) -> Position {
        Position { line, character }
    }

    #[test]
    fn columns_use_the_negotiated_encoding() {
        for (name, column) in [("utf-8", 6 + 3), ("utf-16", 3 + 1), ("utf-32", 2 + 1)] {
            let encoding = Encoding::named(name).unwrap();
            let text = Text::new("a\r\nä😀€b\n".to_owned(), encoding);
            assert_eq!(text.position(3 + 2 + 4 + 3), at(1, column), "{name}");
            assert_eq!(text.offset(at(1, column)), 3 + 2 + 4 + 3, "{name}");
            assert_eq!(text.offset(at(0, 99)), 1, "the end of the line, before CR");
            assert_eq!(text.offset(at(99, 0)), text.as_str().len());
        }
        assert_eq!(Encoding::named("latin-1"), None);
    }

    #[test]
    fn change_replaces_its_range() {
        let text = Text::new("one\n😀two\n".to_owned(), Encoding::Utf16);
        let range = Range {
            start: at(1, 2),
            end: at(1, 5),
        };
        assert_eq!(text.changed(Some(range), "2").as_str(), "one\n😀2\n");
        assert_eq!(text.changed(None, "x").as_str(), "x");
    }

    #[test]
    fn offsets_shift_with_earlier_edits() {
        let shift = Shift::between("aaa bbb ccc", "aaa xbbbx ccc");
        assert_eq!(shift.to_old(2), Some(2));
        assert_eq!(shift.to_old(10), Some(8));
        assert_eq!(shift.to_old(6), None);
        assert_eq!(shift.to_new(8..11), Some(10..13));
        assert_eq!(shift.to_new(4..7), None);
        let same = Shift::between("abc", "abc");
        assert_eq!(same.to_new(0..3), Some(0..3));
    }

    #[test]
    fn common_prefix_and_suffix_do_not_overlap() {
        let shift = Shift::between("aa", "aaa");
        assert_eq!(shift.to_new(0..2), Some(0..2));
        let shift = Shift::between("aaa", "aa");
        assert_eq!(shift.to_old(2), Some(2));
    }
}
