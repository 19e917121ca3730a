//! Parses the headers `Idempotency-Key`, `Prefer` and `Range`, and refuses those that it cannot honour.

use crate::problem::{self, Problem};
use axum::http::header::{
    CONTENT_RANGE, IF_MATCH, IF_NONE_MATCH, IF_RANGE, IF_UNMODIFIED_SINCE, RANGE,
};
use axum::http::{HeaderMap, HeaderName};
use std::ops::Range;

pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
pub const PREFER: HeaderName = HeaderName::from_static("prefer");

const KEY_BYTES_MAX: usize = 255;

/// Returns the key, which may be in quotes.
pub fn idempotency_key(headers: &HeaderMap) -> Result<&[u8], Problem> {
    let mut keys = headers.get_all(IDEMPOTENCY_KEY).into_iter().map(|key| {
        let quoted = key
            .as_bytes()
            .strip_prefix(b"\"")
            .and_then(|it| it.strip_suffix(b"\""));
        quoted.unwrap_or(key.as_bytes())
    });
    let detail = match (keys.next(), keys.next()) {
        (None | Some([]), _) => "this method changes something or waits, so send the header `Idempotency-Key` with a new value, \
                                 such as a UUID; a repetition with the same key then runs it only once"
            .to_owned(),
        (Some(key), None) if key.len() <= KEY_BYTES_MAX => return Ok(key),
        _ => format!("send one `Idempotency-Key` of at most {KEY_BYTES_MAX} bytes"),
    };
    Err(Problem::new(problem::KEY_REQUIRED, detail))
}

/// Refuses a partial or conditional write, which would otherwise replace or remove the whole blob.
pub fn check_unconditional(headers: &HeaderMap) -> Result<(), Problem> {
    let mut unsupported = [CONTENT_RANGE, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE].into_iter();
    unsupported.find(|it| headers.contains_key(it)).map_or(Ok(()), |name| {
        let detail = format!("the header `{name}` is not supported: a write always affects the whole blob, without a condition");
        Err(Problem::new(problem::BAD_REQUEST, detail))
    })
}

/// Returns the value of a preference, as RFC 7240 defines them.
pub fn preference<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = headers
        .get_all(PREFER)
        .into_iter()
        .filter_map(|it| it.to_str().ok());
    let mut pairs = lines
        .flat_map(|it| it.split(','))
        .filter_map(|it| it.split(';').next()?.split_once('='));
    let (_, value) = pairs.find(|it| it.0.trim().eq_ignore_ascii_case(name))?;
    Some(value.trim().trim_matches('"'))
}

/// Parses a number, and saturates if it is too large.
pub fn number(digits: &str) -> Option<u64> {
    let is_number = !digits.is_empty() && digits.bytes().all(|it| it.is_ascii_digit());
    is_number.then(|| digits.parse().unwrap_or(u64::MAX))
}

/// Returns the part of a blob that the request asks for, or `None` for the whole blob. As RFC 9110
/// permits, that is also the answer to several ranges or an invalid one. A blob can change in place and
/// has no validator, so no `If-Range` matches.
pub fn range(headers: &HeaderMap, size: u64) -> Result<Option<Range<u64>>, Problem> {
    let parse = || {
        let (unit, range) = headers.get(RANGE)?.to_str().ok()?.split_once('=')?;
        (unit.eq_ignore_ascii_case("bytes") && !headers.contains_key(IF_RANGE)).then_some(())?;
        Some(match range.trim().split_once('-')? {
            ("", count) => size.saturating_sub(number(count)?)..size,
            (first, "") => number(first)?..size,
            (first, last) => {
                let (first, last) = (number(first)?, number(last)?);
                (first <= last).then_some(first..last.saturating_add(1).min(size))?
            }
        })
    };
    match parse() {
        Some(range) if range.is_empty() => {
            let problem = Problem::new(
                problem::RANGE_NOT_SATISFIABLE,
                format!("the blob has {size} bytes"),
            );
            Err(problem.with_header(CONTENT_RANGE, &format!("bytes */{size}")))
        }
        range => Ok(range),
    }
}
