//! Lowers `atomic { … }`.

use std::collections::BTreeSet;

use cmsl_parser::{Span, ast};

use super::{Lower, typed};
use crate::checker::BlockFacts;
use crate::ir::{AssignOp, Block, ExprKind, LocalId, Place, PlaceRoot, Stmt, StmtKind};

impl<'a> Lower<'_, 'a> {
    /// The result first saves the variables that the block changes, so that each attempt can restore them.
    pub fn atomic(&mut self, body: &'a ast::Block, span: Span) -> (StmtKind, bool) {
        let first_local = self.locals.len();
        let (writes, calls) = (self.facts.writes.len(), self.facts.calls.len());
        let outer = std::mem::take(&mut self.changed_locals);
        let (body, reachable) = self.block(body);
        let changed = BTreeSet::from_iter(self.changed_locals.iter().copied());
        self.changed_locals.extend(outer);
        self.facts.effects.calls_servers = true;
        self.facts.blocks.push(BlockFacts {
            span,
            first_local,
            writes: self.facts.writes[writes..].to_vec(),
            calls: self.facts.calls[calls..].to_vec(),
        });
        let (mut statements, mut restore) = (Vec::new(), Vec::new());
        for id in changed.into_iter().filter(|it| it.index() < first_local) {
            let (save, back) = self.save(id, span);
            statements.push(Stmt::new(save, span));
            restore.push(Stmt::new(back, span));
        }
        let restore = Block {
            statements: restore,
            span,
        };
        let kind = StmtKind::Atomic { restore, body };
        if statements.is_empty() {
            return (kind, reachable);
        }
        statements.push(Stmt::new(kind, span));
        (StmtKind::Block(Block { statements, span }), reachable)
    }

    /// Returns the statements that save a variable and that restore it.
    fn save(&mut self, id: LocalId, span: Span) -> (StmtKind, StmtKind) {
        let local = &self.locals[id.index()];
        let (name, ty) = (format!("{}_before", local.name), local.ty);
        let copy = self.add_local(&name, span, ty);
        self.locals[copy.index()].is_used = true;
        let value = |id| typed(ExprKind::Local(id), ty, span);
        let save = StmtKind::Declare {
            local: copy,
            length: None,
            init: Some(value(id)),
        };
        let place = Place {
            root: PlaceRoot::Local(id),
            steps: Vec::new(),
            root_ty: ty,
            ty,
            span,
        };
        let (op, value) = (AssignOp::Set, value(copy));
        (save, StmtKind::Assign { place, op, value })
    }
}
