//! Finds the methods that a server may call with `invoke`.
//!
//! A write to a register takes two steps, and a server makes the second only when it reads the result.
//! An invoked write would therefore be late, or never happen.

use std::collections::BTreeSet;

use cmsl_parser::Span;

use crate::check::effects::{facts_of, overriders};
use crate::checker::Checker;
use crate::ir::{CallTarget, ClassId, ClassKind, ExprKind, MethodId};

/// Returns each `invoke` in the code that a server can run.
pub(super) fn in_servers(checker: &Checker<'_>) -> Vec<(MethodId, Span)> {
    let (program, overriders) = (&checker.program, overriders(checker));
    let classes = (0..program.classes.len()).map(ClassId::at);
    let servers = classes.filter(|id| program.class(*id).kind == ClassKind::Server);
    let mut pending = Vec::new();
    for class in servers
        .flat_map(|id| program.ancestry(id))
        .map(|id| program.class(id))
    {
        pending.extend(class.methods.iter().copied().map(CallTarget::Method));
        pending.extend(
            class
                .constructors
                .iter()
                .copied()
                .map(CallTarget::Constructor),
        );
    }
    let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
    while let Some(target) = pending.pop() {
        if !program.effects_of(target).calls_servers || !seen.insert(target) {
            continue;
        }
        pending.extend(
            facts_of(checker, target)
                .calls
                .iter()
                .map(|call| call.target),
        );
        if let CallTarget::Method(id) = target {
            let others = overriders.get(id.index()).into_iter().flatten();
            pending.extend(others.copied().map(CallTarget::Method));
        }
        for stmt in &program.body_of(target).block.statements {
            stmt.each_expr(&mut |expr| {
                if let ExprKind::Invoke { method, .. } = expr.kind {
                    found.push((method, expr.span));
                }
            });
        }
    }
    found
}
