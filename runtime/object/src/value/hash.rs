//! Hashes that are the same on every machine and in every release.

use super::{Bytes, Text};
use ring::digest::{SHA256, digest};

#[must_use]
pub fn sha256(data: &Bytes) -> Bytes {
    Bytes::from(digest(&SHA256, data).as_ref().to_vec())
}

/// Returns the first 63 bits after the top bit of the SHA-256 digest.
#[must_use]
pub fn of_bytes(data: &Bytes) -> i64 {
    of(data)
}

/// Like [`of_bytes`], for the UTF-8 encoding.
#[must_use]
pub fn of_text(text: &Text) -> i64 {
    of(text.as_bytes())
}

fn of(data: &[u8]) -> i64 {
    let first = digest(&SHA256, data).as_ref().first_chunk().copied();
    i64::from_be_bytes(first.expect("a digest should have 32 bytes")) & i64::MAX
}
