//! The text format of the files that list hosts with their addresses and keys, such as key files
//! and invitations. Each line is a name, a space and a value, and the last line is a checksum.

use super::{PublicKey, Secret, VERSION_MAX};
use crate::wire::checksum;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The value of the field `rights` in the key file of a client that may only read.
pub const READ_ONLY: &str = "read-only";

/// A host's entry in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Known {
    /// The host id.
    pub number: u16,
    pub name: String,
    /// The address to connect to, as HOST:PORT.
    pub address: String,
    /// The host's public key, or `None` if it uses unencrypted connections.
    pub key: Option<PublicKey>,
    /// The key that is registered to replace `key`.
    pub next_key: Option<PublicKey>,
}

/// The fields of a file whose checksum has been verified. Each line is a name, a space and a value.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a>(&'a str);

impl<'a> Facts<'a> {
    /// Verifies the checksum. Returns `None` if it is missing or wrong.
    #[must_use]
    pub fn of(text: &'a str) -> Option<Self> {
        let (facts, sum) = text.rsplit_once("checksum ")?;
        let sum = u32::from_str_radix(sum.trim_end(), 16);
        (sum == Ok(checksum(&[facts.as_bytes()]))).then_some(Self(facts))
    }

    /// Returns the file's format version if it is newer than [`VERSION_MAX`].
    #[must_use]
    pub fn newer(self) -> Option<u32> {
        let format = self.one("format")?.parse().ok()?;
        (format > VERSION_MAX.into()).then_some(format)
    }

    /// Whether this is the key file of a client that may only read. The hosts do not rely on this.
    #[must_use]
    pub fn is_read_only(self) -> bool {
        self.one("rights") == Some(READ_ONLY)
    }

    /// Appends the checksum line, and returns the complete contents of the file.
    #[must_use]
    pub fn text(mut facts: String) -> String {
        let sum = checksum(&[facts.as_bytes()]);
        let _ = writeln!(facts, "checksum {sum:08x}");
        facts
    }

    /// Returns the values of all fields with this name.
    pub fn all(self, name: &'static str) -> impl Iterator<Item = &'a str> {
        let lines = self.0.lines();
        lines.filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
    }

    /// Returns the value of the first field with this name.
    #[must_use]
    pub fn one(self, name: &'static str) -> Option<&'a str> {
        self.all(name).next()
    }

    /// Returns the secret in the field with this name, if the field exists.
    ///
    /// # Errors
    /// Fails if the value is not a valid key.
    pub fn secret(self, name: &'static str) -> Result<Option<Secret>, super::InvalidKey> {
        self.one(name).map(str::parse).transpose()
    }

    /// Returns the listed hosts, or `None` if one of their lines is malformed.
    #[must_use]
    pub fn hosts(self) -> Option<Vec<Known>> {
        let (keys, next_keys) = (self.keys("key")?, self.keys("next")?);
        let hosts = self.all("at").map(|known| {
            let mut parts = known.splitn(3, ' ');
            let number = parts.next()?.parse().ok()?;
            let address = parts.next()?.to_owned();
            Some(Known {
                number,
                name: parts.next()?.to_owned(),
                address,
                key: keys.get(&number).copied(),
                next_key: next_keys.get(&number).copied(),
            })
        });
        hosts.collect()
    }

    /// Returns the keys in the fields with this name, by host id.
    fn keys(self, name: &'static str) -> Option<BTreeMap<u16, PublicKey>> {
        let keys = self.all(name).map(|known| {
            let (number, key) = known.split_once(' ')?;
            Some((number.parse().ok()?, key.parse().ok()?))
        });
        keys.collect()
    }
}

impl Known {
    /// Appends the lines that describe this host.
    pub fn write(&self, facts: &mut String) {
        let (number, address, name) = (self.number, &self.address, &self.name);
        let _ = writeln!(facts, "at {number} {address} {name}");
        if let Some(key) = self.key {
            let _ = writeln!(facts, "key {number} {key}");
        }
        if let Some(key) = self.next_key {
            let _ = writeln!(facts, "next {number} {key}");
        }
    }
}
