//! The text format of the files that list hosts with their addresses and keys, such as key files
//! and invitations. Each line is a name, a space and a value, and the last line is a checksum.

use super::{PublicKey, Secret};
use crate::wire::checksum;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Format version of these files, and of the data folder and all its contents.
pub const FORMAT: u32 = 3;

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

    /// Returns the file's format version if it is newer than [`FORMAT`].
    #[must_use]
    pub fn newer(self) -> Option<u32> {
        let format = self.one("format")?.parse().ok()?;
        (format > FORMAT).then_some(format)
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
        let keys = self.all("key").map(|known| {
            let (number, key) = known.split_once(' ')?;
            Some((number.parse::<u16>().ok()?, key.parse().ok()?))
        });
        let keys: BTreeMap<u16, PublicKey> = keys.collect::<Option<_>>()?;
        let hosts = self.all("at").map(|known| {
            let mut parts = known.splitn(3, ' ');
            let number = parts.next()?.parse().ok()?;
            let address = parts.next()?.to_owned();
            Some(Known {
                number,
                name: parts.next()?.to_owned(),
                address,
                key: keys.get(&number).copied(),
            })
        });
        hosts.collect()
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
    }
}
