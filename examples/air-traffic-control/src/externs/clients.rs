//! Accepts the web server's connections, so that slow clients cannot keep others out.
//!
//! Each connection has a thread and a deadline. A new connection is never refused: if too many are
//! open, the oldest one from the address with the most connections is closed instead.

use cmsl_runtime::Outside;
use cmsl_runtime::outside::{Connection, Listener};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Number of connections above which one is evicted.
const CONNECTIONS_MAX: usize = 256;
/// Limit that includes the evicted connections whose threads have not noticed yet. It is well below
/// the usual limit of 1,024 open files.
const THREADS_MAX: usize = 2 * CONNECTIONS_MAX;

/// Time for a whole request and its response.
const LIFETIME: Duration = Duration::from_secs(30);
/// Interval at which a blocked thread checks for its eviction and its deadline.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Pause when no connection can be accepted.
const PAUSE: Duration = Duration::from_millis(20);

/// A connection whose reads and writes fail after its deadline or its eviction.
pub struct Client {
    stream: Connection,
    outside: Outside,
    deadline: Duration,
    is_evicted: Arc<AtomicBool>,
}

/// The accepting thread's record of a client.
struct Slot {
    /// The client's address without the port.
    peer: String,
    /// Dangles once the client is dropped.
    is_evicted: Weak<AtomicBool>,
}

/// Calls `answer` for each connection, on a thread of its own. Never returns.
pub fn accept(
    outside: &Outside,
    listener: &Listener,
    answer: impl Fn(&Outside, Client) + Clone + Send + 'static,
) {
    // Oldest first.
    let mut slots: Vec<Slot> = Vec::new();
    loop {
        slots.retain(|slot| slot.is_evicted.strong_count() > 0);
        evict_excess(&slots);
        let stream = (slots.len() < THREADS_MAX).then(|| listener.accept());
        let Some(Ok(stream)) = stream else {
            outside.sleep(PAUSE);
            continue;
        };
        let (Ok(peer), Ok(())) = (stream.peer(), stream.set_timeout(Some(CHECK_INTERVAL))) else {
            continue;
        };
        let client = Client {
            stream,
            outside: outside.clone(),
            deadline: outside.monotonic() + LIFETIME,
            is_evicted: Arc::default(),
        };
        slots.push(Slot {
            peer: peer.rsplit_once(':').unwrap_or_default().0.to_owned(),
            is_evicted: Arc::downgrade(&client.is_evicted),
        });
        let answer = answer.clone();
        // Without a thread, the connection is closed, and the page polls again.
        let _ = outside.spawn("request", move |outside| answer(outside, client));
    }
}

/// Evicts one client if there are too many.
fn evict_excess(slots: &[Slot]) {
    let open: Vec<(&str, Arc<AtomicBool>)> = slots
        .iter()
        .filter_map(|slot| Some((slot.peer.as_str(), slot.is_evicted.upgrade()?)))
        .filter(|(_, is_evicted)| !is_evicted.load(Ordering::Relaxed))
        .collect();
    if open.len() <= CONNECTIONS_MAX {
        return;
    }
    let mut counts = BTreeMap::<&str, usize>::new();
    for (peer, _) in &open {
        *counts.entry(peer).or_default() += 1;
    }
    let most = counts.values().max();
    if let Some((_, is_evicted)) = open.iter().find(|(peer, _)| counts.get(peer) == most) {
        is_evicted.store(true, Ordering::Relaxed);
    }
}

impl Client {
    /// Repeats a read or a write for as long as it times out and the client may stay.
    fn retry<T>(&mut self, mut act: impl FnMut(&mut Connection) -> io::Result<T>) -> io::Result<T> {
        while !self.is_evicted.load(Ordering::Relaxed) && self.outside.monotonic() < self.deadline {
            match act(&mut self.stream) {
                Err(why) if why.kind() == io::ErrorKind::TimedOut => {}
                result => return result,
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }
}

impl Read for Client {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.retry(|stream| stream.read(bytes))
    }
}

impl Write for Client {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.retry(|stream| stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}
