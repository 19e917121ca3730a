//! Queries the hosts of a cluster for their status.

use super::gather::{Answer, gather};
use super::{ClusterStatus, HostStatus};
use crate::transport::{
    Access, BlockingConnection, Closed, Endpoint, FROM_CLIENT, Identity, Listed, Role, TO_CLIENT,
    find_key,
};
use cmsl_base::identity::{ConfiguredHost, HostInfo};
use cmsl_base::wire::{Wire as _, frame_with};
use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Time allowed for a host to accept the connection, and again to answer. A slower host is left
/// out.
const TIMEOUT: Duration = Duration::from_secs(1);

impl HostStatus {
    /// The message that asks a kernel for its status consists of this tag.
    #[doc(hidden)]
    pub const QUERY_TAG: u8 = 2;
    /// The kernel's answer consists of this tag and the status.
    #[doc(hidden)]
    pub const ANSWER_TAG: u8 = 6;
}

/// No host of a cluster answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoAnswer(String);

impl fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NoAnswer {}

/// Returns the status of a cluster. Queries the hosts at `addresses`, then every other host that
/// those report. If the cluster encrypts its connections, one of the addresses must be on this
/// machine.
///
/// # Errors
/// If no host answers within a few seconds.
pub fn ask(addresses: &[SocketAddr]) -> Result<ClusterStatus, NoAnswer> {
    ask_with(addresses, &Access::default())
}

/// Like [`ask`], with the keys for an encrypted cluster.
///
/// # Errors
/// If no host answers within a few seconds.
pub fn ask_with(addresses: &[SocketAddr], access: &Access) -> Result<ClusterStatus, NoAnswer> {
    if access.is_byzantine() {
        return ask_rounds(access, |hosts| ask_pinned(hosts, access));
    }
    let endpoints = access.endpoints(addresses);
    find_key(&endpoints, &identity(), access);
    let mut asked: BTreeSet<Endpoint> = BTreeSet::new();
    let mut reports: Vec<HostStatus> = Vec::new();
    let mut why = "no address was given".to_owned();
    let mut next: BTreeSet<Endpoint> = endpoints.into_iter().collect();
    while !next.is_empty() || reports.is_empty() {
        for (address, answer) in next.iter().zip(ask_each(&next, &reports, access)) {
            match answer {
                // A host may have been queried under two addresses.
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
        // Skip hosts that have already answered under another address.
        let answered: Vec<_> = reports.iter().map(own).collect();
        let known = reports.iter().flat_map(|report| &report.hosts);
        access.list(Listed::of(&known.clone().cloned().collect::<Vec<_>>()));
        next = known
            .filter(|host| !answered.contains(&Some(place(host))))
            .map(Endpoint::from)
            .filter(|endpoint| !asked.contains(endpoint))
            .collect();
    }
    Ok(ClusterStatus::merge(&reports))
}

/// Returns the report of one host, without contacting the others.
#[cfg(feature = "host")]
#[doc(hidden)]
pub fn ask_one(
    endpoint: &Endpoint,
    access: &Access,
    timeout: Duration,
) -> Result<HostStatus, Closed> {
    question(
        BlockingConnection::open(endpoint, &identity(), access, timeout)?,
        timeout,
    )
}

/// Queries the hosts of a Byzantine cluster, each of which must prove its key.
fn ask_pinned(hosts: &[ConfiguredHost], access: &Access) -> Vec<Result<HostStatus, String>> {
    let access = access.clone();
    let is_host = |host: &ConfiguredHost, listed: &HostInfo| host.id == listed.id;
    let answers = gather(hosts, &[], is_host, move |host, connected| {
        let talk = BlockingConnection::open_pinned(host, &identity(), &access, TIMEOUT)?;
        connected();
        question(talk, TIMEOUT)
    });
    let answers = answers.into_iter();
    answers
        .map(|it| it.map_err(|why| why.to_string()))
        .collect()
}

/// Returns the status of a Byzantine cluster. `ask_all` queries the hosts of a configuration. `access`
/// adopts a later configuration that t + 1 hosts report.
#[doc(hidden)]
pub fn ask_rounds(
    access: &Access,
    ask_all: impl Fn(&[ConfiguredHost]) -> Vec<Result<HostStatus, String>>,
) -> Result<ClusterStatus, NoAnswer> {
    let mut why = "the cluster has no configuration".to_owned();
    while let Some(known) = access.configuration().map(|it| it.configuration) {
        let mut reports = Vec::new();
        for (host, answer) in known.hosts.iter().zip(ask_all(&known.hosts)) {
            match answer {
                Ok(report) => reports.push((host.id, report)),
                Err(error) => why = format!("{}: {error}", host.address),
            }
        }
        let reported = || {
            reports
                .iter()
                .filter_map(|(_, it)| Some(&it.byzantine.as_ref()?.0))
        };
        let later = reported().find(|one| {
            one.configuration.epoch > known.epoch
                && reported().filter(|other| other == one).count() >= known.witnesses()
        });
        match later {
            Some(later) => access.adopt(later.clone()),
            None if reports.is_empty() => break,
            None => return Ok(ClusterStatus::merge_voted(&known, &reports)),
        }
    }
    Err(NoAnswer(why))
}

/// Returns the name and address of the reporting host. Its id would not identify it, because hosts
/// that were started with different `--peers` number the hosts differently.
fn own(report: &HostStatus) -> Option<(&str, String)> {
    let own = report.hosts.iter().find(|host| host.id == report.me);
    own.map(place)
}

/// Returns the name of a host and its address as configured. A DNS name may resolve differently on
/// each machine.
fn place(host: &HostInfo) -> (&str, String) {
    (&host.name, Endpoint::from(host).to_string())
}

fn ask_each(
    endpoints: &BTreeSet<Endpoint>,
    earlier: &[HostStatus],
    access: &Access,
) -> Vec<Answer> {
    let (endpoints, access) = (Vec::from_iter(endpoints.iter().cloned()), access.clone());
    gather(&endpoints, earlier, is_host, move |endpoint, connected| {
        let talk = BlockingConnection::open(endpoint, &identity(), &access, TIMEOUT)?;
        connected();
        question(talk, TIMEOUT)
    })
}

fn is_host(endpoint: &Endpoint, host: &HostInfo) -> bool {
    endpoint.to_string() == place(host).1 || endpoint.address() == Some(host.address)
}

fn identity() -> Identity {
    Identity::outside(Role::Status, "status")
}

fn question(mut talk: BlockingConnection, timeout: Duration) -> Answer {
    let garbage = || Closed::Garbage("the peer is not a CMSL kernel".to_owned());
    if talk.peer.identity.role != Role::Kernel {
        return Err(garbage());
    }
    let question = frame_with(FROM_CLIENT, |to| to.u8(HostStatus::QUERY_TAG))
        .map_err(|error| Closed::Garbage(error.to_string()))?;
    talk.send(&question)?;
    let deadline = Instant::now() + timeout;
    loop {
        let frame = talk.next(deadline)?;
        if frame.kind != TO_CLIENT {
            return Err(garbage());
        }
        // A kernel also sends other messages to its clients, such as the list of hosts.
        if let Some((&HostStatus::ANSWER_TAG, status)) = frame.payload.split_first() {
            return HostStatus::from_bytes(status).map_err(|_| garbage());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::identity::{HostId, Secret};
    use std::net::TcpListener;

    #[test]
    fn a_host_is_recognized_by_its_name_or_its_address() {
        let host = HostInfo {
            id: HostId(0),
            name: "a".to_owned(),
            address: "10.0.0.1:1".parse().unwrap(),
            dns_name: Some("a.test:1".to_owned()),
            alive: false,
            key: None,
            next_key: None,
        };
        let seeds = ["a.test:1", "10.0.0.1:1", "b.test:1"].map(Endpoint::parse);
        assert_eq!(seeds.map(|it| is_host(&it, &host)), [true, true, false]);
    }

    #[test]
    fn host_keys_stay_trusted_after_no_host_answered() {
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
