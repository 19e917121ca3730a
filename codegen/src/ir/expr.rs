//! Expressions of the intermediate representation. Operands and arguments are evaluated left to
//! right.
//!
//! A *group* is a class reference that refers to several objects, such as the result of `new C
//! [n]`.

use std::sync::Arc;

use cmsl_parser::Span;

use super::builtin::Builtin;
use super::stmt::Block;
use super::types::{
    ClassId, ConstructorId, EnumId, FieldId, FunctionId, GlobalId, LocalId, MethodId, Type,
};

#[derive(Clone, Debug)]
pub struct Expr {
    pub kind: ExprKind,
    pub ty: Type,
    /// A conversion has the span of its operand.
    pub span: Span,
}

pub(crate) fn typed(kind: ExprKind, ty: Type, span: Span) -> Expr {
    Expr { kind, ty, span }
}

/// A constant value. The enclosing expression holds its type.
#[derive(Clone, Debug, PartialEq)]
pub enum Literal {
    Boolean(bool),
    Char(char),
    /// A value within the range of the expression's integer type.
    Integer(i128),
    /// A `float` or `double`. If the type is `float`, the value is exactly representable in it.
    Float(f64),
    /// The `decimal` that equals `digits` / 10^`scale`.
    Decimal {
        digits: i128,
        scale: u32,
    },
    String(Arc<str>),
    /// A variant, identified by its position in the enumeration.
    Enum(EnumId, u32),
    /// `null`. The expression has a [nullable](Type::is_nullable) type.
    Null,
    /// `ok`, the `error` value that denotes success.
    Ok,
}

/// A unary operator. The operand has the same type as the expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnaryOp {
    /// `-` on signed integers (checked for overflow), floats, doubles and intervals.
    Negate,
    /// `!` on booleans.
    Not,
    /// `~` on integers.
    Complement,
}

/// An arithmetic, bitwise or shift operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BinaryOp {
    /// `+`, which also concatenates strings and lists.
    Add,
    Subtract,
    Multiply,
    Divide,
    /// `%` on integers, floats and doubles. The result has the sign of the dividend.
    Remainder,
    /// `&` on integers and on booleans. It does not short-circuit.
    BitAnd,
    BitOr,
    BitXor,
    /// `<<`. The right operand may have any integer type.
    ShiftLeft,
    ShiftRight,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// `==` compares class references and hosts by identity, and all other types by value.
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    /// Returns the negated comparison. This is only valid for totally ordered values.
    pub fn opposite(self) -> Comparison {
        match self {
            Comparison::Equal => Comparison::NotEqual,
            Comparison::NotEqual => Comparison::Equal,
            Comparison::Less => Comparison::GreaterOrEqual,
            Comparison::LessOrEqual => Comparison::Greater,
            Comparison::Greater => Comparison::LessOrEqual,
            Comparison::GreaterOrEqual => Comparison::Less,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conversion {
    /// Converts a number to a numeric type that can represent every value of the source type.
    Widen,
    /// An explicit cast between numeric types, between `char` and integers, or between enums and
    /// integers. Raises `arithmetic_error` if the value is out of range. Casting a float to an
    /// integer truncates, and casting to a narrower float rounds.
    Cast,
    /// Converts a reference to a base class.
    Upcast,
    /// An explicit cast of a reference to a derived class. Raises `bad_cast` if an object is not an
    /// instance of that class. `null` stays `null`.
    Downcast,
    /// Converts an array `C name[n]` to a group of type `C` with all n references, including nulls.
    ArrayToGroup,
    /// Converts a group of type `C` to an array. Assigning the result raises `index_out_of_range`
    /// if the lengths differ.
    GroupToArray,
    /// Upcasts every element of an array of references to the element class of another array.
    ArrayUpcast,
    /// Wraps a value in a one-element list. Used for `hosts (h)`.
    ListOfOne,
    /// Makes a value optional, or converts the contents of an optional or a tuple. Each part is kept,
    /// widened, upcast or made optional.
    Contents,
}

/// One step of an [`ExprKind::Chain`]. Its left operand is the result of the preceding steps.
#[derive(Clone, Debug)]
pub struct Link {
    pub op: LinkOp,
    /// The right operand.
    pub operand: Expr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkOp {
    /// See [`ExprKind::Binary`].
    Compute(BinaryOp),
    /// See [`ExprKind::Compare`].
    Compare(Comparison),
    And,
    Or,
}

/// The way a method call selects its implementation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dispatch {
    /// Static dispatch on a local object. Used if no class overrides the method, and for
    /// `base::method ()`.
    Exact,
    /// Dynamic dispatch on the class of a local object.
    Virtual,
    /// The reference may refer to a server. If it does, the call is sent to that server with copies
    /// of its arguments. Otherwise this behaves like [`Dispatch::Virtual`].
    MaybeServer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallTarget {
    Function(FunctionId),
    Method(MethodId),
    Constructor(ConstructorId),
}

/// A piece of the parsed format string of `print`, `println` or `format`.
#[derive(Clone, Debug, PartialEq)]
pub enum TemplatePiece {
    /// Literal text, with `{{` and `}}` already unescaped.
    Text(String),
    /// A `{}` placeholder for the next argument.
    Argument(Layout),
}

/// The options of a placeholder, such as `{:>8.2}`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Layout {
    pub fill: Option<char>,
    /// `<`, `^` or `>`.
    pub alignment: Option<char>,
    /// Whether a positive number gets a `+`.
    pub has_sign: bool,
    /// Whether a number is padded with leading zeros.
    pub has_zeros: bool,
    pub width: Option<u16>,
    /// The number of digits after the point.
    pub precision: Option<u16>,
}

/// The form in which the literal of a collection or a tuple is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    List,
    Set,
    Map,
    Tuple,
}

/// An `after` or `every` expression.
#[derive(Clone, Debug)]
pub struct Timer {
    pub repeats: bool,
    /// An `interval`.
    pub delay: Expr,
    /// A method of `this`.
    pub method: MethodId,
    pub arguments: Vec<Expr>,
}

/// The predefined function that a format string is passed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Template {
    Print,
    Println,
    Format,
    Log(Level),
}

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    Info,
    Warning,
    Error,
}

/// The kind of replica failure that a server must tolerate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum FaultModel {
    /// Replicas do not fail.
    #[default]
    Correct,
    /// Replicas fail by stopping.
    Crash,
    /// Faulty replicas may behave arbitrarily.
    Byzantine,
}

/// A replication protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// Based on Paxos. The leader executes each method, and the followers apply its changes.
    Executive,
    /// Multicast ordered by logical clocks. Every replica executes every call.
    Logical,
    /// Every replica executes every call, and the callers vote on the replies.
    Bft,
    /// Each call reads or overwrites one cell at a quorum of the replicas.
    Register,
    /// Like `Logical`, with times that are in order across servers.
    Timed,
    /// The callers take turns to execute the calls, and replicas may lie.
    Backoff,
}

impl Protocol {
    /// Returns the name in source code.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Executive => "executive",
            Self::Logical => "logical",
            Self::Bft => "bft",
            Self::Register => "register",
            Self::Timed => "timed",
            Self::Backoff => "backoff",
        }
    }
}

/// A `server` expression. The constructor arguments are evaluated first, then the size, then the
/// properties in the order of the fields below.
#[derive(Clone, Debug, Default)]
pub struct ServerCreation {
    /// Always a server class.
    pub class: ClassId,
    pub constructor: ConstructorId,
    pub arguments: Vec<Expr>,
    /// The number of servers, a `long`. `None` creates a single server.
    pub size: Option<Expr>,
    /// The number of partitions of a keyed server, a `long`.
    pub partitions: Option<Expr>,
    /// A `long`.
    pub replicas: Option<Expr>,
    /// A `long`.
    pub tolerance: Option<Expr>,
    /// The number of replicas of each server, if it is known at compile time.
    pub replicas_known: Option<u32>,
    /// The minimum number of hosts in the cluster, if it is known at compile time.
    pub hosts_needed: Option<u32>,
    /// The value of `tolerance`, if it is present and known at compile time.
    pub tolerance_known: Option<u32>,
    pub model: FaultModel,
    /// Expressions of type `list<host>`, in order of preference.
    pub hosts: Vec<Expr>,
    pub disjoint: bool,
    /// A `long`.
    pub priority: Option<Expr>,
    pub protocol: Option<Protocol>,
    /// Whether the server has `reads any`.
    pub reads_any: bool,
    /// A `string`.
    pub name: Option<Expr>,
    /// Whether a server that already has this name is used instead.
    pub finds_first: bool,
    /// A `boolean`. Defaults to false for [`FaultModel::Correct`] and to true otherwise.
    pub durable: Option<Expr>,
    /// The value of `durable`, if it is present and known at compile time.
    pub durable_known: Option<bool>,
    /// The name and the span of each property as it is written.
    pub written: Vec<(String, Span)>,
}

impl ServerCreation {
    /// Returns the factor k in the kt + 1 replicas that tolerate t faults. `is_turns` says whether
    /// the class is `turns`.
    pub fn replicas_per_fault(&self, is_turns: bool) -> u32 {
        match (self.model, self.protocol) {
            (FaultModel::Byzantine, Some(Protocol::Backoff)) => 6,
            (FaultModel::Byzantine, _) if is_turns => 5,
            (FaultModel::Byzantine, _) => 3,
            (_, Some(Protocol::Logical | Protocol::Timed)) => 1,
            _ => 2,
        }
    }
}

/// The timeout of an `accept`.
#[derive(Clone, Debug)]
pub struct Timeout {
    /// A `double`.
    pub seconds: Expr,
    /// Runs instead of raising `timeout_expired`. The `accept` then evaluates to -1.
    pub block: Option<Block>,
}

/// An `accept` expression. It waits for the next reply among the first `count` futures, and
/// evaluates to the index (an `int`) of the future that received it.
#[derive(Clone, Debug)]
pub struct Accept {
    /// An array of futures, a list of futures, or a single future, which is treated as an array of
    /// length one.
    pub futures: Box<Expr>,
    /// A `long`.
    pub count: Box<Expr>,
    pub timeout: Option<Box<Timeout>>,
}

/// An assignable location, such as the left-hand side of an assignment.
#[derive(Clone, Debug)]
pub struct Place {
    pub root: PlaceRoot,
    /// The path from the root variable to the modified part. Empty if the whole variable is
    /// modified.
    pub steps: Vec<PlaceStep>,
    pub root_ty: Type,
    /// The type of the modified part.
    pub ty: Type,
    pub span: Span,
}

/// The variable at which a place starts.
#[derive(Clone, Debug)]
pub enum PlaceRoot {
    Local(LocalId),
    Global(GlobalId),
    /// An attribute of an object, or of the first object of a group. The object is explicit even if
    /// the source omits `this`.
    Field(Box<Expr>, FieldId),
}

/// A projection from a value to one of its parts.
#[derive(Clone, Debug)]
pub struct PlaceStep {
    pub kind: StepKind,
    /// The type of the selected part.
    pub ty: Type,
}

#[derive(Clone, Debug)]
pub enum StepKind {
    /// The element of a list or array at an index, which is a `long`.
    Index(Expr),
    /// The value for a key of a map. Raises `no_such_element` if the key is absent.
    Key(Expr),
    /// `code` of an `error`.
    ErrorCode,
    /// `message` of an `error`.
    ErrorMessage,
    /// The element of a tuple with this index.
    Element(usize),
}

/// An operation that changes a place and has a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepOp {
    /// `++x`
    IncrementBefore,
    /// `x++`
    IncrementAfter,
    /// `--x`
    DecrementBefore,
    /// `x--`
    DecrementAfter,
    /// `x.pop ()`
    Pop,
    /// `x.pop_first ()`
    PopFirst,
}

#[derive(Clone, Debug)]
pub enum ExprKind {
    Literal(Literal),
    Local(LocalId),
    /// A global constant or variable. Constants are not inlined even if their value is known, so
    /// that the generated code stays readable.
    Global(GlobalId),
    /// The object whose method or constructor runs.
    This,
    /// An attribute of an object, or of the first object of a group.
    Field(Box<Expr>, FieldId),
    /// The `code` of an `error`, an `int`.
    ErrorCode(Box<Expr>),
    /// The `message` of an `error`.
    ErrorMessage(Box<Expr>),
    /// The element of a tuple with this index.
    Element(Box<Expr>, usize),
    /// `x[i]`, where `i` is a `long`. Depending on the type of `x`, it selects an element of a list
    /// or array, a char of a string, or an object of a group.
    Index(Box<Expr>, Box<Expr>),
    /// `m[k]`, which is equivalent to `m.get (k)`.
    MapGet(Box<Expr>, Box<Expr>),
    Unary(UnaryOp, Box<Expr>),
    /// Both operands have the expression's type, except for the right operand of a shift and for
    /// date and time arithmetic.
    Binary(BinaryOp, Box<Expr>, Box<Expr>),
    /// Both operands have the same type.
    Compare(Comparison, Box<Expr>, Box<Expr>),
    And(Box<Expr>, Box<Expr>),
    Or(Box<Expr>, Box<Expr>),
    /// A long left-associative chain such as `a + b + …`, stored flat as the first operand and the
    /// links that follow it. Every intermediate result has the expression's type.
    Chain(Box<Expr>, Vec<Link>),
    /// `?:`. Both branches have the expression's type.
    Conditional(Box<Expr>, Box<Expr>, Box<Expr>),
    /// Converts the operand to the expression's type.
    Convert(Conversion, Box<Expr>),
    /// `++` or `--` on a number, or `pop` on a list, whether or not the result is used.
    Step(StepOp, Box<Place>),
    /// A call to a function outside a class.
    Call(FunctionId, Vec<Expr>),
    CallMethod {
        /// The receiver. For a group, the method is called on the first object.
        object: Box<Expr>,
        /// The method as resolved in the static class of the receiver.
        method: MethodId,
        arguments: Vec<Expr>,
        dispatch: Dispatch,
    },
    /// A call to a predefined function or to a method of a predefined type.
    Builtin(Builtin, Vec<Expr>),
    /// A literal of the expression's type. The elements of a map are its keys and values in turn.
    Collection(Shape, Vec<Expr>),
    Timer(Box<Timer>),
    /// `print`, `println`, `format`.
    Template(Template, Vec<TemplatePiece>, Vec<Expr>),
    /// `new C (…)` or `new C [n]`.
    New {
        /// Also determines the class.
        constructor: ConstructorId,
        /// Evaluated once, regardless of the number of objects.
        arguments: Vec<Expr>,
        /// The number of objects, a `long`. `None` creates a single object.
        size: Option<Box<Expr>>,
    },
    /// `server C …`
    Server(Box<ServerCreation>),
    /// `find<C> (name)` looks up a running server by name. Raises `no_such_element` if it does not
    /// exist. The expression's type says whether the server is keyed.
    Find(ClassId, Box<Expr>),
    /// `invoke s->m (…)` sends a call without waiting for the reply. It has type `future<T>`.
    Invoke {
        /// The server, or a local object of a server class.
        object: Box<Expr>,
        method: MethodId,
        arguments: Vec<Expr>,
    },
    Accept(Accept),
    /// `f->result`
    FutureResult(Box<Expr>),
}
