//! The symbol tables: the names that modules and classes declare, and the items that they refer to.

use std::collections::BTreeMap;

use cmsl_parser::{FileId, Span};

use crate::ir::{ClassId, EnumId, FieldId, GlobalId, MethodId, ModuleId};

/// The context of a name lookup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    pub module: ModuleId,
    pub file: FileId,
}

/// The item that a module-level name refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Symbol {
    Module(ModuleId),
    Class(ClassId),
    Enum(EnumId),
    Variant(EnumId, u32),
    /// An ambiguous name, shared by variants of several enumerations.
    Variants,
    Typedef(usize),
    /// An index into `Checker::function_sets`.
    Functions(usize),
    Global(GlobalId),
}

/// The names declared in a module.
#[derive(Debug, Default)]
pub(crate) struct ModuleScope<'a> {
    pub names: BTreeMap<&'a str, (Symbol, Span)>,
}

/// The member that a name in a class refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Member {
    Field(FieldId),
    Methods(Vec<MethodId>),
}

/// The names declared in a class, excluding inherited ones.
#[derive(Debug, Default)]
pub(crate) struct Members<'a> {
    pub names: BTreeMap<&'a str, Member>,
}
