//! Produces the "squeezed" text that the grammar parses. Comments are removed, and a space remains
//! only where two tokens would otherwise merge, so the grammar needs no general whitespace rule.

/// Squeezed text, with a mapping back to offsets in the original source.
pub(super) struct Squeezed {
    pub text: String,
    /// Sorted by offset in both the squeezed text and the source.
    gaps: Vec<Gap>,
    /// Length of the original source.
    length: usize,
}

/// A point at which the distance between the two texts changes. From squeezed offset `at` up to the
/// next gap, adding `removed` gives the source offset. `removed` is negative if more bytes were
/// inserted than removed.
struct Gap {
    at: u32,
    removed: i32,
}

impl Squeezed {
    /// Converts a squeezed offset to a source offset.
    pub fn original(&self, at: usize) -> usize {
        let after = self.gaps.partition_point(|gap| gap.at as usize <= at);
        let gap = after.checked_sub(1).and_then(|last| self.gaps.get(last));
        self.add(at, gap)
    }

    /// Returns a cursor for converting offsets in ascending order.
    pub fn walk(&self) -> Walk<'_> {
        Walk {
            squeezed: self,
            next: 0,
        }
    }

    fn add(&self, at: usize, gap: Option<&Gap>) -> usize {
        let removed = gap.map_or(0, |gap| gap.removed as isize);
        at.saturating_add_signed(removed).min(self.length)
    }
}

/// Converts ascending offsets in a single pass over the gaps.
pub(super) struct Walk<'a> {
    squeezed: &'a Squeezed,
    next: usize,
}

impl Walk<'_> {
    /// Converts a squeezed offset to a source offset. Offsets must not decrease between calls.
    pub fn original(&mut self, at: usize) -> usize {
        let gaps = &self.squeezed.gaps;
        while gaps.get(self.next).is_some_and(|gap| gap.at as usize <= at) {
            self.next += 1;
        }
        let gap = self.next.checked_sub(1).and_then(|last| gaps.get(last));
        self.squeezed.add(at, gap)
    }

    /// Returns the source offset just past the byte at `at`. Offsets must not decrease between
    /// calls.
    pub fn after(&mut self, at: usize) -> usize {
        (self.original(at) + 1).min(self.squeezed.length)
    }
}

/// Builds a [`Squeezed`] while the scanner walks over the source.
pub(super) struct Squeezer<'a> {
    source: &'a str,
    text: String,
    gaps: Vec<Gap>,
    /// The `removed` value of the last gap, or `None` if the next run of text needs a new gap.
    removed: Option<i32>,
    /// Source offset up to which the text has been copied or skipped.
    done: usize,
}

impl<'a> Squeezer<'a> {
    /// Creates a squeezer that ignores the source before `start`.
    pub fn new(source: &'a str, start: usize) -> Self {
        let length = source.len() - start.min(source.len());
        Self {
            source,
            text: String::with_capacity(length),
            gaps: Vec::with_capacity(length / 8),
            removed: Some(0),
            done: start,
        }
    }

    /// Inserts `missing` before source offset `at`. Calls must be made in source order.
    pub fn insert(&mut self, at: usize, missing: &str) {
        self.take_to(at);
        self.text.push_str(missing);
        self.removed = None;
    }

    /// Skips `start..end` of the source. Calls must be made in source order.
    pub fn leave_out(&mut self, start: usize, end: usize) {
        self.take_to(start);
        self.done = end;
    }

    fn take_to(&mut self, end: usize) {
        let run = self.source.get(self.done..end).unwrap_or_default();
        let Some(first) = run.bytes().next() else {
            return;
        };
        if let Some(last) = self.text.bytes().next_back()
            && would_join(last, first)
        {
            self.text.push(' ');
        }
        let removed = signed(self.done) - signed(self.text.len());
        if self.removed != Some(removed) {
            self.removed = Some(removed);
            self.gaps.push(Gap {
                at: number(self.text.len()),
                removed,
            });
        }
        self.text.push_str(run);
        self.done = end;
    }

    /// Copies the rest of the source and appends `missing`.
    pub fn finish(mut self, missing: &str) -> Squeezed {
        self.take_to(self.source.len());
        self.text.push_str(missing);
        Squeezed {
            text: self.text,
            gaps: self.gaps,
            length: self.source.len(),
        }
    }
}

/// Whether two characters could be read as one token if the space between them were removed.
pub(crate) fn would_join(last: u8, first: u8) -> bool {
    let word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'.';
    let operator = |byte: u8| b"+-*/%<>=!&|^~:".contains(&byte);
    (word(last) && word(first))
        || (operator(last) && (first == last || first == b'=' || (last == b'-' && first == b'>')))
}

/// Converts an offset to `u32`. It always fits, because the size of a source file is limited.
fn number(value: usize) -> u32 {
    u32::try_from(value).unwrap_or(u32::MAX)
}

fn signed(value: usize) -> i32 {
    i32::try_from(value).unwrap_or(i32::MAX)
}
