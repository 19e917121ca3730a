//! Counts a class's initial values and invariants as part of its constructors, because every
//! constructor evaluates them.
//!
//! This takes two steps. Releases up to 0.2.0 considered only the first constructor of a class, and
//! a program that they accepted must still compile and pass its contracts. The passes that can
//! report errors, and the choice of the methods that check invariants, therefore use the facts as
//! they are after [`include_in_first`]. Everything else uses the complete facts, after
//! [`include_in_all`].

use crate::checker::Checker;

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
