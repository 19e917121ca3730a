//! The abstract syntax tree, before name resolution.
//!
//! Every node has a [`Span`](crate::Span). Parentheses produce no node. The parser limits nesting
//! ([`NESTING_MAX`], [`EXPRESSION_HEIGHT_MAX`]), so a tree can be traversed and dropped recursively
//! without overflowing the stack. Invalid source code becomes an `Error` node. The parser has
//! already reported a diagnostic for each such node, so later phases skip it silently.

mod class;
mod expr;
mod item;
mod name;
mod server;
mod stmt;
mod ty;

pub use class::{Access, Class, Contract, ContractKind, Field, FieldKeyword, Member, MemberKind};
pub use expr::{
    Accept, BinaryOp, Collection, Expr, ExprKind, Fixity, Link, Literal, MemberAccess, StepOp,
    Timeout, Timer, UnaryOp,
};
pub use item::{
    Comment, CommentKind, Declarator, Doc, Enum, EnumValue, Extern, File, Function, Import,
    Initialiser, Item, ItemKind, Module, Parameter, Typedef, Using, Variables,
};
pub use name::{FormerName, Name, Path};
pub use server::{FailureModel, New, PROTOCOLS, Property, PropertyKind, Reads, Server};
pub use stmt::{
    Bindings, Block, Bound, Catch, For, ForEvery, ForIn, ForUnpack, IfArm, Stmt, StmtKind, Switch,
    SwitchLabel, SwitchSection,
};
pub use ty::{Type, TypeKind};

/// Maximum nesting depth of brackets, types and statements without braces.
pub const NESTING_MAX: usize = 256;

/// Maximum height of an expression tree. A long chain such as `a + b + c` is flattened and counts
/// as one level.
pub const EXPRESSION_HEIGHT_MAX: usize = 512;
