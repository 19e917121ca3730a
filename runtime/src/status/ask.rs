//! Asking the hosts of a cluster about themselves.

use super::{ClusterStatus, HostStatus};
use crate::message::{FROM_CLIENT, TO_CLIENT, ToClient, ToKernel};
use crate::transport::{Access, Closed, Identity, Listed, Role, Talk, find_key};
use crate::wire::{Wire as _, frame_with};
use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// A host that does not take a connection, or says nothing, for so long is left out.
const TIMEOUT: Duration = Duration::from_secs(1);

/// No host of a cluster answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoAnswer(String);

impl fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NoAnswer {}

/// What the hosts of a cluster say about themselves: those at `addresses` and those that these know
/// of. Where connections are encrypted, one of them must be on this host.
///
/// # Errors
/// If none of them answers within a few seconds.
pub fn ask(addresses: &[SocketAddr]) -> Result<ClusterStatus, NoAnswer> {
    ask_with(addresses, &Access::default())
}

/// The same, with the keys for an encrypted cluster.
///
/// # Errors
/// As [`ask`].
pub fn ask_with(addresses: &[SocketAddr], access: &Access) -> Result<ClusterStatus, NoAnswer> {
    find_key(addresses, &identity(), access);
    let mut asked: BTreeSet<SocketAddr> = BTreeSet::new();
    let mut reports: Vec<HostStatus> = Vec::new();
    let mut why = "no address was given".to_owned();
    let mut next: BTreeSet<SocketAddr> = addresses.iter().copied().collect();
    while !next.is_empty() || reports.is_empty() {
        for (address, answer) in ask_each(&next, access) {
            match answer {
                // A host may have been asked under two addresses.
                Ok(report) if reports.iter().all(|known| own(known) != own(&report)) => {
                    reports.push(report);
                }
                Ok(_) => {}
                Err(error) => why = format!("{address}: {error}"),
            }
        }
        if reports.is_empty() {
            return Err(NoAnswer(why));
        }
        asked.append(&mut next);
        // One whose own address was not among these has answered already.
        let answered: Vec<_> = reports.iter().map(own).collect();
        let known = reports.iter().flat_map(|report| &report.hosts);
        access.list(Listed::of(&known.clone().cloned().collect::<Vec<_>>()));
        next = known
            .filter(|host| !answered.contains(&Some((&host.name, host.address))))
            .filter(|host| !asked.contains(&host.address))
            .map(|host| host.address)
            .collect();
    }
    Ok(ClusterStatus::merge(&reports))
}

/// Who it is that answered; hosts that were started with other peers number them otherwise.
fn own(report: &HostStatus) -> Option<(&str, SocketAddr)> {
    let own = report.hosts.iter().find(|host| host.id == report.me)?;
    Some((&own.name, own.address))
}

type Answer = Result<HostStatus, Closed>;

/// All at the same time, so that those that are down cost the time of one.
fn ask_each(addresses: &BTreeSet<SocketAddr>, access: &Access) -> Vec<(SocketAddr, Answer)> {
    std::thread::scope(|scope| {
        let start = |address: &SocketAddr| {
            let address = *address;
            (address, scope.spawn(move || ask_host(address, access)))
        };
        let asking: Vec<_> = addresses.iter().map(start).collect();
        let lost = || Err(Closed::Network("asking it failed".to_owned()));
        asking
            .into_iter()
            .map(|(address, thread)| (address, thread.join().unwrap_or_else(|_| lost())))
            .collect()
    })
}

fn identity() -> Identity {
    Identity::outside(Role::Status, "status")
}

fn ask_host(address: SocketAddr, access: &Access) -> Answer {
    let mut talk = Talk::open(address, &identity(), access, TIMEOUT)?;
    let garbage = || Closed::Garbage("it is no kernel of ours".to_owned());
    if talk.peer.identity.role != Role::Kernel {
        return Err(garbage());
    }
    let question = frame_with(FROM_CLIENT, |to| ToKernel::Status.write(to))
        .map_err(|error| Closed::Garbage(error.to_string()))?;
    talk.send(&question)?;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let frame = talk.next(deadline)?;
        if frame.kind != TO_CLIENT {
            return Err(garbage());
        }
        if let ToClient::Status(status) =
            ToClient::from_bytes(&frame.payload).map_err(|_| garbage())?
        {
            return Ok(*status);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::Secret;
    use std::net::TcpListener;

    #[test]
    fn the_keys_of_hosts_still_count_after_none_has_answered() {
        let host = Secret::of([1; 32]).public();
        let listed = Listed {
            hosts: [host].into(),
            ..Listed::default()
        };
        let access = Access::new(Some(Secret::of([2; 32])), listed, None);
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        assert!(ask_with(&[silent.local_addr().unwrap()], &access).is_err());
        assert!(access.knows(&host));
    }
}
