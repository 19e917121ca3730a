//! Generates statements. Each is preceded by a *marker*, from which the `print` module builds the
//! map from Rust lines to CMSL source positions.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::print::marker;
use crate::ir::{Block, Builtin, Expr, ExprKind, LocalId, Stmt, StmtKind, Type};

impl BodyEmitter<'_> {
    /// Generates the statements of a block, without braces.
    pub(super) fn block(&mut self, block: &Block) -> TokenStream {
        self.in_scope(|this| {
            block
                .statements
                .iter()
                .map(|stmt| this.stmt(stmt))
                .collect()
        })
    }

    pub(super) fn stmt(&mut self, stmt: &Stmt) -> TokenStream {
        let (site, stmt) = (self.site_before(stmt), self.without_site(stmt));
        quote!(#site #stmt)
    }

    /// Generates a statement without the garbage collection that may have to precede it.
    pub(super) fn without_site(&mut self, stmt: &Stmt) -> TokenStream {
        let position = marker(stmt.span);
        let tokens = self.unplaced(stmt);
        if tokens.is_empty() {
            return tokens;
        }
        let after = self.after_write(stmt);
        quote!(#position #tokens #after)
    }

    fn unplaced(&mut self, stmt: &Stmt) -> TokenStream {
        match &stmt.kind {
            StmtKind::Declare {
                local,
                length,
                init,
            } => self.declare(*local, length.as_ref(), init.as_ref()),
            StmtKind::Expr(expr) => self.effect(expr),
            StmtKind::Assign { place, op, value } => self.assign(place, *op, value),
            StmtKind::Mutate {
                place,
                mutation,
                arguments,
            } => self.mutate(place, *mutation, arguments),
            StmtKind::Block(block) => {
                let block = self.block(block);
                quote!({ #block })
            }
            StmtKind::If {
                condition,
                then,
                otherwise,
            } => self.conditional(condition, then, otherwise.as_ref()),
            StmtKind::While { .. }
            | StmtKind::DoWhile { .. }
            | StmtKind::For { .. }
            | StmtKind::ForEach { .. }
            | StmtKind::ForEvery { .. } => self.repetition(stmt),
            StmtKind::Switch {
                label,
                value,
                cases,
            } => self.switch(*label, value, cases),
            StmtKind::Break(label) => self.break_out(*label),
            StmtKind::Continue(label) => self.continue_with(*label),
            StmtKind::Return(value) => self.leave(value.as_ref()),
            StmtKind::Try { body, catches } => self.attempt(body, catches),
            StmtKind::Atomic { restore, body } => self.atomic(restore, body),
            StmtKind::Throw(object) => {
                let raised = self.thrown(object);
                quote!(return Err(#raised);)
            }
            StmtKind::Rethrow => quote!(return Err(raised.clone());),
            StmtKind::Assert {
                condition,
                text,
                message,
            } => self.check("assertion", condition, text, message.as_ref()),
            StmtKind::Delete(server) => {
                let server = self.borrowed_from_outside(server).value();
                quote!(delete(#server, cx)?;)
            }
        }
    }

    fn declare(
        &mut self,
        local: LocalId,
        length: Option<&Expr>,
        init: Option<&Expr>,
    ) -> TokenStream {
        let declared = &self.body.locals[local.index()];
        let name = self.locals[local.index()].clone();
        let ty = self.ty(declared.ty);
        let mutable = (declared.is_mutable && declared.is_used).then(|| quote!(mut));
        let value = match (init, length) {
            (Some(init), Some(length)) => {
                let length = self.owned(length).value();
                let init = self.owned(init).value();
                quote!(Array::new(#length)?.assigned(#init)?)
            }
            (Some(init), None) => self.owned(init).value(),
            (None, Some(length)) => {
                let length = self.owned(length).value();
                quote!(Array::new(#length)?)
            }
            (None, None) => self.emitter.zero(declared.ty),
        };
        self.declared(local);
        let inferred = init.is_some_and(shows_its_type) && length.is_none();
        let narrowing = self.narrowing(local);
        if inferred {
            quote!(let #mutable #name = #value; #narrowing)
        } else {
            quote!(let #mutable #name: #ty = #value; #narrowing)
        }
    }

    /// Generates an expression statement, whose value is discarded.
    fn effect(&mut self, expr: &Expr) -> TokenStream {
        if let ExprKind::Step(op, place) = &expr.kind
            && place.ty.is_number()
        {
            return self.step_stmt(*op, place);
        }
        let code = self
            .call_without_trial(expr, false)
            .unwrap_or_else(|| self.owned(expr));
        let is_fallible = code.is_fallible();
        let tokens = code.value();
        let is_call = matches!(
            expr.kind,
            ExprKind::Call(..)
                | ExprKind::CallMethod { .. }
                | ExprKind::Template(..)
                | ExprKind::Timer(_)
                | ExprKind::Builtin(Builtin::Sleep | Builtin::Blob(_), _)
        );
        if expr.ty == Type::Void || (is_call && is_fallible) {
            quote!(#tokens;)
        } else {
            quote!(let _ = #tokens;)
        }
    }

    fn conditional(
        &mut self,
        condition: &Expr,
        then: &Block,
        otherwise: Option<&Block>,
    ) -> TokenStream {
        let condition = self.owned(condition).value();
        let then = self.block(then);
        match otherwise {
            None => quote!(if #condition { #then }),
            Some(block) => {
                if let [
                    Stmt {
                        kind: StmtKind::If { .. },
                        ..
                    },
                ] = block.statements.as_slice()
                {
                    let chained = self.unplaced(&block.statements[0]);
                    // The next condition is printed on the line that closes this branch (`} else if
                    // …`), so the marker for that condition goes at the end of this branch.
                    let position = marker(block.statements[0].span);
                    let position = (!then.is_empty()).then_some(position);
                    return quote!(if #condition { #then #position } else #chained);
                }
                let otherwise = self.block(block);
                quote!(if #condition { #then } else { #otherwise })
            }
        }
    }

    /// Generates the `Result` that a function yields for `return value`.
    pub(super) fn result_of(&mut self, value: Option<&Expr>) -> TokenStream {
        let Some(value) = value else {
            return quote!(Ok(()));
        };
        if let (ExprKind::Local(id), true) = (&value.kind, self.may_move()) {
            let name = &self.locals[id.index()];
            return quote!(Ok(#name));
        }
        self.returned_value(value).outcome()
    }

    pub(super) fn returned_value(&mut self, value: &Expr) -> super::code::Code {
        self.call_without_trial(value, true)
            .unwrap_or_else(|| self.owned(value))
    }

    pub(super) fn thrown(&mut self, object: &Expr) -> TokenStream {
        let object = self.borrowed_from_outside(object).value();
        quote!(throw(#object, cx))
    }
}

/// Whether the type of the generated initialiser is evident to both a reader and rustc.
fn shows_its_type(init: &Expr) -> bool {
    match &init.kind {
        ExprKind::Literal(_) | ExprKind::Conditional(..) | ExprKind::Invoke { .. } => false,
        ExprKind::Convert(_, inner) => shows_its_type(inner),
        ExprKind::Unary(_, inner) | ExprKind::Binary(_, inner, _) => shows_its_type(inner),
        _ => true,
    }
}
