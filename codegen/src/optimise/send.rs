//! The optimiser splits a loop that calls a server into one loop that sends the calls and one that
//! processes the replies. This module builds the first loop, and the expressions with which the
//! second reads the replies.
//!
//! At most [`IN_FLIGHT_MAX`] calls are outstanding. At that limit, the first loop waits for the
//! oldest reply before it sends the next call.

use std::collections::BTreeMap;

use super::Rewriting;
use super::independent::Plan;
use super::split::{read, uses};
use crate::ir::{
    Accept, BinaryOp, Block, Comparison, Expr, ExprKind, Label, Literal, Local, LocalId, Mutation,
    Place, PlaceRoot, Stmt, StmtKind, Type, typed,
};

/// Maximum number of outstanding calls of one loop.
const IN_FLIGHT_MAX: i128 = 64;

/// Whether the loop's bounds are literals that give at most `IN_FLIGHT_MAX` iterations, so that all
/// calls can be in flight at once.
pub(super) fn fits_in_flight(low: &Expr, high: &Expr) -> bool {
    let number = |bound: &Expr| match bound.kind {
        ExprKind::Literal(Literal::Integer(number)) => Some(number),
        _ => None,
    };
    match (number(low), number(high)) {
        (Some(low), Some(high)) => high.saturating_sub(low) < IN_FLIGHT_MAX,
        _ => false,
    }
}

/// The generated list that holds the futures.
pub(super) struct Replies {
    pub local: LocalId,
    pub list: Type,
    pub future: Type,
    /// The list index of the future for the current iteration.
    pub position: Expr,
    /// Whether all calls can be in flight at once, so that the sending loop never has to wait.
    pub fits_in_flight: bool,
}

impl Replies {
    /// `replies[position]`
    fn at(&self, position: Expr) -> Expr {
        let span = position.span;
        let replies = Box::new(read(self.local, self.list, span));
        typed(
            ExprKind::Index(replies, Box::new(position)),
            self.future,
            span,
        )
    }

    /// Builds `replies[position]->result`, which replaces the call.
    pub fn result(&self, call: &Expr) -> Expr {
        let reply = self.at(self.position.clone());
        typed(ExprKind::FutureResult(Box::new(reply)), call.ty, call.span)
    }

    /// `if (position >= 64) accept (replies[position - 64], 1);`
    fn wait(&self) -> Stmt {
        let span = self.position.span;
        let expr = |kind, ty| Expr { kind, ty, span };
        let long = |number| expr(ExprKind::Literal(Literal::Integer(number)), Type::Long);
        let position = || Box::new(self.position.clone());
        let limit = || Box::new(long(IN_FLIGHT_MAX));
        let oldest = ExprKind::Binary(BinaryOp::Subtract, position(), limit());
        let accept = Accept {
            futures: Box::new(self.at(expr(oldest, Type::Long))),
            count: Box::new(long(1)),
            timeout: None,
        };
        let is_full = ExprKind::Compare(Comparison::GreaterOrEqual, position(), limit());
        let wait = Stmt::new(
            StmtKind::Expr(expr(ExprKind::Accept(accept), Type::Int)),
            span,
        );
        Stmt {
            kind: StmtKind::If {
                condition: expr(is_full, Type::Boolean),
                then: Block {
                    statements: vec![wait],
                    span,
                },
                otherwise: None,
            },
            span,
        }
    }

    /// `replies.append (invoke …)`
    fn append(&self, call: Expr) -> Option<Stmt> {
        let span = call.span;
        let ExprKind::CallMethod {
            object,
            method,
            arguments,
            ..
        } = call.kind
        else {
            return None;
        };
        let invoke = Expr {
            kind: ExprKind::Invoke {
                object,
                method,
                arguments,
            },
            ty: self.future,
            span,
        };
        let place = Place {
            root: PlaceRoot::Local(self.local),
            steps: Vec::new(),
            root_ty: self.list,
            ty: self.list,
            span,
        };
        let kind = StmtKind::Mutate {
            place,
            mutation: Mutation::ListAppend,
            arguments: vec![invoke],
        };
        Some(Stmt { kind, span })
    }
}

impl Rewriting<'_> {
    /// Builds the loop that sends the calls. It gets its own label and its own copies of the
    /// locals.
    pub fn sending(&mut self, stmt: &Stmt, plan: &Plan, replies: &Replies, call: Expr) -> Stmt {
        let mut first = stmt.clone();
        let StmtKind::ForEvery {
            label, local, body, ..
        } = &mut first.kind
        else {
            return first;
        };
        *label = Label(self.labels);
        self.labels = self.labels.saturating_add(1);
        let all = std::mem::take(&mut body.statements);
        let needed = all.into_iter().zip(0..);
        let needed = needed.filter(|(_, number)| plan.needed.contains(number));
        let wait = (!replies.fits_in_flight).then(|| replies.wait());
        body.statements = needed
            .map(|(stmt, _)| stmt)
            .chain(wait)
            .chain(replies.append(call))
            .collect();
        let mut names: BTreeMap<LocalId, LocalId> = BTreeMap::new();
        let copied = self.copy(*local, uses(&body.statements, *local));
        names.insert(*local, copied);
        *local = copied;
        for stmt in &mut body.statements {
            stmt.expressions_mut(&mut |expr| rename(expr, &names));
            stmt.blocks_mut(&mut |block| {
                block.each_stmt_mut(&mut |stmt| {
                    stmt.expressions_mut(&mut |expr| rename(expr, &names));
                });
            });
            if let StmtKind::Declare { local, .. } = &mut stmt.kind {
                let renamed = self.copy(*local, true);
                names.insert(*local, renamed);
                *local = renamed;
            }
        }
        first
    }

    /// Duplicates a local for the sending loop. The copy is immutable, because that loop never
    /// assigns to it.
    fn copy(&mut self, local: LocalId, is_used: bool) -> LocalId {
        let id = LocalId::at(self.locals.len());
        if let Some(local) = self.locals.get(local.index()).cloned() {
            self.locals.push(Local {
                is_mutable: false,
                is_used,
                ..local
            });
        }
        id
    }
}

fn rename(expr: &mut Expr, names: &BTreeMap<LocalId, LocalId>) {
    if let ExprKind::Local(id) = &mut expr.kind
        && let Some(&renamed) = names.get(id)
    {
        *id = renamed;
    }
    expr.operands_mut(&mut |operand| rename(operand, names));
}
