//! Establishes one connection on a dedicated thread, retrying with exponential backoff.

use super::line::Connection;
use crate::world::Pinned;
use cmsl_net::transport::{self, Access, Closed, Endpoint, Identity};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
#[cfg(target_os = "linux")]
use {cmsl_net::transport::Stream, socket2::SockRef};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// Kept short so that a restarted host is reconnected promptly.
const PAUSE_MAX: Duration = Duration::from_millis(200);
/// `TCP_USER_TIMEOUT`: the connection is closed if sent data stays unacknowledged for this long.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(3);

/// The remote end of a link.
#[derive(Clone)]
pub(super) enum Target {
    /// Any listed host at this address.
    Any(Endpoint),
    /// The keeper of any listed host at this address.
    Keeper(Endpoint),
    Pinned(Pinned),
}

/// The result of one connection attempt.
pub(super) type Dialed = Result<Connection, Closed>;

/// Dials until it succeeds or `unwanted` is set. Reports each attempt to `tell`.
pub(super) fn run(
    target: &Target,
    identity: &Identity,
    access: &Access,
    unwanted: &AtomicBool,
    tell: impl Fn(Dialed),
) {
    let mut pause = PAUSE_MIN;
    while !unwanted.load(Ordering::Acquire) {
        let dialed = dial(target, identity, access);
        let is_done = dialed.is_ok();
        tell(dialed);
        if is_done {
            return;
        }
        std::thread::sleep(pause);
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

fn dial(target: &Target, identity: &Identity, access: &Access) -> Dialed {
    let (stream, met) = match target {
        Target::Any(endpoint) | Target::Keeper(endpoint) => {
            transport::dial(endpoint, identity, access, CONNECT_TIMEOUT)?
        }
        Target::Pinned(it) => {
            transport::dial_pinned(&it.address, it.host, identity, access, CONNECT_TIMEOUT)?
        }
    };
    #[cfg(target_os = "linux")]
    if let Stream::Tcp(stream) = &stream {
        let _ = SockRef::from(stream).set_tcp_user_timeout(Some(UNACKNOWLEDGED_TIMEOUT));
    }
    Ok(Connection::new(stream, met))
}
