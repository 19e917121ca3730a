//! The erasure code. One check fragment is the XOR of the data fragments, and more are computed with Reed-Solomon.
//!
//! Both codes are linear: the check fragments of the sum (XOR) of two stripes are the sums of their check fragments.
//! A write can therefore update the check fragments from the changes to the data alone.

use super::Layout;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Part;
use std::borrow::Cow;

/// Fragments, or the same range of each, by index. A part that is shorter than the range is followed by zeros.
pub(super) type Shards = SortedMap<usize, Part>;

/// Shards of equal length, each with its index.
type Padded<'a> = [(usize, Cow<'a, [u8]>)];

/// The Reed-Solomon library. Hosts reach it only through the class `blob_store`, so that the linker leaves it out of
/// programs without blobs.
#[derive(Debug)]
pub struct Coder {
    /// Returns the check shards for all data shards.
    encode: fn(&Layout, &Padded<'_>) -> Option<Vec<Part>>,
    /// Returns the missing data shards.
    decode: fn(&Layout, &Padded<'_>) -> Option<Shards>,
}

pub static REED_SOLOMON: Coder = Coder {
    encode: |layout, data| {
        let length = data.first()?.1.len();
        let encoder = reed_solomon_simd::ReedSolomonEncoder::new(layout.data, layout.check, length);
        let mut encoder = encoder.ok()?;
        for (_, shard) in data {
            encoder.add_original_shard(shard).ok()?;
        }
        let checks = encoder.encode().ok()?;
        Some(
            checks
                .recovery_iter()
                .map(|it| it.to_vec().into())
                .collect(),
        )
    },
    decode: |layout, shards| {
        let length = shards.first()?.1.len();
        let decoder = reed_solomon_simd::ReedSolomonDecoder::new(layout.data, layout.check, length);
        let mut decoder = decoder.ok()?;
        for (index, shard) in shards {
            let added = match index.checked_sub(layout.data) {
                None => decoder.add_original_shard(*index, shard),
                Some(check) => decoder.add_recovery_shard(check, shard),
            };
            added.ok()?;
        }
        let decoded = decoder.decode().ok()?;
        let restored = decoded.restored_original_iter();
        Some(restored.map(|(at, it)| (at, it.to_vec().into())).collect())
    },
};

/// The code of one store.
#[derive(Clone, Copy, Debug)]
pub struct Code {
    pub layout: Layout,
    pub coder: &'static Coder,
}

/// Adds `bytes` to the start of `sum`.
pub fn add(sum: &mut [u8], bytes: &[u8]) {
    for (sum, byte) in sum.iter_mut().zip(bytes) {
        *sum ^= byte;
    }
}

fn padded(shard: &[u8], length: usize) -> Cow<'_, [u8]> {
    shard.get(..length).map(Cow::Borrowed).unwrap_or_else(|| {
        let mut padded = shard.to_vec();
        padded.resize(length, 0);
        Cow::Owned(padded)
    })
}

fn sum<'a>(shards: impl Iterator<Item = &'a Part>, length: usize) -> Part {
    let mut sum = vec![0; length];
    shards.for_each(|shard| add(&mut sum, shard));
    sum.into()
}

impl Code {
    /// Returns the check shards for these data shards. Absent data shards are zeros, and `length` is a positive
    /// multiple of the code's block size.
    pub(super) fn encode(&self, data: &Shards, length: usize) -> Shards {
        let checks = match self.layout.check {
            0 => Vec::new(),
            1 => vec![sum(data.values(), length)],
            _ => {
                let shard = |index| data.get(&index).map_or(&[][..], |shard| shard);
                let all = (0..self.layout.data).map(|index| (index, padded(shard(index), length)));
                let checks = (self.coder.encode)(&self.layout, &Vec::from_iter(all));
                checks.expect("the layout is valid, and the shards have the same even length")
            }
        };
        (self.layout.data..).zip(checks).collect()
    }

    /// Returns all data shards, given at least as many shards of any kind.
    pub(super) fn decode(&self, shards: &Shards, length: usize) -> Shards {
        assert!(shards.len() >= self.layout.data, "too few shards");
        let mut data = shards.clone();
        data.retain(|index, _| *index < self.layout.data);
        let Some(missing) = (0..self.layout.data).find(|index| !data.contains_key(index)) else {
            return data;
        };
        if self.layout.check == 1 {
            data.insert(missing, sum(shards.values(), length));
            return data;
        }
        let all = shards.iter().map(|(at, it)| (*at, padded(it, length)));
        let restored = (self.coder.decode)(&self.layout, &Vec::from_iter(all));
        data.extend(restored.expect("there are enough shards of the same even length"));
        data
    }

    /// Returns the indexes of the fewest fragments of a stripe without which the others are consistent. Returns
    /// `None` if there are too many wrong fragments to tell which they are.
    #[must_use]
    pub fn wrong_fragments(&self, fragments: &SortedMap<usize, Part>) -> Option<Vec<usize>> {
        let longest = fragments.values().map(|it| it.len()).max().unwrap_or(0);
        let length = self.layout.fragment_length(self.layout.data, longest);
        let spare = fragments.len().saturating_sub(self.layout.data);
        if spare == 0 || length == 0 {
            return Some(Vec::new());
        }
        (0..=spare / 2).find_map(|count| self.without(fragments, 0, count, length))
    }

    /// Tries every way of leaving out `count` of the fragments from index `first` on.
    fn without(
        &self,
        fragments: &Shards,
        first: usize,
        count: usize,
        length: usize,
    ) -> Option<Vec<usize>> {
        if count == 0 {
            return self.is_consistent(fragments, length).then(Vec::new);
        }
        fragments.range(first..).find_map(|(index, _)| {
            let mut others = fragments.clone();
            others.remove(index);
            let mut wrong = self.without(&others, index + 1, count - 1, length)?;
            wrong.insert(0, *index);
            Some(wrong)
        })
    }

    fn is_consistent(&self, fragments: &Shards, length: usize) -> bool {
        let checks = self.encode(&self.decode(fragments, length), length);
        checks.iter().all(|(index, expected)| {
            let found = fragments.get(index);
            found.is_none_or(|found| *padded(found, length) == **expected)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::random::Random;

    fn stripe(data: usize, check: usize) -> (Code, Shards) {
        let (layout, coder) = (Layout::new(data, check), &REED_SOLOMON);
        let (code, mut random) = (Code { layout, coder }, Random::new(1));
        let mut shard = || Vec::from_iter((0..128).map(|_| random.bits() as u8)).into();
        let mut all: Shards = (0..data).map(|index| (index, shard())).collect();
        all.extend(code.encode(&all, 128));
        (code, all)
    }

    #[test]
    fn any_k_fragments_give_the_data() {
        for (data, check) in [(1, 0), (1, 1), (1, 3), (2, 1), (4, 2), (3, 3), (8, 2)] {
            let (code, all) = stripe(data, check);
            let subsets = (0_u32..1 << all.len()).filter(|it| it.count_ones() as usize >= data);
            for subset in subsets {
                let mut some = all.clone();
                some.retain(|index, _| subset & 1 << index != 0);
                assert!(code.decode(&some, 128).iter().eq(all.iter().take(data)));
            }
        }
    }

    /// Stored check fragments must stay valid when the library is updated.
    #[test]
    fn check_fragments_are_the_same_in_every_release() {
        let sums = [(2, 1), (4, 2), (1, 2), (3, 5), (8, 3)].map(|(data, check)| {
            let all = stripe(data, check).1;
            cmsl_base::wire::checksum(&Vec::from_iter(all.values().map(|it| &**it)))
        });
        assert_eq!(
            sums,
            [
                344_842_241,
                1_688_460_472,
                333_527_204,
                302_510_590,
                4_162_774_731
            ]
        );
    }

    #[test]
    fn wrong_fragments_are_found_up_to_half_the_check_fragments() {
        let found = |check, wrong: &[usize]| {
            let (code, mut all) = stripe(3, check);
            all.extend(wrong.iter().map(|it| (*it, vec![*it as u8; 128].into())));
            code.wrong_fragments(&all)
        };
        assert_eq!(found(1, &[]), Some(vec![]));
        assert_eq!(found(1, &[0]), None);
        assert_eq!(found(2, &[1]), Some(vec![1]));
        assert_eq!(found(2, &[4]), Some(vec![4]));
        assert_eq!(found(3, &[0, 2]), None);
        assert_eq!(found(4, &[0, 5]), Some(vec![0, 5]));
    }
}
