//! Counts a class's initial values and invariants as part of its constructors, because every
//! constructor evaluates them.
//!
//! This takes two steps. Releases up to 0.2.0 considered only the first constructor of a class, and
//! a program that they accepted must still compile. The checks that report errors therefore run
//! after [`include_in_first`]. Warnings, the optimiser and the generated code use the complete
//! facts, after [`include_in_all`].

use crate::resolve::Checker;

/// Adds the facts of the initial values and invariants to each class's first constructor, except
/// for their assignments.
pub(super) fn include_in_first(checker: &mut Checker<'_>) {
    for (&(class, _), facts) in &checker.class_facts {
        let first = checker.program.class(class).constructors.first();
        if let Some(all) = first.and_then(|id| checker.constructor_facts.get_mut(id.index())) {
            all.include(facts);
        }
    }
}

/// Adds the facts that [`include_in_first`] left out. Returns whether there may have been any.
pub(super) fn include_in_all(checker: &mut Checker<'_>) -> bool {
    let mut has_added = false;
    for (&(class, _), facts) in &checker.class_facts {
        let constructors = &checker.program.class(class).constructors;
        has_added |= constructors.len() > 1 || !facts.writes.is_empty();
        for (position, id) in constructors.iter().enumerate() {
            if let Some(all) = checker.constructor_facts.get_mut(id.index()) {
                all.writes.extend(&facts.writes);
                if position > 0 {
                    all.include(facts);
                }
            }
        }
    }
    has_added
}
