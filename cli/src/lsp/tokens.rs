//! A minimal tokenizer for the text before the cursor, used by completion.
//!
//! Text that is being typed usually does not parse, so completion works on tokens instead of a
//! syntax tree. Comments are skipped, and an unterminated string ends with its line.

use std::ops::Range;

/// A word, number, string or punctuation mark.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token<'t> {
    pub text: &'t str,
    /// Its byte range in the document.
    pub range: Range<usize>,
}

/// Maximum number of bytes to scan before the cursor. Statements are assumed to be shorter.
const REACH: usize = 1 << 16;

/// Returns the tokens of the statement before `offset`, starting with the preceding brace or
/// semicolon if there is one.
pub fn statement(text: &str, offset: usize) -> Vec<Token<'_>> {
    let mut found = before(text, offset);
    let ends = |token: &Token<'_>| matches!(token.text, ";" | "{" | "}");
    let start = found.iter().rposition(ends).unwrap_or_default();
    found.split_off(start)
}

/// Returns the last tokens before `offset`, which include at least a whole statement.
pub fn before(text: &str, offset: usize) -> Vec<Token<'_>> {
    let from = text.floor_char_boundary(offset.saturating_sub(REACH));
    // Start at a line break, which cannot be inside a string.
    let line = text.get(from..offset).and_then(|before| before.find('\n'));
    let from = if from == 0 {
        0
    } else {
        from + line.unwrap_or_default()
    };
    tokens(text, from..offset)
}

/// Returns the tokens in `part` of `text`, without white space and comments.
pub fn tokens(text: &str, part: Range<usize>) -> Vec<Token<'_>> {
    let mut found = Vec::new();
    let mut at = part.start;
    while let Some(rest) = text.get(at..part.end).filter(|rest| !rest.is_empty()) {
        let length = length(rest);
        if let Some(token) = rest.get(..length)
            && !token.starts_with(char::is_whitespace)
            && !token.starts_with("//")
            && !token.starts_with("/*")
        {
            found.push(Token {
                text: token,
                range: at..at + length,
            });
        }
        at += length.max(1);
    }
    found
}

/// Returns the length of the first token, which is zero only for empty input.
fn length(rest: &str) -> usize {
    let run = |is: fn(char) -> bool| rest.find(|c| !is(c)).unwrap_or(rest.len());
    let Some(first) = rest.chars().next() else {
        return 0;
    };
    if first.is_whitespace() {
        return run(char::is_whitespace);
    }
    if first.is_ascii_alphanumeric() || first == '_' {
        return run(|c| c.is_ascii_alphanumeric() || c == '_');
    }
    if rest.starts_with("//") {
        return rest.find('\n').unwrap_or(rest.len());
    }
    if let Some(body) = rest.strip_prefix("/*") {
        return body.find("*/").map_or(rest.len(), |end| end + 4);
    }
    if first == '"' || first == '\'' {
        return quoted(rest, first);
    }
    for sign in ["->", "::"] {
        if rest.starts_with(sign) {
            return sign.len();
        }
    }
    first.len_utf8()
}

fn quoted(rest: &str, quote: char) -> usize {
    let mut escaped = false;
    for (at, c) in rest.char_indices().skip(1) {
        match c {
            '\n' => return at,
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            _ if c == quote => return at + c.len_utf8(),
            _ => {}
        }
    }
    rest.len()
}

/// Returns the index of the opening bracket that matches the last token.
pub fn opener(tokens: &[Token<'_>]) -> Option<usize> {
    let mut depth = 0usize;
    for (at, token) in tokens.iter().enumerate().rev() {
        match token.text {
            ")" | "]" => depth += 1,
            "(" | "[" => {
                depth = depth.checked_sub(1)?;
                if depth == 0 {
                    return Some(at);
                }
            }
            _ => {}
        }
    }
    None
}

/// Whether `part` of `text` closes a block that was open at its start.
pub fn closes_block(text: &str, part: Range<usize>) -> bool {
    let mut depth = 0i64;
    tokens(text, part).iter().any(|token| {
        match token.text {
            "{" => depth += 1,
            "}" => depth -= 1,
            _ => {}
        }
        depth < 0
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Vec<&str> {
        let tokens = statement(text, text.len());
        tokens.into_iter().map(|token| token.text).collect()
    }

    #[test]
    fn one_star_does_not_both_open_and_close_a_comment() {
        assert_eq!(texts("/*/ a */ b"), ["b"]);
    }

    #[test]
    fn statement_is_tokenized_from_its_start() {
        assert_eq!(
            texts("f (); // no\n  a->b[1].c (\"x;\", d::e) /* ; */ ->"),
            [
                ";", "a", "->", "b", "[", "1", "]", ".", "c", "(", "\"x;\"", ",", "d", "::", "e",
                ")", "->"
            ],
            "semicolons in strings and comments do not end a statement"
        );
        assert_eq!(
            texts("{ a->b[1].c (\"x\", 'y')::"),
            [
                "{", "a", "->", "b", "[", "1", "]", ".", "c", "(", "\"x\"", ",", "'y'", ")", "::"
            ]
        );
    }

    #[test]
    fn opener_finds_the_matching_bracket() {
        let tokens = statement("f (a (1), b)", 12);
        assert_eq!(opener(&tokens), Some(1));
        assert_eq!(opener(&tokens[..4]), None);
    }

    #[test]
    fn closed_block_is_detected() {
        let text = "{ int i; { } } x";
        assert!(closes_block(text, 1..text.len()));
        assert!(!closes_block(text, 1..12));
    }
}
