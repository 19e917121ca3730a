//! One TCP connection: the handshake, the reader task and the send queue.

use cmsl_base::mutex::Mutex;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Notify;
use tokio::time::{timeout, timeout_at};

use super::limits::{Limits, Reservation, too_slow};
use super::thread;
use crate::transport::handshake::{HANDSHAKE_TIMEOUT, Identity};
use crate::transport::introduce::{self, HandshakeState, SocketKind};
use crate::transport::{
    Access, Closed, Connection, ConnectionId, Established, Handler, Origin, Outlet, Role,
    SendError, Tls, feed, sealed,
};
use cmsl_base::wire::{Frame, FrameDecoder};

pub(super) const READ_BYTES: usize = 64 << 10;
/// A connection is dropped if sent data stays unacknowledged for this long. TCP's default is far
/// longer.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3);

/// A stream that has completed its handshake.
pub(super) struct Introduced {
    stream: TcpStream,
    own: Role,
    met: Established,
}

impl Introduced {
    /// Returns the peer's identity.
    pub(super) fn identity(&self) -> &Identity {
        &self.met.peer.identity
    }
}

/// Sets the socket options. Errors are ignored, because a broken stream fails on first use.
fn tune(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);
    #[cfg(target_os = "linux")]
    let _ = SockRef::from(stream).set_tcp_user_timeout(Some(UNACKNOWLEDGED_TIMEOUT));
}

/// Performs the handshake on a new stream.
pub(super) async fn introduce(
    stream: TcpStream,
    origin: Origin,
    own: &Identity,
    access: &Access,
    address: &str,
) -> Result<Introduced, Closed> {
    tune(&stream);
    let met = handshake_without_timeout(stream, origin, own, access, address);
    timeout(HANDSHAKE_TIMEOUT, met)
        .await
        .unwrap_or_else(|_| Err(Closed::Garbage("the handshake timed out".to_owned())))
}

async fn handshake_without_timeout(
    mut stream: TcpStream,
    origin: Origin,
    own: &Identity,
    access: &Access,
    address: &str,
) -> Result<Introduced, Closed> {
    let network = |error: io::Error| Closed::Network(error.to_string());
    let (mut introducing, first) =
        HandshakeState::begin(own, access, origin, SocketKind::Network, address)?;
    stream.write_all(&first).await.map_err(network)?;
    let mut buffer = [0; introduce::READ_BYTES];
    loop {
        let count = stream.read(&mut buffer).await.map_err(network)?;
        if count == 0 {
            return Err(Closed::Peer);
        }
        let (answer, end) = introducing.take(buffer.get(..count).unwrap_or_default());
        let sent = stream.write_all(&answer).await;
        match end {
            None => sent.map_err(network)?,
            Some(Ok(met)) => {
                sent.map_err(network)?;
                let own = own.role;
                return Ok(Introduced { stream, own, met });
            }
            // A failure to send the refusal is ignored.
            Some(Err(why)) => return Err(why),
        }
    }
}

pub(super) fn next_id() -> ConnectionId {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    ConnectionId(NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Runs an established connection until it closes.
///
/// `open` is called first, and may still reject the connection by closing it.
pub(super) async fn run(
    introduced: Introduced,
    handler: Arc<dyn Handler>,
    limits: Arc<Limits>,
    open: impl FnOnce(&Connection),
) -> Closed {
    let Introduced { stream, own, met } = introduced;
    if own == Role::Kernel && matches!(met.peer.identity.role, Role::Kernel | Role::Data) {
        return thread::run(stream, met, handler, open).await;
    }
    let Established {
        peer, decoder, tls, ..
    } = met;
    let (read, write) = stream.into_split();
    let outlet = Arc::new(TcpOutlet {
        write,
        tls: tls.clone(),
        limits: Arc::clone(&limits),
        state: Mutex::default(),
        wake: Notify::new(),
    });
    let connection = Connection::new(next_id(), peer, Arc::clone(&outlet) as Arc<dyn Outlet>);
    let writer = AbortOnDrop(tokio::spawn(Arc::clone(&outlet).write_queue()));
    // However this task exits, the peer and all holders of the connection see it closed.
    let end = CloseOnDrop(outlet);
    open(&connection);
    handler.connected(&connection);
    let reading = Reading { read, tls, limits };
    let is_refused = end.0.state.lock().closed;
    let why = if is_refused {
        Closed::Here
    } else {
        reading.run(decoder, &connection, handler.as_ref()).await
    };
    let why = if end.0.state.lock().closed {
        Closed::Here
    } else {
        why
    };
    drop(end);
    drop(writer);
    handler.closed(&connection, &why);
    why
}

/// The receiving half.
struct Reading {
    read: OwnedReadHalf,
    tls: Option<Arc<Tls>>,
    limits: Arc<Limits>,
}

impl Reading {
    async fn run(
        mut self,
        mut decoder: FrameDecoder,
        connection: &Connection,
        handler: &dyn Handler,
    ) -> Closed {
        let mut buffer = vec![0; READ_BYTES];
        let (mut plain, mut frames) = (Vec::new(), Vec::new());
        let mut room = Reservation::default();
        loop {
            if let Some(why) = deliver(&mut decoder, &mut frames, connection, handler) {
                return why;
            }
            let read = match room.make(&self.limits, &decoder).await {
                None => self.read.read(&mut buffer).await,
                Some(deadline) => {
                    let read = self.read.read(&mut buffer);
                    match timeout_at(deadline.into(), read).await {
                        Ok(read) => read,
                        Err(_) => return too_slow(),
                    }
                }
            };
            let came = match read {
                Ok(0) => return ended(&decoder),
                Ok(count) => buffer.get(..count).unwrap_or_default(),
                Err(error) => return Closed::Network(error.to_string()),
            };
            if let Err(why) = feed(&mut decoder, self.tls.as_deref(), came, &mut plain) {
                return why;
            }
        }
    }
}

/// Passes all complete frames to the handler. Returns a reason to close if the stream is malformed.
pub(super) fn deliver(
    decoder: &mut FrameDecoder,
    frames: &mut Vec<Frame>,
    connection: &Connection,
    handler: &dyn Handler,
) -> Option<Closed> {
    let broken = loop {
        match decoder.next() {
            Ok(Some(frame)) => frames.push(frame),
            Ok(None) => break None,
            Err(why) => break Some(Closed::Garbage(why.to_string())),
        }
    };
    if !frames.is_empty() {
        handler.received(connection, frames);
        frames.clear();
    }
    broken
}

/// Returns the close reason for a stream that has reached end of file.
pub(super) fn ended(decoder: &FrameDecoder) -> Closed {
    if decoder.is_mid_frame() {
        Closed::Network("the connection closed in the middle of a message".to_owned())
    } else {
        Closed::Peer
    }
}

struct AbortOnDrop(tokio::task::JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct CloseOnDrop(Arc<TcpOutlet>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// The sending half.
struct TcpOutlet {
    write: OwnedWriteHalf,
    tls: Option<Arc<Tls>>,
    limits: Arc<Limits>,
    state: Mutex<Queue>,
    /// Wakes the writer task when bytes are queued or the connection is closed.
    wake: Notify,
}

/// The send queue. It is kept in pieces, because one growing buffer could take twice the memory.
#[derive(Default)]
struct Queue {
    pieces: VecDeque<Vec<u8>>,
    /// Number of bytes of the first piece that have been sent.
    sent: usize,
    /// Total number of unsent bytes.
    waiting: usize,
    closed: bool,
}

impl Queue {
    /// Returns the unsent part of the first piece.
    fn next(&self) -> &[u8] {
        let first = self.pieces.front();
        first
            .and_then(|piece| piece.get(self.sent..))
            .unwrap_or_default()
    }

    fn append(&mut self, bytes: &[u8]) {
        self.waiting += bytes.len();
        match self.pieces.back_mut() {
            Some(last) if last.len() + bytes.len() <= READ_BYTES => last.extend_from_slice(bytes),
            Some(_) | None => self.pieces.push_back(bytes.to_vec()),
        }
    }

    fn mark_sent(&mut self, count: usize) {
        self.sent += count;
        self.waiting -= count;
        let first = self.pieces.front().map_or(0, Vec::len);
        if self.sent >= first {
            self.pieces.pop_front();
            self.sent = 0;
        }
    }
}

impl Outlet for TcpOutlet {
    fn send(&self, frames: &[u8]) -> Result<(), SendError> {
        let mut queue = self.state.lock();
        if queue.closed {
            return Err(SendError::Closed);
        }
        let waiting = queue.waiting;
        if waiting > 0 {
            if !self.limits.may_queue(waiting, frames.len()) {
                return Err(SendError::Full);
            }
            // Encrypt only after the capacity check. TLS records are numbered, so the peer could
            // not decrypt later records if an encrypted one were dropped.
            let frames = sealed(self.tls.as_deref(), frames);
            self.limits.queue(frames.len());
            queue.append(&frames);
            return Ok(());
        }
        // Encrypt under the lock: TLS records must be sent in the order of encryption.
        let frames = sealed(self.tls.as_deref(), frames);
        let mut rest = frames.as_ref();
        while !rest.is_empty() {
            match self.write.try_write(rest) {
                Ok(count) => rest = rest.get(count..).unwrap_or_default(),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.limits.queue(rest.len());
                    queue.append(rest);
                    drop(queue);
                    self.wake.notify_one();
                    return Ok(());
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => {
                    drop(queue);
                    self.close();
                    return Err(SendError::Closed);
                }
            }
        }
        Ok(())
    }

    fn queued_bytes(&self) -> usize {
        self.state.lock().waiting
    }

    fn close(&self) {
        let mut queue = self.state.lock();
        if !queue.closed {
            queue.closed = true;
            // The reader task sees the end of the stream and notifies the handler.
            let _ = SockRef::from(self.write.as_ref()).shutdown(std::net::Shutdown::Both);
            drop(queue);
            self.wake.notify_one();
        }
    }
}

impl Drop for TcpOutlet {
    fn drop(&mut self) {
        let waiting = self.state.lock().waiting;
        self.limits.unqueue(waiting);
    }
}

impl TcpOutlet {
    /// Writes the queued bytes until the connection closes.
    async fn write_queue(self: Arc<Self>) {
        loop {
            self.wake.notified().await;
            loop {
                if self.write.writable().await.is_err() {
                    return self.close();
                }
                let mut queue = self.state.lock();
                if queue.closed {
                    return;
                }
                if queue.waiting == 0 {
                    break;
                }
                match self.write.try_write(queue.next()) {
                    Ok(count) => {
                        self.limits.unqueue(count);
                        queue.mark_sent(count);
                    }
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(_) => {
                        drop(queue);
                        return self.close();
                    }
                }
            }
        }
    }
}
