//! The client's side of blobs: calls to the map of a store, and the transfer of fragments.
//!
//! In a replicated server's method, only commands are nested calls. Everything else that an operation does is not
//! repeated after a failover. Its result is recorded in the journal instead, so a new leader sends the same commit.

mod keepers;
mod read;
mod repair;
mod write;

pub(super) use keepers::Keepers;
pub use repair::Scrubbed;

use super::session::Kind;
use super::{CallError, Client, Connector, Reply as CallReply};
use crate::blob::{COMMAND, Command, Failure, Id, QUERY, Query, Reply, Start, View};
use crate::call::Call;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Wire;
use cmsl_base::wire_enum;
use std::time::Duration;

/// A writer takes a new epoch after this many epoch timeouts, so that its abandoned fragments can be deleted.
const EPOCH_LIFETIMES: u32 = 10;
/// Pause before an operation is tried again because hosts were unavailable.
const RETRY: Duration = Duration::from_millis(100);

/// Identifies a blob in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlobId {
    pub store: ServerId,
    pub number: u64,
}

/// The reason why an operation on a blob store failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BlobError {
    /// The operation had no effect.
    Failed(Failure),
    Call(CallError),
}

/// The epoch in which a client writes to one store.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnEpoch {
    last: Id,
    until: Time,
}

/// The result of the part of an operation that a replay does not repeat.
enum Recorded {
    Value(Vec<u8>),
    Failed(Failure),
}

wire_enum!(Recorded, 1, "recorded blob operation" {
    0 => Value(bytes),
    1 => Failed(failure),
});

impl From<CallError> for BlobError {
    fn from(error: CallError) -> Self {
        Self::Call(error)
    }
}

impl From<Failure> for BlobError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl BlobError {
    /// Returns the error for a reply that does not fit its call.
    pub fn unexpected() -> Self {
        Failure::Unavailable("the server is not a blob store of this release".to_owned()).into()
    }
}

/// Prepares the process for reading a stream. glibc returns freed buffers of this size to the system, and the page
/// faults of the next ones take longer than the transfer. It stops doing so once it has freed one larger block.
pub fn keep_freed_buffers() {
    drop(std::hint::black_box(Vec::<u8>::with_capacity(
        crate::blob::CALL_BYTES_MAX,
    )));
}

fn decode(reply: &CallReply) -> Result<Reply, BlobError> {
    if reply.raised {
        return Err(Failure::Raised(reply.body.to_vec()).into());
    }
    match Reply::from_body(&reply.body) {
        Ok(Reply::Failed(failure)) => Err(failure.into()),
        Ok(reply) => Ok(reply),
        Err(_) => Err(BlobError::unexpected()),
    }
}

impl Connector {
    /// Like [`Connector::with`], for operations on blobs.
    ///
    /// # Errors
    /// Any error from connecting or from `operation`.
    pub fn with_blobs<T>(
        &self,
        operation: impl FnOnce(&mut Client) -> Result<T, BlobError>,
    ) -> Result<T, BlobError> {
        self.with(|client| match operation(client) {
            Err(BlobError::Call(error)) => Err(error),
            result => Ok(result),
        })?
    }
}

impl Client {
    /// Sends a command to the map of a store, like any other call.
    ///
    /// # Errors
    /// Fails if the call fails, or the map refuses the command.
    pub fn blob_command(&mut self, store: ServerId, command: &Command) -> Result<Reply, BlobError> {
        let ticket = self.invoke(store, COMMAND, &command.to_bytes())?;
        let reply = self.reply(ticket);
        self.forget(ticket);
        decode(&reply?)
    }

    /// Queries the map of a store. The reply is not recorded in a journal.
    ///
    /// # Errors
    /// Fails if the store is unavailable, or a blob does not exist.
    pub fn blob_query(&mut self, store: ServerId, query: &Query) -> Result<Reply, BlobError> {
        self.call_map(store, Kind::LatestRead, QUERY, &query.to_bytes())
    }

    /// Opens an epoch, and returns its number. This is not recorded in a journal.
    ///
    /// # Errors
    /// Fails if the store is unavailable.
    pub fn open_epoch(&mut self, store: ServerId, is_pin: bool) -> Result<u64, BlobError> {
        let command = Command::OpenEpoch { is_pin }.to_bytes();
        let reply = self.call_map(store, Kind::Change, COMMAND, &command)?;
        reply.number().ok_or_else(BlobError::unexpected)
    }

    /// Makes a call in the client's own session. It does not matter whether a failed call was executed.
    fn call_map(
        &mut self,
        store: ServerId,
        kind: Kind,
        method: u64,
        body: &[u8],
    ) -> Result<Reply, BlobError> {
        let call = Call::encode(&[], &[&method.to_le_bytes(), body]);
        let (now, mut out) = (self.clock.now(), Vec::new());
        self.session.resume(now);
        let ticket = self.session.invoke(store, kind, call, now, &mut out);
        self.send(&out);
        let reply = self.session_reply(ticket);
        self.session.forget(ticket);
        decode(&reply.map_err(|error| match error {
            CallError::Stopped | CallError::Diverged => BlobError::Call(error),
            CallError::OutcomeUnknown { why, .. } => Failure::Unavailable(why).into(),
            CallError::Invalid(why) | CallError::ResourceExhausted(why) => {
                Failure::Exhausted(why).into()
            }
            error => Failure::Unavailable(error.to_string()).into(),
        })?)
    }

    fn look_at(&mut self, blob: BlobId, start: Start, length: usize) -> Result<View, BlobError> {
        let epoch = self.own_epoch(blob.store);
        let query = Query::Look {
            blob: blob.number,
            start,
            length,
            epoch,
        };
        let Reply::View(view) = self.blob_query(blob.store, &query)? else {
            return Err(BlobError::unexpected());
        };
        if !view.is_epoch_open {
            self.epochs.remove(&blob.store);
        }
        Ok(view)
    }

    /// Returns the number of the client's epoch in a store, or 0 if it has none.
    fn own_epoch(&self, store: ServerId) -> u64 {
        self.epochs.get(&store).map_or(0, |it| it.last.epoch)
    }

    /// Returns an unused id for new fragments.
    fn next_id(&mut self, store: ServerId, epoch_timeout: Duration) -> Result<Id, BlobError> {
        let now = self.clock.now();
        let is_usable = |it: &OwnEpoch| now < it.until && it.last.count < u32::MAX;
        let mut own = match self.epochs.get(&store).copied().filter(is_usable) {
            Some(own) => own,
            None => OwnEpoch {
                last: Id {
                    epoch: self.open_epoch(store, false)?,
                    count: 0,
                },
                until: now + epoch_timeout.saturating_mul(EPOCH_LIFETIMES),
            },
        };
        own.last.count += 1;
        self.epochs.insert(store, own);
        Ok(own.last)
    }

    /// Prepares an operation on the content of a blob, which comes after the calls that were invoked before it.
    fn begin_operation(&mut self) -> Result<(), BlobError> {
        if self.nested.as_ref().is_some_and(|it| it.must_not_fail()) {
            let why = "a server whose replicas all run its methods cannot read or write blobs";
            return Err(CallError::Invalid(why.to_owned()).into());
        }
        Ok(self.flush_calls()?)
    }

    /// Returns the result that the journal holds at this point, or else runs `live` and records its result.
    fn recorded<T: Wire>(
        &mut self,
        live: impl FnOnce(&mut Self) -> Result<T, BlobError>,
    ) -> Result<T, BlobError> {
        let Some(nested) = &mut self.nested else {
            return live(self);
        };
        let recorded = match nested.replayed()? {
            Some(recorded) => recorded,
            None => {
                let recorded = match live(self) {
                    Ok(value) => Recorded::Value(value.to_bytes()),
                    Err(BlobError::Failed(failure)) => Recorded::Failed(failure),
                    Err(error @ BlobError::Call(_)) => return Err(error),
                };
                let nested = self.nested.as_mut().ok_or(CallError::Stopped)?;
                nested.keep(recorded)?
            }
        };
        match recorded {
            Recorded::Value(bytes) => Ok(T::from_bytes(&bytes).map_err(|_| CallError::Diverged)?),
            Recorded::Failed(failure) => Err(failure.into()),
        }
    }

    /// Keeps the connections going for some time.
    fn pause(&mut self, time: Duration) -> Result<(), CallError> {
        let until = self.clock.now() + time;
        self.drive_until(Some(until), |_| Ok(None::<()>)).map(drop)
    }
}
