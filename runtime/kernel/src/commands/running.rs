//! The operator commands that send a request to a running cluster. They take its addresses and keys
//! from the data folder of one of its hosts.

use super::{CommandError, Shown, owner_here};
use crate::admin::register;
use cmsl_base::identity::{HostId, JoinState, Secret};
use cmsl_client::call::directory::Admission;
use cmsl_client::contact::Contact;
use cmsl_client::{CallError, Client};
use cmsl_net::status;
use cmsl_storage::{Folder, NodeIdentity, invitation};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const INVITATION_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);
/// Time to wait for a newly started host to bootstrap its cluster.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the addresses and keys of a host's cluster. The host itself is listed first, so that the
/// command tries the local machine first.
pub(super) fn contact(node_identity: &NodeIdentity) -> Result<Contact, CommandError> {
    if node_identity.byzantine.is_some() {
        return Err(CommandError::Refused(
            "the key of a host permits nothing in a Byzantine cluster; use --key with the operator \
             key instead of --data".to_owned(),
        ));
    }
    let NodeIdentity {
        number, known, key, ..
    } = node_identity;
    Ok(Contact::of(*number, known, key.clone()))
}

/// Sends a request to the directory of a host's cluster.
pub(super) fn ask<T>(
    node_identity: &NodeIdentity,
    question: impl FnOnce(&mut Client) -> Result<T, CallError>,
) -> Result<T, CommandError> {
    let connector = contact(node_identity)?.connector();
    connector.with(question).map_err(CommandError::Call)
}

/// Waits until the folder belongs to a member of a cluster. Returns the host's identity and the
/// cluster id.
pub(super) fn member(data: &Path) -> Result<(NodeIdentity, u128), CommandError> {
    let deadline = Instant::now() + BOOTSTRAP_TIMEOUT;
    loop {
        // A host that has just started may not have recorded its membership yet.
        match owner_here(data) {
            Ok((node_identity, JoinState::Member(cluster))) => return Ok((node_identity, cluster)),
            Ok((node_identity, _)) if node_identity.byzantine.is_some() => {
                return Ok((node_identity, 0));
            }
            Ok(_) if Instant::now() > deadline => {
                return Err(CommandError::NotBootstrapped);
            }
            Err(why) if Instant::now() > deadline => return Err(why),
            Ok(_) | Err(_) => std::thread::sleep(POLL_INTERVAL),
        }
    }
}

/// Registers a new host in the directory, and returns the invitation with which it joins.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub fn invite(data: &Path, name: &str, replaces: Option<&str>) -> Result<String, CommandError> {
    let (node_identity, cluster) = member(data)?;
    let secret = Secret::generate().map_err(CommandError::NoRandomness)?;
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let until = since.unwrap_or_default() + INVITATION_LIFETIME;
    let admission = Admission {
        digest: secret.digest(),
        until: until.as_secs(),
    };
    let (number, known) = ask(&node_identity, |client| {
        register(
            client,
            &node_identity.known,
            name,
            replaces,
            Some(admission),
        )
    })?;
    let invited = NodeIdentity {
        host: name.to_owned(),
        number: number.0,
        listen: String::new(),
        known,
        key: None,
        has_secret: false,
        invitation: Some(secret),
        ..node_identity
    };
    Ok(invitation(&invited, cluster))
}

/// Returns the status of the cluster that a data folder belongs to.
///
/// # Errors
/// Fails if no host answers or, with [`Shown::Ready`], if this host is not ready.
pub fn status(data: &Path, shown: Shown) -> Result<String, CommandError> {
    let (contact, own) = own_contact(data)?;
    status_with(&contact, shown, own)
}

/// Returns `NAME=ADDRESS/KEY` for the host with this data folder, which need not be running.
///
/// # Errors
/// Fails if the folder is not that of a host of a Byzantine cluster.
pub fn introduce(data: &Path) -> Result<String, CommandError> {
    let owner = Folder::owner(data).map_err(|why| CommandError::Refused(why.to_string()))?;
    let line = owner
        .filter(|(it, _)| it.byzantine.is_some())
        .and_then(|(it, _)| {
            let own = it.known.iter().find(|host| host.number == it.number)?;
            Some(format!("{}={}/{}", own.name, own.address, it.key?.public()))
        });
    let why = || format!("{} has no host of a Byzantine cluster", data.display());
    line.ok_or_else(|| CommandError::Refused(why()))
}

/// Returns the contact with which the host with this data folder may ask for the status, and its id.
///
/// # Errors
/// Fails if the folder does not belong to a member of a cluster.
pub fn own_contact(data: &Path) -> Result<(Contact, HostId), CommandError> {
    let (node_identity, _) = owner_here(data)?;
    let contact = match (&node_identity.byzantine, &node_identity.key) {
        (Some(trust), Some(key)) => {
            let joined = trust
                .configuration
                .clone()
                .ok_or(CommandError::NotConfigured)?;
            Contact::byzantine(key.clone(), joined.with_hosts(&node_identity.known))
        }
        _ => contact(&node_identity)?,
    };
    Ok((contact, HostId(node_identity.number)))
}

/// Returns the status of a cluster. [`Shown::Ready`] refers to the host `own`.
///
/// # Errors
/// See [`status()`].
pub fn status_with(contact: &Contact, shown: Shown, own: HostId) -> Result<String, CommandError> {
    let status = status::ask_with(&contact.addresses, &contact.access());
    let status = status.map_err(CommandError::NoAnswer)?;
    Ok(match shown {
        Shown::Text => status.to_text(),
        Shown::Json => format!("{}\n", status.to_json()),
        Shown::Ready => match status.lacks(own) {
            None => String::new(),
            Some(why) => return Err(CommandError::NotReady(why)),
        },
    })
}

/// Makes the cluster reject connections without a key.
///
/// # Errors
/// Fails if the cluster is unreachable or a host has no key yet.
pub fn require_keys(data: &Path) -> Result<(), CommandError> {
    let (node_identity, _) = owner_here(data)?;
    ask(&node_identity, Client::require_keys)
}

/// Removes a host or a client from the cluster.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub fn remove(data: &Path, name: &str) -> Result<(), CommandError> {
    let (node_identity, _) = owner_here(data)?;
    ask(&node_identity, |client| client.remove_host(name))?;
    super::tokens::await_all_hosts(&contact(&node_identity)?);
    Ok(())
}
