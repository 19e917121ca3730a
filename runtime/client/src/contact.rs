//! The addresses and keys with which a client connects to a cluster.
//!
//! Users specify a cluster, for example in `CMSL_CLUSTER`, either as a list of host addresses or as
//! the path of a key file. `BIN kernel invite --client NAME` writes such a file for an encrypted
//! cluster.
//!
//! ```
//! # use cmsl_client as cmsl_runtime;
//! use cmsl_runtime::contact::Contact;
//!
//! let contact = Contact::named("127.0.0.1:4001,127.0.0.1:4002")?;
//! assert_eq!(contact.addresses.len(), 2);
//! assert!(contact.key.is_none());
//! # Ok::<(), String>(())
//! ```

#[cfg(feature = "host")]
use crate::client::Connector;
use cmsl_base::identity::{
    Facts, Known, Secret, SignedConfiguration, Trust, read_key_file, read_keys,
};
use cmsl_net::transport::{Access, Endpoint, Listed, Seeds};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::Path;
#[cfg(feature = "host")]
use std::sync::Arc;
use std::time::Duration;

/// The environment variable that names the cluster of `main`: kernel addresses separated by commas,
/// nearest first, or the file that `kernel invite --client` wrote.
pub const CLUSTER_VARIABLE: &str = "CMSL_CLUSTER";

/// The reason why a Byzantine cluster has no gateway.
#[doc(hidden)]
pub const NOT_BYZANTINE: &str = "a Byzantine cluster has no gateway, because an HTTP caller would have \
                                 to trust one host instead of comparing the replies of several";

/// The environment variable that names the file with the hosts' shared secret. It applies if the
/// cluster is given by its addresses.
pub const SECRET_VARIABLE: &str = "CMSL_SECRET_FILE";

/// The environment variable with the address of a connection to the parent of `main`. The process
/// exits when that connection closes.
#[cfg(feature = "host")]
#[doc(hidden)]
pub const LIFELINE_VARIABLE: &str = "CMSL_LIFELINE";

/// Time limit for finding the address of at least one host.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The addresses of a cluster's hosts, and the keys for encrypted connections to them.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Contact {
    /// The addresses of the hosts, nearest first.
    pub addresses: Vec<SocketAddr>,
    /// The secret key with which this process authenticates itself, if it has one.
    pub key: Option<Secret>,
    /// The public keys of the hosts, and the addresses of hosts that have no key.
    pub listed: Listed,
    /// The configuration to trust, if the cluster is Byzantine.
    pub configuration: Option<SignedConfiguration>,
    /// The names behind `addresses`. [`Contact::access`] passes them on, so that they are resolved
    /// again for each connection.
    #[doc(hidden)]
    pub seeds: Seeds,
    /// Whether the key file says that `key` may only read.
    #[doc(hidden)]
    pub is_read_only: bool,
}

impl Contact {
    /// Parses a comma-separated list of `HOST:PORT` addresses, or reads the key file at that path.
    /// Host names are resolved again for each connection, so only one of them must resolve now.
    /// With a list, the key comes from the file in [`SECRET_VARIABLE`], if that is set.
    ///
    /// # Errors
    /// Returns a one-line message if `text` is neither a list of addresses nor a valid key file, or
    /// if no address resolves.
    pub fn named(text: &str) -> Result<Self, String> {
        let path = Path::new(text);
        let items = text.split(',').map(str::trim);
        if let Some(item) = items.clone().find(|item| !is_address(item)) {
            if path.is_file() {
                return Self::of_file(path);
            }
            return Err(format!(
                "`{item}` is not an address such as 127.0.0.1:4000, and there is no file {text}"
            ));
        }
        let seeds = Seeds::resolved(items.map(Endpoint::parse).collect(), LOOKUP_TIMEOUT);
        if seeds.addresses().is_empty() {
            return Err(format!("cannot resolve `{text}`"));
        }
        let contact = Self::default().through(seeds);
        match std::env::var_os(SECRET_VARIABLE).filter(|file| !file.is_empty()) {
            Some(file) => match Secret::from_shared_file(Path::new(&file)) {
                Ok(key) => Ok(contact.with_key(key)),
                Err(why) => Err(format!("{SECRET_VARIABLE}: {why}")),
            },
            None => Ok(contact),
        }
    }

    /// Uses the key that the hosts have derived from their shared secret.
    #[doc(hidden)]
    pub fn with_key(mut self, key: Secret) -> Self {
        self.listed.hosts.insert(key.public());
        self.key = Some(key);
        self
    }

    #[doc(hidden)]
    pub fn through(self, seeds: Seeds) -> Self {
        Self {
            addresses: seeds.addresses(),
            seeds,
            ..self
        }
    }

    #[doc(hidden)]
    pub fn of_file(path: &Path) -> Result<Self, String> {
        const COMMAND: &str = "kernel invite --client NAME";
        match read_keys(path, COMMAND)? {
            (
                Some(key),
                _,
                Some(Trust {
                    configuration: Some(signed),
                    ..
                }),
            ) => Ok(Self::byzantine(key, signed)),
            (_, _, Some(_)) => Err(format!(
                "{} has no cluster yet; start one with `kernel configure`",
                path.display()
            )),
            (key, hosts, None) => {
                let endpoints = hosts
                    .iter()
                    .map(|it| Endpoint::parse(&it.address).of(&it.name));
                let seeds = Seeds::resolved(endpoints.collect(), LOOKUP_TIMEOUT);
                let text = read_key_file(path, COMMAND)?;
                Ok(Self {
                    is_read_only: Facts::of(&text).is_some_and(Facts::is_read_only),
                    ..Self::of(u16::MAX, &hosts, key).through(seeds)
                })
            }
        }
    }

    /// Creates the contact of a Byzantine cluster. Its addresses are those of the configuration.
    #[must_use]
    pub fn byzantine(key: Secret, configuration: SignedConfiguration) -> Self {
        let known = configuration.configuration.known();
        Self {
            configuration: Some(configuration),
            ..Self::of(u16::MAX, &known, Some(key))
        }
    }

    /// Creates a contact for the hosts in `known`, with host number `nearest` first. No name is
    /// resolved yet, so `addresses` omits the hosts that are known by name.
    #[must_use]
    pub fn of(nearest: u16, known: &[Known], key: Option<Secret>) -> Self {
        let is_nearest = |host: &&Known| host.number == nearest;
        let (first, others): (Vec<_>, Vec<_>) = known.iter().partition(is_nearest);
        let endpoint = |host: &Known| Endpoint::parse(&host.address).of(&host.name);
        let plain = known.iter().filter(|host| host.key.is_none());
        let listed = Listed {
            hosts: known
                .iter()
                .flat_map(|host| [host.key, host.next_key])
                .flatten()
                .collect(),
            plain: plain.map(|host| endpoint(host).to_string()).collect(),
            ..Listed::default()
        };
        let contact = Self {
            key,
            listed,
            ..Self::default()
        };
        let hosts = first.into_iter().chain(others);
        contact.through(Seeds::new(hosts.map(endpoint).collect()))
    }

    /// Returns a connector that connects to the cluster on first use.
    #[cfg(feature = "host")]
    #[must_use]
    pub fn connector(&self) -> Connector {
        Connector::with_access(self.addresses.clone(), Arc::new(self.access()))
    }

    /// Returns the credentials for connections to the cluster.
    #[must_use]
    pub fn access(&self) -> Access {
        let access = match self.key.clone().zip(self.configuration.clone()) {
            Some((key, configuration)) => Access::byzantine(key, configuration),
            None => Access::new(self.key.clone(), self.listed.clone(), None)
                .with_seeds(self.seeds.clone()),
        };
        match self.is_read_only {
            true => access.read_only(),
            false => access,
        }
    }
}

/// Whether `text` has the form `HOST:PORT`. The host name is not resolved.
#[must_use]
pub fn is_address(text: &str) -> bool {
    let parts = text.rsplit_once(':');
    parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}

/// Parses `HOST:PORT`, where the host is an IP address or a name. Returns the first address that a
/// name resolves to.
///
/// # Errors
/// Returns a one-line message if `text` is malformed or the name does not resolve.
pub fn address(text: &str) -> Result<SocketAddr, String> {
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    if !is_address(text) {
        return Err("not an address (HOST:PORT)".to_owned());
    }
    let mut found = text
        .to_socket_addrs()
        .map_err(|_| "cannot resolve the host name".to_owned())?;
    found.next().ok_or_else(|| "no such host".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contact_is_parsed_from_addresses() {
        let contact = Contact::named("127.0.0.1:1, [::1]:2,missing.invalid:3").unwrap();
        let addresses = ["127.0.0.1:1", "[::1]:2"].map(|at| at.parse().unwrap());
        assert_eq!(contact.addresses, addresses);
        for (text, expected) in [
            ("here", "`here` is not an address such as 127.0.0.1:4000"),
            ("", "`` is not an address"),
            ("127.0.0.1:1,", "`` is not an address"),
            ("missing.invalid:3", "cannot resolve `missing.invalid:3`"),
        ] {
            let why = Contact::named(text).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }

    #[test]
    fn contact_is_read_from_key_file() {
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
            (facts.clone(), "was not written by"),
            (format!("format 2\n{facts}"), "is truncated"),
            (
                Facts::text(format!("format 5\n{facts}")),
                "has format 5, but this program supports formats up to 4",
            ),
            (
                Facts::text(facts + "invitation 00\n"),
                "is a host invitation for `kernel join`",
            ),
        ] {
            std::fs::write(&file, text).unwrap();
            let why = Contact::named(file.to_str().unwrap()).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }
}
