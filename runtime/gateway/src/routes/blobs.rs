//! `/blobs/STORE/NAME`: streams a blob in or out, or removes it.

mod checksums;
mod conditions;
mod download;
mod upload;

use super::{Answer, not_allowed};
use crate::access::Caller;
use crate::body::Limited;
use crate::capacity::Permit;
use crate::convert::shown;
use crate::gateway::Gateway;
use crate::problem::{self, Problem};
use crate::revocations;
use axum::extract::Request;
use axum::http::header::ETAG;
use axum::http::{Method, StatusCode};
use axum::response::{AppendHeaders, IntoResponse as _};
use checksums::Checksums;
use cmsl_runtime::blob::{
    Coder, Command, Failure, Query, Reply, STREAM_READ_BYTES, Tag, check_name,
};
use cmsl_runtime::client::{BlobError, BlobId, Client};
use cmsl_runtime::embed::upstream::Upstream;
use cmsl_runtime::identity::{BLOB_TAG_VERSION, ServerId};
use cmsl_runtime::object::blob_error_text;
use std::sync::Arc;

pub const STORE_CLASS: &str = "blob_store";

/// A transfer moves about this much at a time.
const CHUNK_BYTES: usize = STREAM_READ_BYTES;
/// A `GET` of a blob up to this size counts as a lookup, so slow transfers cannot delay it.
const SMALL_BYTES: u64 = 16 << 10;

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
    /// Whether the cluster version has tags.
    has_tags: bool,
    /// Held until the last operation has ended, even if the caller has left.
    permits: Arc<[Permit]>,
}

pub async fn answer(
    gateway: &Gateway,
    [store_name, name]: [String; 2],
    request: Request,
) -> Answer {
    let (request, body) = request.into_parts();
    let caller = Caller::of(gateway, &request.headers).await?;
    caller.check(&["blobs", &store_name, &name])?;
    match request.method {
        Method::GET | Method::HEAD => {}
        Method::PUT | Method::DELETE => caller.check_write()?,
        _ => return Err(not_allowed("GET, HEAD, PUT, DELETE")),
    }
    let mut query = request.uri.query().unwrap_or_default().split('&');
    if query.any(|it| {
        it.split('=')
            .next()
            .is_some_and(|name| name.eq_ignore_ascii_case("op"))
    }) {
        let detail = "`?op=` is not supported: PUT replaces a whole blob, GET reads it and DELETE removes it";
        return Err(Problem::new(problem::BAD_REQUEST, detail));
    }
    let is_exposed = gateway
        .api
        .stores
        .iter()
        .any(|it| *it == "*" || *it == store_name);
    let missing = || {
        let why = match is_exposed {
            true => "exists; a program creates one with `name (…)`",
            false => "is exposed",
        };
        Problem::new(
            problem::NOT_FOUND,
            format!("no blob store named {} {why}", shown(&store_name)),
        )
    };
    let class = gateway
        .model
        .index(STORE_CLASS)
        .filter(|_| is_exposed)
        .ok_or_else(missing)?;
    let (entry, _) = gateway
        .look_up(|it| gateway.named(it, class, &store_name))
        .await?
        .ok_or_else(missing)?;
    check_name(&name).map_err(|why| failed(why.into()))?;
    let host = &gateway.upstream.host;
    let has_tags = host.cluster_version() >= BLOB_TAG_VERSION;
    let condition = match request.method {
        Method::PUT | Method::DELETE => conditions::of_write(&request.headers, has_tags)?,
        _ => None,
    };
    let lookup = gateway.capacity.lookup(entry.id).await?;
    let mut store = Store {
        upstream: gateway.upstream.clone(),
        id: entry.id,
        coder: gateway.api.program.coder().ok_or_else(missing)?,
        has_tags,
        permits: Arc::new(lookup),
    };
    if matches!(request.method, Method::GET | Method::PUT) {
        // Requests for a store that does not answer must not take the places of other transfers.
        let wanted = name.clone();
        let found =
            store.run(move |client, id| unless_removed(Found::named(client, id, wanted, has_tags)));
        // The inner `None` means that the blob was being replaced.
        let found = found.await?;
        // This saves the upload. The store checks the condition again at the commit.
        if let Some(condition) = condition.as_ref().filter(|_| found != Some(None))
            && !condition.holds(found.flatten().and_then(|it| it.tag))
        {
            return Err(conditions::failed());
        }
        let is_small = found.is_none_or(|it| it.is_some_and(|it| it.size <= SMALL_BYTES));
        if request.method == Method::PUT || !is_small {
            // Waiting for a place must not hold up the store's lookups.
            store.permits = Arc::default();
            store.permits = Arc::new(gateway.capacity.transfer(store.id).await?);
        }
    }
    let tag = match (&request.method, condition) {
        (&Method::PUT, condition) => {
            let body = Limited::new(
                &request.headers,
                body,
                u64::from(gateway.api.blob_mib) << 20,
            )?;
            let draft = store.upload(body, Checksums::of(&request.headers)?).await?;
            // The token may have lost its rights during a long upload.
            let caller = caller.among(&revocations::tokens(host))?;
            caller
                .check(&["blobs", &store_name, &name])
                .and(caller.check_write())?;
            draft.publish(name, condition).await?
        }
        (&Method::DELETE, condition) => {
            let command = match condition {
                Some(condition) => Command::Conditional {
                    name,
                    condition,
                    draft: None,
                },
                None => Command::Remove(name),
            };
            if store.command(command).await? == Reply::Conflict {
                return Err(conditions::failed());
            }
            None
        }
        (verb, _) => return store.get(name, verb, &request.headers).await,
    };
    let entity_tag = AppendHeaders(tag.map(|it| (ETAG, conditions::entity_tag(it))));
    Ok((StatusCode::NO_CONTENT, entity_tag).into_response())
}

/// A blob at one moment.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Found {
    blob: BlobId,
    size: u64,
    /// `None` before cluster version 4.
    tag: Option<Tag>,
}

impl Found {
    fn tagged(client: &mut Client, blob: BlobId) -> Result<Self, BlobError> {
        match client.blob_query(blob.store, &Query::Tag(blob.number))? {
            Reply::Tagged { size, tag } => Ok(Self {
                blob,
                size,
                tag: Some(tag),
            }),
            _ => Err(BlobError::unexpected()),
        }
    }

    /// Returns the blob with this name, or `None` if it is replaced meanwhile.
    fn named(
        client: &mut Client,
        store: ServerId,
        name: String,
        has_tags: bool,
    ) -> Result<Option<Self>, BlobError> {
        let number = client
            .blob_query(store, &Query::Find(name))?
            .number()
            .unwrap_or_default();
        let blob = BlobId { store, number };
        unless_removed(match has_tags {
            true => Self::tagged(client, blob),
            false => client.blob_size(blob).map(|size| Self {
                blob,
                size,
                tag: None,
            }),
        })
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

    async fn find(&self, name: &str) -> Result<Option<Found>, Problem> {
        let (name, has_tags) = (name.to_owned(), self.has_tags);
        self.run(move |client, store| Found::named(client, store, name, has_tags))
            .await
    }
}

fn unless_removed<T>(result: Result<T, BlobError>) -> Result<Option<T>, BlobError> {
    match result {
        Err(BlobError::Failed(Failure::Missing(_))) => Ok(None),
        result => result.map(Some),
    }
}
