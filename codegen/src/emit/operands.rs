//! Generates `assert` and the conditions of contracts, which show the values of their operands when
//! they fail.
//!
//! A variable is read again after the failure. Any other operand is kept in a variable of its own while
//! the condition is evaluated, so nothing is evaluated twice.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::body::BodyEmitter;
use super::code::Code;
use super::literal::string;
use super::name::ident;
use super::place::scoped;
use crate::ir::{Expr, ExprKind, Type, UnaryOp};

/// Maximum number of operands that are reported for one condition.
const OPERANDS_MAX: usize = 8;

/// An operand that is kept while its condition is evaluated.
pub(super) struct Operand {
    /// The address of the expression, which identifies it. Spans do not, because of conversions.
    address: usize,
    variable: Ident,
}

impl BodyEmitter<'_> {
    /// Generates a check. `kind` is its function in the runtime, and `text` the default message.
    pub(super) fn check(
        &mut self,
        kind: &str,
        condition: &Expr,
        text: &str,
        message: Option<&Expr>,
    ) -> TokenStream {
        // A failed precondition is an ordinary answer to a caller.
        let operands = match kind {
            "precondition" => Vec::new(),
            _ => self.operands_of(condition, text),
        };
        let (kind, text) = (ident(kind), string(text));
        if operands.is_empty() && message.is_none() {
            let condition = self.owned(condition).value();
            return quote!(#kind(#condition, #text)?;);
        }
        let (mut before, mut shown, mut kept) = (quote!(), quote!(), Vec::new());
        for (expr, text) in operands {
            let text = string(&text);
            if is_own_variable(expr) {
                let value = self.owned(expr).value();
                shown.extend(quote!(.operand(#text, #value)));
                continue;
            }
            let variable = ident(&format!("operand_{}", kept.len() + 1));
            let (address, ty) = (std::ptr::from_ref(expr).addr(), self.ty(expr.ty));
            before.extend(quote!(let mut #variable: Option<#ty> = None;));
            shown.extend(quote!(.kept(#text, #variable)));
            kept.push(Operand { address, variable });
        }
        let outer = std::mem::replace(&mut self.operands, kept);
        let fails = match &condition.kind {
            ExprKind::Unary(UnaryOp::Not, opposite) => self.owned(opposite).value(),
            _ => self.negated(condition),
        };
        self.operands = outer;
        if let Some(message) = message {
            let message = self.owned(message).reference();
            shown.extend(quote!(.message(#message)));
        }
        let check = quote!(cmsl_runtime::object::Check::#kind(#text) #shown);
        scoped(before, quote!(if #fails { return Err(#check.raised()); }))
    }

    /// Returns the operands to report, each with its source code.
    fn operands_of<'e>(&self, condition: &'e Expr, text: &str) -> Vec<(&'e Expr, String)> {
        let mut found = Vec::new();
        collect(condition, &mut found);
        found.retain(|expr| !std::ptr::eq(*expr, condition) && self.is_worth_showing(expr.ty));
        let mut operands: Vec<(&Expr, String)> = Vec::new();
        for expr in found {
            let source = self.emitter.sources.slice(expr.span);
            let own = source.split_whitespace().collect::<Vec<_>>().join(" ");
            let is_repeated = is_own_variable(expr) && operands.iter().any(|it| it.1 == own);
            // Code that the compiler has added has no text of its own.
            if !own.is_empty() && text.contains(&own) && !is_repeated {
                operands.push((expr, own));
            }
            if operands.len() == OPERANDS_MAX {
                break;
            }
        }
        operands
    }

    /// A reference would be shown as a number that means nothing to the reader.
    fn is_worth_showing(&self, ty: Type) -> bool {
        !matches!(
            ty,
            Type::Void | Type::Null | Type::Keyed(_) | Type::Class(_) | Type::Future(_)
        ) && !self.program().holds_references(ty)
    }

    /// Generates the expression as an owned value if it is an operand to keep.
    pub(super) fn operand(&mut self, expr: &Expr) -> Option<Code> {
        let address = std::ptr::from_ref(expr).addr();
        let place = self.operands.iter().position(|it| it.address == address)?;
        let operand = self.operands.swap_remove(place);
        let code = self.owned(expr);
        let (cx, value, variable) = (code.cx, code.value(), &operand.variable);
        let kept = quote!(cmsl_runtime::object::Check::keep(&mut #variable, #value));
        // The caller may discard this code and generate the expression again.
        self.operands.push(operand);
        Some(Code::atom(kept, cx))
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
        ExprKind::Local(_)
        | ExprKind::Field(..)
        | ExprKind::ErrorCode(_)
        | ExprKind::ErrorMessage(_)
        | ExprKind::Element(..)
        | ExprKind::Conditional(..)
        | ExprKind::Step(..)
        | ExprKind::Template(..)
        | ExprKind::Global(_)
        | ExprKind::FutureResult(_) => found.push(expr),
        ExprKind::Literal(_)
        | ExprKind::This
        | ExprKind::Chain(..)
        | ExprKind::Collection(..)
        | ExprKind::Timer(_)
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
