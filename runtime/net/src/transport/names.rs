//! Resolves the DNS names of hosts.
//!
//! Every connection attempt looks its name up again, because a host may return at another address.
//! Lookups run on threads of their own, and the process remembers the last answer for each name. A
//! caller that knows an address therefore waits only briefly for a slow or failing name server.

use cmsl_base::identity::HostInfo;
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::{Sort, SortedMap};
use std::fmt;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Condvar, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Time after the start of a lookup for which callers wait although they know an address.
const GRACE: Duration = Duration::from_millis(100);
/// Number of remembered names above which the unused ones are forgotten.
const NAMES_MAX: usize = 4096;

static TABLE: Mutex<SortedMap<String, Entry>> = Mutex::new(SortedMap::new());
static ANSWERED: Condvar = Condvar::new();

#[derive(Default)]
struct Entry {
    /// The last successful answer, starting with the address that worked last.
    addresses: Vec<SocketAddr>,
    /// The start of the lookup that is in progress.
    asked: Option<Instant>,
}

/// The place where a host listens: a name, an address, or a name with its last known address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    /// `NAME:PORT`.
    name: Option<String>,
    address: Option<SocketAddr>,
    host: Option<String>,
}

impl Endpoint {
    /// Parses `HOST:PORT`, where the host is an IP address or a name. Nothing is resolved.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let address = text.parse().ok();
        let name = address.is_none().then(|| text.to_owned());
        Self {
            name,
            address,
            host: None,
        }
    }

    /// Combines a name with the address that another process found for it. Port 0 stands for no
    /// address.
    #[must_use]
    pub fn known(name: Option<&str>, address: SocketAddr) -> Self {
        Self {
            name: name.map(str::to_owned),
            address: Some(address).filter(|it| name.is_none() || it.port() != 0),
            host: None,
        }
    }

    /// Says which host to look for among the addresses of the name. A loopback address or an
    /// outdated record may lead to another host of the cluster.
    #[must_use]
    pub fn of(self, host: &str) -> Self {
        let host = self.name.as_ref().map(|_| host.to_owned());
        Self { host, ..self }
    }

    pub(super) fn expects(&self, host: &str) -> bool {
        self.host.as_ref().is_none_or(|it| it == host)
    }

    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Returns the address that is known without a lookup.
    #[must_use]
    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Returns the addresses to try, in order. Waits up to `patience` if none is known yet.
    #[must_use]
    pub fn resolve(&self, patience: Duration) -> Vec<SocketAddr> {
        resolve_all(std::slice::from_ref(self), patience).concat()
    }

    /// Records that the host was reached at this IP address, so that it is tried first next time.
    /// If the name has never resolved, the address stands in until it does.
    pub fn prefer(&self, ip: IpAddr) {
        let Some(name) = &self.name else { return };
        let (ip, mut table) = (ip.to_canonical(), table());
        let addresses = &mut table.entry(name.clone()).or_default().addresses;
        addresses.order_by_key(|it| it.ip() != ip);
        let port = name.rsplit(':').next().and_then(|port| port.parse().ok());
        if let Some(port) = port.filter(|_| addresses.is_empty()) {
            addresses.push(SocketAddr::new(ip, port));
        }
    }

    fn addresses(&self, table: &SortedMap<String, Entry>) -> Vec<SocketAddr> {
        let entry = self.name.as_ref().and_then(|name| table.get(name));
        let mut addresses = entry.map_or(Vec::new(), |it| it.addresses.clone());
        addresses.extend(self.address.filter(|it| !addresses.contains(it)));
        addresses
    }
}

impl From<&HostInfo> for Endpoint {
    fn from(host: &HostInfo) -> Self {
        Self::known(host.dns_name.as_deref(), host.address).of(&host.name)
    }
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Self {
        Self::known(None, address)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.name, self.address) {
            (Some(name), _) => f.write_str(name),
            (None, address) => address.iter().try_for_each(|it| it.fmt(f)),
        }
    }
}

/// The hosts through which a client enters a cluster, nearest first.
///
/// The public API passes hosts as a list of addresses, next to an [`Access`](super::Access). That
/// holds this value, with which the names behind the addresses can be found again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seeds {
    endpoints: Vec<Endpoint>,
    addresses: Vec<SocketAddr>,
}

impl Seeds {
    /// Creates the list without a lookup.
    #[must_use]
    pub fn new(endpoints: Vec<Endpoint>) -> Self {
        let addresses = endpoints.iter().filter_map(Endpoint::address).collect();
        Self {
            endpoints,
            addresses,
        }
    }

    /// Creates the list, and waits up to `patience` until one of the hosts has an address.
    #[must_use]
    pub fn resolved(endpoints: Vec<Endpoint>, patience: Duration) -> Self {
        let addresses = resolve_all(&endpoints, patience).concat();
        Self {
            endpoints,
            addresses,
        }
    }

    /// Returns the addresses that were known when the list was created.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.clone()
    }

    /// Returns the endpoints that `addresses` stands for: these seeds if it came from
    /// [`Seeds::addresses`], and otherwise just the addresses.
    pub(super) fn behind(&self, addresses: &[SocketAddr]) -> Vec<Endpoint> {
        match self.addresses == addresses {
            true => self.endpoints.clone(),
            false => addresses.iter().copied().map(Endpoint::from).collect(),
        }
    }
}

/// Looks up all names at once, and returns the addresses of each endpoint. Waits up to `patience`
/// while no endpoint has an address, and otherwise only for `GRACE`.
pub fn resolve_all(endpoints: &[Endpoint], patience: Duration) -> Vec<Vec<SocketAddr>> {
    let names = || endpoints.iter().filter_map(Endpoint::name);
    names().for_each(look_up);
    let mut deadline = Instant::now() + patience;
    let mut table = table();
    let mut had_none = false;
    loop {
        let found: Vec<_> = endpoints.iter().map(|it| it.addresses(&table)).collect();
        let asked = names().filter_map(|name| table.get(name)?.asked).max();
        let Some(asked) = asked else { return found };
        let has_none = found.iter().all(Vec::is_empty);
        if !has_none {
            // A slow server tends to answer all questions at about the same time.
            let since = if had_none { Instant::now() } else { asked };
            deadline = deadline.min(since + GRACE);
        }
        had_none |= has_none;
        let Some(left) = deadline.checked_duration_since(Instant::now()) else {
            return found;
        };
        let woken = ANSWERED.wait_timeout(table, left);
        table = woken.unwrap_or_else(PoisonError::into_inner).0;
    }
}

/// Starts a lookup, unless one is in progress.
fn look_up(name: &str) {
    {
        let mut table = table();
        if table.len() > NAMES_MAX {
            table.retain(|_, entry| entry.asked.is_some());
        }
        let entry = table.entry(name.to_owned()).or_default();
        if entry.asked.is_some() {
            return;
        }
        entry.asked = Some(Instant::now());
    }
    let owned = name.to_owned();
    let thread = std::thread::Builder::new().name("lookup".to_owned());
    if thread.spawn(move || ask_system(&owned)).is_err() {
        ask_system(name);
    }
}

fn ask_system(name: &str) {
    let found = name.to_socket_addrs().map(Vec::from_iter);
    let mut table = table();
    let entry = table.entry(name.to_owned()).or_default();
    entry.asked = None;
    // A failed lookup leaves the last answer in place.
    if let Ok(mut found) = found {
        found.dedup();
        found.order_by_key(|it| Some(it) != entry.addresses.first());
        entry.addresses = found;
    }
    ANSWERED.notify_all();
}

fn table() -> MutexGuard<'static, SortedMap<String, Entry>> {
    TABLE.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOR_EVER: Duration = Duration::from_secs(3600);

    /// Makes it look as if the name server never answers for `name`.
    fn hang(name: &str, addresses: &[SocketAddr]) -> Endpoint {
        let entry = Entry {
            addresses: addresses.to_vec(),
            asked: Some(Instant::now()),
        };
        table().insert(name.to_owned(), entry);
        Endpoint::parse(name)
    }

    #[test]
    fn a_known_address_ends_the_wait_for_a_lookup() {
        let [old, told] = ["10.0.0.1:1", "[fd00::1]:1"].map(|it| it.parse().unwrap());
        assert_eq!(hang("remembered:1", &[old]).resolve(FOR_EVER), [old]);
        let unknown = hang("unknown:1", &[]);
        assert_eq!(
            Endpoint::known(unknown.name(), told).resolve(FOR_EVER),
            [told]
        );
        let seeds = Seeds::resolved(vec![unknown.clone(), old.into()], FOR_EVER);
        assert_eq!(seeds.addresses(), [old]);
        assert_eq!(seeds.behind(&[old]), [unknown, old.into()]);
        assert_eq!(seeds.behind(&[told]), [told.into()]);
    }

    #[test]
    fn the_address_that_worked_is_tried_first() {
        let [v6, v4] = ["[fd00::1]:1", "10.0.0.1:1"].map(|it| it.parse().unwrap());
        let both = hang("both:1", &[v6, v4]);
        // A listener on `[::]` reports IPv4 peers in this form.
        both.prefer("::ffff:10.0.0.1".parse().unwrap());
        assert_eq!(both.resolve(FOR_EVER), [v4, v6]);
    }
}
