//! Decides whether the iterations of a loop that calls a server are independent, so that the calls
//! can be *pipelined*: sent without waiting for the earlier replies.
//!
//! The server call, its receiver and arguments, and the declarations that they need are hoisted
//! into a first loop that sends all calls. The rest of each iteration remains in a second loop that
//! processes the replies in order. This is only valid if neither part can observe the effects of
//! the other, and if the remaining code cannot exit the loop early.

use std::collections::BTreeSet;

use cmsl_parser::Span;

use super::access::{Accesses, Collector};
use super::conflict::RemainingAccesses;
use super::server_call;
use crate::ir::{
    Builtin, CallTarget, ClassId, Effects, Expr, ExprKind, Label, LocalId, MethodId, Obstacle,
    Program, Stmt, StmtKind, Template, Type,
};

/// A plan for splitting a loop.
pub(super) struct Plan {
    /// The index of the statement in the loop body that contains the call.
    pub position: usize,
    /// The indexes of the earlier declarations that the call depends on.
    pub needed: Vec<usize>,
    /// The return type of the call.
    pub result: Type,
}

pub(super) fn obstacle(span: Span, message: impl Into<String>) -> Obstacle {
    Obstacle {
        message: message.into(),
        span,
    }
}

/// Returns the plan for splitting a `for every` loop that calls servers, or the obstacle that
/// prevents it.
pub(super) fn examine(
    program: &Program,
    this: Option<ClassId>,
    stmt: &Stmt,
) -> Result<Plan, Obstacle> {
    let StmtKind::ForEvery {
        label, local, body, ..
    } = &stmt.kind
    else {
        return Err(obstacle(stmt.span, "this is not a `for every` loop"));
    };
    let statements = &body.statements;
    let position = only_call(statements)?;
    let holder = statements.get(position).unwrap_or(stmt);
    let call = unconditional_call(holder)?;
    let ExprKind::CallMethod {
        object,
        method,
        arguments,
        ..
    } = &call.kind
    else {
        return Err(obstacle(call.span, "this is not a call"));
    };
    callee(program, this, *method, call.span)?;
    for (stmt, number) in statements.iter().zip(0..) {
        stays(program, stmt, *label, number < position)?;
    }
    let sent: Vec<&Expr> = std::iter::once(&**object).chain(arguments).collect();
    let needed = needed(statements, position, &sent);
    let mut moved = Collector::new(program, *local);
    for expr in &sent {
        moved.expr(expr);
    }
    for &number in &needed {
        if let Some(stmt) = statements.get(number) {
            moved.stmt(stmt);
        }
    }
    let moved = moved.found;
    moves(program, &moved, &sent, statements, &needed)?;
    let mut before = Collector::new(program, *local);
    let mut after = Collector::new(program, *local);
    for (stmt, number) in statements.iter().zip(0..) {
        if number < position && !needed.contains(&number) {
            before.stmt(stmt);
        } else if number == position {
            without_call(stmt, &mut after);
        } else if number > position {
            after.stmt(stmt);
        }
    }
    let stays = RemainingAccesses {
        before: before.found,
        after: after.found,
    };
    stays.against(program, &moved, &sent, *method)?;
    Ok(Plan {
        position,
        needed,
        result: call.ty,
    })
}

/// Returns the index of the statement that contains the server call. Fails unless there is exactly
/// one such call.
fn only_call(statements: &[Stmt]) -> Result<usize, Obstacle> {
    let mut places: Vec<(usize, Span)> = Vec::new();
    for (number, stmt) in statements.iter().enumerate() {
        stmt.each_expr(&mut |expr| {
            if server_call(expr).is_some() {
                places.push((number, expr.span));
            }
        });
    }
    match places.as_slice() {
        [(number, _)] => Ok(*number),
        [_, (_, second), ..] => Err(obstacle(
            *second,
            "this second call must wait for the reply to the first",
        )),
        [] => Err(obstacle(Span::default(), "the loop does not call a server")),
    }
}

/// Returns the server call in `stmt`. Fails unless the statement makes it unconditionally.
fn unconditional_call(stmt: &Stmt) -> Result<&Expr, Obstacle> {
    let mut found: Option<Result<&Expr, Span>> = None;
    // Use a loop here: a reference passed to a visitor closure cannot outlive the closure call.
    for expr in direct(stmt) {
        found = found.or_else(|| reach(expr));
    }
    match found {
        Some(Ok(call)) => Ok(call),
        Some(Err(span)) => Err(obstacle(span, "the call is conditional")),
        None => {
            let message = match stmt.kind {
                StmtKind::Try { .. } => "the call is inside a `try`",
                StmtKind::Atomic { .. } => "the call is inside an atomic block",
                StmtKind::If { .. } | StmtKind::Switch { .. } => "the call is conditional",
                StmtKind::Return(_) | StmtKind::Throw(_) => "this statement exits the loop",
                _ => "the call is inside an inner loop",
            };
            Err(obstacle(stmt.span, message))
        }
    }
}

/// Returns the expressions that a statement evaluates exactly once, before any nested block.
fn direct(stmt: &Stmt) -> Vec<&Expr> {
    match &stmt.kind {
        StmtKind::Expr(value)
        | StmtKind::If {
            condition: value, ..
        }
        | StmtKind::Switch { value, .. }
        | StmtKind::ForEach {
            collection: value, ..
        }
        | StmtKind::Assert {
            condition: value, ..
        }
        | StmtKind::Assign { value, .. } => vec![value],
        StmtKind::Declare {
            length: None,
            init: Some(init),
            ..
        } => vec![init],
        StmtKind::Mutate { arguments, .. } => arguments.iter().collect(),
        _ => Vec::new(),
    }
}

/// Finds the server call in an expression. Returns its span as an error if the call is not known to
/// be unconditional.
fn reach(expr: &Expr) -> Option<Result<&Expr, Span>> {
    if server_call(expr).is_some() {
        return Some(Ok(expr));
    }
    match &expr.kind {
        ExprKind::Convert(_, inner) | ExprKind::Unary(_, inner) | ExprKind::Element(inner, _) => {
            reach(inner)
        }
        ExprKind::Binary(_, left, right)
        | ExprKind::Compare(_, left, right)
        | ExprKind::Index(left, right) => reach(left).or_else(|| reach(right)),
        ExprKind::Builtin(_, arguments)
        | ExprKind::Template(_, _, arguments)
        | ExprKind::Call(_, arguments) => arguments.iter().find_map(reach),
        ExprKind::And(left, _) | ExprKind::Or(left, _) | ExprKind::Conditional(left, ..)
            if left.any(&|expr| server_call(expr).is_some()) =>
        {
            reach(left)
        }
        _ => {
            let mut place = None;
            expr.each(&mut |inner| {
                if server_call(inner).is_some() {
                    place = Some(Err(inner.span));
                }
            });
            place
        }
    }
}

/// Checks that the effects of the server method allow the calls to be pipelined.
fn callee(
    program: &Program,
    this: Option<ClassId>,
    method: MethodId,
    span: Span,
) -> Result<(), Obstacle> {
    let target = CallTarget::Method(method);
    let effects = program.effects_of(target);
    let name = program.signature(target);
    if effects.calls_servers || effects.manages_servers {
        let message = format!("`{name}` uses other servers, which could observe a different order");
        return Err(obstacle(span, message));
    }
    if effects.embedded {
        let message = format!("`{name}` calls Rust code, which could observe a different order");
        return Err(obstacle(span, message));
    }
    let owner = program.method(method).class;
    if program.class(owner).is_turns {
        let message = "each iteration must run within its own turn";
        return Err(obstacle(span, message));
    }
    if program.class(owner).is_blob_store {
        return Err(obstacle(
            span,
            "a failed call to a blob store must prevent the later ones",
        ));
    }
    let related =
        |class: ClassId| program.derives_from(class, owner) || program.derives_from(owner, class);
    if this.is_some_and(related) && effects.writes_state() {
        let message = format!("`{name}` may modify the object that runs this loop");
        return Err(obstacle(span, message));
    }
    Ok(())
}

/// Checks that a statement does not exit the loop, skip the call, or use servers in any other way.
/// `is_before` means that the statement precedes the call.
fn stays(program: &Program, stmt: &Stmt, label: Label, is_before: bool) -> Result<(), Obstacle> {
    let mut found = None;
    let mut inside: BTreeSet<Label> = BTreeSet::from([label]);
    let mut look = |stmt: &Stmt| {
        match &stmt.kind {
            StmtKind::While { label, .. }
            | StmtKind::DoWhile { label, .. }
            | StmtKind::For { label, .. }
            | StmtKind::ForEach { label, .. }
            | StmtKind::ForEvery { label, .. }
            | StmtKind::Switch { label, .. } => {
                inside.insert(*label);
            }
            _ => {}
        }
        let leaves = match &stmt.kind {
            StmtKind::Return(_) | StmtKind::Throw(_) | StmtKind::Rethrow => true,
            StmtKind::Break(target) => *target == label || !inside.contains(target),
            StmtKind::Continue(target) => {
                !inside.contains(target) || (is_before && *target == label)
            }
            _ => false,
        };
        if leaves {
            let message = "this statement may exit the loop or skip the call";
            found.get_or_insert(obstacle(stmt.span, message));
        }
        if let StmtKind::Delete(_) = stmt.kind {
            found.get_or_insert(obstacle(stmt.span, "a server is deleted here"));
        }
        if let Some(effect) = touches_servers(program, stmt) {
            found.get_or_insert(effect);
        }
    };
    look(stmt);
    stmt.blocks(&mut |block| block.each_stmt(&mut look));
    found.map_or(Ok(()), Err)
}

/// Finds any use of servers other than a direct call in the statement's own expressions.
fn touches_servers(program: &Program, stmt: &Stmt) -> Option<Obstacle> {
    let mut found = None;
    stmt.expressions(&mut |expr| {
        expr.each(&mut |expr| {
            let message = match &expr.kind {
                ExprKind::Server(_) | ExprKind::Find(..) => "servers are created or found here",
                ExprKind::Builtin(Builtin::Blob(_), _) => "a blob is used here",
                ExprKind::Builtin(Builtin::Keyed(_), _) => "the keys of a server are read here",
                ExprKind::Builtin(Builtin::Cancel, _) | ExprKind::Timer(_) => {
                    "a timer is used here"
                }
                ExprKind::Invoke { .. } | ExprKind::Accept(_) | ExprKind::FutureResult(_) => {
                    "this expression uses futures"
                }
                _ => match local_call(expr).map(|target| program.effects_of(target)) {
                    Some(effects) if uses_servers(effects) => "this call also uses servers",
                    _ => return,
                },
            };
            found.get_or_insert(obstacle(expr.span, message));
        });
    });
    found
}

fn uses_servers(effects: Effects) -> bool {
    effects.calls_servers || effects.manages_servers
}

/// Returns the target of a call that runs locally, as opposed to on a server.
fn local_call(expr: &Expr) -> Option<CallTarget> {
    match &expr.kind {
        ExprKind::Call(id, _) => Some(CallTarget::Function(*id)),
        ExprKind::New { constructor, .. } => Some(CallTarget::Constructor(*constructor)),
        ExprKind::CallMethod { method, .. } if server_call(expr).is_none() => {
            Some(CallTarget::Method(*method))
        }
        _ => None,
    }
}

/// Returns the indexes of the declarations before the call that it depends on, directly or
/// transitively.
fn needed(statements: &[Stmt], position: usize, sent: &[&Expr]) -> Vec<usize> {
    let mut used: BTreeSet<LocalId> = BTreeSet::new();
    let note = |expr: &Expr, used: &mut BTreeSet<LocalId>| {
        expr.each(&mut |expr| {
            if let ExprKind::Local(id) = expr.kind {
                used.insert(id);
            }
        });
    };
    for expr in sent {
        note(expr, &mut used);
    }
    let mut needed = Vec::new();
    for (number, stmt) in statements.iter().enumerate().take(position).rev() {
        if let StmtKind::Declare { local, init, .. } = &stmt.kind
            && used.contains(local)
        {
            needed.push(number);
            if let Some(init) = init {
                note(init, &mut used);
            }
        }
    }
    needed.reverse();
    needed
}

/// Checks that the hoisted code has no side effects and declares no arrays.
fn moves(
    program: &Program,
    moved: &Accesses,
    sent: &[&Expr],
    statements: &[Stmt],
    needed: &[usize],
) -> Result<(), Obstacle> {
    if let Some(write) = moved.writes.first() {
        return Err(obstacle(
            write.span,
            "the arguments of the call have side effects",
        ));
    }
    for &(target, span) in &moved.calls {
        let effects = program.effects_of(target);
        if effects.writes_state() || effects.embedded || effects.output {
            let message = format!(
                "`{}` computes an argument but has side effects",
                program.signature(target)
            );
            return Err(obstacle(span, message));
        }
    }
    let prints = |expr: &Expr| {
        matches!(
            expr.kind,
            ExprKind::Template(Template::Print | Template::Println | Template::Log(_), ..)
        )
    };
    let declarations = needed.iter().filter_map(|&number| statements.get(number));
    let mut found = None;
    for stmt in declarations {
        if let StmtKind::Declare {
            length: Some(length),
            ..
        } = &stmt.kind
        {
            found = Some(length.span);
        }
        stmt.each_expr(&mut |expr| {
            if prints(expr) {
                found = Some(expr.span);
            }
        });
    }
    if let Some(expr) = sent.iter().find(|expr| expr.any(&prints)) {
        found = Some(expr.span);
    }
    match found {
        Some(span) => Err(obstacle(
            span,
            "preparing the call prints output or declares an array",
        )),
        None => Ok(()),
    }
}

/// Collects the accesses of the statement that contains the call, excluding the call itself.
fn without_call(stmt: &Stmt, rest: &mut Collector<'_>) {
    let mut stmt = stmt.clone();
    stmt.expressions_mut(&mut blank_call);
    rest.stmt(&stmt);
}

fn blank_call(expr: &mut Expr) {
    if server_call(expr).is_some() {
        expr.kind = ExprKind::This;
        return;
    }
    expr.operands_mut(&mut blank_call);
}
