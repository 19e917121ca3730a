//! Checks that `const` methods change no state.

use cmsl_parser::{Diagnostic, Span};

use super::effects;
use crate::checker::{Checker, Receiver};
use crate::codes::classes;
use crate::ir::{CallTarget, MethodId};

/// Checks every method that is declared `const` or overrides a `const` method.
pub(super) fn check(checker: &mut Checker<'_>) {
    for index in 0..checker.program.methods.len() {
        let id = MethodId::at(index);
        let Some(promise) = const_declaration(checker, id) else {
            continue;
        };
        let Some(place) = first_state_change(checker, id) else {
            continue;
        };
        let method = checker.program.method(id);
        let (is, help) = match method.is_const {
            true => ("is `const`", "remove either the `const` or the change"),
            false => (
                "overrides a `const` method",
                "remove either the `const` of the base method or the change",
            ),
        };
        let message = format!("`{}` {is} but changes state", method.name);
        let diagnostic = Diagnostic::new(classes::CONST_VIOLATION, place, message)
            .note("state is changed here")
            .label(promise, "declared `const` here")
            .help(help);
        checker.report(diagnostic);
    }
}

/// Returns the span of the nearest `const` declaration: the method's own, or that of a method it
/// overrides.
fn const_declaration(checker: &Checker<'_>, id: MethodId) -> Option<Span> {
    std::iter::successors(Some(id), |&id| checker.program.method(id).overrides)
        .map(|id| checker.program.method(id))
        .find(|method| method.is_const)
        .map(|method| method.span)
}

/// Returns the span of the method's first direct write to state or, if there is none, of its first
/// call that changes state.
fn first_state_change(checker: &Checker<'_>, id: MethodId) -> Option<Span> {
    let facts = effects::facts_of(checker, CallTarget::Method(id));
    let write = facts
        .writes
        .iter()
        .find(|write| write.receiver != Receiver::Fresh)
        .map(|write| write.span);
    let call = || {
        facts
            .calls
            .iter()
            .find(|call| {
                let callee = checker.program.effects_of(call.target);
                effects::through(callee, call).writes_state()
            })
            .map(|call| call.span)
    };
    write.or_else(call)
}
