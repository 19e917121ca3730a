//! Tokio streams that read and append to a blob in chunks.

use super::Blob;
use crate::embed::Failure;
use cmsl_base::wire::Part;
use cmsl_client::blob::{Layout, REED_SOLOMON, STREAM_READ_BYTES};
use cmsl_client::{Client, keep_freed_buffers};
use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::{fmt, io};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, ReadBuf};

/// Number of chunks that a reader requests at once.
const READ_AHEAD: usize = 2;

type Pending<T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send>>;

/// A stream of a blob's bytes. Each chunk of 4 MiB is read atomically, but a concurrent write can fall between two
/// chunks. At the end, a further read returns any bytes that have been appended since.
///
/// An error wraps a [`Failure`]. The read can be repeated.
pub struct BlobReader {
    blob: Blob,
    /// The offset of the byte that follows `chunk`.
    offset: u64,
    chunk: VecDeque<Part>,
    requested: VecDeque<Chunk>,
}

enum Chunk {
    Requested(Pending<Vec<Part>>),
    Received(Result<Vec<Part>, Failure>),
}

/// A stream that appends to a blob. It buffers up to 16 MiB, so that it can write whole stripes, and each such chunk
/// is appended atomically. Call `flush` or `shutdown` at the end, or the buffered bytes are lost.
///
/// An error wraps a [`Failure`], and ends the stream. It is `precondition_failed` if another writer has changed the
/// size of the blob.
pub struct BlobWriter {
    blob: Blob,
    layout: Layout,
    /// The size of the blob once `writing` has finished.
    size: u64,
    buffer: Vec<u8>,
    writing: Option<Pending<()>>,
    failure: Option<Failure>,
}

impl BlobReader {
    pub(super) fn new(blob: Blob, offset: u64) -> Self {
        keep_freed_buffers();
        Self {
            blob,
            offset,
            chunk: VecDeque::new(),
            requested: VecDeque::new(),
        }
    }

    /// Requests chunks until `count` are under way, and drives them.
    fn request(&mut self, count: usize, task: &mut Context<'_>) {
        for ahead in self.requested.len()..count {
            let blob = self.blob.clone();
            let offset = self
                .offset
                .saturating_add((ahead * STREAM_READ_BYTES) as u64);
            let read = move |client: &mut Client, id| {
                client.read_pieces(id, offset, STREAM_READ_BYTES, &REED_SOLOMON)
            };
            let read = async move { blob.run(read).await };
            self.requested.push_back(Chunk::Requested(Box::pin(read)));
        }
        for chunk in &mut self.requested {
            if let Chunk::Requested(read) = chunk
                && let Poll::Ready(result) = read.as_mut().poll(task)
            {
                *chunk = Chunk::Received(result);
            }
        }
    }
}

impl AsyncBufRead for BlobReader {
    fn poll_fill_buf(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<&[u8]>> {
        let this = self.get_mut();
        if this.chunk.is_empty() {
            this.request(1, task);
            let is_received = |chunk: &mut Chunk| matches!(chunk, Chunk::Received(_));
            let Some(Chunk::Received(result)) = this.requested.pop_front_if(is_received) else {
                return Poll::Pending;
            };
            let length = result
                .iter()
                .flatten()
                .map(|piece| piece.len())
                .sum::<usize>();
            this.offset += length as u64;
            match length {
                STREAM_READ_BYTES => this.request(READ_AHEAD, task),
                _ => this.requested.clear(),
            }
            this.chunk = result.map_err(io::Error::other)?.into();
        }
        Poll::Ready(Ok(this.chunk.front().map_or(&[], |piece| piece)))
    }

    fn consume(mut self: Pin<&mut Self>, count: usize) {
        let rest = self
            .chunk
            .pop_front()
            .and_then(|it| it.part(count..it.len()));
        if let Some(rest) = rest.filter(|rest| !rest.is_empty()) {
            self.chunk.push_front(rest);
        }
    }
}

impl AsyncRead for BlobReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let bytes = ready!(self.as_mut().poll_fill_buf(task))?;
        let bytes = bytes.get(..to.remaining()).unwrap_or(bytes);
        to.put_slice(bytes);
        let count = bytes.len();
        self.consume(count);
        Poll::Ready(Ok(()))
    }
}

impl BlobWriter {
    pub(super) fn new(blob: Blob, size: u64, layout: Layout) -> Self {
        Self {
            blob,
            layout,
            size,
            buffer: Vec::new(),
            writing: None,
            failure: None,
        }
    }

    /// Waits for the chunk that is being written.
    fn poll_idle(&mut self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(writing) = &mut self.writing {
            self.failure = ready!(writing.as_mut().poll(task)).err();
            self.writing = None;
        }
        Poll::Ready(
            self.failure
                .clone()
                .map_or(Ok(()), |it| Err(io::Error::other(it))),
        )
    }

    /// Starts to write the buffer, once the previous chunk is done.
    fn poll_send(&mut self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_idle(task))?;
        let (blob, size, chunk) = (
            self.blob.clone(),
            self.size,
            std::mem::take(&mut self.buffer),
        );
        self.size += chunk.len() as u64;
        self.writing = Some(Box::pin(async move { blob.append_at(size, chunk).await }));
        // The first poll hands the chunk to a background thread.
        match self.poll_idle(task) {
            Poll::Pending => Poll::Ready(Ok(())),
            done => done,
        }
    }
}

impl AsyncWrite for BlobWriter {
    fn poll_write(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.failure.is_some() || self.buffer.len() == self.layout.chunk_at(self.size) {
            ready!(self.poll_send(task))?;
        }
        let room = self.layout.chunk_at(self.size) - self.buffer.len();
        let bytes = bytes.get(..room).unwrap_or(bytes);
        self.buffer.reserve_exact(room);
        self.buffer.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.buffer.is_empty() {
            ready!(self.poll_send(task))?;
        }
        self.poll_idle(task)
    }

    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(task)
    }
}

impl fmt::Debug for BlobReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BlobReader").field(&self.blob).finish()
    }
}

impl fmt::Debug for BlobWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BlobWriter").field(&self.blob).finish()
    }
}
