//! Reading from a blob: one look at the map, and then the fragments that it names.

use super::keepers::Patience;
use super::{BlobError, BlobId, RETRY};
use crate::blob::{CALL_BYTES_MAX, Code, Coder, Failure, Fetch, Layout, Start, Stripe};
use crate::client::{CallError, Client};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostInfo, ServerId};
use cmsl_base::wire::Part;
use std::ops::Range;
use std::time::Duration;

/// A silent host is given up after this time, and its fragments are computed from others.
const PATIENCE: Duration = Duration::from_millis(500);
/// Size of the pieces in which a method records what it has read. A piece must fit into a message.
const RECORDED_BYTES: usize = 4 << 20;
/// An operation makes at least this many attempts, however long they take.
const ATTEMPTS_MIN: u32 = 3;

/// The attempts of one operation.
pub(super) struct Attempts {
    deadline: Time,
    count: u32,
    /// The stripe that the last attempt could not read, although its hosts answered.
    lost: Option<Stripe>,
}

/// A stripe of which too few fragments could be read.
pub(super) struct Unreadable {
    stripe: Stripe,
    may_recover: bool,
}

/// A stripe, and the wanted range of some of its fragments.
pub(super) type Wanted = (Stripe, Vec<(usize, Range<usize>)>);

impl Attempts {
    pub(super) fn new(client: &Client) -> Self {
        Self {
            deadline: client.clock.now() + client.unavailable_after,
            count: 0,
            lost: None,
        }
    }

    /// Waits before the next attempt. Fails with this reason once the time is up.
    pub(super) fn retry(&mut self, client: &mut Client, why: String) -> Result<(), BlobError> {
        self.count += 1;
        if self.count >= ATTEMPTS_MIN && client.clock.now() >= self.deadline {
            return Err(Failure::Unavailable(why).into());
        }
        Ok(client.pause(RETRY)?)
    }

    /// Like `retry`, but fails at once if the stripe is lost. Its fragments may instead have been replaced and
    /// deleted, so that is certain only if the same entry fails twice.
    pub(super) fn retry_read(
        &mut self,
        client: &mut Client,
        code: &Code,
        failed: Unreadable,
    ) -> Result<(), BlobError> {
        let offset = code.layout.start_of(failed.stripe.key.stripe);
        let why = format!("cannot read the stripe at offset {offset} of the blob");
        let reachable = client.reachable_keepers();
        let down = |host: &&HostInfo| {
            !reachable.contains(&host.id) && failed.stripe.entry.holders().any(|it| it == host.id)
        };
        let down = String::from_iter(
            client
                .hosts
                .iter()
                .filter(down)
                .map(|host| format!("; {} is unreachable", host.name)),
        );
        let lost = (!failed.may_recover).then_some(failed.stripe);
        if lost.is_some() && lost == self.lost {
            let check = code.layout.check;
            let why = format!(
                "{why}: more than {check} of its fragments are lost or corrupt; replace the blob, or restore \
                 a backup"
            );
            return Err(Failure::Unavailable(why).into());
        }
        self.lost = lost;
        self.retry(client, format!("{why}: too few of its hosts answer{down}"))
    }

    /// Later attempts wait longer, in case the only hosts with the data are slow.
    pub(super) fn patience(&self, code: &Code, first: Duration) -> Patience {
        Patience {
            time: first * (1 << self.count.min(4)),
            spare: code.layout.check,
        }
    }
}

impl Client {
    /// Returns the size of a blob.
    ///
    /// # Errors
    /// Fails if the store is unavailable, or the blob was removed.
    pub fn blob_size(&mut self, blob: BlobId) -> Result<u64, BlobError> {
        self.begin_operation()?;
        self.recorded(|client| Ok(client.blob_shape(blob)?.0))
    }

    /// Returns the size of a blob and the layout of its store. This is not recorded in a journal.
    ///
    /// # Errors
    /// See [`Client::blob_size`].
    pub fn blob_shape(&mut self, blob: BlobId) -> Result<(u64, Layout), BlobError> {
        self.look_at(blob, Start::End, 0)
            .map(|it| (it.size, it.layout))
    }

    /// Reads `length` bytes at `offset`, or as many as the blob has there.
    ///
    /// # Errors
    /// Fails if too few hosts are available, the blob was removed, or `length` exceeds [`CALL_BYTES_MAX`].
    pub fn read_blob(
        &mut self,
        blob: BlobId,
        offset: u64,
        length: usize,
        coder: &'static Coder,
    ) -> Result<Vec<u8>, BlobError> {
        check_length(length)?;
        self.begin_operation()?;
        let read =
            |client: &mut Self| Ok(client.read_pieces(blob, offset, length, coder)?.concat());
        if self.nested.is_none() {
            return read(self);
        }
        // The journal holds pairs of an offset in the result and a piece, of which only the last is short. If it ends
        // before that piece, the blob is read again, and the new pieces begin at offset 0.
        let (mut result, mut unrecorded) = (Vec::new(), None);
        loop {
            let (at, piece): (usize, Part) = self.recorded(|client| {
                let (at, bytes) = match unrecorded.take() {
                    Some(rest) => rest,
                    None => (0, Part::from(read(client)?)),
                };
                let end = bytes.len().min(at + RECORDED_BYTES);
                let piece = bytes.part(at..end).unwrap_or_default();
                unrecorded = Some((end, bytes));
                Ok((at, piece))
            })?;
            self.flush_calls()?;
            result.truncate(at);
            result.extend_from_slice(&piece);
            if piece.len() < RECORDED_BYTES {
                return Ok(result);
            }
        }
    }

    /// Like [`Client::read_blob`], but leaves the bytes in the pieces in which they arrived, none of which is empty.
    /// This is not recorded in a journal.
    ///
    /// # Errors
    /// Fails if too few hosts are available, or the blob was removed.
    pub fn read_pieces(
        &mut self,
        blob: BlobId,
        offset: u64,
        length: usize,
        coder: &'static Coder,
    ) -> Result<Vec<Part>, BlobError> {
        let mut attempts = Attempts::new(self);
        loop {
            let view = self.look_at(blob, Start::At(offset), length)?;
            let (layout, end) = (
                view.layout,
                offset.saturating_add(length as u64).min(view.size),
            );
            let ranges = view.stripes.into_iter().map(|stripe| {
                let within = |offset| layout.within(stripe.key.stripe, offset);
                let range = within(offset.min(end))..within(end);
                (stripe, range)
            });
            let code = Code { layout, coder };
            match self.read_stripes(blob.store, &code, ranges, &attempts)? {
                Ok(bytes) => return Ok(bytes),
                Err(failed) => attempts.retry_read(self, &code, failed)?,
            }
        }
    }

    /// Reads the whole content of stripes from a snapshot of a pinned store.
    ///
    /// # Errors
    /// Fails if too few fragments of a stripe can be read.
    pub fn read_pinned(
        &mut self,
        store: ServerId,
        code: &Code,
        stripes: &[Stripe],
    ) -> Result<Vec<u8>, BlobError> {
        let mut attempts = Attempts::new(self);
        loop {
            self.poll();
            let ranges = stripes.iter().map(|it| (it.clone(), 0..it.length));
            match self.read_stripes(store, code, ranges, &attempts)? {
                Ok(pieces) => return Ok(pieces.concat()),
                Err(failed) => attempts.retry_read(self, code, failed)?,
            }
        }
    }

    /// Reads a range of each stripe. Returns their concatenation in pieces.
    pub(super) fn read_stripes(
        &mut self,
        store: ServerId,
        code: &Code,
        ranges: impl Iterator<Item = (Stripe, Range<usize>)>,
        attempts: &Attempts,
    ) -> Result<Result<Vec<Part>, Unreadable>, CallError> {
        let wanted =
            Vec::from_iter(ranges.map(|(stripe, range)| (stripe, code.layout.split(&range))));
        let lengths = wanted
            .iter()
            .flat_map(|(_, ranges)| ranges)
            .map(|(_, it)| it.len());
        let padded = |(part, length): (Part, usize)| {
            let zeros = Part::from(vec![0; length - part.len()]);
            [part, zeros]
        };
        let pieces = |parts: Vec<Part>| {
            let parts = parts.into_iter().zip(lengths).flat_map(padded);
            parts.filter(|part| !part.is_empty()).collect()
        };
        Ok(self.fetch(store, code, &wanted, attempts)?.map(pieces))
    }

    /// Reads ranges of fragments. Each is cut short where only zeros follow.
    pub(super) fn fetch(
        &mut self,
        store: ServerId,
        code: &Code,
        wanted: &[Wanted],
        attempts: &Attempts,
    ) -> Result<Result<Vec<Part>, Unreadable>, CallError> {
        let fetch =
            |(stripe, ranges): &Wanted| Fetch::new(store, *code, stripe.clone(), ranges.clone());
        let mut fetches = Vec::from_iter(wanted.iter().map(fetch));
        loop {
            let reachable = self.reachable_keepers();
            let requests =
                Vec::from_iter(fetches.iter_mut().flat_map(|it| it.requests(&reachable)));
            if requests.is_empty() {
                break;
            }
            let mut answers = self
                .exchange(requests, attempts.patience(code, PATIENCE))?
                .into_iter();
            fetches.iter_mut().for_each(|it| it.accept(&mut answers));
        }
        let mut parts = Vec::new();
        for (fetch, (stripe, _)) in fetches.iter().zip(wanted) {
            let Some(more) = fetch.finish() else {
                let (stripe, may_recover) = (stripe.clone(), fetch.may_recover());
                return Ok(Err(Unreadable {
                    stripe,
                    may_recover,
                }));
            };
            parts.extend(more);
        }
        Ok(Ok(parts))
    }
}

pub(super) fn check_length(length: usize) -> Result<(), Failure> {
    if length <= CALL_BYTES_MAX {
        return Ok(());
    }
    Err(Failure::Exhausted(format!(
        "one call can read or write {} MiB of a blob, not {length} bytes; use several calls",
        CALL_BYTES_MAX >> 20
    )))
}
