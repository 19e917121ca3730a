//! Turns syntax trees into a checked program. This is the phase between parsing and code
//! generation.
//!
//! It runs several passes over the whole program: declare all names, resolve the types of all
//! declarations, build the class hierarchy, type-check the bodies and lower them to the
//! intermediate representation, and propagate effects (such as changing state or calling a server)
//! from callees to callers. An error yields a [`Diagnostic`], and the erroneous code gets the type
//! `Poison`, which is compatible with every type and so causes no follow-on errors. Each error is
//! therefore reported once, and one run reports all independent errors. The submodules hold the
//! families of rules, each with its diagnostic codes and their explanations.

pub mod classes;
pub mod embedding;
pub mod names;
pub mod servers;
pub mod stored;
pub mod types;
pub mod unsupported;

mod construction;
mod consts;
mod deadlock;
mod effects;
mod foreign;
pub(crate) mod form;
mod recursion;
mod repeatable;
mod sharing;

use cmsl_parser::diagnostic::Code;
use cmsl_parser::{Diagnostic, Sources, ast};

use crate::fingerprint;
use crate::index::Index;
use crate::ir::{ClassId, Program};
use crate::resolve::Checker;
use form::SyntaxDamage;

/// All diagnostic codes of this crate, grouped by family.
pub static RULES: &[&[Code]] = &[
    names::NAMES,
    types::TYPES,
    classes::CLASSES,
    servers::SERVERS,
    unsupported::UNSUPPORTED,
    embedding::EMBEDDING,
    stored::STORED,
];

/// Checks the program that consists of `files`. `form` holds their syntax and import diagnostics.
///
/// Returns the new diagnostics, and the program if neither they nor `form` contain an error.
#[must_use]
pub fn check(
    sources: &Sources,
    files: &[ast::File],
    form: &[Diagnostic],
) -> (Option<Program>, Vec<Diagnostic>) {
    let mut checker = Checker::new(sources);
    checker.form = SyntaxDamage::new(sources, files, form);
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
    crate::optimise::optimise(&mut program);
    (Some(program), diagnostics)
}

/// Runs all passes and returns the sorted diagnostics, without follow-on errors.
pub(crate) fn run<'a>(checker: &mut Checker<'a>, files: &'a [ast::File]) -> Vec<Diagnostic> {
    checker.declare(files);
    checker.resolve();
    note_baseless(checker);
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
    construction::include_in_first(checker);
    effects::follow(checker);
    for method in &mut checker.program.methods {
        method.checks_invariants = method.is_public && method.effects.writes_state();
    }
    effects::check_replicated(checker);
    consts::check(checker);
    let rejected = sharing::check(checker);
    repeatable::check(checker);
    if construction::include_in_all(checker) {
        effects::follow(checker);
    }
    sharing::warn(checker, &rejected);
    deadlock::check(checker);
    recursion::mark(checker);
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

/// Records the classes that have an unresolved base, directly or indirectly. Their inherited
/// members and conversions are unknown, so errors about those must be suppressed.
fn note_baseless(checker: &mut Checker<'_>) {
    let mut baseless = Vec::new();
    for (source, id) in checker.class_sources.iter().zip((0..).map(ClassId::at)) {
        let base = source.class.and_then(|class| class.base.as_ref());
        let class = checker.program.class(id);
        if class.base.is_none() && (base.is_some() || checker.form.hides_base(class.span)) {
            baseless.extend(checker.program.family(id));
        }
    }
    for id in baseless {
        let class = checker.program.class(id);
        let source = checker.class_sources.get(id.index());
        let members = source.and_then(|source| source.class?.members.as_ref());
        let methods = class.methods.iter();
        let methods = methods.filter_map(|method| checker.method_sources.get(method.index()));
        let constructors = class.constructors.iter();
        let constructors =
            constructors.filter_map(|id| checker.constructor_sources.get(id.index()));
        let outside = methods
            .chain(constructors)
            .filter_map(|source| source.definition);
        let outside =
            outside.filter_map(|function| Some(function.head.to(function.body.as_ref()?.span)));
        let members = members.into_iter().flatten().map(|member| member.span);
        checker.form.lacks_base(&class.name, members.chain(outside));
    }
}

/// Default help texts, for diagnostics that were reported without a more specific one.
const GENERAL_HELP: [(Code, &str); 25] = [
    (
        names::UNKNOWN_NAME,
        "declare it, or import the file that declares it",
    ),
    (
        names::UNKNOWN_MEMBER,
        "declare it in the class, or use an existing member",
    ),
    (names::DUPLICATE_NAME, "rename one of the declarations"),
    (names::WRONG_KIND, "use a name of the expected kind"),
    (types::MISMATCH, "use a value of the expected type"),
    (
        types::ARGUMENT_COUNT,
        "pass one argument for each parameter",
    ),
    (
        types::NO_OVERLOAD,
        "pass arguments that match one of the overloads",
    ),
    (
        types::BAD_OPERANDS,
        "use operands of types that the operator supports",
    ),
    (
        types::CHAR_ARITHMETIC,
        "cast the char to an integer first: `(int) …`",
    ),
    (types::BAD_TEMPLATE, "write one `{}` for each argument"),
    (
        types::BAD_CAST,
        "write a function that converts between the two types",
    ),
    (
        types::OUT_OF_RANGE,
        "use a type that can represent the value",
    ),
    (
        types::NOT_CONSTANT,
        "use only literals, constants and operators",
    ),
    (types::CONSTANT_FAULT, "avoid overflow and division by zero"),
    (
        types::BAD_LENGTH,
        "use a non-negative length, or use a `list`",
    ),
    (
        types::NOT_ITERABLE,
        "iterate over a list, set, bag, map, array, string or group of objects",
    ),
    (types::STRAY_JUMP, "remove it, or move it into a loop"),
    (types::WRONG_RETURN, "remove it"),
    (
        types::UNREACHABLE,
        "remove it, or change the code that makes it unreachable",
    ),
    (types::NO_EFFECT, "use its value, or remove it"),
    (
        classes::BAD_INVERSE,
        "two relations can be inverses only if each refers to the other's class",
    ),
    (classes::BAD_MEMBER, "remove it"),
    (
        classes::NOT_DECLARED,
        "make the definition match the declaration",
    ),
    (servers::PROPERTY_TYPE, "use a value of the expected type"),
    (servers::PROPERTY_RANGE, "use a value in the allowed range"),
];

fn general_help(code: Code) -> &'static str {
    GENERAL_HELP
        .iter()
        .find(|(known, _)| *known == code)
        .map_or("`cmsl explain` describes this code", |(_, help)| help)
}
