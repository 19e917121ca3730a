//! Optionals and tuples: their conversion, order and methods, and the unpacking of a tuple.

use std::cmp::Ordering;
use std::rc::Rc;

use cmsl_parser::Span;
use cmsl_parser::ast::{Bindings, Expr, ExprKind, Literal};

use super::value::{Ty, Value};
use super::{Frame, Interpreter, Step, abandon, number};

/// Whether a value has an order, although it may contain a NaN.
fn has_order(value: &Value) -> bool {
    match value {
        Value::Optional(content) => content.as_deref().is_none_or(has_order),
        Value::Tuple(all) => all.iter().all(has_order),
        _ => value.is_nan() || value.order(value).is_some(),
    }
}

/// Compares two optionals or two tuples by comparing their parts with `parts`.
pub fn order(
    a: &Value,
    b: &Value,
    parts: fn(&Value, &Value) -> Option<Ordering>,
) -> Option<Ordering> {
    match (a, b) {
        _ if !has_order(a) || !has_order(b) => None,
        (Value::Optional(Some(a)), Value::Optional(Some(b))) => parts(a, b),
        (Value::Optional(a), Value::Optional(b)) => Some(a.is_some().cmp(&b.is_some())),
        (Value::Tuple(a), Value::Tuple(b)) => {
            let mut orders = a.iter().zip(b.iter()).map(|(a, b)| parts(a, b));
            orders
                .find(|it| *it != Some(Ordering::Equal))
                .unwrap_or(Some(Ordering::Equal))
        }
        _ => None,
    }
}

/// Returns the type of the element that `index` selects from a value of type `ty`.
pub fn indexed(ty: &Ty, index: &Expr) -> Ty {
    match (ty, &index.kind) {
        (Ty::Tuple(of), ExprKind::Literal(Literal::Integer(place))) => of[*place as usize].clone(),
        (Ty::Tuple(_), _) => Ty::Other,
        _ => ty.element(),
    }
}

fn content(value: Value) -> Option<Value> {
    match value {
        Value::Optional(content) => content.as_deref().cloned(),
        _ => (!value.is_null()).then_some(value),
    }
}

fn optional(content: Option<Value>) -> Value {
    Value::Optional(content.map(Rc::new))
}

impl<'a> Interpreter<'a> {
    /// Converts a value to an optional with the content `ty`.
    pub(super) fn as_optional(&mut self, value: Value, ty: &Ty) -> Step<Value> {
        Ok(optional(
            content(value)
                .map(|it| self.converted(it, ty))
                .transpose()?,
        ))
    }

    pub(super) fn as_tuple(&mut self, all: &[Value], types: &[Ty]) -> Step<Value> {
        let all = all
            .iter()
            .zip(types)
            .map(|(one, ty)| self.converted(one.clone(), ty));
        Ok(Value::Tuple(Rc::new(all.collect::<Step<_>>()?)))
    }

    /// Converts the corresponding parts of two operands to common types.
    pub(super) fn aligned(&mut self, a: Value, b: Value) -> Step<(Value, Value)> {
        Ok(match (&a, &b) {
            (Value::Optional(_), _) | (_, Value::Optional(_)) => match (content(a), content(b)) {
                (Some(a), Some(b)) => {
                    let (a, b) = self.aligned(a, b)?;
                    (optional(Some(a)), optional(Some(b)))
                }
                (a, b) => (optional(a), optional(b)),
            },
            (Value::Tuple(a), Value::Tuple(b)) => {
                let pairs = a.iter().zip(b.iter());
                let pairs = pairs.map(|(a, b)| self.aligned(a.clone(), b.clone()));
                let (a, b): (Vec<_>, Vec<_>) = pairs.collect::<Step<_>>()?;
                (Value::Tuple(a.into()), Value::Tuple(b.into()))
            }
            _ => match number::common_type(&a.ty(), &b.ty()) {
                Some(ty) => (self.converted(a, &ty)?, self.converted(b, &ty)?),
                None => (self.settled(a)?, self.settled(b)?),
            },
        })
    }

    pub(super) fn optional_method(
        &mut self,
        value: &Value,
        ty: &Ty,
        name: &str,
        arguments: &[Value],
        span: Span,
    ) -> Step<Value> {
        match (name, content(value.clone()), arguments) {
            ("has_value", content, []) => Ok(Value::Boolean(content.is_some())),
            ("value" | "value_or", Some(content), _) => Ok(content),
            ("value", None, []) => {
                Err(self.raise("no_such_element", "the optional has no value", span))
            }
            ("value_or", None, [otherwise]) => self.converted(otherwise.clone(), &ty.element()),
            _ => abandon("unknown method"),
        }
    }

    /// Declares a variable for each element of a tuple.
    pub(super) fn unpack(
        &mut self,
        bindings: &'a Bindings,
        tuple: &Value,
        frame: &mut Frame<'a>,
    ) -> Step<()> {
        let Value::Tuple(all) = tuple else {
            return abandon("unpacked value is not a tuple");
        };
        for ((ty, name), value) in bindings.variables.iter().zip(all.iter()) {
            let ty = self.world.ty(ty, &frame.module);
            let value = self.converted(value.clone(), &ty)?;
            frame.locals.push((name.as_str(), ty, value));
        }
        Ok(())
    }

    /// Executes `(a, b) = value;`.
    pub(super) fn assign_each(
        &mut self,
        targets: &'a [Expr],
        value: &'a Expr,
        frame: &mut Frame<'a>,
    ) -> Step<()> {
        let Value::Tuple(all) = self.eval(value, frame)? else {
            return abandon("unpacked value is not a tuple");
        };
        for (target, value) in targets.iter().zip(all.iter()) {
            let place = self.place(target, frame)?;
            let value = self.converted(value.clone(), &place.ty)?;
            self.write(&place, value, frame, target.span)?;
        }
        Ok(())
    }
}
