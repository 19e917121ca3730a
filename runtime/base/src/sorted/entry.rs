//! The place of one key in a [`SortedMap`].

use super::{Position, SortedMap};

pub enum Entry<'a, K, V> {
    Occupied(OccupiedEntry<'a, K, V>),
    Vacant(VacantEntry<'a, K, V>),
}

pub struct OccupiedEntry<'a, K, V>(&'a mut SortedMap<K, V>, Position);

pub struct VacantEntry<'a, K, V>(&'a mut SortedMap<K, V>, Position, K);

impl<K: Ord, V> SortedMap<K, V> {
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.find(&key) {
            Ok(position) => Entry::Occupied(OccupiedEntry(self, position)),
            Err(position) => Entry::Vacant(VacantEntry(self, position, key)),
        }
    }

    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        (self.len > 0).then_some(OccupiedEntry(self, (0, 0)))
    }
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn or_insert_with(self, value: impl FnOnce() -> V) -> &'a mut V {
        match self {
            Self::Occupied(OccupiedEntry(map, (chunk, index))) => {
                &mut map.chunks[chunk].as_mut_slice()[index].1
            }
            Self::Vacant(entry) => entry.insert(value()),
        }
    }

    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    pub fn and_modify(mut self, modify: impl FnOnce(&mut V)) -> Self {
        if let Self::Occupied(entry) = &mut self {
            modify(entry.get_mut());
        }
        self
    }
}

impl<K, V> OccupiedEntry<'_, K, V> {
    pub fn key(&self) -> &K {
        let Self(map, (chunk, index)) = self;
        &map.chunks[*chunk][*index].0
    }

    pub fn get(&self) -> &V {
        let Self(map, (chunk, index)) = self;
        &map.chunks[*chunk][*index].1
    }

    pub fn get_mut(&mut self) -> &mut V {
        let Self(map, (chunk, index)) = self;
        &mut map.chunks[*chunk][*index].1
    }

    pub fn remove(self) -> V {
        self.0.remove_at(self.1).1
    }
}

impl<'a, K, V> VacantEntry<'a, K, V> {
    pub fn insert(self, value: V) -> &'a mut V {
        let Self(map, position, key) = self;
        map.insert_at(position, key, value)
    }
}
