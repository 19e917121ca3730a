//! Computes the [`Allocation`] of every body, so that only code that creates objects looks for garbage.

use std::collections::{BTreeMap, BTreeSet};

use crate::ir::{Allocation, CallTarget, ClassId, Expr, Program};

/// Propagates allocations from callees to callers until a fixed point is reached. A method also gets
/// the allocations of its overrides.
pub(super) fn compute(program: &mut Program, all: &[CallTarget]) {
    let mut callers: BTreeMap<CallTarget, BTreeSet<CallTarget>> = BTreeMap::new();
    for &caller in all {
        let mut note = |expr: &Expr| {
            if let Some(callee) = expr.callee() {
                callers.entry(callee).or_default().insert(caller);
            }
        };
        for stmt in &program.body_of(caller).block.statements {
            stmt.each_expr(&mut note);
        }
        for expr in outside_the_body(program, caller) {
            expr.each(&mut note);
        }
        if let Some(base) = base_constructor(program, caller) {
            callers.entry(base).or_default().insert(caller);
        }
    }
    // Allocations only grow, and in few steps, so each body is examined only a few times for each callee.
    let mut open: BTreeSet<CallTarget> = all.iter().copied().collect();
    let mut next = BTreeSet::new();
    while let Some(target) = open.pop_first() {
        let allocation = allocation_of(program, target);
        let mut raised = Some(target);
        while let Some(target) = raised
            && let Some(body) = program.body_of_mut(target)
            && body.allocation < allocation
        {
            body.allocation = allocation;
            next.extend(callers.get(&target).into_iter().flatten());
            raised = match target {
                CallTarget::Method(id) => program.method(id).overrides.map(CallTarget::Method),
                _ => None,
            };
        }
        if open.is_empty() {
            open = std::mem::take(&mut next);
        }
    }
}

fn allocation_of(program: &Program, target: CallTarget) -> Allocation {
    let body = program.body_of(target);
    let outside = outside_the_body(program, target).into_iter();
    let base = base_constructor(program, target).map(|base| program.body_of(base).allocation);
    let most = (outside.map(|expr| program.allocation_of(expr)).chain(base)).fold(
        program.allocation_in(&body.block.statements),
        Allocation::max,
    );
    match most {
        Allocation::Bounded if body.recurses => Allocation::Unbounded,
        _ => most,
    }
}

fn base_constructor(program: &Program, target: CallTarget) -> Option<CallTarget> {
    let CallTarget::Constructor(id) = target else {
        return None;
    };
    let (base, _) = program.constructor(id).base_call.as_ref()?;
    Some(CallTarget::Constructor(*base))
}

/// Returns the other expressions that a call evaluates: its contract, invariants and initial values.
fn outside_the_body(program: &Program, target: CallTarget) -> Vec<&Expr> {
    let mut found = Vec::new();
    let mut checked: Vec<ClassId> = Vec::new();
    let (pre, post) = match target {
        CallTarget::Function(id) => (&program.function(id).pre, &program.function(id).post),
        CallTarget::Method(id) => {
            let method = program.method(id);
            if method.checks_invariants {
                checked.extend(
                    program
                        .ancestry(method.class)
                        .chain(program.family(method.class)),
                );
            }
            (&method.pre, &method.post)
        }
        CallTarget::Constructor(id) => {
            let constructor = program.constructor(id);
            let fields = program.class(constructor.class).fields.iter();
            found.extend(fields.filter_map(|&id| program.field(id).init.as_ref()));
            found.extend(
                constructor
                    .base_call
                    .iter()
                    .flat_map(|(_, arguments)| arguments),
            );
            checked.push(constructor.class);
            (&constructor.pre, &constructor.post)
        }
    };
    let invariants = checked
        .into_iter()
        .flat_map(|id| &program.class(id).invariants);
    found.extend(
        pre.iter()
            .chain(post)
            .chain(invariants)
            .map(|condition| &condition.expr),
    );
    found
}
