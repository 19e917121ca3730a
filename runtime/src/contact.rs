//! A cluster as people name it: by the addresses of its hosts, or by a file that has them and a
//! key.

#[cfg(feature = "host")]
use crate::client::Connector;
use crate::identity::{FORMAT, Facts, Known, Secret, read_key_file};
use crate::transport::{Access, Listed};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::Path;
#[cfg(feature = "host")]
use std::sync::Arc;

/// Where hosts listen, the nearest first, and what is needed where connections are encrypted.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Contact {
    /// The addresses.
    pub addresses: Vec<SocketAddr>,
    /// The key of this process.
    pub key: Option<Secret>,
    /// The keys of the hosts.
    pub listed: Listed,
}

impl Contact {
    /// The cluster that a text names: addresses separated by commas, or the file that `kernel
    /// invite --client` wrote. Names that stand for nothing now are left out, if others do.
    ///
    /// # Errors
    /// One line that says what is wrong.
    pub fn named(text: &str) -> Result<Self, String> {
        let path = Path::new(text);
        let items = text.split(',').map(str::trim);
        if let Some(item) = items.clone().find(|item| !is_address(item)) {
            if path.is_file() {
                return Self::of_file(path);
            }
            return Err(format!(
                "`{item}` is no address such as 127.0.0.1:4000, and there is no file {text}"
            ));
        }
        let (mut addresses, mut missing) = (Vec::new(), None);
        for item in items {
            // A name may stand for several, of which the host listens at one.
            match item.to_socket_addrs() {
                Ok(found) => addresses.extend(found),
                Err(_) => missing = Some(format!("`{item}` stands for no address now")),
            }
        }
        match missing {
            Some(why) if addresses.is_empty() => Err(why),
            Some(_) | None => Ok(Self {
                addresses,
                ..Self::default()
            }),
        }
    }

    fn of_file(path: &Path) -> Result<Self, String> {
        let shown = path.display();
        let text = read_key_file(path, "kernel invite --client NAME")?;
        let none = || format!("{shown} is no file that `kernel invite --client NAME` has written");
        let facts = Facts::of(&text).ok_or_else(none)?;
        if let Some(format) = facts.newer() {
            return Err(format!(
                "{shown} is of format {format}, and this program knows {FORMAT}: build it with a later \
                 release"
            ));
        }
        if facts.one("invitation").is_some() {
            return Err(format!(
                "{shown} is for a new host, and `kernel join`: `kernel invite --client NAME` writes a \
                 file for a program"
            ));
        }
        let key = facts.secret("secret").map_err(|_| none())?;
        let hosts = facts.hosts().ok_or_else(none)?;
        Ok(Self::of(u16::MAX, &hosts, key))
    }

    /// The cluster of these hosts, of which the one with this number is the nearest.
    #[must_use]
    pub fn of(nearest: u16, known: &[Known], key: Option<Secret>) -> Self {
        let is_nearest = |host: &&Known| host.number == nearest;
        let (first, others): (Vec<_>, Vec<_>) = known.iter().partition(is_nearest);
        let plain = known.iter().filter(|host| host.key.is_none());
        Self {
            addresses: first
                .into_iter()
                .chain(others)
                .filter_map(|host| address(&host.address).ok())
                .collect(),
            key,
            listed: Listed {
                hosts: known.iter().filter_map(|host| host.key).collect(),
                plain: plain
                    .filter_map(|host| Some(address(&host.address).ok()?.to_string()))
                    .collect(),
                ..Listed::default()
            },
        }
    }

    /// Reaches it, when that is needed.
    #[cfg(feature = "host")]
    #[must_use]
    pub fn connector(&self) -> Connector {
        Connector::with_access(self.addresses.clone(), Arc::new(self.access()))
    }

    /// What connections need.
    #[must_use]
    pub fn access(&self) -> Access {
        Access::new(self.key.clone(), self.listed.clone(), None)
    }
}

/// Whether a text is HOST:PORT, whatever the host.
#[must_use]
pub fn is_address(text: &str) -> bool {
    let parts = text.rsplit_once(':');
    parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}

/// An address, by number or by name.
///
/// # Errors
/// One line that says what is wrong.
pub fn address(text: &str) -> Result<SocketAddr, String> {
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    if !is_address(text) {
        return Err("not an address (HOST:PORT)".to_owned());
    }
    let mut found = text
        .to_socket_addrs()
        .map_err(|_| "this name stands for no address now".to_owned())?;
    found.next().ok_or_else(|| "no such host".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_named_by_addresses() {
        let contact = Contact::named("127.0.0.1:1, [::1]:2,missing.invalid:3").unwrap();
        let addresses = ["127.0.0.1:1", "[::1]:2"].map(|at| at.parse().unwrap());
        assert_eq!(contact.addresses, addresses);
        for (text, expected) in [
            ("here", "`here` is no address such as 127.0.0.1:4000"),
            ("", "`` is no address"),
            ("127.0.0.1:1,", "`` is no address"),
            ("missing.invalid:3", "stands for no address now"),
        ] {
            let why = Contact::named(text).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }

    #[test]
    fn a_cluster_is_named_by_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("scope.key");
        let (own, host) = (Secret::of([1; 32]), Secret::of([2; 32]).public());
        let facts = format!(
            "at 0 127.0.0.1:1 a\nkey 0 {host}\nat 1 127.0.0.1:2 b\nsecret {}\n",
            own.reveal()
        );
        std::fs::write(&file, Facts::text(facts.clone())).unwrap();
        let contact = Contact::named(file.to_str().unwrap()).unwrap();
        assert_eq!(contact.addresses.len(), 2);
        assert_eq!(contact.key, Some(own));
        assert!(contact.listed.hosts.contains(&host));
        assert!(contact.listed.plain.contains("127.0.0.1:2"));
        let pasted = Facts::text(facts.clone()).replace('\n', "\r\n");
        std::fs::write(&file, pasted).unwrap();
        assert_eq!(Contact::named(file.to_str().unwrap()), Ok(contact));
        for (text, expected) in [
            (facts.clone(), "is no file that"),
            (format!("format 2\n{facts}"), "is cut off"),
            (
                Facts::text(format!("format 4\n{facts}")),
                "is of format 4, and this program knows 3",
            ),
            (
                Facts::text(facts + "invitation 00\n"),
                "is for a new host, and `kernel join`",
            ),
        ] {
            std::fs::write(&file, text).unwrap();
            let why = Contact::named(file.to_str().unwrap()).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }
}
