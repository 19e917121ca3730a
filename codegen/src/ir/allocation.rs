//! The number of objects that code can create, which determines where it collects garbage.

use super::expr::{CallTarget, Dispatch, Expr, ExprKind};
use super::items::ClassKind;
use super::program::Program;
use super::stmt::{Stmt, StmtKind};
use super::types::Type;

/// An upper bound on the objects that code creates, including those of its callees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Allocation {
    #[default]
    None,
    /// No more than the size of the code and of the replies that it receives allow.
    Bounded,
    /// Any number, in a loop or by recursion.
    Unbounded,
}

impl Stmt {
    #[must_use]
    pub fn is_loop(&self) -> bool {
        matches!(
            self.kind,
            StmtKind::While { .. }
                | StmtKind::DoWhile { .. }
                | StmtKind::For { .. }
                | StmtKind::ForEach { .. }
                | StmtKind::ForEvery { .. }
        )
    }
}

impl Expr {
    /// Returns the code that this expression itself calls.
    #[must_use]
    pub fn callee(&self) -> Option<CallTarget> {
        match self.kind {
            ExprKind::Call(id, _) => Some(CallTarget::Function(id)),
            ExprKind::CallMethod { method, .. } | ExprKind::Invoke { method, .. } => {
                Some(CallTarget::Method(method))
            }
            ExprKind::New { constructor, .. } => Some(CallTarget::Constructor(constructor)),
            _ => None,
        }
    }
}

impl Program {
    /// Whether a value can refer to objects. Futures do not count, because the runtime tracks them.
    #[must_use]
    pub fn holds_references(&self, ty: Type) -> bool {
        match ty {
            Type::Class(id) => self.class(id).kind != ClassKind::External,
            Type::Future(_) => false,
            _ => (self.types.parts(ty).into_iter()).any(|inner| self.holds_references(inner)),
        }
    }

    /// Returns the allocation of an expression, including its operands.
    #[must_use]
    pub fn allocation_of(&self, expr: &Expr) -> Allocation {
        let mut most = match &expr.kind {
            ExprKind::New { size: Some(_), .. } => Allocation::Unbounded,
            ExprKind::New { .. } => Allocation::Bounded,
            ExprKind::Accept(accept) => {
                let timeout = accept.timeout.iter().filter_map(|it| it.block.as_ref());
                self.allocation_in(timeout.flat_map(|block| &block.statements))
            }
            _ if self.is_received(expr) && self.holds_references(expr.ty) => Allocation::Bounded,
            _ => Allocation::None,
        };
        if let Some(callee) = expr.callee() {
            most = most.max(self.body_of(callee).allocation);
        }
        expr.operands(&mut |operand| most = most.max(self.allocation_of(operand)));
        most
    }

    /// Whether the value can be a copy from a server or from Rust code, or a computed constant.
    fn is_received(&self, expr: &Expr) -> bool {
        match expr.kind {
            ExprKind::Call(id, _) => self.function(id).is_external,
            ExprKind::CallMethod {
                method, dispatch, ..
            } => {
                dispatch == Dispatch::MaybeServer
                    || self.class(self.method(method).class).kind == ClassKind::External
            }
            ExprKind::Global(id) => self.global(id).is_const,
            ExprKind::FutureResult(_) => true,
            _ => false,
        }
    }

    /// Returns the allocation of statements, including the nested ones.
    pub fn allocation_in<'s>(&self, statements: impl IntoIterator<Item = &'s Stmt>) -> Allocation {
        let of_one = |stmt: &Stmt| {
            // Catching an exception of the runtime or of a server creates its object.
            let mut most = match stmt.kind {
                StmtKind::Try { .. } | StmtKind::Atomic { .. } => Allocation::Bounded,
                _ => Allocation::None,
            };
            stmt.expressions(&mut |expr| most = most.max(self.allocation_of(expr)));
            stmt.blocks(&mut |block| most = most.max(self.allocation_in(&block.statements)));
            match most {
                Allocation::Bounded if stmt.is_loop() => Allocation::Unbounded,
                _ => most,
            }
        };
        statements.into_iter().map(of_one).max().unwrap_or_default()
    }
}
