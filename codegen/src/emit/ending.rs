//! Generates the end of a function body, where the last statement becomes a tail expression instead
//! of a `return`.
//!
//! The same applies to the closure that wraps the body of a `try`. If a `return`, `break` or
//! `continue` leaves that closure, it evaluates to a `Flow` value that describes the jump.

use proc_macro2::TokenStream;
use quote::quote;

use super::attempt::for_each_block;
use super::body::{Attempt, BodyEmitter, Scope};
use super::literal::number;
use super::print::marker;
use crate::ir::{Block, Expr, ExprKind, Label, Literal, Stmt, StmtKind, SwitchCase, Type};

impl BodyEmitter<'_> {
    /// Generates the statements of a whole body, including its result.
    pub(super) fn whole(&mut self) -> TokenStream {
        for id in self.body.parameter_ids() {
            if self.body.locals[id.index()].is_mutable {
                self.declared(id);
            }
        }
        self.moves = super::moves::of(self.body, !self.may_move(), self.program());
        self.narrowed = super::narrowing::of(self.body);
        self.ending(&self.body.block.statements)
    }

    /// Generates statements that are in tail position of a body or closure.
    pub(super) fn ending(&mut self, statements: &[Stmt]) -> TokenStream {
        self.in_scope(|this| this.in_tail_position(statements))
    }

    fn in_tail_position(&mut self, statements: &[Stmt]) -> TokenStream {
        let Some((last, before)) = statements.split_last() else {
            return self.no_more();
        };
        let before: TokenStream = before.iter().map(|stmt| self.stmt(stmt)).collect();
        let (site, position) = (self.site_before(last), marker(last.span));
        let end = match &last.kind {
            StmtKind::Return(value) => {
                let value = self.returned(value.as_ref());
                quote!(#position #value)
            }
            StmtKind::Throw(object) => {
                let raised = self.thrown(object);
                quote!(#position Err(#raised))
            }
            StmtKind::Break(label) if self.crosses(*label) => {
                let number = number(label.0);
                quote!(#position Ok(Flow::Break(#number)))
            }
            StmtKind::Continue(label) if self.crosses(*label) => {
                let number = number(label.0);
                quote!(#position Ok(Flow::Continue(#number)))
            }
            StmtKind::Block(block) if self.diverges(last) => {
                let block = self.ending(&block.statements);
                quote!(#position { #block })
            }
            StmtKind::If {
                condition,
                then,
                otherwise: Some(otherwise),
            } if self.gives_a_result() || self.diverges(last) => {
                let condition = self.owned(condition).value();
                let then = self.ending(&then.statements);
                let otherwise = self.ending(&otherwise.statements);
                quote!(#position if #condition { #then } else { #otherwise })
            }
            StmtKind::Switch {
                label,
                value,
                cases,
            } if self.diverges(last) => {
                let switch = self.switch_with(*label, value, cases, Self::ending_of_case);
                quote!(#position #switch)
            }
            _ => {
                let stmt = self.without_site(last);
                let end = (!self.diverges(last)).then(|| self.no_more());
                quote!(#stmt #end)
            }
        };
        quote!(#before #site #end)
    }

    fn ending_of_case(&mut self, block: &Block) -> TokenStream {
        self.ending(&block.statements)
    }

    /// Generates the value that `return value` yields from the enclosing function or closure.
    fn returned(&mut self, value: Option<&Expr>) -> TokenStream {
        match self.attempt_around() {
            None | Some(Attempt::Body) => self.result_of(value),
            Some(Attempt::Crossed | Attempt::Straight) => {
                let value = match value {
                    Some(value) => self.returned_value(value).value(),
                    None => quote!(()),
                };
                quote!(Ok(Flow::Return(#value)))
            }
        }
    }

    /// Generates a `return` statement.
    pub(super) fn leave(&mut self, value: Option<&Expr>) -> TokenStream {
        let value = self.returned(value);
        quote!(return #value;)
    }

    /// Whether the code is in a body with a non-void result, so that control cannot fall off its
    /// end.
    fn gives_a_result(&self) -> bool {
        self.result != Type::Void && matches!(self.attempt_around(), None | Some(Attempt::Body))
    }

    /// Generates the tail expression for code that ends without a `return`.
    fn no_more(&self) -> TokenStream {
        match self.attempt_around() {
            None | Some(Attempt::Body) if self.result == Type::Void => quote!(Ok(())),
            None | Some(Attempt::Body) => quote!(Err(Raised::unreachable())),
            Some(Attempt::Straight) => quote!(Ok(())),
            Some(Attempt::Crossed) => quote!(Ok(Flow::Next)),
        }
    }

    /// Whether a jump to the loop or switch `to` leaves a closure.
    fn crosses(&self, to: Label) -> bool {
        for scope in self.scopes.iter().rev() {
            match scope {
                Scope::Attempt(_) => return true,
                Scope::Loop { label, .. } | Scope::Switch { label, .. } if *label == to => {
                    return false;
                }
                Scope::Loop { .. } | Scope::Switch { .. } => {}
            }
        }
        false
    }

    /// Whether rustc can tell that control never reaches the end of a block.
    pub(super) fn block_diverges(&self, block: &Block) -> bool {
        block.statements.iter().any(|stmt| self.diverges(stmt))
    }

    /// Whether rustc can tell that control never reaches the end of a statement.
    fn diverges(&self, stmt: &Stmt) -> bool {
        match &stmt.kind {
            StmtKind::Return(_)
            | StmtKind::Throw(_)
            | StmtKind::Rethrow
            | StmtKind::Break(_)
            | StmtKind::Continue(_) => true,
            StmtKind::Block(block) => self.block_diverges(block),
            StmtKind::If {
                then,
                otherwise: Some(otherwise),
                ..
            } => self.block_diverges(then) && self.block_diverges(otherwise),
            StmtKind::While {
                label,
                condition,
                body,
            } => is_true(condition) && !breaks(body, *label),
            StmtKind::For {
                label,
                condition,
                body,
                ..
            } => condition.as_ref().is_none_or(is_true) && !breaks(body, *label),
            StmtKind::Switch {
                label,
                value,
                cases,
            } => {
                let stays = |case: &SwitchCase| {
                    !case.falls_through
                        && self.block_diverges(&case.body)
                        && !breaks(&case.body, *label)
                };
                (cases.iter().any(|case| case.is_default) || self.is_exhaustive(value.ty, cases))
                    && cases.iter().all(stays)
            }
            _ => false,
        }
    }
}

fn is_true(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Literal(Literal::Boolean(true)))
}

/// Whether a block contains a `break` out of the loop or switch with this label.
fn breaks(block: &Block, label: Label) -> bool {
    block.statements.iter().any(|stmt| {
        let mut found = matches!(stmt.kind, StmtKind::Break(target) if target == label);
        for_each_block(stmt, &mut |_, block| found |= breaks(block, label));
        found
    })
}
