//! Finds the cells that a method uses, including through the methods that it calls on `this`.

use std::collections::BTreeSet;

use cmsl_parser::Span;

use super::Problem;
use crate::ir::{
    AssignOp, Block, Builtin, CallTarget, CellUse, ClassId, ConstructorId, Conversion, Dispatch,
    Effects, Expr, ExprKind, FieldId, MethodId, Mutation, Place, PlaceRoot, Program, Stmt,
    StmtKind, Template, Type,
};

/// For each parameter of a body, the parameter of the public method that it always equals, if any.
type Bindings = Vec<Option<usize>>;

/// The result of walking through the code that one entry point can run.
pub(super) struct Uses<'a> {
    program: &'a Program,
    class: ClassId,
    /// A constructor may use its attributes freely.
    is_constructor: bool,
    pub found: Vec<(CellUse, Span)>,
    /// The first problem.
    pub problem: Option<Problem>,
    /// The first place that may change an object other than the server's.
    pub changed_object: Option<Span>,
    /// The first use of `now ()`.
    pub clock: Option<Span>,
    seen: BTreeSet<(CallTarget, Bindings)>,
    pending: Vec<(CallTarget, Bindings)>,
    /// The bindings of the body that is being walked.
    bindings: Bindings,
}

fn is_this(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Convert(Conversion::Upcast, inner) => is_this(inner),
        kind => matches!(kind, ExprKind::This),
    }
}

/// Returns the attribute of the server at which a place starts, if it does.
pub(super) fn attribute_of(place: &Place) -> Option<FieldId> {
    match &place.root {
        PlaceRoot::Field(object, field) if is_this(object) => Some(*field),
        _ => None,
    }
}

/// If an expression calls a method on `this`, returns the method that runs and the arguments.
pub(super) fn own_call<'e>(
    program: &Program,
    class: ClassId,
    expr: &'e Expr,
) -> Option<(MethodId, &'e [Expr])> {
    match &expr.kind {
        ExprKind::CallMethod {
            object,
            method,
            arguments,
            dispatch,
        } if is_this(object) => Some(match dispatch {
            Dispatch::Exact => (*method, arguments),
            _ => (program.implementation(*method, class), arguments),
        }),
        _ => None,
    }
}

/// Whether equal keys of this type, and only those, have the same text.
fn can_name_a_cell(key: Type) -> bool {
    key.is_integer()
        || matches!(
            key,
            Type::Boolean | Type::Char | Type::String | Type::Date | Type::Enum(_) | Type::Poison
        )
}

impl<'a> Uses<'a> {
    fn new(program: &'a Program, class: ClassId) -> Self {
        Self {
            program,
            class,
            is_constructor: false,
            found: Vec::new(),
            problem: None,
            changed_object: None,
            clock: None,
            seen: BTreeSet::new(),
            pending: Vec::new(),
            bindings: Vec::new(),
        }
    }

    pub fn of_method(program: &'a Program, class: ClassId, id: MethodId) -> Self {
        let (mut uses, method) = (Self::new(program, class), program.method(id));
        uses.call(
            CallTarget::Method(id),
            (0..method.body.parameters).map(Some).collect(),
        );
        uses.finish();
        uses.reject(Problem::of_effects(method.effects, method.span));
        uses
    }

    pub fn of_constructor(program: &'a Program, class: ClassId, id: ConstructorId) -> Self {
        let (mut uses, constructor) = (Self::new(program, class), program.constructor(id));
        uses.is_constructor = true;
        uses.call(CallTarget::Constructor(id), Vec::new());
        uses.finish();
        uses.reject(Problem::of_effects(constructor.effects, constructor.span));
        uses
    }

    pub fn of_invariant(program: &'a Program, class: ClassId, condition: &Expr) -> Self {
        let mut uses = Self::new(program, class);
        uses.expr(condition);
        uses.finish();
        uses
    }

    /// Returns the only cell that is used, as a write if any use is one.
    pub fn single_cell(self) -> Result<Option<CellUse>, Problem> {
        let Some(&(first, first_span)) = self.found.first() else {
            return self.problem.map_or(Ok(None), Err);
        };
        let is_other = |it: &&(CellUse, Span)| (it.0.field, it.0.key) != (first.field, first.key);
        if let Some(problem) = self.problem {
            return Err(problem);
        } else if let Some(&(second, span)) = self.found.iter().find(is_other) {
            let name = |cell: CellUse| &self.program.field(cell.field).name;
            let (what, help) = match first.field == second.field {
                true => (
                    format!("uses two keys of `{}`", name(first)),
                    "make one call for each key, or remove `protocol register`",
                ),
                false => (
                    format!("uses both `{}` and `{}`", name(first), name(second)),
                    "keep both values in one object, or remove `protocol register`",
                ),
            };
            let problem = Problem::new(what, span, "a call can use only one cell");
            return Err(problem.with(first_span, "the first cell").help(help));
        }
        let is_write = self.found.iter().any(|(it, _)| it.is_write);
        Ok(Some(CellUse { is_write, ..first }))
    }

    fn reject(&mut self, problem: Option<Problem>) {
        self.problem = self.problem.take().or(problem);
    }

    fn call(&mut self, target: CallTarget, mut bindings: Bindings) {
        for (binding, local) in bindings
            .iter_mut()
            .zip(&self.program.body_of(target).locals)
        {
            binding.take_if(|_| local.is_mutable);
        }
        if self.seen.insert((target, bindings.clone())) {
            self.pending.push((target, bindings));
        }
    }

    /// Walks the bodies that have been called.
    fn finish(&mut self) {
        let program = self.program;
        while let Some((target, bindings)) = self.pending.pop() {
            self.bindings = bindings;
            match target {
                CallTarget::Method(id) => {
                    let overridden =
                        std::iter::successors(Some(id), |id| program.method(*id).overrides);
                    for method in overridden.map(|id| program.method(id)) {
                        method
                            .pre
                            .iter()
                            .chain(&method.post)
                            .for_each(|it| self.expr(&it.expr));
                    }
                }
                CallTarget::Constructor(id) => {
                    let constructor = program.constructor(id);
                    constructor
                        .pre
                        .iter()
                        .chain(&constructor.post)
                        .for_each(|it| self.expr(&it.expr));
                    if let Some((base, arguments)) = &constructor.base_call {
                        arguments.iter().for_each(|it| self.expr(it));
                        self.call(CallTarget::Constructor(*base), Vec::new());
                    }
                }
                CallTarget::Function(_) => {}
            }
            self.block(&program.body_of(target).block);
        }
    }

    fn block(&mut self, block: &Block) {
        block.statements.iter().for_each(|stmt| self.stmt(stmt));
    }

    fn stmt(&mut self, stmt: &Stmt) {
        match &stmt.kind {
            StmtKind::Assign { place, op, value } => {
                self.expr(value);
                self.write(place, *op == AssignOp::Set, None, stmt.span);
            }
            StmtKind::Mutate {
                place,
                mutation,
                arguments,
            } => {
                arguments.iter().for_each(|it| self.expr(it));
                let is_keyed = matches!(mutation, Mutation::MapSet | Mutation::MapRemove);
                let clears = matches!(
                    mutation,
                    Mutation::ListClear
                        | Mutation::SetClear
                        | Mutation::BagClear
                        | Mutation::MapClear
                );
                let key = arguments.first().filter(|_| is_keyed);
                self.write(place, is_keyed || clears, key, stmt.span);
            }
            StmtKind::For {
                init,
                condition,
                step,
                body,
                ..
            } => {
                init.iter().chain(step).for_each(|it| self.stmt(it));
                condition.iter().for_each(|it| self.expr(it));
                self.block(body);
            }
            _ => {
                stmt.expressions(&mut |expr| self.expr(expr));
                stmt.blocks(&mut |block| self.block(block));
            }
        }
    }

    /// Handles a change to a place. `is_blind` is whether it replaces the place, or the given key of it,
    /// regardless of the old value.
    fn write(&mut self, place: &Place, is_blind: bool, key: Option<&Expr>, span: Span) {
        let Some(field) = attribute_of(place) else {
            if matches!(place.root, PlaceRoot::Field(..)) {
                self.changed_object.get_or_insert(span);
            }
            return place.expressions(&mut |expr| self.expr(expr));
        };
        place.expressions(&mut |expr| {
            if !is_this(expr) {
                self.expr(expr);
            }
        });
        if is_blind && place.steps.is_empty() {
            self.access(field, key, true, span);
        } else if !self.is_constructor {
            let what = format!(
                "changes `{}` instead of overwriting it",
                self.program.field(field).name
            );
            self.reject(Some(
                Problem::new(what, span, "the new value depends on the old one")
                    .help(super::PASS_THE_VALUE),
            ));
        }
    }

    fn access(&mut self, field: FieldId, key: Option<&Expr>, is_write: bool, span: Span) {
        if self.is_constructor {
            return;
        }
        match self.key_of(field, key, span) {
            Ok(key) => self.found.push((
                CellUse {
                    field,
                    key,
                    is_write,
                },
                span,
            )),
            Err(problem) => self.reject(Some(problem)),
        }
    }

    /// Returns the parameter that selects the cell, or `None` if the attribute is not a map.
    fn key_of(
        &self,
        field: FieldId,
        key: Option<&Expr>,
        span: Span,
    ) -> Result<Option<usize>, Problem> {
        let field = self.program.field(field);
        let name = &field.name;
        match (key, field.ty) {
            (None, Type::Map(..)) => {
                let help = "use only `get`, `set`, `remove`, `contains` and `[]`, or remove `protocol register`";
                let what = format!("uses `{name}` as a whole");
                Err(Problem::new(what, span, "each key is a separate cell").help(help))
            }
            (None, _) => Ok(None),
            (Some(key), _) if !can_name_a_cell(key.ty) => {
                let what = format!("uses a key of type `{}`", self.program.show(key.ty));
                let help =
                    "use an integer, `char`, `boolean`, `string`, `date` or enumeration as the key";
                Err(Problem::new(what, key.span, "this type cannot name a cell").help(help))
            }
            (Some(key), _) => self.parameter(key).map(Some).ok_or_else(|| {
                let what = format!("uses a key of `{name}` that is not an unchanged parameter");
                let help = "let the caller compute the key, and pass it as an argument";
                Problem::new(what, key.span, "the arguments alone must name the cell").help(help)
            }),
        }
    }

    /// Returns the parameter of the public method that an expression always equals.
    fn parameter(&self, expr: &Expr) -> Option<usize> {
        match &expr.kind {
            ExprKind::Local(id) => *self.bindings.get(id.index())?,
            ExprKind::Convert(Conversion::Widen, inner) if expr.ty.is_integer() => {
                self.parameter(inner)
            }
            _ => None,
        }
    }

    fn expr(&mut self, expr: &Expr) {
        let attribute = |expr: &Expr| match &expr.kind {
            ExprKind::Field(object, field) if is_this(object) => Some(*field),
            _ => None,
        };
        let lookup = match &expr.kind {
            ExprKind::MapGet(map, key) => attribute(map).zip(Some(&**key)),
            ExprKind::Builtin(Builtin::Lookup(_), arguments) => {
                arguments.first().and_then(attribute).zip(arguments.get(1))
            }
            _ => None,
        };
        if let Some((field, key)) = lookup {
            self.expr(key);
            if let ExprKind::Builtin(_, arguments) = &expr.kind {
                arguments.iter().skip(2).for_each(|it| self.expr(it));
            }
            self.access(field, Some(key), false, expr.span);
        } else if let Some(field) = attribute(expr) {
            self.access(field, None, false, expr.span);
        } else if let Some((method, arguments)) = own_call(self.program, self.class, expr) {
            arguments.iter().for_each(|it| self.expr(it));
            let bindings = arguments.iter().map(|it| self.parameter(it)).collect();
            self.call(CallTarget::Method(method), bindings);
        } else if let ExprKind::Step(_, place) = &expr.kind {
            self.write(place, false, None, expr.span);
        } else if is_this(expr) {
            let note = "other code could reach every cell through it";
            self.reject(Some(Problem::new(
                "uses `this` as a value",
                expr.span,
                note,
            )));
        } else {
            expr.operands(&mut |operand| self.expr(operand));
            self.note_effects(expr);
        }
    }

    /// Records what an expression does apart from its operands.
    fn note_effects(&mut self, expr: &Expr) {
        let mut effects = Effects::default();
        match &expr.kind {
            ExprKind::Call(id, _) => effects = self.program.function(*id).effects,
            ExprKind::New { constructor, .. } => {
                effects = self.program.constructor(*constructor).effects
            }
            ExprKind::CallMethod {
                method, dispatch, ..
            } => {
                effects = self.program.method(*method).effects;
                effects.calls_servers |= *dispatch == Dispatch::MaybeServer;
            }
            ExprKind::Template(template, ..) => effects.output = *template != Template::Format,
            ExprKind::Builtin(Builtin::Now, _) => effects.time = true,
            ExprKind::Builtin(Builtin::NewToken, _) => effects.secrets = true,
            ExprKind::Server(_) | ExprKind::Find(..) | ExprKind::Invoke { .. } => {
                effects.calls_servers = true
            }
            _ => {}
        }
        self.reject(Problem::of_effects(effects, expr.span));
        self.clock = self.clock.or(effects.time.then_some(expr.span));
        self.changed_object = (self.changed_object).or(effects.writes_state().then_some(expr.span));
    }
}
