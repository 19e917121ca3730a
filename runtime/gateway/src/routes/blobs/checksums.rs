//! Verifies the checksums in the headers of an upload.

use crate::problem::{self, Problem};
use axum::http::HeaderMap;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256, SHA512};
use std::collections::BTreeMap;

/// The headers that list `ALGORITHM=BASE64`: those of RFC 9530, and their predecessor.
const LISTS: [&str; 3] = ["content-digest", "repr-digest", "digest"];
const MD5: &str = "content-md5";

enum Hasher {
    Md5(md5::Context),
    Sha(Box<Context>),
}

/// The name of a header, and the checksum in it.
type Expected = (&'static str, Vec<u8>);

/// The state of each algorithm, and the values that it must yield.
pub struct Checksums(BTreeMap<String, (Hasher, Vec<Expected>)>);

impl Hasher {
    /// Returns the hasher, and the length of its result.
    fn named(algorithm: &str) -> Option<(Self, usize)> {
        let sha = match algorithm {
            "md5" => return Some((Self::Md5(md5::Context::new()), 16)),
            "sha" | "sha1" | "sha-1" => &SHA1_FOR_LEGACY_USE_ONLY,
            "sha-256" | "sha256" => &SHA256,
            "sha-512" | "sha512" => &SHA512,
            _ => return None,
        };
        Some((Self::Sha(Box::new(Context::new(sha))), sha.output_len()))
    }
}

impl Checksums {
    /// Ignores unknown algorithms, as RFC 9530 permits.
    pub fn of(headers: &HeaderMap) -> Result<Self, Problem> {
        let mut all = BTreeMap::new();
        for name in LISTS.into_iter().chain([MD5]) {
            for line in headers.get_all(name) {
                for item in String::from_utf8_lossy(line.as_bytes()).split(',') {
                    let (algorithm, value) = match name {
                        MD5 => ("md5", item),
                        _ => item.split_once('=').unwrap_or((item, "")),
                    };
                    let algorithm = algorithm.trim().to_ascii_lowercase();
                    let Some((hasher, length)) = Hasher::named(&algorithm) else {
                        if !algorithm.is_empty() && value.trim().trim_matches('=').is_empty() {
                            let detail = format!("`{name}` must have the form `sha-256=:BASE64:`");
                            return Err(Problem::new(problem::BAD_CHECKSUM, detail));
                        }
                        continue;
                    };
                    let value = value
                        .split(';')
                        .next()
                        .unwrap_or_default()
                        .trim()
                        .trim_matches(':');
                    let value = STANDARD_NO_PAD.decode(value.trim_end_matches('=')).ok();
                    let value = value.filter(|it| it.len() == length).ok_or_else(|| {
                        let detail = format!("the {algorithm} checksum in `{name}` must be {length} bytes in Base64, not hexadecimal");
                        Problem::new(problem::BAD_CHECKSUM, detail)
                    })?;
                    all.entry(algorithm)
                        .or_insert((hasher, Vec::new()))
                        .1
                        .push((name, value));
                }
            }
        }
        Ok(Self(all))
    }

    pub fn update(&mut self, bytes: &[u8]) {
        for (hasher, _) in self.0.values_mut() {
            match hasher {
                Hasher::Md5(md5) => md5.consume(bytes),
                Hasher::Sha(sha) => sha.update(bytes),
            }
        }
    }

    pub fn verify(self) -> Result<(), Problem> {
        for (algorithm, (hasher, expected)) in self.0 {
            let actual = match hasher {
                Hasher::Md5(md5) => md5.finalize().to_vec(),
                Hasher::Sha(sha) => sha.finish().as_ref().to_vec(),
            };
            if let Some((name, _)) = expected.iter().find(|it| it.1 != actual) {
                let actual = STANDARD.encode(actual);
                let detail = format!(
                    "the body has the {algorithm} checksum {actual}, which differs from `{name}`; nothing was stored"
                );
                return Err(Problem::new(problem::BAD_CHECKSUM, detail));
            }
        }
        Ok(())
    }
}
