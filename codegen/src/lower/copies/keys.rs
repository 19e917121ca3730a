//! Finds the lookups of an object that a call to a server has copied.

use std::collections::BTreeSet;

use cmsl_parser::{Diagnostic, Span};

use super::{Copies, without_upcast};
use crate::checker::Copier;
use crate::codes::servers;
use crate::ir::{Builtin, Expr, ExprKind, Mutation, Place, PlaceRoot, StepKind, StmtKind};

pub(super) fn futile(copies: &Copies<'_>) -> Vec<(Copier, Diagnostic)> {
    let mut lookups: Vec<(Span, Expr)> = Vec::new();
    let mut note = |key: &Expr| {
        let key = without_upcast(key);
        let is_variable =
            matches!(key.kind, ExprKind::Local(id) if copies.variables.contains_key(&id));
        if is_variable || (copies.is_copied(key.ty) && copies.reply_in(key).is_some()) {
            lookups.push((key.span, key.clone()));
        }
    };
    let mut harmless = BTreeSet::new();
    let mut uses = Vec::new();
    copies.body.block.each_stmt(&mut |stmt| match &stmt.kind {
        StmtKind::Assign { place, .. } => keys_of(place).for_each(&mut note),
        StmtKind::Mutate {
            place,
            mutation,
            arguments,
        } => {
            keys_of(place).for_each(&mut note);
            if removes_by_value(*mutation) && is_stored(place) {
                arguments.iter().for_each(&mut note);
            }
        }
        _ => {}
    });
    for stmt in &copies.body.block.statements {
        stmt.each_expr(&mut |expr| match &expr.kind {
            ExprKind::MapGet(map, key) if is_attribute(map) => note(key),
            ExprKind::Builtin(builtin, operands) if searches(*builtin) => {
                if let [collection, key, ..] = &operands[..]
                    && is_attribute(collection)
                {
                    note(key);
                }
            }
            ExprKind::Step(_, place) => keys_of(place).for_each(&mut note),
            ExprKind::Field(object, _) => _ = harmless.insert(object.span),
            ExprKind::Local(id) if copies.variables.contains_key(id) => uses.push((*id, expr.span)),
            _ => {}
        });
    }
    harmless.extend(lookups.iter().map(|(span, _)| *span));
    uses.retain(|(_, span)| !harmless.contains(span));
    let warning = |(span, key): (Span, Expr)| {
        let (copier, copied) = match key.kind {
            // Any other use may have stored the object.
            ExprKind::Local(id) if uses.iter().any(|it| it.0 == id && it.1 < span) => return None,
            ExprKind::Local(id) => *copies.variables.get(&id)?,
            _ => copies.reply_in(&key)?,
        };
        let message = "this object is a copy, so it never matches a stored one";
        let warning = Diagnostic::new(servers::COPY_AS_KEY, span, message)
            .note("objects are compared by identity")
            .help("use a key that is compared by value: a number, a string, or a tuple such as `tuple<int, int>`");
        Some(match copied == span {
            true => (copier, warning),
            false => (
                copier,
                warning.label(copied, "a call to a server copies it here"),
            ),
        })
    };
    lookups.into_iter().filter_map(warning).collect()
}

/// Whether a collection is part of an attribute. Any other may have been copied together with the key.
fn is_attribute(collection: &Expr) -> bool {
    match &collection.kind {
        ExprKind::Field(object, _) => matches!(object.kind, ExprKind::This) || is_attribute(object),
        ExprKind::Index(whole, _) | ExprKind::MapGet(whole, _) | ExprKind::Element(whole, _) => {
            is_attribute(whole)
        }
        ExprKind::Global(_) => true,
        _ => false,
    }
}

fn is_stored(place: &Place) -> bool {
    match &place.root {
        PlaceRoot::Field(object, _) => {
            matches!(object.kind, ExprKind::This) || is_attribute(object)
        }
        PlaceRoot::Global(_) => true,
        PlaceRoot::Local(_) => false,
    }
}

fn keys_of(place: &Place) -> impl Iterator<Item = &Expr> {
    let steps = place.steps.iter().filter(|_| is_stored(place));
    steps.filter_map(|step| match &step.kind {
        StepKind::Key(key) => Some(key),
        StepKind::Index(_)
        | StepKind::ErrorCode
        | StepKind::ErrorMessage
        | StepKind::Element(_) => None,
    })
}

fn searches(builtin: Builtin) -> bool {
    matches!(builtin, Builtin::Lookup(_))
        || matches!(builtin, Builtin::Method(rust) if matches!(rust.path(), "contains" | "count" | "index_of"))
}

fn removes_by_value(mutation: Mutation) -> bool {
    matches!(
        mutation,
        Mutation::SetRemove | Mutation::BagRemove | Mutation::MapRemove
    ) || matches!(mutation, Mutation::Whole(rust) if rust.path() == "remove_value")
}
