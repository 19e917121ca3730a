//! Parses source code into a syntax tree, in four steps:
//!
//! - `split` divides the file into *pieces* that are parsed independently, usually one per
//!   top-level declaration.
//! - `scan` checks each piece for errors that a grammar reports poorly, limits nesting, and strips
//!   comments and whitespace.
//! - The pest grammar `cmsl.pest` parses the stripped text, and skips invalid parts.
//! - `build` turns pest's parse tree into the syntax tree, and calls `explain` to diagnose the text
//!   that the grammar skipped.
//!
//! `incremental` runs these steps for a file that is being edited, on the changed pieces only.

mod brackets;
mod build;
mod explain;
mod grammar;
mod incremental;
mod nesting;
mod piece;
mod scan;
mod split;
mod squeeze;
#[cfg(test)]
mod tests;

use crate::ast::File;
use crate::diagnostic::NOT_TEXT;
use crate::source::{InvalidText, SOURCE_BYTES_MAX};
use crate::{Diagnostic, FileId, Sources, Span};
use build::Names;
pub(crate) use build::Node;
pub(crate) use explain::{skip_blank, token};
pub(crate) use grammar::Rule;
pub use incremental::{Document, Map, Reading};
use piece::TreeAssembler;
pub(crate) use squeeze::would_join;

/// Maximum number of syntax errors reported per file. Users fix the first errors first, so more
/// would not help.
const DIAGNOSTICS_MAX: usize = 200;

/// Parses a file. Always returns a tree, in which invalid code appears as `Error` nodes, and the
/// diagnostics in source order.
#[must_use]
pub fn parse(sources: &Sources, file: FileId) -> (File, Vec<Diagnostic>) {
    let source = sources.source(file);
    let mut tree = TreeAssembler::new(file);
    if let Some(damage) = source.damage() {
        tree.report(damaged(file, damage, 0));
        return tree.finish();
    }
    let pieces = split::split(source.text());
    let parsed = piece::parse_all(file, source.text(), &pieces, &mut Names::default());
    for (piece, parsed) in pieces.into_iter().zip(parsed) {
        tree.add(piece.kind, piece.range, parsed);
    }
    tree.finish()
}

/// Returns the raw parse tree of a file that has no syntax errors. Used by the formatter.
pub(crate) fn nodes(sources: &Sources, file: FileId) -> Vec<Node> {
    piece::nodes(file, sources.source(file).text())
}

/// Creates the diagnostic for a file that is not valid text. `base` is added to its offset.
fn damaged(file: FileId, damage: InvalidText, base: usize) -> Diagnostic {
    let (at, message, help) = match damage {
        InvalidText::TooLarge => (
            0,
            format!("the file is larger than {SOURCE_BYTES_MAX} bytes"),
            "split it and `import` the parts",
        ),
        InvalidText::NotUtf8 { at } => (
            at,
            "the file contains invalid UTF-8".to_owned(),
            "save the file with UTF-8 encoding",
        ),
        InvalidText::Nul { at } => (
            at,
            "the file contains a NUL character".to_owned(),
            "remove it, or write `\\0` inside a string or character literal",
        ),
    };
    Diagnostic::new(NOT_TEXT, span(file, base + at, base + at), message).help(help)
}

/// Creates a span. The offsets fit in `u32` because files are limited to [`SOURCE_BYTES_MAX`].
fn span(file: FileId, start: usize, end: usize) -> Span {
    let offset = |at: usize| u32::try_from(at).unwrap_or(u32::MAX);
    Span::new(file, offset(start), offset(end))
}
