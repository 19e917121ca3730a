//! Checks waiting methods and timers.

use cmsl_parser::{Diagnostic, Span};

use super::effects::facts_of;
use crate::checker::Checker;
use crate::codes::servers;
use crate::ir::{
    CallTarget, ClassKind, Condition, Effects, ExprKind, Method, MethodId, Program, Template,
};

/// Marks the methods that timers call, which are entry points of their servers.
pub(super) fn mark_timer_targets(checker: &mut Checker<'_>) {
    let timers = checker
        .program
        .targets()
        .flat_map(|target| &facts_of(checker, target).timers);
    for (id, _) in timers.copied().collect::<Vec<_>>() {
        if let Some(method) = checker.program.methods.get_mut(id.index()) {
            method.is_timer_target = true;
        }
    }
}

pub(super) fn check(checker: &mut Checker<'_>) {
    let program = &checker.program;
    let mut found = Vec::new();
    for method in program.methods.iter().filter(|method| method.waits) {
        found.extend(misplaced(program, method));
        found.extend(method.pre.iter().filter_map(|it| unstable(program, it)));
    }
    for (id, span) in checker
        .program
        .targets()
        .flat_map(|target| &facts_of(checker, target).timers)
    {
        if program.method(*id).waits {
            let message = format!(
                "a timer cannot call `{}`, which has `when`",
                program.method(*id).name
            );
            let help = "call a method that tests the condition with `if`";
            found.push(Diagnostic::new(servers::BAD_TIMER, *span, message).help(help));
        }
    }
    // The analysis of cells reports registers.
    for created in &checker.replicated {
        let (Some(protocol), Some((what, span))) =
            (created.backoff, first_use(program, created.class))
        else {
            continue;
        };
        let message = format!(
            "`{}` {what}, so it cannot use `protocol backoff`",
            program.class(created.class).name
        );
        found.push(
            Diagnostic::new(servers::CANNOT_WAIT, protocol, message)
                .note("only callers run the methods of such a server")
                .label(span, format!("this {what}"))
                .help("remove `protocol backoff`"),
        );
    }
    checker.diagnostics.extend(found);
}

/// Returns a method or constructor of the class that waits or uses timers, and says which.
pub(super) fn first_use(
    program: &Program,
    class: crate::ir::ClassId,
) -> Option<(&'static str, Span)> {
    let methods = program
        .ancestry(class)
        .flat_map(|id| &program.class(id).methods);
    let methods = methods
        .map(|&id: &MethodId| program.method(id))
        .map(|it| (it.waits, it.effects, it.span));
    let constructors = program
        .class(class)
        .constructors
        .iter()
        .map(|&id| program.constructor(id));
    let mut all = methods.chain(constructors.map(|it| (false, it.effects, it.span)));
    all.find_map(|(waits, effects, span)| match (waits, effects.timers) {
        (true, _) => Some(("has a method with `when`", span)),
        (_, true) => Some(("uses timers", span)),
        _ => None,
    })
}

fn misplaced(program: &Program, method: &Method) -> Option<Diagnostic> {
    let (what, help) = match program.class(method.class).kind {
        ClassKind::Server if method.is_public => return None,
        ClassKind::Server => ("a private method", "declare it after `public:`"),
        _ => (
            "a method of an ordinary class",
            "declare the class as `server class`, or write `pre`",
        ),
    };
    let span = method.pre.last()?.span;
    Some(Diagnostic::new(servers::BAD_WAIT, span, format!("{what} cannot wait")).help(help))
}

/// Reports a condition whose value can change without a command, or that has an effect.
fn unstable(program: &Program, condition: &Condition) -> Option<Diagnostic> {
    let mut found = None;
    condition.expr.each(&mut |expr| {
        let effects = match (expr.callee(), &expr.kind) {
            (Some(CallTarget::Constructor(id)), _) => Effects {
                writes_this: false,
                ..program.constructor(id).effects
            },
            (Some(callee), _) => program.effects_of(callee),
            (None, _) => Effects::default(),
        };
        let is_stable = effects.is_read_only()
            && !effects.is_nondeterministic()
            && match &expr.kind {
                ExprKind::Builtin(crate::ir::Builtin::Printed, _) => true,
                ExprKind::Builtin(builtin, _) => !builtin.has_surroundings(),
                ExprKind::Template(template, ..) => *template == Template::Format,
                ExprKind::CallMethod { dispatch, .. } => {
                    *dispatch != crate::ir::Dispatch::MaybeServer
                }
                ExprKind::Step(..)
                | ExprKind::Server(_)
                | ExprKind::Find(..)
                | ExprKind::Invoke { .. }
                | ExprKind::Accept(_)
                | ExprKind::FutureResult(_)
                | ExprKind::Timer(_) => false,
                _ => true,
            };
        if !is_stable {
            found.get_or_insert(expr.span);
        }
    });
    let message = "the conditions of a waiting method can only read attributes and parameters";
    Some(
        Diagnostic::new(servers::BAD_WAIT, found?, message).help(
            "keep the result in an attribute; to wait for a time, let a timer set the attribute",
        ),
    )
}
