//! Generates `try` statements. A CMSL exception is an `Err` in the generated code, so the body of
//! the `try` becomes a closure, and a `?` inside it leads to the `catch` clauses. A `return`,
//! `break` or `continue` cannot jump out of a closure. The closure therefore returns a `Flow` value
//! that describes the jump, and the code after it performs the jump.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::{Attempt, BodyEmitter, Scope};
use super::literal::number;
use crate::ir::{Block, Catch, Expr, ExprKind, Label, Stmt, StmtKind};

impl BodyEmitter<'_> {
    pub(super) fn attempt(&mut self, body: &Block, catches: &[Catch]) -> TokenStream {
        let jumps = Jumps::of(body);
        let crossed = jumps.returns || !jumps.labels.is_empty();
        self.scopes.push(Scope::Attempt(if crossed {
            Attempt::Crossed
        } else {
            Attempt::Straight
        }));
        let code = self.ending(&body.statements);
        self.scopes.pop();
        let catching = self.catches(catches);
        if !crossed {
            // A body that never completes has no final `Ok(())` from which rustc could infer the
            // closure's type.
            let ty = self.block_diverges(body).then(|| quote!(-> Outcome<()>));
            return quote!(
                if let Err(raised) = attempt(|| #ty { #code }) {
                    #catching
                }
            );
        }
        let arms = self.jump_arms(&jumps, |pattern| quote!(Ok(#pattern)));
        let result = self.ty(self.result);
        quote!(
            match attempt(|| -> Outcome<Flow<#result>> { #code }) {
                #arms
                Ok(_) => {}
                Err(raised) => { #catching }
            }
        )
    }

    /// Generates the arms of a `match` that perform the jumps out of a closure.
    pub(super) fn jump_arms(
        &mut self,
        jumps: &Jumps,
        wrap: fn(TokenStream) -> TokenStream,
    ) -> TokenStream {
        let mut arms = TokenStream::new();
        if jumps.returns {
            let leave = match self.attempt_around() {
                None | Some(Attempt::Body) => quote!(return Ok(value)),
                Some(_) => quote!(return Ok(Flow::Return(value))),
            };
            let pattern = wrap(quote!(Flow::Return(value)));
            arms.extend(quote!(#pattern => #leave,));
        }
        for (label, is_break) in &jumps.labels {
            let number = number(label.0);
            let (pattern, leave) = match is_break {
                true => (wrap(quote!(Flow::Break(#number))), self.break_out(*label)),
                false => (
                    wrap(quote!(Flow::Continue(#number))),
                    self.continue_with(*label),
                ),
            };
            arms.extend(quote!(#pattern => { #leave }));
        }
        arms
    }

    fn catches(&mut self, catches: &[Catch]) -> TokenStream {
        let mut tokens = TokenStream::new();
        for catch in catches {
            let class = self.emitter.class_path(catch.class, self.here);
            let caught = quote!(caught::<#class>(&raised, cx));
            let test = match catch.local.map(|local| self.pattern(local)) {
                Some(pattern) => quote!(let Some(#pattern) = #caught),
                None => quote!(#caught.is_some()),
            };
            // A `throw;` needs the exception even if no variable holds it.
            let (collector, body) = self.with_collector(|this| {
                this.in_scope(|this| {
                    catch
                        .local
                        .into_iter()
                        .for_each(|local| this.declared(local));
                    this.block(&catch.body)
                })
            });
            tokens.extend(quote!(if #test { #collector #body } else));
        }
        quote!(#tokens { return Err(raised); })
    }
}

/// The `return`, `break` and `continue` statements that leave the body of a `try`.
#[derive(Default)]
pub(super) struct Jumps {
    pub returns: bool,
    /// Jump targets outside the body, each with `true` for `break` and `false` for `continue`.
    labels: Vec<(Label, bool)>,
}

impl Jumps {
    pub fn of(block: &Block) -> Jumps {
        let mut jumps = Jumps::default();
        let mut inside = Vec::new();
        jumps.look(block, &mut inside);
        jumps
    }

    fn look(&mut self, block: &Block, inside: &mut Vec<Label>) {
        for stmt in &block.statements {
            match &stmt.kind {
                StmtKind::Return(_) => self.returns = true,
                StmtKind::Break(label) => self.jump(*label, true, inside),
                StmtKind::Continue(label) => self.jump(*label, false, inside),
                _ => {}
            }
            for_each_block(stmt, &mut |label, block| {
                inside.extend(label);
                self.look(block, inside);
                if label.is_some() {
                    inside.pop();
                }
            });
        }
    }

    fn jump(&mut self, label: Label, is_break: bool, inside: &[Label]) {
        if !inside.contains(&label) && !self.labels.contains(&(label, is_break)) {
            self.labels.push((label, is_break));
        }
    }
}

/// Visits the blocks directly inside a statement. The body of a loop or `switch` is passed with its
/// label.
pub(super) fn for_each_block(stmt: &Stmt, each: &mut dyn FnMut(Option<Label>, &Block)) {
    stmt.expressions(&mut |expr| for_each_timeout(expr, each));
    if let StmtKind::For { init, step, .. } = &stmt.kind {
        init.iter()
            .chain(step)
            .for_each(|part| for_each_block(part, each));
    }
    match &stmt.kind {
        StmtKind::Block(block) => each(None, block),
        StmtKind::If {
            then, otherwise, ..
        } => {
            each(None, then);
            if let Some(block) = otherwise {
                each(None, block);
            }
        }
        StmtKind::While { label, body, .. }
        | StmtKind::DoWhile { label, body, .. }
        | StmtKind::For { label, body, .. }
        | StmtKind::ForEach { label, body, .. }
        | StmtKind::ForEvery { label, body, .. } => each(Some(*label), body),
        StmtKind::Switch { label, cases, .. } => {
            for case in cases {
                each(Some(*label), &case.body);
            }
        }
        StmtKind::Atomic { body, .. } => each(None, body),
        StmtKind::Try { body, catches } => {
            each(None, body);
            for catch in catches {
                each(None, &catch.body);
            }
        }
        StmtKind::Declare { .. }
        | StmtKind::Expr(_)
        | StmtKind::Assign { .. }
        | StmtKind::Mutate { .. }
        | StmtKind::Break(_)
        | StmtKind::Continue(_)
        | StmtKind::Return(_)
        | StmtKind::Throw(_)
        | StmtKind::Rethrow
        | StmtKind::Assert { .. }
        | StmtKind::Delete(_) => {}
    }
}

/// Visits the `timeout` blocks of the `accept` expressions inside an expression.
fn for_each_timeout(expr: &Expr, each: &mut dyn FnMut(Option<Label>, &Block)) {
    expr.operands(&mut |operand| for_each_timeout(operand, each));
    if let ExprKind::Accept(accept) = &expr.kind
        && let Some(timeout) = &accept.timeout
        && let Some(block) = &timeout.block
    {
        each(None, block);
    }
}
