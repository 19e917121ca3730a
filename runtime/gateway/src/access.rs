//! Identifies the caller of a request, and checks its rights.

use crate::convert::shown;
use crate::gateway::Gateway;
use crate::problem::{self, Problem};
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use cmsl_runtime::call::directory::Token;
use std::sync::Arc;

/// The sender of a request, with its token if it has shown one.
pub struct Caller(Option<Arc<Token>>);

const NO_TOKEN: &str = "send the header `Authorization: Bearer TOKEN`, with a token from `cmsl run` or from the program's `kernel token`";

impl Caller {
    /// Fails if the request has a token that is invalid, even if it needs none.
    pub async fn of(gateway: &Gateway, headers: &HeaderMap) -> Result<Self, Problem> {
        let Some(header) = headers.get(AUTHORIZATION) else {
            return Ok(Self(None));
        };
        let parts = header.to_str().ok().and_then(|it| it.split_once(' '));
        let Some((_, secret)) = parts.filter(|it| it.0.eq_ignore_ascii_case("bearer")) else {
            return Err(Problem::new(problem::UNAUTHORIZED, NO_TOKEN));
        };
        let digest = Token::digest_of(secret.trim().as_bytes());
        match gateway
            .look_up(|it| it.tokens.with_digest(&digest).cloned())
            .await?
        {
            Some(token) => Ok(Self(Some(token))),
            None => Err(Problem::new(
                problem::UNAUTHORIZED,
                "the token is unknown, or has been revoked",
            )),
        }
    }

    pub fn token(&self) -> Result<&Token, Problem> {
        (self.0.as_deref()).ok_or_else(|| Problem::new(problem::UNAUTHORIZED, NO_TOKEN))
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
        let name = self.0.as_ref().map_or("", |token| &token.name);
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
