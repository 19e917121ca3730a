//! Converts floating-point literals to `decimal`, digit by digit, and with them the arithmetic that
//! they are part of.

use cmsl_parser::{Diagnostic, Span};

use super::convert::{Fit, common_numeric_type};
use super::{Lower, typed};
use crate::ir::{Conversion, Expr, ExprKind, Literal, Type};

/// A decimal has at most this many digits after the point.
const SCALE_MAX: i32 = 28;
/// Its digits without the point form a number of at most this many bits.
const BITS_MAX: u32 = 96;

/// The integers that may appear in arithmetic that becomes decimal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Integers {
    Literals,
    Any,
}

impl Lower<'_, '_> {
    pub(super) fn decimal_fit(&self, expr: &Expr) -> Option<Fit> {
        if expr.ty.is_integer() || self.exactly(expr, Integers::Literals).is_some() {
            return Some(Fit::Decimal);
        }
        self.exactly(expr, Integers::Any)
            .map(|_| Fit::DecimalArithmetic)
    }

    /// Converts an expression that has a [`Self::decimal_fit`], unless it is an integer that is no literal.
    pub(super) fn as_decimal(&mut self, expr: &Expr) -> Option<Expr> {
        let exact = self.exactly(expr, Integers::Any)?;
        if expr.ty == Type::Double {
            let (awaited, span) = (&mut self.awaits_decimal, expr.span);
            awaited.retain(|(at, _)| !is_within(*at, span) || !has_operation_at(&exact, *at));
        }
        Some(exact)
    }

    /// Gives `long * 19.99` the provisional type `double`. It is an error unless it becomes a `decimal`.
    pub(super) fn await_decimal(&mut self, left: Expr, right: Expr, span: Span) -> (Expr, Expr) {
        let (integer, other) = if left.ty.is_integer() {
            (&left, &right)
        } else {
            (&right, &left)
        };
        if other.ty != Type::Double
            || common_numeric_type(left.ty, right.ty).is_some()
            || self.fit(integer, other.ty).is_some()
            || self.exactly(other, Integers::Any).is_none()
        {
            return (left, right);
        }
        let error = self.no_common_type(left.ty, right.ty, span);
        self.awaits_decimal.push((span, error));
        let widened = |operand: Expr| match (operand.ty, operand.span) {
            (Type::Double, _) => operand,
            (_, span) => typed(
                ExprKind::Convert(Conversion::Widen, Box::new(operand)),
                Type::Double,
                span,
            ),
        };
        (widened(left), widened(right))
    }

    /// Reports the operations that have not become decimal.
    pub(super) fn finish_decimals(&mut self) {
        for (_, error) in std::mem::take(&mut self.awaits_decimal) {
            self.checker.report(error);
        }
    }

    /// Whether a diagnostic is about an expression whose type is only assumed to be `double`.
    pub(super) fn follows_from_awaited(&self, diagnostic: &Diagnostic) -> bool {
        let mut awaited = self.awaits_decimal.iter();
        awaited.any(|(at, _)| is_within(*at, diagnostic.span))
    }

    /// Turns a numeric literal, or floating-point arithmetic on literals and integers, into the same
    /// for decimals.
    fn exactly(&self, expr: &Expr, integers: Integers) -> Option<Expr> {
        let exactly = |operand| self.exactly(operand, integers).map(Box::new);
        let kind = match &expr.kind {
            &ExprKind::Literal(Literal::Integer(digits)) => {
                ExprKind::Literal(Literal::Decimal { digits, scale: 0 })
            }
            ExprKind::Literal(Literal::Float(value)) => ExprKind::Literal(literal(
                self.checker.sources.slice(expr.span),
                *value < 0.0,
            )?),
            _ if expr.ty != Type::Double => return None,
            ExprKind::Convert(conversion, operand) if operand.ty.is_integer() => {
                // A cast to `double` asks for floating-point arithmetic. It has a span of its own.
                let is_implicit = *conversion == Conversion::Widen && expr.span == operand.span;
                match self.exactly(operand, integers) {
                    None if integers == Integers::Any && is_implicit => {
                        ExprKind::Convert(Conversion::Widen, operand.clone())
                    }
                    literal => return literal,
                }
            }
            ExprKind::Unary(op, operand) => ExprKind::Unary(*op, exactly(operand)?),
            ExprKind::Binary(op, left, right) => {
                ExprKind::Binary(*op, exactly(left)?, exactly(right)?)
            }
            ExprKind::Conditional(condition, then, otherwise) => {
                ExprKind::Conditional(condition.clone(), exactly(then)?, exactly(otherwise)?)
            }
            _ => return None,
        };
        Some(typed(kind, Type::Decimal, expr.span))
    }
}

fn is_within(inner: Span, outer: Span) -> bool {
    inner.file == outer.file && outer.start <= inner.start && inner.end <= outer.end
}

fn has_operation_at(expr: &Expr, span: Span) -> bool {
    expr.any(&|part| part.span == span && part.ty == Type::Decimal)
}

/// Returns the number at the end of `source`, or `None` if a decimal cannot hold it exactly.
fn literal(source: &str, is_negative: bool) -> Option<Literal> {
    let is_part = |c: char| c.is_ascii_digit() || "._".contains(c);
    let (mantissa, exponent) = match source
        .trim_end_matches(is_part)
        .trim_end_matches(['+', '-'])
    {
        before if before.ends_with(['e', 'E']) => {
            let (mantissa, exponent) = source.split_at(before.len() - 1);
            (mantissa, exponent.get(1..)?.replace('_', "").parse().ok()?)
        }
        _ => (source, 0_i32),
    };
    let mantissa = mantissa.rsplit(|c| !is_part(c)).next()?.replace('_', "");
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((&mantissa, ""));
    let scale = i32::try_from(fraction.len()).ok()?.checked_sub(exponent)?;
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let digits = digits.checked_mul(10_i128.checked_pow(scale.min(0).unsigned_abs())?)?;
    (scale <= SCALE_MAX && digits < 1 << BITS_MAX).then_some(Literal::Decimal {
        digits: if is_negative { -digits } else { digits },
        scale: scale.max(0).unsigned_abs(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literal_keeps_its_digits() {
        let of = |source| match literal(source, false) {
            Some(Literal::Decimal { digits, scale }) => Some((digits, scale)),
            _ => None,
        };
        assert_eq!(of("19.90"), Some((1990, 2)));
        assert_eq!(of("- /* e */ 1_000.5"), Some((10005, 1)));
        assert_eq!(of("1.5e3"), Some((1500, 0)));
        assert_eq!(of("25E-3"), Some((25, 3)));
        assert_eq!(of("1e29"), None);
        assert_eq!(of("1e-29"), None);
    }
}
