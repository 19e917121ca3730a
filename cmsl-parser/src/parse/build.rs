//! Builds the syntax tree from pest's *pairs*, each of which is one match of a grammar rule.
//!
//! The grammar fixes the order of the pairs, and [`Parts`] reads them in that order. The builder
//! also checks the rules that the grammar cannot express, for example that a number is in range and
//! that `invoke` is followed by a method call.
//!
//! The builder handles one *piece* of a file, usually a single top-level declaration. Before the
//! grammar runs, the *scanner* (see `scan`) has reported lexical errors and unmatched brackets in
//! the piece, and has removed its comments and whitespace.

mod class;
mod damage;
mod expr;
mod intern;
mod item;
mod literal;
mod operand;
mod pairs;
mod server;
mod stmt;
mod ty;

use std::sync::Arc;

pub(super) use intern::Names;
pub(crate) use pairs::Node;
pub(super) use pairs::Nodes;
use pairs::{Pair, Parts};
pub(super) use server::switch_help;

use super::grammar::Rule;
use super::squeeze::Squeezed;
use super::{DIAGNOSTICS_MAX, explain};
use crate::ast::{Comment, CommentKind, Doc, Item, Name, Path};
use crate::diagnostic::{Code, Diagnostic, KEYWORD, UNEXPECTED};
use crate::{FileId, Span};

/// Builds the syntax tree of one piece of a file.
pub(super) struct Builder<'a> {
    file: FileId,
    /// The original source, up to the end of the piece.
    text: &'a str,
    /// Offset of the piece in `text`.
    start: usize,
    /// The text that the grammar parsed: the piece without comments and unneeded whitespace.
    squeezed: &'a Squeezed,
    comments: Vec<Comment>,
    diagnostics: Vec<Diagnostic>,
    /// Number of leading entries in `diagnostics` that came from the scanner.
    scanned: usize,
    /// Sorted, disjoint ranges affected by scanner errors. Further errors in them are suppressed.
    damage: Vec<Span>,
    names: &'a mut Names,
    /// Whether earlier pieces have already produced `DIAGNOSTICS_MAX` diagnostics. If so, invalid
    /// text that the grammar skipped gets a generic message, which saves parsing it again to find
    /// the cause.
    pub(super) is_over_error_limit: bool,
}

impl<'a> Builder<'a> {
    pub(super) fn new(
        file: FileId,
        text: &'a str,
        start: usize,
        squeezed: &'a Squeezed,
        comments: Vec<Comment>,
        diagnostics: Vec<Diagnostic>,
        names: &'a mut Names,
    ) -> Self {
        let damage = damage::all(text, start, &diagnostics);
        Self {
            start,
            scanned: diagnostics.len(),
            file,
            text,
            squeezed,
            comments,
            diagnostics,
            damage,
            names,
            is_over_error_limit: false,
        }
    }

    /// Builds all items of the piece.
    pub(super) fn file(&mut self, mut pairs: Parts<'a>) -> Vec<Arc<Item>> {
        pairs
            .next()
            .map_or_else(Vec::new, |file| self.items(file.parts()))
    }

    /// Reports that the grammar rejected the whole piece. The grammar normally skips invalid text,
    /// so this only happens when the stack is too small.
    pub(super) fn refused(&mut self, error: &pest::error::Error<Rule>) {
        let message = format!("cannot parse the file: {}", error.variant.message());
        let span = super::span(self.file, 0, 0);
        self.error(
            UNEXPECTED,
            span,
            message,
            "split the file into smaller ones",
        );
    }

    /// Returns the comments and diagnostics, omitting builder errors in ranges that are affected by
    /// a scanner error.
    pub(super) fn finish(mut self) -> (Vec<Comment>, Vec<Diagnostic>) {
        let of_builder = self.diagnostics.split_off(self.scanned);
        let sound = of_builder
            .into_iter()
            .filter(|diagnostic| !self.is_damaged(diagnostic.span));
        let sound: Vec<Diagnostic> = sound.collect();
        self.diagnostics.extend(sound);
        (self.comments, self.diagnostics)
    }

    /// Returns the ranges whose structure is uncertain because of an unmatched brace or an
    /// unterminated comment.
    pub(super) fn uncertain_spans(&self) -> impl Iterator<Item = Span> {
        let scanned = self.diagnostics.get(..self.scanned).unwrap_or_default();
        let obscures_structure = scanned
            .iter()
            .filter(|wrong| damage::obscures_structure(self.text, wrong));
        obscures_structure.flat_map(|wrong| damage::of(self.text, self.start, wrong))
    }

    fn is_damaged(&self, span: Span) -> bool {
        let first = self
            .damage
            .partition_point(|damage| damage.end < span.start);
        self.damage
            .get(first)
            .is_some_and(|damage| damage.start <= span.end)
    }

    fn report(&mut self, diagnostic: Diagnostic) {
        if self.diagnostics.len() < DIAGNOSTICS_MAX {
            self.diagnostics.push(diagnostic);
        }
    }

    fn error(&mut self, code: Code, span: Span, message: impl Into<String>, help: &str) {
        self.report(Diagnostic::new(code, span, message).help(help));
    }

    /// Returns the diagnostic for a slip that the grammar accepted, in the statement around `span`.
    fn slip(&self, span: Span) -> Option<Diagnostic> {
        let (file, text, error) = (self.file, self.text, span.start as usize);
        if self.diagnostics.len() >= DIAGNOSTICS_MAX {
            return None;
        }
        let start = text
            .get(..error)?
            .rfind([';', '{', '}'])
            .map_or(0, |at| at + 1);
        explain::rewrite::diagnose(&explain::rewrite::Invalid {
            file,
            text,
            start,
            error,
            end: text.len(),
        })
    }

    fn keyword(&mut self, word: &str, span: Span) {
        if let Some(slip) = self.slip(span) {
            return self.report(slip);
        }
        let message = format!("`{word}` is a keyword and cannot be used here");
        let help = match word {
            "boolean" | "char" | "octet" | "short" | "int" | "long" | "float" | "double"
            | "string" | "void" => {
                "use a type before a name (`int n`) or as a type argument (`list<int> c`); it \
                 cannot be used as a name, and there are no pointers"
            }
            _ => "choose another name",
        };
        self.error(KEYWORD, span, message, help);
    }

    /// Reports text that the grammar skipped, unless the scanner already reported an error there.
    fn skipped(&mut self, pair: Pair<'a>) -> Span {
        let span = self.span(pair);
        let full = self.diagnostics.len() >= DIAGNOSTICS_MAX;
        if self.is_over_error_limit {
            self.error(
                UNEXPECTED,
                span,
                "syntax error",
                "fix the earlier errors first",
            );
        } else if !full && !self.is_damaged(span) {
            let region = explain::Region {
                file: self.file,
                text: self.text,
                squeezed: self.squeezed,
                piece: pair.squeezed(),
                start: pair.start(),
                rule: pair.rule(),
            };
            if let Some(diagnostic) = explain::explain(&region) {
                self.report(diagnostic);
            }
        }
        span
    }

    /// Returns the source span of a pair, without trailing whitespace.
    fn span(&self, pair: Pair<'a>) -> Span {
        super::span(self.file, pair.start(), pair.end())
    }

    /// Returns the doc comment that directly precedes offset `start`.
    fn doc(&self, start: u32) -> Option<Doc> {
        let after = self
            .comments
            .partition_point(|comment| comment.span.end <= start);
        let before = self.comments.get(..after)?;
        let mut from = start;
        let lines = before.iter().rev().take_while(|comment| {
            let between = self.text.get(comment.span.end as usize..from as usize);
            from = comment.span.start;
            comment.kind == CommentKind::Doc
                && between.is_some_and(|between| between.trim().is_empty())
        });
        let first = after.checked_sub(lines.count())?;
        let comments = before
            .get(first..)
            .filter(|comments| !comments.is_empty())?;
        let lines: Vec<&str> = comments
            .iter()
            .map(|comment| {
                let line = self.text.get(comment.span.range()).unwrap_or_default();
                let line = line.strip_prefix("///").unwrap_or(line).trim_end();
                line.strip_prefix(' ').unwrap_or(line)
            })
            .collect();
        let span = comments.first()?.span.to(comments.last()?.span);
        Some(Doc {
            text: lines.join("\n"),
            span,
        })
    }

    fn intern(&mut self, text: &str) -> Arc<str> {
        self.names.intern(text)
    }

    /// Builds a name from a pair that consists of a single token.
    fn name(&mut self, pair: Pair<'a>) -> Name {
        let text = pair.text();
        let start = pair.start();
        self.name_at(text, start)
    }

    fn name_at(&mut self, text: &'a str, start: usize) -> Name {
        let span = super::span(self.file, start, start + text.len());
        Name {
            text: self.intern(text),
            span,
        }
    }

    fn path(&mut self, pair: Pair<'a>) -> Path {
        let text = pair.text();
        let start = pair.start();
        if !text.as_bytes().contains(&b':') {
            let name = self.name_at(text, start);
            return Path {
                qualifiers: Vec::new(),
                span: name.span,
                name,
            };
        }
        let mut names = Vec::new();
        let mut at = pair.squeezed().start;
        for segment in text.split("::") {
            names.push(self.name_at(segment, self.squeezed.original(at)));
            at += segment.len() + 2;
        }
        let span = self.span(pair);
        let name = names.pop().expect("a path has at least one segment");
        Path {
            qualifiers: names,
            name,
            span,
        }
    }
}
