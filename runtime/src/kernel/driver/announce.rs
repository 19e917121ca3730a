//! Registers a starting host's address and key in the directory, so that the other hosts can reach
//! it. For an invited host, this announcement is also how it joins the cluster.

use super::Driver;
use crate::client::{CallError, Client, Connector};
use crate::identity::{HostId, Secret};
use crate::kernel::host::Peer;
use crate::kernel::options::KernelOptions;
use crate::transport::{Access, Listed, NOT_INVITED, Seeds};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Retry interval for the announcement.
pub(crate) const ANNOUNCE_AGAIN: Duration = Duration::from_secs(1);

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
        hosts: peers.filter_map(|peer| peer.key).chain(shared).collect(),
        open: plain.clone().next().is_some(),
        plain: plain.map(|peer| peer.at.clone()).collect(),
        ..Listed::default()
    }
}

/// The result of one attempt to announce a host.
pub(crate) enum Announced {
    Accepted,
    /// The host does not belong to the cluster, and must stop with this message.
    Rejected(String),
    /// The attempt must be repeated after [`ANNOUNCE_AGAIN`].
    Failed(CallError),
}

/// Returns a client of the cluster with this host's credentials.
fn connector(peers: &BTreeMap<HostId, Peer>, options: &KernelOptions) -> Connector {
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
    Connector::with_access(seeds.addresses(), Arc::new(access.with_seeds(seeds)))
}

/// Sends a host's address to the directory. `began` identifies the host's data folder.
pub(crate) fn announce_once(
    peers: &BTreeMap<HostId, Peer>,
    options: &KernelOptions,
    began: u64,
) -> Announced {
    let Some(own) = peers.get(&options.me) else {
        return Announced::Accepted;
    };
    let key = options.key.as_ref().map(Secret::public);
    match connector(peers, options)
        .with(|client| client.join(options.me, began.max(1), &own.at, key))
    {
        Ok(()) => Announced::Accepted,
        Err(CallError::Invalid(why)) => Announced::Rejected(why),
        // All hosts have been rejecting the invitation for some time, so retrying is pointless.
        Err(CallError::ServerFailed(why)) if why.contains(NOT_INVITED) => Announced::Rejected(why),
        Err(why) => Announced::Failed(why),
    }
}

/// Announces this host's address, retrying until the directory accepts it or rejects it for good.
pub(super) fn announce(
    driver: &Weak<Driver>,
    peers: &BTreeMap<HostId, Peer>,
    options: &KernelOptions,
) {
    let began = driver
        .upgrade()
        .and_then(|driver| Some(driver.folder.as_ref()?.began()));
    let Some(began) = began else { return };
    loop {
        let announced = announce_once(peers, options, began);
        let Some(driver) = driver.upgrade() else {
            return;
        };
        match announced {
            Announced::Accepted if options.has_secret => {
                if options.joins.is_some() {
                    driver.note("has joined the cluster");
                }
                let is_open = driver.access.is_open();
                drop(driver);
                if is_open {
                    // The cluster began without keys. This succeeds for the last host that gets one.
                    let _ = connector(peers, options).with(Client::require_keys);
                }
                return;
            }
            Announced::Accepted if options.joins.is_some() => {
                let line = "has joined the cluster. From now on, start this host with `kernel run`";
                return driver.note(line);
            }
            Announced::Accepted => return,
            Announced::Rejected(why) => return driver.fail(&why),
            Announced::Failed(why) => driver.note(format_args!(
                "cannot announce this host to the cluster, will retry: {why}"
            )),
        }
        drop(driver);
        std::thread::sleep(ANNOUNCE_AGAIN);
    }
}
