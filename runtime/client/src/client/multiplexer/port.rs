//! One client's view of the shared connections.

use super::{Inbox, Line, Multiplexer, Order, RouteKey, Seen, State, route_key};
use crate::message::{ToClient, ToKernel};
use crate::world::{self, Clock, LinkEvent, LinkId, Links, Pinned};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostInfo;
use cmsl_base::sorted::SortedMap;
use cmsl_net::transport::Endpoint;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

pub(in crate::client) struct Port {
    multiplexer: Multiplexer,
    number: usize,
    /// For each of the client's links: its line, and the events of that line which it has been told.
    links: SortedMap<LinkId, (LinkId, Seen)>,
    last_link: u32,
    /// The value of `State::changes` at which `links` was up to date.
    changes: Option<u64>,
    routes: BTreeSet<RouteKey>,
    clock: Clock,
}

impl Port {
    pub fn new(multiplexer: Multiplexer, clock: Clock) -> Self {
        let mut state = multiplexer.state().lock();
        let number = state.free_ports.pop().unwrap_or_else(|| {
            state.inboxes.push(Inbox::default());
            state.inboxes.len() - 1
        });
        drop(state);
        Self {
            multiplexer,
            number,
            links: SortedMap::new(),
            last_link: 0,
            changes: None,
            routes: BTreeSet::new(),
            clock,
        }
    }
}

impl State {
    fn inbox(&mut self, port: usize) -> &mut Inbox {
        (self.inboxes.get_mut(port)).expect("inboxes are never removed")
    }

    fn release_line(&mut self, id: LinkId) {
        if let Some(line) = self.lines.get_mut(&id) {
            line.users -= 1;
            if line.users == 0 {
                self.lines.remove(&id);
                self.orders.push(Order::HangUp(id));
            }
        }
    }

    fn remove_routes(&mut self, port: usize, routes: &mut BTreeSet<RouteKey>) {
        while let Some(key) = routes.pop_first() {
            if self.routes.get(&key) == Some(&port) {
                self.routes.remove(&key);
            }
        }
    }
}

impl Line {
    /// Returns the list of hosts to report for this line. After the connection is lost, its own list may have
    /// outdated keys and addresses. The result is then `latest`, plus any later hosts that only this line knows.
    fn list(&self, latest: &[HostInfo]) -> Option<ToClient> {
        let mut list = self.hosts.clone()?;
        if let (None, ToClient::Hosts { me, hosts, .. }) = (self.seen.connection(), &mut list) {
            let last = latest.iter().map(|it| it.id).max();
            hosts.retain(|it| Some(it.id) > last && it.id != *me);
            hosts.splice(..0, latest.iter().cloned());
        }
        Some(list)
    }

    /// Reports the events that lead from `seen` to the present state.
    fn events_since(&self, seen: Seen, latest: &[HostInfo], mut report: impl FnMut(LinkEvent)) {
        let (before, now) = (seen.connection(), self.seen.connection());
        if before != now && now.is_some() {
            before.iter().for_each(|_| report(LinkEvent::Down));
            report(LinkEvent::Up);
        }
        if seen.lists != self.seen.lists
            && let Some(list) = self.list(latest)
        {
            report(LinkEvent::Message(list));
        }
        if now.is_none() && seen != self.seen {
            report(match before {
                Some(_) => LinkEvent::Down,
                None => LinkEvent::Unreachable(self.failure.clone()),
            });
        }
    }
}

impl Links for Port {
    fn update_hosts(&mut self, hosts: &[HostInfo]) {
        let order = Order::List(hosts.to_vec());
        self.multiplexer.order(|state| state.orders.push(order));
    }

    fn dial(&mut self, endpoint: Endpoint) -> LinkId {
        let line = self.multiplexer.order(|state| {
            let mut lines = state.lines.iter_mut();
            if let Some((id, line)) = lines.find(|(_, line)| line.endpoint == endpoint) {
                line.users += 1;
                return *id;
            }
            state.last_line += 1;
            let id = LinkId(state.last_line);
            state.orders.push(Order::Dial(id, endpoint.clone()));
            let line = Line {
                endpoint,
                users: 1,
                seen: Seen::default(),
                hosts: None,
                failure: "the connection was lost".to_owned(),
                is_outdated: false,
            };
            state.lines.insert(id, line);
            id
        });
        self.last_link += 1;
        self.changes = None;
        let id = LinkId(self.last_link);
        self.links.insert(id, (line, Seen::default()));
        id
    }

    fn dial_keeper(&mut self, _: Endpoint) -> LinkId {
        unreachable!("a client leaves the shared connections before it uses a blob")
    }

    fn dial_pinned(&mut self, _: Pinned) -> LinkId {
        unreachable!("Byzantine clusters do not use shared connections")
    }

    fn hang_up(&mut self, id: LinkId) {
        if let Some((line, _)) = self.links.remove(&id) {
            self.multiplexer.order(|state| state.release_line(line));
        }
    }

    fn send(&mut self, id: LinkId, message: &ToKernel) {
        let link = self.links.get(&id);
        let Some((line, connection)) = link.and_then(|(id, seen)| Some((*id, seen.connection()?)))
        else {
            return;
        };
        let key = message.request().map(route_key);
        self.routes.extend(key);
        let order = Order::Send(line, connection, message.clone());
        self.multiplexer.order(|state| {
            state.routes.extend(key.map(|key| (key, self.number)));
            state.orders.push(order);
        });
    }

    fn forget_requests(&mut self) {
        let mut state = self.multiplexer.state().lock();
        state.remove_routes(self.number, &mut self.routes);
        state.inbox(self.number).waker = None;
    }

    fn take(&mut self) -> VecDeque<(LinkId, LinkEvent)> {
        let mut state = self.multiplexer.state().lock();
        let mut events = std::mem::take(&mut state.inbox(self.number).events);
        events.retain_mut(|(id, _)| {
            let link = self.links.iter().find(|(_, (line, _))| line == id);
            link.map(|(link, _)| *id = *link).is_some()
        });
        if self.changes.replace(state.changes) != Some(state.changes) {
            for (id, (line, seen)) in &mut self.links {
                if let Some(line) = state.lines.get(line) {
                    let is_same = seen.connection() == Some(line.seen.ups);
                    line.events_since(*seen, &state.latest_hosts, |event| match event {
                        // The list says which host has sent the responses on this connection.
                        LinkEvent::Message(_) if is_same => events.push_front((*id, event)),
                        _ => events.push_back((*id, event)),
                    });
                    *seen = line.seen;
                }
            }
        }
        events
    }

    fn wait(&mut self, deadline: Option<Time>) {
        let left = deadline.map(|it| it.since(self.clock.now()));
        // A simulated pump runs only while this thread waits.
        let left = left.map(|it| it.max(Duration::from_micros(world::is_simulated().into())));
        if left == Some(Duration::ZERO) {
            return;
        }
        let parker = world::parker();
        let waker = world::waker(Arc::clone(&parker));
        if (self.poll_wait(&mut Context::from_waker(&waker))).is_pending() {
            match left {
                Some(left) => parker.park_for(left),
                None => parker.park(),
            }
        }
    }

    fn poll_wait(&mut self, task: &mut Context<'_>) -> Poll<()> {
        let mut state = self.multiplexer.state().lock();
        let has_changed = self.changes != Some(state.changes);
        let inbox = state.inbox(self.number);
        if has_changed || !inbox.events.is_empty() {
            return Poll::Ready(());
        }
        inbox.waker = Some(task.waker().clone());
        Poll::Pending
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        let inbox = self.multiplexer.order(|state| {
            for (line, _) in self.links.values() {
                state.release_line(*line);
            }
            state.remove_routes(self.number, &mut self.routes);
            state.free_ports.push(self.number);
            std::mem::take(state.inbox(self.number))
        });
        drop(inbox);
    }
}
