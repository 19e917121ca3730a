//! The local variables currently in scope, with fast lookup by name.

use std::collections::BTreeMap;

use crate::ir::LocalId;

/// A stack of the variables in scope, with the innermost last.
#[derive(Default)]
pub(super) struct Visible<'a> {
    order: Vec<(&'a str, LocalId)>,
    /// For each name, its indexes in `order`.
    places: BTreeMap<&'a str, Vec<usize>>,
}

impl<'a> Visible<'a> {
    pub fn len(&self) -> usize {
        self.order.len()
    }

    pub fn push(&mut self, name: &'a str, id: LocalId) {
        self.places.entry(name).or_default().push(self.order.len());
        self.order.push((name, id));
    }

    /// Removes all but the outermost `length` variables.
    pub fn truncate(&mut self, length: usize) {
        while self.order.len() > length {
            if let Some((name, _)) = self.order.pop()
                && let Some(places) = self.places.get_mut(name)
            {
                places.pop();
            }
        }
    }

    /// Returns the innermost variable called `name`.
    pub fn find(&self, name: &str) -> Option<LocalId> {
        self.find_since(0, name)
    }

    /// Like `find`, but only considers variables at index `start` or later.
    pub fn find_since(&self, start: usize, name: &str) -> Option<LocalId> {
        let &place = self.places.get(name)?.last()?;
        let &(_, id) = self.order.get(place).filter(|_| place >= start)?;
        Some(id)
    }

    pub fn names(&self) -> impl Iterator<Item = &'a str> {
        self.order.iter().map(|&(name, _)| name)
    }
}
