//! Hosts as files list them: where they are, and by which keys they are known.

use super::{PublicKey, Secret};
use crate::wire::checksum;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The version of such files, and of the data folder with all that is in it.
pub const FORMAT: u32 = 3;

/// A host that somebody knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Known {
    /// Its number.
    pub number: u16,
    /// Its name.
    pub name: String,
    /// Where it is reached, HOST:PORT.
    pub address: String,
    /// Its key; none if it speaks plainly.
    pub key: Option<PublicKey>,
}

/// The facts of such a file, one a line, each behind its name.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a>(&'a str);

impl<'a> Facts<'a> {
    /// Those of a text, unless it is damaged.
    #[must_use]
    pub fn of(text: &'a str) -> Option<Self> {
        let (facts, sum) = text.rsplit_once("checksum ")?;
        let sum = u32::from_str_radix(sum.trim_end(), 16);
        (sum == Ok(checksum(&[facts.as_bytes()]))).then_some(Self(facts))
    }

    /// The version of the text, if it is later than what is known here.
    #[must_use]
    pub fn newer(self) -> Option<u32> {
        let format = self.one("format")?.parse().ok()?;
        (format > FORMAT).then_some(format)
    }

    /// The text of such lines.
    #[must_use]
    pub fn text(mut facts: String) -> String {
        let sum = checksum(&[facts.as_bytes()]);
        let _ = writeln!(facts, "checksum {sum:08x}");
        facts
    }

    /// All facts of this name.
    pub fn all(self, name: &'static str) -> impl Iterator<Item = &'a str> {
        let lines = self.0.lines();
        lines.filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
    }

    /// The first of them.
    #[must_use]
    pub fn one(self, name: &'static str) -> Option<&'a str> {
        self.all(name).next()
    }

    /// A secret, if there is one of this name.
    ///
    /// # Errors
    /// If it is damaged.
    pub fn secret(self, name: &'static str) -> Result<Option<Secret>, super::NoKey> {
        self.one(name).map(str::parse).transpose()
    }

    /// The hosts; none if a line is damaged.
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
    /// Appends the facts about a host.
    pub fn write(&self, facts: &mut String) {
        let (number, address, name) = (self.number, &self.address, &self.name);
        let _ = writeln!(facts, "at {number} {address} {name}");
        if let Some(key) = self.key {
            let _ = writeln!(facts, "key {number} {key}");
        }
    }
}
