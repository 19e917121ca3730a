//! The state of the code generator within one function, method or constructor body: the names of
//! its variables, and the enclosing loops and generated closures that a jump may have to leave.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Emitter;
use super::collector::Collector;
use super::name;
use super::operands::Operand;
use crate::ir::{self, ClassId, Label, LocalId, ModuleId, Type};

/// Generates the code of one body.
pub(super) struct BodyEmitter<'a> {
    pub emitter: &'a Emitter<'a>,
    /// The module that contains the body.
    pub here: ModuleId,
    pub locals: Vec<Ident>,
    /// The names in `locals` without leading underscores, computed on first use.
    pub local_names: OnceCell<BTreeSet<String>>,
    pub body: &'a ir::Body,
    /// The return type.
    pub result: Type,
    /// The enclosing loops, switches and closures, innermost last.
    pub scopes: Vec<Scope>,
    /// The operands to report, while the condition of a check is generated.
    pub operands: Vec<Operand>,
    /// The variables in scope that can refer to objects which the body has created.
    pub roots: Vec<LocalId>,
    /// The enclosing garbage collectors, innermost last.
    pub collectors: Vec<Collector>,
    /// The variables that are views in the enclosing loops.
    pub views: BTreeMap<LocalId, super::views::View>,
    /// The uses of variables that take the value instead of copying it.
    pub moves: BTreeSet<super::moves::Mention>,
    /// The references through which the body only accesses attributes.
    pub narrowed: BTreeSet<LocalId>,
    /// In an atomic block or function, the number of `scopes` that lie outside its statements.
    pub atomic: Option<usize>,
}

/// A construct that `break`, `continue` or `return` can leave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Loop {
        label: Label,
        /// Whether the loop body is a labelled block that `continue` breaks out of. This is needed
        /// when the step of a `for` or the condition of a `do … while` must run after each
        /// iteration.
        has_rounds: bool,
        /// Whether a generated jump refers to the loop's label.
        is_named: bool,
    },
    Switch {
        label: Label,
        /// Whether a generated jump refers to the switch's label.
        is_named: bool,
    },
    /// A closure.
    Attempt(Attempt),
}

/// The kind of closure that wraps the body of a `try`, or a whole body that has postconditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    /// A `return`, `break` or `continue` leaves the closure. The closure returns a `Flow` value
    /// that describes the jump, and the code after the closure performs it.
    Crossed,
    /// The closure either runs to its end or raises an exception.
    Straight,
    /// The closure is the whole body, so `return` simply returns from it.
    Body,
}

impl<'a> BodyEmitter<'a> {
    pub(super) fn new(
        emitter: &'a Emitter<'a>,
        here: ModuleId,
        body: &'a ir::Body,
        result: Type,
    ) -> BodyEmitter<'a> {
        BodyEmitter {
            emitter,
            here,
            locals: name::locals(emitter.program, body),
            local_names: OnceCell::new(),
            body,
            result,
            scopes: Vec::new(),
            operands: Vec::new(),
            roots: Vec::new(),
            collectors: Vec::new(),
            views: BTreeMap::new(),
            moves: BTreeSet::new(),
            narrowed: BTreeSet::new(),
            atomic: None,
        }
    }

    pub(super) fn program(&self) -> &'a ir::Program {
        self.emitter.program
    }

    pub(super) fn ty(&self, ty: Type) -> TokenStream {
        self.emitter.ty(ty, self.here)
    }

    /// Returns the path of the struct for a class type.
    pub(super) fn class_of(&self, ty: Type) -> TokenStream {
        match ty {
            Type::Class(id) | Type::Keyed(id) => self.emitter.class_path(id, self.here),
            _ => quote!(()),
        }
    }

    /// Returns the parameter list, as `a: A, b: B,`.
    pub(super) fn parameters(&self) -> TokenStream {
        let parameters = self.body.parameter_ids().map(|id| {
            let local = &self.body.locals[id.index()];
            let name = &self.locals[id.index()];
            let ty = self.ty(local.ty);
            let mutable = local.is_mutable.then(|| quote!(mut));
            quote!(#mutable #name: #ty,)
        });
        parameters.collect()
    }

    /// Like `parameters`, for code that changes none of them and may not use them all.
    pub(super) fn parameters_read_by(&self, code: &TokenStream) -> TokenStream {
        let parameters = self.body.parameter_ids().map(|id| {
            let name = &self.locals[id.index()];
            let ty = self.ty(self.body.locals[id.index()].ty);
            if super::code::mentions(code, &name.to_string()) {
                quote!(#name: #ty,)
            } else {
                quote!(_: #ty,)
            }
        });
        parameters.collect()
    }

    /// Whether a local may be moved at its last use. It cannot be moved inside a closure, which
    /// only borrows it.
    pub(super) fn may_move(&self) -> bool {
        self.attempt_around().is_none()
    }

    pub(super) fn is_in_loop(&self) -> bool {
        let mut scopes = self.scopes.iter();
        scopes.any(|scope| matches!(scope, Scope::Loop { .. }))
    }

    /// Returns the innermost enclosing closure.
    pub(super) fn attempt_around(&self) -> Option<Attempt> {
        self.scopes.iter().rev().find_map(|scope| match scope {
            Scope::Attempt(attempt) => Some(*attempt),
            Scope::Loop { .. } | Scope::Switch { .. } => None,
        })
    }
}

impl Emitter<'_> {
    pub(super) fn is_external(&self, class: ClassId) -> bool {
        self.program.class(class).kind == ir::ClassKind::External
    }
}
