//! Warns of code that is valid, but almost certainly not what its author meant.

use cmsl_parser::{Diagnostic, Span};

use super::Lower;
use crate::codes::{servers, types};
use crate::ir::{Builtin, ClassKind, Expr, ExprKind, Stmt, StmtKind};

impl Lower<'_, '_> {
    pub fn check_self_assignment(&mut self, target: &Expr, value: &Expr, span: Span) {
        if !is_same_variable(target, value) {
            return;
        }
        let name = self.checker.text(target.span);
        let warning = Diagnostic::new(
            types::SELF_ASSIGNMENT,
            span,
            format!("`{name}` is assigned to itself"),
        );
        let hides_attribute = matches!(target.kind, ExprKind::Local(_))
            && self
                .class
                .is_some_and(|class| self.checker.find_field(class, &name).is_some());
        self.report(match hides_attribute {
            true => warning
                .help(format!(
                    "the parameter hides the attribute: write `this->{name} = {name};`"
                ))
                .insert_before(target.span, "this->"),
            false => warning.help("assign another value, or remove the statement"),
        });
    }

    /// Warns of an operation on two constant integers that always raises an exception.
    pub fn check_overflow(&mut self, expr: &Expr) {
        let ExprKind::Binary(_, left, right) = &expr.kind else {
            return;
        };
        // Outside a body, such a constant is an error.
        if self.result.is_none() || !expr.ty.is_integer() {
            return;
        }
        let mut is_constant = |operand| matches!(self.checker.evaluate(operand), Ok(Some(_)));
        if is_constant(right)
            && is_constant(left)
            && let Err(fault) = self.checker.evaluate(expr)
        {
            let message = format!("this always raises `arithmetic_error`: {fault}");
            let warning = Diagnostic::new(types::CONSTANT_OVERFLOW, expr.span, message);
            let ty = self.show(expr.ty);
            self.report(
                warning
                    .note(format!("computed as `{ty}`"))
                    .help("change an operand, or compute in a wider type, as in `(long) a * b`"),
            );
        }
    }

    /// Warns of a loop in a server that sleeps until the server's own attributes change.
    pub fn check_polling(&mut self, stmt: &Stmt) {
        let class = self.class.map(|class| self.checker.program.class(class));
        let repeats = matches!(
            stmt.kind,
            StmtKind::While { .. } | StmtKind::DoWhile { .. } | StmtKind::For { .. }
        );
        if !repeats
            || !self.facts.effects.time
            || class.is_none_or(|it| it.kind != ClassKind::Server)
        {
            return;
        }
        let (mut sleep, mut reads, mut may_change) = (None, None, false);
        stmt.each_expr(&mut |expr| match &expr.kind {
            ExprKind::Builtin(Builtin::Sleep, _) => sleep = Some(expr.span),
            ExprKind::Builtin(builtin, _) => may_change |= builtin.has_surroundings(),
            ExprKind::Field(..) => reads = reads.or(Some(expr.span)),
            ExprKind::Step(..) | ExprKind::Accept(_) | ExprKind::FutureResult(_) => {
                may_change = true
            }
            _ => may_change |= expr.callee().is_some(),
        });
        let mut note = |stmt: &Stmt| {
            may_change |= matches!(stmt.kind, StmtKind::Assign { .. } | StmtKind::Mutate { .. });
        };
        if let StmtKind::For { step, .. } = &stmt.kind {
            step.iter().for_each(&mut note);
        }
        stmt.blocks(&mut |block| block.each_stmt(&mut note));
        if let (Some(sleep), Some(reads), false) = (sleep, reads, may_change) {
            let message = "this loop waits for a change that no call can make";
            self.report(
                Diagnostic::new(servers::POLLS_ITSELF, sleep, message)
                    .note("the server runs no other call meanwhile")
                    .label(reads, "so this never changes")
                    .help("remove the loop, and write `when (condition)` after the method's parameters"),
            );
        }
    }
}

fn is_same_variable(a: &Expr, b: &Expr) -> bool {
    match (&a.kind, &b.kind) {
        (ExprKind::This, ExprKind::This) => true,
        (ExprKind::Local(a), ExprKind::Local(b)) => a == b,
        (ExprKind::Global(a), ExprKind::Global(b)) => a == b,
        (ExprKind::Field(a, one), ExprKind::Field(b, other)) => {
            one == other && is_same_variable(a, b)
        }
        _ => false,
    }
}
