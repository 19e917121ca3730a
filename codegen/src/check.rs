//! The checks that need the whole program, and therefore run after all bodies are lowered.
//!
//! They propagate effects (such as changing state or calling a server) from callees to callers, and
//! then check the rules that depend on effects: `const` methods, shared variables, replay and
//! deadlocks.

mod atomic;
mod backoff;
mod cells;
mod construction;
mod consts;
mod copies;
mod deadlock;
mod effects;
mod hosts;
mod keyed;
mod migrations;
mod models;
mod reach;
mod reads;
mod recursion;
mod repeatable;
mod sharing;
mod storable;
mod turns;
mod waiting;

use crate::checker::Checker;

// The `cmsl` command makes these checks itself, because they need the runtime's schema.
pub use crate::codes::stored;

/// Runs all checks, and stores the effects of each function, method and constructor in the program.
pub(crate) fn run(checker: &mut Checker<'_>) {
    waiting::mark_timer_targets(checker);
    construction::include_in_first(checker);
    effects::follow(checker);
    for method in &mut checker.program.methods {
        method.checks_invariants = method.is_public && method.effects.writes_state();
    }
    effects::check_replicated(checker);
    record_protocols(checker);
    consts::check(checker);
    let rejected = sharing::check(checker);
    repeatable::check(checker);
    if construction::include_in_all(checker) {
        effects::follow(checker);
    }
    sharing::warn(checker, &rejected);
    storable::check(checker);
    reads::check(checker);
    copies::check(checker);
    cells::check(checker);
    backoff::check(checker);
    waiting::check(checker);
    atomic::check(checker);
    turns::check(checker);
    models::check(checker);
    hosts::check(checker);
    migrations::check(checker);
    // The warnings would repeat the error for a cycle.
    if !keyed::check(checker) {
        deadlock::check(checker);
    }
    recursion::mark(checker);
}

fn record_protocols(checker: &mut Checker<'_>) {
    for created in &checker.replicated {
        let class = checker.program.classes.get_mut(created.class.index());
        if let Some((class, protocol)) = class.zip(created.protocol) {
            class.protocols.insert(protocol);
        }
    }
}
