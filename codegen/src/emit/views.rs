//! Borrows the lists, arrays and strings that a loop only indexes or uses as a queue, once before the loop.
//!
//! A *view* has the same methods as what it borrows and hides its name, so the loop itself is generated
//! as usual. An attribute of `this` first becomes a local variable: a copy if the loop only reads it, and
//! a loan if the loop changes it. That requires that nothing else uses the attribute while the loop runs.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::name::ident;
use crate::ir::{
    Allocation, Builtin, CallTarget, Dispatch, Expr, ExprKind, FieldId, LocalId, Mutation, Place,
    PlaceRoot, Program, Stmt, StmtKind, Type,
};

/// Maximum number of views for one loop. More would not fit into registers.
const VIEWS_MAX: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Variable {
    Local(LocalId),
    Attribute(FieldId),
}

/// The uses of a variable in a loop, from the one that allows most to the one that allows no view.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Use {
    /// Only `length (x)`.
    Measured,
    Indexed,
    /// Its first or last element is read.
    EndsRead,
    /// Elements are appended or removed.
    Queued,
    ElementsChanged,
    Other,
}

/// A variable that is a view.
#[derive(Clone, Copy)]
pub(super) enum View {
    /// It needs no report of its changes.
    Plain,
    LentElements(FieldId),
    LentQueue(FieldId),
}

/// The effects of a loop on variables.
struct Survey<'a> {
    program: &'a Program,
    uses: BTreeMap<Variable, (Use, Type)>,
    /// The lists from which the loop removes elements.
    shrunk: BTreeSet<Variable>,
    /// Whether code outside the loop's own statements may read any attribute, or write one.
    others_read: bool,
    others_write: bool,
    has_inner_loop: bool,
    this: Option<Type>,
}

impl Survey<'_> {
    fn note(&mut self, variable: Variable, ty: Type, kind: Use) {
        let (known, _) = self.uses.entry(variable).or_insert((kind, ty));
        *known = match (kind.min(*known), kind.max(*known)) {
            (Use::EndsRead | Use::Queued, Use::ElementsChanged) => Use::Other,
            (_, most) => most,
        };
    }

    fn stmt(&mut self, stmt: &Stmt) {
        match &stmt.kind {
            StmtKind::Assign { place, value, .. } => {
                self.place(place, true);
                self.expr(value, Use::Other);
            }
            StmtKind::Mutate {
                place,
                mutation,
                arguments,
            } => {
                let is_queued = matches!(mutation, Mutation::ListAppend | Mutation::ListRemove);
                match place.steps.is_empty() && is_queued {
                    true => self.root(place, Use::Queued, true),
                    false => self.place(place, true),
                }
                if *mutation == Mutation::ListRemove {
                    self.shrunk.extend(match place.root {
                        PlaceRoot::Local(id) => Some(Variable::Local(id)),
                        PlaceRoot::Field(_, id) => Some(Variable::Attribute(id)),
                        PlaceRoot::Global(_) => None,
                    });
                }
                arguments.iter().for_each(|it| self.expr(it, Use::Other));
            }
            StmtKind::Expr(Expr {
                kind: ExprKind::Step(_, place),
                ..
            }) if place.ty.is_number() => self.place(place, true),
            StmtKind::For {
                init,
                condition,
                step,
                ..
            } => {
                init.iter().chain(step).for_each(|stmt| self.stmt(stmt));
                condition.iter().for_each(|it| self.expr(it, Use::Other));
            }
            // A failed check shows its variables.
            StmtKind::Assert { .. } => stmt.expressions(&mut |expr| {
                self.expr(expr, Use::Other);
                expr.each(&mut |it| self.alone(it, Use::Other));
            }),
            _ => stmt.expressions(&mut |expr| self.expr(expr, Use::Other)),
        }
        if let StmtKind::Declare { local, .. } | StmtKind::ForEach { local, .. } = stmt.kind {
            self.note(Variable::Local(local), Type::Void, Use::Other);
        }
        if let StmtKind::ForEach {
            value: Some((local, _)),
            ..
        } = stmt.kind
        {
            self.note(Variable::Local(local), Type::Void, Use::Other);
        }
        stmt.blocks(&mut |block| {
            for stmt in &block.statements {
                self.has_inner_loop |= stmt.is_loop();
                self.stmt(stmt);
            }
        });
    }

    fn place(&mut self, place: &Place, is_statement: bool) {
        let kind = if place.steps.is_empty() {
            Use::Other
        } else {
            Use::ElementsChanged
        };
        self.root(place, kind, is_statement);
    }

    fn root(&mut self, place: &Place, kind: Use, is_statement: bool) {
        match &place.root {
            PlaceRoot::Local(id) => self.note(Variable::Local(*id), place.root_ty, kind),
            PlaceRoot::Field(object, id) => {
                let is_own = is_statement && matches!(object.kind, ExprKind::This);
                self.note(
                    Variable::Attribute(*id),
                    place.root_ty,
                    if is_own { kind } else { Use::Other },
                );
            }
            PlaceRoot::Global(_) => {}
        }
        place.expressions(&mut |expr| self.expr(expr, Use::Other));
    }

    fn expr(&mut self, expr: &Expr, kind: Use) {
        self.alone(expr, kind);
        match &expr.kind {
            ExprKind::Index(of, index) => {
                self.expr(of, Use::Indexed);
                self.expr(index, Use::Other);
            }
            ExprKind::Builtin(Builtin::Length, of) => {
                of.iter().for_each(|of| self.expr(of, Use::Measured))
            }
            ExprKind::Builtin(Builtin::Method(rust) | Builtin::Lookup(rust), of)
                if matches!(rust.path(), "first" | "last" | "is_empty") =>
            {
                of.iter().for_each(|of| self.expr(of, Use::EndsRead))
            }
            ExprKind::Step(_, place) if place.ty.is_number() => self.place(place, false),
            ExprKind::Step(_, place) => self.root(place, Use::Other, false),
            ExprKind::Accept(accept) => {
                let timeout = accept.timeout.iter().filter_map(|it| it.block.as_ref());
                timeout
                    .flat_map(|block| &block.statements)
                    .for_each(|stmt| self.stmt(stmt));
                expr.operands(&mut |operand| self.expr(operand, Use::Other));
            }
            _ => expr.operands(&mut |operand| self.expr(operand, Use::Other)),
        }
    }

    /// Examines an expression without its operands.
    fn alone(&mut self, expr: &Expr, kind: Use) {
        match &expr.kind {
            ExprKind::Local(id) => self.note(Variable::Local(*id), expr.ty, kind),
            ExprKind::Field(object, id) => {
                let kind = if matches!(object.kind, ExprKind::This) {
                    kind
                } else {
                    Use::Other
                };
                self.note(Variable::Attribute(*id), expr.ty, kind);
            }
            ExprKind::This => self.this = Some(expr.ty),
            // A call to a server copies the objects that its arguments refer to, and printing reads them.
            ExprKind::Server(_)
            | ExprKind::Builtin(Builtin::Printed, _)
            | ExprKind::Invoke { .. }
            | ExprKind::CallMethod {
                dispatch: Dispatch::MaybeServer,
                ..
            } => self.others_read = true,
            // The statements of a timeout are not rewritten.
            ExprKind::Accept(_) => self.others_write = true,
            _ => {}
        }
        let Some(callee) = expr.callee() else {
            return;
        };
        let effects = self.program.effects_of(callee);
        self.others_write |= effects.writes_state();
        self.others_read |= effects.reads_state
            || effects.calls_servers
            || effects.manages_servers
            || effects.embedded;
        if let CallTarget::Constructor(id) = callee {
            let mut classes = self.program.ancestry(self.program.constructor(id).class);
            self.others_read |= classes.any(|id| !self.program.class(id).invariants.is_empty());
        }
    }
}

/// Replaces the attributes of `this` that are in `locals` with those variables.
fn rewrite(stmt: &mut Stmt, locals: &BTreeMap<FieldId, LocalId>) {
    let root = |place: &mut Place| {
        if let PlaceRoot::Field(_, field) = place.root
            && let Some(local) = locals.get(&field)
        {
            place.root = PlaceRoot::Local(*local);
        }
    };
    match &mut stmt.kind {
        StmtKind::Assign { place, .. } | StmtKind::Mutate { place, .. } => root(place),
        StmtKind::Expr(Expr {
            kind: ExprKind::Step(_, place),
            ..
        }) => root(place),
        StmtKind::For { init, step, .. } => init
            .iter_mut()
            .chain(step)
            .for_each(|it| rewrite(it, locals)),
        _ => {}
    }
    stmt.expressions_mut(&mut |expr| rewrite_expr(expr, locals));
    stmt.blocks_mut(&mut |block| {
        block
            .statements
            .iter_mut()
            .for_each(|it| rewrite(it, locals))
    });
}

fn rewrite_expr(expr: &mut Expr, locals: &BTreeMap<FieldId, LocalId>) {
    if let ExprKind::Field(_, field) = expr.kind
        && let Some(local) = locals.get(&field)
    {
        expr.kind = ExprKind::Local(*local);
    }
    expr.operands_mut(&mut |operand| rewrite_expr(operand, locals));
}

impl BodyEmitter<'_> {
    /// Generates a loop with `code`, after the views that it can use.
    pub(super) fn with_views(
        &mut self,
        stmt: &Stmt,
        code: fn(&mut Self, &Stmt) -> TokenStream,
    ) -> TokenStream {
        let (outer, mut views, mut locals) =
            (self.views.clone(), TokenStream::new(), BTreeMap::new());
        let (viewable, this) = self.viewable(stmt);
        for (variable, kind) in viewable {
            let (local, field) = match variable {
                Variable::Local(id) => (id, None),
                Variable::Attribute(field) => (self.local_for(field), Some(field)),
            };
            let name = &self.locals[local.index()];
            let (is_changed, is_queue) = (kind == Use::ElementsChanged, kind == Use::Queued);
            views.extend(match field {
                None if is_queue => quote!(let mut #name = #name.queue_view();),
                Some(field) if is_queue => {
                    let constant = self.field_constant(field);
                    quote!(let mut #name = this.lend(#constant, cx)?; let (mut #name, cx) = #name.queue_view();)
                }
                None if is_changed => quote!(let mut #name = #name.view_mut();),
                None => quote!(let #name = #name.view();),
                Some(field) if is_changed => {
                    let constant = self.field_constant(field);
                    quote!(let mut #name = this.lend(#constant, cx)?; let (mut #name, cx) = #name.view_mut();)
                }
                Some(field) => {
                    let attribute = &self.emitter.names.fields[field.index()];
                    let class = self.emitter.class_path(self.program().field(field).class, self.here);
                    let object = match this == Some(Type::Class(self.program().field(field).class)) {
                        true => quote!(this),
                        false => quote!(this.upcast::<#class>()),
                    };
                    quote!(let #name = #object.read(cx)?.#attribute.clone(); let #name = #name.view();)
                }
            });
            locals.extend(field.map(|field| (field, local)));
            let view = match field {
                Some(field) if is_changed => View::LentElements(field),
                Some(field) if is_queue => View::LentQueue(field),
                _ => View::Plain,
            };
            self.views.insert(local, view);
        }
        if views.is_empty() {
            return code(self, stmt);
        }
        let mut rewritten = stmt.clone();
        rewrite(&mut rewritten, &locals);
        let code = code(self, &rewritten);
        self.views = outer;
        quote!({ #views #code })
    }

    /// Also returns the type of `this`, if the loop uses it.
    fn viewable(&self, stmt: &Stmt) -> (Vec<(Variable, Use)>, Option<Type>) {
        let program = self.program();
        let mut survey = Survey {
            program,
            uses: BTreeMap::new(),
            shrunk: BTreeSet::new(),
            others_read: false,
            others_write: false,
            has_inner_loop: false,
            this: None,
        };
        survey.stmt(stmt);
        // Taking an attribute costs as much as a few accesses, and a `while` often has few iterations.
        let is_long = survey.has_inner_loop
            || !matches!(stmt.kind, StmtKind::While { .. } | StmtKind::DoWhile { .. });
        let is_viewable = |variable: Variable, kind: Use, ty: Type| {
            let is_queue = kind == Use::Queued && survey.shrunk.contains(&variable);
            (is_queue || matches!(kind, Use::Indexed | Use::ElementsChanged))
                && matches!(ty, Type::List(_) | Type::Array(_) | Type::String)
                // The garbage collector cannot look into a view.
                && (!program.holds_references(ty) || program.allocation_in([stmt]) == Allocation::None)
                && match variable {
                    Variable::Local(id) => !self.views.contains_key(&id),
                    Variable::Attribute(id) => {
                        (is_long || is_queue)
                            && !survey.others_write
                            && (kind == Use::Indexed || !survey.others_read)
                            && program.field(id).inverse.is_none()
                    }
                }
        };
        let viewable = survey
            .uses
            .iter()
            .filter(|(variable, (kind, ty))| is_viewable(**variable, *kind, *ty));
        let viewable = viewable.map(|(variable, (kind, _))| (*variable, *kind));
        (viewable.take(VIEWS_MAX).collect(), survey.this)
    }

    /// Adds a variable that stands for an attribute.
    fn local_for(&mut self, field: FieldId) -> LocalId {
        let attribute = self.emitter.names.fields[field.index()].to_string();
        let mut name = format!(
            "this_{}",
            attribute.trim_start_matches("r#").trim_start_matches('_')
        );
        let locals = (0..self.body.locals.len()).chain(self.views.keys().map(|id| id.index()));
        let taken = locals
            .map(|index| &self.locals[index])
            .chain(&self.emitter.names.functions);
        while taken.clone().any(|taken| *taken == name) {
            name.push_str("_view");
        }
        self.locals.push(ident(&name));
        LocalId::at(self.locals.len() - 1)
    }

    /// Generates the statement that must follow a change to a lent attribute, if `stmt` is one.
    pub(super) fn after_write(&self, stmt: &Stmt) -> Option<TokenStream> {
        let place = match &stmt.kind {
            StmtKind::Assign { place, .. } | StmtKind::Mutate { place, .. } => place,
            StmtKind::Expr(Expr {
                kind: ExprKind::Step(_, place),
                ..
            }) => place,
            _ => return None,
        };
        let PlaceRoot::Local(id) = place.root else {
            return None;
        };
        let name = &self.locals[id.index()];
        let (report, field, view) = match *self.views.get(&id)? {
            View::Plain => return None,
            View::LentElements(field) => (quote!(wrote), field, quote!(&#name)),
            View::LentQueue(field) => (quote!(edited), field, quote!(&mut #name)),
        };
        let constant = self.field_constant(field);
        Some(quote!(this.#report(#constant, #view, cx);))
    }
}
