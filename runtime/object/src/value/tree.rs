//! The nodes of the copy-on-write B+ trees behind maps and long lists.
//!
//! A branch stores a *summary* with each child: its number of elements and, in a map, its first
//! key. All leaves have the same depth, and no node but the root is empty.

use super::buffer::{Buffer, Element};
use std::ops::Deref;

/// A branch is split when it has this many children.
pub const BRANCH_WIDTH: usize = 32;

#[derive(Clone)]
pub enum Node<L: Element, S: Element> {
    Leaf(L),
    Branch(Children<L, S>),
}

pub type Children<L, S> = Buffer<(S, Node<L, S>)>;

pub trait Leaf: Element + Deref<Target = [Self::Item]> {
    type Item;
    /// Two leaves are merged only if the result has fewer elements than this.
    const WIDTH: usize;

    fn split_off(&mut self, at: usize) -> Self;
    fn extend(&mut self, items: &[Self::Item]);
}

pub trait Summary<L: Element>: Element {
    /// Summarises a node that is not empty.
    fn of(node: &Node<L, Self>) -> Self;

    /// Returns the number of elements.
    fn count(&self) -> usize;
}

impl<L: Leaf, S: Summary<L>> Node<L, S> {
    /// Returns the number of elements of a leaf, or of children of a branch.
    #[inline]
    pub fn width(&self) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.len(),
            Self::Branch(children) => children.len(),
        }
    }

    #[inline]
    pub fn full_width(&self) -> usize {
        match self {
            Self::Leaf(_) => L::WIDTH,
            Self::Branch(_) => BRANCH_WIDTH,
        }
    }

    fn height(&self) -> usize {
        match self {
            Self::Leaf(_) => 0,
            Self::Branch(children) => children.first().map_or(0, |(_, it)| it.height()) + 1,
        }
    }

    pub fn is(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Leaf(one), Self::Leaf(other)) => std::ptr::eq(&**one, &**other),
            (Self::Branch(one), Self::Branch(other)) => one.is(other),
            _ => false,
        }
    }

    /// Returns a branch whose only child is this node.
    pub fn wrapped(self) -> Children<L, S> {
        let mut children = Buffer::with_capacity(2);
        children.push((S::of(&self), self));
        children
    }
}

/// Splits a child, so that its first `kept` elements or children stay in it.
pub fn split<L: Leaf, S: Summary<L>>(children: &mut Children<L, S>, at: usize, kept: usize) {
    let Some((summary, child)) = children.as_mut().get_mut(at) else {
        return;
    };
    let right = match child {
        Node::Leaf(leaf) => Node::Leaf(leaf.split_off(kept)),
        Node::Branch(children) => Node::Branch(children.split_off(kept)),
    };
    *summary = S::of(child);
    children.insert(at + 1, (S::of(&right), right));
}

/// Removes a child that has become empty, or merges a small one with a neighbour.
pub fn shrink<L: Leaf, S: Summary<L>>(children: &mut Children<L, S>, at: usize) {
    let (own, full) = (children[at].1.width(), children[at].1.full_width());
    if own == 0 {
        children.remove(at);
        return;
    }
    let fits = |other: usize| other < children.len() && children[other].1.width() + own < full;
    let first = match own <= full / 4 {
        true if fits(at.wrapping_sub(1)) => at - 1,
        true if fits(at + 1) => at,
        _ => return,
    };
    let (_, right) = children.remove(first + 1);
    let (summary, left) = &mut children.as_mut()[first];
    match (&mut *left, &right) {
        (Node::Leaf(left), Node::Leaf(right)) => left.extend(right),
        (Node::Branch(left), Node::Branch(right)) => left.extend(right),
        _ => panic!("all leaves of a tree should have the same depth"),
    }
    *summary = S::of(left);
}

/// A position in a tree.
pub struct Cursor<'a, L: Leaf, S: Element> {
    /// The rest of the current leaf.
    items: &'a [L::Item],
    /// The nodes that follow it, for each level from the root down.
    later: Vec<&'a [(S, Node<L, S>)]>,
}

impl<'a, L: Leaf, S: Summary<L>> Cursor<'a, L, S> {
    /// Starts with `items`, and continues with the elements of `nodes`.
    pub fn new(items: &'a [L::Item], nodes: &'a [(S, Node<L, S>)]) -> Self {
        let later = if nodes.is_empty() {
            vec![]
        } else {
            vec![nodes]
        };
        Self { items, later }
    }

    fn next_node(&mut self) -> Option<&'a (S, Node<L, S>)> {
        while self.later.pop_if(|nodes| nodes.is_empty()).is_some() {}
        self.later.last()?.first()
    }

    fn skip_node(&mut self) -> Option<&'a Node<L, S>> {
        let (_, node) = self.next_node()?;
        self.later.last_mut()?.split_off_first();
        Some(node)
    }

    /// Descends into the next node. Returns false at the end of the tree.
    fn enter(&mut self) -> bool {
        match self.skip_node() {
            Some(Node::Leaf(leaf)) => self.items = leaf,
            Some(Node::Branch(children)) => self.later.push(children),
            None => return false,
        }
        true
    }

    /// Returns the next elements without advancing. The result is empty only at the end.
    #[inline]
    pub fn peek(&mut self) -> &'a [L::Item] {
        while self.items.is_empty() && self.enter() {}
        self.items
    }

    /// Advances by `count` elements.
    pub fn advance(&mut self, mut count: usize) {
        while count > self.items.len() {
            count -= std::mem::take(&mut self.items).len();
            match self.next_node() {
                None => return,
                Some((summary, _)) if summary.count() <= count => {
                    count -= summary.count();
                    self.skip_node();
                }
                Some(_) => drop(self.enter()),
            }
        }
        self.items = self.items.split_at(count).1;
    }

    /// Advances both cursors past the elements that their trees share at these positions, without
    /// reading them. It skips at most `limit` elements, and returns their number.
    pub fn skip_shared(&mut self, other: &mut Self, limit: usize) -> usize {
        let mut left = limit;
        while left > 0 {
            let has_moved = match (self.items, other.items) {
                ([], []) => match (self.next_node(), other.next_node()) {
                    (Some((summary, one)), Some((_, two)))
                        if one.is(two) && summary.count() <= left =>
                    {
                        left -= summary.count();
                        self.skip_node().and(other.skip_node()).is_some()
                    }
                    (Some((_, one)), Some((_, two))) if one.height() >= two.height() => {
                        self.enter()
                    }
                    (Some(_), Some(_)) => other.enter(),
                    _ => false,
                },
                ([], _) => self.enter(),
                (_, []) => other.enter(),
                (one, two) if std::ptr::eq(one.as_ptr(), two.as_ptr()) => {
                    let count = one.len().min(two.len()).min(left);
                    (self.items, other.items) = (one.split_at(count).1, two.split_at(count).1);
                    left -= count;
                    true
                }
                _ => false,
            };
            if !has_moved {
                break;
            }
        }
        limit - left
    }
}

impl<'a, L: Leaf, S: Summary<L>> Iterator for Cursor<'a, L, S> {
    type Item = &'a L::Item;

    #[inline]
    fn next(&mut self) -> Option<&'a L::Item> {
        self.peek();
        self.items.split_off_first()
    }
}

/// An iterator that owns a tree and yields its leaves.
pub struct Leaves<L: Element, S: Element>(Vec<(Children<L, S>, usize)>);

impl<L: Leaf, S: Summary<L>> Leaves<L, S> {
    pub fn new(children: Option<Children<L, S>>) -> Self {
        Self(children.into_iter().map(|children| (children, 0)).collect())
    }

    /// Skips the leaves before the element at `index`. Returns its index in the next leaf.
    pub fn seek(&mut self, mut index: usize) -> usize {
        while index > 0
            && let Some((children, at)) = self.0.last_mut()
        {
            for (summary, _) in &children[*at..] {
                match index.checked_sub(summary.count()) {
                    Some(rest) => (index, *at) = (rest, *at + 1),
                    None => break,
                }
            }
            let Some((_, Node::Branch(inner))) = children.get(*at) else {
                break;
            };
            let inner = inner.clone();
            *at += 1;
            self.0.push((inner, 0));
        }
        index
    }
}

impl<L: Leaf, S: Summary<L>> Iterator for Leaves<L, S> {
    type Item = L;

    fn next(&mut self) -> Option<L> {
        loop {
            let (children, at) = self.0.last_mut()?;
            *at += 1;
            match children.get(*at - 1).map(|(_, child)| child.clone()) {
                Some(Node::Leaf(leaf)) => return Some(leaf),
                Some(Node::Branch(children)) => self.0.push((children, 0)),
                None => drop(self.0.pop()),
            }
        }
    }
}
