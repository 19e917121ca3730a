//! Compiler errors and warnings. Each has a code, a source location and a help line that suggests a
//! fix.
//!
//! Every phase produces [`Diagnostic`]s, and codespan-reporting renders them. A [`Code`] carries
//! the page that `cmsl explain` prints. The [`rules!`](crate::rules) macro takes that page from the
//! code's doc comment, so the two cannot drift apart.

mod catalogue;
mod render;
mod syntax;

use std::fmt;

use crate::Span;

pub use catalogue::{Code, Rule, Severity};
pub use render::{Colours, render};
pub use syntax::*;

/// An error or warning about a program.
#[derive(Debug, Clone)]
pub struct Diagnostic {
    /// The rule that was violated, which also determines the severity.
    pub code: Code,
    /// One-line description of the problem, without a trailing full stop.
    pub message: String,
    /// The primary location, which is underlined.
    pub span: Span,
    /// Text shown under the primary location; may be empty.
    pub note: String,
    /// Secondary locations.
    pub labels: Vec<Label>,
    /// A suggested fix.
    pub help: Option<String>,
    /// The edits that carry out the help, if it is certain enough. They do not overlap.
    pub fix: Box<[Edit]>,
}

/// A replacement of source text.
#[derive(Debug, Clone)]
pub struct Edit {
    pub span: Span,
    pub text: String,
}

/// A secondary location of a diagnostic.
#[derive(Debug, Clone)]
pub struct Label {
    /// The source range to underline.
    pub span: Span,
    /// Explains how this location relates to the diagnostic.
    pub message: String,
}

impl Diagnostic {
    /// Creates a diagnostic without a note, labels or help.
    pub fn new(code: Code, span: Span, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            span,
            note: String::new(),
            labels: Vec::new(),
            help: None,
            fix: Box::default(),
        }
    }

    /// Sets the text shown under the primary location.
    #[must_use]
    pub fn note(mut self, note: impl Into<String>) -> Self {
        self.note = note.into();
        self
    }

    /// Adds a secondary location.
    #[must_use]
    pub fn label(mut self, span: Span, message: impl Into<String>) -> Self {
        self.labels.push(Label {
            span,
            message: message.into(),
        });
        self
    }

    /// Sets the suggested fix.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// Adds an edit to the fix.
    #[must_use]
    pub fn replace(mut self, span: Span, text: impl Into<String>) -> Self {
        let text = text.into();
        self.fix = self.fix.into_iter().chain([Edit { span, text }]).collect();
        self
    }

    /// Adds an edit that inserts text at the start of `span`.
    #[must_use]
    pub fn insert_before(self, span: Span, text: impl Into<String>) -> Self {
        self.replace(Span::new(span.file, span.start, span.start), text)
    }

    /// Adds an edit that inserts text at the end of `span`.
    #[must_use]
    pub fn insert_after(self, span: Span, text: impl Into<String>) -> Self {
        self.replace(Span::new(span.file, span.end, span.end), text)
    }

    /// Returns the severity of the diagnostic's code.
    #[must_use]
    pub fn severity(&self) -> Severity {
        self.code.severity()
    }

    /// Whether this diagnostic makes the compilation fail.
    #[must_use]
    pub fn is_error(&self) -> bool {
        self.severity() == Severity::Error
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}[{}]: {}", self.severity(), self.code, self.message)
    }
}

/// Sorts diagnostics by source location and removes duplicates.
pub fn sort(diagnostics: &mut Vec<Diagnostic>) {
    diagnostics.sort_by_key(|diagnostic| (diagnostic.span, diagnostic.code));
    diagnostics.dedup_by(|a, b| a.span == b.span && a.code == b.code && a.message == b.message);
}

/// Names longer than this get no spelling suggestions.
const NAME_BYTES_MAX: usize = 64;

/// Returns the candidate most similar to an unknown name, for a "did you mean" hint.
///
/// The edit distance may be at most a third of the name's length (but a distance of 1 is always
/// allowed). It must also be less than the length of the longer name, so that the two have
/// something in common. Exact matches are ignored, and the first candidate wins a tie.
pub fn nearest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let limit = (name.chars().count() / 3).max(1);
    candidates
        .into_iter()
        .filter_map(|candidate| {
            let distance = distance(name, candidate, limit)?;
            let letters = name.chars().count().max(candidate.chars().count());
            (0 < distance && distance < letters).then_some((distance, candidate))
        })
        .min_by_key(|&(distance, _)| distance)
        .map(|(_, candidate)| candidate)
}

/// Returns the edit distance, counting a swap of adjacent characters as one edit, or `None` if it
/// exceeds `limit`.
///
/// One error can trigger thousands of calls, and nearly all of them exceed the limit. The
/// computation therefore stops as soon as a whole row of the distance table exceeds it.
fn distance(a: &str, b: &str, limit: usize) -> Option<usize> {
    let (a, b) = (a.as_bytes(), b.as_bytes());
    if a.len().abs_diff(b.len()) > limit || a.len().max(b.len()) > NAME_BYTES_MAX {
        return None;
    }
    // Each row holds the distances between one prefix of `a` and every prefix of `b`.
    let mut rows = [[0_usize; NAME_BYTES_MAX + 1]; 3];
    let [before_last, last, row] = &mut rows;
    let (mut before_last, mut last, mut row) = (before_last, last, row);
    (0..=b.len())
        .zip(last.iter_mut())
        .for_each(|(j, place)| *place = j);
    for (i, &x) in a.iter().enumerate() {
        let mut left = i + 1;
        let mut least = left;
        let (mut diagonal, mut swap) = (i, usize::MAX / 2);
        let mut before = None;
        let cells = b.iter().zip(last.iter().skip(1)).zip(before_last.iter());
        let swaps = i.checked_sub(1).and_then(|i| a.get(i));
        for (((&y, &above), &before_swap), cell) in cells.zip(row.iter_mut().skip(1)) {
            let mut best = (diagonal + usize::from(x != y))
                .min(above + 1)
                .min(left + 1);
            if swaps == Some(&y) && before == Some(x) {
                best = best.min(swap + 1);
            }
            *cell = best;
            least = least.min(best);
            (left, diagonal, swap, before) = (best, above, before_swap, Some(y));
        }
        if let Some(first) = row.first_mut() {
            *first = i + 1;
        }
        if least > limit {
            return None;
        }
        (before_last, last, row) = (last, row, before_last);
    }
    last.get(b.len())
        .copied()
        .filter(|&distance| distance <= limit)
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn nearest_matches_only_small_typos() {
        let names = ["replicas", "tolerance", "hosts"];
        assert_eq!(nearest("replcias", names), Some("replicas"));
        assert_eq!(nearest("host", names), Some("hosts"));
        assert_eq!(nearest("database", names), None);
        assert_eq!(nearest("hosts", names), None);
    }
}
