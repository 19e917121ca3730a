//! Warns of code that takes a copy for its original: it changes the copy in vain, or looks for a copied
//! object in a collection.
//!
//! Both checks follow one variable through one body, in the order of the source. They stay silent
//! whenever the copy may be used in some other way. Whether a call goes to a server depends on the whole
//! program, so `check::copies` decides which of the warnings to report.

mod changes;
mod keys;

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::{Diagnostic, Span};

use crate::checker::{Checker, Copier};
use crate::ir::{
    AssignOp, Body, ClassKind, Condition, Conversion, Dispatch, Expr, ExprKind, LocalId, PlaceRoot,
    Program, StmtKind, Type,
};

pub(super) fn warnings(
    checker: &Checker<'_>,
    body: &Body,
    post: &[Condition],
) -> Vec<(Copier, Diagnostic)> {
    let copies = Copies::of(&checker.program, body);
    let mut warnings = changes::lost(&copies, post, checker.sources);
    warnings.extend(keys::futile(&copies));
    warnings
}

/// The objects in one body that a call to a server may have copied.
struct Copies<'a> {
    program: &'a Program,
    body: &'a Body,
    /// The variables that hold nothing else, each with the place where the copy is made.
    variables: BTreeMap<LocalId, (Copier, Span)>,
}

impl<'a> Copies<'a> {
    fn of(program: &'a Program, body: &'a Body) -> Self {
        let variables = BTreeMap::new();
        let mut copies = Self {
            program,
            body,
            variables,
        };
        let mut found = Vec::new();
        let parameters = body.locals.iter().map(|it| (Copier::Caller, it.span));
        found.extend(body.parameter_ids().zip(parameters));
        let mut assigned = BTreeSet::new();
        body.block.each_stmt(&mut |stmt| match &stmt.kind {
            StmtKind::Declare {
                local,
                init: Some(value),
                ..
            } => {
                found.extend(copies.reply_in(value).map(|call| (*local, call)));
            }
            StmtKind::ForEach {
                local,
                value,
                collection,
                ..
            } => {
                let locals = value.iter().map(|(value, _)| value).chain([local]);
                found.extend(locals.filter_map(|it| Some((*it, copies.reply_in(collection)?))));
            }
            StmtKind::Assign {
                place,
                op: AssignOp::Set,
                ..
            } => {
                if let PlaceRoot::Local(local) = place.root {
                    assigned.insert(local);
                }
            }
            _ => {}
        });
        let is_object = |id: LocalId| {
            body.locals
                .get(id.index())
                .is_some_and(|it| copies.is_copied(it.ty))
        };
        found.retain(|(local, _)| !assigned.contains(local) && is_object(*local));
        copies.variables.extend(found);
        copies
    }

    /// Whether the type refers to objects that calls copy.
    fn is_copied(&self, ty: Type) -> bool {
        matches!(ty, Type::Class(id) if self.program.class(id).kind == ClassKind::Ordinary
            && !self.program.class(id).may_be_server)
    }

    /// Returns the call to a server whose result the expression is, or is a part of.
    fn reply_in(&self, expr: &Expr) -> Option<(Copier, Span)> {
        match &expr.kind {
            ExprKind::CallMethod {
                object,
                dispatch: Dispatch::MaybeServer,
                ..
            } => match object.ty {
                Type::Class(id) if !is_local(object) => Some((Copier::ReplyOf(id), expr.span)),
                _ => None,
            },
            ExprKind::Field(whole, _)
            | ExprKind::Index(whole, _)
            | ExprKind::MapGet(whole, _)
            | ExprKind::Element(whole, _)
            | ExprKind::Convert(_, whole) => self.reply_in(whole),
            _ => None,
        }
    }
}

fn without_upcast(expr: &Expr) -> &Expr {
    match &expr.kind {
        ExprKind::Convert(Conversion::Upcast, inner) => inner,
        _ => expr,
    }
}

fn is_local(object: &Expr) -> bool {
    matches!(
        without_upcast(object).kind,
        ExprKind::This | ExprKind::New { .. }
    )
}
