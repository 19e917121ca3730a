//! The syntax of declared items, which is kept until the passes have resolved and lowered it.

use cmsl_parser::ast;

use super::Scope;
use crate::ir::Type;

/// The progress of resolving a typedef. Used to detect cycles.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TypedefState {
    Waiting,
    Resolving,
    Done(Type),
}

/// The progress of lowering a global constant or variable. Used to detect cycles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GlobalState {
    Waiting,
    Lowering,
    Done,
}

/// The syntax of a function, method or constructor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source<'a> {
    /// The declaration, with its preconditions and postconditions. `None` for implicit and
    /// predefined items.
    pub declaration: Option<&'a ast::Function>,
    /// The definition, if it is separate from the declaration.
    pub definition: Option<&'a ast::Function>,
    /// The scope for names in the declaration.
    pub scope: Scope,
    /// The scope for names in the body.
    pub body_scope: Scope,
}

impl<'a> Source<'a> {
    pub fn none() -> Self {
        Self {
            declaration: None,
            definition: None,
            scope: Scope::default(),
            body_scope: Scope::default(),
        }
    }

    pub fn of(function: &'a ast::Function, scope: Scope) -> Self {
        Self {
            declaration: Some(function),
            definition: None,
            scope,
            body_scope: scope,
        }
    }

    /// Returns the definition or declaration that has the body.
    pub fn with_body(&self) -> Option<&'a ast::Function> {
        self.definition
            .or_else(|| self.declaration.filter(|function| function.body.is_some()))
    }
}

/// The syntax of a class.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClassSource<'a> {
    pub class: Option<&'a ast::Class>,
    pub scope: Scope,
}

/// The syntax of a global constant or variable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GlobalSource<'a> {
    pub variables: &'a ast::Variables,
    pub declarator: &'a ast::Declarator,
    pub scope: Scope,
    pub state: GlobalState,
}

/// A method or constructor defined outside its class. It is attached to the class once the members
/// are resolved.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutOfLine<'a> {
    pub function: &'a ast::Function,
    pub doc: Option<&'a ast::Doc>,
    pub scope: Scope,
}
