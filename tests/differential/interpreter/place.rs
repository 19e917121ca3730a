//! Variables and other assignable locations: initialisation, implicit conversion, reads and writes.

use std::rc::Rc;

use cmsl_parser::Span;
use cmsl_parser::ast::{Declarator, Expr, ExprKind};

use super::decimal::Decimal;
use super::value::{Brackets, Item, Ty, Value};
use super::{Frame, Interpreter, Step, abandon, collection, composite, number};

/// An assignable location: a variable or attribute, and a path to a part of its value.
pub(super) struct Place {
    root: Root,
    steps: Vec<Part>,
    pub ty: Ty,
}

enum Root {
    Local(usize),
    Global(usize),
    /// The named attribute of the referenced object.
    Field(Value, String),
}

enum Part {
    Index(Value),
    Code,
    Message,
}

impl<'a> Interpreter<'a> {
    /// Returns the default value of a type.
    pub(super) fn zero(&self, ty: &Ty) -> Value {
        match ty {
            Ty::Enum(id) => {
                let first = self.world.enums[*id].values.first();
                Value::Enum(*id, first.map_or(0, |(_, number)| *number))
            }
            Ty::Tuple(of) => Value::Tuple(Rc::new(of.iter().map(|it| self.zero(it)).collect())),
            other => other.zero(),
        }
    }

    /// Evaluates the initial value of a declared variable.
    pub(super) fn initial(
        &mut self,
        ty: &Ty,
        declared: &'a Declarator,
        frame: &mut Frame<'a>,
    ) -> Step<Value> {
        let mut value = self.zero(ty);
        if let Some(size) = &declared.size {
            let Value::Integer(_, length) = self.eval(size, frame)? else {
                return abandon("array length is not an integer");
            };
            let Ok(length) = usize::try_from(length) else {
                return Err(self.raise("index_out_of_range", "", size.span));
            };
            value = Value::Array(Rc::new(vec![self.zero(&ty.element()); length]));
        }
        match &declared.value {
            Some(init) => {
                let given = self.eval_for(init, ty, frame)?;
                self.fitted(given, ty, &value, init.span)
            }
            None => Ok(value),
        }
    }

    /// Converts `value` for assignment over `old`. Raises if they are arrays of different lengths.
    pub(super) fn fitted(&mut self, value: Value, ty: &Ty, old: &Value, span: Span) -> Step<Value> {
        let value = self.converted(value, ty)?;
        if let (Value::Array(new), Value::Array(old)) = (&value, old)
            && new.len() != old.len()
        {
            return Err(self.raise("index_out_of_range", "", span));
        }
        Ok(value)
    }

    /// Applies the implicit conversion to `ty`.
    pub(super) fn converted(&mut self, value: Value, ty: &Ty) -> Step<Value> {
        match (&value, ty) {
            (Value::Integer(..) | Value::Float(_) | Value::Double(_), ty) if ty.is_number() => {
                match number::as_type(&value, ty) {
                    Some(value) => Ok(value),
                    None => abandon("number does not fit its type"),
                }
            }
            (_, Ty::Optional(content)) => self.as_optional(value, content),
            (Value::Tuple(all), Ty::Tuple(of)) => self.as_tuple(all, of),
            (Value::Tuple(_), Ty::Other) => self.settled(value),
            (Value::Integer(_, n), Ty::Decimal) => Ok(Value::Decimal(Decimal::of(*n))),
            (Value::Double(_), Ty::Decimal) => abandon("unsupported place for a decimal literal"),
            (
                Value::Written(_, all),
                Ty::List(_) | Ty::Array(_) | Ty::Set(_) | Ty::Bag(_) | Ty::Map(..),
            ) => self.collected(all, ty),
            (Value::Array(all), Ty::Class(_)) => {
                let mut items = Vec::new();
                for one in all.iter() {
                    if let Value::Reference(of) = one {
                        items.extend(of.first());
                    }
                }
                Ok(Value::Reference(items.into()))
            }
            (Value::Reference(items), Ty::Array(_)) => {
                let all = items.iter().map(|item| Value::one(*item)).collect();
                Ok(Value::Array(Rc::new(all)))
            }
            _ => Ok(value),
        }
    }

    /// Builds a collection of type `ty` from the elements of a literal.
    fn collected(&mut self, all: &[Value], ty: &Ty) -> Step<Value> {
        let (mut whole, method) = match ty {
            Ty::List(_) | Ty::Array(_) => (Value::List(Rc::default()), "append"),
            Ty::Map(..) => (ty.zero(), "set"),
            _ => (ty.zero(), "insert"),
        };
        for one in all {
            let arguments = match (one, ty) {
                (Value::List(entry), Ty::Map(key, of)) => vec![
                    self.converted(entry[0].clone(), key)?,
                    self.converted(entry[1].clone(), of)?,
                ],
                _ => vec![self.converted(one.clone(), &ty.element())?],
            };
            if let Some(collection::Change::Done(after)) =
                collection::change(&whole, method, &arguments)
            {
                whole = after;
            }
        }
        Ok(match (whole, ty) {
            (Value::List(all), Ty::Array(_)) => Value::Array(all),
            (whole, _) => whole,
        })
    }

    /// Gives a literal that is used where no type is expected the type of its form.
    pub(super) fn settled(&mut self, value: Value) -> Step<Value> {
        let any = || Rc::new(Ty::Other);
        match &value {
            Value::Written(Brackets::List, all) => self.collected(all, &Ty::List(any())),
            Value::Tuple(all) => {
                let all = all.iter().map(|one| self.settled(one.clone()));
                Ok(Value::Tuple(Rc::new(all.collect::<Step<_>>()?)))
            }
            Value::Written(Brackets::Set, all) => self.collected(all, &Ty::Set(any())),
            Value::Written(Brackets::Map, all) => self.collected(all, &Ty::Map(any(), any())),
            _ => Ok(value),
        }
    }

    /// Evaluates an expression as an assignable location.
    pub(super) fn place(&mut self, expr: &'a Expr, frame: &mut Frame<'a>) -> Step<Place> {
        let (root, ty) = match &expr.kind {
            ExprKind::Path(path) => {
                let name = path.name.as_str();
                let local = path.single().and_then(|name| frame.local(name.as_str()));
                if let Some(local) = local {
                    (Root::Local(local), frame.locals[local].1.clone())
                } else if let Some((this, field)) = self.own_field(name, frame) {
                    let ty = self.field_ty(this, field);
                    let this = Value::one(Item::Object(this));
                    (Root::Field(this, name.to_owned()), ty)
                } else if let Some(global) = self.world.global(path, &frame.module) {
                    (Root::Global(global), self.world.globals[global].ty.clone())
                } else {
                    return abandon("assignment to an unknown name");
                }
            }
            ExprKind::Field { object, field, .. } => {
                if self.ty_of(object, frame) == Ty::Error {
                    let mut place = self.place(object, frame)?;
                    let code = field.as_str() == "code";
                    place
                        .steps
                        .push(if code { Part::Code } else { Part::Message });
                    let int = Value::int(0).ty();
                    place.ty = if code { int } else { Ty::Text };
                    return Ok(place);
                }
                let ty = self.ty_of(expr, frame);
                let object = self.eval(object, frame)?;
                (Root::Field(object, field.as_str().to_owned()), ty)
            }
            ExprKind::Index { object, index } => {
                let mut place = self.place(object, frame)?;
                let ty = composite::indexed(&place.ty, index);
                let index = self.eval(index, frame)?;
                let index = match &place.ty {
                    Ty::Map(key, _) => self.converted(index, &key.clone())?,
                    _ => index,
                };
                place.steps.push(Part::Index(index));
                place.ty = ty;
                return Ok(place);
            }
            _ => return abandon("assignment target is not a variable"),
        };
        let steps = Vec::new();
        Ok(Place { root, steps, ty })
    }

    /// Looks up an attribute of `this`. Returns the object and the attribute's index.
    pub(super) fn own_field(&self, name: &str, frame: &Frame<'a>) -> Option<(usize, usize)> {
        let this = frame.this?;
        let field = self.world.attribute(self.heap[this].class, name)?;
        Some((this, field))
    }

    pub(super) fn field_ty(&self, object: usize, field: usize) -> Ty {
        self.world.classes[self.heap[object].class].attributes[field]
            .ty
            .clone()
    }

    /// Dereferences a reference. If it refers to several objects, returns the first.
    pub(super) fn object(&mut self, reference: &Value, span: Span) -> Step<usize> {
        let Value::Reference(items) = reference else {
            return abandon("dereferenced value is not a reference");
        };
        match items.first() {
            Some(Item::Object(id)) => Ok(*id),
            Some(Item::Server(_)) => abandon("attributes of a server are not accessible"),
            Some(Item::Null) | None => Err(self.raise("null_reference", "", span)),
        }
    }

    fn root(&mut self, place: &Place, frame: &Frame<'a>, span: Span) -> Step<Value> {
        Ok(match &place.root {
            Root::Local(local) => frame.locals[*local].2.clone(),
            Root::Global(global) => self.globals[*global].clone(),
            Root::Field(reference, name) => {
                let object = self.object(reference, span)?;
                let Some(field) = self.world.attribute(self.heap[object].class, name) else {
                    return abandon("unknown attribute");
                };
                self.heap[object].fields[field].clone()
            }
        })
    }

    pub(super) fn read(&mut self, place: &Place, frame: &Frame<'a>, span: Span) -> Step<Value> {
        let mut value = self.root(place, frame, span)?;
        for part in &place.steps {
            value = self.part(&value, part, span)?;
        }
        Ok(value)
    }

    fn part(&mut self, value: &Value, part: &Part, span: Span) -> Step<Value> {
        match (part, value) {
            (Part::Code, Value::Error(code, _)) => Ok(Value::int(*code)),
            (Part::Message, Value::Error(_, message)) => Ok(Value::Text(message.clone())),
            (Part::Index(index), value) => self.element(value, index, span),
            _ => abandon("value has no such part"),
        }
    }

    /// Evaluates `value[index]`.
    pub(super) fn element(&mut self, value: &Value, index: &Value, span: Span) -> Step<Value> {
        let found = match value {
            Value::List(all) | Value::Array(all) | Value::Tuple(all) => collection::at(all, index),
            Value::Map(all) => {
                return match collection::get(all, index) {
                    Some(value) => Ok(value),
                    None => Err(self.raise("no_such_element", "", span)),
                };
            }
            Value::Keyed(server) if let Value::Text(name) = index => {
                return self.key(*server, name);
            }
            Value::Text(text) => {
                let chars: Vec<Value> = text.chars().map(Value::Char).collect();
                collection::at(&chars, index)
            }
            Value::Reference(_) if value.is_null() => {
                return Err(self.raise("null_reference", "", span));
            }
            Value::Reference(items) => {
                let all: Vec<Value> = items.iter().map(|item| Value::one(*item)).collect();
                collection::at(&all, index)
            }
            _ => return abandon("value cannot be indexed"),
        };
        match found {
            Some(value) => Ok(value),
            None => Err(self.raise("index_out_of_range", "", span)),
        }
    }

    pub(super) fn write(
        &mut self,
        place: &Place,
        value: Value,
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<()> {
        let old = self.root(place, frame, span)?;
        let whole = self.replaced(&old, &place.steps, value, span)?;
        match &place.root {
            Root::Local(local) => frame.locals[*local].2 = whole,
            Root::Global(global) => self.globals[*global] = whole,
            Root::Field(reference, name) => {
                let object = self.object(reference, span)?;
                if let Some(field) = self.world.attribute(self.heap[object].class, name) {
                    self.set_field(object, field, whole)?;
                }
            }
        }
        Ok(())
    }

    /// Returns `whole` with the part at the path `parts` replaced by `new`.
    fn replaced(&mut self, whole: &Value, parts: &[Part], new: Value, span: Span) -> Step<Value> {
        let Some((part, rest)) = parts.split_first() else {
            return Ok(new);
        };
        // Assignment to a map entry does not require the key to exist.
        let new = if let (Value::Map(_), true) = (whole, rest.is_empty()) {
            new
        } else {
            let inner = self.part(whole, part, span)?;
            self.replaced(&inner, rest, new, span)?
        };
        Ok(match (whole, part, new) {
            (Value::Error(_, message), Part::Code, Value::Integer(_, code)) => {
                Value::Error(code, message.clone())
            }
            (Value::Error(code, _), Part::Message, Value::Text(text)) => Value::Error(*code, text),
            (Value::Map(all), Part::Index(key), new) => {
                Value::Map(collection::with_key(all, key, &new))
            }
            (Value::List(all), Part::Index(index), new) => {
                Value::List(collection::with_index(all, index, new).unwrap_or_default())
            }
            (Value::Tuple(all), Part::Index(index), new) => {
                Value::Tuple(collection::with_index(all, index, new).unwrap_or_default())
            }
            (Value::Array(all), Part::Index(index), new) => {
                Value::Array(collection::with_index(all, index, new).unwrap_or_default())
            }
            _ => return abandon("value has no such part"),
        })
    }
}
