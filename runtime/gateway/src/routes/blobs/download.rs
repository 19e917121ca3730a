//! `GET` and `HEAD` of a blob.

use super::conditions::{self, entity_tag, includes};
use super::{CHUNK_BYTES, Found, SMALL_BYTES, Store, unless_removed};
use crate::problem::{self, Problem, data_headers};
use crate::routes::Answer;
use axum::body::{Body, Bytes};
use axum::http::header::{
    ACCEPT_RANGES, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE, ETAG, IF_MATCH, IF_RANGE,
};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{AppendHeaders, IntoResponse as _};
use futures_util::stream::try_unfold;
use std::io;
use std::ops::Range;
use std::sync::Arc;

/// Number of times that a `GET` starts again if its blob is replaced before the first chunk is read.
const ATTEMPTS: u32 = 10;

impl Store {
    /// If the blob is replaced during the transfer, the response breaks off instead of mixing two versions.
    pub(super) async fn get(self, name: String, verb: &Method, headers: &HeaderMap) -> Answer {
        for _ in 0..ATTEMPTS {
            if let Some(found) = self.find(&name).await?
                && let Some(answer) = self.clone().send(found, verb, headers).await.transpose()
            {
                return answer;
            }
        }
        Err(Problem::new(
            problem::UNAVAILABLE,
            "the blob keeps being replaced",
        ))
    }

    /// Reads the first chunk before it responds, so that an error can still be a problem document. Returns `None`
    /// if the blob is replaced meanwhile.
    async fn send(
        mut self,
        mut found: Found,
        verb: &Method,
        headers: &HeaderMap,
    ) -> Result<Option<axum::response::Response>, Problem> {
        let (Found { size, tag, .. }, condition) = (found, conditions::condition(headers));
        let entity_tag = AppendHeaders(tag.map(|it| (ETAG, entity_tag(it))));
        if condition.among.is_some_and(|it| !includes(&it, tag)) {
            return Err(conditions::failed());
        }
        if condition.not_among.is_some_and(|it| includes(&it, tag)) {
            return Ok(Some((StatusCode::NOT_MODIFIED, entity_tag).into_response()));
        }
        // Other requests succeed even while a program appends to the blob.
        found
            .tag
            .take_if(|_| !headers.contains_key(IF_MATCH) && !headers.contains_key(IF_RANGE));
        let asked = match *verb {
            Method::GET => conditions::range(headers, size, tag)?,
            _ => None,
        };
        let range = asked.clone().unwrap_or(0..size);
        let end = if verb == Method::HEAD { 0 } else { range.end };
        let Some(first) = self.read(found, range.start..end).await? else {
            return Ok(None);
        };
        if size <= SMALL_BYTES {
            self.permits = Arc::default();
        }
        let status = if asked.is_some() {
            StatusCode::PARTIAL_CONTENT
        } else {
            StatusCode::OK
        };
        let about = [
            (CONTENT_LENGTH, (range.end - range.start).to_string()),
            (ACCEPT_RANGES, "bytes".to_owned()),
            (CONTENT_DISPOSITION, "attachment".to_owned()),
        ];
        let asked = asked.map(|it| {
            (
                CONTENT_RANGE,
                format!("bytes {}-{}/{size}", it.start, it.end - 1),
            )
        });
        let chunks = try_unfold(
            (self, range.start, Some(first)),
            move |(store, at, first)| async move {
                let chunk = match first {
                    Some(chunk) => chunk,
                    None => (store.read(found, at..end).await.ok().flatten())
                        .ok_or_else(|| io::Error::other("the blob cannot be read"))?,
                };
                let next = (store, at + chunk.len() as u64, None);
                Ok::<_, io::Error>((!chunk.is_empty()).then_some((chunk, next)))
            },
        );
        let headers = (
            data_headers("application/octet-stream"),
            about,
            AppendHeaders(asked),
            entity_tag,
        );
        Ok(Some(
            (status, headers, Body::from_stream(chunks)).into_response(),
        ))
    }

    /// Returns the first chunk of a range, which is empty if the range is. Returns `None` if the blob no longer has
    /// the range, or the tag in `found`.
    async fn read(&self, found: Found, range: Range<u64>) -> Result<Option<Bytes>, Problem> {
        let (count, coder) = (
            (range.end - range.start).min(CHUNK_BYTES as u64) as usize,
            self.coder,
        );
        if count == 0 {
            return Ok(Some(Bytes::new()));
        }
        let bytes = self.run(move |client, _| {
            let bytes = unless_removed(client.read_blob(found.blob, range.start, count, coder))?;
            let is_same = found.tag.is_none()
                || unless_removed(Found::tagged(client, found.blob))? == Some(found);
            Ok(bytes.filter(|it| is_same && it.len() == count))
        });
        Ok(bytes.await?.map(Bytes::from))
    }
}
