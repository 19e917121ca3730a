//! The connections that the methods on one host share for their calls to other servers.
//!
//! As in a Rust service, a lone caller has connections of its own, and the others share a
//! [`Multiplexer`]. Its pump runs on a thread that ends with the last of its clients.
//!
//! A client leaves the shared connections for good when it needs its own. A host takes the end of a
//! connection to mean that the caller of a waiting call is gone, blobs have data connections, and a large
//! call would delay the probes of all others.

use super::multiplexer::{Multiplexer, Port, WeakMultiplexer};
use super::sharing::open_links;
use super::{CallError, Client, Links, session};
use crate::call::Call;
use crate::call::queued::AWAIT;
use crate::message::{SHARED_NAME, ToKernel, session_name};
use crate::world::Clock;
use cmsl_base::mutex::Mutex;
use cmsl_net::transport::Access;
use std::sync::{Arc, Weak};

/// A call or a reply above this size does not belong on a shared connection.
pub const LARGE_BYTES: usize = 16 << 10;

/// Cloning it gives another handle to the same connections.
#[derive(Clone, Default)]
pub struct HostLinks(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    lone_caller: Weak<()>,
    multiplexer: WeakMultiplexer,
}

/// The kind of a client's connections.
#[derive(Default)]
pub(super) enum Seat {
    #[default]
    Own,
    /// Its own, as the lone caller of its host.
    Lone { _claim: Arc<()> },
    /// A port that is used by a replica's methods.
    Shared(Multiplexer),
}

impl HostLinks {
    /// Returns the connections for a new client with this session.
    pub(super) fn open(
        &self,
        session: u128,
        access: &Arc<Access>,
        clock: &Clock,
    ) -> Result<(Box<dyn Links>, Seat), CallError> {
        let seat = self.seat(access, clock);
        let links = match &seat {
            Seat::Shared(shared) => Box::new(Port::new(shared.clone(), clock.clone())),
            Seat::Own | Seat::Lone { .. } => open_links(session_name(session), access, clock)?,
        };
        Ok((links, seat))
    }

    fn seat(&self, access: &Arc<Access>, clock: &Clock) -> Seat {
        let mut state = self.0.lock();
        if state.lone_caller.strong_count() == 0 {
            let claim = Arc::new(());
            state.lone_caller = Arc::downgrade(&claim);
            return Seat::Lone { _claim: claim };
        }
        let running = state.multiplexer.upgrade().filter(|it| !it.is_closed());
        let multiplexer = running.or_else(|| {
            let links = open_links(SHARED_NAME.to_owned(), access, clock).ok()?;
            let (multiplexer, pump) = Multiplexer::new(links);
            pump.spawn().ok()?;
            state.multiplexer = multiplexer.downgrade();
            Some(multiplexer)
        });
        (multiplexer.filter(Multiplexer::is_usable)).map_or(Seat::Own, Seat::Shared)
    }
}

fn needs_own_connection(message: &ToKernel) -> bool {
    match message {
        ToKernel::Request { call, .. } => {
            call.len() > LARGE_BYTES || Call::decode(call).is_ok_and(|it| it.method() == AWAIT)
        }
        _ => false,
    }
}

impl Client {
    /// Leaves the connections of the host's methods, if the client uses them. To its session, the
    /// connections have merely been lost.
    ///
    /// # Errors
    /// `ServerFailed` if the process has no more file descriptors.
    pub(super) fn leave_host_links(&mut self) -> Result<(), CallError> {
        if !matches!(self.seat, Seat::Shared(_)) {
            return Ok(());
        }
        let links = open_links(session_name(self.session.id()), &self.access, &self.clock)?;
        for (host, link) in self.by_host.clone() {
            self.session.disconnected(host, self.clock.now());
            self.hang_up(host, link);
        }
        (self.links, self.seat) = (links, Seat::Own);
        self.links.update_hosts(&self.hosts);
        self.dial(self.home);
        for host in self.session.wanted() {
            self.dial(host);
        }
        Ok(())
    }

    /// Prepares for a call of a waiting method.
    pub fn expect_waiting_call(&mut self) {
        // Without file descriptors, the call only outlives its caller for longer.
        let _ = self.leave_host_links();
    }

    /// Leaves the shared connections if they do not suit these messages, or a host of an earlier release.
    pub(super) fn choose_links(&mut self, out: &[session::Outgoing]) {
        if let Seat::Shared(shared) = &self.seat
            && (!shared.is_usable() || out.iter().any(|(_, it)| needs_own_connection(it)))
        {
            // If that fails, the shared connections still carry the messages.
            let _ = self.leave_host_links();
        }
    }
}
