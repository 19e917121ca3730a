//! Lists the servers that a program creates, with their replica counts where these are known at
//! compile time, and says how else the program deals with servers.

use cmsl_parser::Span;

use crate::ir::{
    Block, Body, Catch, ClassKind, Expr, ExprKind, FaultModel, PredefinedClass, Program, Stmt,
    StmtKind,
};

/// A `server` expression.
#[derive(Clone, Debug)]
pub struct Creation {
    /// The name of the server class.
    pub class: String,
    /// The span of the expression.
    pub span: Span,
    /// The number of replicas of each server, if known at compile time.
    pub replicas: Option<u32>,
    /// The number of hosts that the cluster needs, if known at compile time.
    pub hosts: Option<u32>,
    /// Whether the server has `model byzantine`.
    pub is_byzantine: bool,
    /// The factor k in the kt + 1 replicas that tolerate t faults.
    pub replicas_per_fault: u32,
    /// The tolerance, if known at compile time.
    pub tolerance: Option<u32>,
    /// True if the expression is in `main` itself, and every run is known to evaluate it unless an
    /// exception comes first. False means unknown.
    pub is_certain: bool,
}

/// Returns all `server` expressions of a program. Those in functions come before those in classes.
#[must_use]
pub fn creations(program: &Program) -> Vec<Creation> {
    let mut found = Vec::new();
    let main = program.main.map(|id| &program.function(id).body.block);
    let mut certain = Vec::new();
    if let Some(main) = main {
        each_certain(main, &mut |expr| certain.extend(created(expr)));
    }
    each_expr(program, &mut |expr| {
        let ExprKind::Server(creation) = &expr.kind else {
            return;
        };
        found.push(Creation {
            class: program.class(creation.class).name.clone(),
            span: expr.span,
            replicas: creation.replicas_known,
            hosts: creation.hosts_needed,
            is_byzantine: creation.model == FaultModel::Byzantine,
            replicas_per_fault: creation.replicas_per_fault(program.class(creation.class).is_turns),
            tolerance: creation.tolerance_known,
            is_certain: certain.contains(&expr.span),
        });
    });
    found
}

/// Whether the program looks up existing servers with `find`.
#[must_use]
pub fn finds_servers(program: &Program) -> bool {
    let mut found = false;
    each_expr(program, &mut |expr| {
        found |= matches!(expr.kind, ExprKind::Find(..));
    });
    found
}

/// Whether the program has a `catch` that would catch `server_failed` or `outcome_unknown`.
#[must_use]
pub fn catches_failed_calls(program: &Program) -> bool {
    use PredefinedClass::{Exception, OutcomeUnknown, ServerFailed};
    let is_suitable = |catch: &Catch| {
        let kind = &program.class(catch.class).kind;
        matches!(
            kind,
            ClassKind::Predefined(Exception | ServerFailed | OutcomeUnknown)
        )
    };
    let mut found = false;
    let mut look = |stmt: &Stmt| {
        found |=
            matches!(&stmt.kind, StmtKind::Try { catches, .. } if catches.iter().any(is_suitable));
    };
    bodies(program).for_each(|body| body.block.each_stmt(&mut look));
    each_expr(program, &mut |expr| {
        if let ExprKind::Accept(accept) = &expr.kind
            && let Some(block) = accept.timeout.as_ref().and_then(|it| it.block.as_ref())
        {
            block.each_stmt(&mut look);
        }
    });
    found
}

fn created(expr: &Expr) -> Option<Span> {
    matches!(expr.kind, ExprKind::Server(_)).then_some(expr.span)
}

fn bodies(program: &Program) -> impl Iterator<Item = &Body> {
    program.targets().map(|target| program.body_of(target))
}

fn each_expr(program: &Program, each: &mut dyn FnMut(&Expr)) {
    for body in bodies(program) {
        body.block
            .each_stmt(&mut |stmt| stmt.expressions(&mut |expr| expr.each(each)));
    }
    for init in program
        .globals
        .iter()
        .filter_map(|global| global.init.as_ref())
    {
        init.each(each);
    }
}

/// Calls `each` for the unconditional expressions in a block's top-level declarations, assignments
/// and expression statements. Stops at the first statement that is or contains a `return` or
/// `throw`.
fn each_certain(block: &Block, each: &mut dyn FnMut(&Expr)) {
    for stmt in &block.statements {
        if matches!(
            stmt.kind,
            StmtKind::Declare { .. } | StmtKind::Expr(_) | StmtKind::Assign { .. }
        ) {
            stmt.expressions(&mut |expr| always(expr, each));
        } else if leaves(stmt) {
            return;
        }
    }
}

fn always(expr: &Expr, each: &mut dyn FnMut(&Expr)) {
    each(expr);
    match &expr.kind {
        ExprKind::And(left, _) | ExprKind::Or(left, _) => always(left, each),
        ExprKind::Conditional(condition, ..) => always(condition, each),
        _ => expr.operands(&mut |operand| always(operand, each)),
    }
}

/// Whether a statement may return or throw.
fn leaves(stmt: &Stmt) -> bool {
    let ends = |stmt: &Stmt| {
        matches!(
            stmt.kind,
            StmtKind::Return(_) | StmtKind::Throw(_) | StmtKind::Rethrow
        )
    };
    let mut found = ends(stmt);
    stmt.blocks(&mut |block| block.each_stmt(&mut |inner| found |= ends(inner)));
    found
}
