//! Splits a declaration into the tokens from which its fingerprint is hashed, and attaches to each
//! name the item that it refers to.
//!
//! This tokenizer is deliberately separate from the parser's, because fingerprints are stored and
//! must be the same in every release. It recognises no keywords and almost no operators, so
//! additions to the language do not change how an existing program is split.

use cmsl_parser::{Sources, Span, ast};

use crate::checker::Source;
use crate::index::{Entity, Use};

/// A word, a literal or a punctuation mark.
#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'a> {
    pub text: &'a str,
    /// The item that the token refers to, if any.
    pub entity: Option<Entity>,
}

/// The source text of a program with its resolved names.
pub(super) struct Text<'a> {
    sources: &'a Sources,
    /// Sorted by position.
    uses: Vec<Use>,
}

impl<'a> Text<'a> {
    pub fn new(sources: &'a Sources, uses: Vec<Use>) -> Self {
        Self { sources, uses }
    }

    /// Returns the tokens within a span, without comments and white space.
    pub fn tokens(&self, span: Span) -> Vec<Token<'a>> {
        let position = |name: &Use| (name.span.file, name.span.start as usize);
        let start = span.start as usize;
        let first = (self.uses).partition_point(|name| position(name) < (span.file, start));
        let mut uses = self.uses.get(first..).unwrap_or_default().iter().peekable();
        let tokens = split(self.sources.slice(span)).map(|(offset, text)| {
            let here = (span.file, start + offset);
            while uses.next_if(|name| position(name) < here).is_some() {}
            let name = uses.next_if(|name| position(name) == here);
            let entity = name.map(|name| name.entity);
            Token { text, entity }
        });
        tokens.collect()
    }
}

/// Returns the span of a function from its return type to the end of its body.
pub(super) fn span_of(function: &ast::Function) -> Span {
    let body = function.body.as_ref();
    body.map_or(function.head, |body| function.head.to(body.span))
}

/// Returns the spans of a function's declaration and of its separate definition.
pub(super) fn spans_of(source: &Source<'_>) -> impl Iterator<Item = Span> {
    let parts = source.declaration.into_iter().chain(source.definition);
    parts.map(span_of)
}

/// Splits source code into tokens, with their offsets.
fn split(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut rest = text;
    std::iter::from_fn(move || {
        rest = skip_blanks(rest);
        let offset = text.len() - rest.len();
        let (token, after) = rest.split_at_checked(token_length(rest)?)?;
        rest = after;
        Some((offset, token))
    })
}

fn skip_blanks(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        let (comment, end) = match (text.strip_prefix("//"), text.strip_prefix("/*")) {
            (Some(comment), _) => (comment, "\n"),
            (_, Some(comment)) => (comment, "*/"),
            (None, None) => return text,
        };
        text = comment.split_once(end).map_or("", |(_, after)| after);
    }
}

/// Returns the length of the first token, in bytes. `++` and `--` are the only operators longer
/// than one character, because white space alone distinguishes `a++ + b` from `a + ++b`.
fn token_length(text: &str) -> Option<usize> {
    let is_word = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let first = text.chars().next()?;
    let end = if is_word(first) {
        text.find(|character| !is_word(character))
    } else if first == '"' || first == '\'' {
        let mut is_escaped = false;
        let closing = text.char_indices().skip(1).find(|&(_, character)| {
            let closes = character == first && !is_escaped;
            is_escaped = character == '\\' && !is_escaped;
            closes
        });
        closing.map(|(offset, _)| offset + 1)
    } else if text.starts_with("++") || text.starts_with("--") {
        Some(2)
    } else {
        Some(first.len_utf8())
    };
    Some(end.unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    fn split(text: &str) -> Vec<&str> {
        super::split(text).map(|(_, token)| token).collect()
    }

    #[test]
    fn white_space_and_comments_matter_only_where_they_change_the_meaning() {
        assert_eq!(split("a/* \" */>>// b\r\n c"), split("a > > c"));
        assert_ne!(split("a++ + b"), split("a + ++b"));
        assert_eq!(
            split(r#"f("a // \" b\\", '\'')"#),
            ["f", "(", r#""a // \" b\\""#, ",", r"'\''", ")"]
        );
    }
}
