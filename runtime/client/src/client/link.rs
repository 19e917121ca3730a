//! A client's connections, driven by the thread that waits for them.
//!
//! A send is one write on the calling thread, and a wait is one `poll`, so a call involves no other
//! thread and no event loop. Only dialing, which can be slow, runs on separate threads. An async
//! task waits in the event loop of its own runtime instead.

mod dial;
mod line;
mod watch;

use crate::message::{FROM_CLIENT, ToKernel};
use crate::world::{LinkEvent, LinkId, Links, Pinned};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostInfo, VERSION_MAX};
use cmsl_base::sorted::SortedMap;
use cmsl_base::thread;
use cmsl_base::wall::WallClock;
use cmsl_base::wire::{Wire, append_frame, frame_with};
use cmsl_net::transport::{Access, Endpoint, Identity, Listed, Role};
use dial::{Dialed, Target};
use line::Connection;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::VecDeque;
use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::io::Interest;
use watch::Watch;

/// Capacity of the queue of dial results. Failed attempts are dropped while it is full.
const UNREAD_MAX: usize = 64;
/// Size at which the held frames of a link are sent without waiting for `release`.
const HELD_BYTES_MAX: usize = 64 << 10;

struct Link {
    target: Target,
    /// `None` while the link is being dialed.
    line: Option<Connection>,
    /// Set to stop the dialer thread.
    unwanted: Arc<AtomicBool>,
}

/// The implementation of [`Links`] on real sockets.
pub(super) struct Sockets {
    links: SortedMap<LinkId, Link>,
    events: VecDeque<(LinkId, LinkEvent)>,
    dialed: Receiver<(LinkId, Dialed)>,
    dialers: SyncSender<(LinkId, Dialed)>,
    /// Declared before `bell` so that it is dropped first.
    watch: Watch,
    /// The socket pair through which dialer threads wake the client: read end, then write end.
    bell: (UnixStream, Arc<UnixStream>),
    /// The name that this client sends in the handshake.
    name: String,
    access: Arc<Access>,
    next: u32,
    /// The frames for each link, between `hold` and `release`.
    held: Option<SortedMap<LinkId, Vec<u8>>>,
    clock: WallClock,
}

impl Drop for Sockets {
    fn drop(&mut self) {
        for link in self.links.values() {
            link.unwanted.store(true, Ordering::Release);
        }
    }
}

impl Links for Sockets {
    fn update_hosts(&mut self, hosts: &[HostInfo]) {
        self.access.list(Listed::of(hosts));
    }

    fn dial(&mut self, endpoint: Endpoint) -> LinkId {
        self.open(Target::Any(endpoint))
    }

    fn dial_keeper(&mut self, endpoint: Endpoint) -> LinkId {
        self.open(Target::Keeper(endpoint))
    }

    fn dial_pinned(&mut self, target: Pinned) -> LinkId {
        self.open(Target::Pinned(target))
    }

    fn hang_up(&mut self, id: LinkId) {
        if let Some(link) = self.links.remove(&id) {
            link.unwanted.store(true, Ordering::Release);
        }
        self.events.retain(|(of, _)| *of != id);
    }

    fn send(&mut self, id: LinkId, message: &ToKernel) {
        let Some(held) = &mut self.held else {
            let frame = frame_with(FROM_CLIENT, |to| message.write(to));
            return frame.iter().for_each(|frame| self.send_frames(id, frame));
        };
        let frames = held.entry(id).or_default();
        // An oversized message is lost.
        let _ = append_frame(frames, FROM_CLIENT, |to| message.write(to));
        if frames.len() >= HELD_BYTES_MAX {
            let frames = std::mem::take(frames);
            self.send_frames(id, &frames);
        }
    }

    fn version(&self, id: LinkId) -> u16 {
        let line = self.links.get(&id).and_then(|link| link.line.as_ref());
        line.map_or(VERSION_MAX, |line| line.version)
    }

    fn hold(&mut self) {
        self.held.get_or_insert_default();
    }

    fn release(&mut self) {
        for (id, frames) in self.held.take().into_iter().flatten() {
            self.send_frames(id, &frames);
        }
    }

    fn take(&mut self) -> VecDeque<(LinkId, LinkEvent)> {
        std::mem::take(&mut self.events)
    }

    fn wait(&mut self, deadline: Option<Time>) {
        let deadline = deadline.map(|time| self.clock.instant(time));
        loop {
            let left = deadline.map(|at| at.saturating_duration_since(Instant::now()));
            self.poll(left);
            if !self.events.is_empty() || deadline.is_some_and(|at| at <= Instant::now()) {
                return;
            }
        }
    }

    fn poll_wait(&mut self, task: &mut Context<'_>) -> Poll<()> {
        while self.events.is_empty() {
            let mut has_changed = self
                .watch
                .poll(&self.bell.0, Interest::READABLE, task)
                .is_ready();
            for line in self
                .links
                .values_mut()
                .filter_map(|link| link.line.as_mut())
            {
                has_changed |= line.poll_changed(task).is_ready();
            }
            if !has_changed {
                return Poll::Pending;
            }
            // Tokio's readiness is edge-triggered, so drain the sockets.
            while self.poll(Some(Duration::ZERO)) {}
        }
        Poll::Ready(())
    }
}

impl Sockets {
    pub(super) fn new(name: String, access: Arc<Access>, clock: WallClock) -> io::Result<Self> {
        let (dialers, dialed) = sync_channel(UNREAD_MAX);
        let (waiting, ringing) = UnixStream::pair()?;
        waiting.set_nonblocking(true)?;
        ringing.set_nonblocking(true)?;
        Ok(Self {
            links: SortedMap::new(),
            events: VecDeque::new(),
            dialed,
            dialers,
            watch: Watch::default(),
            bell: (waiting, Arc::new(ringing)),
            name,
            access,
            next: 0,
            held: None,
            clock,
        })
    }

    fn open(&mut self, target: Target) -> LinkId {
        let id = LinkId(self.next);
        self.next += 1;
        let link = Link {
            target,
            line: None,
            unwanted: Arc::default(),
        };
        self.start_dialer(id, &link);
        self.links.insert(id, link);
        id
    }

    fn start_dialer(&mut self, id: LinkId, link: &Link) {
        let role = match link.target {
            Target::Any(_) | Target::Pinned(_) => Role::Client,
            Target::Keeper(_) => Role::Data,
        };
        let identity = Identity::outside(role, &self.name);
        let (dialers, bell) = (self.dialers.clone(), Arc::clone(&self.bell.1));
        let tell = move |dialed: Dialed| {
            // Ignore errors: the client may be gone, and if the `bell` socket is full, a wake-up is
            // already pending.
            match dialed {
                Ok(_) => drop(dialers.send((id, dialed))),
                Err(_) => drop(dialers.try_send((id, dialed))),
            }
            let _ = io::Write::write(&mut &*bell, &[1]);
        };
        let (target, unwanted) = (link.target.clone(), Arc::clone(&link.unwanted));
        let access = Arc::clone(&self.access);
        let started = thread::spawn("dial", move || {
            dial::run(&target, &identity, &access, &unwanted, tell)
        });
        if let Err(error) = started {
            let why = format!("cannot start a thread to connect: {error}");
            self.events.push_back((id, LinkEvent::Unreachable(why)));
        }
    }

    /// Drops a broken connection and redials it.
    fn lose(&mut self, id: LinkId) {
        let Some(mut link) = self.links.remove(&id) else {
            return;
        };
        if link.line.take().is_some() {
            self.events.push_back((id, LinkEvent::Down));
            self.start_dialer(id, &link);
        }
        self.links.insert(id, link);
    }

    /// Reads from a readable connection and queues its messages.
    fn receive(&mut self, id: LinkId) {
        let Some(line) = self.links.get_mut(&id).and_then(|link| link.line.as_mut()) else {
            return;
        };
        let events = &mut self.events;
        let received = line.receive(|message| events.push_back((id, LinkEvent::Message(message))));
        if received.is_err() {
            self.lose(id);
        }
    }

    /// Waits for any connection or dialer, and handles those that are ready. Returns false if none
    /// was.
    fn poll(&mut self, left: Option<Duration>) -> bool {
        let timeout = left
            .filter(|_| self.events.is_empty())
            .or((!self.events.is_empty()).then_some(Duration::ZERO))
            .and_then(|left| Timespec::try_from(left).ok());
        let mut ids = Vec::with_capacity(self.links.len());
        let mut waited = vec![PollFd::new(&self.bell.0, PollFlags::IN)];
        for (id, link) in &self.links {
            if let Some(line) = &link.line {
                ids.push(*id);
                let flags = if line.is_sending() {
                    PollFlags::IN | PollFlags::OUT
                } else {
                    PollFlags::IN
                };
                waited.push(PollFd::new(line, flags));
            }
        }
        // An interrupted or failed poll is treated like a timeout.
        let _ = poll(&mut waited, timeout.as_ref());
        let ready: Vec<PollFlags> = waited.iter().map(PollFd::revents).collect();
        for (id, ready) in ids.into_iter().zip(ready.iter().skip(1)) {
            if ready.contains(PollFlags::OUT) {
                self.send_frames(id, &[]);
            }
            if ready.intersects(PollFlags::IN | PollFlags::HUP | PollFlags::ERR) {
                self.receive(id);
            }
        }
        if ready.first().is_some_and(|bell| !bell.is_empty()) {
            self.answer_bell();
        }
        ready.iter().any(|ready| !ready.is_empty())
    }

    fn send_frames(&mut self, id: LinkId, frames: &[u8]) {
        let line = self.links.get_mut(&id).and_then(|link| link.line.as_mut());
        if line.is_some_and(|line| line.send(frames).is_err()) {
            self.lose(id);
        }
    }

    fn answer_bell(&mut self) {
        let mut rings = [0; 64];
        while matches!((&self.bell.0).read(&mut rings), Ok(1..)) {}
        while let Ok((id, dialed)) = self.dialed.try_recv() {
            let Some(link) = self.links.get_mut(&id) else {
                continue;
            };
            match dialed {
                Ok(line) => {
                    link.line = Some(line);
                    self.events.push_back((id, LinkEvent::Up));
                    // Messages may have arrived together with the handshake.
                    self.receive_read(id);
                }
                Err(why) => {
                    let why = LinkEvent::Unreachable(why.to_string());
                    self.events.push_back((id, why));
                }
            }
        }
    }

    /// Queues the messages that were read together with the handshake.
    fn receive_read(&mut self, id: LinkId) {
        let Some(line) = self.links.get_mut(&id).and_then(|link| link.line.as_mut()) else {
            return;
        };
        let events = &mut self.events;
        let messages = line.messages(|message| events.push_back((id, LinkEvent::Message(message))));
        if messages.is_err() {
            self.lose(id);
        }
    }
}
