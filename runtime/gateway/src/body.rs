//! Reads the bodies of requests within their limits.

use crate::capacity::{Capacity, Memory};
use crate::problem::{self, Problem};
use axum::body::{Body, BodyDataStream, Bytes, HttpBody as _};
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use futures_util::StreamExt as _;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

const JSON_BYTES_MAX: u64 = 2 << 20;
/// Time limit for a whole JSON body, and for each piece of a blob.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// A body that may have up to a number of bytes.
pub struct Limited {
    stream: BodyDataStream,
    received: u64,
    bytes_max: u64,
}

impl Limited {
    /// Fails at once if the declared length is too large.
    pub fn new(headers: &HeaderMap, body: Body, bytes_max: u64) -> Result<Self, Problem> {
        if headers
            .get(CONTENT_ENCODING)
            .is_some_and(|it| !it.as_bytes().eq_ignore_ascii_case(b"identity"))
        {
            return Err(Problem::new(
                problem::UNSUPPORTED_MEDIA_TYPE,
                "send the body without a `Content-Encoding`",
            ));
        }
        let declared = body.size_hint().lower();
        let body = Self {
            stream: body.into_data_stream(),
            received: 0,
            bytes_max,
        };
        body.check(declared).map(|()| body)
    }

    fn check(&self, bytes: u64) -> Result<(), Problem> {
        let too_large = || {
            Problem::new(
                problem::TOO_LARGE,
                format!("the body has more than {} MiB", self.bytes_max >> 20),
            )
        };
        (bytes <= self.bytes_max)
            .then_some(())
            .ok_or_else(too_large)
    }

    /// Returns the next piece, or `None` at the end of a complete body.
    pub async fn next(&mut self, deadline: Instant) -> Result<Option<Bytes>, Problem> {
        let late = |_| {
            Problem::new(
                problem::REQUEST_TIMEOUT,
                format!("the body did not arrive within {} s", TIMEOUT.as_secs()),
            )
        };
        let piece = timeout_at(deadline, self.stream.next())
            .await
            .map_err(late)?
            .transpose();
        let piece = piece.map_err(|why| {
            Problem::new(
                problem::BAD_REQUEST,
                format!("the body is incomplete: {why}"),
            )
        })?;
        self.received += piece.as_ref().map_or(0, |it| it.len() as u64);
        self.check(self.received).map(|()| piece)
    }
}

fn is_json(headers: &HeaderMap) -> bool {
    let media = headers.get(CONTENT_TYPE).and_then(|it| it.to_str().ok());
    let media = media.unwrap_or_default().to_ascii_lowercase();
    let mut parts = media.split(';').map(str::trim);
    let is_utf8 =
        |charset: &str| ["utf-8", "utf8", "us-ascii"].contains(&charset.trim_matches('"'));
    parts
        .next()
        .is_some_and(|it| it == "application/json" || it.ends_with("+json"))
        && parts
            .filter_map(|it| it.strip_prefix("charset="))
            .all(is_utf8)
}

/// Reads a body that is JSON or empty. Its memory counts as it arrives.
pub async fn read_json(
    headers: &HeaderMap,
    body: Body,
    capacity: &Capacity,
    share: &mut Memory,
) -> Result<Vec<u8>, Problem> {
    let (mut body, mut bytes) = (Limited::new(headers, body, JSON_BYTES_MAX)?, Vec::new());
    let deadline = Instant::now() + TIMEOUT;
    // A final status would tell the client that an earlier attempt with this key has failed too.
    let broken = |problem: Problem| match headers.contains_key("idempotency-key")
        && !problem.is(problem::TOO_LARGE)
    {
        true => problem.for_now("repeat the request"),
        false => problem,
    };
    while let Some(piece) = body.next(deadline).await.map_err(broken)? {
        if bytes.is_empty() && !is_json(headers) {
            let detail = "send the header `Content-Type: application/json` and a body in UTF-8, as `curl --json` does";
            return Err(Problem::new(problem::UNSUPPORTED_MEDIA_TYPE, detail));
        }
        bytes.extend_from_slice(&piece);
        capacity.reserve(share, bytes.capacity())?;
    }
    Ok(bytes)
}
