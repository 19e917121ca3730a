//! The implicit conversions to optionals and tuples, which convert their contents.

use super::collection::indefinite;
use super::convert::{Fit, common_numeric_type, widens};
use super::{Lower, typed};
use crate::ir::{Conversion, Expr, ExprKind, Literal, Type};

/// Whether the expression is the word `null`, which has no type of its own.
pub(super) fn is_null(expr: &Expr) -> bool {
    expr.ty == Type::Null && matches!(expr.kind, ExprKind::Literal(Literal::Null))
}

pub(super) fn is_composite(ty: Type) -> bool {
    matches!(ty, Type::Optional(_) | Type::Tuple(_))
}

impl Lower<'_, '_> {
    /// Returns the type of the value in `to`, if that is an optional into which `expr` must be wrapped.
    pub fn wrapped_type(&self, expr: &Expr, to: Type) -> Option<Type> {
        match (expr.ty, to) {
            (Type::Optional(_) | Type::Poison, _) => None,
            (_, Type::Optional(id)) if !is_null(expr) => Some(self.checker.program.types.at(id)),
            _ => None,
        }
    }

    /// Returns how well an expression matches an optional with this content.
    pub fn wrapped_fit(&mut self, expr: &Expr, content: Type) -> Option<Fit> {
        Some(match self.fit(expr, content)? {
            Fit::Exact => Fit::Wrapped,
            other => other.max(Fit::ConvertedAndWrapped),
        })
    }

    /// Converts an expression to `content`, and wraps it in the optional `to`.
    pub fn wrapped(&mut self, expr: Expr, content: Type, to: Type, note: &str) -> Expr {
        let value = self.convert(expr, content, note);
        let span = value.span;
        match value.ty {
            Type::Poison => value,
            _ => typed(
                ExprKind::Convert(Conversion::Contents, Box::new(value)),
                to,
                span,
            ),
        }
    }

    /// Whether every value of `from` converts to `to` as a part of an optional or a tuple.
    pub fn part_converts(&self, from: Type, to: Type) -> bool {
        let types = &self.checker.program.types;
        match (from, to) {
            _ if from == to || widens(from, to) => true,
            (_, Type::Decimal) => from.is_integer(),
            (Type::Optional(from), Type::Optional(to)) => {
                self.part_converts(types.at(from), types.at(to))
            }
            (_, Type::Optional(to)) => self.part_converts(from, types.at(to)),
            (Type::Tuple(from), Type::Tuple(to)) => {
                let (from, to) = (types.tuple(from), types.tuple(to));
                let mut pairs = from.iter().zip(to);
                from.len() == to.len() && pairs.all(|(from, to)| self.part_converts(*from, *to))
            }
            (Type::Class(_), Type::Class(_)) | (Type::Keyed(_), Type::Keyed(_)) => {
                self.converts(from, to)
            }
            _ => false,
        }
    }

    /// Returns the smallest type to which both convert, part by part.
    pub fn joined_type(&mut self, a: Type, b: Type) -> Option<Type> {
        let types = &self.checker.program.types;
        match (a, b) {
            _ if self.part_converts(b, a) => Some(a),
            _ if self.part_converts(a, b) => Some(b),
            (Type::Optional(content), other) | (other, Type::Optional(content)) => {
                let other = match other {
                    Type::Optional(id) => types.at(id),
                    _ => other,
                };
                let joined = self.joined_type(types.at(content), other)?;
                Some(self.checker.wrap(joined, Type::Optional))
            }
            (Type::Tuple(_), Type::Tuple(_)) => {
                let (a, b) = (types.parts(a), types.parts(b));
                let pairs = (a.len() == b.len()).then(|| a.into_iter().zip(b))?;
                let joined = pairs
                    .map(|(a, b)| self.joined_type(a, b))
                    .collect::<Option<_>>()?;
                Some(self.checker.program.types.tuple_of(joined))
            }
            _ => common_numeric_type(a, b),
        }
    }

    /// Returns the optional or tuple to which both values convert, if one of them has such a type.
    pub fn common_composite(&mut self, a: &Expr, b: &Expr) -> Option<Type> {
        let own = [self.own_type(a), self.own_type(b)];
        // A literal gives way to the type of a variable.
        let own = if indefinite(a).is_some() {
            [own[1], own[0]]
        } else {
            own
        };
        if !own.into_iter().flatten().any(is_composite) {
            return None;
        }
        let joined = own[0].zip(own[1]).and_then(|(a, b)| self.joined_type(a, b));
        let mut candidates = own.into_iter().chain([joined]).flatten();
        candidates.find(|&ty| self.fit(a, ty).is_some() && self.fit(b, ty).is_some())
    }

    /// Returns the type of `c ? value : null`, if that makes the value optional.
    pub fn optional_branches(&mut self, then: &Expr, otherwise: &Expr) -> Option<Type> {
        let value = match (is_null(then), is_null(otherwise)) {
            (true, false) => otherwise,
            (false, true) => then,
            _ => return None,
        };
        let ty = self.own_type(value)?;
        let is_allowed = self.checker.optional_problem(ty).is_none();
        is_allowed.then(|| self.checker.wrap(ty, Type::Optional))
    }
}
