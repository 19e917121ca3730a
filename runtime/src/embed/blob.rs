//! The async handle to a blob. Its operations run on the cluster's background threads, because they compute checksums
//! and check data.

mod stream;

pub use stream::{BlobReader, BlobWriter};

use super::cluster::Cluster;
use super::convert::{Copying, FromValue, ToValue, decoded_as};
use super::failure::Failure;
use cmsl_client::blob::{Edit, REED_SOLOMON};
use cmsl_client::{BlobError, BlobId, Client};
use cmsl_object::value::{self, Bytes, Value, with_blobs};
use cmsl_object::{Context, Damaged, Decoder, Encoder, Outcome, Raised};
use std::fmt;

/// A long sequence of bytes in a blob store. Get one from the client of a `blob_store`, or from a method that returns
/// a `blob`. Cheap to clone.
///
/// Each operation transfers at most 16 MiB, and is atomic and linearizable. A change is durable when it returns. Use
/// [`reader`](Self::reader) and [`writer`](Self::writer) for more. An operation that has started runs to completion
/// even if its future is dropped.
///
/// # Errors
/// The class of a [`Failure`] is `no_such_element` if the blob was removed, `resource_exhausted` if the operation is
/// too large or the disks are full, and `server_failed` if too few hosts are available. The blob is then unchanged,
/// unless [`Failure::is_outcome_unknown`] is true.
#[derive(Clone)]
pub struct Blob {
    cluster: Cluster,
    value: value::Blob,
}

#[expect(clippy::missing_errors_doc, reason = "the type lists the errors")]
impl Blob {
    /// Whether the method that returned this handle returned `null`. Operations then fail with `null_reference`.
    #[must_use]
    pub fn is_null(&self) -> bool {
        self.value.is_null()
    }

    /// Returns the number of bytes.
    pub async fn size(&self) -> Result<u64, Failure> {
        self.run(Client::blob_size).await
    }

    /// Returns `count` bytes from `offset` on, or as many as there are.
    pub async fn read(&self, offset: u64, count: usize) -> Result<Vec<u8>, Failure> {
        self.run(move |client, id| client.read_blob(id, offset, count, &REED_SOLOMON))
            .await
    }

    /// Replaces the bytes at `offset`, and extends the blob if necessary. A gap before them reads as zeros.
    pub async fn write(&self, offset: u64, bytes: impl Into<Vec<u8>>) -> Result<(), Failure> {
        self.edit(Edit::Write(offset, bytes.into().into()))
            .await
            .map(drop)
    }

    /// Inverts the bits at `offset` that are set in `mask`, without reading them first.
    pub async fn flip(&self, offset: u64, mask: impl Into<Vec<u8>>) -> Result<(), Failure> {
        self.edit(Edit::Flip(offset, mask.into().into()))
            .await
            .map(drop)
    }

    /// Adds bytes at the end, and returns their offset.
    pub async fn append(&self, bytes: impl Into<Vec<u8>>) -> Result<u64, Failure> {
        self.edit(Edit::Append(None, bytes.into().into())).await
    }

    /// Adds bytes at the end if the blob has this size, and otherwise fails with `precondition_failed`. Repeating it
    /// therefore never appends twice.
    pub async fn append_at(&self, size: u64, bytes: impl Into<Vec<u8>>) -> Result<(), Failure> {
        self.edit(Edit::Append(Some(size), bytes.into().into()))
            .await
            .map(drop)
    }

    /// Cuts the blob off, or extends it with zeros.
    pub async fn resize(&self, size: u64) -> Result<(), Failure> {
        self.edit(Edit::Resize(size)).await.map(drop)
    }

    /// Returns a stream of the bytes from `offset` to the end.
    #[must_use]
    pub fn reader(&self, offset: u64) -> BlobReader {
        BlobReader::new(self.clone(), offset)
    }

    /// Returns a stream that appends to the blob.
    pub async fn writer(&self) -> Result<BlobWriter, Failure> {
        let (size, layout) = self.run(Client::blob_shape).await?;
        Ok(BlobWriter::new(self.clone(), size, layout))
    }

    async fn edit(&self, edit: Edit) -> Result<u64, Failure> {
        self.run(move |client, id| client.edit_blob(id, &edit, &REED_SOLOMON))
            .await
    }

    async fn run<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut Client, BlobId) -> Result<T, BlobError> + Send + 'static,
    ) -> Result<T, Failure> {
        let value = self.value;
        let job = move |cx: &mut Context| {
            let done = value
                .id()
                .and_then(|id| with_blobs(cx, |client| operation(client, id)));
            done.map_err(Raised::without_runtime_position)
        };
        self.cluster.run(job).await
    }
}

/// Handles are equal if they refer to the same blob.
impl PartialEq for Blob {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl Eq for Blob {}

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.value, f)
    }
}

impl ToValue<value::Blob> for Blob {
    fn to_value(&self, _: &mut Context) -> Outcome<value::Blob> {
        Ok(self.value)
    }
}

impl FromValue<value::Blob> for Blob {
    decoded_as!(value::Blob);

    fn from_value(value: &value::Blob, from: &mut Copying<'_>) -> Outcome<Self> {
        let (cluster, value) = (from.cluster.clone(), *value);
        Ok(Self { cluster, value })
    }
}

impl<T: AsRef<[u8]> + ?Sized> ToValue<Bytes> for T {
    fn to_value(&self, _: &mut Context) -> Outcome<Bytes> {
        Ok(Bytes::from(self.as_ref()))
    }

    fn encode(&self, out: &mut Encoder, _: &mut Context) -> Outcome<()> {
        out.out().bytes(self.as_ref());
        Ok(())
    }
}

impl FromValue<Bytes> for Vec<u8> {
    decoded_as!(Bytes);

    fn from_value(value: &Bytes, _: &mut Copying<'_>) -> Outcome<Self> {
        Ok(value.to_vec())
    }
}
