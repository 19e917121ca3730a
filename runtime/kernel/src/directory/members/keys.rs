//! The directory's decisions about the keys of hosts and clients.
//!
//! A host's key is rotated in two steps. First its *next key* is registered, and both keys are accepted.
//! When the host announces itself with the next key, the old one is revoked.

use super::{Decided, Member, Members, check_name, invalid};
use crate::directory::Directory;
use cmsl_base::identity::PublicKey;
use cmsl_client::call::directory::{DirectoryReply, Holder, ListedKey};

impl Members {
    /// Returns the keys of the clients that may only read.
    pub fn readers(&self) -> impl Iterator<Item = PublicKey> {
        let keys = self.readers.iter().map(|name| self.programs.get(name));
        keys.flatten().copied()
    }

    /// Returns the key that is registered to replace this one, which several hosts may share.
    pub(super) fn successor_of(&self, key: Option<PublicKey>) -> Option<PublicKey> {
        let holders = self
            .hosts
            .values()
            .filter(|it| key.is_some() && it.key == key);
        holders.filter_map(|it| it.next_key).next()
    }
}

impl Member {
    /// Revokes the key, if the host has shown its next one.
    pub(super) fn adopt_next_key(&mut self, shown: Option<PublicKey>) {
        if let Some(next) = self.next_key.take_if(|next| Some(*next) == shown) {
            self.former_keys.extend(self.key.replace(next));
        }
    }
}

impl Directory {
    /// Admits the key of a client program on another machine.
    pub(in crate::directory) fn admit(&self, name: &str, key: PublicKey) -> Decided {
        let mut members = self.members();
        check_name(name, &members)?;
        if members.named(name).is_some() {
            return invalid(format!("a host named {name} already exists"));
        }
        members.programs.insert(name.to_owned(), key);
        Ok((DirectoryReply::Done, members))
    }

    pub(in crate::directory) fn admit_reader(&self, name: &str, key: PublicKey) -> Decided {
        let (reply, mut members) = self.admit(name, key)?;
        if members.open {
            return invalid("the cluster accepts connections without a key, so it cannot limit a client to reading; \
                 enable encryption first".to_owned());
        }
        members.readers.insert(name.to_owned());
        Ok((reply, members))
    }

    /// Replaces the key of a client, which keeps its rights.
    pub(in crate::directory) fn rotate_client(&self, name: &str, key: PublicKey) -> Decided {
        let mut members = self.members();
        match members.programs.get_mut(name) {
            Some(known) => *known = key,
            None => return invalid(format!("there is no client named {name}")),
        }
        Ok((DirectoryReply::Keys(listed(&members)), members))
    }

    /// Registers the next key of all hosts that have the key `old`.
    pub(in crate::directory) fn rotate(&self, old: PublicKey, next: PublicKey) -> Decided {
        let mut members = self.members();
        let hosts = members.hosts.values_mut();
        let mut hosts = hosts.filter(|member| member.key == Some(old)).peekable();
        if hosts.peek().is_none() {
            return invalid("no host has this key; is this host running?".to_owned());
        }
        for member in hosts {
            if old == next || member.former_keys.contains(&next) {
                return invalid(format!(
                    "host {} has this secret, or had it before; create a new one",
                    member.name
                ));
            }
            member.next_key = Some(next);
        }
        Ok((DirectoryReply::Keys(listed(&members)), members))
    }

    /// Stops accepting connections without a key.
    pub(in crate::directory) fn require_keys(&self) -> Decided {
        let mut members = self.members();
        if let Some((_, plain)) = members.joined().find(|(_, member)| member.key.is_none()) {
            return invalid(format!(
                "{} has no key yet: start it with `kernel run`, without --peers",
                plain.name
            ));
        }
        members.open = false;
        Ok((DirectoryReply::Done, members))
    }

    pub(in crate::directory) fn keys(&self) -> Vec<ListedKey> {
        listed(&self.members())
    }
}

/// Lists the hosts, and then the clients.
fn listed(members: &Members) -> Vec<ListedKey> {
    let host = |member: &Member| ListedKey {
        name: member.name.clone(),
        holder: match member.address.is_empty() {
            true => Holder::Invited,
            false => Holder::Host,
        },
        key: member.key,
        next_key: member.next_key,
    };
    let client = |(name, key): (&String, &PublicKey)| match members.readers.contains(name) {
        true => ListedKey::new(name, Holder::Reader, *key),
        false => ListedKey::new(name, Holder::Client, *key),
    };
    let hosts = members.hosts.values().map(host);
    hosts.chain(members.programs.iter().map(client)).collect()
}
