//! Generates changes that borrow a part of a variable instead of copying it, such as
//! `lists[k].append (x)`, `counts[k] += 1` and `text += s`.
//!
//! The part is looked up before the operands are evaluated, which decides between two exceptions. If
//! the operands need what is borrowed, they are evaluated first, after a lookup that only checks. If they
//! can change the variable, nothing here applies, and the `place` module copies the part.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::code::{Code, Cx, Level};
use super::in_place::{changes_locals, compound_operator};
use super::literal::string;
use super::name::ident;
use super::place::{method_call, scoped};
use super::ty::is_copy;
use crate::ir::{
    BinaryOp, CallTarget, Conversion, Expr, ExprKind, Literal, Mutation, Place, PlaceRoot,
    StepKind, Type,
};

/// A change to a place.
#[derive(Clone, Copy)]
pub(super) enum Operation<'a> {
    Store(&'a Expr),
    Compute(BinaryOp, &'a Expr),
    Mutate(Mutation, &'a [Expr]),
}

impl<'a> Operation<'a> {
    pub(super) fn operands(self) -> &'a [Expr] {
        match self {
            Self::Store(value) | Self::Compute(_, value) => std::slice::from_ref(value),
            Self::Mutate(_, arguments) => arguments,
        }
    }
}

fn is_text(ty: Type) -> bool {
    matches!(ty, Type::String | Type::Bytes)
}

/// Whether the plain `set` and `edit`, or a method of a local collection, would copy something.
fn is_worthwhile(place: &Place, operation: Operation<'_>) -> bool {
    let is_global = matches!(place.root, PlaceRoot::Global(_));
    let steps = place.steps.len();
    match (operation, &place.root, place.steps.as_slice()) {
        (Operation::Store(_), ..) => steps + usize::from(is_global) >= 2,
        (Operation::Mutate(..), ..) => steps + usize::from(is_global) >= 1,
        (Operation::Compute(..), ..) if is_text(place.ty) => true,
        (Operation::Compute(..), PlaceRoot::Local(_), [step]) => {
            matches!(step.kind, StepKind::Key(_))
        }
        (Operation::Compute(..), ..) => steps >= 1,
    }
}

/// Whether evaluating an expression can neither fail nor have an effect.
fn is_trivial(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Literal(_) | ExprKind::Local(_) | ExprKind::This => true,
        ExprKind::Field(object, _) => matches!(object.kind, ExprKind::This),
        ExprKind::Convert(Conversion::Widen | Conversion::Upcast, inner) => is_trivial(inner),
        _ => false,
    }
}

fn mentions(expr: &Expr, root: &PlaceRoot) -> bool {
    let PlaceRoot::Local(root) = root else {
        return false;
    };
    expr.any(&|expr| matches!(expr.kind, ExprKind::Local(id) if id == *root))
}

impl BodyEmitter<'_> {
    pub(super) fn change_in_place(
        &mut self,
        place: &Place,
        operation: Operation<'_>,
    ) -> Option<TokenStream> {
        self.modify(place, operation)
            .or_else(|| self.change_part(place, operation))
    }

    /// Generates `x += y` for a numeric attribute in a loop, so that it finds the object only once.
    fn modify(&mut self, place: &Place, operation: Operation<'_>) -> Option<TokenStream> {
        let (Operation::Compute(op, value), PlaceRoot::Field(..), []) =
            (operation, &place.root, place.steps.as_slice())
        else {
            return None;
        };
        let is_plain = |part: &Expr| part.ty.is_number();
        if !self.is_in_loop() || uses_context(value) || value.any(&|part| !is_plain(part)) {
            return None;
        }
        let (before, object) = self.object_of(place);
        let constant = self.root_constant(&place.root);
        let old = Code::atom(quote!(part_1), Cx::Unused);
        let value = (self.owned(value), value.ty);
        let new = self.computed(place.ty, old, op, value).outcome();
        let change = quote!(#object.modify(#constant, move |part_1| #new, cx)?;);
        Some(scoped(before, change))
    }

    /// Returns `None` if the change does not need a borrow, or if that would alter its meaning.
    pub(super) fn change_part(
        &mut self,
        place: &Place,
        operation: Operation<'_>,
    ) -> Option<TokenStream> {
        let indices = place.steps.iter().map(|step| match &step.kind {
            StepKind::Index(index) | StepKind::Key(index) => Some(index),
            StepKind::ErrorCode | StepKind::ErrorMessage | StepKind::Element(_) => None,
        });
        let indices: Vec<&Expr> = indices.collect::<Option<_>>()?;
        let (operands, is_local) = (
            operation.operands(),
            matches!(place.root, PlaceRoot::Local(_)),
        );
        if !is_worthwhile(place, operation)
            || operands
                .iter()
                .chain(indices.iter().copied())
                .any(changes_locals)
            || (!is_local && operands.iter().any(|operand| self.may_write(operand)))
        {
            return None;
        }
        let (mut before, object) = self.object_of(place);
        let keys = self.keys(place, &indices, operation, &mut before);
        // A store looks up its last index itself.
        let looked_up = keys.len() - usize::from(matches!(operation, Operation::Store(_)));
        let by_reference = is_text(place.ty) && matches!(operation, Operation::Compute(..));
        let needs_root =
            |operand: &Expr| mentions(operand, &place.root) || (!is_local && uses_context(operand));
        let values: Vec<Code> = if operands.iter().any(needs_root) {
            if !operands.iter().all(is_trivial) {
                before.extend(self.lookup(place, &object, &keys[..looked_up]));
            }
            let bind = |(operand, number)| {
                let (name, value) = (
                    ident(&format!("argument_{number}")),
                    self.owned(operand).value(),
                );
                before.extend(quote!(let #name = #value;));
                Code::atom(quote!(#name), Cx::Unused)
            };
            operands.iter().zip(1..).map(bind).collect()
        } else if by_reference {
            operands.iter().map(|operand| self.place(operand)).collect()
        } else {
            operands.iter().map(|operand| self.owned(operand)).collect()
        };
        let change = match (&place.root, keys.split_first()) {
            (PlaceRoot::Local(id), _) => {
                let name = &self.locals[id.index()];
                self.operation(place, operation, quote!(#name), &keys, values)
            }
            (PlaceRoot::Field(_, field), Some((first, keys))) => {
                let constant = self.field_constant(*field);
                let change = self.operation(place, operation, quote!(part_1), keys, values);
                let first = first.reference();
                quote!(#object.update_at(#constant, #first, |part_1| { #change Ok(()) }, cx)?;)
            }
            (root, _) => {
                let constant = self.root_constant(root);
                let change = self.operation(place, operation, quote!(whole), &keys, values);
                quote!(#object.update(#constant, |whole| { #change Ok(()) }, cx)?;)
            }
        };
        Some(scoped(before, change))
    }

    /// Whether evaluating an expression may change an attribute or a global variable.
    fn may_write(&self, expr: &Expr) -> bool {
        expr.any(&|expr| match expr.callee() {
            Some(callee @ CallTarget::Constructor(_)) => {
                self.program().effects_of(callee).writes_others
            }
            Some(callee) => self.program().effects_of(callee).writes_state(),
            None => false,
        })
    }

    /// Generates the indices and keys. Those that are not simple are bound to variables in `before`.
    fn keys(
        &mut self,
        place: &Place,
        indices: &[&Expr],
        operation: Operation<'_>,
        before: &mut TokenStream,
    ) -> Vec<Key> {
        let mut keys = Vec::new();
        for ((index, step), number) in indices.iter().zip(&place.steps).zip(1..) {
            let name = ident(&format!("key_{number}"));
            let tokens = match &index.kind {
                ExprKind::Literal(Literal::String(text)) => {
                    // Release 0.2.0 evaluated a literal to take the part out and to put it back. A
                    // compound assignment read all but the last part once more.
                    let is_read =
                        matches!(operation, Operation::Compute(..)) && number < indices.len();
                    let (text, evaluations) = (
                        string(text),
                        super::literal::number(2 + usize::from(is_read)),
                    );
                    before.extend(quote!(let #name = Text::key(#text, #evaluations);));
                    quote!(#name)
                }
                ExprKind::Literal(_) if is_copy(index.ty) => self.owned(index).value(),
                ExprKind::Local(_) => self.place(index).value(),
                _ => {
                    let value = self.owned(index).value();
                    before.extend(quote!(let #name = #value;));
                    quote!(#name)
                }
            };
            let is_index = matches!(step.kind, StepKind::Index(_));
            keys.push(Key { tokens, is_index });
        }
        keys
    }

    /// Generates a statement that only raises the exception for a missing object or part.
    fn lookup(&self, place: &Place, object: &TokenStream, keys: &[Key]) -> TokenStream {
        let root = match (&place.root, keys) {
            (PlaceRoot::Field(object, _), []) if matches!(object.kind, ExprKind::This) => {
                return quote!();
            }
            (PlaceRoot::Field(..), []) => return quote!(#object.read(cx)?;),
            (_, []) => return quote!(),
            (root, _) => self.root_place(root, object),
        };
        let keys = keys.iter().map(Key::argument);
        quote!(#root #(.at_ref(#keys)?)*;)
    }

    /// Generates the statements that perform an operation on the part of `holder` that `keys` select.
    fn operation(
        &self,
        place: &Place,
        operation: Operation<'_>,
        holder: TokenStream,
        keys: &[Key],
        values: Vec<Code>,
    ) -> TokenStream {
        let path = |keys: &[Key]| {
            let keys = keys.iter().map(Key::argument);
            quote!(#holder #(.at_mut(#keys)?)*)
        };
        let part = path(keys);
        let (op, value) = match operation {
            Operation::Mutate(mutation, _) => {
                let call = method_call(mutation, values);
                return quote!(#part.#call;);
            }
            Operation::Store(_) => {
                let (last, outer) = keys
                    .split_last()
                    .expect("a store should have an index of its own");
                let (outer, index, values) = (
                    path(outer),
                    last.argument(),
                    values.into_iter().map(Code::value),
                );
                return quote!(#outer.put(#index, #(#values)*)?;);
            }
            Operation::Compute(op, value) => (op, value),
        };
        let code = values
            .into_iter()
            .next()
            .expect("an operator should have an operand");
        if is_text(place.ty) {
            let code = code.reference();
            return quote!(#part.push(#code)?;);
        }
        let (binding, name) = match keys {
            [] => (None, holder.clone()),
            _ => (Some(quote!(let part_2 = #part;)), quote!(part_2)),
        };
        if let Some(sign) = compound_operator(op, place.ty).filter(|_| place.ty == value.ty) {
            let code = code.value();
            return quote!(#binding *#name #sign #code;);
        }
        let old = Code::new(quote!(*#name), Level::Unary, Cx::Unused);
        let new = self.computed(place.ty, old, op, (code, value.ty)).value();
        quote!(#binding *#name = #new;)
    }
}

/// An index of a list or array, or a key of a map.
struct Key {
    tokens: TokenStream,
    is_index: bool,
}

impl Key {
    fn reference(&self) -> TokenStream {
        let tokens = &self.tokens;
        quote!(&#tokens)
    }

    fn argument(&self) -> TokenStream {
        match self.is_index {
            true => self.tokens.clone(),
            false => self.reference(),
        }
    }
}

/// Whether the generated code of an expression may mention `cx`.
fn uses_context(expr: &Expr) -> bool {
    expr.any(&|expr| match &expr.kind {
        ExprKind::Literal(_)
        | ExprKind::Local(_)
        | ExprKind::This
        | ExprKind::ErrorCode(_)
        | ExprKind::ErrorMessage(_)
        | ExprKind::Element(..)
        | ExprKind::Index(..)
        | ExprKind::MapGet(..)
        | ExprKind::Unary(..)
        | ExprKind::Binary(..)
        | ExprKind::Compare(..)
        | ExprKind::And(..)
        | ExprKind::Or(..)
        | ExprKind::Chain(..)
        | ExprKind::Collection(..)
        | ExprKind::Conditional(..) => false,
        ExprKind::Convert(conversion, _) => *conversion == Conversion::Downcast,
        ExprKind::Template(template, ..) => *template != crate::ir::Template::Format,
        ExprKind::Builtin(builtin, _) => builtin.has_surroundings(),
        _ => true,
    })
}
