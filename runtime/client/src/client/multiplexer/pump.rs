//! The task that writes the messages of all ports, and distributes what arrives.

use super::{Order, SHARING_VERSION, State, route_key};
use crate::message::ToClient;
use crate::world::{self, LinkEvent, LinkId, Links};
use cmsl_base::identity::HostInfo;
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// The owner of the shared connections. Dropping it breaks them for good.
pub struct Pump {
    state: Arc<Mutex<State>>,
    links: Box<dyn Links>,
    /// For each line: its link, and the number of its latest connection.
    lines: SortedMap<LinkId, (LinkId, u64)>,
    listed: Vec<HostInfo>,
    /// Empty buffers whose memory is reused.
    orders: Vec<Order>,
    woken: Vec<Waker>,
}

impl Pump {
    pub(super) fn new(state: Arc<Mutex<State>>, links: Box<dyn Links>) -> Self {
        Self {
            state,
            links,
            lines: SortedMap::new(),
            listed: Vec::new(),
            orders: Vec::new(),
            woken: Vec::new(),
        }
    }

    /// Runs until the multiplexer has no more users.
    pub async fn run(mut self) {
        while poll_fn(|task| self.poll_work(task)).await {
            self.receive();
            // The tasks that are ready may make further calls, which then share the write.
            tokio::task::yield_now().await;
            self.send();
        }
    }

    /// Runs the pump on a thread of its own.
    ///
    /// # Errors
    /// Fails if the process cannot have another thread or event loop.
    pub fn spawn(self) -> io::Result<()> {
        if !world::is_simulated() {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_io()
                .build()?;
            return world::spawn("pump", move || runtime.block_on(self.run()));
        }
        world::spawn("pump", move || {
            let (mut task, parker) = (pin!(self.run()), world::parker());
            let waker = world::waker(Arc::clone(&parker));
            while (task.as_mut().poll(&mut Context::from_waker(&waker))).is_pending() {
                parker.park();
            }
        })
    }

    /// Waits for orders or events. Returns false at the end.
    fn poll_work(&mut self, task: &mut Context<'_>) -> Poll<bool> {
        let has_events = self.links.poll_wait(task).is_ready();
        let mut state = self.state.lock();
        if state.is_closed || has_events || !state.orders.is_empty() {
            return Poll::Ready(!state.is_closed);
        }
        state.pump = Some(task.waker().clone());
        Poll::Pending
    }

    pub(super) fn send(&mut self) {
        std::mem::swap(&mut self.orders, &mut self.state.lock().orders);
        self.links.hold();
        for order in self.orders.drain(..) {
            match order {
                Order::Dial(line, endpoint) => {
                    self.lines.insert(line, (self.links.dial(endpoint), 0));
                }
                Order::HangUp(line) => {
                    if let Some((link, _)) = self.lines.remove(&line) {
                        self.links.hang_up(link);
                    }
                }
                Order::List(hosts) if hosts == self.listed => {}
                Order::List(hosts) => {
                    self.links.update_hosts(&hosts);
                    self.listed = hosts;
                }
                Order::Send(line, connection, message) => {
                    let current = self.lines.get(&line).filter(|it| it.1 == connection);
                    if let Some((link, _)) = current {
                        self.links.send(*link, &message);
                    }
                }
            }
        }
        self.links.release();
    }

    pub(super) fn receive(&mut self) {
        let events = self.links.take();
        let mut guard = self.state.lock();
        let state = &mut *guard;
        // The pump is awake, so orders need not wake it.
        state.pump = None;
        let changes = state.changes;
        for (link, event) in events {
            let mut lines = self.lines.iter_mut();
            let Some((&id, (_, connection))) = lines.find(|(_, it)| it.0 == link) else {
                continue;
            };
            let Some(line) = state.lines.get_mut(&id) else {
                continue;
            };
            match event {
                LinkEvent::Message(ref list @ ToClient::Hosts { ref hosts, .. }) => {
                    state.latest_hosts.clone_from(hosts);
                    line.hosts = Some(list.clone());
                    line.seen.lists += 1;
                }
                LinkEvent::Message(message) => {
                    let port = message.request().map(route_key);
                    let port = port.and_then(|key| state.routes.get(&key));
                    if let Some(inbox) = port.and_then(|port| state.inboxes.get_mut(*port)) {
                        inbox.events.push_back((id, LinkEvent::Message(message)));
                        self.woken.extend(inbox.waker.take());
                    }
                    continue;
                }
                LinkEvent::Up => {
                    line.seen.ups += 1;
                    *connection = line.seen.ups;
                    // Another host may have taken over the address.
                    line.hosts = None;
                    line.is_outdated = self.links.version(link) < SHARING_VERSION;
                }
                LinkEvent::Down => {
                    line.seen.downs = line.seen.ups;
                    line.is_outdated = false;
                }
                LinkEvent::Unreachable(why) => {
                    line.seen.failures += 1;
                    line.failure = why;
                }
            }
            state.changes += 1;
        }
        if state.changes != changes {
            self.woken.extend(state.take_wakers());
        }
        drop(guard);
        self.woken.drain(..).for_each(Waker::wake);
    }
}

impl State {
    fn take_wakers(&mut self) -> impl Iterator<Item = Waker> {
        self.inboxes.iter_mut().filter_map(|it| it.waker.take())
    }
}

impl Drop for Pump {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        state.changes += 1;
        for line in state.lines.values_mut() {
            line.seen.downs = line.seen.ups;
        }
        self.woken.extend(state.take_wakers());
        drop(state);
        self.woken.drain(..).for_each(Waker::wake);
    }
}
