//! State digests, which replicas exchange to detect divergence.

use cmsl_base::identity::ServerId;
use cmsl_base::wire_struct;

/// The digest of a state. It is equal on replicas that have committed the same commands with the
/// same program.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Digest {
    /// The canonical hash of the whole state.
    pub hash: [u8; 32],
    /// Size of the encoded state, in bytes.
    pub bytes: u64,
    /// The name and hash of each attribute, computed over all objects of the attribute's class.
    /// These hashes show which attribute differs between two replicas. May be empty.
    pub parts: Vec<(String, u64)>,
}

impl Digest {
    /// Returns the names of the parts that differ between the two digests, or exist in only one.
    pub fn differing<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        let others = &other.parts;
        let own = &self.parts;
        let changed = own.iter().filter(move |part| !others.contains(part));
        let is_new = move |part: &&(String, u64)| own.iter().all(|known| known.0 != part.0);
        let new = others.iter().filter(is_new);
        changed.chain(new).map(|part| part.0.as_str())
    }
}

/// The digest of one replica's state at a log index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateMark {
    pub server: ServerId,
    /// Log index of the last command that the state includes.
    pub committed: u64,
    /// Fingerprint of the replica's program.
    pub program: String,
    pub digest: Digest,
}

wire_struct!(Digest, 41, { hash, bytes, parts });

wire_struct!(StateMark, 58, { server, committed, program, digest });

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differing_parts_are_listed() {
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
