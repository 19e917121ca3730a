//! The local socket: a faster path between a program and the kernel on the same machine.
//!
//! Each TCP listener has a companion Unix socket in the abstract namespace, named after the
//! listener's address. Such a socket needs no file, and disappears with its process. It carries the
//! same frames as TCP at about half the cost. It is optional: a program that cannot use it dials
//! the TCP address, as it always does on systems other than Linux, which have no abstract
//! namespace.

use std::io;
use std::os::unix::net::UnixListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use super::introduce::introduce;
#[cfg(target_os = "linux")]
use super::stream::local_socket_name;
use super::stream::{connect_local, is_trusted};
use super::tcp::ThreadedConnection;
use super::{Access, Closed, Guard, Handler, Introduction, Origin};
use cmsl_base::thread::spawn;

/// Maximum number of local connections, each of which takes two threads. Further programs use TCP.
pub const LOCAL_CONNECTIONS_MAX: usize = 16;
/// Replaces `LOCAL_CONNECTIONS_MAX` if the host encrypts its connections. It is higher because a
/// program cannot simply fall back to TCP then: it needs the host's key, which it receives over the
/// local socket.
const KEYED_LOCAL_CONNECTIONS_MAX: usize = 4096;

#[cfg(target_os = "linux")]
fn bind(address: &str) -> io::Result<UnixListener> {
    UnixListener::bind_addr(&local_socket_name(address)?)
}

#[cfg(not(target_os = "linux"))]
fn bind(_address: &str) -> io::Result<UnixListener> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Opens the local socket for the listener at this TCP address, until the result is dropped.
///
/// # Errors
/// Fails if the system has no abstract namespace, the socket cannot be bound, or the cluster is
/// Byzantine.
pub(super) fn listen(
    address: &str,
    identity: Introduction,
    handler: Arc<dyn Handler>,
) -> io::Result<Guard> {
    if identity.access.is_byzantine() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    let listener = bind(address)?;
    let stopped = Arc::new(AtomicBool::new(false));
    let end = Arc::clone(&stopped);
    let address = address.to_owned();
    spawn("local", move || {
        accept(&listener, &identity, &handler, &end)
    })?;
    Ok(Guard(Box::new(move || {
        stopped.store(true, Ordering::Release);
        // Wakes the accepting thread. A failure means that the thread has already exited.
        let _ = connect_local(&address);
    })))
}

fn accept(
    listener: &UnixListener,
    identity: &Introduction,
    handler: &Arc<dyn Handler>,
    stopped: &AtomicBool,
) {
    let connections = Arc::new(AtomicUsize::new(0));
    for stream in listener.incoming() {
        if stopped.load(Ordering::Acquire) {
            return;
        }
        let Ok(stream) = stream else {
            // Probably out of file descriptors. Sleep to avoid spinning.
            std::thread::sleep(Duration::from_millis(50));
            continue;
        };
        let Some(place) = ConnectionSlot::take(&connections, &identity.access) else {
            continue;
        };
        let (access, handler) = (Arc::clone(&identity.access), Arc::clone(handler));
        let identity = identity.now();
        let started = spawn("receive", move || {
            // If connections are encrypted, a program receives this host's key, so accept only
            // users who could read the key anyway. Other users must use TCP, as if they were on
            // another machine.
            let met = if access.is_encrypted() && !is_trusted(&stream) {
                Err(Closed::Here)
            } else {
                introduce(
                    &stream,
                    Origin::Accepted,
                    &identity,
                    access.as_ref(),
                    "this host",
                )
            };
            let why = match met {
                Ok(met) => ThreadedConnection::new(stream, met).run(handler.as_ref()),
                Err(why) => why,
            };
            drop(place);
            if let Closed::Garbage(why) | Closed::Refused(why) = why {
                handler.note(&format!("closed a connection from this host: {why}"));
            }
        });
        // If the thread cannot be started, the stream is dropped and the peer falls back to TCP.
        drop(started);
    }
}

/// A slot under the connection limit, released on drop.
struct ConnectionSlot(Arc<AtomicUsize>);

impl ConnectionSlot {
    fn take(taken: &Arc<AtomicUsize>, access: &Access) -> Option<Self> {
        let places = match access.is_encrypted() {
            true => KEYED_LOCAL_CONNECTIONS_MAX,
            false => LOCAL_CONNECTIONS_MAX,
        };
        let before = taken.fetch_add(1, Ordering::AcqRel);
        let place = Self(Arc::clone(taken));
        (before < places).then_some(place)
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}
