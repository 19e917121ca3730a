//! A sequence stored in a tree, for long lists that are shared or have elements inserted or removed.
//!
//! Each leaf is a *piece*: a range of a buffer. A piece can be arbitrarily long, so a flat list becomes
//! a rope in constant time. A write to a long piece that is shared cuts a short piece out of it, and
//! copies only that.

use crate::limits;
use crate::value::buffer::{Buffer, Element};
use crate::value::tree::{self, BRANCH_WIDTH, Children, Cursor, Leaf, Node, Summary};
use std::mem::needs_drop;
use std::ops::{Deref, Range};

#[derive(Clone, Default)]
pub struct Piece<T: Element> {
    pub buffer: Buffer<T>,
    pub range: Range<usize>,
}

#[derive(Clone, Default)]
pub struct Rope<T: Element> {
    children: Children<Piece<T>, usize>,
    length: usize,
}

impl<T: Element> Deref for Piece<T> {
    type Target = [T];

    #[inline]
    fn deref(&self) -> &[T] {
        self.buffer.get(self.range.clone()).unwrap_or_default()
    }
}

impl<T: Element> Leaf for Piece<T> {
    type Item = T;
    /// Copying this many elements takes a few hundred nanoseconds at most.
    const WIDTH: usize = match size_of::<T>() {
        size @ 1..64 if !needs_drop::<T>() => 4096 / size,
        _ => 64,
    };

    fn split_off(&mut self, at: usize) -> Self {
        let range = self.range.start + at..self.range.end;
        self.range.end = range.start;
        let buffer = self.buffer.clone();
        Self { buffer, range }
    }

    fn extend(&mut self, items: &[T]) {
        self.own(items.len()).extend(items);
        self.range.end += items.len();
    }
}

impl<T: Element> Piece<T> {
    fn of(buffer: Buffer<T>) -> Self {
        let range = 0..buffer.len();
        Self { buffer, range }
    }

    /// Whether the buffer is unique. If so, makes it end with this piece.
    fn is_extensible(&mut self) -> bool {
        let is_unique = self.buffer.is_unique();
        if is_unique {
            self.buffer.truncate(self.range.end);
        }
        is_unique
    }

    /// Appends to a unique buffer that ends with this piece, reusing the room before the piece if that is
    /// large.
    #[inline(never)]
    fn grow(&mut self, item: T) {
        let (start, length) = (self.range.start, self.range.len());
        if start <= length.max(Self::WIDTH) {
            self.buffer.push(item);
            return;
        }
        let (room, items) = self.buffer.unique_mut().split_at_mut(start);
        room[..length].swap_with_slice(items);
        room[length] = item;
        self.range = 0..length;
    }

    /// Makes the piece extensible, by copying it if necessary.
    fn own(&mut self, additional: usize) -> &mut Buffer<T> {
        if !self.is_extensible() {
            *self = Self::of(Buffer::of(self, self.len() + additional));
        }
        &mut self.buffer
    }

    fn insert(&mut self, offset: usize, item: T) {
        self.own(1);
        self.buffer.insert(self.range.start + offset, item);
        self.range.end += 1;
    }

    fn remove(&mut self, offset: usize)
    where
        T: Default,
    {
        if offset == 0 {
            self.range.start += 1;
            if !self.buffer.is_unique() {
                return;
            }
            if self.buffer.len() / 4 > self.len().max(Self::WIDTH) {
                *self = Self::of(Buffer::of(self, 2 * self.len()));
            } else if needs_drop::<T>()
                && let Some(removed) = self.buffer.unique_mut().get_mut(self.range.start - 1)
            {
                *removed = limits::unmetered(T::default);
            }
            return;
        }
        if offset + 1 < self.len() || self.is_extensible() {
            self.own(0);
            self.buffer.remove(self.range.start + offset);
        }
        self.range.end -= 1;
    }
}

impl<T: Element> Summary<Piece<T>> for usize {
    fn of(node: &Node<Piece<T>, usize>) -> usize {
        match node {
            Node::Leaf(piece) => piece.len(),
            Node::Branch(children) => children.iter().map(|(length, _)| length).sum(),
        }
    }

    fn count(&self) -> usize {
        *self
    }
}

/// Returns the child that holds an index, and the index within it. An index just past the end
/// belongs to the last child.
#[inline]
fn locate<N>(children: &[(usize, N)], length: usize, mut index: usize) -> (usize, usize) {
    let (last, last_length) = (
        children.len().saturating_sub(1),
        children.last().map_or(0, |it| it.0),
    );
    if let Some(offset) = index.checked_sub(length.wrapping_sub(last_length)) {
        return (last, offset);
    }
    for (at, (length, _)) in children.iter().enumerate() {
        if index < *length {
            return (at, index);
        }
        index -= length;
    }
    (last, index)
}

/// A change to the piece that holds an index.
enum Change<T> {
    /// Starts a new piece at the index.
    Cut,
    Insert(T),
    Remove,
    /// Removes the piece, which has this length.
    RemovePiece(usize),
}

/// Applies a change below a branch of `length` elements. The branch itself may become too wide.
fn apply<T: Element + Default>(
    children: &mut Children<Piece<T>, usize>,
    length: usize,
    index: usize,
    change: Change<T>,
) {
    let (at, offset) = locate(children, length, index);
    let Some((length, child)) = children.as_mut().get_mut(at) else {
        return;
    };
    let old_length = *length;
    *length = match change {
        Change::Cut => old_length,
        Change::Insert(_) => old_length + 1,
        Change::Remove => old_length - 1,
        Change::RemovePiece(count) => old_length - count,
    };
    let is_removal = *length < old_length;
    match (child, change) {
        (Node::Branch(inner), change) => {
            apply(inner, old_length, offset, change);
            if inner.len() >= BRANCH_WIDTH {
                tree::split(children, at, BRANCH_WIDTH / 2);
            }
        }
        (Node::Leaf(_), Change::Cut) if offset == 0 || offset == old_length => {}
        (Node::Leaf(_), Change::Cut) => tree::split(children, at, offset),
        (Node::Leaf(piece), Change::Insert(item)) => {
            if piece.len() < Piece::<T>::WIDTH || offset < old_length || piece.is_extensible() {
                return piece.insert(offset, item);
            }
            *length = old_length;
            let mut next = Piece::default();
            next.insert(0, item);
            children.insert(at + 1, (1, Node::Leaf(next)));
        }
        (Node::Leaf(piece), Change::Remove) => piece.remove(offset),
        (Node::Leaf(piece), Change::RemovePiece(_)) => *piece = Piece::default(),
    }
    if is_removal {
        tree::shrink(children, at);
    }
}

/// A rope that consists of one piece with a unique buffer, and can be changed at both ends without a search.
pub struct Queue<'a, T: Element> {
    piece: &'a mut Piece<T>,
    /// The lengths that the rope and its branch store.
    lengths: [&'a mut usize; 2],
}

impl<T: Element + Default> Queue<'_, T> {
    #[inline(always)]
    pub fn push(&mut self, item: T) {
        let Piece { buffer, range } = self.piece;
        match buffer.unique_mut().get_mut(range.end) {
            Some(spare) => *spare = item,
            None => self.piece.grow(item),
        }
        self.piece.range.end += 1;
        self.lengths.iter_mut().for_each(|length| **length += 1);
    }

    /// Removes the first element, which must not be the only one.
    #[inline(always)]
    pub fn pop(&mut self) {
        let Piece { buffer, range } = self.piece;
        if needs_drop::<T>() || buffer.len() / 4 > range.len().max(Piece::<T>::WIDTH) {
            self.piece.remove(0);
        } else {
            range.start += 1;
        }
        self.lengths.iter_mut().for_each(|length| **length -= 1);
    }
}

impl<T: Element + Default> Rope<T> {
    #[inline(always)]
    pub fn as_queue(&mut self) -> Option<Queue<'_, T>> {
        if self.children.len() != 1 || !self.children.is_unique() {
            return None;
        }
        let [(length, Node::Leaf(piece))] = self.children.unique_mut() else {
            return None;
        };
        let lengths = [length, &mut self.length];
        piece.buffer.is_unique().then_some(Queue { piece, lengths })
    }

    pub fn of(buffer: Buffer<T>) -> Self {
        if buffer.is_empty() {
            return Self::default();
        }
        let length = buffer.len();
        let children = Node::Leaf(Piece::of(buffer)).wrapped();
        Self { children, length }
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.length
    }

    #[inline]
    pub fn first(&self) -> Option<&T> {
        let mut children = &self.children;
        loop {
            match &children.first()?.1 {
                Node::Leaf(piece) => return piece.buffer.get(piece.range.start),
                Node::Branch(inner) => children = inner,
            }
        }
    }

    /// Returns a cursor over `before`, followed by the rope's elements.
    pub fn cursor<'a>(this: Option<&'a Self>, before: &'a [T]) -> Cursor<'a, Piece<T>, usize> {
        Cursor::new(before, this.map_or(&[], |rope| &rope.children))
    }

    /// Returns the piece that holds an index, and the index within it.
    #[inline]
    pub fn piece(&self, mut index: usize) -> Option<(&Piece<T>, usize)> {
        let (mut children, mut length) = (&self.children, self.length);
        loop {
            let at;
            (at, index) = locate(children, length, index);
            match children.get(at)? {
                (_, Node::Leaf(piece)) => return Some((piece, index)),
                (count, Node::Branch(inner)) => (children, length) = (inner, *count),
            }
        }
    }

    fn piece_mut(&mut self, mut index: usize) -> Option<(&mut Piece<T>, usize)> {
        let (mut children, mut length) = (&mut self.children, self.length);
        loop {
            let at;
            (at, index) = locate(children, length, index);
            match children.as_mut().get_mut(at)? {
                (_, Node::Leaf(piece)) => return Some((piece, index)),
                (count, Node::Branch(inner)) => (children, length) = (inner, *count),
            }
        }
    }

    /// Borrows at least one element for writing, starting at `index`.
    pub fn run_mut(&mut self, index: usize) -> Option<&mut [T]> {
        if !self.piece_mut(index)?.0.buffer.is_unique() {
            self.shorten(index);
        }
        let (piece, offset) = self.piece_mut(index)?;
        if !piece.buffer.is_unique() {
            piece.own(0);
        }
        let range = piece.range.start + offset..piece.range.end;
        piece.buffer.unique_mut().get_mut(range)
    }

    /// Cuts the piece that holds an index, if it is full, so that the index is in a short piece.
    fn shorten(&mut self, index: usize) {
        let half = Piece::<T>::WIDTH / 2;
        let Some((piece, offset)) = self.piece(index) else {
            return;
        };
        if piece.len() >= Piece::<T>::WIDTH {
            let start = index - offset % half;
            let end = (start + half).min(index - offset + piece.len());
            self.apply(start, Change::Cut);
            self.apply(end, Change::Cut);
        }
    }

    pub fn insert(&mut self, index: usize, item: T) {
        if self.length == 0 {
            *self = Self::of(Buffer::filled(item, 1));
            return;
        }
        if index < self.length {
            self.shorten(index);
        }
        self.apply(index, Change::Insert(item));
        self.length += 1;
    }

    pub fn remove(&mut self, index: usize) {
        if index > 0 && index + 1 < self.length {
            self.shorten(index);
        }
        self.apply(index, Change::Remove);
        self.shrink(1);
    }

    pub fn remove_range(&mut self, range: Range<usize>) {
        self.apply(range.start, Change::Cut);
        self.apply(range.end, Change::Cut);
        let mut left = range.len();
        while left > 0
            && let Some((piece, _)) = self.piece(range.start)
        {
            let count = piece.len();
            self.apply(range.start, Change::RemovePiece(count));
            self.shrink(count);
            left -= count;
        }
    }

    fn shrink(&mut self, removed: usize) {
        self.length -= removed;
        while let [(_, Node::Branch(only))] = &*self.children {
            self.children = only.clone();
        }
    }

    fn apply(&mut self, index: usize, change: Change<T>) {
        apply(&mut self.children, self.length, index, change);
        if self.children.len() >= BRANCH_WIDTH {
            self.children = Node::Branch(std::mem::take(&mut self.children)).wrapped();
            tree::split(&mut self.children, 0, BRANCH_WIDTH / 2);
        }
    }

    /// Returns the elements in one buffer.
    pub fn into_flat(self) -> Buffer<T> {
        if let [(length, Node::Leaf(piece))] = &*self.children
            && *length == piece.buffer.len()
        {
            return piece.buffer.clone();
        }
        let mut flat = Buffer::with_capacity(self.length);
        let mut cursor = Self::cursor(Some(&self), &[]);
        while let items @ [_, ..] = cursor.peek() {
            flat.extend(items);
            cursor.advance(items.len());
        }
        flat
    }
}
