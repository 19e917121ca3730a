//! Recognises the syntax of other languages by patterns of tokens, and rewrites it as CMSL.
//!
//! A pattern is a sequence of tokens, separated by spaces. `a|b` matches either token, and `^` the
//! start of the invalid declaration or statement. `$a` and `$b` match a name, `$t` a type, and `$e` and
//! `$f` the fewest tokens with balanced brackets. The tokens after `~` must follow, but are kept.

use super::Region;
use super::place::{ErrorSite, skip_blank, token};
use super::slips::SLIPS;
use crate::diagnostic::UNEXPECTED;
use crate::parse::span;
use crate::words::{is_keyword, is_non_type_keyword};
use crate::{Diagnostic, FileId};

/// Maximum number of tokens that are examined on each side of the error.
const TOKENS_MAX: usize = 40;
/// Maximum length of a replacement that the help line quotes in full, in chars.
const QUOTED_MAX: usize = 60;

/// A token, and its offset in the source.
type Token<'a> = (usize, &'a str);

/// The tokens that each variable of a pattern has matched.
type Captures<'t, 'a> = Vec<(&'static str, &'t [Token<'a>])>;

/// An invalid declaration or statement. The positions are offsets in `text`.
pub(in crate::parse) struct Invalid<'a> {
    pub file: FileId,
    pub text: &'a str,
    pub start: usize,
    /// The start of the unexpected token.
    pub error: usize,
    /// No token that starts later is examined.
    pub end: usize,
}

impl<'a> Invalid<'a> {
    pub(super) fn of(region: &Region<'a>, place: &ErrorSite<'_>) -> Self {
        let end = region.squeezed.original(region.piece.end.saturating_sub(1));
        let (file, text, start) = (region.file, region.text, region.start);
        Self {
            file,
            text,
            start,
            error: place.at,
            end: end.max(place.at),
        }
    }
}

pub(in crate::parse) fn diagnose(region: &Invalid<'_>) -> Option<Diagnostic> {
    let (tokens, error) = tokens_around(region)?;
    let starts_region = |start: usize| {
        tokens.get(start).map(|it| it.0) == Some(skip_blank(region.text, region.start))
    };
    SLIPS.iter().find_map(|&(pattern, replacement, reason)| {
        let anchored = pattern.strip_prefix("^ ");
        let pattern: Vec<&str> = anchored.unwrap_or(pattern).split(' ').collect();
        // The `(` or `,` before a parameter only marks its position.
        let kept = usize::from(matches!(pattern.first(), Some(&("(" | "(|,"))));
        let mut starts = (0..=error).filter(|&start| anchored.is_none() || starts_region(start));
        starts.find_map(|start| {
            let (rest, mut captures) = (tokens.get(start..)?, Captures::new());
            let (count, seen) = matched(&pattern, rest, &mut captures)?;
            // A stray word parses as a type, and the word after it as a name.
            (start + seen + 1 >= error).then_some(())?;
            Some(diagnostic(
                region,
                rest.get(kept..count)?,
                (replacement, &captures),
                reason,
            ))
        })
    })
}

/// Detects `if x > 0 { … }`. No pattern can say that the parenthesis is missing.
pub(super) fn bare_condition(region: &Invalid<'_>, place: &ErrorSite<'_>) -> Option<Diagnostic> {
    let (tokens, error) = tokens_around(region)?;
    let rest = tokens
        .get(error.checked_sub(1)?..)
        .filter(|_| place.found != "(")?;
    let mut captures = Captures::new();
    let (count, _) = matched(&["if|while|switch", "$e", "~", "{"], rest, &mut captures)?;
    let replacement = (&*format!("{} ($e)", place.before), &captures);
    Some(diagnostic(
        region,
        rest.get(..count)?,
        replacement,
        "a condition is in parentheses",
    ))
}

/// Returns the tokens near the error, and the index of the unexpected one.
fn tokens_around<'a>(region: &Invalid<'a>) -> Option<(Vec<Token<'a>>, usize)> {
    let next = |&(at, text): &Token<'a>| {
        let at = skip_blank(region.text, at + text.len());
        Some((at, token(region.text, at)))
            .filter(|(at, text)| *at <= region.end && !text.is_empty())
    };
    let mut all = std::iter::successors(next(&(region.start, "")), next).peekable();
    let mut tokens: Vec<Token<'a>> =
        std::iter::from_fn(|| all.next_if(|it| it.0 < region.error)).collect();
    tokens.drain(..tokens.len().saturating_sub(TOKENS_MAX));
    let error = tokens.len();
    tokens.extend(all.take(TOKENS_MAX));
    (!tokens.is_empty()).then_some((tokens, error))
}

/// Matches a pattern at the start of `tokens`. Returns the number of tokens to replace, and the
/// number that the whole pattern covers.
fn matched<'t, 'a>(
    pattern: &[&'static str],
    tokens: &'t [Token<'a>],
    captures: &mut Captures<'t, 'a>,
) -> Option<(usize, usize)> {
    let Some((&first, pattern)) = pattern.split_first() else {
        return Some((0, 0));
    };
    if first == "~" {
        return matched(pattern, tokens, captures).map(|(_, seen)| (0, seen));
    }
    let (_, text) = *tokens.first()?;
    let lengths: Vec<usize> = match first {
        "$a" | "$b" => Vec::from_iter((is_word(text) && !is_keyword(text)).then_some(1)),
        "$t" => Vec::from_iter(type_length(tokens)),
        "$e" | "$f" => balanced_lengths(tokens),
        _ => Vec::from_iter((first == text || first.split('|').any(|it| it == text)).then_some(1)),
    };
    lengths.into_iter().find_map(|length| {
        let (taken, rest) = tokens.split_at_checked(length)?;
        let (count, seen) = matched(pattern, rest, captures)?;
        captures.extend(first.starts_with('$').then_some((first, taken)));
        Some((length + count, length + seen))
    })
}

fn is_word(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
}

fn type_length(tokens: &[Token<'_>]) -> Option<usize> {
    let text = |at: usize| tokens.get(at).map(|it| it.1);
    text(0).filter(|word| is_word(word) && !is_non_type_keyword(word))?;
    if text(1) != Some("<") {
        return Some(1 + usize::from(text(0) == Some("unsigned")));
    }
    let mut depth = 0_usize;
    let closes = |(_, text): &Token<'_>| {
        depth = (depth + text.matches('<').count()).saturating_sub(text.matches('>').count());
        depth == 0
    };
    Some(tokens.iter().skip(1).position(closes)? + 2)
}

/// Returns the lengths of the prefixes that have balanced brackets, and stay within the statement.
fn balanced_lengths(tokens: &[Token<'_>]) -> Vec<usize> {
    let (mut lengths, mut depth) = (Vec::new(), 0);
    for (length, &(_, text)) in (1..).zip(tokens) {
        match text {
            "(" | "[" => depth += 1,
            ")" | "]" if depth > 0 => depth -= 1,
            ")" | "]" | "{" | "}" | ";" => break,
            _ => {}
        }
        lengths.extend((depth == 0).then_some(length));
    }
    lengths
}

fn diagnostic(
    region: &Invalid<'_>,
    replaced: &[Token<'_>],
    (replacement, captures): (&str, &Captures<'_, '_>),
    reason: &str,
) -> Diagnostic {
    let range = |tokens: &[Token<'_>]| {
        let ends = tokens.first().zip(tokens.last());
        ends.map_or(0..0, |(first, last)| first.0..last.0 + last.1.len())
    };
    let source = |tokens| region.text.get(range(tokens)).unwrap_or_default();
    let mut parts = replacement.split('$');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let captured = captures
            .iter()
            .find_map(|(name, tokens)| Some((part.strip_prefix(name.get(1..)?)?, *tokens)));
        text.extend(
            captured
                .into_iter()
                .flat_map(|(rest, tokens)| [source(tokens), rest]),
        );
    }
    let (mut whole, written) = (range(replaced), quoted(source(replaced)));
    let at = span(region.file, whole.start, whole.end);
    let advice = match text.as_str() {
        "" => {
            let rest = region.text.get(whole.end..).unwrap_or_default();
            whole.end += rest.len() - rest.trim_start_matches(' ').len();
            "remove it".to_owned()
        }
        text => format!("write `{}`", quoted(text)),
    };
    let help = if reason.is_empty() {
        advice
    } else {
        format!("{advice}; {reason}")
    };
    let error = Diagnostic::new(UNEXPECTED, at, format!("unexpected `{written}`"));
    error
        .help(help)
        .replace(span(region.file, whole.start, whole.end), text)
}

fn quoted(source: &str) -> String {
    let text = source.split_whitespace().collect::<Vec<_>>().join(" ");
    match text.char_indices().nth(QUOTED_MAX) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text,
    }
}
