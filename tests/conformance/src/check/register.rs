//! Checks that each cell of a register is linearizable.
//!
//! Every write has its own value, so a write and the reads of its value must be adjacent in the order.
//! The history is linearizable unless a read returns before its write is invoked, or two such groups each
//! have an operation that precedes one of the other (Gibbons and Korach).

use super::{Violation, order};
use crate::history::{Call, INITIAL, Operation, Outcome};
use std::collections::BTreeMap;

/// A write and the reads of its value.
#[derive(Default)]
struct Group<'a> {
    write: Option<&'a Operation>,
    reads: Vec<&'a Operation>,
}

impl<'a> Group<'a> {
    fn operations(&self) -> impl Iterator<Item = &'a Operation> {
        self.write.into_iter().chain(self.reads.clone())
    }

    /// Returns an operation of each group such that the first returned before the second was invoked.
    /// The first is absent for the initial value, which precedes everything.
    fn precedes(&self, other: &Self) -> Option<[Option<&'a Operation>; 2]> {
        let last = other.operations().max_by_key(|it| it.invoked)?;
        let first = self
            .write
            .and(self.operations().min_by_key(|it| it.returned));
        (first.is_none_or(|first| first.returned < last.invoked)).then_some([first, Some(last)])
    }
}

/// Checks the operations of a register, or those of a relay that calls one.
pub(crate) fn cells_are_linearizable(operations: &[Operation]) -> Result<(), Violation> {
    let mut cells: BTreeMap<i64, BTreeMap<i64, Group<'_>>> = BTreeMap::new();
    for operation in operations {
        match (operation.call, operation.value()) {
            (Call::Put(key, value), _) if !matches!(operation.outcome, Outcome::Failed(_)) => {
                cells
                    .entry(key)
                    .or_default()
                    .entry(value)
                    .or_default()
                    .write = Some(operation);
            }
            (Call::Get(key), Some(value)) => {
                let group = cells.entry(key).or_default().entry(value).or_default();
                group.reads.push(operation);
            }
            _ => {}
        }
    }
    cells.values().try_for_each(check_cell)?;
    order::linearizable(operations)
}

fn check_cell(groups: &BTreeMap<i64, Group<'_>>) -> Result<(), Violation> {
    for (value, group) in groups.iter().filter(|(value, _)| **value != INITIAL) {
        let is_early = |read: &&Operation| group.write.is_none_or(|it| read.returned < it.invoked);
        if let Some(read) = group.reads.iter().copied().find(is_early) {
            let what =
                format!("register: {value} was read, but its write has failed or came later");
            return Err(Violation::new(what, group.write.into_iter().chain([read])));
        }
    }
    for (index, one) in groups.values().enumerate() {
        for other in groups.values().skip(index + 1) {
            if let Some((first, second)) = one.precedes(other).zip(other.precedes(one)) {
                let what = "linearizability: each of two values of a cell came before the other";
                return Err(Violation::new(
                    what,
                    first.into_iter().chain(second).flatten(),
                ));
            }
        }
    }
    Ok(())
}
