//! Identifies the caller of a request, and checks its rights.

use crate::convert::shown;
use crate::gateway::Gateway;
use crate::problem::{self, Problem};
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use cmsl_runtime::call::directory::{Token, TokenDigest, Tokens};
use std::sync::Arc;

/// The sender of a request, with its token if it has shown one.
#[derive(Clone)]
pub struct Caller(Option<(Arc<Token>, TokenDigest)>);

const UNKNOWN: &str = "the token is unknown, or has been revoked";

const NO_TOKEN: &str = "send the header `Authorization: Bearer TOKEN`, with a token from `cmsl run` or from the program's `kernel token`";

impl Caller {
    /// Fails if the request has a token that is invalid, even if it needs none: as an anonymous request, a
    /// repetition would have another request id. Other schemes than `Bearer` are the logins of a proxy.
    pub async fn of(gateway: &Gateway, headers: &HeaderMap) -> Result<Self, Problem> {
        let Some(header) = headers.get(AUTHORIZATION) else {
            return Ok(Self(None));
        };
        let secret = match header.to_str().ok().and_then(|it| it.split_once(' ')) {
            Some((scheme, secret)) if scheme.eq_ignore_ascii_case("bearer") => secret,
            Some(_) => return Ok(Self(None)),
            None => return Err(Problem::new(problem::UNAUTHORIZED, NO_TOKEN)),
        };
        let digest = Token::digest_of(secret.trim().as_bytes());
        let token = gateway
            .look_up(|it| it.tokens.with_digest(&digest).cloned())
            .await?;
        let token = token.ok_or_else(|| Problem::new(problem::UNAUTHORIZED, UNKNOWN))?;
        Ok(Self(Some((token, digest))))
    }

    /// Returns the caller with the rights that its secret has among these tokens.
    pub fn among(&self, tokens: &Tokens) -> Result<Self, Problem> {
        let Some((_, digest)) = self.0 else {
            return Ok(Self(None));
        };
        let token = tokens
            .with_digest(&digest)
            .ok_or_else(|| Problem::new(problem::UNAUTHORIZED, UNKNOWN))?;
        Ok(Self(Some((Arc::clone(token), digest))))
    }

    pub fn token(&self) -> Result<&Token, Problem> {
        let token = self.0.as_ref().map(|it| &*it.0);
        token.ok_or_else(|| Problem::new(problem::UNAUTHORIZED, NO_TOKEN))
    }

    /// Checks that the token covers a path, or some path that starts with these parts.
    pub fn check(&self, path: &[&str]) -> Result<(), Problem> {
        let token = self.token()?;
        if token.rights.covers(path) {
            return Ok(());
        }
        let detail = format!(
            "the token {} does not permit {}",
            token.name,
            shown(&path.join("/"))
        );
        Err(Problem::new(problem::FORBIDDEN, detail))
    }

    pub fn check_function(&self, name: &str) -> Result<(), Problem> {
        let token = self.token()?;
        let detail = || format!("the token {} does not permit /{name}", token.name);
        match token.rights.covers_function(name) {
            true => Ok(()),
            false => Err(Problem::new(problem::FORBIDDEN, detail())),
        }
    }

    pub fn check_write(&self) -> Result<(), Problem> {
        match self.token()? {
            token if token.rights.is_read_only => Err(Problem::new(
                problem::FORBIDDEN,
                format!(
                    "the token {} is read-only, so it can neither change anything nor call a method with `when`",
                    token.name
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Returns the request id for an idempotency key. It includes the name of the token, so that callers
    /// cannot see each other's replies. Servers store these ids, so the hash must not change.
    pub fn request_id(&self, key: &[u8]) -> Option<[u8; 16]> {
        let name = self.0.as_ref().map_or("", |(token, _)| &token.name);
        // Names contain no control characters. The first byte separates these ids from those of Rust programs.
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(b"\xff")
            .update(name.as_bytes())
            .update(b"\0")
            .update(key);
        hasher.finalize().as_bytes().first_chunk().copied()
    }
}
