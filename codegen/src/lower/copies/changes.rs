//! Finds the changes to a copy that nothing reads afterwards.

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::{Diagnostic, Sources, Span};

use super::{Copies, without_upcast};
use crate::checker::Copier;
use crate::codes::types;
use crate::ir::{
    AssignOp, Builtin, Condition, Expr, ExprKind, LocalId, Place, PlaceRoot, Stmt, StmtKind,
};

/// The way in which a variable gets its copy of a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Parameter,
    Loop,
    Declaration,
}

/// The uses of the variables in one body.
#[derive(Default)]
struct Uses {
    origins: BTreeMap<LocalId, Origin>,
    /// The position of the last read of each variable.
    last_read: BTreeMap<LocalId, u32>,
    reads: BTreeSet<(LocalId, u32)>,
    /// The variables whose objects may be reachable in another way.
    escaped: BTreeSet<LocalId>,
    /// Each loop, and the part of it in which variables are declared anew for each iteration.
    loops: Vec<(Span, Span)>,
}

pub(super) fn lost(
    copies: &Copies<'_>,
    post: &[Condition],
    sources: &Sources,
) -> Vec<(Copier, Diagnostic)> {
    let (body, mut warnings) = (copies.body, Vec::new());
    let uses = Uses::of(copies, post);
    body.block.each_stmt(&mut |stmt| {
        let Some((place, is_overwritten)) = changed_by(stmt) else {
            return;
        };
        let warning = Diagnostic::new(types::LOST_CHANGE, stmt.span, "this change is lost");
        let is_dead = |id: LocalId| {
            let local = body.locals.get(id.index());
            // The compiler's own variables have no name in the source.
            local.filter(|it| {
                sources.slice(it.span) == it.name && !uses.is_read_after(id, it.span, stmt.span)
            })
        };
        warnings.extend(match &place.root {
            PlaceRoot::Local(id) => uses.origins.get(id).and_then(|origin| {
                let local = is_dead(*id).filter(|_| !is_overwritten || *origin == Origin::Loop)?;
                let help = match origin {
                    Origin::Parameter => "return the new value, or keep it in an object",
                    Origin::Loop => "change the collection itself, by index or by key",
                    Origin::Declaration => "change the original, or assign the copy back to it",
                };
                let label = format!("`{}` is a copy, and is not read afterwards", local.name);
                Some((
                    Copier::Assignment,
                    warning.label(local.span, label).help(help),
                ))
            }),
            PlaceRoot::Field(object, _) => match without_upcast(object).kind {
                ExprKind::Local(id) => (copies.variables.get(&id).copied())
                    .filter(|_| !uses.escaped.contains(&id) && is_dead(id).is_some()),
                _ => copies.reply_in(object),
            }
            .map(|(copier, call)| {
                let warning = warning
                    .label(call, "a call to a server copies the object here")
                    .help("change the object in the process that owns it, or pass the copy back");
                (copier, warning)
            }),
            PlaceRoot::Global(_) => None,
        });
    });
    warnings
}

/// Returns the place that a statement changes, and whether it replaces the whole of a variable.
fn changed_by(stmt: &Stmt) -> Option<(&Place, bool)> {
    match &stmt.kind {
        StmtKind::Assign { place, op, .. } => {
            Some((place, *op == AssignOp::Set && place.steps.is_empty()))
        }
        StmtKind::Mutate { place, .. } => Some((place, false)),
        StmtKind::Expr(Expr {
            kind: ExprKind::Step(_, place),
            ..
        }) => Some((place, false)),
        _ => None,
    }
}

/// Whether an expression reads a value that is stored elsewhere.
fn is_stored(expr: &Expr) -> bool {
    matches!(
        expr.kind,
        ExprKind::Field(..)
            | ExprKind::Global(_)
            | ExprKind::Index(..)
            | ExprKind::MapGet(..)
            | ExprKind::Element(..)
            | ExprKind::Builtin(Builtin::Lookup(_), _)
    )
}

impl Uses {
    fn of(copies: &Copies<'_>, post: &[Condition]) -> Self {
        let (mut uses, body) = (Self::default(), copies.body);
        uses.origins
            .extend(body.parameter_ids().map(|id| (id, Origin::Parameter)));
        let (mut statements, mut owners) = (BTreeSet::new(), BTreeSet::new());
        body.block.each_stmt(&mut |stmt| {
            uses.note_declarations(stmt);
            if let Some((place, _)) = changed_by(stmt) {
                if let StmtKind::Expr(step) = &stmt.kind {
                    statements.insert(step.span);
                }
                // Changing one end of a relation also changes the objects at the other end.
                if let PlaceRoot::Field(object, field) = &place.root
                    && copies.program.field(*field).inverse.is_none()
                {
                    owners.insert(object.span);
                }
            }
        });
        let mut note = |expr: &Expr, at: u32| {
            let id = match &expr.kind {
                ExprKind::Field(object, _) if !copies.program.holds_references(expr.ty) => {
                    owners.insert(object.span);
                    return;
                }
                ExprKind::Local(id) => *id,
                ExprKind::Step(_, place) if !statements.contains(&expr.span) => match place.root {
                    PlaceRoot::Local(id) => id,
                    PlaceRoot::Field(..) | PlaceRoot::Global(_) => return,
                },
                _ => return,
            };
            uses.reads.insert((id, at));
            let last = uses.last_read.entry(id).or_default();
            *last = at.max(*last);
            if !owners.contains(&expr.span) {
                uses.escaped.insert(id);
            }
        };
        for stmt in &body.block.statements {
            stmt.each_expr(&mut |expr| note(expr, expr.span.start));
        }
        for condition in post {
            condition.expr.each(&mut |expr| note(expr, u32::MAX));
        }
        uses
    }

    fn note_declarations(&mut self, stmt: &Stmt) {
        match &stmt.kind {
            StmtKind::Declare {
                local,
                init: Some(value),
                ..
            } if is_stored(value) => {
                self.origins.insert(*local, Origin::Declaration);
            }
            StmtKind::ForEach { local, value, .. } => {
                let locals = value.iter().map(|(value, _)| value).chain([local]);
                self.origins.extend(locals.map(|id| (*id, Origin::Loop)));
            }
            _ => {}
        }
        match &stmt.kind {
            StmtKind::For { body, .. } => self.loops.push((stmt.span, body.span)),
            _ if stmt.is_loop() => self.loops.push((stmt.span, stmt.span)),
            _ => {}
        }
    }

    fn is_read_after(&self, id: LocalId, declared: Span, change: Span) -> bool {
        let contains =
            |outer: Span, inner: Span| outer.start <= inner.start && inner.end <= outer.end;
        // The initial values of attributes can be in another file than the constructor.
        let is_elsewhere = declared.file != change.file;
        let repeats = |&(whole, fresh): &(Span, Span)| {
            contains(whole, change)
                && !contains(fresh, declared)
                && self
                    .reads
                    .range((id, whole.start)..(id, whole.end))
                    .next()
                    .is_some()
        };
        is_elsewhere
            || self.last_read.get(&id).is_some_and(|at| *at >= change.end)
            || self.loops.iter().any(repeats)
    }
}
