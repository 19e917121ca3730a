//! `/blobs/STORE/NAME`: streams a blob in or out, or removes it.

use super::{Answer, headers, not_allowed};
use crate::access::Caller;
use crate::body::{self, Limited};
use crate::capacity::Permit;
use crate::convert::shown;
use crate::gateway::Gateway;
use crate::problem::{self, Problem, data_headers};
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::header::{ACCEPT_RANGES, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{AppendHeaders, IntoResponse as _};
use cmsl_runtime::blob::{
    Coder, Command, Edit, Failure, Query, Reply, STREAM_READ_BYTES, check_name,
};
use cmsl_runtime::client::{BlobError, BlobId, Client};
use cmsl_runtime::embed::upstream::Upstream;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::object::blob_error_text;
use futures_util::stream::try_unfold;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;

pub const STORE_CLASS: &str = "blob_store";

/// A transfer moves about this much at a time.
const CHUNK_BYTES: usize = STREAM_READ_BYTES;
/// A `GET` of a blob up to this size counts as a lookup, so slow transfers cannot delay it.
const SMALL_BYTES: u64 = 16 << 10;
/// Number of times that a `GET` starts again if its blob is replaced before the first chunk is read.
const ATTEMPTS: u32 = 10;

pub fn failed(error: BlobError) -> Problem {
    match error {
        BlobError::Call(error) => error.into(),
        BlobError::Failed(Failure::Missing(why)) => Problem::new(problem::NOT_FOUND, why),
        BlobError::Failed(Failure::Precondition(why)) => Problem::new(problem::BAD_REQUEST, why),
        error @ BlobError::Failed(_) => Problem::new(problem::UNAVAILABLE, blob_error_text(error)),
    }
}

#[derive(Clone)]
struct Store {
    upstream: Upstream,
    id: ServerId,
    coder: &'static Coder,
    /// Held until the last operation has ended, even if the caller has left.
    permits: Arc<[Permit]>,
}

pub async fn answer(gateway: &Gateway, [store, name]: [String; 2], request: Request) -> Answer {
    let (request, body) = request.into_parts();
    let caller = Caller::of(gateway, &request.headers).await?;
    caller.check(&["blobs", &store, &name])?;
    match request.method {
        Method::GET | Method::HEAD => {}
        Method::PUT | Method::DELETE => {
            caller.check_write()?;
            headers::check_unconditional(&request.headers)?;
        }
        _ => return Err(not_allowed("GET, HEAD, PUT, DELETE")),
    }
    let is_exposed = gateway
        .api
        .stores
        .iter()
        .any(|it| *it == "*" || *it == store);
    let missing = || {
        let why = match is_exposed {
            true => "exists; a program creates one with `name (…)`",
            false => "is exposed",
        };
        Problem::new(
            problem::NOT_FOUND,
            format!("no blob store named {} {why}", shown(&store)),
        )
    };
    let class = gateway
        .model
        .index(STORE_CLASS)
        .filter(|_| is_exposed)
        .ok_or_else(missing)?;
    let (entry, _) = gateway
        .look_up(|it| gateway.named(it, class, &store))
        .await?
        .ok_or_else(missing)?;
    check_name(&name).map_err(|why| failed(why.into()))?;
    let lookup = gateway.capacity.lookup(entry.id).await?;
    let mut store = Store {
        upstream: gateway.upstream.clone(),
        id: entry.id,
        coder: gateway.api.program.coder().ok_or_else(missing)?,
        permits: Arc::new(lookup),
    };
    if matches!(request.method, Method::GET | Method::PUT) {
        // Requests for a store that does not answer must not take the places of other transfers.
        let wanted = name.clone();
        let found = store.run(move |client, id| unless_removed(find(client, id, wanted)));
        // The size is unknown if the blob was being replaced.
        let is_small = found
            .await?
            .is_none_or(|it| it.is_some_and(|(_, size)| size <= SMALL_BYTES));
        if request.method == Method::PUT || !is_small {
            // Waiting for a place must not hold up the store's lookups.
            store.permits = Arc::default();
            store.permits = Arc::new(gateway.capacity.transfer(store.id).await?);
        }
    }
    match request.method {
        Method::PUT => {
            let body = Limited::new(
                &request.headers,
                body,
                u64::from(gateway.api.blob_mib) << 20,
            )?;
            store.put(name, body).await?;
        }
        Method::DELETE => drop(store.command(Command::Remove(name)).await?),
        _ => {
            return store.get(name, &request.method, &request.headers).await;
        }
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// An epoch of a store. Closing it removes its draft, as does its expiry if this host fails.
struct Epoch(Store, u64);

impl Drop for Epoch {
    fn drop(&mut self) {
        let (store, epoch, is_pin) = (self.0.clone(), self.1, false);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime
                .spawn(async move { store.command(Command::CloseEpoch { epoch, is_pin }).await });
        }
    }
}

impl Store {
    async fn run<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut Client, ServerId) -> Result<T, BlobError> + Send + 'static,
    ) -> Result<T, Problem> {
        let (id, permits) = (self.id, Arc::clone(&self.permits));
        self.upstream
            .with_client(move |client| {
                let _permits = permits;
                operation(client, id)
            })
            .await
            .map_err(failed)
    }

    async fn command(&self, command: Command) -> Result<Reply, Problem> {
        self.run(move |client, store| client.blob_command(store, &command))
            .await
    }

    /// Like `run`, for an operation on a draft, which disappears if its epoch expires.
    async fn on_draft<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut Client, ServerId) -> Result<T, BlobError> + Send + 'static,
    ) -> Result<T, Problem> {
        self.run(|client, store| match operation(client, store) {
            Err(BlobError::Failed(Failure::Missing(_))) => Err(expired()),
            done => done,
        })
        .await
    }

    /// Writes a draft, and gives it its name only when it is complete.
    async fn put(&self, name: String, mut body: Limited) -> Result<(), Problem> {
        let epoch = Epoch(
            self.clone(),
            self.run(|client, store| client.open_epoch(store, false))
                .await?,
        );
        let number = self.command(Command::Draft(epoch.1)).await?.number();
        let (store, number) = (self.id, number.ok_or_else(|| failed(expired()))?);
        let (blob, coder) = (BlobId { store, number }, self.coder);
        let (mut size, layout) = self
            .on_draft(move |client, _| client.blob_shape(blob))
            .await?;
        // Whole stripes need no read before the write.
        let chunk_bytes = CHUNK_BYTES.next_multiple_of(layout.stripe_bytes());
        let (mut chunk, mut renewed, mut is_complete) = (Vec::new(), Instant::now(), false);
        while !is_complete {
            match body.next(Instant::now() + body::TIMEOUT).await? {
                Some(piece) => chunk.extend_from_slice(&piece),
                None => is_complete = true,
            }
            if renewed.elapsed() > layout.epoch_timeout / 8 {
                renewed = Instant::now();
                self.command(Command::RenewEpoch(epoch.1)).await?;
            }
            while chunk.len() >= chunk_bytes || (is_complete && !chunk.is_empty()) {
                let rest = chunk.split_off(chunk_bytes.min(chunk.len()));
                let (length, whole) = (chunk.len() as u64, std::mem::replace(&mut chunk, rest));
                let edit = Edit::Write(size, whole.into());
                self.on_draft(move |client, _| client.edit_blob(blob, &edit, coder))
                    .await?;
                size += length;
            }
        }
        let publish = Command::Publish { blob: number, name };
        self.on_draft(move |client, store| client.blob_command(store, &publish))
            .await
            .map(drop)
    }

    /// If the blob is replaced during the transfer, the response breaks off instead of mixing two versions.
    async fn get(mut self, name: String, verb: &Method, headers: &HeaderMap) -> Answer {
        let mut attempts = 1..ATTEMPTS;
        let Opened {
            blob,
            size,
            asked,
            end,
            first,
        } = loop {
            match self.open(&name, verb, headers).await? {
                Some(opened) => break opened,
                None if attempts.next().is_some() => {}
                None => {
                    return Err(Problem::new(
                        problem::UNAVAILABLE,
                        "the blob keeps being replaced",
                    ));
                }
            }
        };
        if size <= SMALL_BYTES {
            self.permits = Arc::default();
        }
        let range = asked.clone().unwrap_or(0..size);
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
                    None => (store.read(blob, at, end).await.ok().flatten())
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
        );
        Ok((status, headers, Body::from_stream(chunks)).into_response())
    }

    /// Finds a blob and reads its first chunk, so that an error can still be a problem document. Returns
    /// `None` if the blob is replaced meanwhile.
    async fn open(
        &self,
        name: &str,
        verb: &Method,
        headers: &HeaderMap,
    ) -> Result<Option<Opened>, Problem> {
        let name = name.to_owned();
        let found = self.run(move |client, store| find(client, store, name));
        let Some((blob, size)) = found.await? else {
            return Ok(None);
        };
        let asked = headers::range(headers, size)?;
        let Range { start, end } = asked.clone().unwrap_or(0..size);
        let end = if verb == Method::HEAD { start } else { end };
        let first = self.read(blob, start, end).await?;
        Ok(first.map(|first| Opened {
            blob,
            size,
            asked,
            end,
            first,
        }))
    }

    /// Returns the next chunk of a range, which is empty at its end, or `None` if the blob no longer has it.
    async fn read(&self, blob: BlobId, offset: u64, end: u64) -> Result<Option<Bytes>, Problem> {
        let (count, coder) = ((end - offset).min(CHUNK_BYTES as u64) as usize, self.coder);
        if count == 0 {
            return Ok(Some(Bytes::new()));
        }
        let bytes =
            self.run(move |client, _| unless_removed(client.read_blob(blob, offset, count, coder)));
        Ok(bytes.await?.filter(|it| it.len() == count).map(Bytes::from))
    }
}

/// The start of a response with a blob.
struct Opened {
    blob: BlobId,
    size: u64,
    /// The range in the request.
    asked: Option<Range<u64>>,
    /// The offset at which the body ends.
    end: u64,
    first: Bytes,
}

/// Returns a blob and its size, or `None` if it is replaced meanwhile.
fn find(
    client: &mut Client,
    store: ServerId,
    name: String,
) -> Result<Option<(BlobId, u64)>, BlobError> {
    let number = client
        .blob_query(store, &Query::Find(name))?
        .number()
        .unwrap_or_default();
    let blob = BlobId { store, number };
    Ok(unless_removed(client.blob_size(blob))?.map(|size| (blob, size)))
}

fn unless_removed<T>(result: Result<T, BlobError>) -> Result<Option<T>, BlobError> {
    match result {
        Err(BlobError::Failed(Failure::Missing(_))) => Ok(None),
        result => result.map(Some),
    }
}

fn expired() -> BlobError {
    Failure::Unavailable(
        "the upload was held up for too long, and the store has dropped it".to_owned(),
    )
    .into()
}
