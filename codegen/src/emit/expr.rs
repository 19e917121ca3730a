//! Generates expressions. Each becomes either an owned value or a *place*: a local variable, or an
//! attribute of an object, that can be read without copying it.
//!
//! Objects live in a heap that belongs to the *context* `cx`, which is passed to every generated
//! function. A place in the heap keeps the context borrowed, so it must be copied before other code
//! borrows the context mutably.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::code::{Code, Cx, Level};
use super::in_place::{changes_local, changes_locals};
use super::literal::{number, string};
use super::ty::is_copy;
use crate::ir::{
    BinaryOp, Comparison, Conversion, Expr, ExprKind, FieldId, Literal, Shape, Type, UnaryOp,
};

/// The way in which an element of a collection is read.
#[derive(Clone, Copy)]
enum Access {
    Copy,
    Borrow,
}

/// Returns the function that converts a Rust string literal to a CMSL string.
pub(super) fn text_of_literal(text: &str) -> TokenStream {
    match text.is_ascii() {
        true => quote!(Text::literal),
        false => quote!(Text::from),
    }
}

impl BodyEmitter<'_> {
    /// Generates the expression as an owned value.
    pub(super) fn owned(&mut self, expr: &Expr) -> Code {
        if let Some(operand) = self.operand(expr) {
            return operand;
        }
        match &expr.kind {
            ExprKind::Local(id) if self.moves.contains(&(*id, expr.span)) => self.place(expr),
            ExprKind::Local(_) | ExprKind::This | ExprKind::Field(..) => {
                let place = match &expr.kind {
                    ExprKind::Field(object, field) => self.field(object, *field),
                    _ => self.place(expr),
                };
                if is_copy(expr.ty) {
                    return place.borrowing(false);
                }
                let cx = place.cx;
                let receiver = match expr.kind {
                    ExprKind::This => quote!(this),
                    _ => place.receiver(),
                };
                match self.may_be_added_host(expr) {
                    true => Code::atom(quote!(#receiver.corrected()), cx),
                    false => Code::atom(quote!(#receiver.clone()), cx),
                }
            }
            ExprKind::ErrorCode(error) => {
                let error = self.place(error);
                let (cx, receiver) = (error.cx, error.receiver());
                Code::atom(quote!(#receiver.code), cx)
            }
            ExprKind::ErrorMessage(error) => {
                let error = self.place(error);
                let (cx, receiver) = (error.cx, error.receiver());
                Code::atom(quote!(#receiver.message.clone()), cx)
            }
            ExprKind::Element(tuple, index) => self.tuple_element(tuple, *index, expr.ty),
            ExprKind::Literal(literal) => self.literal(literal, expr.ty),
            ExprKind::Global(id) => self.global(*id),
            ExprKind::Index(of, index) if self.may_be_added_host(expr) => {
                let element = self.index(of, index, Access::Copy);
                let (cx, receiver) = (element.cx, element.receiver());
                Code::atom(quote!(#receiver.corrected()), cx)
            }
            ExprKind::Index(of, index) => self.index(of, index, Access::Copy),
            ExprKind::MapGet(map, key) => self.map_get(map, key, Access::Copy),
            ExprKind::Unary(op, operand) => self.unary(*op, operand),
            ExprKind::Binary(op, left, right) => {
                let (a, b) = (self.owned(left), self.owned(right));
                self.binary(*op, (a, left.ty), (b, right.ty))
            }
            ExprKind::Compare(comparison, left, right) => self.compare(*comparison, left, right),
            ExprKind::And(left, right) => self.logical(left, right, quote!(&&), Level::And),
            ExprKind::Or(left, right) => self.logical(left, right, quote!(||), Level::Or),
            ExprKind::Chain(first, links) => self.chain(first, links, expr.ty),
            ExprKind::Conditional(condition, then, otherwise) => {
                self.choice(condition, then, otherwise)
            }
            ExprKind::Convert(conversion, inner) => self.convert(*conversion, inner, expr.ty),
            ExprKind::Step(op, place) => self.step_value(*op, place),
            ExprKind::Call(..) | ExprKind::CallMethod { .. } | ExprKind::New { .. } => {
                self.call(expr)
            }
            ExprKind::Builtin(builtin, arguments) => self.builtin(*builtin, arguments),
            ExprKind::Collection(Shape::Tuple, elements) => self.tuple(elements),
            ExprKind::Collection(_, elements) => self.collection(expr.ty, elements),
            ExprKind::Timer(timer) => self.timer(timer),
            ExprKind::Template(template, pieces, arguments) => {
                self.template(*template, pieces, arguments)
            }
            ExprKind::Server(_)
            | ExprKind::Find(..)
            | ExprKind::Invoke { .. }
            | ExprKind::Accept(_)
            | ExprKind::FutureResult(_) => self.communication(expr),
        }
    }

    /// Whether the expression reads hosts that a stored object may have got by default. See `Host::corrected`.
    fn may_be_added_host(&self, expr: &Expr) -> bool {
        let is_array = |ty| {
            matches!(ty, Type::Array(_)) && self.program().types.element(ty) == Some(Type::Host)
        };
        match &expr.kind {
            ExprKind::Field(..) => expr.ty == Type::Host || is_array(expr.ty),
            ExprKind::Index(of, _) => is_array(of.ty),
            _ => false,
        }
    }

    /// Generates the expression as a place if it is one, and otherwise as an owned value.
    pub(super) fn place(&mut self, expr: &Expr) -> Code {
        if let Some(operand) = self.operand(expr) {
            return operand;
        }
        match &expr.kind {
            ExprKind::Local(id) => {
                let name = &self.locals[id.index()];
                Code::atom(quote!(#name), Cx::Unused)
            }
            ExprKind::This => Code::new(quote!(*this), Level::Unary, Cx::Unused),
            _ if expr.ty == Type::Host && self.may_be_added_host(expr) => self.owned(expr),
            ExprKind::Field(object, field) => self.field(object, *field),
            _ if is_copy(expr.ty) => self.owned(expr),
            ExprKind::Global(id) if !self.program().global(*id).is_const => self.global_place(*id),
            ExprKind::Index(of, index) if matches!(of.ty, Type::List(_) | Type::Array(_)) => {
                self.index(of, index, Access::Borrow)
            }
            ExprKind::MapGet(map, key) => self.map_get(map, key, Access::Borrow),
            _ => self.owned(expr),
        }
    }

    /// Like `place`, but copies a place in the heap if the operands evaluated after it (`later`)
    /// borrow the context mutably.
    pub(super) fn place_before(&mut self, expr: &Expr, later: Cx) -> Code {
        let place = self.place(expr);
        if !place.borrows || later != Cx::Writes {
            return place;
        }
        self.copy_of(expr, place)
    }

    /// Like `place_before`, and also copies a part of a local variable that the operand `later` changes.
    fn place_before_operand(&mut self, expr: &Expr, later: &Expr, cx: Cx) -> Code {
        let is_changed =
            |part: &Expr| matches!(part.kind, ExprKind::Local(id) if changes_local(later, id));
        match cx == Cx::Writes && changes_locals(later) && expr.any(&is_changed) {
            true => self.owned(expr),
            false => self.place_before(expr, cx),
        }
    }

    /// Converts the generated place of an expression to an owned value.
    fn copy_of(&mut self, expr: &Expr, place: Code) -> Code {
        if is_copy(expr.ty) {
            return place.borrowing(false);
        }
        let (cx, receiver) = (place.cx, place.receiver());
        Code::atom(quote!(#receiver.clone()), cx)
    }

    /// Generates the expression as a shared reference.
    pub(super) fn borrowed(&mut self, expr: &Expr) -> Code {
        if matches!(expr.kind, ExprKind::This) {
            return Code::atom(quote!(this), Cx::Unused);
        }
        let place = self.place(expr);
        let (cx, borrows) = (place.cx, place.borrows);
        Code::new(place.reference(), Level::Unary, cx).borrowing(borrows)
    }

    /// Generates a shared reference that does not point into the heap, copying the value if
    /// necessary. This is required for an argument of a function that also borrows `cx` mutably.
    pub(super) fn borrowed_from_outside(&mut self, expr: &Expr) -> Code {
        if matches!(expr.kind, ExprKind::This) {
            return self.borrowed(expr);
        }
        let owned = self.place_before(expr, Cx::Writes);
        let cx = owned.cx;
        Code::new(owned.reference(), Level::Unary, cx)
    }

    /// Generates arguments as owned values, and returns their combined use of the context.
    pub(super) fn arguments(&mut self, arguments: &[Expr]) -> (Vec<TokenStream>, Cx) {
        let mut cx = Cx::Unused;
        let tokens = arguments
            .iter()
            .map(|argument| {
                let code = self.owned(argument);
                cx = cx.max(code.cx);
                code.value()
            })
            .collect();
        (tokens, cx)
    }

    fn field(&mut self, object: &Expr, field: FieldId) -> Code {
        let declared = self.program().field(field);
        let read = match &object.kind {
            ExprKind::This => Code::atom(quote!(this), Cx::Unused),
            _ => self.place(object),
        };
        let cx = read.cx.max(Cx::Reads);
        let receiver = read.receiver();
        let bases = self.bases_between(object.ty, declared.class);
        let name = &self.emitter.names.fields[field.index()];
        Code::atom(quote!(#receiver.read(cx)?.#bases #name), cx).borrowing(true)
    }

    /// Generates the `base.base.` path from the struct of the static type to the struct of the
    /// class that declares a member.
    fn bases_between(&self, from: Type, to: crate::ir::ClassId) -> TokenStream {
        let Type::Class(class) = from else {
            return TokenStream::new();
        };
        let steps = self.program().ancestry(class).position(|id| id == to);
        (0..steps.unwrap_or(0)).map(|_| quote!(base.)).collect()
    }

    pub(super) fn literal(&self, literal: &Literal, ty: Type) -> Code {
        let tokens = match literal {
            Literal::Boolean(value) => quote!(#value),
            Literal::Char(value) => quote!(#value),
            Literal::Integer(value) => return integer(*value, ty),
            Literal::Float(value) => return float(*value, ty),
            Literal::Decimal { digits, scale } => {
                let (digits, scale) = (integer(*digits, Type::Int).value(), number(scale));
                quote!(cmsl_runtime::value::Decimal::of(#digits, #scale))
            }
            Literal::String(text) => {
                let (function, text) = (text_of_literal(text), string(text));
                quote!(#function(#text))
            }
            Literal::Enum(id, variant) => {
                let path = self.emitter.enum_path(*id, self.here);
                let variant = &self.emitter.names.variants[id.index()][*variant as usize];
                quote!(#path::#variant)
            }
            Literal::Null => match ty {
                Type::Class(id) if self.emitter.is_external(id) => quote!(Extern::null()),
                Type::Blob => quote!(cmsl_runtime::value::Blob::default()),
                Type::Keyed(id) => {
                    let class = self.emitter.class_path(id, self.here);
                    quote!(cmsl_runtime::object::Keyed::<#class>::default())
                }
                Type::Optional(id) => {
                    let content = self.ty(self.program().types.at(id));
                    quote!(None::<#content>)
                }
                _ => quote!(Ref::null()),
            },
            Literal::Ok => quote!(Error::ok()),
        };
        Code::atom(tokens, Cx::Unused)
    }

    fn collection(&mut self, ty: Type, elements: &[Expr]) -> Code {
        let (mut elements, cx) = self.arguments(elements);
        if matches!(ty, Type::Map(..)) {
            elements = elements
                .chunks(2)
                .map(|entry| quote!((#(#entry),*)))
                .collect();
        }
        let ty = self.ty(ty);
        match elements.is_empty() {
            true => Code::atom(quote!(<#ty>::default()), cx),
            false => Code::atom(quote!(<#ty>::from_iter([#(#elements),*])), cx),
        }
    }

    fn index(&mut self, of: &Expr, index: &Expr, access: Access) -> Code {
        let (operand, index) = (index, self.owned(index));
        let of = self.place_before_operand(of, operand, index.cx);
        let cx = of.cx.max(index.cx);
        let (of, index) = (of.receiver(), index.value());
        match access {
            Access::Copy => Code::fallible(quote!(#of.at(#index)), cx),
            Access::Borrow => Code::element(quote!(#of.at_ref(#index)), cx),
        }
    }

    fn map_get(&mut self, map: &Expr, key: &Expr, access: Access) -> Code {
        let (operand, key) = (key, self.borrowed(key));
        let map = self.place_before_operand(map, operand, key.cx);
        let cx = map.cx.max(key.cx);
        let (map, key) = (map.receiver(), key.value());
        match access {
            Access::Copy => Code::fallible(quote!(#map.get(#key)), cx),
            Access::Borrow => Code::element(quote!(#map.at_ref(#key)), cx),
        }
    }

    /// Generates `condition ? then : otherwise`.
    fn choice(&mut self, condition: &Expr, then: &Expr, otherwise: &Expr) -> Code {
        let continues = matches!(otherwise.kind, ExprKind::Conditional(..));
        let condition = self.owned(condition);
        let (then, otherwise) = (self.owned(then), self.owned(otherwise));
        let cx = condition.cx.max(then.cx).max(otherwise.cx);
        let (condition, then, otherwise) = (condition.value(), then.value(), otherwise.value());
        let chosen = match continues {
            true => quote!(if #condition { #then } else #otherwise),
            false => quote!(if #condition { #then } else { #otherwise }),
        };
        Code::new(chosen, Level::Block, cx)
    }

    fn unary(&mut self, op: UnaryOp, operand: &Expr) -> Code {
        let code = self.owned(operand);
        let cx = code.cx;
        match op {
            UnaryOp::Negate if operand.ty.is_integer() => {
                let operand = code.value();
                Code::fallible(quote!(int::neg(#operand)), cx)
            }
            UnaryOp::Negate if matches!(operand.ty, Type::Interval | Type::Decimal) => {
                let receiver = code.receiver();
                Code::fallible(quote!(#receiver.negated()), cx)
            }
            UnaryOp::Negate => {
                // `--` would look like a decrement.
                let operand = code.at_least(Level::Atom);
                Code::new(quote!(-#operand), Level::Unary, cx)
            }
            UnaryOp::Not | UnaryOp::Complement => {
                let operand = code.at_least(Level::Unary);
                Code::new(quote!(!#operand), Level::Unary, cx)
            }
        }
    }

    /// Generates `a op b` for operands of the given types.
    pub(super) fn binary(&self, op: BinaryOp, a: (Code, Type), b: (Code, Type)) -> Code {
        let ((a, left), (b, right)) = (a, b);
        let cx = a.cx.max(b.cx);
        if matches!(left, Type::List(_)) {
            let (receiver, more) = (a.receiver(), b.value());
            return Code::atom(quote!(#receiver.plus(#more)), cx);
        }
        if matches!(left, Type::String | Type::Bytes) {
            let (receiver, part) = (a.receiver(), b.reference());
            return Code::fallible(quote!(#receiver.join(#part)), cx);
        }
        if matches!(
            left,
            Type::Timestamp | Type::Interval | Type::Date | Type::Time | Type::Decimal
        ) {
            let method = match (op, right) {
                (BinaryOp::Add, _) => quote!(plus),
                (BinaryOp::Subtract, Type::Interval | Type::Decimal) => quote!(minus),
                (BinaryOp::Subtract, _) => quote!(since),
                (BinaryOp::Multiply, _) => quote!(times),
                (BinaryOp::Remainder, _) => quote!(remainder),
                _ => quote!(divided),
            };
            let (receiver, operand) = (a.receiver(), b.value());
            return Code::fallible(quote!(#receiver.#method(#operand)), cx);
        }
        if left.is_integer()
            && let Some(function) = checked(op)
        {
            let (a, b) = (a.value(), b.value());
            return Code::fallible(quote!(int::#function(#a, #b)), cx);
        }
        // These operators are left-associative, so the right operand needs a higher precedence.
        let (sign, level, tighter) = sign(op);
        let (a, b) = (a.at_least(level), b.at_least(tighter));
        Code::new(quote!(#a #sign #b), level, cx)
    }

    /// Generates `!expr`, or the opposite comparison if `expr` is an equality test or compares
    /// integers.
    pub(super) fn negated(&mut self, expr: &Expr) -> TokenStream {
        if let ExprKind::Compare(comparison, left, right) = &expr.kind
            && (left.ty.is_integer() || is_equality(*comparison))
        {
            return self.compare(comparison.opposite(), left, right).value();
        }
        let operand = self.owned(expr).at_least(Level::Unary);
        quote!(!#operand)
    }

    fn compare(&mut self, comparison: Comparison, left: &Expr, right: &Expr) -> Code {
        let sign = comparison_sign(comparison);
        let null = |expr: &Expr| matches!(expr.kind, ExprKind::Literal(Literal::Null));
        if null(right) && is_equality(comparison) {
            let place = match left.kind {
                ExprKind::This => Code::atom(quote!(this), Cx::Unused),
                _ => self.place(left),
            };
            let (cx, receiver) = (place.cx, place.receiver());
            return match (left.ty, comparison == Comparison::Equal) {
                (Type::Optional(_), true) => Code::atom(quote!(#receiver.is_none()), cx),
                (Type::Optional(_), false) => Code::atom(quote!(#receiver.is_some()), cx),
                (_, true) => Code::atom(quote!(#receiver.is_null()), cx),
                (_, false) => Code::new(quote!(!#receiver.is_null()), Level::Unary, cx),
            };
        }
        let b = self.place(right);
        let a = self.place_before_operand(left, right, b.cx);
        let cx = a.cx.max(b.cx);
        let is_state = matches!(left.kind, ExprKind::Field(..) | ExprKind::Global(_));
        if is_state && b.cx == Cx::Writes && is_compared_in_place(left.ty) {
            // The comparison operator borrows its operands even if they are `Copy`, so the left one
            // is copied out of the heap first.
            let (a, b) = (a.value(), b.at_least(Level::BitOr));
            let compared = quote!({
                let left = #a;
                left #sign #b
            });
            return Code::new(compared, Level::Block, cx);
        }
        let (a, b) = (a.at_least(Level::BitOr), b.at_least(Level::BitOr));
        Code::new(quote!(#a #sign #b), Level::Compare, cx)
    }

    fn logical(&mut self, left: &Expr, right: &Expr, sign: TokenStream, level: Level) -> Code {
        let (a, b) = (self.owned(left), self.owned(right));
        let cx = a.cx.max(b.cx);
        // `a && b && c` stays as written; a right operand with `&&` or `||` is parenthesised.
        let (a, b) = (a.at_least(level), b.at_least(Level::Compare));
        Code::new(quote!(#a #sign #b), level, cx)
    }

    fn convert(&mut self, conversion: Conversion, inner: &Expr, to: Type) -> Code {
        if let (Conversion::Widen, ExprKind::Literal(literal)) = (conversion, &inner.kind)
            && let Some(widened) = widened(literal, to)
        {
            return widened;
        }
        let code = match conversion {
            Conversion::Upcast | Conversion::ArrayToGroup | Conversion::ArrayUpcast => {
                self.place(inner)
            }
            Conversion::Downcast | Conversion::GroupToArray => self.borrowed_from_outside(inner),
            Conversion::Widen | Conversion::Cast | Conversion::ListOfOne | Conversion::Contents => {
                self.owned(inner)
            }
        };
        let cx = code.cx;
        match conversion {
            Conversion::Widen if lossless(inner.ty, to) => {
                let (target, value) = (self.ty(to), code.value());
                Code::atom(quote!(#target::from(#value)), cx)
            }
            Conversion::Widen => {
                let (target, operand) = (self.ty(to), code.at_least(Level::Atom));
                Code::new(quote!(#operand as #target), Level::Block, cx)
            }
            Conversion::Cast => {
                let (target, value) = (self.ty(to), code.value());
                Code::fallible(quote!(cast::<#target>(#value)), cx)
            }
            Conversion::Upcast => {
                let (base, receiver) = (self.class_of(to), code.receiver());
                Code::atom(quote!(#receiver.upcast::<#base>()), cx)
            }
            Conversion::Downcast => {
                let derived = self.class_of(to);
                let receiver = match inner.kind {
                    ExprKind::This => quote!(this),
                    _ => self.owned(inner).receiver(),
                };
                Code::fallible(
                    quote!(#receiver.downcast::<#derived>(cx)),
                    Cx::Reads.max(cx),
                )
            }
            Conversion::ArrayToGroup => {
                let receiver = code.receiver();
                Code::atom(quote!(#receiver.group()), cx)
            }
            Conversion::GroupToArray => {
                let value = code.value();
                Code::atom(quote!(Array::of_group(#value)), cx)
            }
            Conversion::ArrayUpcast => {
                let receiver = code.receiver();
                Code::atom(quote!(#receiver.upcast()), cx)
            }
            Conversion::Contents => self.converted_contents(code, inner.ty, to),
            Conversion::ListOfOne => {
                let value = code.value();
                Code::atom(quote!(List::from_iter([#value])), cx)
            }
        }
    }
}

/// Whether a type is `Copy` but not primitive, so that comparison operators borrow its values.
fn is_compared_in_place(ty: Type) -> bool {
    is_copy(ty) && !ty.is_number() && !matches!(ty, Type::Boolean | Type::Char)
}

/// Returns the Rust operator for a comparison.
pub(super) fn comparison_sign(comparison: Comparison) -> TokenStream {
    match comparison {
        Comparison::Equal => quote!(==),
        Comparison::NotEqual => quote!(!=),
        Comparison::Less => quote!(<),
        Comparison::LessOrEqual => quote!(<=),
        Comparison::Greater => quote!(>),
        Comparison::GreaterOrEqual => quote!(>=),
    }
}

fn is_equality(comparison: Comparison) -> bool {
    matches!(comparison, Comparison::Equal | Comparison::NotEqual)
}

/// Returns the function in the prelude's `int` module for an operation that raises an exception on
/// overflow.
fn checked(op: BinaryOp) -> Option<TokenStream> {
    Some(match op {
        BinaryOp::Add => quote!(add),
        BinaryOp::Subtract => quote!(sub),
        BinaryOp::Multiply => quote!(mul),
        BinaryOp::Divide => quote!(div),
        BinaryOp::Remainder => quote!(rem),
        BinaryOp::ShiftLeft => quote!(shl),
        BinaryOp::ShiftRight => quote!(shr),
        BinaryOp::BitAnd | BinaryOp::BitOr | BinaryOp::BitXor => return None,
    })
}

/// Returns the Rust operator, its precedence, and the minimum precedence of its right operand.
fn sign(op: BinaryOp) -> (TokenStream, Level, Level) {
    match op {
        BinaryOp::Add => (quote!(+), Level::Add, Level::Multiply),
        BinaryOp::Subtract => (quote!(-), Level::Add, Level::Multiply),
        BinaryOp::Multiply => (quote!(*), Level::Multiply, Level::Unary),
        BinaryOp::Divide => (quote!(/), Level::Multiply, Level::Unary),
        BinaryOp::Remainder => (quote!(%), Level::Multiply, Level::Unary),
        BinaryOp::BitAnd => (quote!(&), Level::BitAnd, Level::Atom),
        BinaryOp::BitOr => (quote!(|), Level::BitOr, Level::Atom),
        BinaryOp::BitXor => (quote!(^), Level::BitXor, Level::Atom),
        BinaryOp::ShiftLeft => (quote!(<<), Level::Block, Level::Atom),
        BinaryOp::ShiftRight => (quote!(>>), Level::Block, Level::Atom),
    }
}

/// Whether Rust has a `From` conversion between the two numeric types.
pub(super) fn lossless(from: Type, to: Type) -> bool {
    match to {
        Type::Double => {
            matches!(
                from,
                Type::Octet
                    | Type::Short
                    | Type::Int
                    | Type::UnsignedShort
                    | Type::UnsignedInt
                    | Type::Float
            )
        }
        Type::Decimal => true,
        Type::Float => matches!(from, Type::Octet | Type::Short | Type::UnsignedShort),
        _ => from.is_integer() && to.is_integer(),
    }
}

/// Generates a numeric literal directly in the wider type `to`.
fn widened(literal: &Literal, to: Type) -> Option<Code> {
    match literal {
        Literal::Integer(value) if to.is_integer() => Some(integer(*value, to)),
        #[expect(
            clippy::cast_precision_loss,
            reason = "the language rounds a widened integer to the nearest float"
        )]
        Literal::Integer(value) => Some(float(*value as f64, to)),
        Literal::Float(value) => Some(float(*value, to)),
        _ => None,
    }
}

/// Generates an integer literal, with a type suffix unless it is an `i32`.
pub(super) fn integer(value: i128, ty: Type) -> Code {
    let suffix = match ty {
        Type::Octet => "_u8",
        Type::Short => "_i16",
        Type::Long => "_i64",
        Type::UnsignedShort => "_u16",
        Type::UnsignedInt => "_u32",
        Type::UnsignedLong => "_u64",
        Type::Wide => "_i128",
        _ => "",
    };
    signed(&format!("{}{suffix}", value.unsigned_abs()), value < 0)
}

fn float(value: f64, ty: Type) -> Code {
    let name = if ty == Type::Float {
        quote!(f32)
    } else {
        quote!(f64)
    };
    if value.is_nan() {
        return Code::atom(quote!(#name::NAN), Cx::Unused);
    }
    if value.is_infinite() {
        return if value > 0.0 {
            Code::atom(quote!(#name::INFINITY), Cx::Unused)
        } else {
            Code::atom(quote!(#name::NEG_INFINITY), Cx::Unused)
        };
    }
    let (size, narrow) = (value.abs(), value.abs() as f32);
    let digits = match ty {
        Type::Float if f64::from(narrow).to_bits() == size.to_bits() => format!("{narrow:?}_f32"),
        Type::Float => format!("{size:?}_f32"),
        _ => format!("{size:?}"),
    };
    signed(&digits, value.is_sign_negative())
}

fn signed(digits: &str, is_negative: bool) -> Code {
    let digits = number(digits);
    if is_negative {
        Code::new(quote!(-#digits), Level::Unary, Cx::Unused)
    } else {
        Code::atom(digits, Cx::Unused)
    }
}
