//! A connection with a dedicated thread for each direction.
//!
//! The operating system wakes a thread blocked in `recv` directly, which is faster than going
//! through an event loop. A host has few such connections: those between kernels, which every
//! replicated call crosses twice, those of programs on the same machine, and those for blobs. The writer thread
//! handles only bytes that the socket does not accept immediately.

use cmsl_base::mutex::Mutex;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Condvar, PoisonError};

use rustix::event::{PollFd, PollFlags, poll};
use socket2::SockRef;
use tokio::sync::oneshot;

use super::link::{READ_BYTES, deliver, ended, next_id};
use crate::transport::{
    Closed, Connection, Established, Handler, Outlet, QUEUE_BYTES_MAX, Role, SendError, Tls, feed,
    sealed,
};
use cmsl_base::thread::spawn;
use cmsl_base::wire::FrameDecoder;

/// `MSG_DONTWAIT`. Reads on the socket block, but sends must not.
#[cfg(target_os = "linux")]
pub const DO_NOT_WAIT: i32 = 0x40;
#[cfg(not(target_os = "linux"))]
pub const DO_NOT_WAIT: i32 = 0x80;

/// Runs an established connection on dedicated threads until it closes.
pub(super) async fn run(
    stream: tokio::net::TcpStream,
    met: Established,
    handler: Arc<dyn Handler>,
    open: impl FnOnce(&Connection),
) -> Closed {
    let (told, end) = oneshot::channel();
    let driven = match blocking(stream) {
        Ok(stream) => ThreadedConnection::new(stream, met),
        Err(error) => return Closed::Network(error.to_string()),
    };
    open(&driven.connection);
    // If this task is dropped, the connection closes and the threads exit.
    let _close = CloseOnDrop(driven.connection.clone());
    let started = spawn("receive", move || {
        // The waiting task may have been dropped.
        let _ = told.send(driven.run(handler.as_ref()));
    });
    match started {
        Ok(_) => end.await.unwrap_or(Closed::Here),
        Err(error) => no_thread(&error),
    }
}

fn blocking(stream: tokio::net::TcpStream) -> io::Result<TcpStream> {
    let stream = stream.into_std()?;
    stream.set_nonblocking(false)?;
    Ok(stream)
}

fn no_thread(error: &io::Error) -> Closed {
    Closed::Network(format!("cannot start a thread for the connection: {error}"))
}

struct CloseOnDrop(Connection);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// A stream that one thread may read while others write to it.
pub trait Socket: AsFd + Send + Sync + 'static
where
    for<'a> &'a Self: Read + Write,
{
    /// Waits until the socket is readable. Does nothing for sockets on which a blocking read is
    /// more efficient.
    fn wait(&self) {}
}

impl Socket for TcpStream {}

impl Socket for UnixStream {
    /// Polls before reading, because a thread blocked in a read on a Unix socket also wakes up
    /// needlessly whenever the peer reads.
    fn wait(&self) {
        // The read that follows reports any error.
        let _ = poll(&mut [PollFd::new(self, PollFlags::IN)], None);
    }
}

/// An established connection whose threads have not started yet.
pub struct ThreadedConnection<S> {
    outlet: Arc<ThreadOutlet<S>>,
    decoder: FrameDecoder,
    connection: Connection,
}

impl<S: Socket> ThreadedConnection<S>
where
    for<'a> &'a S: Read + Write,
{
    /// The stream must be in blocking mode.
    pub(crate) fn new(stream: S, met: Established) -> Self {
        let Established {
            peer, decoder, tls, ..
        } = met;
        let outlet = Arc::new(ThreadOutlet {
            stream,
            tls,
            queue: Mutex::default(),
            filled: Condvar::new(),
        });
        let connection = Connection::new(next_id(), peer, Arc::clone(&outlet) as Arc<dyn Outlet>);
        Self {
            outlet,
            decoder,
            connection,
        }
    }

    /// Reads on the current thread until the connection closes.
    pub(crate) fn run(self, handler: &dyn Handler) -> Closed {
        let Self {
            outlet,
            decoder,
            connection,
        } = self;
        let writer = Arc::clone(&outlet);
        if connection.peer().identity.role != Role::Data
            && let Err(error) = spawn("send", move || writer.write_queue())
        {
            outlet.close();
            return no_thread(&error);
        }
        handler.connected(&connection);
        // If the handler rejected the peer, none of the peer's frames may be delivered.
        let is_refused = outlet.queue.lock().closed;
        let why = if is_refused {
            Closed::Here
        } else {
            outlet.read_frames(decoder, &connection, handler)
        };
        let why = if outlet.queue.lock().closed {
            Closed::Here
        } else {
            why
        };
        outlet.close();
        handler.closed(&connection, &why);
        why
    }
}

struct ThreadOutlet<S> {
    stream: S,
    tls: Option<Arc<Tls>>,
    queue: Mutex<Queue>,
    /// Wakes the writer thread when bytes are queued or the connection is closed.
    filled: Condvar,
}

#[derive(Default)]
struct Queue {
    bytes: Vec<u8>,
    /// Number of bytes that the writer thread is still writing. Later frames must not overtake
    /// them.
    writing: usize,
    closed: bool,
}

impl<S: Socket> Outlet for ThreadOutlet<S>
where
    for<'a> &'a S: Read + Write,
{
    fn send(&self, frames: &[u8]) -> Result<(), SendError> {
        let mut queue = self.queue.lock();
        if queue.closed {
            return Err(SendError::Closed);
        }
        let waiting = queue.bytes.len() + queue.writing;
        if waiting > 0 {
            if waiting + frames.len() > QUEUE_BYTES_MAX {
                return Err(SendError::Full);
            }
            let frames = sealed(self.tls.as_deref(), frames);
            queue.bytes.extend_from_slice(&frames);
            return Ok(());
        }
        // Encrypt under the lock: TLS records must be sent in the order of encryption.
        let frames = sealed(self.tls.as_deref(), frames);
        let mut rest = frames.as_ref();
        while !rest.is_empty() {
            match SockRef::from(&self.stream).send_with_flags(rest, DO_NOT_WAIT) {
                Ok(count) => rest = rest.get(count..).unwrap_or_default(),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    queue.bytes.extend_from_slice(rest);
                    self.filled.notify_one();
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

    fn send_and_wait(&self, frames: &[u8]) {
        let frames = sealed(self.tls.as_deref(), frames);
        if (&self.stream).write_all(&frames).is_err() {
            self.close();
        }
    }

    fn queued_bytes(&self) -> usize {
        let queue = self.queue.lock();
        queue.bytes.len() + queue.writing
    }

    fn close(&self) {
        let mut queue = self.queue.lock();
        if !queue.closed {
            queue.closed = true;
            // Both threads see the end of the stream. It is no error if the socket is already shut
            // down.
            let _ = SockRef::from(&self.stream).shutdown(Shutdown::Both);
            self.filled.notify_one();
        }
    }
}

impl<S: Socket> ThreadOutlet<S>
where
    for<'a> &'a S: Read + Write,
{
    fn read_frames(
        &self,
        mut decoder: FrameDecoder,
        connection: &Connection,
        handler: &dyn Handler,
    ) -> Closed {
        let mut buffer = vec![0; READ_BYTES];
        let (mut plain, mut frames) = (Vec::new(), Vec::new());
        loop {
            if let Some(why) = deliver(&mut decoder, &mut frames, connection, handler) {
                return why;
            }
            self.stream.wait();
            let came = match (&self.stream).read(&mut buffer) {
                Ok(0) => return ended(&decoder),
                Ok(count) => buffer.get(..count).unwrap_or_default(),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Closed::Network(error.to_string()),
            };
            if let Err(why) = feed(&mut decoder, self.tls.as_deref(), came, &mut plain) {
                return why;
            }
        }
    }

    /// Writes the queued bytes until the connection closes.
    fn write_queue(&self) {
        let mut queue = self.queue.lock();
        while !queue.closed {
            if queue.bytes.is_empty() {
                queue = self
                    .filled
                    .wait(queue)
                    .unwrap_or_else(PoisonError::into_inner);
                continue;
            }
            let taken = std::mem::take(&mut queue.bytes);
            queue.writing = taken.len();
            drop(queue);
            let written = (&self.stream).write_all(&taken);
            queue = self.queue.lock();
            queue.writing = 0;
            if written.is_err() {
                drop(queue);
                return self.close();
            }
        }
    }
}
