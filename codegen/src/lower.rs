//! Type-checks the bodies of functions, methods and constructors, and *lowers* them: translates
//! their syntax trees to the intermediate representation (IR).
//!
//! Checking and lowering share one pass, because both need the type of every expression. An error
//! is reported with a diagnostic code from `codes`, and the erroneous expression gets the type
//! [`Type::Poison`], which converts to any type without further errors. The pass also collects the
//! direct effects of each body, such as writes and calls to servers, which a later pass propagates
//! to its callers.

mod accept;
mod atomic;
mod blob_store;
mod body;
mod budget;
mod builtin;
mod call;
mod cast;
mod certainty;
mod collection;
mod constant;
mod contents;
mod convert;
mod copies;
mod create;
mod decimal;
mod defaults;
mod expr;
mod globals;
mod hiding;
mod indentation;
mod initialisers;
mod jump;
mod keyed;
mod locality;
mod member;
mod name;
mod operator;
mod overload;
mod place;
mod slips;
mod sort;
mod stmt;
mod suspicious;
mod switch;
mod template;
mod timer;
mod tuple;
mod unpack;
mod visible;

pub(crate) use certainty::record_creations;

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::{Diagnostic, Span, ast};

use crate::checker::{Checker, Facts, Scope};
use crate::ir::{
    ClassId, Expr, ExprKind, Label, Literal, Local, LocalId, Stmt, StmtKind, Type, typed,
};
use hiding::Hidden;
use locality::Locality;
use visible::Visible;

/// An enclosing loop or `switch`, which `break` or `continue` can target.
#[derive(Clone, Copy, Debug)]
struct Jump {
    label: Label,
    is_loop: bool,
    broken: bool,
    /// Whether a `continue` targets this loop.
    continued: bool,
}

/// The state for lowering one body.
pub(crate) struct Lower<'c, 'a> {
    checker: &'c mut Checker<'a>,
    scope: Scope,
    /// The class whose members are in scope without qualification.
    class: Option<ClassId>,
    has_this: bool,
    /// The method whose body this is, if it is one.
    method: Option<crate::ir::MethodId>,
    /// The class of the attribute whose initial value is being lowered, if any.
    initialised: Option<ClassId>,
    /// The return type, or `None` where `return` is not allowed.
    result: Option<Type>,
    locals: Vec<Local>,
    /// For each local, whether it only ever refers to objects created in this body.
    fresh: Vec<bool>,
    /// The locals that have been changed, with repetitions.
    changed_locals: Vec<LocalId>,
    locality: Locality,
    visible: Visible<'a>,
    hidden: BTreeMap<&'a str, Hidden>,
    /// The index in `visible` at which the innermost block starts.
    block_start: usize,
    jumps: Vec<Jump>,
    labels: u32,
    /// Locals that are declared `const`.
    constants: BTreeSet<LocalId>,
    /// For each variable that was initialised with a constant host, such as `host ("a")`, a key
    /// that identifies that host. Used to detect duplicates in a server's `hosts` property.
    host_variables: BTreeMap<LocalId, String>,
    /// The undeclared names that have already been reported.
    unknown: BTreeSet<String>,
    /// The number of enclosing `catch` blocks.
    catches: usize,
    /// The operations that are valid only if they become decimal, each with its error otherwise.
    awaits_decimal: Vec<(Span, Diagnostic)>,
    facts: Facts,
}

impl<'c, 'a> Lower<'c, 'a> {
    fn new(checker: &'c mut Checker<'a>, scope: Scope, class: Option<ClassId>) -> Self {
        Self {
            checker,
            scope,
            class,
            has_this: false,
            method: None,
            initialised: None,
            result: None,
            locals: Vec::new(),
            fresh: Vec::new(),
            changed_locals: Vec::new(),
            locality: Locality::default(),
            visible: Visible::default(),
            hidden: BTreeMap::new(),
            block_start: 0,
            jumps: Vec::new(),
            labels: 0,
            constants: BTreeSet::new(),
            host_variables: BTreeMap::new(),
            unknown: BTreeSet::new(),
            catches: 0,
            awaits_decimal: Vec::new(),
            facts: Facts::default(),
        }
    }

    fn report(&mut self, diagnostic: Diagnostic) {
        if self.follows_from_awaited(&diagnostic) {
            return self.finish_decimals();
        }
        self.checker.report(diagnostic);
    }

    fn show(&self, ty: Type) -> String {
        self.checker.show(ty)
    }

    /// Declares a local that is in scope until the end of the current block.
    fn declare(&mut self, name: &'a ast::Name, ty: Type) -> LocalId {
        let twin = self
            .visible
            .find_since(self.block_start, name.as_str())
            .and_then(|id| self.locals.get(id.index()))
            .map(|local| local.span);
        if let Some(first) = twin {
            self.report(crate::codes::names::duplicate(
                name.as_str(),
                name.span,
                first,
            ));
        }
        let id = self.add_local(name.as_str(), name.span, ty);
        self.visible.push(name.as_str(), id);
        id
    }

    /// Declares a variable that the source cannot name, and returns an expression that reads it.
    fn temporary(
        &mut self,
        name: &str,
        ty: Type,
        init: Option<Expr>,
        out: &mut Vec<Stmt>,
        span: Span,
    ) -> Expr {
        let local = self.add_temporary(name, ty);
        let kind = StmtKind::Declare {
            local,
            length: None,
            init,
        };
        out.push(Stmt { kind, span });
        typed(ExprKind::Local(local), ty, span)
    }

    fn add_temporary(&mut self, name: &str, ty: Type) -> LocalId {
        let local = self.add_local(name, Span::default(), ty);
        if let Some(declared) = self.locals.last_mut() {
            declared.is_used = true;
        }
        local
    }

    fn add_local(&mut self, name: &str, span: Span, ty: Type) -> LocalId {
        let id = LocalId::at(self.locals.len());
        self.locals.push(Local {
            name: name.to_owned(),
            span,
            ty,
            is_parameter: false,
            is_mutable: false,
            is_used: false,
        });
        self.fresh.push(false);
        id
    }

    /// Calls `run` in a new scope.
    fn scoped<T>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        let start = std::mem::replace(&mut self.block_start, self.visible.len());
        let outcome = run(self);
        self.visible.truncate(self.block_start);
        self.block_start = start;
        outcome
    }

    fn label(&mut self) -> Label {
        let label = Label(self.labels);
        self.labels += 1;
        label
    }
}

impl Drop for Lower<'_, '_> {
    fn drop(&mut self) {
        self.finish_decimals();
    }
}

/// Returns a placeholder for an erroneous expression.
fn poison(span: Span) -> Expr {
    typed(ExprKind::Literal(Literal::Null), Type::Poison, span)
}
