//! `kernel keys`, `rotate` and `renew`, and the key files of clients.

use super::operator::replace;
use super::running::{ask, contact, member};
use super::{CommandError, Shown};
use crate::admin::link::Link;
use crate::admin::{known, merged};
use crate::commands::polling::{ANSWER, status_of, wait_for};
use cmsl_base::identity::{HostInfo, PublicKey, Secret, VERSION_MIN};
use cmsl_base::json::{Json, Layout};
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply, Holder, ListedKey};
use cmsl_client::contact::Contact;
use cmsl_client::message::ToClient;
use cmsl_client::{CallError, Client};
use cmsl_storage::{Folder, NodeIdentity, invitation, read_invitation};
use std::fmt::Write as _;
use std::path::Path;

/// The change that a command makes to the key of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKey {
    New,
    NewReadOnly,
    /// Replaces the key of an existing client, which keeps its rights.
    Rotated,
}

fn ask_for_keys(client: &mut Client, call: &DirectoryCall) -> Result<Vec<ListedKey>, CallError> {
    client.ask_directory_for(call, |reply| match reply {
        DirectoryReply::Keys(keys) => Some(keys.clone()),
        _ => None,
    })
}

/// Lists the hosts and clients with their public keys.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub fn list(cluster: &Contact, shown: Shown) -> Result<String, CommandError> {
    let connector = cluster.connector();
    let keys = connector.with(|client| ask_for_keys(client, &DirectoryCall::Keys));
    let keys = keys.map_err(CommandError::Call)?;
    let hex = |key: Option<PublicKey>| key.map(|key| key.to_string());
    if shown == Shown::Json {
        let entry = |it: &ListedKey| {
            Json::object([
                ("name", it.name.as_str().into()),
                ("kind", it.holder.name().into()),
                ("key", hex(it.key).into()),
                ("next_key", hex(it.next_key).into()),
            ])
        };
        let all = Json::object([("keys", Json::array(keys.iter().map(entry)))]);
        return Ok(format!("{}\n", all.render(Layout::Compact)));
    }
    let width = keys.iter().map(|it| it.name.chars().count()).max();
    let (width, mut text) = (width.unwrap_or(0), String::new());
    for it in &keys {
        let (name, kind) = (&it.name, it.holder.name());
        let key = hex(it.key).unwrap_or_else(|| "no key".to_owned());
        let next = it
            .next_key
            .map_or("", |_| "  to be replaced at the next start");
        let _ = writeln!(text, "{name:width$}  {kind:9}  {key}{next}");
    }
    Ok(text)
}

/// Registers a key for a client on another machine, and returns the contents of its key file.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub fn admit(data: &Path, name: &str, change: ClientKey) -> Result<String, CommandError> {
    let (node_identity, cluster) = member(data)?;
    let key = Secret::generate().map_err(CommandError::NoRandomness)?;
    let (owned, public) = (name.to_owned(), key.public());
    let (is_read_only, hosts) = ask(&node_identity, |client| {
        let is_read_only = match change {
            ClientKey::New => client.admit(name, public).map(|()| false)?,
            ClientKey::NewReadOnly => {
                client.tell_directory(&DirectoryCall::AdmitReader(owned, public))?;
                true
            }
            ClientKey::Rotated => {
                let keys = ask_for_keys(client, &DirectoryCall::RotateClient(owned, public))?;
                keys.contains(&ListedKey::new(name, Holder::Reader, public))
            }
        };
        Ok((is_read_only, client.hosts()?))
    })?;
    let program = NodeIdentity {
        host: name.to_owned(),
        number: u16::MAX,
        listen: String::new(),
        known: merged(node_identity.known.clone(), known(hosts)),
        key: Some(key),
        has_secret: false,
        invitation: None,
        is_read_only,
        // A client of an earlier release can use the file too.
        version: VERSION_MIN,
        ..node_identity
    };
    Ok(invitation(&program, cluster))
}

/// Updates the hosts and their keys in the key file of a client of an ordinary cluster.
pub(super) fn renew_hosts(path: &Path) -> Result<String, CommandError> {
    let (mut program, cluster) = read_invitation(path).map_err(CommandError::Refused)?;
    let contact = Contact::of_file(path).map_err(CommandError::Refused)?;
    let access = contact.access().only_in(cluster);
    let (_, _, hosts) =
        Link::first(&contact.addresses, &access, "renew").map_err(CommandError::Link)?;
    program.known = known(hosts);
    replace(path, &invitation(&program, cluster))?;
    let names = Vec::from_iter(program.known.iter().map(|host| host.name.as_str()));
    let rotating = program.known.iter().filter(|host| host.next_key.is_some());
    let next = match Vec::from_iter(rotating.map(|host| host.name.as_str())) {
        names if names.is_empty() => "no new keys are registered".to_owned(),
        names => format!("it also has the new keys of {}", names.join(", ")),
    };
    Ok(format!(
        "{} lists {}; {next}",
        path.display(),
        names.join(", ")
    ))
}

/// Registers the next key of the host in `data`, and of all hosts that share its key. `shared` is the key
/// from the new secret; without it, a key is generated.
///
/// # Errors
/// Fails if a host is down, because it could miss the new key and then be unable to reach the others.
pub fn rotate(data: &Path, shared: Option<Secret>) -> Result<String, CommandError> {
    let refused = |why: String| Err(CommandError::Refused(why));
    let (own, _) = member(data)?;
    let cluster = contact(&own)?;
    let Some(old) = own.key.as_ref().map(Secret::public) else {
        return refused("this host has no key, because its cluster is not encrypted".to_owned());
    };
    let access = cluster.access();
    let hosts = status_of(&cluster, &access)?.hosts;
    if let Some(down) = hosts.iter().find(|host| !host.alive) {
        return refused(format!(
            "host {} does not answer, and would miss the new key; start or replace it first",
            down.name
        ));
    }
    if let Some(late) = hosts.iter().find(|host| host.next_key == Some(old)) {
        return refused(format!(
            "the last rotation is not complete; restart host {} with this host's secret first",
            late.name
        ));
    }
    let holders = hosts.iter().filter(|host| host.key == Some(old));
    let holders = Vec::from_iter(holders.map(|host| host.name.as_str()));
    if (own.has_secret || holders.len() > 1) && shared.is_none() {
        return refused(
            "this host has its key from a shared secret; pass the new one with --secret-file"
                .to_owned(),
        );
    }
    let how = shared.as_ref().map_or("", |_| " with the new secret");
    let key = shared.map_or_else(Secret::generate, Ok);
    let key = key.map_err(CommandError::NoRandomness)?;
    let next = key.public();
    Folder::leave_next_key(data, &key).map_err(CommandError::Storage)?;
    let keys = ask(&own, |it| {
        ask_for_keys(it, &DirectoryCall::Rotate { old, next })
    })?;

    let accepts = |host: &HostInfo| {
        let listed = Link::to_host(host, &access, "rotate").and_then(|mut link| {
            link.wait(ANSWER, |message| match message {
                ToClient::Hosts { hosts, .. } => Some(hosts),
                _ => None,
            })
        });
        listed.is_ok_and(|hosts| hosts.iter().any(|it| it.next_key == Some(next)))
    };
    let is_stored =
        || Folder::owner(data).is_ok_and(|it| it.is_some_and(|(it, _)| it.awaits(&key)));
    if !wait_for(|| Ok(is_stored() && hosts.iter().all(accepts)))? {
        return refused("not all hosts have learnt the new key; check `kernel status`, and run this command again".to_owned());
    }
    let mut text = "the new key is registered, and the old one is still accepted\n".to_owned();
    let is_client = |it: &&ListedKey| matches!(it.holder, Holder::Client | Holder::Reader);
    let clients = Vec::from_iter(keys.iter().filter(is_client).map(|it| it.name.as_str()));
    if !clients.is_empty() {
        let clients = clients.join(", ");
        let _ = writeln!(
            text,
            "first run `kernel renew FILE` on the key files of: {clients}"
        );
    }
    let order = if holders.len() > 1 {
        ", one at a time"
    } else {
        ""
    };
    let _ = write!(
        text,
        "to revoke the old key, restart {}{how}{order}",
        holders.join(", ")
    );
    Ok(text)
}
