//! Declarations: modules, classes and their members, functions, enumerations, constants and
//! variables.

use std::collections::BTreeSet;

use cmsl_parser::Span;

use super::effects::Effects;
use super::expr::{Expr, Literal, Protocol};
use super::program::Obstacle;
use super::stmt::Block;
use super::types::{ClassId, ConstructorId, FieldId, LocalId, MethodId, ModuleId, Type};

/// The lines of a doc comment, without their `///`.
pub type Documentation = Vec<String>;

#[derive(Clone, Debug)]
pub struct Module {
    /// Empty for the root module.
    pub name: String,
    /// The span of the name in the module's first declaration.
    pub span: Span,
    /// `None` for the root module.
    pub parent: Option<ModuleId>,
    /// The fully qualified names that the module had in earlier versions of the program, with the
    /// oldest last.
    pub was: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum ClassKind {
    #[default]
    Ordinary,
    Server,
    /// A class declared as `extern` and implemented in Rust.
    External,
    /// `exception` or one of the predefined errors.
    Predefined(PredefinedClass),
}

/// The exception classes that exist in every program. All of them have the attribute `message` of
/// their root class, `exception`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PredefinedClass {
    Exception,
    ArithmeticError,
    AssertionFailed,
    /// Raised when an object is not an instance of the class that it is cast to.
    BadCast,
    IndexOutOfRange,
    InvariantFailed,
    NoSuchElement,
    NullReference,
    PostconditionFailed,
    PreconditionFailed,
    ReentrantCall,
    ResourceExhausted,
    ServerFailed,
    TimeoutExpired,
    /// Derives from `server_failed`.
    OutcomeUnknown,
}

impl PredefinedClass {
    /// All predefined classes, starting with the root.
    pub const ALL: [Self; 15] = [
        Self::Exception,
        Self::ArithmeticError,
        Self::AssertionFailed,
        Self::BadCast,
        Self::IndexOutOfRange,
        Self::InvariantFailed,
        Self::NoSuchElement,
        Self::NullReference,
        Self::PostconditionFailed,
        Self::PreconditionFailed,
        Self::ReentrantCall,
        Self::ResourceExhausted,
        Self::ServerFailed,
        Self::TimeoutExpired,
        Self::OutcomeUnknown,
    ];

    /// Returns the class id, which is the same in every program: the predefined classes come first,
    /// in the order of [`Self::ALL`].
    #[must_use]
    pub fn id(self) -> ClassId {
        let place = Self::ALL.iter().position(|&class| class == self);
        ClassId::at(place.unwrap_or_default())
    }

    /// Returns the base class, or `None` for the root.
    #[must_use]
    pub fn base(self) -> Option<Self> {
        match self {
            Self::Exception => None,
            Self::OutcomeUnknown => Some(Self::ServerFailed),
            _ => Some(Self::Exception),
        }
    }

    /// Whether programs are forbidden to declare this name. Only the classes of the first release
    /// are reserved. A declaration may shadow a class that was added later, so that existing
    /// programs still compile.
    #[must_use]
    pub fn is_reserved(self) -> bool {
        self != Self::OutcomeUnknown
    }

    /// Returns the name used in source code.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Exception => "exception",
            Self::ArithmeticError => "arithmetic_error",
            Self::AssertionFailed => "assertion_failed",
            Self::BadCast => "bad_cast",
            Self::IndexOutOfRange => "index_out_of_range",
            Self::InvariantFailed => "invariant_failed",
            Self::NoSuchElement => "no_such_element",
            Self::NullReference => "null_reference",
            Self::PostconditionFailed => "postcondition_failed",
            Self::PreconditionFailed => "precondition_failed",
            Self::ReentrantCall => "reentrant_call",
            Self::ResourceExhausted => "resource_exhausted",
            Self::ServerFailed => "server_failed",
            Self::TimeoutExpired => "timeout_expired",
            Self::OutcomeUnknown => "outcome_unknown",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Class {
    /// The unqualified name.
    pub name: String,
    /// The span of the name.
    pub span: Span,
    pub module: ModuleId,
    pub kind: ClassKind,
    pub base: Option<ClassId>,
    /// The attributes declared by this class, in declaration order. Excludes inherited ones.
    pub fields: Vec<FieldId>,
    /// The fully qualified names that the class had in earlier versions of the program. The last
    /// one is the oldest, and identifies the class in stored state and in messages.
    pub was: Vec<String>,
    /// Former names of this class's attributes, each with the attribute that it now maps to, or
    /// `None` if the attribute was dropped.
    pub former: Vec<(String, Option<FieldId>)>,
    /// The migrations declared by this class, in declaration order.
    pub migrations: Vec<Migration>,
    /// The methods declared by this class, in declaration order.
    pub methods: Vec<MethodId>,
    /// In declaration order. Includes the implicit constructor, if there is one.
    pub constructors: Vec<ConstructorId>,
    /// The invariants declared by this class. Those of its bases apply as well. Only `this` is in
    /// scope in an invariant.
    pub invariants: Vec<Condition>,
    /// The hashes of the source code of this class's invariants, followed by those of its bases.
    /// The hashes reveal which invariants an upgrade adds or changes. Empty if the program has no
    /// server classes.
    pub invariant_hashes: Vec<u64>,
    /// The direct subclasses, in declaration order.
    pub derived: Vec<ClassId>,
    /// Whether a reference of this type may refer to a server, because this class or one of its
    /// subclasses is a server class.
    pub may_be_server: bool,
    /// Whether some `server` expression in the program instantiates this class.
    pub is_created_as_server: bool,
    /// Whether the program creates keyed servers of this class, or names the type `keyed<C>`.
    pub is_keyed: bool,
    /// Whether `calls_servers` is set only because of constructors, `new_token` or `delete this`.
    pub waits_for_no_lock: bool,
    /// Whether an atomic block of the program may call a server of this class.
    pub is_called_by_blocks: bool,
    /// For a server class, a place where a method may wait for another server, which rules out blocks.
    pub use_of_servers: Option<Span>,
    /// The constructors with which the program creates keyed servers of this class.
    pub key_constructors: BTreeSet<ConstructorId>,
    /// For a server class, the reason why it cannot have keys, if there is one.
    pub key_obstacle: Option<String>,
    /// The protocols other than `executive` that the program's servers of this class use.
    pub protocols: BTreeSet<Protocol>,
    /// Whether this is the predefined class `turns`, whose method `contend` the runtime implements.
    pub is_turns: bool,
    /// Whether this is the predefined class `blob_store`, which the runtime implements.
    pub is_blob_store: bool,
    /// Whether any of its methods may call, create, find or delete servers.
    pub calls_servers: bool,
    /// Whether a server of this class may run the Rust code behind an `extern` declaration. Rust
    /// code that runs in the servers that it calls does not count.
    pub calls_rust: bool,
    /// Whether it is a server class with an attribute that can hold `extern` objects.
    pub holds_rust: bool,
    /// A function whose result depends on the host, such as `my_host`, that a server of this class
    /// may call.
    pub host_function: Option<&'static str>,
    /// For a server class, the methods that its servers may call on other servers.
    pub callees: BTreeSet<MethodId>,
    /// `None` unless the class is a server class.
    pub cells: Option<Cells>,
    /// A hash of the source code of the class and of everything that it uses. Zero if the program
    /// has no server classes.
    pub code: u64,
    /// Whether the class is `exception` or derives from it.
    pub is_exception: bool,
    pub documentation: Documentation,
}

impl Class {
    /// Returns the old attributes of this class's migrations.
    pub fn old_fields(&self) -> impl Iterator<Item = FieldId> {
        self.migrations.iter().flat_map(|it| it.old.iter().copied())
    }

    /// Returns the bodies of this class's migrations. They are not among its `methods`.
    pub fn migration_methods(&self) -> impl Iterator<Item = MethodId> {
        self.migrations.iter().filter_map(|it| it.method)
    }
}

/// Code that runs once for each stored object that predates it.
#[derive(Clone, Debug, Default)]
pub struct Migration {
    pub name: String,
    /// The span of the name.
    pub span: Span,
    /// `None` for a retired migration, which has no body.
    pub method: Option<MethodId>,
    /// For each parameter, the *old attribute* that holds its stored value. These are not among the
    /// `fields` of the class.
    pub old: Vec<FieldId>,
    /// The position in the order in which all migrations of the program run.
    pub rank: usize,
}

/// Whether a server class can have `protocol register`. A *cell* is an attribute, or one key of a map
/// attribute.
#[derive(Clone, Debug)]
pub enum Cells {
    /// Each public method with the cell that it uses, if any.
    Proved(Vec<(MethodId, Option<CellUse>)>),
    Impossible(Obstacle),
}

/// A read or a write of one cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CellUse {
    pub field: FieldId,
    /// For a map, the index of the parameter that holds the key.
    pub key: Option<usize>,
    pub is_write: bool,
}

/// The number of objects that one side of a relation refers to, as determined by its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Multiplicity {
    /// A class reference.
    #[default]
    One,
    /// A set, bag or list of class references.
    Many,
}

/// An attribute of a class.
#[derive(Clone, Debug, Default)]
pub struct Field {
    pub name: String,
    /// The span of the name.
    pub span: Span,
    /// The declaring class.
    pub class: ClassId,
    pub ty: Type,
    /// The constant length if the type is an array.
    pub length: Option<u64>,
    /// The initial value, evaluated for each new object before the constructor runs. It cannot use
    /// `this`. If `None`, the attribute starts with the zero value of its type.
    pub init: Option<Expr>,
    /// The initial value with its constant parts evaluated, for the gateway.
    pub folded_init: Option<Expr>,
    pub is_public: bool,
    /// The attribute of the related class that the runtime keeps in sync with this one: when `a`
    /// refers to `b` through this attribute, `b` refers to `a` through the inverse. Set on both
    /// sides.
    pub inverse: Option<FieldId>,
    /// Only meaningful for relations.
    pub multiplicity: Multiplicity,
    pub documentation: Documentation,
}

/// A precondition, postcondition or invariant.
#[derive(Clone, Debug)]
pub struct Condition {
    /// A `boolean`.
    pub expr: Expr,
    /// The source code on a single line, for the message that reports a violation.
    pub text: String,
    pub span: Span,
}

/// A local variable or parameter.
#[derive(Clone, Debug)]
pub struct Local {
    /// The name in the source. It need not be unique within a body, because of shadowing and
    /// sibling blocks.
    pub name: String,
    pub span: Span,
    pub ty: Type,
    pub is_parameter: bool,
    /// Whether the variable is assigned or modified in place after its declaration.
    pub is_mutable: bool,
    /// Whether the variable is ever read, assigned or modified.
    pub is_used: bool,
}

/// The code and the local variables of a function, method or constructor.
#[derive(Clone, Debug, Default)]
pub struct Body {
    pub locals: Vec<Local>,
    /// The number of parameters. They are the first entries of `locals`.
    pub parameters: usize,
    /// Unless the return type is `void`, every path through the block ends in `return` or `throw`,
    /// or loops forever.
    pub block: Block,
    /// Whether the body may call itself, directly or indirectly.
    pub recurses: bool,
    /// Whether an atomic block may run the body at its caller, or the body is that of an atomic function.
    pub runs_in_blocks: bool,
    /// For a method, it includes the overrides. It is computed after optimisation.
    pub allocation: super::Allocation,
}

impl Body {
    pub fn parameter_ids(&self) -> impl Iterator<Item = LocalId> {
        (0..self.parameters).map(LocalId::at)
    }
}

#[derive(Clone, Debug, Default)]
pub struct Method {
    pub name: String,
    /// The span of the name.
    pub span: Span,
    /// The declaring class.
    pub class: ClassId,
    /// The index among the methods with this name in the class and its bases, usually 0. An
    /// override has the same index as the method that it overrides.
    pub overload: u32,
    pub result: Type,
    /// The block is empty for a method of an extern class.
    pub body: Body,
    pub is_public: bool,
    pub is_const: bool,
    /// The inherited method that this one directly overrides.
    pub overrides: Option<MethodId>,
    /// Whether a subclass overrides the method, so that calls need dynamic dispatch.
    pub is_overridden: bool,
    /// Whether an atomic block may call the method in a server.
    pub is_called_by_blocks: bool,
    /// Whether the object's invariants are checked when the method returns.
    pub checks_invariants: bool,
    /// Whether the method has `when`. Its condition is the last of `pre`, because a local call cannot
    /// wait.
    pub waits: bool,
    /// The default values of the last parameters, with constants folded. Calls do not use these.
    pub defaults: Vec<Expr>,
    /// Whether an `after` or `every` expression names the method.
    pub is_timer_target: bool,
    /// Preconditions. They can use `this` and the parameters.
    pub pre: Vec<Condition>,
    /// Postconditions. They can use `this` and the final values of the parameters.
    pub post: Vec<Condition>,
    /// Includes the effects of all overriding methods.
    pub effects: Effects,
    pub documentation: Documentation,
}

impl Method {
    /// Whether the method and all its overrides are provably read-only. A server can then answer a
    /// call from its current state, without adding a command to the log.
    #[must_use]
    pub fn reads_only(&self) -> bool {
        self.effects.is_read_only()
    }
}

#[derive(Clone, Debug, Default)]
pub struct Constructor {
    pub class: ClassId,
    /// For an implicit constructor, the span of the class name.
    pub span: Span,
    /// The index among the constructors of the class.
    pub overload: u32,
    pub is_public: bool,
    /// Whether the constructor is implicit, that is, not declared in the source. Except in a
    /// record or a predefined class, it then has no parameters and only calls the base constructor.
    pub is_implied: bool,
    pub pre: Vec<Condition>,
    pub post: Vec<Condition>,
    /// The base constructor and its arguments, or `None` if the class has no base. The call runs
    /// before the body, and its arguments can use the parameters.
    pub base_call: Option<(ConstructorId, Vec<Expr>)>,
    pub body: Body,
    /// Excludes effects on the object under construction.
    pub effects: Effects,
    pub documentation: Documentation,
}

/// A function outside a class.
#[derive(Clone, Debug, Default)]
pub struct Function {
    /// The unqualified name.
    pub name: String,
    /// The span of the name.
    pub span: Span,
    pub module: ModuleId,
    /// The index among the functions with this name in the module, usually 0.
    pub overload: u32,
    pub result: Type,
    pub body: Body,
    /// Whether the function is declared as `extern` and implemented in Rust. The block is then
    /// empty.
    pub is_external: bool,
    pub is_atomic: bool,
    /// Whether this is a test. Its name can then be any text.
    pub is_test: bool,
    /// The folded default values of the last parameters.
    pub defaults: Vec<Expr>,
    /// Preconditions. They can use the parameters.
    pub pre: Vec<Condition>,
    /// Postconditions. They can use the final values of the parameters.
    pub post: Vec<Condition>,
    /// Whether this entry is a redundant declaration of a function that is defined elsewhere. It is
    /// never called and must not be emitted.
    pub is_forward: bool,
    pub effects: Effects,
    pub documentation: Documentation,
}

#[derive(Clone, Debug)]
pub struct Variant {
    pub name: String,
    pub span: Span,
    /// The result of casting the variant to an integer.
    pub value: i64,
    pub documentation: Documentation,
}

/// An enumeration. Variants are ordered by their numeric values.
#[derive(Clone, Debug)]
pub struct Enumeration {
    /// The unqualified name.
    pub name: String,
    /// The span of the name.
    pub span: Span,
    pub module: ModuleId,
    /// Never empty. The first variant is the default value for variables.
    pub variants: Vec<Variant>,
    pub documentation: Documentation,
}

/// A constant or variable declared outside any class or function.
#[derive(Clone, Debug)]
pub struct Global {
    /// The unqualified name.
    pub name: String,
    /// The span of the name.
    pub span: Span,
    pub module: ModuleId,
    pub ty: Type,
    /// Constants cannot be assigned, and server classes may use them.
    pub is_const: bool,
    /// The constant length if the type is an array.
    pub length: Option<u64>,
    /// The value of a constant, if it is known at compile time.
    pub value: Option<Literal>,
    /// If `None`, the variable starts with the zero value of its type.
    pub init: Option<Expr>,
    /// The locals of the initial value. Usually there are none, but the timeout block of an
    /// `accept` can declare some.
    pub body: Body,
    pub documentation: Documentation,
}

#[derive(Clone, Debug)]
pub struct Typedef {
    /// The unqualified name.
    pub name: String,
    /// The span of the name.
    pub span: Span,
    pub module: ModuleId,
    pub ty: Type,
    pub documentation: Documentation,
}
