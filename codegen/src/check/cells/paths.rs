//! Checks that a method writes its cell on every path that returns normally. A register runs a write
//! without the cell's old value, so it could not leave that value in place.

use std::collections::BTreeMap;

use cmsl_parser::Span;

use super::uses::{attribute_of, own_call};
use crate::ir::{Block, ClassId, Expr, MethodId, Program, Stmt, StmtKind, SwitchCase};

/// Maximum depth of calls that is followed.
const DEPTH_MAX: usize = 32;

/// Returns a `return`, or the end of the method, that may be reached without a write.
pub(super) fn exit_without_write(
    program: &Program,
    class: ClassId,
    method: MethodId,
) -> Option<Span> {
    let mut paths = Paths {
        program,
        class,
        always_writes: BTreeMap::new(),
        depth: 0,
        exit: None,
    };
    paths.exit_of(method)
}

/// Each method returns whether its code can complete without a write, given that none came before.
struct Paths<'a> {
    program: &'a Program,
    class: ClassId,
    always_writes: BTreeMap<MethodId, bool>,
    depth: usize,
    /// The first `return` without a write in the current method.
    exit: Option<Span>,
}

impl Paths<'_> {
    fn exit_of(&mut self, method: MethodId) -> Option<Span> {
        let (outer, method) = (self.exit.take(), self.program.method(method));
        self.depth += 1;
        let end = self.block(&method.body.block).then_some(method.span);
        self.depth -= 1;
        std::mem::replace(&mut self.exit, outer).or(end)
    }

    fn expr(&mut self, expr: &Expr) -> bool {
        let Some((method, _)) = own_call(self.program, self.class, expr) else {
            return true;
        };
        if self.depth < DEPTH_MAX && !self.always_writes.contains_key(&method) {
            self.always_writes.insert(method, false);
            let always = self.exit_of(method).is_none();
            self.always_writes.insert(method, always);
        }
        self.always_writes.get(&method) != Some(&true)
    }

    fn block(&mut self, block: &Block) -> bool {
        block.statements.iter().all(|stmt| self.stmt(stmt))
    }

    fn stmt(&mut self, stmt: &Stmt) -> bool {
        match &stmt.kind {
            StmtKind::Assign { place, .. } | StmtKind::Mutate { place, .. } => {
                attribute_of(place).is_none()
            }
            StmtKind::Expr(value)
            | StmtKind::Declare {
                init: Some(value), ..
            } => self.expr(value),
            StmtKind::Return(value) => {
                if value.as_ref().is_none_or(|value| self.expr(value)) {
                    self.exit.get_or_insert(stmt.span);
                }
                false
            }
            StmtKind::Throw(_) | StmtKind::Rethrow => false,
            // Loops and switches with a `break` count as completing without a write anyway.
            StmtKind::Break(_) | StmtKind::Continue(_) => false,
            StmtKind::Switch { cases, .. } => self.switch(cases),
            StmtKind::Block(_)
            | StmtKind::Try { .. }
            | StmtKind::If {
                otherwise: Some(_), ..
            } => self.any_block(stmt),
            _ => self.any_block(stmt) | true,
        }
    }

    fn any_block(&mut self, stmt: &Stmt) -> bool {
        let mut completes = false;
        stmt.blocks(&mut |block| completes |= self.block(block));
        completes
    }

    fn switch(&mut self, cases: &[SwitchCase]) -> bool {
        let mut completes = !cases.iter().any(|case| case.is_default);
        for (index, case) in cases.iter().enumerate() {
            let leaves = !case.falls_through || index + 1 == cases.len();
            completes |= self.block(&case.body) && leaves;
            case.body
                .each_stmt(&mut |stmt| completes |= matches!(stmt.kind, StmtKind::Break(_)));
        }
        completes
    }
}
