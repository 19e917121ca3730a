//! Bounds the time that a thread spends on freeing memory.
//!
//! The undo record of a small command can be the last owner of millions of values, for example after
//! an assignment to a large map. The host must not free all of them while it holds its lock.

use std::cell::{Cell, RefCell};

/// The number of elements that [`within_budget`] drops. They take a few milliseconds at most.
const BUDGET: usize = 32 << 10;
const UNLIMITED: usize = usize::MAX;

thread_local! {
    static LEFT: Cell<usize> = const { Cell::new(UNLIMITED) };
    static POSTPONED: RefCell<Vec<Box<dyn Send>>> = const { RefCell::new(Vec::new()) };
}

/// Runs `run`, and returns the values that it has dropped but had no time to free.
pub fn within_budget(run: impl FnOnce()) -> Vec<Box<dyn Send>> {
    LEFT.set(BUDGET);
    run();
    LEFT.set(UNLIMITED);
    POSTPONED.take()
}

/// Counts a value of `cost` elements that is about to be dropped. If it exceeds the budget, it is
/// postponed, and an empty value is left in its place.
#[inline]
pub(crate) fn limit<T: Default + Send + 'static>(value: &mut T, cost: usize) {
    match LEFT.get() {
        UNLIMITED => {}
        left if cost <= left => LEFT.set(left - cost),
        _ => postpone(Box::new(std::mem::take(value))),
    }
}

#[cold]
fn postpone(value: Box<dyn Send>) {
    POSTPONED.with_borrow_mut(|postponed| postponed.push(value));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::{List, Map};

    #[test]
    fn only_large_unshared_values_are_postponed() {
        let map_of = |entries: i64| {
            let mut map = Map::new();
            (0..entries).for_each(|key| map.set(key, List::from_iter([key])));
            map
        };
        let (small, large) = (map_of(1000), map_of(2 * BUDGET as i64));
        assert_eq!(within_budget(|| drop(small)).len(), 0);

        let mut changed = large.clone();
        changed.remove(&7);
        assert_eq!(within_budget(|| drop(large)).len(), 0);

        let mut outer = Map::new();
        outer.set(0_i64, changed);
        let postponed = within_budget(|| drop(outer));
        assert!((1..200).contains(&postponed.len()), "{}", postponed.len());
        drop(postponed);
        assert_eq!(within_budget(|| ()).len(), 0);
    }
}
