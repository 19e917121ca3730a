//! A copy-on-write B+ tree whose entries are sorted by key.

use super::{Difference, Entries};
use crate::value::Key;
use crate::value::buffer::{Buffer, Element};
use crate::value::tree::{self, Cursor, Leaf, Leaves, Summary};
use std::cmp::Ordering;
use std::ops::Range;

type Node<K, V> = tree::Node<Buffer<(K, V)>, First<K>>;

/// The first key of a node, and its number of entries.
#[derive(Clone)]
pub struct First<K>(K, usize);

#[derive(Clone)]
pub struct Sorted<K: Element, V: Element> {
    root: Node<K, V>,
    length: usize,
}

impl<K: Element, V: Element> Leaf for Buffer<(K, V)> {
    type Item = (K, V);
    const WIDTH: usize = 32;

    fn split_off(&mut self, at: usize) -> Self {
        Buffer::split_off(self, at)
    }

    fn extend(&mut self, items: &[(K, V)]) {
        Buffer::extend(self, items);
    }
}

impl<K: Element, V: Element> Summary<Buffer<(K, V)>> for First<K> {
    fn of(node: &Node<K, V>) -> Self {
        let key = match node {
            Node::Leaf(entries) => entries.first().map(|(key, _)| key),
            Node::Branch(children) => children.first().map(|(First(key, _), _)| key),
        };
        let key = key.expect("only the root should be empty");
        Self(key.clone(), count(node))
    }

    fn count(&self) -> usize {
        self.1
    }
}

fn count<K: Element, V: Element>(node: &Node<K, V>) -> usize {
    match node {
        Node::Leaf(entries) => entries.len(),
        Node::Branch(children) => children.iter().map(|(First(_, count), _)| count).sum(),
    }
}

/// Returns the entries of a node at these positions, of which there must be some. The result has the height
/// of the node, and shares all its nodes but those at the edges.
fn slice<K: Element, V: Element>(node: &Node<K, V>, positions: Range<usize>) -> Node<K, V> {
    let children = match node {
        Node::Leaf(entries) => return Node::Leaf(Buffer::of(&entries[positions], 0)),
        Node::Branch(children) => children,
    };
    let (mut parts, mut first) = (Buffer::default(), 0);
    for child @ (First(_, count), inner) in children.iter() {
        let start = positions.start.saturating_sub(first);
        let wanted = start..positions.end.saturating_sub(first).min(*count);
        if wanted.len() == *count {
            parts.push(child.clone());
        } else if !wanted.is_empty() {
            let part = slice(inner, wanted);
            parts.push((First::of(&part), part));
        }
        first += count;
    }
    Node::Branch(parts)
}

/// Returns the index of the child in which a key belongs.
#[inline]
fn route<K: Key, N>(children: &[(First<K>, N)], key: &K) -> usize {
    let later = children.get(1..).unwrap_or_default();
    later.partition_point(|(First(first, _), _)| first.order(key).is_le())
}

#[inline]
fn search<K: Key, V>(entries: &[(K, V)], key: &K) -> Result<usize, usize> {
    entries.binary_search_by(|(known, _)| known.order(key))
}

/// Whether an inserted or removed entry is the first or the last of a node.
#[derive(Clone, Copy)]
struct Edge {
    is_first: bool,
    is_last: bool,
}

impl Edge {
    fn of(at: usize, width: usize) -> Self {
        Self {
            is_first: at == 0,
            is_last: at + 1 == width,
        }
    }

    fn within(self, outer: Self) -> Self {
        Self {
            is_first: self.is_first && outer.is_first,
            is_last: self.is_last && outer.is_last,
        }
    }

    /// Returns the width that a full node keeps when it is split. Ascending keys leave full nodes.
    fn kept(self, width: usize) -> usize {
        if self.is_last { width - 1 } else { width / 2 }
    }
}

fn follows<K: Key>(key: &K, last: Option<&K>) -> bool {
    matches!(last, Some(last) if last.order(key).is_lt())
}

/// Returns `None` if the key was present. The node itself may become full. If it is the last of its
/// level, its end is tried first, because keys often ascend, and always do in a snapshot.
fn insert<K: Key, V: Element>(
    node: &mut Node<K, V>,
    is_last: bool,
    key: K,
    value: V,
) -> Option<Edge> {
    match node {
        Node::Leaf(entries) if is_last && follows(&key, entries.last().map(|it| &it.0)) => {
            entries.push((key, value));
            Some(Edge::of(entries.len() - 1, entries.len()))
        }
        Node::Leaf(entries) => match search(entries, &key) {
            Ok(at) => {
                *entries.as_mut().get_mut(at)? = (key, value);
                None
            }
            Err(at) => {
                entries.grow_slowly();
                entries.insert(at, (key, value));
                Some(Edge::of(at, entries.len()))
            }
        },
        Node::Branch(children) => {
            let at = match is_last && follows(&key, children.last().map(|it| &it.0.0)) {
                true => children.len() - 1,
                false => route(children, &key),
            };
            let outer = Edge::of(at, children.len());
            let (first, child) = children.as_mut().get_mut(at)?;
            let edge = insert(child, is_last && outer.is_last, key, value)?;
            first.1 += 1;
            if edge.is_first {
                *first = First::of(child);
            }
            let (edge, width) = (edge.within(outer), child.width());
            if width >= child.full_width() {
                tree::split(children, at, edge.kept(width));
            }
            Some(edge)
        }
    }
}

/// Returns the removed value, and whether its key was the first of the node.
fn remove<K: Key, V: Element>(node: &mut Node<K, V>, key: &K) -> Option<(V, bool)> {
    match node {
        Node::Leaf(entries) => {
            let at = search(entries, key).ok()?;
            Some((entries.remove(at).1, at == 0))
        }
        Node::Branch(children) => {
            let at = route(children, key);
            let (first, child) = children.as_mut().get_mut(at)?;
            let (value, was_first) = remove(child, key)?;
            first.1 -= 1;
            if was_first && child.width() > 0 {
                *first = First::of(child);
            }
            tree::shrink(children, at);
            Some((value, was_first && at == 0))
        }
    }
}

impl<K: Element, V: Element> Default for Sorted<K, V> {
    fn default() -> Self {
        Self {
            root: tree::Node::Leaf(Buffer::default()),
            length: 0,
        }
    }
}

impl<K: Key, V: Element> Sorted<K, V> {
    pub(super) fn cursor(&self) -> Cursor<'_, Buffer<(K, V)>, First<K>> {
        match &self.root {
            Node::Leaf(entries) => Cursor::new(entries, &[]),
            Node::Branch(children) => Cursor::new(&[], children),
        }
    }

    /// Returns the number of keys for which `is_below` holds. They must precede all others.
    pub(super) fn rank(&self, is_below: &dyn Fn(&K) -> bool) -> usize {
        let (mut node, mut rank) = (&self.root, 0);
        loop {
            match node {
                Node::Leaf(entries) => return rank + entries.partition_point(|it| is_below(&it.0)),
                Node::Branch(children) => {
                    let at = children[1..].partition_point(|(First(key, _), _)| is_below(key));
                    for (First(_, count), _) in &children[..at] {
                        rank += count;
                    }
                    node = &children[at].1;
                }
            }
        }
    }

    /// Returns the entries at these positions, which must exist.
    pub(super) fn slice(&self, positions: Range<usize>) -> Self {
        if positions.is_empty() {
            return Self::default();
        }
        let length = positions.len();
        let root = slice(&self.root, positions);
        let mut part = Self { root, length };
        part.lower_root();
        part
    }

    /// Maps the entries from position `start` on, which must not exceed the length.
    pub(super) fn into_mapped_from<R>(
        self,
        start: usize,
        map: impl Fn(&K, &V) -> R,
    ) -> impl Iterator<Item = R> {
        let (mut leaf, mut leaves, mut at) = match self.root {
            Node::Leaf(entries) => (entries, Leaves::new(None), start),
            Node::Branch(children) => {
                let mut leaves = Leaves::new(Some(children));
                let at = leaves.seek(start);
                (leaves.next().unwrap_or_default(), leaves, at)
            }
        };
        std::iter::from_fn(move || {
            if at == leaf.len() {
                (leaf, at) = (leaves.next()?, 0);
            }
            let (key, value) = leaf.get(at)?;
            at += 1;
            Some(map(key, value))
        })
    }

    fn lower_root(&mut self) {
        while let Node::Branch(children) = &self.root
            && let [(_, only)] = &**children
        {
            self.root = only.clone();
        }
    }
}

impl<K: Key, V: Element> Entries<K, V> for Sorted<K, V> {
    #[inline]
    fn len(&self) -> usize {
        self.length
    }

    fn is(&self, other: &Self) -> bool {
        self.root.is(&other.root)
    }

    fn entry(&self, key: &K) -> Option<(&K, &V)> {
        let mut node = &self.root;
        loop {
            match node {
                Node::Branch(children) => node = &children.get(route(children, key))?.1,
                Node::Leaf(entries) => {
                    let (key, value) = entries.get(search(entries, key).ok()?)?;
                    return Some((key, value));
                }
            }
        }
    }

    fn value_mut(&mut self, key: &K) -> Option<&mut V> {
        let mut node = &mut self.root;
        loop {
            match node {
                Node::Branch(children) => {
                    let at = route(children, key);
                    node = &mut children.as_mut().get_mut(at)?.1;
                }
                Node::Leaf(entries) => {
                    let at = search(entries, key).ok()?;
                    return Some(&mut entries.as_mut().get_mut(at)?.1);
                }
            }
        }
    }

    fn insert(&mut self, key: K, value: V) -> bool {
        let Some(edge) = insert(&mut self.root, true, key, value) else {
            return false;
        };
        self.length += 1;
        let width = self.root.width();
        if width >= self.root.full_width() {
            let root = std::mem::replace(&mut self.root, Node::Leaf(Buffer::default()));
            let mut children = root.wrapped();
            tree::split(&mut children, 0, edge.kept(width));
            self.root = Node::Branch(children);
        }
        true
    }

    fn remove(&mut self, key: &K) -> Option<V> {
        let (value, _) = remove(&mut self.root, key)?;
        self.length -= 1;
        self.lower_root();
        Some(value)
    }

    fn iter<'a>(&'a self) -> impl Iterator<Item = (&'a K, &'a V)>
    where
        V: 'a,
    {
        self.cursor().map(|(key, value)| (key, value))
    }

    fn last_key(&self) -> Option<&K> {
        let mut node = &self.root;
        loop {
            match node {
                Node::Branch(children) => node = &children.last()?.1,
                Node::Leaf(entries) => return Some(&entries.last()?.0),
            }
        }
    }

    fn into_mapped<R>(self, map: impl Fn(&K, &V) -> R) -> impl Iterator<Item = R> {
        self.into_mapped_from(0, map)
    }

    fn compare(&self, old: &Self, report: &mut dyn FnMut(&K, Difference<'_, V>) -> bool) {
        let (mut before, mut after) = (old.cursor(), self.cursor());
        loop {
            before.skip_shared(&mut after, usize::MAX);
            let order = match (before.peek().first(), after.peek().first()) {
                (None, None) => return,
                (Some((old, _)), Some((new, _))) => match old.order(new) {
                    Ordering::Equal if !old.is_identical(new) => Ordering::Less,
                    order => order,
                },
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
            };
            let old = order.is_le().then(|| before.next()).flatten();
            let new = order.is_ge().then(|| after.next()).flatten();
            let goes_on = match (old, new) {
                (Some((key, old)), Some((_, new))) => report(key, Difference::Kept(old, new)),
                (Some((key, old)), None) => report(key, Difference::Removed(old)),
                (None, Some((key, new))) => report(key, Difference::Added(new)),
                (None, None) => false,
            };
            if !goes_on {
                return;
            }
        }
    }
}
