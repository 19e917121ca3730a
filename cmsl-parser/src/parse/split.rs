//! Splits a file into *pieces* that are parsed independently: items (declarations at the top level
//! of a file or module), module headers and module ends.
//!
//! A piece ends where an item can end, at a `;` or `}` outside any brackets. It starts where the
//! previous piece ended, so it includes the comments before its item. The tree of a piece depends
//! only on its text, so an editor needs to reparse only the pieces that changed. If the braces are
//! unbalanced, a piece ends before the next line whose indentation suggests a new item. A missing
//! brace then affects only the item that lacks it.

use super::brackets::{Brackets, Lines};
use super::scan::{block_comment_end, line_end, literal_end, word_end};
use crate::words;
use std::ops::Range;

/// Maximum module nesting depth at which a module is still split into pieces.
const MODULES_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// One or more items, usually one.
    Items,
    /// `module name {`
    Head,
    /// The `}` of a module.
    End,
}

/// A part of a file that can be parsed on its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    pub kind: Kind,
    /// Byte range in the source.
    pub range: Range<usize>,
    /// Number of enclosing modules.
    pub modules: usize,
}

/// Whether `word` can start a line inside an item but cannot start an item.
fn is_inside(word: &str) -> bool {
    matches!(word, "post" | "pre" | "when")
        || (words::is_non_type_keyword(word) && !words::ITEMS.contains(&word))
}

/// Splits a file into pieces. If its braces are unbalanced, splits again using indentation.
pub fn split(text: &str) -> Vec<Piece> {
    let mut pieces = Splitter::new(text, false);
    pieces.run();
    if !pieces.unbalanced {
        return pieces.pieces;
    }
    let mut pieces = Splitter::new(text, true);
    pieces.run();
    pieces.pieces
}

/// Progress in matching `module name {` at the start of the current piece.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HeaderState {
    Nothing,
    Module,
    Name,
    /// `module name was …`
    Former,
    Other,
}

struct Splitter<'a> {
    text: &'a str,
    by_column: bool,
    unbalanced: bool,
    at: usize,
    /// Start offset of the current piece.
    start: usize,
    /// End offset of the last token of the current piece.
    end: usize,
    /// Column of the piece's first token, or `usize::MAX` if that token does not start a line.
    column: usize,
    met: HeaderState,
    brackets: Brackets,
    lines: Lines,
    /// Columns of the open modules.
    modules: Vec<usize>,
    pieces: Vec<Piece>,
}

impl<'a> Splitter<'a> {
    fn new(text: &'a str, by_column: bool) -> Self {
        Self {
            text,
            by_column,
            unbalanced: false,
            at: 0,
            start: 0,
            end: 0,
            column: 0,
            met: HeaderState::Nothing,
            brackets: Brackets::new(by_column),
            lines: Lines::new(),
            modules: Vec::new(),
            pieces: Vec::new(),
        }
    }

    fn run(&mut self) {
        let mut after_for = false;
        while let Some(&byte) = self.text.as_bytes().get(self.at) {
            let start = self.at;
            let of_for = std::mem::take(&mut after_for);
            let next = self.text.as_bytes().get(start + 1);
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' => {
                    self.at = self.lines.blanks(self.text, start);
                    after_for = of_for;
                    continue;
                }
                b'/' if next == Some(&b'/') => {
                    self.at = line_end(self.text, start);
                    continue;
                }
                b'/' if next == Some(&b'*') => {
                    self.at = block_comment_end(self.text, start).unwrap_or(self.text.len());
                    continue;
                }
                b'a'..=b'z' | b'A'..=b'Z' | b'_' => {
                    self.at = word_end(self.text, start);
                    let word = self.text.get(start..self.at).unwrap_or_default();
                    after_for = matches!(word, "for" | "every");
                    self.word(word);
                }
                b'"' | b'\'' => {
                    self.at = literal_end(self.text, start).0;
                    self.token(byte);
                }
                b'(' | b'[' | b'{' => self.open(byte, of_for),
                b')' | b']' | b'}' => self.close(byte),
                b';' => {
                    self.at += 1;
                    self.brackets.semicolon();
                    self.token(byte);
                    self.end = self.at;
                    if self.brackets.is_empty() && !self.next_is_nested() {
                        self.cut(Kind::Items);
                    }
                }
                _ => {
                    self.at += 1;
                    self.token(byte);
                }
            }
            self.end = self.at;
        }
        self.unbalanced |= self.brackets.has_brace() || !self.modules.is_empty();
        self.end = self.text.len();
        self.cut(Kind::Items);
        while self.modules.pop().is_some() {
            self.missing_end();
        }
    }

    /// Adds an empty piece for a module's missing `}`.
    fn missing_end(&mut self) {
        self.push(Kind::End, self.start..self.start);
    }

    fn push(&mut self, kind: Kind, range: Range<usize>) {
        self.pieces.push(Piece {
            kind,
            range,
            modules: self.modules.len(),
        });
    }

    /// Ends the current piece after its last token.
    fn cut(&mut self, kind: Kind) {
        if self.start < self.end {
            self.push(kind, self.start..self.end);
        }
        self.start = self.end;
        self.met = HeaderState::Nothing;
    }

    /// Records a token as part of the current piece.
    fn token(&mut self, byte: u8) {
        if self.met == HeaderState::Nothing {
            self.column = self.lines.column().unwrap_or(usize::MAX);
            self.met = HeaderState::Other;
        } else if self.brackets.is_empty()
            && !matches!(
                (self.met, byte),
                (_, b'{') | (HeaderState::Former, b':' | b',')
            )
        {
            self.met = HeaderState::Other;
        }
        self.lines.token(byte);
    }

    fn word(&mut self, word: &str) {
        if let Some(column) = self.lines.column()
            && self.by_column
            && !is_inside(word)
        {
            self.begins_item(column);
        }
        let met = match (self.met, word) {
            (HeaderState::Nothing, "module") => HeaderState::Module,
            (HeaderState::Module, _) => HeaderState::Name,
            (HeaderState::Name, "was") | (HeaderState::Former, _) => HeaderState::Former,
            _ => HeaderState::Other,
        };
        self.token(b'a');
        self.met = met;
    }

    /// Handles a line that may start an item at `column`. Ends the current piece unless the line is
    /// indented further than that piece, then closes the modules that are indented at least as far
    /// as the line.
    fn begins_item(&mut self, column: usize) {
        if self.met != HeaderState::Nothing && self.column != usize::MAX && column <= self.column {
            self.brackets.clear();
            self.cut(Kind::Items);
        }
        while self.met == HeaderState::Nothing
            && let Some(&module) = self.modules.last()
            && column <= module
            && module != usize::MAX
        {
            self.modules.pop();
            self.missing_end();
        }
    }

    fn open(&mut self, byte: u8, of_for: bool) {
        let has_head = matches!(self.met, HeaderState::Name | HeaderState::Former);
        let is_module = byte == b'{' && has_head && self.brackets.is_empty();
        let start = self.at;
        self.at += 1;
        if byte == b'{' {
            self.brackets.block(&self.lines);
        }
        self.token(byte);
        self.end = self.at;
        if is_module && self.modules.len() < MODULES_MAX {
            self.cut(Kind::Head);
            self.modules.push(self.column);
        } else {
            self.brackets.open(byte, start, of_for, &self.lines);
        }
    }

    fn close(&mut self, byte: u8) {
        let column = self.lines.column();
        let (_, found) = self.brackets.close(byte, &self.lines);
        let ends_module = byte == b'}' && !found && self.is_end(column);
        self.unbalanced |= byte == b'}' && !found && !ends_module;
        if ends_module && self.met != HeaderState::Nothing {
            // An unfinished item before the module's `}` becomes a separate piece.
            self.brackets.clear();
            self.cut(Kind::Items);
        }
        self.at += 1;
        self.token(byte);
        self.end = self.at;
        if ends_module {
            self.modules.pop();
            self.cut(Kind::End);
        } else if byte == b'}'
            && self.brackets.is_empty()
            && !self.continues()
            && !self.next_is_nested()
        {
            self.cut(Kind::Items);
        }
    }

    /// Whether an otherwise unmatched `}` closes the innermost module.
    fn is_end(&self, column: Option<usize>) -> bool {
        match (self.modules.last(), column.filter(|_| self.by_column)) {
            (Some(&module), Some(column)) => module == usize::MAX || column <= module,
            (Some(_), None) => true,
            (None, _) => false,
        }
    }

    /// Whether the layout shows that the next token belongs to the current item: it is on the same
    /// line, is indented further, or is the item's `}`. Always false unless splitting by
    /// indentation.
    fn next_is_nested(&self) -> bool {
        if !self.by_column || self.column == usize::MAX {
            return false;
        }
        let rest = self.text.get(self.at..).unwrap_or_default();
        let trimmed = rest.trim_start_matches([' ', '\t', '\r', '\n']);
        let blanks = rest.get(..rest.len() - trimmed.len()).unwrap_or_default();
        let column = blanks.rfind('\n').map(|newline| blanks.len() - newline - 1);
        let least = self.column + usize::from(!trimmed.starts_with('}'));
        !trimmed.is_empty() && column.is_none_or(|column| column >= least)
    }

    /// Whether the token after a `}` continues the current item because it cannot start a new one.
    /// If that token is a `;`, adds it to the current piece and returns false.
    fn continues(&mut self) -> bool {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let trimmed = rest.trim_start_matches([' ', '\t', '\r', '\n']);
        let blanks = rest.len() - trimmed.len();
        match trimmed.as_bytes().first() {
            Some(b';') => {
                self.at += blanks + 1;
                self.end = self.at;
                false
            }
            Some(byte) => b",+-*%<>=!&|^?:.)[]".contains(byte),
            None => false,
        }
    }
}
