//! Evaluates expressions. Operands are evaluated from left to right.

use cmsl_parser::Span;
use cmsl_parser::ast::{BinaryOp, Collection, Expr, ExprKind, Fixity, Literal, StepOp, UnaryOp};

use super::decimal::Decimal;
use super::value::{Brackets, Ty, Value, Width};
use super::{Frame, Interpreter, Step, abandon, number};

/// Maximum size of a string that a program builds, in bytes.
const TEXT_BYTES_MAX: usize = 64 << 20;

/// Returns whether an expression consists only of literals, in which case it adapts to the required
/// type.
pub(super) fn is_constant(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Literal(_) => true,
        ExprKind::Unary(_, inner) => is_constant(inner),
        ExprKind::Binary { left, right, .. } => is_constant(left) && is_constant(right),
        _ => false,
    }
}

impl<'a> Interpreter<'a> {
    pub(super) fn eval(&mut self, expr: &'a Expr, frame: &mut Frame<'a>) -> Step<Value> {
        self.tick()?;
        match &expr.kind {
            ExprKind::Literal(literal) => Ok(self.literal(literal)),
            ExprKind::This => match frame.this {
                Some(this) => Ok(Value::one(super::value::Item::Object(this))),
                None => abandon("`this` without an object"),
            },
            ExprKind::Path(path) if path.single().is_none() => {
                match self.world.enum_value(path, &frame.module) {
                    Some((id, number)) => Ok(Value::Enum(id, number)),
                    None => {
                        let place = self.place(expr, frame)?;
                        self.read(&place, frame, expr.span)
                    }
                }
            }
            ExprKind::Path(path) => self.name(path.name.as_str(), expr, frame),
            ExprKind::Unary(op, operand) => self.unary(*op, operand, frame, expr.span),
            ExprKind::Step {
                op,
                fixity,
                operand,
            } => self.step(*op, *fixity, operand, frame, expr.span),
            ExprKind::Binary {
                op, left, right, ..
            } => self.binary(*op, left, right, frame, expr.span),
            ExprKind::Conditional {
                condition,
                then,
                otherwise,
            } => {
                let ty = self.ty_of(expr, frame);
                let holds = self.holds(condition, frame)?;
                let value = self.eval(if holds { then } else { otherwise }, frame)?;
                self.converted(value, &ty)
            }
            ExprKind::Cast { ty, operand } => {
                let ty = self.world.ty(ty, &frame.module);
                let value = self.eval(operand, frame)?;
                self.cast(value, &ty, expr.span)
            }
            ExprKind::Call {
                function,
                arguments,
            } => self.call(function, arguments, frame, expr.span),
            ExprKind::MethodCall {
                object,
                method,
                arguments,
                ..
            } => self.method_call(object, method.as_str(), arguments, frame, expr.span),
            ExprKind::Field { object, field, .. } => {
                let value = self.eval(object, frame)?;
                self.field(&value, field.as_str(), expr.span)
            }
            ExprKind::Index { object, index } => self.index(object, index, frame, expr.span),
            ExprKind::New(new) => self.new_objects(new, frame, expr.span),
            ExprKind::Server(server) => self.new_servers(server, frame, expr.span),
            ExprKind::Invoke(call) => self.invoke(call, frame),
            ExprKind::Accept(accept) => self.accept(accept, frame, expr.span),
            ExprKind::Collection(literal) => self.collection(literal, frame),
            ExprKind::Timer(timer) => self.set_timer(timer, frame, expr.span),
            ExprKind::Selector { .. } => abandon("selector outside `sort_by`"),
            ExprKind::Chain { .. } => abandon("very long operator chains are not supported"),
            ExprKind::Find { .. } => abandon("named servers are not supported"),
            ExprKind::Error => abandon("syntax error"),
        }
    }

    /// Evaluates an expression where a value of type `ty` is expected.
    pub(super) fn eval_for(
        &mut self,
        expr: &'a Expr,
        ty: &Ty,
        frame: &mut Frame<'a>,
    ) -> Step<Value> {
        let is_decimal = *ty == Ty::Decimal && matches!(expr.kind, ExprKind::Literal(_));
        match Decimal::parse(&self.text(expr.span).replace('_', "")).filter(|_| is_decimal) {
            Some(number) => Ok(Value::Decimal(number)),
            None => self.eval(expr, frame),
        }
    }

    fn collection(&mut self, literal: &'a Collection, frame: &mut Frame<'a>) -> Step<Value> {
        let (brackets, all) = match literal {
            Collection::List(all) => (Brackets::List, self.values(all, frame)?),
            Collection::Set(all) => (Brackets::Set, self.values(all, frame)?),
            Collection::Tuple(all) => return Ok(Value::Tuple(self.values(all, frame)?.into())),
            Collection::Map(entries) => {
                let mut all = Vec::new();
                for (key, value) in entries {
                    all.push(Value::List(
                        vec![self.eval(key, frame)?, self.eval(value, frame)?].into(),
                    ));
                }
                (Brackets::Map, all)
            }
        };
        Ok(Value::Written(brackets, all.into()))
    }

    fn literal(&self, literal: &Literal) -> Value {
        match literal {
            Literal::Integer(n) => {
                let n = i128::from(*n);
                let mut widths = [Width::Int, Width::Long].into_iter();
                let width = widths.find(|width| width.holds(n));
                Value::Integer(width.unwrap_or(Width::UnsignedLong), n)
            }
            Literal::Real(x) => Value::Double(*x),
            Literal::Char(c) => Value::Char(*c),
            Literal::String(text) => Value::text(text),
            Literal::Boolean(b) => Value::Boolean(*b),
            Literal::Null => Value::null(),
        }
    }

    fn name(&mut self, name: &str, expr: &'a Expr, frame: &mut Frame<'a>) -> Step<Value> {
        if let Some(local) = frame.local(name) {
            return Ok(frame.locals[local].2.clone());
        }
        if let Some((this, field)) = self.own_field(name, frame) {
            return Ok(self.heap[this].fields[field].clone());
        }
        let ExprKind::Path(path) = &expr.kind else {
            return abandon("expression is not a name");
        };
        if let Some(global) = self.world.global(path, &frame.module) {
            return match self.globals.get(global) {
                Some(value) => Ok(value.clone()),
                None => abandon("variable is read before it is initialised"),
            };
        }
        match self.world.enum_value(path, &frame.module) {
            Some((id, number)) => Ok(Value::Enum(id, number)),
            None if name == "ok" => Ok(Ty::Error.zero()),
            None => abandon("unknown name"),
        }
    }

    /// Evaluates a condition.
    pub(super) fn holds(&mut self, expr: &'a Expr, frame: &mut Frame<'a>) -> Step<bool> {
        match self.eval(expr, frame)? {
            Value::Boolean(holds) => Ok(holds),
            _ => abandon("condition is not boolean"),
        }
    }

    fn unary(
        &mut self,
        op: UnaryOp,
        operand: &'a Expr,
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<Value> {
        let value = self.eval(operand, frame)?;
        Ok(match (op, value) {
            (UnaryOp::Plus, value) => value,
            (UnaryOp::Not, Value::Boolean(b)) => Value::Boolean(!b),
            // The sign is part of the literal, so choose the type after negating.
            (UnaryOp::Minus, Value::Integer(_, n)) if is_constant(operand) => {
                let mut widths = [Width::Int, Width::Long].into_iter();
                match widths.find(|width| width.holds(-n)) {
                    Some(width) => Value::Integer(width, -n),
                    None => return Err(self.raise("arithmetic_error", "", span)),
                }
            }
            (UnaryOp::Minus, value) => self.negated(&value, span)?,
            (UnaryOp::Complement, Value::Integer(width, n)) => {
                Value::Integer(width, number::cut(!n, width))
            }
            _ => return abandon("operator does not apply to its operand"),
        })
    }

    fn step(
        &mut self,
        op: StepOp,
        fixity: Fixity,
        operand: &'a Expr,
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<Value> {
        let place = self.place(operand, frame)?;
        let before = self.read(&place, frame, span)?;
        let by = match op {
            StepOp::Increment => BinaryOp::Add,
            StepOp::Decrement => BinaryOp::Subtract,
        };
        let one = number::as_type(&Value::int(1), &place.ty).unwrap_or_else(|| Value::int(1));
        let after = self.operate(by, &before, &one, true, span)?;
        self.write(&place, after.clone(), frame, span)?;
        Ok(match fixity {
            Fixity::Prefix => after,
            Fixity::Postfix => before,
        })
    }

    fn binary(
        &mut self,
        op: BinaryOp,
        left: &'a Expr,
        right: &'a Expr,
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<Value> {
        if matches!(op, BinaryOp::And | BinaryOp::Or) {
            let first = self.holds(left, frame)?;
            if first == (op == BinaryOp::Or) {
                return Ok(Value::Boolean(first));
            }
            return Ok(Value::Boolean(self.holds(right, frame)?));
        }
        let a = self.eval(left, frame)?;
        let b = self.eval(right, frame)?;
        self.operate(op, &a, &b, is_constant(right), span)
    }

    /// Applies a binary operator to two values.
    ///
    /// `right` is true if the right operand is a constant. If the operands have no common type,
    /// such a constant takes the type of the left operand.
    pub(super) fn operate(
        &mut self,
        op: BinaryOp,
        a: &Value,
        b: &Value,
        right: bool,
        span: Span,
    ) -> Step<Value> {
        let (left_ty, right_ty) = (a.ty(), b.ty());
        let is_shift = matches!(op, BinaryOp::ShiftLeft | BinaryOp::ShiftRight);
        let (mut a, mut b) = (self.settled(a.clone())?, self.settled(b.clone())?);
        if [&a, &b]
            .iter()
            .any(|it| matches!(it, Value::Optional(_) | Value::Tuple(_)))
        {
            (a, b) = self.aligned(a, b)?;
        } else if left_ty == Ty::Decimal || right_ty == Ty::Decimal {
            a = self.converted(a, &Ty::Decimal)?;
            b = self.converted(b, &Ty::Decimal)?;
        } else if let (Value::Integer(_, left), Value::Integer(..), None, false) =
            (&a, &b, number::common_type(&left_ty, &right_ty), is_shift)
        {
            // One is signed and the other an `unsigned long`, which is also the type of the result.
            a = Value::Integer(Width::UnsignedLong, *left);
        } else if left_ty.is_number() && right_ty.is_number() && !is_shift {
            let ty = match number::common_type(&left_ty, &right_ty) {
                Some(ty) => ty,
                None if right => left_ty,
                None => right_ty,
            };
            a = self.converted(a, &ty)?;
            b = self.converted(b, &ty)?;
        }
        let order = || a.order(&b);
        Ok(Value::Boolean(match op {
            BinaryOp::Equal => a.equals(&b),
            BinaryOp::NotEqual => !a.equals(&b),
            BinaryOp::Less => order().is_some_and(std::cmp::Ordering::is_lt),
            BinaryOp::LessEqual => order().is_some_and(std::cmp::Ordering::is_le),
            BinaryOp::Greater => order().is_some_and(std::cmp::Ordering::is_gt),
            BinaryOp::GreaterEqual => order().is_some_and(std::cmp::Ordering::is_ge),
            _ => return self.compute(op, &a, &b, span),
        }))
    }

    /// Returns a string that the program has built, or raises `resource_exhausted` if it is too
    /// long.
    pub(super) fn made(&mut self, text: &str, span: Span) -> Step<Value> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(self.raise("resource_exhausted", "", span));
        }
        Ok(Value::text(text))
    }

    fn compute(&mut self, op: BinaryOp, a: &Value, b: &Value, span: Span) -> Step<Value> {
        match (a, b) {
            (Value::Text(a), Value::Text(b)) => self.made(&format!("{a}{b}"), span),
            (Value::Text(a), Value::Char(b)) => self.made(&format!("{a}{b}"), span),
            (Value::Char(a), Value::Text(b)) => self.made(&format!("{a}{b}"), span),
            (Value::List(a), Value::List(b)) => Ok(Value::List([&a[..], &b[..]].concat().into())),
            (Value::Decimal(a), Value::Decimal(b)) => match a.compute(op, *b) {
                Some(result) => Ok(Value::Decimal(result)),
                None => abandon("inexact arithmetic on decimals"),
            },
            (Value::Boolean(a), Value::Boolean(b)) => Ok(Value::Boolean(match op {
                BinaryOp::BitAnd => *a && *b,
                BinaryOp::BitOr => *a || *b,
                _ => a != b,
            })),
            _ => match number::compute(op, a, b) {
                Some(value) => Ok(value),
                None => Err(self.raise("arithmetic_error", "", span)),
            },
        }
    }

    /// Evaluates `(T) value`.
    pub(super) fn cast(&mut self, value: Value, ty: &Ty, span: Span) -> Step<Value> {
        let numbers: Vec<i64> = match ty {
            Ty::Class(class) => return self.cast_reference(value, *class, span),
            Ty::Text | Ty::Boolean | Ty::Null => return Ok(value),
            Ty::Decimal | Ty::Optional(_) | Ty::Tuple(_) => return self.converted(value, ty),
            _ if value.ty() == Ty::Decimal => {
                return abandon("casts of decimals are not supported");
            }
            Ty::Enum(id) => {
                let values = &self.world.enums[*id].values;
                values.iter().map(|(_, number)| *number).collect()
            }
            _ => Vec::new(),
        };
        match number::cast(&value, ty, &numbers) {
            Some(value) => Ok(value),
            None => Err(self.raise("arithmetic_error", "", span)),
        }
    }

    fn cast_reference(&mut self, value: Value, class: usize, span: Span) -> Step<Value> {
        let value = self.converted(value, &Ty::Class(class))?;
        let Value::Reference(items) = &value else {
            return abandon("operand of a class cast is not a reference");
        };
        for item in items.iter() {
            if let super::value::Item::Object(id) | super::value::Item::Server(id) = item
                && !self.world.derives(self.heap[*id].class, class)
            {
                return Err(self.raise("bad_cast", "", span));
            }
        }
        Ok(value)
    }

    fn index(
        &mut self,
        object: &'a Expr,
        index: &'a Expr,
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<Value> {
        let value = self.eval(object, frame)?;
        let index = self.eval(index, frame)?;
        let index = match self.ty_of(object, frame) {
            Ty::Map(key, _) => self.converted(index, &key)?,
            _ => index,
        };
        self.element(&value, &index, span)
    }

    fn field(&mut self, value: &Value, name: &str, span: Span) -> Step<Value> {
        match value {
            Value::Error(code, _) if name == "code" => Ok(Value::int(*code)),
            Value::Error(_, message) => Ok(Value::Text(message.clone())),
            Value::Future(_) => self.result(value, span),
            Value::Reference(_) => {
                let object = self.object(value, span)?;
                match self.world.attribute(self.heap[object].class, name) {
                    Some(field) => Ok(self.heap[object].fields[field].clone()),
                    None => abandon("unknown attribute"),
                }
            }
            _ => abandon("value has no attributes"),
        }
    }
}
