//! Accepts connections.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;

use super::limits::Limits;
use super::link;
use crate::transport::handshake::refusal;
use crate::transport::{Closed, Handler, Introduction, Origin};

const BACKLOG: i32 = 4096;
/// Pause after a failed accept, which usually means that file descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Returns a listening socket, and its address with the actual port.
pub fn bind(address: &str) -> Result<(TcpListener, String), String> {
    let socket_address = address
        .to_socket_addrs()
        .map_err(|_| "it is not an address such as 127.0.0.1:7000".to_owned())?
        .next()
        .ok_or("the host name resolves to no address")?;
    let listener = bind_socket(socket_address).or_else(|error| {
        // `[::]` means all addresses, even on a machine without IPv6.
        let lacks_ipv6 = error.raw_os_error() == Some(Errno::AFNOSUPPORT.raw_os_error());
        match lacks_ipv6 && socket_address.ip().is_unspecified() {
            true => bind_socket((Ipv4Addr::UNSPECIFIED, socket_address.port()).into()),
            false => Err(error),
        }
    });
    let listener = listener.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => "the port is in use by another process".to_owned(),
        io::ErrorKind::AddrNotAvailable => "this machine does not have that address".to_owned(),
        io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
        _ => error.to_string(),
    })?;
    let local = listener.local_addr().map_err(|error| error.to_string())?;
    Ok((listener, local.to_string()))
}

fn bind_socket(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    // A restarted kernel must not have to wait for its old connections to leave `TIME_WAIT`.
    #[cfg(unix)]
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Accepts connections until the task is aborted.
pub(super) async fn run(listener: TcpListener, identity: Introduction, handler: Arc<dyn Handler>) {
    let limits = Limits::new();
    loop {
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                limits.note(&*handler, &format!("cannot accept a connection: {error}"));
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let permits = (limits.connection(), limits.handshake(address.ip()));
        let (Some(connection), Some(handshake)) = permits else {
            let line = format!("rejected {address}: too many connections");
            limits.note(&*handler, &line);
            // The peer retries, and can show the reason to its user. The send buffer of a new
            // socket has room for this frame.
            let _ = stream.try_write(&refusal("too many connections"));
            continue;
        };
        let access = Arc::clone(&identity.access);
        let identity = identity.now();
        let (handler, limits) = (Arc::clone(&handler), Arc::clone(&limits));
        tokio::spawn(async move {
            let from = address.to_string();
            let introduced =
                link::introduce(stream, Origin::Accepted, &identity, access.as_ref(), &from).await;
            drop(handshake);
            accepted(introduced, address, handler, limits).await;
            drop(connection);
        });
    }
}

async fn accepted(
    introduced: Result<link::Introduced, Closed>,
    address: SocketAddr,
    handler: Arc<dyn Handler>,
    limits: Arc<Limits>,
) {
    let (who, why) = match introduced {
        Ok(introduced) => {
            let who = format!("{} at {address}", introduced.identity().host);
            let (handler, limits) = (Arc::clone(&handler), Arc::clone(&limits));
            (who, link::run(introduced, handler, limits, |_| {}).await)
        }
        Err(why) => (address.to_string(), why),
    };
    // Ordinary closes and network errors are not logged here. The handler may log them.
    match why {
        Closed::Refused(why) => handler.refused(&format!("from {who}"), &why),
        Closed::Garbage(why) => {
            let line = format!("closed the connection from {who}: {why}");
            limits.note(&*handler, &line);
        }
        Closed::Here | Closed::Peer | Closed::Network(_) => {}
    }
}
