//! Checks that server classes use no mutable global variables, directly or through calls.
//!
//! Such a use is an error. The uses that releases up to 0.2.0 overlooked, such as those in an
//! override of a called method, only cause a warning, because those programs must still compile.

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::diagnostic::Code;
use cmsl_parser::{Diagnostic, Span};

use super::effects;
use crate::checker::{Checker, Receiver};
use crate::codes::servers;
use crate::ir::{CallTarget, ClassId, ClassKind, GlobalId, MethodId};

/// The uses of global variables by server classes. Each has the location of the first use and, if
/// that is outside the class, the location of the call that leads there.
pub(super) type Uses = BTreeMap<(ClassId, GlobalId), (Span, Option<Span>)>;

/// Reports an error for each use that does not depend on an override, and returns those uses.
pub(super) fn check(checker: &mut Checker<'_>) -> Uses {
    let uses = uses(checker, &[]);
    report(checker, &uses, servers::SHARED_STATE, "uses");
    uses
}

/// Reports a warning for each use that is not among the `rejected` ones.
pub(super) fn warn(checker: &mut Checker<'_>, rejected: &Uses) {
    let mut uses = uses(checker, &effects::overriders(checker));
    uses.retain(|key, _| !rejected.contains_key(key));
    report(checker, &uses, servers::MAY_SHARE_STATE, "may use");
}

/// Finds the uses by all server classes. `overriders` holds the overrides to follow, by method.
fn uses(checker: &Checker<'_>, overriders: &[Vec<MethodId>]) -> Uses {
    let mut uses = Uses::new();
    if checker.program.globals.iter().all(|global| global.is_const) {
        return uses;
    }
    let touching = touching(checker, overriders);
    for id in (0..checker.program.classes.len()).map(ClassId::at) {
        if checker.program.class(id).kind == ClassKind::Server && checker.has_error_capacity() {
            search(checker, id, overriders, &touching, &mut uses);
        }
    }
    uses
}

/// Returns the direct overrides of `target`.
fn overrides(
    overriders: &[Vec<MethodId>],
    target: CallTarget,
) -> impl Iterator<Item = CallTarget> + use<'_> {
    let methods = match target {
        CallTarget::Method(id) => overriders.get(id.index()),
        CallTarget::Function(_) | CallTarget::Constructor(_) => None,
    };
    methods
        .into_iter()
        .flatten()
        .copied()
        .map(CallTarget::Method)
}

/// Returns the bodies that use a global variable, directly or through calls that stay within one
/// server. The search for each class visits only these bodies, and in a valid program it reaches
/// few of them.
fn touching(checker: &Checker<'_>, overriders: &[Vec<MethodId>]) -> BTreeSet<CallTarget> {
    let mut callers: BTreeMap<CallTarget, Vec<CallTarget>> = BTreeMap::new();
    let mut found: Vec<CallTarget> = Vec::new();
    for target in checker.program.targets() {
        let facts = effects::facts_of(checker, target);
        if !facts.globals.is_empty() {
            found.push(target);
        }
        let called = facts.calls.iter().map(|call| call.target);
        for callee in called.chain(overrides(overriders, target)) {
            if !is_of_server(checker, callee) {
                callers.entry(callee).or_default().push(target);
            }
        }
    }
    let mut touching: BTreeSet<CallTarget> = BTreeSet::new();
    while let Some(target) = found.pop() {
        if touching.insert(target) {
            found.extend(callers.get(&target).into_iter().flatten());
        }
    }
    touching
}

/// A body that a server may run.
#[derive(Clone, Copy)]
struct Visit {
    target: CallTarget,
    /// The call in the server class that leads to the body.
    from: Option<Span>,
    /// Whether `this` is the server itself, in which case no other class's override can run.
    is_on_server: bool,
}

/// Adds the uses by one server class to `uses`.
fn search(
    checker: &Checker<'_>,
    class: ClassId,
    overriders: &[Vec<MethodId>],
    touching: &BTreeSet<CallTarget>,
    uses: &mut Uses,
) {
    let mut seen = BTreeSet::new();
    let mut stack = Vec::new();
    for id in checker.program.ancestry(class) {
        let ancestor = checker.program.class(id);
        if id != class && ancestor.kind == ClassKind::Server {
            break;
        }
        let methods = ancestor.methods.iter().map(|&id| CallTarget::Method(id));
        let constructors = ancestor
            .constructors
            .iter()
            .map(|&id| CallTarget::Constructor(id));
        stack.extend(methods.chain(constructors).map(|target| Visit {
            target,
            from: None,
            is_on_server: true,
        }));
    }
    stack.reverse();
    while let Some(visit) = stack.pop() {
        if !touching.contains(&visit.target) || !seen.insert((visit.target, visit.is_on_server)) {
            continue;
        }
        let facts = effects::facts_of(checker, visit.target);
        for &(global, span) in &facts.globals {
            uses.entry((class, global)).or_insert((span, visit.from));
        }
        let overriding = overrides(overriders, visit.target)
            .filter(|_| !visit.is_on_server)
            .map(|target| Visit { target, ..visit });
        let called = facts.calls.iter().rev().map(|call| Visit {
            target: call.target,
            from: visit.from.or(Some(call.span)),
            is_on_server: visit.is_on_server && call.receiver == Receiver::This,
        });
        // Do not follow calls into server classes, because each of them is checked separately.
        let next = overriding.chain(called);
        stack.extend(next.filter(|next| !is_of_server(checker, next.target)));
    }
}

fn report(checker: &mut Checker<'_>, uses: &Uses, code: Code, verb: &str) {
    for (&(class, global), &(span, from)) in uses {
        let variable = checker.program.global(global);
        let name = checker.class_name(class);
        let message = format!(
            "server class `{name}` {verb} the shared variable `{}`",
            variable.name
        );
        let mut diagnostic = Diagnostic::new(code, span, message)
            .note("used here")
            .label(variable.span, "declared here, outside the class")
            .help("make it an attribute, pass it as an argument, or declare it `const`");
        if let Some(from) = from {
            diagnostic = diagnostic.label(from, format!("reached from `{name}` by this call"));
        }
        checker.report(diagnostic);
    }
}

fn is_of_server(checker: &Checker<'_>, target: CallTarget) -> bool {
    let owner = checker.program.owner_of(target);
    owner.is_some_and(|it| checker.program.class(it).kind == ClassKind::Server)
}
