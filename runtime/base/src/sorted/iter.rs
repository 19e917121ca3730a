//! The iterators of a [`SortedMap`]. They avoid the standard adapters, which take long to compile.

use super::{Position, SortedMap};
use std::{slice, vec};

impl<K, V> SortedMap<K, V> {
    pub(super) fn between(&self, front: Position, back: Position) -> Range<'_, K, V> {
        Range {
            chunks: &self.chunks,
            front,
            back,
        }
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(self.between((0, 0), self.end()), self.len)
    }

    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.between((0, 0), self.end()), self.len)
    }

    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.between((0, 0), self.end()), self.len)
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut(self.chunks.iter_mut(), slice::IterMut::default())
    }

    /// Like `iter_mut`, for the entries from `key` on.
    pub fn iter_mut_from(&mut self, key: &K) -> IterMut<'_, K, V>
    where
        K: Ord,
    {
        let (Ok((chunk, index)) | Err((chunk, index))) = self.find(key);
        let mut chunks = self.chunks[chunk..].iter_mut();
        let first = chunks.next().map(|it| it[index..].iter_mut());
        IterMut(chunks, first.unwrap_or_default())
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    pub fn into_keys(self) -> impl Iterator<Item = K> {
        self.into_iter().map(|(key, _)| key)
    }

    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }
}

pub(super) fn successor<T>(chunks: &[Vec<T>], position: Position) -> Position {
    let (chunk, index) = position;
    match index + 1 == chunks[chunk].len() && chunk + 1 < chunks.len() {
        true => (chunk + 1, 0),
        false => (chunk, index + 1),
    }
}

pub struct Range<'a, K, V> {
    chunks: &'a [Vec<(K, V)>],
    front: Position,
    back: Position,
}

impl<K, V> Clone for Range<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<'a, K, V> Iterator for Range<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front == self.back {
            return None;
        }
        let (key, value) = &self.chunks[self.front.0].as_slice()[self.front.1];
        self.front = successor(self.chunks, self.front);
        Some((key, value))
    }

    fn last(mut self) -> Option<Self::Item> {
        self.next_back()
    }
}

impl<K, V> DoubleEndedIterator for Range<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.back = match self.back {
            back if back == self.front => return None,
            (chunk, 0) => (chunk - 1, self.chunks[chunk - 1].len() - 1),
            (chunk, index) => (chunk, index - 1),
        };
        let (key, value) = &self.chunks[self.back.0].as_slice()[self.back.1];
        Some((key, value))
    }
}

/// Defines an iterator over all entries, or over one field of each, that knows its length.
macro_rules! counted {
    ($name:ident, $item:ty $(, $field:tt)?) => {
        pub struct $name<'a, K, V>(Range<'a, K, V>, usize);

        impl<K, V> Clone for $name<'_, K, V> {
            fn clone(&self) -> Self {
                Self(self.0.clone(), self.1)
            }
        }

        impl<'a, K, V> Iterator for $name<'a, K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                self.1 = self.1.saturating_sub(1);
                let entry = self.0.next()?;
                Some(entry $(.$field)?)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                (self.1, Some(self.1))
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }
        }

        impl<K, V> DoubleEndedIterator for $name<'_, K, V> {
            fn next_back(&mut self) -> Option<Self::Item> {
                self.1 = self.1.saturating_sub(1);
                let entry = self.0.next_back()?;
                Some(entry $(.$field)?)
            }
        }

        impl<K, V> ExactSizeIterator for $name<'_, K, V> {}
    };
}

counted!(Iter, (&'a K, &'a V));
counted!(Keys, &'a K, 0);
counted!(Values, &'a V, 1);

pub struct IterMut<'a, K, V>(slice::IterMut<'a, Vec<(K, V)>>, slice::IterMut<'a, (K, V)>);

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.1.next() {
                return Some((key, value));
            }
            self.1 = self.0.next()?.iter_mut();
        }
    }
}

pub struct IntoIter<K, V>(vec::IntoIter<Vec<(K, V)>>, vec::IntoIter<(K, V)>);

impl<K, V> Iterator for IntoIter<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<(K, V)> {
        loop {
            if let Some(entry) = self.1.next() {
                return Some(entry);
            }
            self.1 = self.0.next()?.into_iter();
        }
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> Self::IntoIter {
        IntoIter(self.chunks.into_iter(), vec::IntoIter::default())
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}
