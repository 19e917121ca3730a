//! Predefined functions.

use std::rc::Rc;

use cmsl_parser::Span;
use cmsl_parser::ast::Expr;

use super::decimal::Decimal;
use super::expr::is_constant;
use super::value::{Ty, Value};
use super::{Frame, Interpreter, Step, abandon, number};

impl<'a> Interpreter<'a> {
    /// Evaluates a call of a predefined function.
    pub(super) fn predefined(
        &mut self,
        name: &str,
        arguments: &'a [Expr],
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<Value> {
        if let "print" | "println" | "format" = name {
            let text = self.template(arguments, frame)?;
            match name {
                "print" => self.print(&text),
                "println" => self.print(&(text + "\n")),
                _ => return self.made(&text, span),
            }
            return Ok(Value::Void);
        }
        let values = self.values(arguments, frame)?;
        match (name, &values[..]) {
            ("my_key", []) => {
                let key = self.busy.last().and_then(|it| self.keys.get(it));
                Ok(Value::text(key.map_or("", |it| &it.name)))
            }
            ("length", [value]) => self.length(value, span),
            ("to_string", [value]) => Ok(Value::text(&self.show(value)?)),
            ("abs", [value]) => match value.order(&value.ty().zero()) {
                Some(std::cmp::Ordering::Less) => self.negated(value, span),
                _ => Ok(match value {
                    Value::Double(x) => Value::Double(x.abs()),
                    Value::Float(x) => Value::Float(x.abs()),
                    other => other.clone(),
                }),
            },
            ("min" | "max", [a, b]) => self.extreme(name == "max", a, b, arguments),
            ("error", [Value::Integer(_, code), Value::Text(text)]) => {
                Ok(Value::Error(*code, text.clone()))
            }
            ("is_nan", [value]) => match number::as_type(value, &Ty::Double) {
                Some(Value::Double(x)) => Ok(Value::Boolean(x.is_nan())),
                _ => abandon("argument of `is_nan` is not a number"),
            },
            ("parse_int", [Value::Text(text)]) => match text.trim().parse::<i64>() {
                Ok(n) => Ok(Value::Integer(super::value::Width::Long, n.into())),
                Err(_) => Err(self.raise("arithmetic_error", "", span)),
            },
            ("parse_double", [Value::Text(text)]) => match text.trim().parse() {
                Ok(x) => Ok(Value::Double(x)),
                Err(_) => Err(self.raise("arithmetic_error", "", span)),
            },
            ("parse_decimal", [Value::Text(text)]) => match Decimal::parse(text.trim()) {
                Some(number) => Ok(Value::Decimal(number)),
                None => abandon("unsupported spelling of a decimal"),
            },
            ("cancel", [Value::Timer(number)]) => {
                self.cancel(*number);
                Ok(Value::Void)
            }
            ("args", []) => {
                let words = self.args.iter().map(|word| Value::text(word)).collect();
                Ok(Value::List(Rc::new(words)))
            }
            (name, values) => real_function(name, values),
        }
    }

    pub(super) fn negated(&mut self, value: &Value, span: Span) -> Step<Value> {
        match value {
            Value::Double(x) => Ok(Value::Double(-x)),
            Value::Float(x) => Ok(Value::Float(-x)),
            Value::Decimal(x) => Ok(Value::Decimal(x.negated())),
            Value::Integer(width, n) if width.holds(-n) => Ok(Value::Integer(*width, -n)),
            _ => Err(self.raise("arithmetic_error", "", span)),
        }
    }

    /// Evaluates `min (a, b)` or `max (a, b)`. If one operand is NaN, the result is the other.
    fn extreme(&mut self, greater: bool, a: &Value, b: &Value, of: &[Expr]) -> Step<Value> {
        let (mut a, mut b) = self.aligned(a.clone(), b.clone())?;
        if a.ty().is_number() && b.ty().is_number() {
            let ty = match number::common_type(&a.ty(), &b.ty()) {
                Some(ty) => ty,
                None if of.last().is_some_and(is_constant) => a.ty(),
                None => b.ty(),
            };
            a = self.converted(a, &ty)?;
            b = self.converted(b, &ty)?;
        }
        let is_nan = a.order(&a).is_none();
        let second = match a.order(&b) {
            Some(order) if greater => order.is_lt(),
            Some(order) => order.is_gt(),
            None => is_nan,
        };
        Ok(if second { b } else { a })
    }

    fn length(&mut self, value: &Value, span: Span) -> Step<Value> {
        Ok(Value::int(match value {
            Value::Text(text) => text.chars().count(),
            Value::List(all) | Value::Set(all) | Value::Bag(all) | Value::Array(all) => all.len(),
            Value::Map(all) => all.len(),
            Value::Reference(_) if value.is_null() => {
                return Err(self.raise("null_reference", "", span));
            }
            Value::Reference(items) => items.len(),
            _ => return abandon("`length` of a value that has no length"),
        } as i128))
    }
}

/// Evaluates a floating-point function. Only functions whose result is fully specified by IEEE 754
/// are supported.
fn real_function(name: &str, values: &[Value]) -> Step<Value> {
    let reals: Vec<f64> = values
        .iter()
        .filter_map(|value| match number::as_type(value, &Ty::Double)? {
            Value::Double(x) => Some(x),
            _ => None,
        })
        .collect();
    Ok(Value::Double(match (name, &reals[..]) {
        ("sqrt", [x]) => x.sqrt(),
        ("floor", [x]) => x.floor(),
        ("ceil", [x]) => x.ceil(),
        ("round", [x]) => x.round(),
        ("trunc", [x]) => x.trunc(),
        ("fmod", [x, y]) => x % y,
        _ => return abandon(&format!("unsupported function {name}")),
    }))
}
