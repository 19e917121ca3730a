//! Source code fingerprints: hashes of the tokens of a declaration and of everything that it uses.
//! Fingerprints show whether the code of a class, or one of its invariants, differs between two
//! versions of a program.
//!
//! Hosts store these values and compare them after an upgrade, so they are part of the data format:
//! a program must have the same fingerprints in every release of the compiler. They are therefore
//! computed from the source text and the resolved names alone, never from the intermediate
//! representation or the emitted Rust. `tests/compiler/fingerprint.rs` pins their values.

mod code;
mod graph;
mod hash;
mod invariants;
mod tokens;

use std::sync::Arc;

use cmsl_parser::ast;

use crate::checker::Checker;
pub(crate) use hash::Hash;
use tokens::Text;

/// Whether the program declares a server class. Other programs need no fingerprints.
pub(crate) fn are_needed(files: &[ast::File]) -> bool {
    files.iter().any(|file| has_server(&file.items))
}

fn has_server(items: &[Arc<ast::Item>]) -> bool {
    items.iter().any(|item| match &item.kind {
        ast::ItemKind::Class(class) => class.server.is_some(),
        ast::ItemKind::Module(module) => has_server(&module.items),
        _ => false,
    })
}

/// Computes the fingerprints and stores them in the checked program, which must have no errors.
/// Does nothing unless the checker recorded the resolved names in a symbol index.
pub(crate) fn compute(checker: &mut Checker<'_>) {
    let Some(index) = checker.index.take() else {
        return;
    };
    let text = Text::new(checker.sources, index.into_uses());
    let codes = code::of_classes(checker, &text);
    for (class, code) in checker.program.classes.iter_mut().zip(codes) {
        class.code = code;
    }
    store_invariants(checker, &text);
}

/// Stores only the fingerprints of invariants, which an editor needs to compare the program with
/// the deployed schema.
pub(crate) fn compute_for_editor(checker: &mut Checker<'_>, files: &[ast::File]) {
    if has_invariants(checker)
        && are_needed(files)
        && let Some(index) = checker.index.clone()
    {
        store_invariants(checker, &Text::new(checker.sources, index.into_uses()));
    }
}

fn has_invariants(checker: &Checker<'_>) -> bool {
    let mut classes = checker.program.classes.iter();
    classes.any(|class| !class.invariants.is_empty())
}

fn store_invariants(checker: &mut Checker<'_>, text: &Text<'_>) {
    if !has_invariants(checker) {
        return;
    }
    let hashes = invariants::of_classes(checker, text);
    for (class, hashes) in checker.program.classes.iter_mut().zip(hashes) {
        class.invariant_hashes = hashes;
    }
}
