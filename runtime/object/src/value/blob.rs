//! `blob`: a reference to a long sequence of bytes in a blob store. Copies refer to the same blob.

use super::{Bytes, Value};
use crate::{
    Context, Damaged, Decoder, Encoder, Outcome, Predefined, Raised, decode_reply, raise_call_error,
};
use cmsl_base::identity::ServerId;
use cmsl_client::blob::{Edit, Failure, REED_SOLOMON};
use cmsl_client::{BlobError, BlobId, Client};
use std::fmt;

/// A CMSL `blob`. The default value is `null`.
///
/// Every method raises `null_reference` for `null`, `no_such_element` if the blob was removed, and `server_failed` if
/// too few hosts are available. A negative offset or length raises `index_out_of_range`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Blob(pub(crate) Option<BlobId>);

/// Converts the failure of a blob operation into its exception.
#[track_caller]
#[doc(hidden)]
pub fn raise_failure(failure: Failure, cx: &mut Context) -> Raised {
    match failure {
        Failure::Unavailable(why) => Raised::server_failed(why),
        Failure::Exhausted(why) => Raised::resource_exhausted(why),
        Failure::Missing(why) => Raised::no_such_element(why),
        Failure::Precondition(why) => Raised::predefined(Predefined::PreconditionFailed, why),
        Failure::Raised(reply) => match decode_reply::<()>(&reply, cx) {
            Err(raised) => raised,
            Ok(()) => Raised::server_failed("the blob store has refused the call"),
        },
    }
}

/// Runs a blob operation on the client of `cx`.
#[track_caller]
#[doc(hidden)]
pub fn with_blobs<T>(
    cx: &mut Context,
    operation: impl FnOnce(&mut Client) -> Result<T, BlobError>,
) -> Outcome<T> {
    match cx.connector()?.with_blobs(operation) {
        Ok(value) => Ok(value),
        Err(BlobError::Failed(failure)) => Err(raise_failure(failure, cx)),
        Err(BlobError::Call(error)) => raise_call_error(Err(error)),
    }
}

#[track_caller]
fn unsigned(what: &str, value: i64) -> Outcome<u64> {
    match u64::try_from(value) {
        Ok(value) => Ok(value),
        Err(_) => Err(Raised::predefined(
            Predefined::IndexOutOfRange,
            format!("the {what} {value} is negative"),
        )),
    }
}

impl Blob {
    pub(crate) fn of(id: BlobId) -> Self {
        Self(Some(id))
    }

    /// Whether this is `null`.
    #[must_use]
    pub fn is_null(self) -> bool {
        self.0.is_none()
    }

    #[track_caller]
    #[doc(hidden)]
    pub fn id(self) -> Outcome<BlobId> {
        match self.0 {
            Some(id) => Ok(id),
            None => Err(Raised::null()),
        }
    }

    /// Returns the number of bytes.
    #[track_caller]
    pub fn size(self, cx: &mut Context) -> Outcome<i64> {
        let id = self.id()?;
        Ok(with_blobs(cx, |client| client.blob_size(id))?.cast_signed())
    }

    /// Returns `count` bytes from `offset` on, or as many as there are.
    #[track_caller]
    pub fn read(self, offset: i64, count: i64, cx: &mut Context) -> Outcome<Bytes> {
        let (id, offset) = (self.id()?, unsigned("offset", offset)?);
        let count = usize::try_from(unsigned("count", count)?).unwrap_or(usize::MAX);
        with_blobs(cx, |client| {
            client.read_blob(id, offset, count, &REED_SOLOMON)
        })
        .map(Bytes::from)
    }

    /// Replaces the bytes at `offset`. A gap before them reads as zeros.
    #[track_caller]
    pub fn write(self, offset: i64, bytes: Bytes, cx: &mut Context) -> Outcome<()> {
        self.edit(&Edit::Write(unsigned("offset", offset)?, bytes.part()), cx)
            .map(drop)
    }

    /// Inverts the bits at `offset` that are set in `mask`.
    #[track_caller]
    pub fn flip(self, offset: i64, mask: Bytes, cx: &mut Context) -> Outcome<()> {
        self.edit(&Edit::Flip(unsigned("offset", offset)?, mask.part()), cx)
            .map(drop)
    }

    /// Adds bytes at the end, and returns their offset.
    #[track_caller]
    pub fn append(self, bytes: Bytes, cx: &mut Context) -> Outcome<i64> {
        self.edit(&Edit::Append(None, bytes.part()), cx)
    }

    /// Adds bytes at the end, or raises `precondition_failed` if the blob does not have this size.
    #[track_caller]
    pub fn append_at(self, size: i64, bytes: Bytes, cx: &mut Context) -> Outcome<()> {
        self.edit(
            &Edit::Append(Some(unsigned("size", size)?), bytes.part()),
            cx,
        )
        .map(drop)
    }

    /// Cuts the blob off, or extends it with zeros.
    #[track_caller]
    pub fn resize(self, size: i64, cx: &mut Context) -> Outcome<()> {
        self.edit(&Edit::Resize(unsigned("size", size)?), cx)
            .map(drop)
    }

    #[track_caller]
    fn edit(self, edit: &Edit, cx: &mut Context) -> Outcome<i64> {
        let id = self.id()?;
        Ok(with_blobs(cx, |client| client.edit_blob(id, edit, &REED_SOLOMON))?.cast_signed())
    }
}

impl fmt::Display for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(BlobId { store, number }) => write!(f, "blob {number} of {store}"),
            None => f.write_str("null"),
        }
    }
}

/// The number of the blob, followed by that of its store. `null` is only the number 0.
impl Value for Blob {
    fn write(&self, out: &mut Encoder) {
        out.out().varint(self.0.map_or(0, |id| id.number));
        if let Some(id) = self.0 {
            out.out().varint(id.store.0);
        }
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        Ok(match from.reader().varint()? {
            0 => Self(None),
            number => Self::of(BlobId {
                store: ServerId(from.reader().varint()?),
                number,
            }),
        })
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
