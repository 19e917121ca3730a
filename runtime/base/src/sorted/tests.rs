//! Compares the map and the sort with those of the standard library, on random operations.

use super::*;
use crate::random::Random;
use std::collections::BTreeMap;

/// Evaluates an expression for both maps, and asserts that the results are equal.
macro_rules! both {
    ($maps:ident, |$map:ident| $operation:expr) => {{
        let $map = &mut $maps.0;
        let ours = $operation;
        let $map = &mut $maps.1;
        assert_eq!(ours, $operation);
    }};
}

/// Takes items from the ends that the bits select.
fn from_both_ends<T>(mut items: impl DoubleEndedIterator<Item = T>, mut bits: u64) -> Vec<T> {
    Vec::from_iter(std::iter::from_fn(|| {
        bits = bits.rotate_left(1);
        if bits & 1 == 0 {
            items.next()
        } else {
            items.next_back()
        }
    }))
}

#[test]
fn map_behaves_like_the_standard_one() {
    let mut most_chunks = 0;
    for seed in 0..40 {
        let (mut random, mut maps) = (Random::new(seed), (SortedMap::new(), BTreeMap::new()));
        for _ in 0..1000 {
            let (key, bits) = (random.bits() % (4 << (seed % 10)), random.bits());
            let end = key + 1 + bits % (2 + seed * 4);
            let bound = |key, bits: u64| {
                [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][bits as usize % 3]
            };
            match random.bits() % 18 {
                0 => both!(maps, |map| map.insert(key, bits)),
                1..=3 => (key..end).for_each(|key| both!(maps, |map| map.insert(key, bits))),
                4 => (key..end).for_each(|key| both!(maps, |map| map.remove(&key))),
                5 => both!(maps, |map| (map.pop_first(), map.pop_last())),
                6 => both!(maps, |map| *map
                    .entry(key)
                    .and_modify(|it| *it ^= 1)
                    .or_insert(bits)),
                7 => both!(maps, |map| map.get_mut(&key).map(std::mem::take)),
                8 => both!(maps, |map| map.first_entry().map(|it| (
                    *it.key(),
                    *it.get(),
                    it.remove()
                ))),
                9 => both!(maps, |map| {
                    map.retain(|it, _| !(key..end).contains(it) && it % 9 != bits % 20);
                    map.len()
                }),
                10 => both!(maps, |map| {
                    let mut other = map.split_off(&key);
                    if bits & 1 == 0 {
                        std::mem::swap(map, &mut other);
                    }
                    (other.len(), Vec::from_iter(other))
                }),
                11 => both!(maps, |map| Vec::from_iter(map.iter_mut())),
                12 => both!(maps, |map| (
                    from_both_ends(map.keys(), bits),
                    map.values().len()
                )),
                14 => assert!(maps.0.iter_mut_from(&key).eq(maps.1.range_mut(key..))),
                15 => assert!(
                    maps.0
                        .extract(&|it| it % 8 == 0)
                        .eq(maps.1.extract_if(.., |_, it| *it % 8 == 0))
                ),
                13 => assert_eq!(maps.0, SortedMap::from_iter(maps.1.clone())),
                _ => both!(maps, |map| from_both_ends(
                    map.range((bound(key, bits), bound(end, bits >> 8))),
                    bits
                )),
            }
            both!(maps, |map| (
                map.len(),
                map.get(&key),
                map.first_key_value(),
                map.last_key_value()
            ));
            let chunks = &maps.0.chunks;
            assert!(
                chunks.len() == 1 || chunks.iter().all(|it| (1..=CHUNK_MAX).contains(&it.len()))
            );
            most_chunks = most_chunks.max(chunks.len());
        }
    }
    assert!(most_chunks > 10);
}

#[test]
fn sparse_map_gives_its_memory_back() {
    let mut map = SortedMap::from_iter((0..6400).map(|key| (key, ())));
    map.retain(|key, ()| key % 64 == 0);
    assert!(map.chunks.iter().map(Vec::capacity).sum::<usize>() <= 4 * map.len());
}

#[test]
fn sort_is_stable() {
    let mut random = Random::new(1);
    for length in 0..200 {
        let mut ours = Vec::from_iter((0..length).map(|index| (random.bits() % 20, index)));
        let mut expected = ours.clone();
        ours.order_by_key(|it| it.0);
        expected.sort_by_key(|it| it.0);
        assert_eq!(ours, expected);
    }
}
