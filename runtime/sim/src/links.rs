//! A client's connections to the kernels in the simulated network. The state of each client is a
//! `ClientLinks` value, and a parameter named `ends` is the id of such a value.

use super::events::{Event, ForKernel};
use super::network::{Arrival, end};
use super::record;
use super::scheduler::{Actor, Scheduler};
use super::shared::{Inner, Place, Shared};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, PublicKey};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_client::message::{ToClient, ToKernel};
use cmsl_client::world::Pinned;
use cmsl_client::{LinkEvent, LinkId, Links};
use cmsl_kernel::replica::ClientId;
use cmsl_net::transport::Endpoint;
use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);
const PORT: u16 = 7400;
/// Minimum virtual time that polling for messages takes.
const LOOK: Duration = Duration::from_micros(1);

/// The address of a host's kernel.
pub(crate) fn address(host: HostId) -> SocketAddr {
    let [high, low] = host.0.to_be_bytes();
    (Ipv4Addr::new(10, 0, high, low), PORT).into()
}

/// Returns the machine that has this address.
pub(crate) fn machine_at(address: SocketAddr) -> Option<HostId> {
    match address {
        SocketAddr::V4(v4) => {
            let [_, _, high, low] = v4.ip().octets();
            Some(HostId(u16::from_be_bytes([high, low])))
        }
        SocketAddr::V6(_) => None,
    }
}

/// A client's link to one host, which reconnects when it breaks.
pub(crate) struct Link {
    pub host: HostId,
    /// While connected: the kernel's id for the client, and the kernel's incarnation.
    pub connection: Option<(ClientId, u64)>,
    /// In a Byzantine cluster: the client's key, and the key that the host must have.
    pub keys: Option<(PublicKey, PublicKey)>,
    pause: Duration,
}

/// The client's side of its connections.
pub(crate) struct ClientLinks {
    pub place: Place,
    pub session: Option<u128>,
    pub links: SortedMap<LinkId, Link>,
    next: u32,
    events: VecDeque<(LinkId, LinkEvent)>,
    waiter: Option<Actor>,
    /// The waker of a test's async task, which waits in place of a thread.
    task: Option<Waker>,
}

impl ClientLinks {
    pub(crate) fn new(place: Place, session: Option<u128>) -> Self {
        Self {
            place,
            session,
            links: SortedMap::new(),
            next: 0,
            events: VecDeque::new(),
            waiter: None,
            task: None,
        }
    }
}

impl Inner {
    /// Queues a link event for a client, and wakes the client.
    pub(crate) fn tell_client(&mut self, ends: u64, link: LinkId, what: LinkEvent) {
        let Some(known) = self.ends.get_mut(&ends) else {
            return;
        };
        known.events.push_back((link, what));
        let task = known.task.take();
        if let Some(waiter) = known.waiter.take() {
            self.wake(waiter);
        }
        if let Some(task) = task {
            // A waker may need the lock on this state.
            let wake = |_: &mut _| {
                task.wake();
                Ok(())
            };
            self.at(self.now, Event::Order(Box::new(wake)));
        }
    }

    /// Schedules a client's next attempt to connect, with exponential backoff.
    pub(crate) fn dial_again(&mut self, ends: u64, link: LinkId) {
        let now = self.now;
        let Some(known) = self.link(ends, link) else {
            return;
        };
        let pause = known.pause;
        known.pause = (pause * 2).min(PAUSE_MAX);
        self.at(now + pause, Event::Dial { ends, link });
    }

    pub(crate) fn link(&mut self, ends: u64, link: LinkId) -> Option<&mut Link> {
        self.ends.get_mut(&ends)?.links.get_mut(&link)
    }

    fn leave(&mut self, place: Place, link: &Link) {
        if let Some((client, incarnation)) = link.connection {
            let (host, now) = (link.host, self.now);
            let Arrival { at, .. } =
                self.network
                    .arrival(end(place), Some(host), now, &mut self.random);
            self.for_kernel(at, (host, incarnation), ForKernel::ClientLeft(client));
        }
    }
}

/// A client's handle to its simulated connections.
pub(crate) struct Simulated {
    shared: Arc<Shared>,
    ends: u64,
}

impl Simulated {
    pub(crate) fn new(shared: Arc<Shared>, ends: u64) -> Self {
        Self { shared, ends }
    }
}

impl Drop for Simulated {
    fn drop(&mut self) {
        let mut inner = self.shared.inner();
        if let Some(ends) = inner.ends.remove(&self.ends) {
            for link in ends.links.values() {
                inner.leave(ends.place, link);
            }
        }
    }
}

impl Links for Simulated {
    fn dial(&mut self, endpoint: Endpoint) -> LinkId {
        // Simulated machines have no names.
        let address = endpoint
            .address()
            .unwrap_or((Ipv4Addr::UNSPECIFIED, 0).into());
        let mut inner = self.shared.inner();
        let now = inner.now;
        let Some(ends) = inner.ends.get_mut(&self.ends) else {
            return LinkId(0);
        };
        ends.next += 1;
        let link = LinkId(ends.next);
        if let Some(host) = machine_at(address) {
            ends.links.insert(
                link,
                Link {
                    host,
                    connection: None,
                    keys: None,
                    pause: PAUSE_MIN,
                },
            );
            let ends = self.ends;
            inner.at(now, Event::Dial { ends, link });
        }
        link
    }

    fn dial_pinned(&mut self, target: Pinned) -> LinkId {
        let id = self.dial(Endpoint::parse(&target.address));
        if let Some(link) = self.shared.inner().link(self.ends, id) {
            link.keys = Some((target.own, target.host));
        }
        id
    }

    fn observe_accepted(&mut self, message: &ToClient) {
        let mut inner = self.shared.inner();
        if let Err(why) = inner.liars.check(message) {
            inner.violation = Some(why);
        }
    }

    fn hang_up(&mut self, id: LinkId) {
        let mut inner = self.shared.inner();
        if let Some(ends) = inner.ends.get_mut(&self.ends) {
            let place = ends.place;
            ends.events.retain(|(of, _)| *of != id);
            if let Some(link) = ends.links.remove(&id) {
                inner.leave(place, &link);
            }
        }
    }

    fn send(&mut self, id: LinkId, message: &ToKernel) {
        let mut inner = self.shared.inner();
        let inner = &mut *inner;
        let Some(ends) = inner.ends.get(&self.ends) else {
            return;
        };
        let from = end(ends.place);
        let cluster = inner.configuration().map(|it| it.configuration.cluster);
        let lie = from
            .zip(cluster)
            .and_then(|(machine, cluster)| inner.liars.call(machine, message, cluster, inner.now));
        let more = cluster.and_then(|cluster| inner.liars.overhear(from, message, cluster));
        let Some((host, (client, incarnation))) = ends
            .links
            .get(&id)
            .and_then(|it| Some((it.host, it.connection?)))
        else {
            return;
        };
        for message in more.iter().chain([lie.as_ref().unwrap_or(message)]) {
            let now = inner.now;
            let to = Some(host);
            let Arrival { at, injected } = inner.network.arrival(from, to, now, &mut inner.random);
            let content = |names: &_| record::of_client(message, names);
            let sent = inner.record.sent((from, to), now, injected, content);
            let message = message.to_bytes();
            let what = ForKernel::ClientMessage {
                client,
                message,
                sent,
            };
            inner.for_kernel(at, (host, incarnation), what);
        }
    }

    fn take(&mut self) -> VecDeque<(LinkId, LinkEvent)> {
        let mut inner = self.shared.inner();
        let ends = inner.ends.get_mut(&self.ends);
        ends.map(|ends| std::mem::take(&mut ends.events))
            .unwrap_or_default()
    }

    fn poll_wait(&mut self, task: &mut Context<'_>) -> Poll<()> {
        match self.shared.inner().ends.get_mut(&self.ends) {
            Some(ends) if ends.events.is_empty() => {
                ends.task = Some(task.waker().clone());
                Poll::Pending
            }
            Some(_) | None => Poll::Ready(()),
        }
    }

    fn wait(&mut self, deadline: Option<Time>) {
        // Even a poll takes time, so that other threads get to run.
        let skipped = self.shared.inner().clocks.skipped();
        let deadline = {
            let inner = self.shared.inner();
            let place = inner.ends.get(&self.ends).and_then(|ends| ends.place);
            let (clock, least) = (inner.skew(place), inner.now + LOOK);
            deadline.map(|at| clock.true_time(at).max(least))
        };
        loop {
            {
                let mut inner = self.shared.inner();
                let (now, has_skipped) = (inner.now, inner.clocks.skipped() != skipped);
                let Some(ends) = inner.ends.get_mut(&self.ends) else {
                    return;
                };
                if !ends.events.is_empty() || has_skipped || deadline.is_some_and(|at| at <= now) {
                    return;
                }
                ends.waiter = Some(Scheduler::me());
            }
            self.shared.wait(deadline);
        }
    }
}
