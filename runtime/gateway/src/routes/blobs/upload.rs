//! `PUT` of a blob: writes a draft, which gets its name only when it is complete.

use super::checksums::Checksums;
use super::{CHUNK_BYTES, Found, Store, conditions, failed};
use crate::body::{self, Limited};
use crate::problem::Problem;
use cmsl_runtime::blob::{Command, Condition, Edit, Failure, Reply, Tag};
use cmsl_runtime::client::{BlobError, BlobId, Client};
use cmsl_runtime::identity::ServerId;
use tokio::time::Instant;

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

/// A complete upload without a name.
pub(super) struct Draft {
    epoch: Epoch,
    blob: BlobId,
}

impl Draft {
    /// Returns the tag of the new blob.
    pub async fn publish(
        self,
        name: String,
        condition: Option<Condition>,
    ) -> Result<Option<Tag>, Problem> {
        let (store, blob) = (&self.epoch.0, self.blob);
        let (has_tags, draft) = (store.has_tags, Some(blob.number));
        let command = match condition {
            Some(condition) => Command::Conditional {
                name,
                condition,
                draft,
            },
            None => Command::Publish {
                blob: blob.number,
                name,
            },
        };
        let published = store.on_draft(move |client, store| {
            let found = has_tags.then(|| Found::tagged(client, blob)).transpose()?;
            Ok((client.blob_command(store, &command)?, found))
        });
        match published.await? {
            (Reply::Conflict, _) => Err(conditions::failed()),
            (_, found) => Ok(found.and_then(|it| it.tag)),
        }
    }
}

impl Store {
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

    pub(super) async fn upload(
        &self,
        mut body: Limited,
        mut checksums: Checksums,
    ) -> Result<Draft, Problem> {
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
                Some(piece) => {
                    checksums.update(&piece);
                    chunk.extend_from_slice(&piece);
                }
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
        checksums.verify()?;
        Ok(Draft { epoch, blob })
    }
}

fn expired() -> BlobError {
    Failure::Unavailable(
        "the upload was held up for too long, and the store has dropped it".to_owned(),
    )
    .into()
}
