//! Computes the source ranges that are affected by errors from the scanner, the pass that reports
//! unmatched brackets and lexical errors before the grammar runs.
//!
//! Each mistake in the source should produce one diagnostic. A grammar error near a scanner error
//! is assumed to be a consequence of it, and is suppressed.

use crate::diagnostic::{Diagnostic, UNBALANCED, UNFINISHED_COMMENT};
use crate::{FileId, Span};

/// Returns the ranges affected by the scanner's diagnostics, sorted and merged so that no two
/// touch.
pub(super) fn all(text: &str, start: usize, diagnostics: &[Diagnostic]) -> Vec<Span> {
    let mut stretches: Vec<Span> = diagnostics
        .iter()
        .flat_map(|diagnostic| of(text, start, diagnostic))
        .collect();
    stretches.sort_unstable();
    let mut merged: Vec<Span> = Vec::with_capacity(stretches.len());
    for next in stretches {
        match merged.last_mut() {
            Some(last) if next.start <= last.end => last.end = last.end.max(next.end),
            _ => merged.push(next),
        }
    }
    merged
}

/// Whether a scanner error makes the structure of the surrounding code uncertain.
pub(super) fn obscures_structure(text: &str, diagnostic: &Diagnostic) -> bool {
    let at = diagnostic.span.start as usize;
    let is_brace = matches!(text.as_bytes().get(at), Some(b'{' | b'}'));
    diagnostic.code == UNFINISHED_COMMENT || (diagnostic.code == UNBALANCED && is_brace)
}

/// Returns the ranges affected by one scanner error.
pub(super) fn of(text: &str, start: usize, diagnostic: &Diagnostic) -> Vec<Span> {
    let span = diagnostic.span;
    let at = span.start as usize;
    let byte = text.as_bytes().get(at).copied();
    let brace = byte.filter(|_| diagnostic.code == UNBALANCED);
    match brace {
        _ if diagnostic.code == UNFINISHED_COMMENT => vec![stretch(span.file, at, text.len())],
        // The matching brace could be missing anywhere in the item.
        Some(b'}') => vec![stretch(
            span.file,
            item_start(text, start, at),
            line_end(text, at),
        )],
        Some(b'{') => vec![stretch(span.file, item_start(text, start, at), text.len())],
        _ => {
            let labels = diagnostic.labels.iter().map(|label| label.span);
            let places = std::iter::once(span).chain(labels);
            places
                .map(|place| {
                    let end = line_end(text, place.end as usize);
                    stretch(place.file, place.start as usize, end)
                })
                .collect()
        }
    }
}

fn stretch(file: FileId, start: usize, end: usize) -> Span {
    crate::parse::span(file, start, end)
}

fn line_end(text: &str, at: usize) -> usize {
    let rest = text.get(at..).unwrap_or_default();
    at + rest.find('\n').unwrap_or(rest.len())
}

/// Guesses where the top-level declaration that contains offset `at` starts. Searches backwards
/// from `at` to `first` for a line that begins with an unindented letter, and returns `first` if
/// there is none.
fn item_start(text: &str, first: usize, at: usize) -> usize {
    let before = text.get(first..line_end(text, at)).unwrap_or_default();
    let mut end = first + before.len();
    for line in before.split('\n').rev() {
        let start = end - line.len();
        let begins = line
            .bytes()
            .next()
            .is_some_and(|byte| byte.is_ascii_alphabetic());
        if begins && start <= at {
            return start;
        }
        end = start.saturating_sub(1);
    }
    first
}
