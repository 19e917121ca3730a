//! Connections that the clients of a process share, so that concurrent calls take one system call
//! together instead of several each.
//!
//! Each client has a [`Port`], which behaves like connections of its own. The ports queue their
//! messages, and one task, the [`Pump`], performs all I/O. A shared connection is called a *line*.
//!
//! A response goes to the port that last sent a message for its server and session. Other events
//! concern every port. The line records only its latest state, from which a port derives the events
//! that it has missed, so an idle port takes neither time nor memory.

mod port;
mod pump;
#[cfg(test)]
mod tests;

pub(super) use port::Port;
pub use pump::Pump;

use super::{LinkEvent, LinkId, Links};
use crate::message::{ServerRequest, ToClient, ToKernel};
use cmsl_base::identity::{HostInfo, ServerId};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use cmsl_net::transport::Endpoint;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};
use std::task::Waker;

/// The first version whose hosts keep a shared connection open when its replies exceed the send queue.
const SHARING_VERSION: u16 = 4;

/// A handle to the shared connections. They close when the last handle and port are dropped.
#[derive(Clone)]
pub struct Multiplexer(Arc<Handle>);

struct Handle(Arc<Mutex<State>>);

/// A handle that does not keep the connections open.
#[derive(Default)]
pub(super) struct WeakMultiplexer(Weak<Handle>);

impl WeakMultiplexer {
    pub fn upgrade(&self) -> Option<Multiplexer> {
        self.0.upgrade().map(Multiplexer)
    }
}

#[derive(Default)]
struct State {
    lines: SortedMap<LinkId, Line>,
    last_line: u32,
    /// Number of changes to the state of any line.
    changes: u64,
    /// The list of hosts that arrived last on any line.
    latest_hosts: Vec<HostInfo>,
    /// Indexed by the number of the port.
    inboxes: Vec<Inbox>,
    free_ports: Vec<usize>,
    routes: HashMap<RouteKey, usize>,
    /// The work that waits for the pump.
    orders: Vec<Order>,
    pump: Option<Waker>,
    /// Set when the pump or the last handle has been dropped.
    is_closed: bool,
}

/// A server and a session.
type RouteKey = (ServerId, u128);

fn route_key(request: ServerRequest) -> RouteKey {
    (request.server, request.id.session)
}

struct Line {
    endpoint: Endpoint,
    /// Number of links of ports that use the line.
    users: usize,
    seen: Seen,
    /// The host's latest list of hosts.
    hosts: Option<ToClient>,
    /// The reason for the latest failure to connect.
    failure: String,
    is_outdated: bool,
}

/// Counters of the events on a line.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Seen {
    ups: u64,
    downs: u64,
    lists: u64,
    failures: u64,
}

impl Seen {
    /// Returns the number of the connection, if the line is up.
    fn connection(self) -> Option<u64> {
        (self.ups > self.downs).then_some(self.ups)
    }
}

#[derive(Default)]
struct Inbox {
    events: VecDeque<(LinkId, LinkEvent)>,
    waker: Option<Waker>,
}

enum Order {
    Dial(LinkId, Endpoint),
    HangUp(LinkId),
    List(Vec<HostInfo>),
    /// A message for the connection with this number. It is lost if that connection has broken.
    Send(LinkId, u64, ToKernel),
}

impl Multiplexer {
    /// Shares `links`. Nothing is sent or received unless the pump runs.
    pub(super) fn new(links: Box<dyn Links>) -> (Self, Pump) {
        let state = Arc::<Mutex<State>>::default();
        let pump = Pump::new(Arc::clone(&state), links);
        (Self(Arc::new(Handle(state))), pump)
    }

    pub(super) fn downgrade(&self) -> WeakMultiplexer {
        WeakMultiplexer(Arc::downgrade(&self.0))
    }

    /// Whether the pump has been dropped, so that no call can succeed.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.state().lock().is_closed
    }

    /// Whether new calls may use the connections. They must not while a connected host runs a release
    /// that needs a connection for each concurrent call.
    #[must_use]
    pub fn is_usable(&self) -> bool {
        let state = self.state().lock();
        !state.is_closed && !state.lines.values().any(|line| line.is_outdated)
    }

    fn state(&self) -> &Mutex<State> {
        &self.0.0
    }

    /// Changes the state, and wakes the pump if that has given it work.
    fn order<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state().lock();
        let result = change(&mut state);
        if state.is_closed {
            state.orders.clear();
        }
        let has_orders = !state.orders.is_empty();
        let pump = state.pump.take_if(|_| has_orders);
        drop(state);
        pump.into_iter().for_each(Waker::wake);
        result
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.is_closed = true;
        let pump = state.pump.take();
        drop(state);
        pump.into_iter().for_each(Waker::wake);
    }
}
