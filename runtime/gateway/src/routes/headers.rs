//! Parses the headers `Idempotency-Key` and `Prefer`.

use crate::problem::{self, Problem};
use axum::http::{HeaderMap, HeaderName};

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
