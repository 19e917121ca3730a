//! Parses the values of literals.

use std::sync::Arc;

use super::{Builder, Pair};
use crate::ast::Literal;
use crate::diagnostic::{BAD_LITERAL, BAD_NUMBER, Diagnostic};
use crate::parse::span;

impl<'a> Builder<'a> {
    /// Parses a number such as `12`, `0x1f` or `1.5e3`. Reports an error and returns `None` if it
    /// is invalid.
    pub(super) fn number(&mut self, pair: Pair<'a>) -> Option<Literal> {
        match number(pair.text()) {
            Ok(literal) => Some(literal),
            Err((message, help)) => {
                let span = self.span(pair);
                self.error(BAD_NUMBER, span, message, help);
                None
            }
        }
    }

    /// Parses a string literal and decodes its escape sequences.
    pub(super) fn string(&mut self, pair: Pair<'a>) -> Arc<str> {
        let text = pair.text();
        let body = text.get(1..text.len() - 1).unwrap_or_default();
        if body.contains('\\') {
            self.unescape(body, pair.start() + 1).into()
        } else {
            self.intern(body)
        }
    }

    /// Parses a character literal. Reports an error and returns `None` if it is invalid.
    pub(super) fn character(&mut self, pair: Pair<'a>) -> Option<Literal> {
        let text = pair.text();
        let body = text.get(1..text.len() - 1).unwrap_or_default();
        let reported = self.diagnostics.len();
        let value = self.unescape(body, pair.start() + 1);
        let mut characters = value.chars();
        if let (Some(character), None) = (characters.next(), characters.next()) {
            return Some(Literal::Char(character));
        }
        if self.diagnostics.len() == reported {
            let span = self.span(pair);
            let message = "a character literal must contain exactly one character";
            let error = Diagnostic::new(BAD_LITERAL, span, message);
            let string = format!("\"{}\"", body.replace("\\\"", "\"").replace('"', "\\\""));
            self.report(
                error
                    .help("if you meant a string, use double quotes: \"…\"")
                    .replace(span, string),
            );
        }
        None
    }

    fn unescape(&mut self, body: &str, start: usize) -> String {
        let mut value = String::with_capacity(body.len());
        let mut rest = body;
        while let Some((plain, escape)) = rest.split_once('\\') {
            value.push_str(plain);
            let at = start + body.len() - escape.len() - 1;
            let (character, length) = escaped(escape);
            match character {
                Some(character) => value.push(character),
                None => self.error(
                    BAD_LITERAL,
                    span(self.file, at, at + 1 + length),
                    "unknown escape sequence",
                    "the valid escapes are \\n \\r \\t \\0 \\\\ \\' \\\" and \\u{1F6E9}",
                ),
            }
            rest = escape.get(length..).unwrap_or_default();
        }
        value.push_str(rest);
        value
    }
}

/// Decodes the escape sequence after a backslash. Returns the character, or `None` if the sequence
/// is invalid, and the number of bytes consumed.
fn escaped(text: &str) -> (Option<char>, usize) {
    let Some(first) = text.chars().next() else {
        return (None, 0);
    };
    let simple = match first {
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        '0' => '\0',
        '\\' | '\'' | '"' => first,
        'u' => return unicode(text),
        _ => return (None, first.len_utf8()),
    };
    (Some(simple), 1)
}

/// Decodes a Unicode escape such as `u{1F6E9}`.
fn unicode(text: &str) -> (Option<char>, usize) {
    let digits = text
        .strip_prefix("u{")
        .and_then(|rest| rest.split_once('}'));
    let Some((digits, _)) = digits.filter(|(digits, _)| (1..=6).contains(&digits.len())) else {
        return (None, 1);
    };
    let plain = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    let value = u32::from_str_radix(digits, 16).ok().filter(|_| plain);
    (value.and_then(char::from_u32), digits.len() + 3)
}

fn number(text: &str) -> Result<Literal, (String, &'static str)> {
    const LARGE: &str = "the largest integer is 18446744073709551615; for a floating-point \
                         number, add a decimal point: `1.0`";
    if text.contains('_') {
        let is_hexadecimal = text.starts_with("0x") || text.starts_with("0X");
        let is_digit = |c: char| c.is_digit(if is_hexadecimal { 16 } else { 10 });
        let mut groups = text.split('_').zip(text.split('_').skip(1));
        if !groups.all(|(before, after)| before.ends_with(is_digit) && after.starts_with(is_digit))
        {
            let help = "write `_` only between two digits, as in `1_000_000`";
            return Err((format!("invalid number `{}`", shown(text)), help));
        }
        return number(&text.replace('_', ""));
    }
    if let Some(digits) = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            let help = "hexadecimal numbers look like `0x1f`";
            return Err((format!("invalid number `{}`", shown(text)), help));
        }
        let too_large = |_| (format!("`{}` is too large", shown(text)), LARGE);
        return u64::from_str_radix(digits, 16)
            .map(Literal::Integer)
            .map_err(too_large);
    }
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        if text.len() > 1 && text.starts_with('0') {
            let help = "remove the leading zeros; octal numbers are not supported";
            return Err((format!("`{}` has a leading zero", shown(text)), help));
        }
        let too_large = |_| (format!("`{}` is too large", shown(text)), LARGE);
        return text.parse().map(Literal::Integer).map_err(too_large);
    }
    let known =
        |byte: u8| byte.is_ascii_digit() || matches!(byte, b'.' | b'e' | b'E' | b'+' | b'-');
    if !text.bytes().all(known) {
        let help = "numbers look like `12`, `0x1f`, `1.5` or `2e6` and have no suffix; \
                    use a cast to choose the type: `(float) 1.5`";
        return Err((format!("invalid number `{}`", shown(text)), help));
    }
    match text.parse::<f64>() {
        Ok(value) if value.is_finite() => Ok(Literal::Real(value)),
        Ok(_) => Err((
            format!("`{}` is too large", shown(text)),
            "the largest floating-point number is about 1.797e308",
        )),
        Err(_) => Err((
            format!("invalid number `{}`", shown(text)),
            "an exponent needs at least one digit, as in `2e6`",
        )),
    }
}

/// Truncates a long literal for display in a message.
fn shown(text: &str) -> String {
    match text.char_indices().nth(40) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}
