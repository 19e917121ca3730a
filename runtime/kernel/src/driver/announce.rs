//! Registers a starting host's address and key in the directory, so that the other hosts can reach
//! it. For an invited host, this announcement is also how it joins the cluster.

use super::Driver;
use crate::host::Peer;
use crate::options::KernelOptions;
use cmsl_base::identity::{HostId, Secret};
use cmsl_base::sorted::SortedMap;
use cmsl_client::{CallError, Client, Connector};
use cmsl_net::transport::{Access, Listed, NOT_INVITED, Seeds};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Retry interval for the announcement.
pub const ANNOUNCE_AGAIN: Duration = Duration::from_secs(1);

/// Interval at which a host that may be removed checks whether it has lost contact with its cluster.
const CHECK_AGAIN: Duration = Duration::from_secs(5);

/// Returns the keys to accept before the directory has been read.
pub(super) fn listed(options: &KernelOptions) -> Listed {
    if let Some(trust) = &options.byzantine {
        let hosts = options
            .peers
            .iter()
            .filter_map(|(id, peer)| Some((*id, peer.key?)));
        return Listed::pinned(hosts.collect(), [trust.operator].into());
    }
    let shared = options
        .key
        .as_ref()
        .filter(|_| options.has_secret)
        .map(Secret::public);
    let peers = options.peers.values();
    let plain = peers.clone().filter(|peer| peer.key.is_none());
    Listed {
        hosts: peers.flat_map(Peer::keys).chain(shared).collect(),
        open: plain.clone().next().is_some(),
        plain: plain.map(|peer| peer.at.clone()).collect(),
        ..Listed::default()
    }
}

/// The result of one attempt to announce a host.
pub enum Announced {
    Accepted,
    /// The host does not belong to the cluster, and must stop with this message.
    Rejected(String),
    /// Like `Rejected`, and the directory has confirmed that it has no host with this id.
    Removed(String),
    /// The attempt must be repeated after [`ANNOUNCE_AGAIN`].
    Failed(CallError),
}

/// Returns a client of the cluster with this host's credentials.
fn connector(peers: &SortedMap<HostId, Peer>, options: &KernelOptions, cluster: u128) -> Connector {
    let own = peers.get(&options.me);
    // A host that this one replaces may have had the same address.
    let others = peers
        .values()
        .filter(|peer| own.is_none_or(|own| peer.at != own.at));
    // Try this host last, because it may not have a replica of the directory yet. A joining host
    // certainly has none, so it skips itself.
    let here = own.filter(|_| options.joins.is_none());
    let seeds = Seeds::new(others.chain(here).map(Peer::endpoint).collect());
    let access = Access::new(
        options.key.clone(),
        listed(options),
        options.invitation.clone(),
    );
    Connector::with_access(
        seeds.addresses(),
        Arc::new(access.with_seeds(seeds).only_in(cluster)),
    )
}

/// Sends a host's address to the directory. `began` identifies the host's data folder.
pub fn announce_once(
    peers: &SortedMap<HostId, Peer>,
    options: &KernelOptions,
    cluster: u128,
    began: u64,
) -> Announced {
    let Some(own) = peers.get(&options.me) else {
        return Announced::Accepted;
    };
    let key = options.key.as_ref().map(Secret::public);
    match connector(peers, options, cluster)
        .with(|client| client.join(options.me, began.max(1), &own.at, key))
    {
        Ok(()) => Announced::Accepted,
        Err(CallError::Invalid(why)) if why.starts_with(NOT_INVITED) => Announced::Removed(why),
        Err(CallError::Invalid(why)) => Announced::Rejected(why),
        // All hosts have been rejecting the invitation for some time, so retrying is pointless.
        Err(CallError::ServerFailed(why)) if why.contains(NOT_INVITED) => Announced::Rejected(why),
        Err(why) => Announced::Failed(why),
    }
}

/// Announces this host's address, retrying until the directory accepts it or rejects it for good.
///
/// With `--discover`, the host does so again whenever it has lost contact with the others. They may have
/// removed it meanwhile, and would not tell it.
pub(super) fn announce(
    driver: &Weak<Driver>,
    peers: &SortedMap<HostId, Peer>,
    options: &KernelOptions,
) {
    let Some(cluster) = until_accepted(driver, peers, options) else {
        return;
    };
    if let Some(driver) = driver.upgrade().filter(|_| options.joins.is_some()) {
        driver.note(match options.has_secret {
            true => "has joined the cluster",
            false => "has joined the cluster. From now on, start this host with `kernel run`",
        });
    }
    if options.has_secret {
        require_keys(driver, &connector(peers, options, cluster));
    }
    while options.discovery.is_some() {
        std::thread::sleep(CHECK_AGAIN);
        match driver
            .upgrade()
            .map(|driver| driver.core.lock().host.is_detached())
        {
            Some(false) => {}
            Some(true) if until_accepted(driver, peers, options).is_some() => {}
            Some(true) | None => return,
        }
    }
}

/// Makes a cluster that began without keys refuse unencrypted connections, as soon as all hosts have one.
fn require_keys(driver: &Weak<Driver>, connector: &Connector) {
    let mut has_warned = false;
    while let Some(driver) = driver.upgrade().filter(|it| it.access.is_open()) {
        if !std::mem::replace(&mut has_warned, true) {
            driver.note("unencrypted connections are accepted until all hosts have the secret");
        }
        let have_keys = driver
            .core
            .lock()
            .host
            .peers()
            .values()
            .all(|it| it.key.is_some());
        drop(driver);
        if have_keys {
            // A failure shows in the next round.
            let _ = connector.with(Client::require_keys);
        }
        std::thread::sleep(ANNOUNCE_AGAIN);
    }
}

/// Returns the id of the cluster, or `None` if the host has stopped.
fn until_accepted(
    driver: &Weak<Driver>,
    peers: &SortedMap<HostId, Peer>,
    options: &KernelOptions,
) -> Option<u128> {
    let began = driver.upgrade()?.folder.as_ref()?.began();
    loop {
        let cluster = driver.upgrade()?.core.lock().host.cluster();
        let announced = announce_once(peers, options, cluster, began);
        let driver = driver.upgrade()?;
        let why = match announced {
            Announced::Accepted => return Some(cluster),
            Announced::Removed(_) if options.discovery.is_some() => {
                match driver.folder.as_ref()?.mark_removed() {
                    Ok(()) => {
                        "was removed from the cluster; it joins as a new member at its next start"
                            .to_owned()
                    }
                    Err(why) => why.to_string(),
                }
            }
            Announced::Rejected(why) | Announced::Removed(why) => why,
            Announced::Failed(why) => {
                driver.note(format_args!(
                    "cannot announce this host to the cluster, will retry: {why}"
                ));
                drop(driver);
                std::thread::sleep(ANNOUNCE_AGAIN);
                continue;
            }
        };
        driver.fail(&why);
        return None;
    }
}
