//! Splits source code into tokens and comments, and records their original line layout.

use crate::ast::{Comment, CommentKind};
use crate::parse::token;

/// The kinds of token that the layout distinguishes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Anything other than a comment.
    Code,
    /// A comment on a line of its own.
    OwnLineComment,
    /// A trailing comment, which follows other text and ends its line.
    TrailingComment,
    /// A block comment that is followed by more text on the same line.
    InlineComment,
}

/// A token or a comment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Token<'a> {
    pub text: &'a str,
    pub start: usize,
    pub kind: Kind,
    /// Whether the token is the first on its line.
    pub starts_line: bool,
    /// Whether a blank line precedes the token.
    pub after_blank_line: bool,
}

impl Token<'_> {
    /// Whether this is a code token (not a comment) with the given text.
    pub fn is(&self, text: &str) -> bool {
        self.kind == Kind::Code && self.text == text
    }
}

/// Tokenises source code, which must be free of syntax errors.
pub(super) fn tokens<'a>(text: &'a str, comments: &[Comment]) -> Vec<Token<'a>> {
    let mut tokens = Vec::new();
    let mut comments = comments.iter().peekable();
    let (mut at, mut before) = (0, 0);
    loop {
        let rest = text.get(at..).unwrap_or_default();
        at += rest.len() - rest.trim_start().len();
        let comment = comments.next_if(|comment| comment.span.start as usize == at);
        let found = match comment {
            Some(comment) => text.get(comment.span.range()).unwrap_or_default(),
            None => token(text, at),
        };
        if found.is_empty() {
            join_comments(&mut tokens);
            return tokens;
        }
        let between = text.get(before..at).unwrap_or_default();
        let starts_line = before == 0 || between.contains('\n');
        let kind = comment.map_or(Kind::Code, |comment| {
            let rest = text.get(at + found.len()..).unwrap_or_default();
            kind_of(comment, starts_line, rest)
        });
        tokens.push(Token {
            text: found,
            start: at,
            kind,
            starts_line,
            after_blank_line: between.matches('\n').count() > 1,
        });
        at += found.len();
        before = at;
    }
}

/// Treats a block comment as the end of its line if only other comments follow it there.
fn join_comments(tokens: &mut [Token<'_>]) {
    let mut ends_line = false;
    for token in tokens.iter_mut().rev() {
        if token.kind == Kind::InlineComment && ends_line {
            token.kind = match token.starts_line {
                true => Kind::OwnLineComment,
                false => Kind::TrailingComment,
            };
        }
        ends_line = token.kind == Kind::TrailingComment;
    }
}

fn kind_of(comment: &Comment, first_of_line: bool, rest: &str) -> Kind {
    let line = rest.split('\n').next().unwrap_or_default();
    let last_of_line = comment.kind != CommentKind::Block || line.trim().is_empty();
    match (first_of_line, last_of_line) {
        (true, true) => Kind::OwnLineComment,
        (false, true) => Kind::TrailingComment,
        (_, false) => Kind::InlineComment,
    }
}
