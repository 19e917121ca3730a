//! Outgoing connections to the other hosts. Tracks changes to the set of hosts and to the addresses
//! that their DNS names resolve to.

use super::Driver;
use super::connections::Connections;
use crate::host::{Event, Peer};
use cmsl_base::identity::{HostId, JoinState, Known};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use cmsl_base::thread;
use cmsl_net::transport::tcp::Tcp;
use cmsl_net::transport::{Dialing, Endpoint, Introduction, resolve_all};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::thread::Thread;
use std::time::Duration;

/// Interval between DNS lookups.
const LOOK_UP_PAUSE: Duration = Duration::from_secs(5);
/// Time for which a round of lookups waits. Later answers are used in the next round.
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// Maintains a host's outgoing connections.
pub(super) struct Dialer {
    tcp: Tcp,
    identity: Introduction,
    me: HostId,
    state: Mutex<State>,
    /// Held while the current set of hosts is read and applied, so that an older set cannot
    /// overwrite a newer one.
    following: Mutex<()>,
}

#[derive(Default)]
struct State {
    /// The hosts being dialled, each with its address.
    dialing: SortedMap<HostId, (String, Dialing)>,
    /// The hosts whose addresses are DNS names.
    named: SortedMap<HostId, String>,
    resolver: Option<Thread>,
}

impl Dialer {
    pub(super) fn new(tcp: Tcp, identity: Introduction, me: HostId) -> Self {
        Self {
            tcp,
            identity,
            me,
            state: Mutex::default(),
            following: Mutex::default(),
        }
    }

    /// See [`Introduction::finalize`]. It applies to incoming connections too.
    pub(super) fn finalize(&self, version: u16) {
        self.identity.finalize(version);
    }

    /// Replaces the set of hosts to connect to.
    pub(super) fn follow(&self, driver: &Arc<Driver>, peers: &SortedMap<HostId, Peer>) {
        let mut state = self.state.lock();
        let stays = |host: &HostId, at: &str| peers.get(host).is_some_and(|peer| peer.at == at);
        state.dialing.retain(|host, (at, _)| stays(host, at));
        for (host, peer) in dialled(self.me, peers) {
            state.dialing.entry(*host).or_insert_with(|| {
                let handler = Arc::new(Connections(Arc::clone(driver)));
                let identity = self.identity.clone();
                let dialing = self.tcp.dial(&peer.at, Some(&peer.name), identity, handler);
                (peer.at.clone(), dialing)
            });
        }
        let is_named = |peer: &Peer| peer.at.parse::<SocketAddr>().is_err();
        let named = peers.iter().filter(|(_, peer)| is_named(peer));
        state.named = named.map(|(host, peer)| (*host, peer.at.clone())).collect();
        if let Some(resolver) = &state.resolver {
            resolver.unpark();
        } else if !state.named.is_empty() {
            let driver = Arc::downgrade(driver);
            // If the thread cannot start, hosts still connect to each other by name, but they
            // cannot give resolved addresses to their clients.
            let started = thread::spawn("names", move || look_up(&driver));
            state.resolver = started.ok().map(|it| it.thread().clone());
        }
    }

    /// Notes that a host has connected. If it has a DNS name, it may have a new address, and the one
    /// that the connection uses is known to work.
    pub(super) fn connected(&self, host: HostId, address: &str) {
        let state = self.state.lock();
        let Some((at, resolver)) = state.named.get(&host).zip(state.resolver.as_ref()) else {
            return;
        };
        if let Ok(address) = address.parse::<SocketAddr>() {
            Endpoint::parse(at).prefer(address.ip());
        }
        resolver.unpark();
    }
}

/// Returns the hosts that `me` dials. In each pair of hosts, the one with the lower id dials.
pub fn dialled(
    me: HostId,
    peers: &SortedMap<HostId, Peer>,
) -> impl Iterator<Item = (&HostId, &Peer)> {
    peers.iter().filter(move |(host, _)| **host > me)
}

/// Periodically resolves the DNS names of the hosts.
fn look_up(driver: &Weak<Driver>) {
    let mut missing = BTreeSet::new();
    while let Some(driver) = driver.upgrade() {
        let named = driver
            .dialer
            .get()
            .map(|dialer| dialer.state.lock().named.clone());
        let named = named.unwrap_or_default();
        let endpoints: Vec<Endpoint> = named.values().map(|at| Endpoint::parse(at)).collect();
        let found = resolve_all(&endpoints, LOOK_UP_TIMEOUT);
        for ((host, at), found) in named.into_iter().zip(found) {
            match found.first().copied() {
                Some(address) => {
                    missing.remove(&host);
                    driver.dispatch(move |core, now, effects| {
                        core.handle(Event::Resolved { host, address }, now, effects);
                    });
                }
                None if missing.insert(host) => {
                    driver.note(format_args!("cannot resolve the address {at}, will retry"));
                }
                None => {}
            }
        }
        drop(driver);
        std::thread::park_timeout(LOOK_UP_PAUSE);
    }
}

impl Driver {
    /// Updates the dialer and the data folder after the set of hosts has changed.
    pub(super) fn follow_peers(self: &Arc<Self>) {
        let driver = Arc::clone(self);
        // Use another thread: the update closes connections, and their callbacks take the lock
        // `Driver::core`, which the caller holds.
        self.in_background(move || {
            let Some(dialer) = driver.dialer.get() else {
                return;
            };
            let _following = dialer.following.lock();
            let (cluster, peers) = {
                let host = &driver.core.lock().host;
                (host.cluster(), host.peers().clone())
            };
            dialer.follow(&driver, &peers);
            if let Some(folder) = &driver.folder {
                let known = known(&peers);
                if let Err(error) = folder.knows(JoinState::Member(cluster), known) {
                    driver.fail(&error.to_string());
                }
            }
        });
    }
}

/// Converts the hosts to the form in which the data folder lists them.
pub fn known(peers: &SortedMap<HostId, Peer>) -> Vec<Known> {
    let known = |(id, peer): (&HostId, &Peer)| Known {
        number: id.0,
        name: peer.name.clone(),
        address: peer.at.clone(),
        key: peer.key,
        next_key: peer.next_key,
    };
    peers.iter().map(known).collect()
}
