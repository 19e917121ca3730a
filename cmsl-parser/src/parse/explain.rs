//! Diagnoses text that the grammar skipped during error recovery.
//!
//! Such a *region* is parsed again with one of the grammar's `strict_…` rules, which fail instead
//! of skipping it. pest records what it tried at the furthest position reached. The message is
//! built from the tokens that were expected there and the token that was found.

mod expected;
mod first_word;
mod foreign;
mod message;
mod place;
pub(super) mod rewrite;
mod server;
mod slips;

use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use pest::Parser;
use pest::error::{Error, InputLocation};

use super::grammar::{Grammar, Rule};
use super::squeeze::Squeezed;
use crate::{Diagnostic, FileId};
use expected::Expected;
use place::ErrorSite;
pub(crate) use place::{skip_blank, token};

/// Invalid text that one of the grammar's recovery rules (`bad_…` or `stray`) skipped.
pub(super) struct Region<'a> {
    pub file: FileId,
    /// The original source.
    pub text: &'a str,
    pub squeezed: &'a Squeezed,
    /// Range of the region in `squeezed`, the source without comments and unneeded whitespace.
    pub piece: Range<usize>,
    /// Start offset of the region in the source.
    pub start: usize,
    pub rule: Rule,
}

impl Region<'_> {
    /// Returns the source offset of the first occurrence of `word` from the start of the region.
    fn find(&self, word: &str) -> Option<usize> {
        let rest = self.text.get(self.start..)?;
        rest.find(word).map(|at| self.start + at)
    }
}

/// Returns the diagnostic for a region. Returns `None` for a `try` that is followed by `finally` or
/// an invalid `catch`, because that clause is a region of its own and gets the diagnostic.
pub(super) fn explain(region: &Region<'_>) -> Option<Diagnostic> {
    let piece = region.squeezed.text.get(region.piece.clone());
    let piece = piece.unwrap_or_default();
    let recording = Recording::start();
    let failure = Grammar::parse(strict(region.rule, piece), piece).err();
    drop(recording);
    let furthest = region.piece.start + failure.as_ref().map_or(0, furthest);
    let furthest = region.squeezed.original(furthest);
    let place = ErrorSite::find(region.text, region.start, furthest);
    let expected = Expected::of(failure.as_ref());
    if place.first == "try" && matches!(place.found, "finally" | "catch") {
        return None;
    }
    Some(message::message(region, &place, &expected))
}

/// A guard that makes pest record its parse attempts. The setting is global, and makes parsing
/// several times slower on all threads.
struct Recording;

/// Number of `Recording` guards that currently exist.
static RECORDINGS: Mutex<usize> = Mutex::new(0);

impl Recording {
    fn start() -> Self {
        let mut count = RECORDINGS.lock().unwrap_or_else(PoisonError::into_inner);
        *count += 1;
        pest::set_error_detail(true);
        Self
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        let mut count = RECORDINGS.lock().unwrap_or_else(PoisonError::into_inner);
        *count -= 1;
        pest::set_error_detail(*count > 0);
    }
}

fn strict(rule: Rule, piece: &str) -> Rule {
    match rule {
        Rule::bad_item => Rule::strict_item,
        Rule::bad_extern_item => Rule::strict_extern_item,
        Rule::bad_member => Rule::strict_member,
        _ if piece.starts_with("case") || piece.starts_with("default") => Rule::strict_section,
        _ => Rule::strict_statement,
    }
}

fn furthest(error: &Error<Rule>) -> usize {
    let tried = error
        .parse_attempts()
        .map_or(0, |attempts| attempts.max_position);
    let failed = match error.location {
        InputLocation::Pos(at) | InputLocation::Span((at, _)) => at,
    };
    tried.max(failed)
}
