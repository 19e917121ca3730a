//! What replicas tell each other of their states, so that one which differs is noticed.

use crate::identity::ServerId;
use crate::wire::{Reader, Wire, WireError, Writer};

/// What identifies a state: equal for replicas that issued the same commands with the same program.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Digest {
    /// The canonical hash.
    pub hash: [u8; 32],
    /// How many bytes the state has.
    pub bytes: u64,
    /// Hashes of its parts, to find the one that differs: each attribute over all objects of its
    /// class. It may have none.
    pub parts: Vec<(String, u64)>,
}

impl Digest {
    /// The parts that are others in the other state.
    pub fn differing<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        let others = &other.parts;
        let own = &self.parts;
        let changed = own.iter().filter(move |part| !others.contains(part));
        let is_new = move |part: &&(String, u64)| own.iter().all(|known| known.0 != part.0);
        let new = others.iter().filter(is_new);
        changed.chain(new).map(|part| part.0.as_str())
    }
}

/// The state of one replica after a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateMark {
    /// The server.
    pub server: ServerId,
    /// The number of the command.
    pub committed: u64,
    /// The fingerprint of the program that has the state.
    pub program: String,
    /// The state.
    pub digest: Digest,
}

impl Wire for Digest {
    const BYTES_MIN: usize = 41;
    fn write(&self, to: &mut Writer) {
        to.raw(&self.hash);
        to.u64(self.bytes);
        self.parts.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            hash: from.array()?,
            bytes: from.u64()?,
            parts: from.value()?,
        })
    }
}

impl Wire for StateMark {
    const BYTES_MIN: usize = 58;
    fn write(&self, to: &mut Writer) {
        self.server.write(to);
        to.u64(self.committed);
        to.str(&self.program);
        self.digest.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            server: from.value()?,
            committed: from.u64()?,
            program: from.value()?,
            digest: from.value()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_that_differ_are_named() {
        let digest = |parts: &[(&str, u64)]| Digest {
            parts: parts
                .iter()
                .map(|(name, hash)| ((*name).to_owned(), *hash))
                .collect(),
            ..Digest::default()
        };
        let one = digest(&[("store.total", 1), ("item.number", 2)]);
        let other = digest(&[("store.total", 1), ("item.number", 3), ("item.text", 4)]);
        let differing: Vec<&str> = one.differing(&other).collect();
        assert_eq!(differing, ["item.number", "item.text"]);
        assert_eq!(one.differing(&one).count(), 0);
    }
}
