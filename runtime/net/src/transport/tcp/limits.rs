//! Limits shared by all connections of a listener, so that one peer cannot starve the others of
//! connection slots, memory or log lines.

use cmsl_base::mutex::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Resource, getrlimit};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::transport::{Closed, Handler, QUEUE_BYTES_MAX};
use cmsl_base::wire::FrameDecoder;

/// Maximum number of connections per listener.
const CONNECTIONS_MAX: usize = 10_000;
/// Maximum number of concurrent handshakes.
const HANDSHAKES_MAX: usize = 1024;
/// Maximum number of concurrent handshakes from one IPv4 address or one IPv6 /64 network.
const HANDSHAKES_OF_ONE_MAX: usize = 64;
/// Memory budget for partly received messages.
const UNFINISHED_KIB_MAX: usize = 128 << 10;
/// Messages up to this size do not count against `UNFINISHED_KIB_MAX`.
const SHORT_BYTES: usize = 64 << 10;
/// Time limit for receiving the rest of a large message.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(60);
/// Memory budget for the send queues of all connections together.
const QUEUED_BYTES_MAX: usize = 256 << 20;
/// Capacity of each send queue while `QUEUED_BYTES_MAX` is exceeded.
const QUEUED_BYTES_OF_ONE: usize = 1 << 20;
/// Maximum number of log lines per minute about failed connections.
const LINES_MAX: u32 = 100;
const MINUTE: Duration = Duration::from_secs(60);

/// The limits of one listener.
pub(super) struct Limits {
    connections: Arc<Semaphore>,
    handshakes: Mutex<HashMap<IpAddr, usize>>,
    unfinished: Arc<Semaphore>,
    queued: AtomicUsize,
    lines: Mutex<Lines>,
}

/// Counts of the lines logged and suppressed in the current minute.
struct Lines {
    since: Instant,
    told: u32,
    untold: u32,
}

/// A slot for one handshake, released on drop.
pub(super) struct Handshake(Arc<Limits>, IpAddr);

impl Drop for Handshake {
    fn drop(&mut self) {
        let mut handshakes = self.0.handshakes.lock();
        if let Some(count) = handshakes.get_mut(&self.1) {
            *count -= 1;
            if *count == 0 {
                handshakes.remove(&self.1);
            }
        }
    }
}

impl Limits {
    pub(super) fn new() -> Arc<Self> {
        // Use at most half of the process's file descriptors, and leave the rest for the replicas'
        // log files.
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let files = usize::try_from(files / 2).unwrap_or(CONNECTIONS_MAX);
        Arc::new(Self {
            connections: Arc::new(Semaphore::new(CONNECTIONS_MAX.min(files))),
            handshakes: Mutex::default(),
            unfinished: Arc::new(Semaphore::new(UNFINISHED_KIB_MAX)),
            queued: AtomicUsize::new(0),
            lines: Mutex::new(Lines {
                since: Instant::now(),
                told: 0,
                untold: 0,
            }),
        })
    }

    /// Reserves a slot for a connection.
    pub(super) fn connection(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.connections).try_acquire_owned().ok()
    }

    /// Reserves a slot for a handshake from this address.
    pub(super) fn handshake(self: &Arc<Self>, from: IpAddr) -> Option<Handshake> {
        let from = network(from);
        let mut handshakes = self.handshakes.lock();
        let all: usize = handshakes.values().sum();
        let own = handshakes.get(&from).copied().unwrap_or_default();
        if all >= HANDSHAKES_MAX || own >= HANDSHAKES_OF_ONE_MAX {
            return None;
        }
        handshakes.insert(from, own + 1);
        Some(Handshake(Arc::clone(self), from))
    }

    /// Logs a line unless the limit for this minute is reached. The first call after that minute
    /// reports the number of suppressed lines.
    pub(super) fn note(&self, handler: &dyn Handler, line: &str) {
        let mut lines = self.lines.lock();
        let untold = if lines.since.elapsed() > MINUTE {
            lines.since = Instant::now();
            lines.told = 0;
            std::mem::take(&mut lines.untold)
        } else {
            0
        };
        let is_told = lines.told < LINES_MAX;
        if is_told {
            lines.told += 1;
        } else {
            lines.untold += 1;
        }
        drop(lines);
        if untold > 0 {
            handler.note(&format!("closed {untold} more connections in that minute"));
        }
        if is_told {
            handler.note(line);
        }
    }

    /// Whether a connection that has `waiting` bytes queued may queue `more`.
    pub(super) fn may_queue(&self, waiting: usize, more: usize) -> bool {
        let all = self.queued.load(Ordering::Relaxed) + more;
        let own = waiting + more;
        own <= QUEUE_BYTES_MAX && (all <= QUEUED_BYTES_MAX || own <= QUEUED_BYTES_OF_ONE)
    }

    /// Charges queued bytes to the shared budget.
    pub(super) fn queue(&self, bytes: usize) {
        self.queued.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Returns bytes to the shared budget.
    pub(super) fn unqueue(&self, bytes: usize) {
        self.queued.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// Maps an IPv6 address to its /64 network, because one peer can use any address in that network.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            [a, b, c, d, 0, 0, 0, 0].into()
        }
    }
}

/// The memory reservation for a large message that is being received.
#[derive(Default)]
pub(super) struct Reservation(Option<Taken>);

struct Taken {
    _room: OwnedSemaphorePermit,
    deadline: Instant,
    /// Number of frames that preceded this message on its connection. It identifies the message
    /// that the reservation is for.
    message: u64,
}

impl Reservation {
    /// If the message being received is large, waits until memory is reserved for it, and returns
    /// the deadline for receiving the rest.
    pub(super) async fn make(
        &mut self,
        limits: &Limits,
        decoder: &FrameDecoder,
    ) -> Option<Instant> {
        let (expected, message) = (decoder.expected(), decoder.taken());
        self.0.take_if(|taken| taken.message != message);
        if expected <= SHORT_BYTES {
            return None;
        }
        if self.0.is_none() {
            let kib = u32::try_from(expected >> 10).unwrap_or(u32::MAX);
            let room = Arc::clone(&limits.unfinished).acquire_many_owned(kib).await;
            self.0 = Some(Taken {
                _room: room.ok()?,
                deadline: Instant::now() + MESSAGE_TIMEOUT,
                message,
            });
        }
        self.0.as_ref().map(|taken| taken.deadline)
    }
}

/// Returns the error for a message that missed its deadline.
pub(super) fn too_slow() -> Closed {
    let seconds = MESSAGE_TIMEOUT.as_secs();
    Closed::Garbage(format!("a message was still incomplete after {seconds} s"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::{Connection, Handler};
    use cmsl_base::wire::Frame;

    #[test]
    fn one_address_cannot_take_all_handshake_slots() {
        let limits = Limits::new();
        let at = |last: u8| IpAddr::from([10, 0, 0, last]);
        let take = |last| limits.handshake(at(last));
        let first: Vec<_> = std::iter::from_fn(|| take(1)).collect();
        assert_eq!(first.len(), HANDSHAKES_OF_ONE_MAX);
        let others: Vec<_> = (2..=255).filter_map(take).collect();
        assert_eq!(others.len(), 254, "other addresses got no slot");
        let here = "2001:db8::1".parse().unwrap();
        let near = "2001:db8::2".parse().unwrap();
        let all: Vec<_> = std::iter::from_fn(|| limits.handshake(here)).collect();
        assert_eq!(all.len(), HANDSHAKES_OF_ONE_MAX);
        assert!(
            limits.handshake(near).is_none(),
            "addresses in one network share a limit"
        );
        drop(first);
        assert!(take(1).is_some(), "no slot was released");
    }

    #[test]
    fn queue_capacity_shrinks_when_the_shared_budget_is_exceeded() {
        let limits = Limits::new();
        assert!(limits.may_queue(QUEUE_BYTES_MAX - 1, 1));
        assert!(!limits.may_queue(QUEUE_BYTES_MAX, 1));
        limits.queue(QUEUED_BYTES_MAX);
        assert!(!limits.may_queue(QUEUED_BYTES_OF_ONE, 1));
        assert!(limits.may_queue(QUEUED_BYTES_OF_ONE - 1, 1));
        limits.unqueue(QUEUED_BYTES_MAX);
        assert!(limits.may_queue(QUEUED_BYTES_OF_ONE, 1));
    }

    struct Log(Mutex<Vec<String>>);

    impl Handler for Log {
        fn connected(&self, _: &Connection) {}
        fn received(&self, _: &Connection, _: &mut Vec<Frame>) {}
        fn closed(&self, _: &Connection, _: &Closed) {}
        fn note(&self, line: &str) {
            self.0.lock().push(line.to_owned());
        }
    }

    #[test]
    fn log_lines_over_the_limit_are_counted() {
        let (limits, log) = (Limits::new(), Log(Mutex::default()));
        (0..LINES_MAX + 7).for_each(|_| limits.note(&log, "closed"));
        assert_eq!(log.0.lock().len(), LINES_MAX as usize);
        if let Some(before) = Instant::now().checked_sub(MINUTE * 2) {
            limits.lines.lock().since = before;
            limits.note(&log, "closed");
            let log = log.0.lock();
            let last = log.iter().rev().take(2).collect::<Vec<_>>();
            assert_eq!(last, ["closed", "closed 7 more connections in that minute"]);
        }
    }

    #[test]
    fn each_large_message_gets_its_own_reservation_and_deadline() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let (limits, mut room) = (Limits::new(), Reservation::default());
        let mut decoder = FrameDecoder::new(16 << 20);
        let free = || limits.unfinished.available_permits();
        let mut make = |bytes: usize, room: &mut Reservation| {
            let frame = cmsl_base::wire::frame(20, &vec![7; bytes]).unwrap();
            let (begin, end) = frame.split_at(100);
            decoder.feed(begin);
            let deadline = runtime.block_on(room.make(&limits, &decoder));
            decoder.feed(end);
            assert!(decoder.next().unwrap().is_some());
            deadline
        };
        let first = make(1 << 20, &mut room).unwrap();
        assert_eq!(free(), UNFINISHED_KIB_MAX - 1024);
        std::thread::sleep(Duration::from_millis(2));
        assert!(make(3 << 20, &mut room).unwrap() > first);
        assert_eq!(free(), UNFINISHED_KIB_MAX - 3072);
        assert_eq!(make(1 << 10, &mut room), None);
        assert_eq!(free(), UNFINISHED_KIB_MAX);
    }
}
