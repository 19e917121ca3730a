//! Finds the operations in a body that matter to atomic blocks, other than its calls and writes.

use cmsl_parser::Span;

use crate::checker::ClassPart;
use crate::ir::{
    Block, Builtin, CallTarget, ClassId, ClassKind, Expr, ExprKind, Program, Stmt, StmtKind,
    Template,
};

/// The place where code runs on behalf of a block.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Side {
    Caller,
    Server,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Write,
    Print,
    Sleep,
    Extern,
    /// `invoke`, `accept`, and the result of a future.
    Future,
    /// A call of a method with `when`.
    Wait,
    Atomic,
    Create,
    Delete,
    DeleteThis,
    Timer,
    Blob,
    /// `keys`, `refresh` and `settle`.
    Uncertified,
    /// `find` and `contains`.
    Lookup,
}

impl Action {
    /// Whether a method that does this may wait for another server.
    pub fn uses_servers(self) -> bool {
        use Action::*;
        matches!(
            self,
            Future | Atomic | Create | Delete | Blob | Uncertified | Lookup
        )
    }

    /// Returns the words that follow "cannot" and the help, unless the action is allowed.
    pub fn refusal(self, side: Side) -> Option<(&'static str, &'static str)> {
        const OUTSIDE: &str = "do this before or after the block";
        Some(match self {
            Self::Lookup => return None,
            Self::Timer if side == Side::Server => return None,
            Self::Write => (
                "change an attribute or a global variable outside its servers",
                "the block may run several times: collect the value in a local variable, and store it \
                 after the block",
            ),
            Self::Print => ("print", "it may run several times: print after the block"),
            Self::Sleep => ("sleep", OUTSIDE),
            Self::Extern => (
                "call Rust code",
                "it may run several times: call it before or after the block",
            ),
            Self::Future => (
                "use futures",
                "call the method directly: a call whose result is unused does not wait",
            ),
            Self::Wait => (
                "call a method that has `when`",
                "wait before the block, and test the condition again in it",
            ),
            Self::Atomic => (
                "contain another one",
                "move the inner code into an ordinary function, and call that from both",
            ),
            Self::Create => (
                "create a server",
                "create it before the block, or use a key of a keyed server",
            ),
            Self::Delete | Self::DeleteThis => (
                "delete a server or a key",
                "mark it in the block, and delete it afterwards",
            ),
            Self::Timer => ("set or cancel a timer of its caller", OUTSIDE),
            Self::Blob => (
                "use the content of a blob",
                "write or read the blob outside the block, and pass only its reference",
            ),
            Self::Uncertified => ("use `keys`, `refresh` or `settle`", OUTSIDE),
        })
    }
}

/// Returns the initial values and the invariants that may be evaluated with a body.
pub(super) fn parts_of(program: &Program, target: CallTarget) -> Vec<(ClassId, ClassPart)> {
    match target {
        CallTarget::Constructor(id) => {
            let class = program.constructor(id).class;
            vec![
                (class, ClassPart::InitialValues),
                (class, ClassPart::Invariants),
            ]
        }
        CallTarget::Method(id) if program.method(id).checks_invariants => {
            let class = program.method(id).class;
            let related = program.ancestry(class).chain(program.family(class));
            related.map(|it| (it, ClassPart::Invariants)).collect()
        }
        CallTarget::Method(_) | CallTarget::Function(_) => Vec::new(),
    }
}

/// Returns the actions of a body, and of the expressions that are evaluated with it.
pub(super) fn in_body(program: &Program, target: CallTarget) -> Vec<(Action, Span)> {
    let mut found = in_block(program, &program.body_of(target).block);
    let conditions = match target {
        CallTarget::Function(id) => [&program.function(id).pre, &program.function(id).post],
        CallTarget::Method(id) => [&program.method(id).pre, &program.method(id).post],
        CallTarget::Constructor(id) => {
            [&program.constructor(id).pre, &program.constructor(id).post]
        }
    };
    for condition in conditions.into_iter().flatten() {
        in_expr(program, &condition.expr, &mut found);
    }
    let mut others: Vec<&Expr> = Vec::new();
    if let CallTarget::Constructor(id) = target {
        others.extend(
            program
                .constructor(id)
                .base_call
                .iter()
                .flat_map(|it| &it.1),
        );
    }
    for (class, part) in parts_of(program, target) {
        let class = program.class(class);
        match part {
            ClassPart::Invariants => others.extend(class.invariants.iter().map(|it| &it.expr)),
            ClassPart::InitialValues => {
                others.extend(class.fields.iter().flat_map(|it| &program.field(*it).init))
            }
        }
    }
    for expr in others {
        in_expr(program, expr, &mut found);
    }
    found
}

pub(super) fn in_block(program: &Program, block: &Block) -> Vec<(Action, Span)> {
    let mut found = Vec::new();
    block.each_stmt(&mut |stmt: &Stmt| {
        let action = match &stmt.kind {
            StmtKind::Atomic { .. } => Some(Action::Atomic),
            StmtKind::Delete(it) if matches!(it.kind, ExprKind::This) => Some(Action::DeleteThis),
            StmtKind::Delete(_) => Some(Action::Delete),
            _ => None,
        };
        found.extend(action.map(|it| (it, stmt.span)));
        stmt.expressions(&mut |expr| in_expr(program, expr, &mut found));
    });
    found
}

fn in_expr(program: &Program, expr: &Expr, found: &mut Vec<(Action, Span)>) {
    let is_external = |class| program.class(class).kind == ClassKind::External;
    expr.each(&mut |expr| {
        let action = match &expr.kind {
            ExprKind::Template(template, ..) if *template != Template::Format => Action::Print,
            ExprKind::Call(id, _) if program.function(*id).is_external => Action::Extern,
            ExprKind::CallMethod { method, .. } if is_external(program.method(*method).class) => {
                Action::Extern
            }
            ExprKind::New { constructor, .. }
                if is_external(program.constructor(*constructor).class) =>
            {
                Action::Extern
            }
            ExprKind::Invoke { .. } | ExprKind::Accept(_) | ExprKind::FutureResult(_) => {
                Action::Future
            }
            ExprKind::Server(_) => Action::Create,
            ExprKind::Find(..) => Action::Lookup,
            ExprKind::Timer(_) | ExprKind::Builtin(Builtin::Cancel, _) => Action::Timer,
            ExprKind::Builtin(Builtin::Sleep, _) => Action::Sleep,
            ExprKind::Builtin(Builtin::Blob(_), _) => Action::Blob,
            ExprKind::Builtin(Builtin::Keyed(it), _) if it.path() == "contains" => Action::Lookup,
            ExprKind::Builtin(Builtin::Keyed(_) | Builtin::Refresh | Builtin::Settle, _) => {
                Action::Uncertified
            }
            _ => return,
        };
        found.push((action, expr.span));
    });
}
