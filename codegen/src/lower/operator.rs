//! Lowers binary operators.

use cmsl_parser::{Diagnostic, Span, ast};

use super::collection::indefinite;
use super::convert::{UNWRAP, common_numeric_type};
use super::tuple::is_tuple_literal;
use super::{Lower, poison, typed};
use crate::codes::types;
use crate::ir::{BinaryOp, Comparison, Expr, ExprKind, Link, LinkOp, Shape, Type};

/// The category of a binary operator.
enum Operator {
    Compute(BinaryOp),
    Compare(Comparison),
    And,
    Or,
}

fn operator(op: ast::BinaryOp) -> Operator {
    match op {
        ast::BinaryOp::Multiply => Operator::Compute(BinaryOp::Multiply),
        ast::BinaryOp::Divide => Operator::Compute(BinaryOp::Divide),
        ast::BinaryOp::Remainder => Operator::Compute(BinaryOp::Remainder),
        ast::BinaryOp::Add => Operator::Compute(BinaryOp::Add),
        ast::BinaryOp::Subtract => Operator::Compute(BinaryOp::Subtract),
        ast::BinaryOp::ShiftLeft => Operator::Compute(BinaryOp::ShiftLeft),
        ast::BinaryOp::ShiftRight => Operator::Compute(BinaryOp::ShiftRight),
        ast::BinaryOp::BitAnd => Operator::Compute(BinaryOp::BitAnd),
        ast::BinaryOp::BitXor => Operator::Compute(BinaryOp::BitXor),
        ast::BinaryOp::BitOr => Operator::Compute(BinaryOp::BitOr),
        ast::BinaryOp::Less => Operator::Compare(Comparison::Less),
        ast::BinaryOp::LessEqual => Operator::Compare(Comparison::LessOrEqual),
        ast::BinaryOp::Greater => Operator::Compare(Comparison::Greater),
        ast::BinaryOp::GreaterEqual => Operator::Compare(Comparison::GreaterOrEqual),
        ast::BinaryOp::Equal => Operator::Compare(Comparison::Equal),
        ast::BinaryOp::NotEqual => Operator::Compare(Comparison::NotEqual),
        ast::BinaryOp::And => Operator::And,
        ast::BinaryOp::Or => Operator::Or,
    }
}

impl<'a> Lower<'_, 'a> {
    /// Lowers `a op b op c …`. Chains are left-associative and can be long, so this iterates
    /// instead of recursing.
    pub fn chain(&mut self, expr: &'a ast::Expr) -> Expr {
        let mut links = Vec::new();
        let mut first = expr;
        while let ast::ExprKind::Binary {
            op,
            op_span,
            left,
            right,
        } = &first.kind
        {
            if self.is_cast(*op, left) {
                return self.with_casts(expr);
            }
            links.push((*op, *op_span, right, first.span));
            first = left;
        }
        // In `[1] + list`, the literal takes the type of the list.
        let mut value = match links.last() {
            Some((ast::BinaryOp::Add, ..)) => self.flexible(first),
            Some(_) if is_tuple_literal(first) => self.flexible(first),
            _ => self.value(first),
        };
        for (op, op_span, right, span) in links.into_iter().rev() {
            let right = match op {
                ast::BinaryOp::Equal | ast::BinaryOp::NotEqual | ast::BinaryOp::Add => {
                    self.flexible(right)
                }
                _ if is_tuple_literal(right) => self.flexible(right),
                _ => self.value(right),
            };
            value = self.binary(op, op_span, value, right, span);
            self.check_overflow(&value);
        }
        value
    }

    /// Like `chain`, for a chain so long that the parser stored it flat. The result is flat too.
    pub fn long_chain(&mut self, expr: &'a ast::Expr) -> Expr {
        let ast::ExprKind::Chain { first, links } = &expr.kind else {
            return self.chain(expr);
        };
        let before = std::iter::once(&**first).chain(links.iter().map(|link| &link.operand));
        let mut signs = before.zip(links);
        if signs.any(|(before, link)| self.is_cast(link.op, before)) {
            return self.with_casts(expr);
        }
        let mut value = self.value(first);
        let start = value.span;
        for link in links {
            let right = match link.op {
                ast::BinaryOp::Add => self.flexible(&link.operand),
                _ => self.value(&link.operand),
            };
            let span = start.to(link.operand.span);
            value = flat(self.binary(link.op, link.op_span, value, right, span));
        }
        value
    }

    /// `left op right`
    pub fn binary(
        &mut self,
        op: ast::BinaryOp,
        op_span: Span,
        left: Expr,
        right: Expr,
        span: Span,
    ) -> Expr {
        match operator(op) {
            Operator::And | Operator::Or => {
                let what = format!("an operand of `{}`", op.symbol());
                let (left, right) = (self.definite(left), self.definite(right));
                let (left, right) = (self.boolean(left, &what), self.boolean(right, &what));
                if left.ty == Type::Poison || right.ty == Type::Poison {
                    return typed(poison(span).kind, Type::Boolean, span);
                }
                let (left, right) = (Box::new(left), Box::new(right));
                let kind = match op {
                    ast::BinaryOp::And => ExprKind::And(left, right),
                    _ => ExprKind::Or(left, right),
                };
                typed(kind, Type::Boolean, span)
            }
            Operator::Compare(comparison) => self.compare(comparison, op, left, right, span),
            Operator::Compute(BinaryOp::Add) if is_list(&left) && is_list(&right) => {
                let Some((left, right)) = self.unify(left, right, span) else {
                    return poison(span);
                };
                let ty = left.ty;
                typed(
                    ExprKind::Binary(BinaryOp::Add, Box::new(left), Box::new(right)),
                    ty,
                    span,
                )
            }
            Operator::Compute(compute) => {
                let (left, right) = (self.definite(left), self.definite(right));
                if left.ty == Type::Poison || right.ty == Type::Poison {
                    return poison(span);
                }
                self.compute(compute, op.symbol(), op_span, left, right, span)
            }
        }
    }

    fn compare(
        &mut self,
        comparison: Comparison,
        op: ast::BinaryOp,
        left: Expr,
        right: Expr,
        span: Span,
    ) -> Expr {
        let wrong = typed(poison(span).kind, Type::Boolean, span);
        let (left, right) = self.widen_mixed(left, right);
        let Some((left, right)) = self.unify(left, right, span) else {
            return wrong;
        };
        let equality = matches!(comparison, Comparison::Equal | Comparison::NotEqual);
        if !equality && !self.is_ordered(left.ty) {
            let message = format!("values of type `{}` cannot be ordered", self.show(left.ty));
            self.report(
                Diagnostic::new(types::BAD_OPERANDS, span, message).note(format!(
                    "`{}` needs numbers, chars, strings or enums",
                    op.symbol()
                )),
            );
            return wrong;
        }
        let kind = ExprKind::Compare(comparison, Box::new(left), Box::new(right));
        typed(kind, Type::Boolean, span)
    }

    /// Whether the type supports `<`. A boolean does only as a part of an optional or a tuple.
    pub fn is_ordered(&self, ty: Type) -> bool {
        match ty {
            Type::Optional(_) | Type::Tuple(_) => {
                (self.checker.program.types.parts(ty).into_iter())
                    .all(|part| part == Type::Boolean || self.is_ordered(part))
            }
            _ => is_ordered_scalar(ty),
        }
    }

    /// Lowers an arithmetic, bitwise or shift operator. Neither operand may have `Type::Poison`,
    /// the type of an erroneous expression.
    pub fn compute(
        &mut self,
        op: BinaryOp,
        symbol: &str,
        op_span: Span,
        left: Expr,
        right: Expr,
        span: Span,
    ) -> Expr {
        let (a, b) = (left.ty, right.ty);
        let build = |left, right, ty| {
            typed(
                ExprKind::Binary(op, Box::new(left), Box::new(right)),
                ty,
                span,
            )
        };
        if matches!(op, BinaryOp::ShiftLeft | BinaryOp::ShiftRight) {
            if a.is_integer() && b.is_integer() {
                return build(left, right, a);
            }
            return self.bad_operands(symbol, op_span, &left, &right, span);
        }
        if let Some(ty) = date_arithmetic(op, a, b) {
            let right = match (a, b) {
                (Type::Interval, number) if number.is_number() => {
                    self.convert(right, Type::Double, "a factor of an interval")
                }
                _ => right,
            };
            return build(left, right, ty);
        }
        if matches!(a, Type::String | Type::Bytes) && a == b && op == BinaryOp::Add {
            return build(left, right, a);
        }
        if op == BinaryOp::Add && matches!((a, b), (Type::String, Type::Char)) {
            return build(left, self.as_string_in_place(right), a);
        }
        if op == BinaryOp::Add && matches!((a, b), (Type::Char, Type::String)) {
            return build(self.as_string_in_place(left), right, b);
        }
        let bitwise = matches!(op, BinaryOp::BitAnd | BinaryOp::BitOr | BinaryOp::BitXor);
        if a == Type::Boolean && b == Type::Boolean && bitwise {
            return build(left, right, Type::Boolean);
        }
        let is_numeric = |ty: Type| ty.is_number() || ty == Type::Decimal;
        if [a, b].contains(&Type::Decimal) && is_numeric(a) && is_numeric(b) && !bitwise {
            let mut exact =
                |operand| self.convert(operand, Type::Decimal, "the other operand is a `decimal`");
            return build(exact(left), exact(right), Type::Decimal);
        }
        if !a.is_number() || !b.is_number() || (bitwise && !(a.is_integer() && b.is_integer())) {
            return self.bad_operands(symbol, op_span, &left, &right, span);
        }
        let (left, right) = self.widen_mixed(left, right);
        let (left, right) = self.await_decimal(left, right, span);
        match self.unify_numbers(left, right, span) {
            Some((left, right)) if left.ty == Type::Wide => {
                self.cast(build(left, right, Type::Wide), Type::UnsignedLong, span)
            }
            Some((left, right)) => {
                let ty = left.ty;
                build(left, right, ty)
            }
            None => poison(span),
        }
    }

    /// Converts an `unsigned long` and a signed integer to `Type::Wide`, unless one of them is a
    /// constant that fits the other's type.
    pub fn widen_mixed(&mut self, left: Expr, right: Expr) -> (Expr, Expr) {
        let (a, b) = (left.ty, right.ty);
        let is_mixed = a.is_integer() && b.is_integer() && common_numeric_type(a, b).is_none();
        if !is_mixed || self.fit(&right, a).is_some() || self.fit(&left, b).is_some() {
            return (left, right);
        }
        (
            self.convert(left, Type::Wide, ""),
            self.convert(right, Type::Wide, ""),
        )
    }

    /// Converts two numbers to the smallest type that can represent both.
    pub fn unify_numbers(&mut self, left: Expr, right: Expr, span: Span) -> Option<(Expr, Expr)> {
        let (a, b) = (left.ty, right.ty);
        if a == b {
            return Some((left, right));
        }
        if let Some(ty) = common_numeric_type(a, b) {
            return Some((self.convert(left, ty, ""), self.convert(right, ty, "")));
        }
        // No type can represent all values of both types, but a constant operand may still fit the
        // type of the other operand.
        if self.fit(&right, a).is_some() {
            let right = self.convert(right, a, "");
            return Some((left, right));
        }
        if self.fit(&left, b).is_some() {
            let left = self.convert(left, b, "");
            return Some((left, right));
        }
        self.report(self.no_common_type(a, b, span));
        None
    }

    pub(super) fn no_common_type(&self, a: Type, b: Type, span: Span) -> Diagnostic {
        let (a, b) = (self.show(a), self.show(b));
        let message = format!("no type can represent all values of both `{a}` and `{b}`");
        Diagnostic::new(types::NO_COMMON_TYPE, span, message)
            .help(format!("cast one of them: `({b}) …` or `({a}) …`"))
    }

    fn bad_operands(
        &mut self,
        symbol: &str,
        op_span: Span,
        left: &Expr,
        right: &Expr,
        span: Span,
    ) -> Expr {
        let (a, b) = (self.show(left.ty), self.show(right.ty));
        let message = format!("`{symbol}` cannot be applied to `{a}` and `{b}`");
        let mut diagnostic = Diagnostic::new(types::BAD_OPERANDS, op_span, message)
            .label(left.span, format!("`{a}`"))
            .label(right.span, format!("`{b}`"));
        let either = |ty: Type| left.ty == ty || right.ty == ty;
        if [left.ty, right.ty]
            .iter()
            .any(|it| matches!(it, Type::Optional(_)))
        {
            diagnostic = diagnostic.help(UNWRAP);
        } else if either(Type::String) && either(Type::Bytes) {
            diagnostic = diagnostic
                .help("convert the string with `bytes (…)`, or the bytes with `.text ()`");
        } else if either(Type::String) && symbol.starts_with('+') {
            diagnostic = diagnostic
                .help("`+` does not convert its operands to strings: write `to_string (…)`, or use `format`");
            let other = if left.ty == Type::String { right } else { left };
            diagnostic = diagnostic
                .insert_before(other.span, "to_string (")
                .insert_after(other.span, ")");
        } else if matches!(left.ty, Type::List(_)) && symbol.starts_with('+') {
            diagnostic =
                diagnostic.help("`+` joins two lists: write `list + [x]`, or `list.append (x)`");
        } else if matches!(left.ty, Type::Set(_)) {
            diagnostic =
                diagnostic.help("write `a.union (b)`, `a.intersection (b)` or `a.difference (b)`");
        } else if left.ty == Type::Date && (right.ty.is_integer() || right.ty == Type::Interval) {
            diagnostic = diagnostic.help("to move a date, write `d.plus_days (n)`");
        } else if either(Type::Char) {
            diagnostic.code = types::CHAR_ARITHMETIC;
            diagnostic = diagnostic.help("a char needs a cast for arithmetic: `(int) …`");
        } else if matches!(left.ty, Type::Class(_)) && left.ty == right.ty {
            diagnostic = diagnostic.help(format!(
                "a class cannot define `{symbol}`: call a method, or replace the class with a \
                 number type, as in `typedef double {a};`"
            ));
        }
        self.report(diagnostic);
        poison(span)
    }
}

/// Flattens a binary operation by appending it to the chain in its left operand. The rare operation
/// that changes the type stays nested.
pub(super) fn flat(expr: Expr) -> Expr {
    let Expr { kind, ty, span } = expr;
    let (op, left, operand) = match kind {
        ExprKind::Binary(op, left, right) if left.ty == ty => (LinkOp::Compute(op), left, right),
        ExprKind::Compare(op, left, right) if left.ty == ty => (LinkOp::Compare(op), left, right),
        ExprKind::And(left, right) => (LinkOp::And, left, right),
        ExprKind::Or(left, right) => (LinkOp::Or, left, right),
        kind => return typed(kind, ty, span),
    };
    let operand = *operand;
    let link = Link { op, operand };
    let kind = match left.kind {
        ExprKind::Chain(first, mut links) => {
            links.push(link);
            ExprKind::Chain(first, links)
        }
        _ => ExprKind::Chain(left, vec![link]),
    };
    typed(kind, ty, span)
}

fn is_list(expr: &Expr) -> bool {
    matches!(expr.ty, Type::List(_)) || matches!(indefinite(expr), Some((Shape::List, _)))
}

/// Whether the type supports `<`, and has no parts.
pub(super) fn is_ordered_scalar(ty: Type) -> bool {
    ty.is_number()
        || matches!(
            ty,
            Type::Char
                | Type::String
                | Type::Bytes
                | Type::Decimal
                | Type::Enum(_)
                | Type::Date
                | Type::Time
                | Type::Timestamp
                | Type::Interval
        )
}

/// Returns the result type of an operator on dates, times and intervals, if it is defined.
fn date_arithmetic(op: BinaryOp, a: Type, b: Type) -> Option<Type> {
    match (op, a, b) {
        (BinaryOp::Subtract, Type::Timestamp, Type::Timestamp)
        | (BinaryOp::Subtract, Type::Date, Type::Date)
        | (BinaryOp::Add | BinaryOp::Subtract, Type::Interval, Type::Interval) => {
            Some(Type::Interval)
        }
        (BinaryOp::Add | BinaryOp::Subtract, Type::Timestamp, Type::Interval) => {
            Some(Type::Timestamp)
        }
        (BinaryOp::Multiply | BinaryOp::Divide, Type::Interval, number) if number.is_number() => {
            Some(Type::Interval)
        }
        _ => None,
    }
}

/// Returns the operator that `op=` applies.
pub(super) fn compute_op(op: ast::BinaryOp) -> Option<BinaryOp> {
    match operator(op) {
        Operator::Compute(op) => Some(op),
        _ => None,
    }
}
