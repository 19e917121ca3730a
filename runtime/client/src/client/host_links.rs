//! The connections that the methods on one host share for their calls to other servers.
//!
//! The first few callers have connections of their own, and the others share a
//! [`Multiplexer`]. Its pump runs on a thread that ends with the last of its clients.
//!
//! A client leaves the shared connections for good when it needs its own. A host takes the end of a
//! connection to mean that the caller of a waiting call is gone, blobs have data connections, and a large
//! call would delay the probes of all others. A host drops large replies that find a long queue, and a
//! server stores only so many replies to changes. A change therefore shares a connection only if the
//! last reply of its method was small.

use super::multiplexer::{Multiplexer, Port, WeakMultiplexer};
use super::session::Kind;
use super::sharing::open_links;
use super::{CallError, Client, Links, session};
use crate::call::Call;
use crate::call::queued::AWAIT;
use crate::message::{SHARED_NAME, ToClient, ToKernel, session_name};
use crate::world::{self, Clock};
use cmsl_base::identity::{RequestId, ServerId};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use cmsl_net::transport::Access;
use std::sync::Arc;

/// A call or a reply above this size does not belong on a shared connection.
pub const LARGE_BYTES: usize = 16 << 10;

/// The number of callers that keep connections of their own. So few calls rarely share a write, and the pump
/// would only add two thread switches to each.
const FIRST_CALLERS: usize = 8;

/// Cloning it gives another handle to the same connections.
#[derive(Clone, Default)]
pub struct HostLinks(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Each of the first callers holds a clone.
    claim: Arc<()>,
    multiplexer: WeakMultiplexer,
    /// For each method that has replied, whether its latest reply was large.
    is_large: SortedMap<u64, bool>,
}

/// A replica's use of the connections of its host.
pub(super) struct Caller {
    host: HostLinks,
    link_kind: LinkKind,
    /// For each server, the latest request and its method.
    latest: SortedMap<ServerId, (RequestId, u64)>,
}

/// The kind of a client's connections.
enum LinkKind {
    Own,
    /// Its own, as one of the first callers of its host.
    First {
        _claim: Arc<()>,
    },
    Shared(Multiplexer),
}

impl HostLinks {
    /// Returns the connections for a new client with this session.
    pub(super) fn open(
        &self,
        session: u128,
        access: &Arc<Access>,
        clock: &Clock,
    ) -> Result<(Box<dyn Links>, Caller), CallError> {
        let link_kind = self.choose_kind(access, clock);
        let links = match &link_kind {
            LinkKind::Shared(shared) => Box::new(Port::new(shared.clone(), clock.clone())),
            LinkKind::Own | LinkKind::First { .. } => {
                open_links(session_name(session), access, clock)?
            }
        };
        let caller = Caller {
            host: self.clone(),
            link_kind,
            latest: SortedMap::new(),
        };
        Ok((links, caller))
    }

    fn choose_kind(&self, access: &Arc<Access>, clock: &Clock) -> LinkKind {
        let mut state = self.0.lock();
        // Simulated programs have few callers, and must exercise both kinds of connection.
        let most = if world::is_simulated() {
            1
        } else {
            FIRST_CALLERS
        };
        if Arc::strong_count(&state.claim) <= most {
            let claim = Arc::clone(&state.claim);
            return LinkKind::First { _claim: claim };
        }
        let running = state.multiplexer.upgrade().filter(|it| !it.is_closed());
        let multiplexer = running.or_else(|| {
            let links = open_links(SHARED_NAME.to_owned(), access, clock).ok()?;
            let (multiplexer, pump) = Multiplexer::new(links);
            pump.spawn().ok()?;
            state.multiplexer = multiplexer.downgrade();
            Some(multiplexer)
        });
        (multiplexer.filter(Multiplexer::is_usable)).map_or(LinkKind::Own, LinkKind::Shared)
    }
}

impl Caller {
    pub fn is_sharing(&self) -> bool {
        matches!(self.link_kind, LinkKind::Shared(_))
    }

    fn may_share(&self, server: ServerId, kind: Kind, call: &[u8]) -> bool {
        let is_large = |method| self.host.0.lock().is_large.get(&method).copied();
        let is_large = Call::decode(call).ok().and_then(|it| is_large(it.method()));
        let is_risky = is_large.unwrap_or(kind == Kind::Change);
        call.len() <= LARGE_BYTES && (server == ServerId::DIRECTORY || !is_risky)
    }

    /// Notes a message, and returns its method if it is a request.
    fn note_message(&mut self, message: &ToKernel) -> Option<u64> {
        let ToKernel::Request { request, call, .. } = message else {
            return None;
        };
        let method = Call::decode(call).ok()?.method();
        if request.server != ServerId::DIRECTORY {
            self.latest.insert(request.server, (request.id, method));
        }
        Some(method)
    }

    pub fn note_response(&mut self, response: &ToClient) {
        if let ToClient::Reply { request, reply, .. } = response
            && let Some(&(id, method)) = self.latest.get(&request.server)
            && id == request.id
        {
            self.latest.remove(&request.server);
            let is_large = reply.len() > LARGE_BYTES;
            self.host.0.lock().is_large.insert(method, is_large);
        }
    }
}

impl Client {
    /// Leaves the connections of the host's methods, if the client uses them. To its session, the
    /// connections have merely been lost.
    ///
    /// # Errors
    /// `ServerFailed` if the process has no more file descriptors.
    pub(super) fn leave_host_links(&mut self) -> Result<(), CallError> {
        let Some(caller) = self.caller.as_mut().filter(|it| it.is_sharing()) else {
            return Ok(());
        };
        let links = open_links(session_name(self.session.id()), &self.access, &self.clock)?;
        caller.link_kind = LinkKind::Own;
        for (host, link) in self.by_host.clone() {
            self.session.disconnected(host, self.clock.now());
            self.hang_up(host, link);
        }
        self.links = links;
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

    /// Leaves the shared connections if they do not suit a new call.
    pub(super) fn choose_links(&mut self, server: ServerId, kind: Kind, call: &[u8]) {
        let caller = self.caller.as_ref().filter(|it| it.is_sharing());
        if caller.is_some_and(|it| !it.may_share(server, kind, call)) {
            // If that fails, the shared connections still carry the call.
            let _ = self.leave_host_links();
        }
    }

    /// Notes outgoing messages. Leaves the shared connections if a call waits although its caller's program
    /// does not know that it can, or if a host runs an earlier release.
    pub(super) fn note_outgoing(&mut self, out: &[session::Outgoing]) {
        let Some(caller) = &mut self.caller else {
            return;
        };
        let mut may_share =
            matches!(&caller.link_kind, LinkKind::Shared(shared) if shared.is_usable());
        for (_, message) in out {
            may_share &= caller.note_message(message) != Some(AWAIT);
        }
        if !may_share {
            // If that fails, the shared connections still carry the messages.
            let _ = self.leave_host_links();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::ServerRequest;

    #[test]
    fn change_shares_a_connection_only_after_a_small_reply_to_its_host() {
        let host = HostLinks::default();
        let [mut first, second] = [(); 2].map(|()| Caller {
            host: host.clone(),
            link_kind: LinkKind::Own,
            latest: SortedMap::new(),
        });
        let (server, call) = (ServerId(1), Call::encode(&[], &[&7_u64.to_le_bytes()]));
        assert!(second.may_share(server, Kind::LatestRead, &call));
        assert!(!second.may_share(server, Kind::Change, &call));
        for (sequence, bytes) in [(1, LARGE_BYTES), (2, LARGE_BYTES + 1)] {
            let session = 1;
            let id = RequestId { session, sequence };
            let request = ServerRequest { server, id };
            first.note_message(&ToKernel::Request {
                request,
                acknowledged: 0,
                call: call.clone(),
                bookmark: None,
            });
            first.note_response(&ToClient::Reply {
                request,
                reply: vec![0; bytes],
                receipt: None,
            });
            assert_eq!(second.may_share(server, Kind::Change, &call), sequence == 1);
        }
    }
}
