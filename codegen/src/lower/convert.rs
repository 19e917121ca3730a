//! Implicit conversions from the type of an expression to the type that its context expects.

use cmsl_parser::Diagnostic;

use super::collection::indefinite;
use super::{Lower, typed};
use crate::codes::types;
use crate::ir::{Conversion, Expr, ExprKind, Literal, Type};

/// The advice for an optional that is used in place of its value.
pub(super) const UNWRAP: &str =
    "it may be `null`: get its value with `.value ()` or `.value_or (…)`";

/// The quality of the match between an argument and a parameter. Smaller is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    Exact,
    Widening,
    Constant,
    /// A number that becomes a `decimal`.
    Decimal,
    /// A value that becomes an optional of its own type.
    Wrapped,
    /// A value that becomes an optional of another type.
    ConvertedAndWrapped,
    /// Arithmetic on integers and floating-point literals that is done with decimals instead.
    DecimalArithmetic,
}

impl<'a> Lower<'_, 'a> {
    /// Converts an expression to the type `to`, or reports an error. `note` describes the role of
    /// the expression in that error.
    pub fn convert(&mut self, expr: Expr, to: Type, note: &str) -> Expr {
        if expr.ty == Type::Poison || to == Type::Poison {
            return Expr { ty: to, ..expr };
        }
        if let Some(content) = self.wrapped_type(&expr, to) {
            return self.wrapped(expr, content, to, note);
        }
        if indefinite(&expr).is_some() {
            return self.literal_as(expr, to, note);
        }
        if self.same(expr.ty, to) {
            return Expr { ty: to, ..expr };
        }
        if let Some(fit) = self.fit(&expr, to) {
            return self.apply(expr, to, fit);
        }
        self.report_conversion(&expr, to, note);
        Expr {
            ty: Type::Poison,
            ..expr
        }
    }

    /// Returns how well an expression matches the type `to`, or `None` if it cannot be converted.
    pub fn fit(&mut self, expr: &Expr, to: Type) -> Option<Fit> {
        if let Some(content) = self.wrapped_type(expr, to) {
            return self.wrapped_fit(expr, content);
        }
        if let Some(literal) = indefinite(expr).filter(|_| to != Type::Poison) {
            return self.literal_fit(literal, to);
        }
        let from = expr.ty;
        if to == Type::Decimal
            && let Some(fit) = self.decimal_fit(expr)
        {
            return Some(fit);
        }
        if from == Type::Poison || to == Type::Poison || self.is_same(from, to) {
            return Some(Fit::Exact);
        }
        if widens(from, to) || self.converts(from, to) {
            return Some(Fit::Widening);
        }
        if from.is_number() && to.is_number() && self.constant_as(expr, to).is_some() {
            return Some(Fit::Constant);
        }
        None
    }

    fn apply(&mut self, expr: Expr, to: Type, fit: Fit) -> Expr {
        let span = expr.span;
        if fit == Fit::Constant
            && let Some(literal) = self.constant_as(&expr, to)
        {
            return typed(ExprKind::Literal(literal), to, span);
        }
        if fit >= Fit::Decimal
            && let Some(exact) = self.as_decimal(&expr)
        {
            return exact;
        }
        let from = expr.ty;
        let step = |expr: Expr, how: Conversion, ty: Type| {
            typed(ExprKind::Convert(how, Box::new(expr)), ty, span)
        };
        match (from, to) {
            (Type::Null, _) => Expr { ty: to, ..expr },
            (Type::Class(_), Type::Class(_)) | (Type::Keyed(_), _) => {
                step(expr, Conversion::Upcast, to)
            }
            (Type::Optional(_) | Type::Tuple(_), _) => step(expr, Conversion::Contents, to),
            (Type::Array(_), Type::Array(_)) => step(expr, Conversion::ArrayUpcast, to),
            (Type::Array(element), Type::Class(_)) => {
                let element = self.checker.program.types.at(element);
                let group = step(expr, Conversion::ArrayToGroup, element);
                if element == to {
                    group
                } else {
                    step(group, Conversion::Upcast, to)
                }
            }
            (Type::Class(_), Type::Array(element)) => {
                let element = self.checker.program.types.at(element);
                let group = if element == from {
                    expr
                } else {
                    step(expr, Conversion::Upcast, element)
                };
                step(group, Conversion::GroupToArray, to)
            }
            _ => step(expr, Conversion::Widen, to),
        }
    }

    /// Whether two types are equal. Futures are compared by result type. A result type that has yet
    /// to be inferred is stored as `Type::Null`, and matches any other.
    fn is_same(&self, from: Type, to: Type) -> bool {
        let types = &self.checker.program.types;
        match (from, to) {
            (Type::Future(a), Type::Future(b)) => {
                let (a, b) = (types.at(a), types.at(b));
                a == b || a == Type::Null || b == Type::Null
            }
            (Type::Array(a), Type::Array(b)) | (Type::List(a), Type::List(b)) => {
                a == b || self.is_same(types.at(a), types.at(b))
            }
            _ => from == to,
        }
    }

    /// Like [`Self::is_same`], but also infers the unknown result type of a future from the other
    /// type.
    pub fn same(&mut self, from: Type, to: Type) -> bool {
        let same = self.is_same(from, to);
        if same {
            self.infer_future_result(from, to);
        }
        same
    }

    fn infer_future_result(&mut self, from: Type, to: Type) {
        let types = &mut self.checker.program.types;
        match (from, to) {
            (Type::Future(a), Type::Future(b)) if a != b => match (types.at(a), types.at(b)) {
                // Neither is known yet, but lowering another body may determine one of them.
                (Type::Null, Type::Null) => self.checker.needs_unknown_future = true,
                (Type::Null, known) if known != Type::Null => types.resolve(a, known),
                (known, Type::Null) if known != Type::Null => types.resolve(b, known),
                _ => {}
            },
            (Type::Array(a), Type::Array(b)) | (Type::List(a), Type::List(b)) if a != b => {
                let (a, b) = (types.at(a), types.at(b));
                self.infer_future_result(a, b);
            }
            _ => {}
        }
    }

    /// Whether a reference, array, optional or tuple converts implicitly.
    pub fn converts(&self, from: Type, to: Type) -> bool {
        let program = &self.checker.program;
        match (from, to) {
            (Type::Null, _) => to.is_nullable(),
            (Type::Optional(_), Type::Optional(_)) | (Type::Tuple(_), Type::Tuple(_)) => {
                self.part_converts(from, to)
            }
            (Type::Class(from), Type::Class(to)) | (Type::Keyed(from), Type::Keyed(to)) => {
                program.derives_from(from, to)
            }
            (Type::Array(from), Type::Class(_)) => {
                let from = program.types.at(from);
                from == to || self.converts(from, to)
            }
            (Type::Class(_), Type::Array(to)) => {
                let to = program.types.at(to);
                from == to || self.converts(from, to)
            }
            (Type::Array(from), Type::Array(to)) => {
                let (from, to) = (program.types.at(from), program.types.at(to));
                matches!((from, to), (Type::Class(_), Type::Class(_))) && self.converts(from, to)
            }
            _ => false,
        }
    }

    /// Evaluates `expr` as a constant and converts it to the numeric type `to`, if `constant_fits`
    /// allows it.
    fn constant_as(&mut self, expr: &Expr, to: Type) -> Option<Literal> {
        if expr.ty == Type::String {
            return None;
        }
        let value = self.checker.evaluate(expr).ok().flatten()?;
        constant_fits(&value, to, matches!(expr.kind, ExprKind::Literal(_)))
    }

    fn report_conversion(&mut self, expr: &Expr, to: Type, note: &str) {
        let (from, span) = (expr.ty, expr.span);
        let (found, expected) = (self.show(from), self.show(to));
        let diagnostic = match (from, to) {
            (Type::Void, _) => no_value(span),
            (Type::Optional(_), _) if !matches!(to, Type::Optional(_)) => {
                types::mismatch(span, &expected, &found, note).help(UNWRAP)
            }
            _ if from.is_number() && to.is_number() => {
                match self.checker.evaluate(expr).ok().flatten() {
                    Some(Literal::Integer(value)) if to.is_integer() => {
                        let message = format!("{value} is out of range for `{expected}`");
                        Diagnostic::new(types::OUT_OF_RANGE, span, message).note(note)
                    }
                    _ => types::narrowing(span, &expected, &found, note),
                }
            }
            (Type::Double, Type::Decimal)
                if matches!(expr.kind, ExprKind::Literal(Literal::Float(_))) =>
            {
                types::mismatch(span, &expected, &found, note)
                    .help("a `decimal` has at most 28 digits: write fewer")
            }
            (Type::Float | Type::Double, Type::Decimal) => {
                types::mismatch(span, &expected, &found, note)
                    .help("use `decimal` throughout, or add a cast: `(decimal) …`")
            }
            (Type::Decimal, _) if to.is_number() => types::mismatch(span, &expected, &found, note)
                .help(format!(
                    "add a cast: `({expected}) …`; to round a decimal, write `d.round (2)`"
                )),
            (Type::Char, _) if to.is_integer() => types::mismatch(span, &expected, &found, note)
                .help(format!("add a cast: `({expected}) …`")),
            (Type::Enum(_), _) if to.is_integer() => types::mismatch(span, &expected, &found, note)
                .help(format!("add a cast: `({expected}) …`")),
            (Type::Bytes, Type::String) => types::mismatch(span, &expected, &found, note)
                .help("decode the bytes with `.text ()`"),
            (Type::Bytes, Type::List(_)) => types::mismatch(span, &expected, &found, note)
                .help("`.octets ()` returns a `list<octet>`"),
            (Type::String | Type::List(_), Type::Bytes) => {
                types::mismatch(span, &expected, &found, note)
                    .help("`bytes (…)` converts a string or a `list<octet>`")
            }
            (_, Type::String) if from != Type::Null => {
                types::mismatch(span, &expected, &found, note)
                    .help("strings need an explicit conversion: write `format (\"{}\", …)`")
            }
            (_, Type::Interval) if from.is_number() => {
                let written = self.checker.text(span);
                types::mismatch(span, &expected, &found, note).help(format!(
                    "to convert seconds to an interval, write `interval ({written})`"
                ))
            }
            (Type::Class(base), Type::Class(derived))
                if self.checker.program.derives_from(derived, base) =>
            {
                types::mismatch(span, &expected, &found, note).help(format!(
                    "not every `{found}` is an instance of `{expected}`: add the cast \
                     `({expected}) …`"
                ))
            }
            (Type::Future(_), Type::Array(_) | Type::List(_)) => {
                types::mismatch(span, &expected, &found, note)
                    .help("a future holds a single reply: assign it to an element, `f[i] = …`")
            }
            (other, Type::Future(_)) if !matches!(other, Type::Future(_)) => {
                types::mismatch(span, &expected, &found, note)
                    .help("use `invoke s->m (…)` to get a future")
            }
            (Type::String, Type::Char) => types::mismatch(span, &expected, &found, note)
                .help("a character literal uses single quotes: `'c'`"),
            (Type::Keyed(_), Type::Class(_)) => types::mismatch(span, &expected, &found, note)
                .help(format!(
                    "select a key with `[\"…\"]`, or declare the type as `{found}`"
                )),
            (Type::Class(_), Type::Keyed(_)) => types::mismatch(span, &expected, &found, note)
                .help(format!(
                    "create the server with `partitions (n)`, or look it up with `find<{expected}>`"
                )),
            (Type::Future(_), Type::Future(_)) => types::mismatch(span, &expected, &found, note)
                .help(format!(
                    "the type of a future must match its reply: write `{found}`"
                )),
            (Type::Future(_), _) => types::mismatch(span, &expected, &found, note)
                .help("use `->result` to get the reply of a future"),
            (Type::Null, _) => types::mismatch(span, &expected, &found, note)
                .help("only class references and optionals can be `null`"),
            (_, Type::Class(_)) if from.is_number() => {
                types::mismatch(span, &expected, &found, note).help(format!(
                    "a number is never converted to an object: create one with `new {expected} (…)`"
                ))
            }
            _ => types::mismatch(span, &expected, &found, note),
        };
        self.report(diagnostic);
    }
}

/// Builds the diagnostic for a `void` call that is used as a value.
pub(crate) fn no_value(span: cmsl_parser::Span) -> Diagnostic {
    Diagnostic::new(types::VOID_VALUE, span, "this expression has no value")
        .note("returns `void`")
        .help("call it in a separate statement")
}

/// Whether the numeric type `to` can represent every value of `from`.
pub(crate) fn widens(from: Type, to: Type) -> bool {
    if let (Some(from), Some(to)) = (from.integer_range(), to.integer_range()) {
        return to.0 <= from.0 && from.1 <= to.1;
    }
    match to {
        Type::Double => matches!(
            from,
            Type::Octet
                | Type::Short
                | Type::Int
                | Type::UnsignedShort
                | Type::UnsignedInt
                | Type::Float
                | Type::Double
        ),
        Type::Float => matches!(
            from,
            Type::Octet | Type::Short | Type::UnsignedShort | Type::Float
        ),
        _ => false,
    }
}

/// Returns the smallest numeric type that can represent every value of both types.
pub(crate) fn common_numeric_type(a: Type, b: Type) -> Option<Type> {
    const BY_SIZE: [Type; 9] = [
        Type::Octet,
        Type::Short,
        Type::UnsignedShort,
        Type::Int,
        Type::UnsignedInt,
        Type::Long,
        Type::UnsignedLong,
        Type::Float,
        Type::Double,
    ];
    if !a.is_number() || !b.is_number() {
        return None;
    }
    BY_SIZE
        .into_iter()
        .find(|&ty| widens(a, ty) && widens(b, ty))
}

/// Converts a constant to the numeric type `to`, or returns `None` if it does not fit. A
/// floating-point literal may be rounded to `float`, but any other floating-point constant must
/// convert exactly. An integer must be in the range of an integer type, or have a magnitude of at
/// most 2^24 for `float` and 2^53 for `double`.
fn constant_fits(value: &Literal, to: Type, is_literal: bool) -> Option<Literal> {
    match *value {
        Literal::Integer(number) => {
            if let Some((least, greatest)) = to.integer_range() {
                return (least <= number && number <= greatest).then_some(Literal::Integer(number));
            }
            let bits = if to == Type::Float { 24 } else { 53 };
            (number.unsigned_abs() <= 1 << bits).then_some(Literal::Float(number as f64))
        }
        Literal::Float(number) if to == Type::Float => {
            let rounded = f64::from(number as f32);
            (is_literal || rounded == number).then_some(Literal::Float(rounded))
        }
        _ => None,
    }
}
