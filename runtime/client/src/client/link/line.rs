//! Non-blocking I/O on one connection from a client to a kernel.

use super::watch::Watch;
use crate::message::{TO_CLIENT, ToClient};
use cmsl_base::wire::{FrameDecoder, Wire};
use cmsl_net::transport::tcp::DO_NOT_WAIT;
use cmsl_net::transport::{Closed, Established, QUEUE_BYTES_MAX, Stream, Tls, feed, sealed};
use rustix::buffer::spare_capacity;
use socket2::SockRef;
use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::Interest;

const READ_BYTES: usize = 64 << 10;

/// A connection that has completed its handshake.
pub(super) struct Connection {
    /// Declared before `stream` so that it is dropped first.
    watch: Watch,
    stream: Stream,
    pub version: u16,
    tls: Option<Arc<Tls>>,
    decoder: FrameDecoder,
    buffer: Vec<u8>,
    /// Scratch buffer for decrypted bytes. Empty between uses.
    plain: Vec<u8>,
    /// Bytes that the socket has not accepted yet. A `Vec` would move megabytes after each partial write.
    unsent: VecDeque<u8>,
}

impl AsFd for Connection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

impl Connection {
    pub(super) fn new(stream: Stream, met: Established) -> Self {
        Self {
            watch: Watch::default(),
            stream,
            version: met.peer.version,
            tls: met.tls,
            decoder: met.decoder,
            buffer: vec![0; READ_BYTES],
            plain: Vec::new(),
            unsent: VecDeque::new(),
        }
    }

    /// Whether output is buffered.
    pub(super) fn is_sending(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Returns `Ready` if the socket may be readable, or writable while output is buffered.
    pub(super) fn poll_changed(&mut self, task: &mut Context<'_>) -> Poll<()> {
        let interest = if self.is_sending() {
            Interest::READABLE | Interest::WRITABLE
        } else {
            Interest::READABLE
        };
        self.watch.poll(&self.stream, interest, task)
    }

    /// Writes the buffered output and then `frames` without blocking, and buffers the remainder.
    /// Frames that would grow the buffer beyond [`QUEUE_BYTES_MAX`] are dropped, as if the network
    /// had lost them.
    pub(super) fn send(&mut self, frames: &[u8]) -> Result<(), Closed> {
        while self.is_sending() {
            let (first, _) = self.unsent.as_slices();
            let (sent, length) = (self.send_some(first)?, first.len());
            self.unsent.drain(..sent);
            if sent < length {
                break;
            }
        }
        if frames.is_empty() || self.unsent.len() + frames.len() > QUEUE_BYTES_MAX {
            return Ok(());
        }
        let tls = self.tls.clone();
        let frames = sealed(tls.as_deref(), frames);
        let sent = if self.is_sending() {
            0
        } else {
            self.send_some(&frames)?
        };
        let rest = frames.get(sent..).unwrap_or_default();
        self.unsent.extend(rest);
        Ok(())
    }

    /// Writes without blocking, and returns the number of bytes written.
    fn send_some(&self, bytes: &[u8]) -> Result<usize, Closed> {
        let mut sent = 0;
        while let Some(rest @ [_, ..]) = bytes.get(sent..) {
            match SockRef::from(&self.stream).send_with_flags(rest, DO_NOT_WAIT) {
                Ok(count) => sent += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(Closed::Network(error.to_string())),
            }
        }
        Ok(sent)
    }

    /// Reads once and passes each complete message to `take`. The socket must be readable, or the
    /// read may block.
    pub(super) fn receive(&mut self, take: impl FnMut(ToClient)) -> Result<(), Closed> {
        let direct = self
            .decoder
            .buffer_for_rest(READ_BYTES)
            .filter(|_| self.tls.is_none());
        let (is_direct, read) = match direct {
            Some(rest) => (
                true,
                rustix::io::read(&self.stream, spare_capacity(rest)).map_err(io::Error::from),
            ),
            None => (false, self.stream.read(&mut self.buffer)),
        };
        let count = match read {
            Ok(0) => return Err(Closed::Peer),
            Ok(_) if is_direct => return self.messages(take),
            Ok(count) => count,
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                ) =>
            {
                0
            }
            Err(error) => return Err(Closed::Network(error.to_string())),
        };
        let came = self.buffer.get(..count).unwrap_or_default();
        let tls = self.tls.as_deref();
        feed(&mut self.decoder, tls, came, &mut self.plain)?;
        self.messages(take)
    }

    /// Passes each complete message that is already buffered to `take`.
    pub(super) fn messages(&mut self, mut take: impl FnMut(ToClient)) -> Result<(), Closed> {
        let garbage = || Closed::Garbage("the peer is not a CMSL kernel".to_owned());
        while let Some((kind, payload)) = self.decoder.next_borrowed().map_err(|_| garbage())? {
            if kind != TO_CLIENT {
                return Err(garbage());
            }
            take(ToClient::from_bytes(payload).map_err(|_| garbage())?);
        }
        Ok(())
    }
}
