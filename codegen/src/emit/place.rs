//! Generates assignments and in-place changes of collections.
//!
//! The target is a *place*: a root, which is a local variable, a global variable or an attribute,
//! followed by *steps* that each select a part, as in `tracks[i][j]`.
//!
//! Attributes are modified through `set`, which replaces the whole value, and `edit`, which changes
//! one element of a collection. The `parts` module borrows anything that lies deeper. Where that is
//! impossible, the code copies the part out, changes it and puts it back.

mod mutation;
mod nested;

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::code::{Code, Cx, Level};
use super::composite::element;
use super::expr::lossless;
use super::in_place::{changes_local, changes_locals};
use super::parts::Operation;
use super::ty::is_copy;
use crate::ir::{
    AssignOp, BinaryOp, Conversion, Expr, ExprKind, FieldId, Mutation, Place, PlaceRoot, PlaceStep,
    StepKind, StepOp, Type,
};
use mutation::edit_name;
pub(super) use mutation::method_call;
use nested::Change;

/// A place whose object and indexes have been evaluated.
pub(super) struct Prepared {
    /// The `let` statements that evaluate the object and the indexes.
    pub before: TokenStream,
    /// The reference to the object that holds the attribute, as in `object.set(…)`.
    pub object: TokenStream,
    /// The index or key of each step. The tokens are empty for a step that selects a part of an `error`
    /// or of a tuple.
    pub steps: Vec<TokenStream>,
}

/// How a change uses the indexes of its place, which determines whether they need variables.
#[derive(Clone, Copy)]
enum Indexes {
    /// There is one, which is used once, before any other operand.
    Single,
    /// They may be used several times, and no local variable changes meanwhile.
    Repeated,
    /// They may be used again after a local variable has changed, as in `a[i][0] = i++`.
    Unstable,
}

impl Indexes {
    fn of(place: &Place, operation: Operation<'_>) -> Indexes {
        let is_direct = !matches!(place.root, PlaceRoot::Global(_)) && place.steps.len() == 1;
        let is_store = matches!(operation, Operation::Store(_));
        // Such an index could change the collection while it is borrowed.
        if is_direct
            && is_store
            && !indexes(place).any(changes_locals)
            && !must_precede(operation, place)
        {
            return Indexes::Single;
        }
        Indexes::repeated(place, operation.operands())
    }

    fn repeated(place: &Place, operands: &[Expr]) -> Indexes {
        match indexes(place).chain(operands).any(changes_locals) {
            true => Indexes::Unstable,
            false => Indexes::Repeated,
        }
    }

    fn need_variable(self, index: &Expr) -> bool {
        match (self, &index.kind) {
            (Indexes::Single, _) | (_, ExprKind::Literal(_)) => false,
            (Indexes::Repeated, ExprKind::Local(_)) => !is_copy(index.ty),
            (_, ExprKind::Convert(Conversion::Widen, inner)) if lossless(inner.ty, index.ty) => {
                self.need_variable(inner)
            }
            _ => true,
        }
    }
}

/// Whether the operands must be evaluated before the place is borrowed or copied, because they may change it.
fn must_precede(operation: Operation<'_>, place: &Place) -> bool {
    // The other elements of a tuple are put back too, and must keep the changes that an operand makes.
    let is_in_tuple = (place.steps.iter()).any(|step| matches!(step.kind, StepKind::Element(_)));
    let may_change = |it: &Expr| it.callee().is_some() || matches!(it.kind, ExprKind::Step(..));
    if is_in_tuple && operation.operands().iter().any(|it| it.any(&may_change)) {
        return true;
    }
    let pops = |it: &Expr| matches!(it.kind, ExprKind::Step(StepOp::Pop | StepOp::PopFirst, _));
    let is_direct = place.steps.len() == usize::from(!matches!(operation, Operation::Mutate(..)));
    operation.operands().iter().any(|operand| match place.root {
        PlaceRoot::Local(id) if is_direct => changes_local(operand, id),
        _ => operand.any(&pops),
    })
}

fn indexes(place: &Place) -> impl Iterator<Item = &Expr> {
    place.steps.iter().filter_map(|step| match &step.kind {
        StepKind::Index(index) | StepKind::Key(index) => Some(index),
        StepKind::ErrorCode | StepKind::ErrorMessage | StepKind::Element(_) => None,
    })
}

impl BodyEmitter<'_> {
    pub(super) fn assign(&mut self, place: &Place, op: AssignOp, value: &Expr) -> TokenStream {
        if let Some(computed) = self.computed_in_place(place, op, value) {
            return computed;
        }
        let operation = match op {
            AssignOp::Set => Operation::Store(value),
            AssignOp::Compute(op) => Operation::Compute(op, value),
        };
        if let Some(change) = self.change_in_place(place, operation) {
            return change;
        }
        let mut prepared = self.prepare(place, Indexes::of(place, operation));
        let mut new = match op {
            AssignOp::Set => self.owned(value).value(),
            AssignOp::Compute(op) => {
                let value = (self.owned(value), value.ty);
                let old = Code::atom(self.read(place, &prepared), Cx::Reads);
                self.computed(place.ty, old, op, value).value()
            }
        };
        if !place.steps.is_empty() && must_precede(operation, place) {
            prepared.before.extend(quote!(let argument_1 = #new;));
            new = quote!(argument_1);
        }
        let new = match (place.steps.is_empty(), place.ty, &place.root) {
            // An array has a fixed length, so `assigned` checks that the new value has the same
            // one.
            (true, Type::Array(_), _) => {
                let old = self.read(place, &prepared);
                quote!(#old.assigned(#new)?)
            }
            _ => new,
        };
        let write = self.write(place, &prepared, new);
        scoped(prepared.before, write)
    }

    /// Generates `old op value`, converted to the type `ty` of `old`.
    pub(super) fn computed(&self, ty: Type, old: Code, op: BinaryOp, value: (Code, Type)) -> Code {
        let shift = matches!(op, BinaryOp::ShiftLeft | BinaryOp::ShiftRight);
        if shift || !ty.is_number() || ty == value.1 {
            return self.binary(op, (old, ty), value);
        }
        let (wide, narrow) = (self.ty(value.1), self.ty(ty));
        let old = old.value();
        let old = Code::fallible(quote!(cast::<#wide>(#old)), Cx::Reads);
        let ty = value.1;
        let computed = self.binary(op, (old, ty), value).value();
        Code::fallible(quote!(cast::<#narrow>(#computed)), Cx::Reads)
    }

    /// Generates `++` or `--` as a statement.
    pub(super) fn step_stmt(&mut self, op: StepOp, place: &Place) -> TokenStream {
        if let Some(stepped) = self.stepped_in_place(op, place) {
            return stepped;
        }
        let one = Expr {
            kind: ExprKind::Literal(match place.ty.is_integer() {
                true => crate::ir::Literal::Integer(1),
                false => crate::ir::Literal::Float(1.0),
            }),
            ty: place.ty,
            span: place.span,
        };
        let operation = Operation::Compute(operator_of(op), &one);
        if let Some(change) = self.change_in_place(place, operation) {
            return change;
        }
        let prepared = self.prepare(place, Indexes::of(place, operation));
        let new = self.stepped(op, place, &prepared);
        let write = self.write(place, &prepared, new);
        scoped(prepared.before, write)
    }

    /// Generates `++`, `--` or `pop` as an expression.
    pub(super) fn step_value(&mut self, op: StepOp, place: &Place) -> Code {
        let prepared = self.prepare(place, Indexes::repeated(place, &[]));
        let (value, write) = match op {
            StepOp::Pop => return self.pop(quote!(to_pop), place, prepared),
            StepOp::PopFirst => return self.pop(quote!(to_pop_first), place, prepared),
            StepOp::IncrementBefore | StepOp::DecrementBefore => {
                let new = self.stepped(op, place, &prepared);
                (new, self.write(place, &prepared, quote!(value)))
            }
            StepOp::IncrementAfter | StepOp::DecrementAfter => {
                let new = self.stepped(op, place, &prepared);
                let old = self.read(place, &prepared);
                let write = self.stepped_in_place(op, place);
                (
                    old,
                    write.unwrap_or_else(|| self.write(place, &prepared, new)),
                )
            }
        };
        let before = prepared.before;
        let tokens = quote!({ #before let value = #value; #write value });
        Code::new(tokens, Level::Block, Cx::Writes)
    }

    fn stepped(&mut self, op: StepOp, place: &Place, prepared: &Prepared) -> TokenStream {
        let old = Code::atom(self.read(place, prepared), Cx::Reads);
        let one = if place.ty.is_integer() {
            super::expr::integer(1, place.ty)
        } else {
            self.literal(&crate::ir::Literal::Float(1.0), place.ty)
        };
        self.binary(operator_of(op), (old, place.ty), (one, place.ty))
            .value()
    }

    pub(super) fn mutate(
        &mut self,
        place: &Place,
        mutation: Mutation,
        arguments: &[Expr],
    ) -> TokenStream {
        let operation = Operation::Mutate(mutation, arguments);
        if let Some(change) = self.change_part(place, operation) {
            return change;
        }
        let mut prepared = self.prepare(place, Indexes::of(place, operation));
        let mut arguments: Vec<Code> = arguments.iter().map(|one| self.owned(one)).collect();
        let is_copied =
            matches!(mutation, Mutation::Whole(_)) && !matches!(place.root, PlaceRoot::Local(_));
        if is_copied || must_precede(operation, place) {
            // The arguments may change the attribute, so they come before its copy is taken.
            for (argument, number) in arguments.iter_mut().zip(1..) {
                let name = super::name::ident(&format!("argument_{number}"));
                let value =
                    std::mem::replace(argument, Code::atom(quote!(#name), Cx::Unused)).value();
                prepared.before.extend(quote!(let #name = #value;));
            }
        }
        let write = match (&place.root, edit_name(mutation)) {
            (PlaceRoot::Field(_, field), None)
                if matches!(mutation, Mutation::Whole(rust) if rust.path() == "remove_value")
                    && place.steps.is_empty()
                    && let Some(inverse) = self.program().field(*field).inverse =>
            {
                let (object, member) = (&prepared.object, arguments.into_iter().map(Code::value));
                let [field, inverse] = [*field, inverse].map(|it| self.field_constant(it));
                quote!(#object.unrelate(#field, #inverse, #(#member)*, cx)?;)
            }
            (PlaceRoot::Field(_, field), Some(name)) if place.steps.is_empty() => {
                let values = arguments.into_iter().map(Code::value).collect::<Vec<_>>();
                let values = (!values.is_empty()).then(|| quote!((#(#values),*)));
                self.edit_field(*field, &prepared, quote!(#name #values))
            }
            _ => {
                let change = Change::Call(method_call(mutation, arguments));
                self.change(place, &prepared, change)
            }
        };
        scoped(prepared.before, write)
    }

    /// Returns the statements that evaluate the object of a place, and the reference to that object.
    pub(super) fn object_of(&mut self, place: &Place) -> (TokenStream, TokenStream) {
        let mut before = TokenStream::new();
        let object = match &place.root {
            PlaceRoot::Field(object, field) => {
                let class = self.program().field(*field).class;
                match (&object.kind, object.ty == Type::Class(class)) {
                    (ExprKind::This, true) => quote!(this),
                    (ExprKind::Local(id), true) => {
                        let name = &self.locals[id.index()];
                        quote!(#name)
                    }
                    (kind, same) => {
                        let value = if same {
                            self.owned(object).value()
                        } else {
                            let receiver = match kind {
                                ExprKind::This => quote!(this),
                                _ => self.place(object).receiver(),
                            };
                            let class = self.emitter.class_path(class, self.here);
                            quote!(#receiver.upcast::<#class>())
                        };
                        before.extend(quote!(let object = #value;));
                        quote!(object)
                    }
                }
            }
            PlaceRoot::Global(_) => {
                let root = self.emitter.root();
                before.extend(quote!(let object = cx.globals::<#root Globals>()?;));
                quote!(object)
            }
            PlaceRoot::Local(_) => TokenStream::new(),
        };
        (before, object)
    }

    /// Generates the evaluation of the object and the indexes of a place.
    fn prepare(&mut self, place: &Place, indexes: Indexes) -> Prepared {
        let (mut before, object) = self.object_of(place);
        let last = place.steps.len();
        let steps = place
            .steps
            .iter()
            .zip(1..)
            .map(|(step, number)| match &step.kind {
                StepKind::Index(index) | StepKind::Key(index) => {
                    let code = self.owned(index).value();
                    if !indexes.need_variable(index) {
                        return code;
                    }
                    let name = if last == 1 {
                        "index".to_owned()
                    } else {
                        format!("key_{number}")
                    };
                    let name = super::name::ident(&name);
                    before.extend(quote!(let #name = #code;));
                    if is_copy(index.ty) {
                        quote!(#name)
                    } else {
                        quote!(#name.clone())
                    }
                }
                StepKind::ErrorCode | StepKind::ErrorMessage | StepKind::Element(_) => {
                    TokenStream::new()
                }
            })
            .collect();
        Prepared {
            before,
            object,
            steps,
        }
    }

    /// Generates a read of a prepared place.
    fn read(&self, place: &Place, prepared: &Prepared) -> TokenStream {
        self.read_steps(place, prepared, place.steps.len())
    }

    /// Generates the variable at which a place starts. `object` holds it, unless it is a local.
    pub(super) fn root_place(&self, root: &PlaceRoot, object: &TokenStream) -> TokenStream {
        let name = match root {
            PlaceRoot::Local(id) => {
                let name = &self.locals[id.index()];
                return quote!(#name);
            }
            PlaceRoot::Global(id) => &self.emitter.names.global_field(*id),
            PlaceRoot::Field(_, field) => &self.emitter.names.fields[field.index()],
        };
        quote!(#object.read(cx)?.#name)
    }

    /// Returns the path of the `Field` constant for an attribute or a global variable.
    pub(super) fn root_constant(&self, root: &PlaceRoot) -> TokenStream {
        match root {
            PlaceRoot::Local(_) => TokenStream::new(),
            PlaceRoot::Global(id) => {
                let (root, name) = (self.emitter.root(), self.emitter.names.global(*id));
                quote!(#root Globals::#name)
            }
            PlaceRoot::Field(_, field) => self.field_constant(*field),
        }
    }

    /// Generates a read of a prepared place, following only its first `count` steps.
    fn read_steps(&self, place: &Place, prepared: &Prepared, count: usize) -> TokenStream {
        let mut tokens = self.root_place(&place.root, &prepared.object);
        let mut ty = place.root_ty;
        for (step, key) in place.steps.iter().zip(&prepared.steps).take(count) {
            tokens = match step.kind {
                StepKind::Index(_) => quote!(#tokens.at(#key)?),
                StepKind::Key(_) => quote!(#tokens.get(&#key)?),
                StepKind::ErrorCode => quote!(#tokens.code),
                StepKind::ErrorMessage => quote!(#tokens.message),
                StepKind::Element(index) => element(&tokens, index),
            };
            ty = step.ty;
        }
        // `at` and `get` return copies. Reading a variable, an attribute, or a part of an
        // `error` or a tuple only borrows the value, so it must be cloned.
        let is_place = match place
            .steps
            .iter()
            .take(count)
            .next_back()
            .map(|step| &step.kind)
        {
            Some(StepKind::Index(_) | StepKind::Key(_)) => false,
            Some(StepKind::ErrorCode | StepKind::ErrorMessage | StepKind::Element(_)) => true,
            None => true,
        };
        if is_place && !is_copy(ty) {
            quote!(#tokens.clone())
        } else {
            tokens
        }
    }

    /// Generates the statements that store `new` in a prepared place.
    fn write(&mut self, place: &Place, prepared: &Prepared, new: TokenStream) -> TokenStream {
        match (&place.root, place.steps.as_slice()) {
            (PlaceRoot::Local(id), []) => {
                let name = &self.locals[id.index()];
                quote!(#name = #new;)
            }
            (PlaceRoot::Global(id), []) => self.set_global(*id, new),
            (PlaceRoot::Field(_, field), []) => self.set_field(*field, prepared, new),
            (PlaceRoot::Field(_, field), [step]) if is_logged(step) => {
                let edit = edit_of_part(step, prepared, new);
                self.edit_field(*field, prepared, edit)
            }
            _ => self.change(place, prepared, Change::Part(new)),
        }
    }

    fn set_global(&self, id: crate::ir::GlobalId, new: TokenStream) -> TokenStream {
        let constant = self.root_constant(&PlaceRoot::Global(id));
        quote!(object.set(#constant, #new, cx)?;)
    }

    fn set_field(&self, field: FieldId, prepared: &Prepared, new: TokenStream) -> TokenStream {
        let object = &prepared.object;
        let constant = self.field_constant(field);
        match self.program().field(field).inverse {
            Some(inverse) => {
                let inverse = self.field_constant(inverse);
                quote!(#object.relate(#constant, #inverse, #new, cx)?;)
            }
            None => quote!(#object.set(#constant, #new, cx)?;),
        }
    }

    pub(super) fn edit_field(
        &self,
        field: FieldId,
        prepared: &Prepared,
        edit: TokenStream,
    ) -> TokenStream {
        let object = &prepared.object;
        let constant = self.field_constant(field);
        match self.program().field(field).inverse {
            Some(inverse) => {
                let inverse = self.field_constant(inverse);
                quote!(#object.relate_by(#constant, #inverse, #edit, cx)?;)
            }
            None => quote!(#object.edit(#constant, #edit, cx)?;),
        }
    }

    /// Returns the path of a field's constant, such as `Track::CALLSIGN`.
    pub(super) fn field_constant(&self, field: FieldId) -> TokenStream {
        let class = self
            .emitter
            .class_path(self.program().field(field).class, self.here);
        let name = &self.emitter.names.field_constants[field.index()];
        quote!(#class::#name)
    }
}

fn operator_of(op: StepOp) -> BinaryOp {
    match op {
        StepOp::IncrementBefore | StepOp::IncrementAfter => BinaryOp::Add,
        StepOp::DecrementBefore | StepOp::DecrementAfter => BinaryOp::Subtract,
        StepOp::Pop | StepOp::PopFirst => unreachable!("`pop` applies only to lists"),
    }
}

/// Wraps the statements in a block if `before` declares variables, to limit their scope.
pub(super) fn scoped(before: TokenStream, statements: TokenStream) -> TokenStream {
    if before.is_empty() {
        statements
    } else {
        quote!({ #before #statements })
    }
}

/// Whether this step selects an element of a collection, which `edit` can change without recording
/// the whole collection.
pub(super) fn is_logged(step: &PlaceStep) -> bool {
    matches!(step.kind, StepKind::Index(_) | StepKind::Key(_))
}

/// Generates the recorded edit that stores a value in an element of a collection.
fn edit_of_part(step: &PlaceStep, prepared: &Prepared, new: TokenStream) -> TokenStream {
    let key = prepared.steps.first();
    match step.kind {
        StepKind::Index(_) => quote!(ListEdit::Put(#key, #new)),
        _ => quote!(MapEdit::Set(#key, #new)),
    }
}
