//! Finds the references through which a body only accesses attributes.
//!
//! A reference can denote several objects, and each access must select the first one. If such a variable
//! is declared in a loop, it is narrowed to that object once, and LLVM can then merge the lookups.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use crate::ir::{Body, Expr, ExprKind, LocalId, Place, PlaceRoot, StmtKind, Type};

/// Fewer accesses than this gain too little.
const ACCESSES_MIN: usize = 3;

pub(super) fn of(body: &Body) -> BTreeSet<LocalId> {
    let (mut mentions, mut accesses) = (BTreeMap::new(), BTreeMap::new());
    let count = |counts: &mut BTreeMap<LocalId, usize>, expr: &Expr| {
        if let (ExprKind::Local(id), Type::Class(_)) = (&expr.kind, expr.ty) {
            *counts.entry(*id).or_default() += 1;
        }
    };
    body.block.each_stmt(&mut |stmt| {
        if let StmtKind::Assign { place, .. } | StmtKind::Mutate { place, .. } = &stmt.kind {
            object(place)
                .into_iter()
                .for_each(|it| count(&mut accesses, it));
        }
        stmt.expressions(&mut |expr| {
            expr.each(&mut |expr| match &expr.kind {
                ExprKind::Field(object, _) => count(&mut accesses, object),
                ExprKind::Step(_, place) => {
                    object(place)
                        .into_iter()
                        .for_each(|it| count(&mut accesses, it));
                }
                _ => count(&mut mentions, expr),
            });
        });
    });
    let is_narrowed = |id: &LocalId| {
        accesses[id] >= ACCESSES_MIN
            && mentions.get(id) == Some(&accesses[id])
            && !body.locals[id.index()].is_mutable
    };
    accesses.keys().copied().filter(is_narrowed).collect()
}

fn object(place: &Place) -> Option<&Expr> {
    match &place.root {
        PlaceRoot::Field(object, _) => Some(object),
        PlaceRoot::Local(_) | PlaceRoot::Global(_) => None,
    }
}

impl BodyEmitter<'_> {
    /// Generates the statement that follows the declaration of a variable, if it is narrowed.
    pub(super) fn narrowing(&self, local: LocalId) -> Option<TokenStream> {
        let name = &self.locals[local.index()];
        (self.is_in_loop() && self.narrowed.contains(&local))
            .then(|| quote!(let #name = #name.narrowed();))
    }
}
