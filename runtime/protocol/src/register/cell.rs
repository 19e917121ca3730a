//! Cells and their tags, a replica's table of cells, and the encoding of a whole state.

use cmsl_base::wire_struct;
use std::collections::BTreeMap;
use std::sync::Arc;

use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// The version of a cell's value. No two writes have the same tag. The default is the tag of the value
/// that the constructor has left.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tag {
    /// One more than the highest count that the writer has seen.
    pub count: u64,
    /// The session of the writer.
    pub session: u128,
    /// The number of the write within that session.
    pub write: u64,
}

/// An attribute, or one key of a map attribute, with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    pub name: Arc<str>,
    pub tag: Tag,
    /// The delta that the write produced on the state that the constructor has left. A removed key
    /// keeps its cell, or an older value could return from another replica.
    pub value: Arc<[u8]>,
}

impl Cell {
    /// Returns the approximate size in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        32 + self.name.len() + self.value.len()
    }
}

/// The cells of one replica, in the order of their last change.
#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    /// The number of the last change of each cell.
    changes: BTreeMap<Arc<str>, u64>,
    /// For each of those numbers, the cell and whether a write quorum is known to have its tag.
    cells: BTreeMap<u64, (Cell, bool)>,
    bytes: usize,
}

impl Table {
    /// Returns the number of the last change.
    pub fn changes(&self) -> u64 {
        self.cells.keys().next_back().copied().unwrap_or(0)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn assert_invariants(&self) {
        assert_eq!(
            self.changes.len(),
            self.cells.len(),
            "each cell must have exactly one change"
        );
    }

    fn find(&self, name: &str) -> Option<&(Cell, bool)> {
        self.cells.get(self.changes.get(name)?)
    }

    pub fn tag(&self, name: &str) -> Tag {
        self.find(name).map_or(Tag::default(), |it| it.0.tag)
    }

    /// Enters a cell if its tag is higher than the known one. Returns the rise of its count if so.
    pub fn merge(&mut self, cell: &Cell) -> Option<u64> {
        let known = self.tag(&cell.name);
        if cell.tag <= known {
            return None;
        }
        let change = self.changes() + 1;
        let replaced = self.changes.insert(Arc::clone(&cell.name), change);
        let replaced = replaced.and_then(|change| self.cells.remove(&change));
        self.bytes = self.bytes + cell.size() - replaced.map_or(0, |(old, _)| old.size());
        self.cells.insert(change, (cell.clone(), false));
        Some(cell.tag.count - known.count)
    }

    /// Records that a write quorum has this tag, if the cell still has it.
    pub fn complete(&mut self, name: &str, tag: Tag) {
        let known = self.changes.get(name).and_then(|it| self.cells.get_mut(it));
        if let Some((cell, is_complete)) = known {
            *is_complete |= cell.tag == tag;
        }
    }

    pub fn is_complete(&self, name: &str, tag: Tag) -> bool {
        self.find(name)
            .is_some_and(|(cell, is_complete)| cell.tag == tag && *is_complete)
    }

    /// Returns the cells whose last change has a number above `change`, each with that number.
    pub fn since(&self, change: u64) -> impl Iterator<Item = (u64, &Cell)> {
        let later = self.cells.range(change.saturating_add(1)..);
        later.map(|(change, (cell, _))| (*change, cell))
    }
}

/// The state of a register server, as in a snapshot or a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct State {
    /// The delta of the constructor.
    pub base: Vec<u8>,
    pub cells: Vec<Cell>,
}

impl State {
    /// The first bytes of an encoded state. No other kind of snapshot begins with them.
    pub const PREFIX: [u8; 8] = *b"\xffcells\x00\x01";

    /// Encodes a state without collecting its cells first.
    pub fn encode<'a>(base: &[u8], cells: impl Iterator<Item = &'a Cell>) -> Vec<u8> {
        let mut to = Writer::new();
        to.raw(&Self::PREFIX);
        to.bytes(base);
        cells.for_each(|cell| cell.write(&mut to));
        to.into_bytes()
    }

    /// # Errors
    /// Fails if the bytes are not the result of [`State::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let rest = bytes.strip_prefix(&Self::PREFIX);
        let mut from = Reader::new(rest.ok_or(WireError::BadTag("cells"))?);
        let mut state = Self {
            base: from.value()?,
            cells: Vec::new(),
        };
        while from.remaining() > 0 {
            state.cells.push(from.value()?);
        }
        Ok(state)
    }
}

wire_struct!(Tag, 18, { count as Counter, session, write as Varint });

wire_struct!(Cell, Tag::BYTES_MIN + 2, { name, tag, value });
