//! The intermediate representation (IR) of a program that has passed all checks.
//!
//! The IR is resolved (ids replace names, and overloads are chosen), typed (every expression has a
//! type and a span) and explicit (widenings, casts and conversions between single objects, groups
//! and arrays are separate nodes). Emission makes no semantic decisions: it only translates the IR.
//! A *group* is a class reference that refers to several objects, such as the result of `new C
//! [n]`.
//!
//! Some operations stay implicit because the runtime performs them at each use: null checks, index
//! checks, overflow checks, selecting the first object of a group where a single object is
//! required, and maintaining inverse relations (a write to a field whose [`Field::inverse`] is set
//! also updates the other side).
//!
//! Tables are vectors indexed by id. Declarations are stored in source order, so iteration over a
//! table is deterministic. The IR must stay independent of Rust as the target language.

mod allocation;
mod builtin;
mod creation;
mod effects;
mod expr;
mod gateway;
mod items;
mod program;
mod stmt;
mod stored;
mod targets;
mod types;
mod visit;

pub use allocation::Allocation;
pub use builtin::{Builtin, Rust};
pub use creation::Created;
pub use effects::Effects;
pub(crate) use expr::typed;
pub use expr::{
    Accept, BinaryOp, CallTarget, Comparison, Conversion, Dispatch, Expr, ExprKind, FaultModel,
    Layout, Level, Link, LinkOp, Literal, Place, PlaceRoot, PlaceStep, Protocol, ServerCreation,
    Shape, StepKind, StepOp, Template, TemplatePiece, Timeout, Timer, UnaryOp,
};
pub use gateway::{Exposed, Gateway, GatewaySettings};
pub use items::{
    Body, CellUse, Cells, Class, ClassKind, Condition, Constructor, Documentation, Enumeration,
    Field, Function, Global, Local, Method, Migration, Module, Multiplicity, PredefinedClass,
    Typedef, Variant,
};
pub use program::{Obstacle, Program, ServerLoop};
pub use stmt::{AssignOp, Block, Catch, Label, Mutation, Stmt, StmtKind, SwitchCase};
pub use targets::StoredTarget;
pub use types::{
    ClassId, ConstructorId, EnumId, FieldId, FunctionId, GlobalId, LocalId, MethodId, ModuleId,
    TupleId, Type, TypeId, Types,
};
