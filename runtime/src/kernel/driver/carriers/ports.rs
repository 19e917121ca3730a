//! The UDP sockets of a host, as far as its environment and its system allow them.

use crate::kernel::host::{Host, Peer};
use crate::kernel::log::Level;
use crate::transport::Carrier;
use crate::transport::udp::{Datagrams, Port, Sources, group_of};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The carriers that a host may use, with commas between them.
const VARIABLE: &str = "CMSL_CARRIERS";

/// What the sending and the receiving side share.
pub(super) struct Ports {
    own: Option<Port>,
    group: Option<(Port, SocketAddr)>,
    /// Who has this lock does not wait for the core's.
    sources: Mutex<Sources>,
}

impl Ports {
    /// Opens what can be opened, and says why the rest cannot; none if that leaves TCP alone.
    pub(super) fn open(
        host: &Host,
        listens: SocketAddr,
        allowed: &[Carrier],
        say: impl Fn(Level, String),
    ) -> Option<Self> {
        let own = allowed.contains(&Carrier::Udp).then(|| Port::bind(listens));
        let own = match own.transpose() {
            Ok(own) => own,
            Err(error) => {
                let line = format!("uses TCP alone: cannot bind UDP {listens}: {error}");
                say(Level::Warning, line);
                return None;
            }
        };
        let group = allowed
            .contains(&Carrier::Multicast)
            .then(|| join(host, listens));
        let group = group.transpose().unwrap_or_else(|why| {
            say(Level::Info, format!("uses no multicast: {why}"));
            None
        });
        (own.is_some() || group.is_some()).then(|| Self {
            own,
            group,
            sources: Mutex::default(),
        })
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Port> {
        self.own
            .iter()
            .chain(self.group.iter().map(|(port, _)| port))
    }

    pub(super) fn sources(&self) -> MutexGuard<'_, Sources> {
        // A panic under the lock has ended the kernel.
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the system has taken the datagrams for the group.
    pub(super) fn send_to_all(&self, datagrams: &Datagrams) -> bool {
        let group = self.group.as_ref();
        group.is_some_and(|(port, group)| port.send(*group, datagrams).is_ok())
    }

    /// Whether the system has taken them for that host.
    pub(super) fn send_to(&self, peer: Option<&Peer>, datagrams: &Datagrams) -> bool {
        let found = peer.filter(|peer| peer.address.port() != 0);
        let both = self.own.as_ref().zip(found);
        both.is_some_and(|(port, peer)| port.send(peer.address, datagrams).is_ok())
    }
}

/// Joins the group of the cluster at the host's own address.
fn join(host: &Host, listens: SocketAddr) -> Result<(Port, SocketAddr), String> {
    let me = host.sender().host;
    let own = match host.peers().get(&me) {
        Some(own) if listens.ip().is_unspecified() => own.address.ip(),
        Some(_) | None => listens.ip(),
    };
    let IpAddr::V4(own) = own else {
        return Err(format!("{own} is no IPv4 address"));
    };
    let group = group_of(host.cluster());
    match Port::join(group, own, me) {
        Ok(port) => Ok((port, group.into())),
        Err(error) => Err(format!("cannot join {group} at {own}: {error}")),
    }
}

/// The carriers that the environment allows.
pub(super) fn allowed() -> Result<Vec<Carrier>, String> {
    match std::env::var_os(VARIABLE) {
        Some(text) => parse(&text.to_string_lossy()),
        None => Ok(Carrier::ALL.to_vec()),
    }
}

fn parse(text: &str) -> Result<Vec<Carrier>, String> {
    let named = |word: &str| {
        let found = Carrier::ALL.into_iter().find(|one| one.name() == word);
        found.ok_or_else(|| format!("{VARIABLE}: \"{word}\" is not multicast, udp or tcp"))
    };
    text.split(',').map(str::trim).map(named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_list_of_carriers_is_refused_by_name() {
        assert_eq!(parse("udp, tcp"), Ok(vec![Carrier::Udp, Carrier::Tcp]));
        for text in ["", "udp,", "quic", "udp tcp"] {
            assert!(parse(text).unwrap_err().starts_with(VARIABLE));
        }
    }
}
