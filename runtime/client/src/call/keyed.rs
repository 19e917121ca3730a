//! The routing and the reserved calls of keyed servers.
//!
//! A keyed server is a fixed number of *partitions*, which are servers with consecutive ids. Each key
//! has its own object in one of them. Clients compute the partition of a key themselves.

use super::{READ_ONLY, read_only};
use cmsl_base::identity::ServerId;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

pub const KEY_BYTES_MAX: usize = 1024;
pub const PARTITIONS_MAX: u32 = 4096;

/// Reserved method number: the constructor of a partition. The number of partitions follows, and then the
/// call of the constructor that each key runs.
pub const PARTITION: u64 = READ_ONLY - 25;

/// Reserved method number: creates the key of the call, unless it exists.
pub const CREATE_KEY: u64 = READ_ONLY - 26;

/// Reserved method number: removes the key of the call, with its timers and its waiting calls.
pub const DELETE_KEY: u64 = READ_ONLY - 27;

/// Reserved method number: returns whether the key of the call exists.
pub const HAS_KEY: u64 = read_only(READ_ONLY - 28);

/// Reserved method number: returns the first keys of a partition after a string. That string and their
/// maximum number are the arguments.
pub const LIST_KEYS: u64 = read_only(READ_ONLY - 29);

/// The partitions of one keyed server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Partitions {
    first: ServerId,
    count: u32,
}

impl Partitions {
    /// Returns `None` unless `count` is from 1 to [`PARTITIONS_MAX`], and all ids are valid.
    #[must_use]
    pub fn new(first: ServerId, count: u32) -> Option<Self> {
        let is_valid = (1..=PARTITIONS_MAX).contains(&count)
            && first != ServerId::DIRECTORY
            && first.0.checked_add(count.into()).is_some();
        is_valid.then_some(Self { first, count })
    }

    #[must_use]
    pub fn first(self) -> ServerId {
        self.first
    }

    #[must_use]
    pub fn count(self) -> u32 {
        self.count
    }

    pub fn ids(self) -> impl Iterator<Item = ServerId> {
        (0..self.count).map(move |index| ServerId(self.first.0 + u64::from(index)))
    }

    /// Returns the partition of a key. The hashes are divided into ranges of equal size. Stored data depends
    /// on this function, so it must never change.
    #[must_use]
    pub fn of_key(self, key: &str) -> ServerId {
        let index = (u128::from(hash_of(key)) * u128::from(self.count)) >> u64::BITS;
        ServerId(self.first.0 + index as u64)
    }
}

impl Wire for Partitions {
    const BYTES_MIN: usize = 9;

    fn write(&self, to: &mut Writer) {
        to.u64(self.first.0);
        to.varint(self.count.into());
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let (first, count) = (ServerId(from.u64()?), from.varint()?);
        let partitions = Self::new(first, u32::try_from(count).unwrap_or(0));
        partitions.ok_or(WireError::BadValue("the partitions of a keyed server"))
    }
}

/// Returns the first 8 bytes of the BLAKE3 hash of a key, as a big-endian number.
#[must_use]
pub fn hash_of(key: &str) -> u64 {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&blake3::hash(key.as_bytes()).as_bytes()[..8]);
    u64::from_be_bytes(bytes)
}

/// # Errors
/// A message if the string is too short or too long for a key.
pub fn check_key(key: &str) -> Result<(), String> {
    match key.len() {
        1..=KEY_BYTES_MAX => Ok(()),
        0 => Err("a key cannot be empty".to_owned()),
        bytes => Err(format!(
            "a key can have {KEY_BYTES_MAX} bytes in UTF-8, not {bytes}"
        )),
    }
}

/// Returns the id under which a partition stores the reply to a request for one of its keys. Servers store
/// these ids, so the hash must not change.
#[must_use]
pub fn request_id_for(key: &str, id: [u8; 16]) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new_derive_key("cmsl request id of a key");
    let mut bytes = [0; 16];
    hasher.update(&id).update(key.as_bytes());
    hasher.finalize_xof().fill(&mut bytes);
    bytes
}

/// Encodes the constructor call of each of `count` partitions, whose keys run `constructor`.
#[must_use]
pub fn partition_call(count: u32, constructor: &[u8]) -> Vec<u8> {
    [
        &PARTITION.to_le_bytes()[..],
        &count.to_le_bytes(),
        constructor,
    ]
    .concat()
}

/// The inverse of [`partition_call`]. Returns `None` for any other call.
#[must_use]
pub fn split_partition_call(call: &[u8]) -> Option<(u32, &[u8])> {
    let rest = call.strip_prefix(&PARTITION.to_le_bytes())?;
    let (count, constructor) = rest.split_first_chunk()?;
    Some((u32::from_le_bytes(*count), constructor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_partition_of_a_key_never_changes() {
        // The BLAKE3 hash of "abc" begins with 64 37 b3 ac 38 46 51 33.
        assert_eq!(hash_of("abc"), 0x6437_b3ac_3846_5133);
        let of = |count| Partitions::new(ServerId(10), count).unwrap().of_key("abc");
        assert_eq!(
            [1, 3, 16, 4096].map(|it| of(it).0),
            [10, 11, 16, 10 + 0x643]
        );
    }

    #[test]
    fn keys_are_spread_evenly() {
        let partitions = Partitions::new(ServerId(1), 7).unwrap();
        let mut counts = [0; 7];
        for number in 0..7000 {
            counts[partitions.of_key(&number.to_string()).0 as usize - 1] += 1;
        }
        assert!(
            counts.iter().all(|it| (900..1100).contains(it)),
            "{counts:?}"
        );
    }

    #[test]
    fn partitions_with_impossible_ids_are_not_read() {
        for (first, count) in [(0, 1), (1, 0), (1, 4097), (u64::MAX - 1, 2), (1, 1 << 32)] {
            let mut to = Writer::new();
            to.u64(first);
            to.varint(count);
            assert!(Partitions::from_bytes(to.as_slice()).is_err());
        }
    }
}
