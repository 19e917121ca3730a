//! What an operator asks of a cluster that runs, through the data folder of one of its hosts.

use super::{BEGINNING, LOOK_AGAIN, Shown, owner_here};
use crate::call::directory::Admission;
use crate::client::{CallError, Client};
use crate::contact::Contact;
use crate::identity::{HostId, HostInfo, JoinState, Known, Secret};
use crate::status;
use crate::storage::{NodeIdentity, invitation};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// For so long an invitation admits a host.
const ADMISSION: Duration = Duration::from_secs(24 * 60 * 60);

/// How the cluster of a data folder is reached: through its own host first, which is the nearest.
pub(super) fn contact(node_identity: &NodeIdentity) -> Contact {
    Contact::of(
        node_identity.number,
        &node_identity.known,
        node_identity.key.clone(),
    )
}

/// Asks the directory of the cluster that a data folder here belongs to.
fn ask<T>(
    node_identity: &NodeIdentity,
    question: impl FnOnce(&mut Client) -> Result<T, CallError>,
) -> Result<T, String> {
    let connector = contact(node_identity).connector();
    connector.with(question).map_err(|error| match error {
        CallError::Invalid(why) | CallError::ResourceExhausted(why) => why,
        error => error.to_string(),
    })
}

/// Whose a folder is whose cluster has begun.
fn member(data: &Path) -> Result<(NodeIdentity, u128), String> {
    let deadline = Instant::now() + BEGINNING;
    loop {
        // A host that was started this moment is about to write it down.
        match owner_here(data) {
            Ok((node_identity, JoinState::Member(cluster))) => return Ok((node_identity, cluster)),
            Ok(_) if Instant::now() > deadline => {
                return Err("the cluster has not begun yet: are all of its hosts there?".to_owned());
            }
            Err(why) if Instant::now() > deadline => return Err(why),
            Ok(_) | Err(_) => std::thread::sleep(LOOK_AGAIN),
        }
    }
}

/// The hosts, as the cluster knows them now: the folder may not say yet who has joined last.
fn known(hosts: Vec<HostInfo>) -> Vec<Known> {
    let known = |host: HostInfo| Known {
        number: host.id.0,
        name: host.name,
        address: host.address.to_string(),
        key: host.key,
    };
    hosts.into_iter().map(known).collect()
}

/// Makes a place for another host; gives what it needs to join.
///
/// # Errors
/// One line that says what is wrong.
pub fn invite(data: &Path, name: &str, replaces: Option<&str>) -> Result<String, String> {
    let (node_identity, cluster) = member(data)?;
    let secret = Secret::generate().map_err(|why| why.to_string())?;
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let until = since.unwrap_or_default() + ADMISSION;
    let (number, hosts) = ask(&node_identity, |client| {
        let admission = Admission {
            digest: secret.digest(),
            until: until.as_secs(),
        };
        let number = client.invite(name, replaces, Some(admission))?;
        Ok((number, client.hosts()?))
    })?;
    let invited = NodeIdentity {
        host: name.to_owned(),
        number: number.0,
        listen: String::new(),
        known: merged(node_identity.known.clone(), known(hosts)),
        key: None,
        invitation: Some(secret),
        ..node_identity
    };
    Ok(invitation(&invited, cluster))
}

/// Those that the folder says, whose addresses may be names, and those that are new.
fn merged(mut known: Vec<Known>, now: Vec<Known>) -> Vec<Known> {
    known.retain(|host| now.iter().any(|other| other.number == host.number));
    for host in now {
        match known.iter_mut().find(|other| other.number == host.number) {
            Some(other) => other.key = host.key,
            None => known.push(host),
        }
    }
    known
}

/// Lets in a program on another machine; gives what it needs.
///
/// # Errors
/// One line that says what is wrong.
pub fn admit(data: &Path, name: &str) -> Result<String, String> {
    let (node_identity, cluster) = member(data)?;
    let key = Secret::generate().map_err(|why| why.to_string())?;
    let hosts = ask(&node_identity, |client| {
        client.admit(name, key.public())?;
        client.hosts()
    })?;
    let program = NodeIdentity {
        host: name.to_owned(),
        number: u16::MAX,
        listen: String::new(),
        known: merged(node_identity.known.clone(), known(hosts)),
        key: Some(key),
        invitation: None,
        ..node_identity
    };
    Ok(invitation(&program, cluster))
}

/// What the cluster of a data folder says about itself.
///
/// # Errors
/// One line that says what is wrong.
pub fn status(data: &Path, shown: Shown) -> Result<String, String> {
    let (node_identity, _) = owner_here(data)?;
    let contact = contact(&node_identity);
    let status = status::ask_with(&contact.addresses, &contact.access());
    let status = status.map_err(|why| format!("no host answers: {why}"))?;
    Ok(match shown {
        Shown::Text => status.to_text(),
        Shown::Json => format!("{}\n", status.to_json()),
        Shown::Ready => match status.lacks(HostId(node_identity.number)) {
            None => String::new(),
            Some(why) => return Err(why),
        },
    })
}

/// Lets nobody in any more who has no key.
///
/// # Errors
/// One line that says what is wrong.
pub fn require_keys(data: &Path) -> Result<(), String> {
    let (node_identity, _) = owner_here(data)?;
    ask(&node_identity, Client::require_keys)
}

/// Lets another host go.
///
/// # Errors
/// One line that says what is wrong.
pub fn remove(data: &Path, name: &str) -> Result<(), String> {
    let (node_identity, _) = owner_here(data)?;
    ask(&node_identity, |client| client.remove_host(name))
}
