//! Finds the tokens around the position at which parsing failed.

/// The tokens around the furthest position that the parser reached.
pub(super) struct ErrorSite<'a> {
    /// The first token of the region, the invalid declaration or statement that the grammar
    /// skipped.
    pub first: &'a str,
    /// The unexpected token; empty at the end of the file.
    pub found: &'a str,
    /// Start offset of `found`.
    pub at: usize,
    /// The token before `found`; empty if `found` starts the region.
    pub before: &'a str,
    /// End offset of `before`.
    pub before_end: usize,
    /// Whether there is a line break between `before` and `found`.
    pub new_line: bool,
}

impl<'a> ErrorSite<'a> {
    /// Tokenises `text` from `start` up to the offset `furthest`.
    pub fn find(text: &'a str, start: usize, furthest: usize) -> Self {
        let (mut before, mut before_end) = ("", start);
        let mut at = skip_blank(text, start);
        let first = token(text, at);
        while at < furthest {
            let token = token(text, at);
            if token.is_empty() || at + token.len() > furthest {
                break;
            }
            (before, before_end) = (token, at + token.len());
            at = skip_blank(text, before_end);
        }
        let between = text.get(before_end..at).unwrap_or_default();
        ErrorSite {
            found: token(text, at),
            first,
            at,
            before,
            before_end,
            new_line: between.contains('\n'),
        }
    }
}

/// Skips whitespace and comments from `at`, and returns the offset of the next token.
pub(crate) fn skip_blank(text: &str, mut at: usize) -> usize {
    loop {
        let rest = text.get(at..).unwrap_or_default();
        let trimmed = rest.trim_start();
        at += rest.len() - trimmed.len();
        let comment = if trimmed.starts_with("//") {
            trimmed.find('\n').unwrap_or(trimmed.len())
        } else if let Some(body) = trimmed.strip_prefix("/*") {
            body.find("*/").map_or(trimmed.len(), |end| end + 4)
        } else {
            return at;
        };
        at += comment;
    }
}

/// Returns the token at an offset: a name, number, literal, operator or single character. Returns
/// an empty string at the end of the text.
pub(crate) fn token(text: &str, at: usize) -> &str {
    let rest = text.get(at..).unwrap_or_default();
    let Some(first) = rest.chars().next() else {
        return "";
    };
    let is_word = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let length = if first.is_ascii_digit() {
        number_length(rest)
    } else if is_word(first) {
        rest.find(|character| !is_word(character))
            .unwrap_or(rest.len())
    } else if first == '"' || first == '\'' {
        literal_length(rest, first)
    } else {
        const OPERATORS: [&str; 24] = [
            "<<=", ">>=", "...", "->", "++", "--", "::", "==", "!=", "<=", ">=", "&&", "||", "+=",
            "-=", "*=", "/=", "%=", "&=", "|=", "^=", "<<", ">>", "=>",
        ];
        let operator = OPERATORS
            .iter()
            .find(|operator| rest.starts_with(**operator));
        operator.map_or(first.len_utf8(), |operator| operator.len())
    };
    rest.get(..length).unwrap_or(rest)
}

fn number_length(rest: &str) -> usize {
    let bytes = rest.as_bytes();
    let at = |place: usize| bytes.get(place).copied().unwrap_or_default();
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let hexadecimal = matches!(at(1), b'x' | b'X');
    let mut length = 0;
    loop {
        let signed = !hexadecimal && length > 0 && matches!(at(length - 1), b'e' | b'E');
        let continues = is_word(at(length))
            || (at(length) == b'.' && at(length + 1).is_ascii_digit() && !hexadecimal)
            || (signed && matches!(at(length), b'+' | b'-') && at(length + 1).is_ascii_digit());
        if !continues {
            return length;
        }
        length += 1;
    }
}

fn literal_length(rest: &str, quote: char) -> usize {
    let mut escaped = false;
    for (at, character) in rest.char_indices().skip(1) {
        if !escaped && character == quote {
            return at + 1;
        }
        escaped = character == '\\' && !escaped;
    }
    rest.len()
}

#[cfg(test)]
mod tests {
    #[test]
    fn one_star_does_not_both_open_and_close_a_comment() {
        assert_eq!(super::skip_blank("/*/ a */ b", 0), 9);
        assert_eq!(super::skip_blank("/**/b", 0), 4);
    }
}
