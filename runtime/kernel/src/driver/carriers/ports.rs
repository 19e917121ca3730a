//! The UDP sockets of a host: one for unicast and one for IP multicast. Either may be missing,
//! because `CMSL_CARRIERS` excludes it or the operating system cannot provide it.

use crate::host::{Host, Peer};
use crate::monitoring::log::Level;
use cmsl_base::mutex::Mutex;
use cmsl_net::transport::Carrier;
use cmsl_net::transport::udp::{Datagrams, Port, Sources, group_of};
use std::net::{IpAddr, SocketAddr};

/// Environment variable with a comma-separated list of the allowed carriers.
const VARIABLE: &str = "CMSL_CARRIERS";

/// The sockets and the keys of the other hosts, shared by the sending threads and the receiving
/// thread.
pub(super) struct Ports {
    own: Option<Port>,
    group: Option<(Port, SocketAddr)>,
    /// The keys with which the other hosts encrypt their datagrams. Lock order: a thread that holds
    /// this lock must not wait for `Driver::core`.
    pub(super) sources: Mutex<Sources>,
}

impl Ports {
    /// Opens the allowed sockets, and logs any failures. Returns `None` if only TCP remains.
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
                let line = format!("using TCP only: cannot bind UDP address {listens}: {error}");
                say(Level::Warning, line);
                return None;
            }
        };
        let group = allowed
            .contains(&Carrier::Multicast)
            .then(|| join(host, listens));
        let group = group.transpose().unwrap_or_else(|why| {
            say(Level::Info, format!("not using multicast: {why}"));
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

    /// Sends datagrams to the multicast group. Returns whether the operating system accepted them.
    pub(super) fn send_to_all(&self, datagrams: &Datagrams) -> bool {
        let group = self.group.as_ref();
        group.is_some_and(|(port, group)| port.send(*group, datagrams).is_ok())
    }

    /// Sends datagrams to one host. Returns whether the operating system accepted them.
    pub(super) fn send_to(&self, peer: Option<&Peer>, datagrams: &Datagrams) -> bool {
        let found = peer.filter(|peer| peer.address.port() != 0);
        let both = self.own.as_ref().zip(found);
        both.is_some_and(|(port, peer)| port.send(peer.address, datagrams).is_ok())
    }
}

/// Joins the cluster's multicast group on the interface with the host's own address.
fn join(host: &Host, listens: SocketAddr) -> Result<(Port, SocketAddr), String> {
    let me = host.sender().host;
    let own = match host.peers().get(&me) {
        Some(own) if listens.ip().is_unspecified() => own.address.ip(),
        Some(_) | None => listens.ip(),
    };
    let IpAddr::V4(own) = own else {
        return Err(format!("{own} is not an IPv4 address"));
    };
    let group = group_of(host.cluster());
    match Port::join(group, own, me) {
        Ok(port) => Ok((port, group.into())),
        Err(error) => Err(format!(
            "cannot join multicast group {group} on {own}: {error}"
        )),
    }
}

/// Returns the carriers that the environment allows.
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
    fn invalid_carrier_list_is_rejected_with_the_variable_name() {
        assert_eq!(parse("udp, tcp"), Ok(vec![Carrier::Udp, Carrier::Tcp]));
        for text in ["", "udp,", "quic", "udp tcp"] {
            assert!(parse(text).unwrap_err().starts_with(VARIABLE));
        }
    }
}
