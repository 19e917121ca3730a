//! Clients that append and count until they are stopped, and record their history.

use std::collections::VecDeque;
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Barrier};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use cmsl_harness::until;
use cmsl_runtime::client::{Client, Ticket};
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::wire::Wire;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::harness::{APPEND, COUNT};
use super::history::{Asked, History, Operation};

/// The interval at which a waiting client checks whether it should stop.
const LOOK: Duration = Duration::from_millis(50);

/// A session that records its requests and replies.
pub struct Recorder {
    client: Client,
    server: ServerId,
    /// The numbers to append, which are unique to this session.
    numbers: std::ops::RangeFrom<u64>,
    flying: VecDeque<(Ticket, Asked, Instant)>,
    /// The operations that have finished so far.
    pub history: History,
}

impl Recorder {
    /// Connects to the cluster at these addresses.
    #[must_use]
    pub fn new(addresses: &[SocketAddr], server: ServerId) -> Self {
        static SESSIONS: AtomicU64 = AtomicU64::new(1);
        let session = SESSIONS.fetch_add(1, Ordering::Relaxed);
        Self {
            client: Client::connect(addresses).unwrap(),
            server,
            numbers: session << 32..,
            flying: VecDeque::new(),
            history: History::default(),
        }
    }

    /// Sends a count if `counts` is set, and otherwise an append.
    pub fn ask(&mut self, counts: bool) {
        let begun = Instant::now();
        let (asked, ticket) = if counts {
            (Asked::Count, self.client.invoke(self.server, COUNT, &[]))
        } else {
            let number = self.numbers.next().unwrap();
            let arguments = number.to_le_bytes();
            let ticket = self.client.invoke(self.server, APPEND, &arguments);
            (Asked::Append(number), ticket)
        };
        self.flying.push_back((ticket.unwrap(), asked, begun));
    }

    /// Waits up to `timeout` for the oldest request to finish, and records it. Returns `false` on a
    /// timeout.
    pub fn hear(&mut self, timeout: Option<Duration>) -> bool {
        let Some((ticket, asked, begun)) = self.flying.front().copied() else {
            return true;
        };
        if self.client.wait_any(&[ticket], timeout).unwrap().is_none() {
            return false;
        }
        self.flying.pop_front();
        // An error means that the call timed out, so it may or may not have been executed.
        let reply = self.client.reply(ticket).ok();
        self.client.forget(ticket);
        if let Some(reply) = reply.as_ref().filter(|it| it.raised) {
            // An append that is refused stays out of the history, so its number must not appear.
            let message = String::from_utf8_lossy(&reply.body);
            assert!(
                message.contains("has 0 bytes of free disk space"),
                "{message}"
            );
            return true;
        }
        let told = reply.map(|reply| (Instant::now(), u64::from_bytes(&reply.body).unwrap()));
        self.history.0.push(Operation { asked, begun, told });
        true
    }

    /// Whether any request is in flight.
    #[must_use]
    pub fn waits(&self) -> bool {
        !self.flying.is_empty()
    }

    /// Appends a number and counts; both must be answered.
    pub fn append_and_count(&mut self) {
        for counts in [false, true] {
            let before = self.history.0.len();
            until("a request that is not refused", || {
                self.ask(counts);
                self.hear(None);
                (self.history.0.len() > before).then_some(())
            });
            assert!(
                self.history.0.last().unwrap().told.is_some(),
                "no answer to {:?}",
                self.history.0.last()
            );
        }
    }

    /// Returns the history. Requests that are still in flight have an unknown outcome.
    #[must_use]
    pub fn end(mut self) -> History {
        let unknown = self.flying.drain(..);
        self.history
            .0
            .extend(unknown.map(|(_, asked, begun)| Operation {
                asked,
                begun,
                told: None,
            }));
        self.history
    }
}

/// The parameters of a load.
#[derive(Clone, Copy, Debug)]
pub struct LoadOptions {
    /// The number of clients.
    pub clients: usize,
    /// Requests in flight per client.
    pub depth: usize,
    /// One in this many requests is a count, and the others are appends.
    pub counts_in: u64,
    /// The delay after each reply.
    pub pause: Duration,
}

/// A light load.
pub const LIGHT: LoadOptions = LoadOptions {
    clients: 3,
    depth: 1,
    counts_in: 4,
    pause: Duration::from_millis(2),
};

/// A read-only load.
pub const READERS: LoadOptions = LoadOptions {
    counts_in: 1,
    ..LIGHT
};

/// Flags that stop the client threads.
#[derive(Default)]
struct StopFlags {
    /// Send no more requests.
    stop: AtomicBool,
    /// Do not wait for outstanding replies either.
    leave: AtomicBool,
}

/// A group of running clients.
pub struct Load {
    told: Arc<StopFlags>,
    answered: Arc<AtomicU64>,
    threads: Vec<JoinHandle<History>>,
}

impl Load {
    /// Starts clients, optionally in a network namespace. The load begins once every client has
    /// received its first replies.
    #[must_use]
    pub fn start(
        addresses: &[SocketAddr],
        server: ServerId,
        namespace: Option<&str>,
        manner: LoadOptions,
    ) -> Self {
        let (told, answered) = (Arc::<StopFlags>::default(), Arc::<AtomicU64>::default());
        let (ready, started) = channel();
        let all_ready = Arc::new(Barrier::new(manner.clients));
        let threads = (0..manner.clients)
            .map(|_| {
                let (told, answered) = (Arc::clone(&told), Arc::clone(&answered));
                let (ready, addresses) = (ready.clone(), addresses.to_vec());
                let all_ready = Arc::clone(&all_ready);
                let namespace = namespace.map(str::to_owned);
                std::thread::spawn(move || {
                    if let Some(namespace) = namespace {
                        enter(&namespace);
                    }
                    let mut recorder = Recorder::new(&addresses, server);
                    recorder.append_and_count();
                    let _ = ready.send(());
                    drop(ready);
                    all_ready.wait();
                    work(&mut recorder, manner, &told, &answered);
                    recorder.end()
                })
            })
            .collect();
        drop(ready);
        assert_eq!(
            started.iter().count(),
            manner.clients,
            "a client could not start"
        );
        Self {
            told,
            answered,
            threads,
        }
    }

    /// Returns the number of requests answered so far.
    #[must_use]
    pub fn answered(&self) -> u64 {
        self.answered.load(Ordering::Relaxed)
    }

    /// Stops the clients after their outstanding requests have finished.
    #[must_use]
    pub fn stop(self) -> History {
        self.end()
    }

    /// Stops the clients immediately. The servers may still execute their outstanding requests.
    #[must_use]
    pub fn leave(self) -> History {
        self.told.leave.store(true, Ordering::Relaxed);
        self.end()
    }

    fn end(mut self) -> History {
        self.told.stop.store(true, Ordering::Relaxed);
        let threads = std::mem::take(&mut self.threads).into_iter();
        let histories = threads.map(|thread| thread.join().unwrap());
        History(histories.flat_map(|history| history.0).collect())
    }
}

impl Drop for Load {
    /// Does not join the threads, so that a failed campaign cannot hang here.
    fn drop(&mut self) {
        self.told.stop.store(true, Ordering::Relaxed);
    }
}

/// Moves the current thread into a network namespace, which applies to the sockets that it opens
/// afterwards.
pub fn enter(namespace: &str) {
    let file = File::open(Path::new("/run/netns").join(namespace)).unwrap();
    move_into_link_name_space(
        std::os::fd::AsFd::as_fd(&file),
        Some(LinkNameSpaceType::Network),
    )
    .unwrap();
}

fn work(recorder: &mut Recorder, manner: LoadOptions, told: &StopFlags, answered: &AtomicU64) {
    let mut asked = 0_u64;
    while !told.leave.load(Ordering::Relaxed) {
        let stops = told.stop.load(Ordering::Relaxed);
        while recorder.flying.len() < manner.depth && !stops {
            asked += 1;
            recorder.ask(asked.is_multiple_of(manner.counts_in));
        }
        if recorder.flying.is_empty() {
            return;
        }
        if recorder.hear(Some(LOOK)) {
            let last = recorder.history.0.last();
            let is_answered = last.is_some_and(|one| one.told.is_some());
            answered.fetch_add(u64::from(is_answered), Ordering::Relaxed);
            std::thread::sleep(manner.pause);
        }
    }
}
