//! Name resolution: assigns ids to declarations, and looks up names in their scopes.
//!
//! This module fills the tables of the [`Checker`]. It does not inspect statements or expressions.

mod composite;
mod declare;
mod former;
mod hierarchy;
mod members;
mod migrations;
mod predefined;
mod relations;
mod scope;
mod signatures;
mod ty;

use cmsl_parser::ast;

use crate::checker::Checker;

pub(crate) use scope::Found;
pub(crate) use ty::describe;

impl Checker<'_> {
    /// Resolves the declarations: types, signatures, the class hierarchy.
    pub fn resolve(&mut self) {
        self.resolve_usings();
        self.resolve_typedefs();
        self.resolve_bases();
        self.resolve_globals();
        self.resolve_members();
        self.resolve_functions();
        self.attach_definitions();
        self.imply_constructors();
        self.resolve_overrides();
        self.resolve_inverses();
        self.check_former_names();
        self.resolve_former_names();
        self.resolve_main();
        self.note_baseless();
    }
}

/// Splits a doc comment into lines.
pub(crate) fn documentation(doc: Option<&ast::Doc>) -> Vec<String> {
    doc.map(|doc| doc.text.lines().map(str::to_owned).collect())
        .unwrap_or_default()
}
