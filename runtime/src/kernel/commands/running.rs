//! What an operator asks of a cluster that runs, through the data folder of one of its hosts.

use super::{BEGINNING, LOOK_AGAIN, Shown, whose_here};
use crate::call::directory::Admission;
use crate::client::{CallError, Client};
use crate::contact::Contact;
use crate::identity::{HostId, HostInfo, JoinState, Known, Secret};
use crate::status;
use crate::storage::{Tenant, invitation};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// For so long an invitation admits a host.
const ADMISSION: Duration = Duration::from_secs(24 * 60 * 60);

/// How the cluster of a data folder is reached: through its own host first, which is the nearest.
pub(super) fn contact(tenant: &Tenant) -> Contact {
    Contact::of(tenant.number, &tenant.known, tenant.key.clone())
}

/// Asks the directory of the cluster that a data folder here belongs to.
fn ask<T>(
    tenant: &Tenant,
    question: impl FnOnce(&mut Client) -> Result<T, CallError>,
) -> Result<T, String> {
    let connector = contact(tenant).connector();
    connector.with(question).map_err(|error| match error {
        CallError::Invalid(why) | CallError::ResourceExhausted(why) => why,
        error => error.to_string(),
    })
}

/// Whose a folder is whose cluster has begun.
fn member(data: &Path) -> Result<(Tenant, u128), String> {
    let deadline = Instant::now() + BEGINNING;
    loop {
        // A host that was started this moment is about to write it down.
        match whose_here(data) {
            Ok((tenant, JoinState::Member(cluster))) => return Ok((tenant, cluster)),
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
    let (tenant, cluster) = member(data)?;
    let secret = Secret::generate().map_err(|why| why.to_string())?;
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let until = since.unwrap_or_default() + ADMISSION;
    let (number, hosts) = ask(&tenant, |client| {
        let admission = Admission {
            digest: secret.digest(),
            until: until.as_secs(),
        };
        let number = client.invite(name, replaces, Some(admission))?;
        Ok((number, client.hosts()?))
    })?;
    let invited = Tenant {
        host: name.to_owned(),
        number: number.0,
        listen: String::new(),
        known: merged(tenant.known.clone(), known(hosts)),
        key: None,
        invitation: Some(secret),
        ..tenant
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
    let (tenant, cluster) = member(data)?;
    let key = Secret::generate().map_err(|why| why.to_string())?;
    let hosts = ask(&tenant, |client| {
        client.admit(name, key.public())?;
        client.hosts()
    })?;
    let program = Tenant {
        host: name.to_owned(),
        number: u16::MAX,
        listen: String::new(),
        known: merged(tenant.known.clone(), known(hosts)),
        key: Some(key),
        invitation: None,
        ..tenant
    };
    Ok(invitation(&program, cluster))
}

/// What the cluster of a data folder says about itself.
///
/// # Errors
/// One line that says what is wrong.
pub fn status(data: &Path, shown: Shown) -> Result<String, String> {
    let (tenant, _) = whose_here(data)?;
    let contact = contact(&tenant);
    let status = status::ask_with(&contact.addresses, &contact.access());
    let status = status.map_err(|why| format!("no host answers: {why}"))?;
    Ok(match shown {
        Shown::Text => status.to_text(),
        Shown::Json => format!("{}\n", status.to_json()),
        Shown::Ready => match status.lacks(HostId(tenant.number)) {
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
    let (tenant, _) = whose_here(data)?;
    ask(&tenant, Client::require_keys)
}

/// Lets another host go.
///
/// # Errors
/// One line that says what is wrong.
pub fn remove(data: &Path, name: &str) -> Result<(), String> {
    let (tenant, _) = whose_here(data)?;
    ask(&tenant, |client| client.remove_host(name))
}
