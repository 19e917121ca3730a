//! Generates the assignments that can use Rust's compound operators, such as `+=`: floating-point
//! and bitwise operations on local variables, which need no overflow check.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::parts::Operation;
use crate::ir::{
    AssignOp, BinaryOp, Expr, ExprKind, Literal, LocalId, Place, PlaceRoot, StepOp, Type,
};

impl BodyEmitter<'_> {
    /// Generates `x += y` for a local `x`, from either `x += y` or `x = x + y` in the source.
    /// Returns `None` if the compound operator cannot be used.
    pub(super) fn computed_in_place(
        &mut self,
        place: &Place,
        op: AssignOp,
        value: &Expr,
    ) -> Option<TokenStream> {
        let (PlaceRoot::Local(id), []) = (&place.root, place.steps.as_slice()) else {
            return None;
        };
        let is_target = |expr: &Expr| matches!(expr.kind, ExprKind::Local(other) if other == *id);
        let (op, value) = match (op, &value.kind) {
            (AssignOp::Compute(op), _) => (op, value),
            (AssignOp::Set, ExprKind::Binary(op, left, right)) if is_target(left) => {
                (*op, &**right)
            }
            _ => return None,
        };
        if value.ty != place.ty || changes_locals(value) {
            return None;
        }
        if matches!(place.ty, Type::String | Type::Bytes) {
            return self.change_part(place, Operation::Compute(op, value));
        }
        let sign = compound_operator(op, place.ty)?;
        let value = self.owned(value).value();
        let name = &self.locals[id.index()];
        Some(quote!(#name #sign #value;))
    }

    /// Generates `x += 1.0` or `x -= 1.0` for `++` or `--` on a floating-point local.
    pub(super) fn stepped_in_place(&self, op: StepOp, place: &Place) -> Option<TokenStream> {
        let (PlaceRoot::Local(id), []) = (&place.root, place.steps.as_slice()) else {
            return None;
        };
        if !matches!(place.ty, Type::Float | Type::Double) {
            return None;
        }
        let one = self.literal(&Literal::Float(1.0), place.ty).value();
        let name = &self.locals[id.index()];
        Some(match op {
            StepOp::IncrementBefore | StepOp::IncrementAfter => quote!(#name += #one;),
            StepOp::DecrementBefore | StepOp::DecrementAfter => quote!(#name -= #one;),
            StepOp::Pop | StepOp::PopFirst => return None,
        })
    }
}

/// Whether evaluating an expression may assign to a local. This matters because Rust's `x += y`
/// evaluates `y` before it reads `x`.
pub(super) fn changes_locals(expr: &Expr) -> bool {
    let mut found = matches!(expr.kind, ExprKind::Step(..) | ExprKind::Accept(_));
    expr.operands(&mut |part| found |= changes_locals(part));
    found
}

/// Whether evaluating an expression may change this local.
pub(super) fn changes_local(expr: &Expr, local: LocalId) -> bool {
    let is_root = |place: &Place| matches!(place.root, PlaceRoot::Local(id) if id == local);
    expr.any(&|part| matches!(&part.kind, ExprKind::Step(_, place) if is_root(place)))
}

/// Returns Rust's compound assignment operator, if it has the semantics of `op` for this type.
pub(super) fn compound_operator(op: BinaryOp, ty: Type) -> Option<TokenStream> {
    let is_float = matches!(ty, Type::Float | Type::Double);
    Some(match op {
        BinaryOp::Add if is_float => quote!(+=),
        BinaryOp::Subtract if is_float => quote!(-=),
        BinaryOp::Multiply if is_float => quote!(*=),
        BinaryOp::Divide if is_float => quote!(/=),
        BinaryOp::Remainder if is_float => quote!(%=),
        BinaryOp::BitAnd => quote!(&=),
        BinaryOp::BitOr => quote!(|=),
        BinaryOp::BitXor => quote!(^=),
        _ => return None,
    })
}
