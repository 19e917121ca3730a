//! Diagnoses common syntax errors in `server` expressions, timeouts and `for every` loops.
//!
//! The `region` is the invalid declaration or statement that the grammar skipped, and `piece` is
//! its source up to the error. A *property* is a clause of a `server` expression, such as
//! `tolerance (1)`.

use super::Region;
use super::expected::Expected;
use super::place::{ErrorSite, skip_blank, token};
use crate::Diagnostic;
use crate::diagnostic::UNEXPECTED;
use crate::parse::build::switch_help;
use crate::parse::grammar::Rule;
use crate::parse::span;
use crate::words::is_keyword;

/// The properties that take a value in parentheses.
const WITH_VALUE: [&str; 8] = [
    "find_or_create",
    "partitions",
    "replicas",
    "tolerance",
    "tolerate",
    "hosts",
    "priority",
    "name",
];

const FOR_EVERY: &str = "write `for every i, 0 <= i < n, statement`";

/// Whether `piece` ends with `word`, directly after a `(` or a comma.
fn in_arguments(piece: &str, word: &str) -> bool {
    let before = piece.trim_end().strip_suffix(word).unwrap_or_default();
    before.trim_end().ends_with(['(', ','])
}

fn is_name(token: &str) -> bool {
    token.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') && !is_keyword(token)
}

/// Detects a misplaced `keyed` or `atomic`. Both can also be names.
pub(super) fn key_or_block(region: &Region<'_>, place: &ErrorSite<'_>) -> Option<Diagnostic> {
    let start = skip_blank(region.text, region.start);
    let second = token(
        region.text,
        skip_blank(region.text, start + place.first.len()),
    );
    let (word, message, help) = match (place.first, second, place.found) {
        ("keyed", "server", _) => (
            "keyed",
            "a class is not declared `keyed`",
            "remove it, and create the server with `partitions (n)`",
        ),
        ("atomic", "(", "{") => (
            "atomic",
            "an atomic block has no list of servers",
            "write `atomic { … }`: it covers every server that it calls",
        ),
        ("atomic", _, "->") if region.rule != Rule::bad_item => (
            "atomic",
            "an atomic block needs braces",
            "write `atomic { … }`",
        ),
        (_, "atomic", found)
            if region.rule == Rule::bad_item && place.before == "atomic" && is_name(found) =>
        {
            (
                "atomic",
                "`atomic` must precede the result type",
                "write `atomic void f (…) { … }`",
            )
        }
        _ => return None,
    };
    let at = region.find(word)?;
    Some(Diagnostic::new(UNEXPECTED, span(region.file, at, at + word.len()), message).help(help))
}

/// Whether a token looks like an attempt to give a value to a flag property such as `durable`.
fn is_value(found: &str) -> bool {
    matches!(found, "=" | "true" | "false" | "1" | "0")
}

/// Whether `piece` ends with `server … name (`.
fn is_name_of_server(piece: Option<&str>) -> bool {
    let piece = piece.unwrap_or_default();
    let before = piece.trim_end().strip_suffix('(').unwrap_or_default();
    let word = before.trim_end().strip_suffix("name");
    word.is_some_and(|rest| rest.ends_with(char::is_whitespace) && rest.contains("server "))
}

/// Returns the token before the error and the unexpected token.
///
/// If a keyword is used where a name is required, the parser tries to read it as the start of a
/// longer name, and so fails just after it. In that case this function steps back one token and
/// returns the keyword as the unexpected token.
fn tokens<'a>(
    region: &Region<'a>,
    place: &ErrorSite<'a>,
    expected: &Expected,
) -> (&'a str, &'a str) {
    if !is_keyword(place.before) || !expected.only_more_letters() {
        return (place.before, place.found);
    }
    let end = place.before_end - place.before.len();
    let piece = region
        .text
        .get(region.start..end)
        .unwrap_or_default()
        .trim_end();
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let word = piece.trim_end_matches(is_word).len();
    let sign = piece.len().saturating_sub(1);
    let last = piece.get(word.min(sign)..).unwrap_or_default();
    (last, place.before)
}

/// The context of a syntax error.
struct ErrorContext<'a> {
    region: &'a Region<'a>,
    place: &'a ErrorSite<'a>,
    expected: &'a Expected,
    /// The part of the region before the error position.
    piece: &'a str,
    /// The token before `found`.
    before: &'a str,
    /// The unexpected token.
    found: &'a str,
    /// Start offset of `found`.
    start: usize,
}

impl ErrorContext<'_> {
    /// Whether `word` occurs in the region before the error position.
    fn has_word(&self, word: &str) -> bool {
        self.piece.split_whitespace().any(|known| known == word)
    }
}

/// An error message and its help text.
type Advice = Option<(String, String)>;

/// Returns a diagnostic if the error matches one of this module's patterns.
pub(super) fn diagnose(
    region: &Region<'_>,
    place: &ErrorSite<'_>,
    expected: &Expected,
) -> Option<Diagnostic> {
    let (before, found) = tokens(region, place, expected);
    let start = if found == place.found {
        place.at
    } else {
        place.before_end - found.len()
    };
    let clue = ErrorContext {
        region,
        place,
        expected,
        piece: region.text.get(region.start..place.at).unwrap_or_default(),
        before,
        found,
        start,
    };
    if let Some(unfinished) = unfinished_server(&clue) {
        return Some(unfinished);
    }
    let (message, help) = of_property(&clue)
        .or_else(|| of_creation(&clue))
        .or_else(|| of_for_every(&clue))?;
    let at = span(region.file, start, start + found.len());
    Some(Diagnostic::new(UNEXPECTED, at, message).help(help))
}

/// Detects a missing `;` after a `server` expression, which makes the first word of the next line
/// look like a property.
fn unfinished_server(clue: &ErrorContext<'_>) -> Option<Diagnostic> {
    if !clue.expected.has(";") || !clue.has_word("server") || !is_name(clue.before) {
        return None;
    }
    let region = clue.region;
    let line = region.text.get(..clue.start).unwrap_or_default();
    let line = line
        .trim_end()
        .strip_suffix(clue.before)
        .unwrap_or_default();
    let end = line.trim_end();
    if !line.get(end.len()..).unwrap_or_default().contains('\n') || end.len() <= region.start {
        return None;
    }
    let last = end.chars().next_back().map_or(0, char::len_utf8);
    let at = span(region.file, end.len() - last, end.len());
    let help = "end the statement with `;`";
    Some(Diagnostic::new(UNEXPECTED, at, "expected `;` after this").help(help))
}

/// Checks for errors in server properties.
fn of_property(clue: &ErrorContext<'_>) -> Advice {
    let ErrorContext { region, piece, .. } = *clue;
    Some(match (clue.before, clue.found) {
        (property, "=") if WITH_VALUE.contains(&property) && in_arguments(piece, property) => (
            "server properties cannot be passed as constructor arguments".to_owned(),
            format!(
                "write `server c {property} (…)`; parentheses directly after the class name hold \
                 the constructor arguments"
            ),
        ),
        (property, found)
            if WITH_VALUE.contains(&property) && clue.has_word("server") && found != "(" =>
        {
            let message = format!("the value of `{property}` must be in parentheses");
            let behind = skip_blank(region.text, clue.place.at + 1);
            let value = if found == "=" {
                token(region.text, behind)
            } else {
                found
            };
            (message, format!("write `{property} ({value})`"))
        }
        (switch @ ("durable" | "disjoint"), found)
            if clue.has_word("server") && is_value(found) =>
        {
            (
                format!("`{switch}` cannot be followed directly by a value"),
                switch_help(switch),
            )
        }
        ("(", found) if is_name_of_server(piece.get(..clue.start - region.start)) => (
            "the name of a server must be a string".to_owned(),
            format!("write `name (\"{found}\")`"),
        ),
        (named @ ("model" | "protocol" | "reads"), "(") if clue.has_word("server") => {
            let value = token(region.text, skip_blank(region.text, clue.place.at + 1));
            let value = Some(value).filter(|it| is_name(it));
            (
                format!("the value of `{named}` must not be in parentheses"),
                format!("write `{named} {}`", value.unwrap_or(usual_value(named))),
            )
        }
        (named @ ("model" | "protocol" | "reads"), ";") if clue.has_word("server") => (
            format!("`{named}` needs a value"),
            format!("write for example `{named} {}`", usual_value(named)),
        ),
        _ => return None,
    })
}

fn usual_value(property: &str) -> &'static str {
    match property {
        "model" => "crash",
        "reads" => "any",
        _ => "executive",
    }
}

/// Checks for errors in server creation and in timeouts.
fn of_creation(clue: &ErrorContext<'_>) -> Advice {
    Some(match (clue.before, clue.found) {
        ("new", "server") => (
            "a server cannot be created with `new`".to_owned(),
            "write `server c` without `new`".to_owned(),
        ),
        ("server", "[") => (
            "the number of servers must follow the class name".to_owned(),
            "write `server c [3]`".to_owned(),
        ),
        ("timeout", found) if found != "(" => (
            "the duration of a `timeout` must be in parentheses".to_owned(),
            match found {
                "{" | ";" | "" => {
                    "write the number of seconds to wait, as in `timeout (2)`".to_owned()
                }
                _ => format!("write `timeout ({found})`"),
            },
        ),
        (")", found) if clue.has_word("timeout") && clue.expected.has(";") && !found.is_empty() => {
            (
                "the body of a `timeout` must be a block".to_owned(),
                format!("write `{{` before `{found}` and `}}` after the statement"),
            )
        }
        (_, found)
            if WITH_VALUE.contains(&found) && clue.has_word("new") && !clue.has_word("server") =>
        {
            (
                format!("`{found}` is a server property and cannot be used with `new`"),
                "write `server` instead of `new`".to_owned(),
            )
        }
        _ => return None,
    })
}

/// Checks for errors in `for every` loops.
fn of_for_every(clue: &ErrorContext<'_>) -> Advice {
    let is_for_every = clue.place.first == "for" && clue.has_word("every");
    Some(match (clue.before, clue.found) {
        ("every", "(") => (
            "the header of a `for every` must not be in parentheses".to_owned(),
            FOR_EVERY.to_owned(),
        ),
        ("every", found @ ("int" | "long" | "short" | "octet")) => (
            "the variable of a `for every` is always an `int` and takes no type".to_owned(),
            format!("remove `{found}` and {FOR_EVERY}"),
        ),
        (_, "in" | ":" | "=") if is_for_every => (
            "the range of a `for every` must be between commas".to_owned(),
            FOR_EVERY.to_owned(),
        ),
        (_, "{") if is_for_every => (
            "missing comma before the body of a `for every`".to_owned(),
            FOR_EVERY.to_owned(),
        ),
        _ => return None,
    })
}
