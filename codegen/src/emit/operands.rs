//! Generates the condition of an `assert`, invariant or postcondition so that `cmsl sim` can report
//! the values of its operands when it fails.
//!
//! An operand that is computed or copied anyway passes through `Context::operand`. A variable that is
//! only borrowed is shown to `Context::operand_at` before the check. Neither evaluates anything twice
//! or copies a value, and both compile to nothing outside the simulator.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::code::Code;
use super::literal::string;
use super::ty::is_copy;
use crate::ir::{Expr, ExprKind, Type};

/// Maximum number of operands that are reported for one condition.
const OPERANDS_MAX: usize = 8;

/// An operand of the condition that is being generated.
pub(super) struct Operand {
    /// The address of the expression, which identifies it. Spans do not, because of conversions.
    address: usize,
    text: String,
}

impl BodyEmitter<'_> {
    /// Returns the statements that must precede a check, and its condition. `text` is the source
    /// code of the condition.
    pub(super) fn checked(&mut self, condition: &Expr, text: &str) -> (TokenStream, TokenStream) {
        let mut found = Vec::new();
        collect(condition, &mut found);
        found.retain(|expr| !std::ptr::eq(*expr, condition) && is_worth_showing(expr.ty));
        let mut borrowed = TokenStream::new();
        let mut operands = Vec::new();
        for expr in found.into_iter().take(OPERANDS_MAX) {
            let source = self.emitter.sources.slice(expr.span);
            let own = source.split_whitespace().collect::<Vec<_>>().join(" ");
            // The runtime finds the operands of a check by their text.
            if own.is_empty() || !text.contains(&own) {
                continue;
            }
            if is_own_variable(expr) && !is_copy(expr.ty) {
                let (own, value) = (string(&own), self.borrowed(expr).value());
                borrowed.extend(quote!(Context::operand_at(#own, #value);));
            } else if is_copy(expr.ty) || !matches!(expr.kind, ExprKind::Field(..)) {
                let address = std::ptr::from_ref(expr).addr();
                operands.push(Operand { address, text: own });
            }
        }
        let outer = std::mem::replace(&mut self.operands, operands);
        let condition = self.owned(condition).value();
        self.operands = outer;
        if borrowed.is_empty() {
            return (borrowed, condition);
        }
        (quote!(if Context::SHOWS_OPERANDS { #borrowed }), condition)
    }

    /// Generates the expression as an owned value if it is an operand to report.
    pub(super) fn operand(&mut self, expr: &Expr) -> Option<Code> {
        let address = std::ptr::from_ref(expr).addr();
        let place = self.operands.iter().position(|it| it.address == address)?;
        let operand = self.operands.swap_remove(place);
        let code = self.owned(expr);
        let (cx, value, text) = (code.cx, code.value(), string(&operand.text));
        // The caller may discard this code and generate the expression again.
        self.operands.push(operand);
        Some(Code::atom(quote!(Context::operand(#text, #value)), cx))
    }
}

/// Collects the operands of the operators in `expr`, and the variables that those operands use.
fn collect<'a>(expr: &'a Expr, found: &mut Vec<&'a Expr>) {
    let is_variable = |expr: &&Expr| matches!(expr.kind, ExprKind::Local(_) | ExprKind::Field(..));
    match &expr.kind {
        ExprKind::Unary(_, inner) | ExprKind::Convert(_, inner) => collect(inner, found),
        ExprKind::Binary(_, left, right)
        | ExprKind::Compare(_, left, right)
        | ExprKind::And(left, right)
        | ExprKind::Or(left, right) => {
            collect(left, found);
            collect(right, found);
        }
        ExprKind::Index(of, index) | ExprKind::MapGet(of, index) => {
            found.push(expr);
            found.extend(Some(&**of).filter(is_variable));
            collect(index, found);
        }
        ExprKind::Builtin(_, arguments)
        | ExprKind::Call(_, arguments)
        | ExprKind::CallMethod { arguments, .. } => {
            found.push(expr);
            found.extend(arguments.iter().filter(is_variable));
        }
        ExprKind::Local(_) | ExprKind::Field(..) | ExprKind::FutureResult(_) => found.push(expr),
        ExprKind::Literal(_)
        | ExprKind::Global(_)
        | ExprKind::This
        | ExprKind::ErrorCode(_)
        | ExprKind::ErrorMessage(_)
        | ExprKind::Chain(..)
        | ExprKind::Collection(..)
        | ExprKind::Timer(_)
        | ExprKind::Conditional(..)
        | ExprKind::Step(..)
        | ExprKind::Template(..)
        | ExprKind::New { .. }
        | ExprKind::Server(_)
        | ExprKind::Find(..)
        | ExprKind::Invoke { .. }
        | ExprKind::Accept(_) => {}
    }
}

/// Whether the expression is a local variable or an attribute of `this`, which can always be read.
fn is_own_variable(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Field(object, _) => matches!(object.kind, ExprKind::This),
        kind => matches!(kind, ExprKind::Local(_)),
    }
}

/// A reference would be shown as a number that means nothing to the reader.
fn is_worth_showing(ty: Type) -> bool {
    !matches!(
        ty,
        Type::Void | Type::Class(_) | Type::Keyed(_) | Type::Future(_)
    )
}
