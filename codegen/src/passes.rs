//! Turns syntax trees into a checked program. This is the driver of the passes between parsing and
//! code generation.
//!
//! It runs several passes over the whole program: declare all names, resolve the types of all
//! declarations, build the class hierarchy, type-check the bodies and lower them to the
//! intermediate representation, and propagate effects (such as changing state or calling a server)
//! from callees to callers. An error yields a [`Diagnostic`], and the erroneous code gets the type
//! `Poison`, which is compatible with every type and so causes no follow-on errors. Each error is
//! therefore reported once, and one run reports all independent errors.

use cmsl_parser::{Diagnostic, Sources, ast};

use crate::checker::{Checker, SyntaxDamage};
use crate::codes::general_help;
use crate::index::Index;
use crate::ir::Program;
use crate::{fingerprint, optimise};

/// Checks the program that consists of `files`. `form` holds their syntax and import diagnostics.
///
/// Returns the new diagnostics, and the program if neither they nor `form` contain an error.
#[must_use]
pub fn check(
    sources: &Sources,
    files: &[ast::File],
    form: &[Diagnostic],
) -> (Option<Program>, Vec<Diagnostic>) {
    check_with(sources, files, form, Tests::Omitted)
}

/// Whether the tests in the source code are part of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tests {
    /// The program is the same as if they had not been written.
    Omitted,
    /// If there are any, the program runs one of them in place of `main`.
    Included,
}

/// Like [`check`], which leaves the tests out.
#[must_use]
pub fn check_with(
    sources: &Sources,
    files: &[ast::File],
    form: &[Diagnostic],
    tests: Tests,
) -> (Option<Program>, Vec<Diagnostic>) {
    let mut checker = Checker::new(sources, SyntaxDamage::new(sources, files, form));
    checker.omits_tests = tests == Tests::Omitted;
    if checker.form.has_too_many_errors() {
        return (None, Vec::new());
    }
    checker.index = fingerprint::are_needed(files).then(Index::default);
    let diagnostics = run(&mut checker, files);
    if !checker.form.is_error_free() || diagnostics.iter().any(Diagnostic::is_error) {
        return (None, diagnostics);
    }
    fingerprint::compute(&mut checker);
    let mut program = checker.program;
    optimise::optimise(&mut program);
    (Some(program), diagnostics)
}

/// Runs all passes and returns the sorted diagnostics, without follow-on errors.
pub(crate) fn run<'a>(checker: &mut Checker<'a>, files: &'a [ast::File]) -> Vec<Diagnostic> {
    checker.declare(files);
    checker.resolve();
    if checker.program.types.has_unknown()
        && let Some(bodies) = &mut checker.bodies
    {
        // The result type of a `future` without a type argument may be inferred from another body,
        // so cached results may be stale.
        bodies.forget();
    }
    // A body with a syntax error may be the one that determines the result type of such a future.
    // In that case no semantic diagnostics are reported.
    let is_unknown = checker.program.types.has_unknown() && !checker.form.is_error_free();
    checker.lower();
    crate::check::run(checker);
    checker.program.types.settle();
    let mut diagnostics = std::mem::take(&mut checker.diagnostics);
    if checker.form.has_too_many_errors() || is_unknown {
        diagnostics.clear();
    }
    let is_reason = |wrong: &Diagnostic| !checker.form.is_follow_on_error(checker.sources, wrong);
    if !checker.form.is_error_free() || diagnostics.iter().any(|d| d.is_error() && is_reason(d)) {
        diagnostics.retain(is_reason);
    }
    for diagnostic in &mut diagnostics {
        let help = &mut diagnostic.help;
        help.get_or_insert_with(|| general_help(diagnostic.code).to_owned());
    }
    cmsl_parser::diagnostic::sort(&mut diagnostics);
    diagnostics
}
