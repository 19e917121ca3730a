//! The client through which generated code reaches servers: sessions, calls, futures and retries.
//!
//! A [`Client`] is used by one thread at a time (`main`, or a replica whose method calls other
//! servers) and does all its waiting on that thread. It sends a request when the call is invoked,
//! and reads replies whenever it waits. It resends a request to the current leader until a reply
//! arrives. Retries are safe because the server deduplicates requests by session and sequence
//! number.
//!
//! A client has one *link* (connection) to each host that it uses. Its *home host* is the first one
//! that responded, and is the first to be tried for a server whose leader is not known yet. The
//! *call chain* of a method is the list of servers that are waiting for it to return. To *settle* a
//! call with an unknown outcome is to find out whether it was executed, and to prevent its
//! execution if it was not.

mod blob;
mod bookmarks;
mod calls;
mod cancel;
mod connector;
mod grants;
mod host_links;
mod host_list;
mod inspect;
mod invocations;
mod link;
mod methods;
mod multiplexer;
mod nested;
mod offline;
mod progress;
mod route;
mod session;
mod sharing;
mod task;
mod unknown;
mod voting;
mod waiting;

use crate::call::RESULT;
use crate::message::{ToClient, session_name};
use crate::world::{self, Clock, Observation, random_bits};
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, HostId, HostInfo, ServerId, marked};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wall::seconds_variable;
use cmsl_base::wire::checksum;
use cmsl_net::transport::{Access, Endpoint, Identity, Role, find_key};
use session::Session;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use crate::call::directory::{Model, ServerSpec};
pub use crate::world::{LinkEvent, LinkId, Links};
pub use blob::keep_freed_buffers;
pub use blob::{BlobError, BlobId, Scrubbed};
pub use bookmarks::Bookmarks;
pub use calls::Found;
pub use connector::{Connector, Reached};
pub use grants::{Grants, is_granted};
pub use host_links::{HostLinks, LARGE_BYTES};
pub use methods::{Batch, Executed, Methods, offer_methods};
pub use multiplexer::{Multiplexer, Pump};
pub use nested::{Gate, Nested};
pub use progress::{CHANGED_MAX, MethodProgress, Wait};
pub use session::{Lanes, Loan, Place};
pub use sharing::Template;
pub use task::Progress;
pub use unknown::{Settled, UnknownCall};
pub use voting::Passed;

/// Time without a response from a leader after which a server counts as unavailable.
/// `CMSL_UNAVAILABLE_SECONDS` overrides it.
pub const UNAVAILABLE_AFTER: Duration = Duration::from_secs(10);
/// Time for which a client does not dial a host again after another host has answered at its address.
const REDIAL_PAUSE: Duration = Duration::from_millis(50);

/// Handle of a request. It is valid until [`Client::forget`] is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// The result of executing a method.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// Whether the method raised an exception.
    pub raised: bool,
    /// The encoded result or exception.
    pub body: Arc<[u8]>,
}

impl Reply {
    /// Returns the reply of a `void` method.
    fn of_nothing() -> Self {
        Self {
            raised: false,
            body: [RESULT].as_slice().into(),
        }
    }
}

/// The committed state of one replica, for `inspect`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaState {
    pub host: HostInfo,
    pub class: String,
    /// Log index of the last committed command that the state includes.
    pub committed: u64,
    pub state_hash: [u8; 32],
    /// The state, as serialized by `Service::snapshot`.
    pub snapshot: Vec<u8>,
}

/// The reason why a request has no reply.
///
/// The `Display` output becomes the message of an exception that methods can catch. A journal
/// stores the strings inside the variants but not the fixed wording, so changing that wording can
/// make a replayed method diverge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallError {
    /// The server was deleted, or too few of its replicas were reachable for too long. The call was
    /// not executed and never will be. Decision 0029 in `docs/decisions` gives the proof for each
    /// place that returns this error.
    ServerFailed(String),
    /// Like `ServerFailed`, but the call may have been executed, or may be executed later.
    /// [`Client::settle`] resolves the outcome.
    OutcomeUnknown {
        call: UnknownCall,
        /// The reason why no reply arrived.
        why: String,
    },
    /// The call was settled before it was executed, so it never will be.
    Never,
    /// There are too few hosts for the requested replicas, or the calling method's recorded values
    /// exceed the size limit of its journal.
    ResourceExhausted(String),
    /// The call would re-enter a server that is waiting in the same call chain.
    Reentrant(ServerId),
    /// The constructor raised this encoded exception.
    Raised(Vec<u8>),
    /// The request is invalid: for example, the class is unknown, the name is taken or the call is
    /// too large.
    Invalid(String),
    /// The ticket was forgotten, or belongs to another client.
    UnknownTicket,
    /// The calling method was cancelled, because its server was stopped or the leader changed.
    Stopped,
    /// The calling method is being replayed and has deviated from its journal.
    Diverged,
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ServerFailed(why) | Self::ResourceExhausted(why) | Self::Invalid(why) => {
                f.write_str(why)
            }
            Self::OutcomeUnknown { call, why } => {
                write!(f, "{why}: the outcome of {call} is unknown")
            }
            Self::Never => f.write_str("the call was given up before it was executed"),
            Self::Reentrant(server) => write!(f, "{server} already waits in this chain of calls"),
            Self::Raised(_) => f.write_str("the constructor raised"),
            Self::UnknownTicket => f.write_str("no such invocation"),
            Self::Stopped => f.write_str("this server was stopped, or is led by another host"),
            Self::Diverged => f.write_str(
                "the method was executed again and did not repeat what it had done before: it \
                 depends on something that is not recorded",
            ),
        }
    }
}

impl std::error::Error for CallError {}

/// A session with a cluster.
pub struct Client {
    session: Session,
    links: Box<dyn Links>,
    /// `None` unless the client may share the connections of its host.
    caller: Option<host_links::Caller>,
    access: Arc<Access>,
    clock: Clock,
    chain: Vec<ServerId>,
    home: HostId,
    hosts: Vec<HostInfo>,
    lists: host_list::HostLists,
    /// Whether `hosts` has changed since the last [`Template`] was taken.
    has_new_hosts: bool,
    by_host: SortedMap<HostId, LinkId>,
    by_link: SortedMap<LinkId, HostId>,
    /// For each link, the address that the host list gave for its host when the link was dialed.
    known_at: SortedMap<LinkId, SocketAddr>,
    /// The hosts at whose address another host has answered, each with the end of its [`REDIAL_PAUSE`].
    redial_at: SortedMap<HostId, Time>,
    unavailable_after: Duration,
    /// Number of requests sent since incoming events were last processed.
    sent_since_poll: u32,
    /// Unnamed servers that are deleted when this session ends.
    owned: Vec<ServerId>,
    /// The journal state of the method on whose behalf the client is calling. `None` if the caller
    /// has no journal, such as `main`.
    nested: Option<Nested>,
    /// `None` unless the client belongs to a replica.
    progress: Option<MethodProgress>,
    invocations: Option<invocations::Invocations>,
    /// `None` unless the cluster is Byzantine.
    voting: Option<voting::Voting>,
    keepers: blob::Keepers,
    /// The epoch in each blob store to which the client has written.
    epochs: SortedMap<ServerId, blob::OwnEpoch>,
}

/// The state that a disconnected client leaves to its successor.
struct Remains {
    session: Session,
    epochs: SortedMap<ServerId, blob::OwnEpoch>,
}

impl Client {
    fn disconnect(self) -> Remains {
        let Self {
            session, epochs, ..
        } = self;
        Remains { session, epochs }
    }

    /// Continues the work of a disconnected client. Call it before the first request.
    fn inherit(&mut self, remains: Remains) {
        self.session.inherit(remains.session);
        self.epochs = remains.epochs;
    }

    /// Opens a session with the cluster that has kernels at `addresses`. The first host that
    /// responds becomes the program's home host. In an encrypted cluster, one of the hosts must run
    /// on this machine.
    ///
    /// # Errors
    /// `ServerFailed` if no host responds within the configured time.
    pub fn connect(addresses: &[SocketAddr]) -> Result<Self, CallError> {
        Self::connect_with(addresses, Arc::default())
    }

    /// Like [`Client::connect`], with the keys for an encrypted cluster.
    ///
    /// # Errors
    /// See [`Client::connect`].
    pub fn connect_with(addresses: &[SocketAddr], access: Arc<Access>) -> Result<Self, CallError> {
        Self::connect_on(addresses, access, None)
    }

    /// Like [`Client::connect_with`]. The client of a replica may use the connections of its host.
    fn connect_on(
        addresses: &[SocketAddr],
        access: Arc<Access>,
        host: Option<&HostLinks>,
    ) -> Result<Self, CallError> {
        let clock = Clock::here();
        let id = Caller::Program.session(0, marked(random_bits(), access.is_read_only()));
        let endpoints = access.endpoints(addresses);
        if let Clock::Wall(_) = clock {
            find_key(&endpoints, &Identity::outside(Role::Client, "key"), &access);
        }
        let host = host.filter(|_| !access.is_byzantine());
        let (links, caller) = match host.map(|it| it.open(id, &access, &clock)).transpose()? {
            Some((links, caller)) => (links, Some(caller)),
            None => (
                sharing::open_links(session_name(id), &access, &clock)?,
                None,
            ),
        };
        let mut client = Self::unconnected(id, links, clock, access);
        client.caller = caller;
        match client.voting {
            Some(_) => client.meet_hosts()?,
            None => client.find_home(&endpoints)?,
        }
        Ok(client)
    }

    fn unconnected(id: u128, links: Box<dyn Links>, clock: Clock, access: Arc<Access>) -> Self {
        let configured = seconds_variable("CMSL_UNAVAILABLE_SECONDS");
        let (now, unavailable_after) = (clock.now(), configured.unwrap_or(UNAVAILABLE_AFTER));
        Self {
            session: Session::new(id, unavailable_after, now),
            links,
            caller: None,
            voting: voting::Voting::new(&access),
            access,
            clock,
            chain: Vec::new(),
            home: HostId(0),
            hosts: Vec::new(),
            lists: host_list::HostLists::default(),
            has_new_hosts: false,
            by_host: SortedMap::new(),
            by_link: SortedMap::new(),
            known_at: SortedMap::new(),
            redial_at: SortedMap::new(),
            unavailable_after,
            sent_since_poll: 0,
            owned: Vec::new(),
            nested: None,
            progress: None,
            invocations: None,
            keepers: blob::Keepers::default(),
            epochs: SortedMap::new(),
        }
    }

    /// Connects to the first address at which a kernel responds, and makes that host the home host.
    fn find_home(&mut self, endpoints: &[Endpoint]) -> Result<(), CallError> {
        let deadline = self.clock.now() + self.unavailable_after;
        let mut why = "no address was given".to_owned();
        while self.clock.now() < deadline && !endpoints.is_empty() {
            for endpoint in endpoints {
                match self.try_home(endpoint) {
                    Ok(()) => return Ok(()),
                    Err(error) => why = format!("{endpoint}: {error}"),
                }
            }
        }
        Err(CallError::ServerFailed(format!(
            "cannot connect to any host: {why}"
        )))
    }

    fn try_home(&mut self, endpoint: &Endpoint) -> Result<(), String> {
        let link = self.links.dial(endpoint.clone());
        let deadline = self.clock.now() + Duration::from_secs(1);
        let mut why = "no response".to_owned();
        let mut failures = 0;
        while self.clock.now() < deadline && failures < 3 {
            self.links.wait(Some(deadline));
            let mut greeting = None;
            // Process all events: an update about a moved host may follow the first message, and a shared
            // connection also reports the last list of a host that it has lost.
            for (_, event) in self.links.take() {
                match event {
                    LinkEvent::Message(ToClient::Hosts {
                        me,
                        hosts,
                        generation,
                    }) => greeting = Some((me, hosts, generation)),
                    LinkEvent::Unreachable(error) => {
                        (greeting, why) = (None, error);
                        failures += 1;
                    }
                    LinkEvent::Down => greeting = None,
                    LinkEvent::Up | LinkEvent::Message(_) => {}
                }
            }
            if let Some((me, hosts, generation)) = greeting {
                self.session.advance_to(generation);
                self.home = me;
                self.by_host.insert(me, link);
                self.by_link.insert(link, me);
                self.set_hosts(hosts);
                // The dialed address may differ from the advertised one, e.g. in a tunnel.
                self.known_at
                    .extend(self.address_of(me).map(|at| (link, at)));
                self.session
                    .connected(me, self.clock.now(), &mut Vec::new());
                return Ok(());
            }
        }
        self.links.hang_up(link);
        Err(why)
    }

    /// Makes this client use the bookmarks of a program's other sessions. Call it before the first
    /// request.
    pub fn sharing(mut self, bookmarks: Bookmarks) -> Self {
        self.session.common.bookmarks = bookmarks;
        self
    }

    /// Sets the servers that are waiting in the current call chain.
    pub fn set_chain(&mut self, chain: &[ServerId]) {
        self.chain.clear();
        self.chain.extend_from_slice(chain);
    }

    /// Returns all hosts of the cluster, ordered by id.
    ///
    /// # Errors
    /// `Diverged` if a replayed method recorded a different kind of value at this point.
    pub fn hosts(&mut self) -> Result<Vec<HostInfo>, CallError> {
        self.drawn(|client| client.hosts.clone())
    }

    /// Returns the home host, whose kernel this client connected to first.
    ///
    /// # Errors
    /// See [`Client::hosts`].
    pub fn my_host(&mut self) -> Result<HostId, CallError> {
        self.drawn(|client| client.home.0).map(HostId)
    }

    /// Processes received events and expired timers, without blocking.
    fn drive(&mut self) {
        self.sent_since_poll = 0;
        let mut out = Vec::new();
        let now = self.clock.now();
        self.redial_at.retain(|_, at| now < *at);
        for (link, event) in self.links.take() {
            let Some(host) = self.by_link.get(&link).copied() else {
                self.keepers.handle(link, event, now);
                continue;
            };
            match event {
                event if self.voting.is_some() => self.count_vote(host, event, &mut out),
                LinkEvent::Up => self.session.connected(host, now, &mut out),
                // Another host answers at this address, as after a restore from a backup. The ids that
                // this client knows may then all be wrong.
                LinkEvent::Message(ToClient::Hosts { me, hosts, .. }) if me != host => {
                    self.session.disconnected(host, now);
                    self.hang_up(host, link);
                    // A shared connection stays open, and would repeat this message at once.
                    self.redial_at.insert(host, now + REDIAL_PAUSE);
                    // A host that has just joined may have an outdated list, and will send no other.
                    if self.follows(host) {
                        self.set_hosts(hosts);
                    }
                }
                LinkEvent::Message(ToClient::Hosts {
                    hosts, generation, ..
                }) => {
                    self.session.advance_to(generation);
                    self.hear_of_hosts(host, hosts);
                }
                LinkEvent::Message(message) => {
                    observe_reply(&message);
                    self.caller
                        .iter_mut()
                        .for_each(|it| it.note_response(&message));
                    self.session.handle(host, message, now, &mut out);
                }
                LinkEvent::Down | LinkEvent::Unreachable(_) => {
                    self.session.disconnected(host, now);
                    self.lists.forget(host);
                    if let Some(known) = self.hosts.iter_mut().find(|known| known.id == host) {
                        known.alive = false;
                    }
                    self.switch_host(host, link);
                    self.session.update_hosts(&self.hosts);
                }
            }
        }
        // Under `protocol backoff`, an answer may have made this client run methods.
        let now = self.voting.as_ref().map_or(now, |_| self.clock.now());
        self.session.tick(now, &mut out);
        self.tick_voting(now, &mut out);
        for host in self.session.wanted() {
            self.dial(host);
        }
        self.send(&out);
    }

    /// Drops the link to an unreachable host if the host's address has changed, so that the next
    /// request dials the new address.
    fn switch_host(&mut self, host: HostId, link: LinkId) {
        if self.address_of(host) != self.known_at.get(&link).copied() {
            self.hang_up(host, link);
        }
    }

    fn hang_up(&mut self, host: HostId, link: LinkId) {
        self.by_host.remove(&host);
        self.lists.forget(host);
        self.by_link.remove(&link);
        self.known_at.remove(&link);
        self.links.hang_up(link);
    }

    fn address_of(&self, host: HostId) -> Option<SocketAddr> {
        let known = self.hosts.iter().find(|known| known.id == host);
        known.map(|known| known.address)
    }

    fn dial(&mut self, host: HostId) {
        if self.by_host.contains_key(&host) || self.redial_at.contains_key(&host) {
            return;
        }
        if let Some(known) = self.hosts.iter().find(|known| known.id == host) {
            let link = self.links.dial(known.into());
            self.by_host.insert(host, link);
            self.by_link.insert(link, host);
            self.known_at.insert(link, known.address);
        }
    }

    fn send(&mut self, out: &[session::Outgoing]) {
        self.note_outgoing(out);
        for (host, message) in out {
            if let Some(link) = self.by_host.get(host) {
                self.links.send(*link, message);
            } else if *host == voting::ALL_HOSTS {
                self.send_to_all(message);
            }
        }
    }

    /// Returns the time of the next timer, or `None` if no request is in flight.
    fn due(&self) -> Option<Time> {
        let due = self.session.due()?;
        let retry = self.voting.as_ref().and_then(voting::Voting::due);
        let retries = retry.iter().chain(self.redial_at.values());
        Some(retries.fold(due, |due, retry| due.min(*retry)))
    }

    /// Reads the sockets and processes their events, without blocking.
    fn poll(&mut self) {
        self.links.wait(Some(self.clock.now()));
        self.drive();
    }

    /// Processes events until `done` returns a value or `deadline` passes.
    fn drive_until<T>(
        &mut self,
        deadline: Option<Time>,
        mut done: impl FnMut(&mut Self) -> Result<Option<T>, CallError>,
    ) -> Result<Option<T>, CallError> {
        if let Some(result) = done(self)? {
            return Ok(Some(result));
        }
        self.session.resume(self.clock.now());
        loop {
            if self.is_stopped() {
                return Err(CallError::Stopped);
            }
            self.drive();
            if let Some(result) = done(self)? {
                return Ok(Some(result));
            }
            if deadline.is_some_and(|deadline| deadline <= self.clock.now()) {
                self.poll();
                return done(self);
            }
            let wake = [deadline, self.due()].into_iter().flatten().min();
            self.links.wait(wake);
        }
    }
}

/// Tells a simulation about a reply when it arrives, because the program may never read it.
fn observe_reply(message: &ToClient) {
    if let ToClient::Reply { request, reply, .. } = message {
        world::observe(|| Observation::Replied {
            server: request.server,
            reply: checksum(&[reply.get(1..).unwrap_or_default()]),
        });
    }
}
