//! Expressions.

use std::sync::Arc;

use super::{Block, Name, New, Path, Server, Type};
use crate::Span;

#[derive(Debug, Clone)]
pub struct Expr {
    pub kind: ExprKind,
    /// Covers the first token to the last, excluding any enclosing parentheses.
    pub span: Span,
    /// Height of the expression tree, at most
    /// [`EXPRESSION_HEIGHT_MAX`](super::EXPRESSION_HEIGHT_MAX).
    pub height: u16,
    /// Whether the expression is enclosed in parentheses. This matters because `(a) - b` may be a
    /// cast of `-b`, whereas `a - b` cannot be.
    pub parenthesised: bool,
}

impl Expr {
    pub(crate) fn new(kind: ExprKind, span: Span, height: u16) -> Self {
        Self {
            kind,
            span,
            height,
            parenthesised: false,
        }
    }
}

#[derive(Debug, Clone)]
pub enum ExprKind {
    /// `12`, `1.5`, `'c'`, `"text"`, `true`, `null`
    Literal(Literal),
    /// `this`
    This,
    /// A variable, constant, attribute or enum value: `limit`, `phase::climb`
    Path(Path),
    /// `-x`, `!x`, `~x`, `+x`
    Unary(UnaryOp, Box<Expr>),
    /// `x++`, `--x`
    Step {
        op: StepOp,
        fixity: Fixity,
        operand: Box<Expr>,
    },
    /// `a + b`. Operators are left-associative. Long chains become an [`ExprKind::Chain`].
    Binary {
        op: BinaryOp,
        op_span: Span,
        left: Box<Expr>,
        right: Box<Expr>,
    },
    /// `a + b + …`, evaluated left to right. Used for chains whose tree would be too deep.
    Chain { first: Box<Expr>, links: Vec<Link> },
    /// `condition ? then : otherwise`
    Conditional {
        condition: Box<Expr>,
        then: Box<Expr>,
        otherwise: Box<Expr>,
    },
    /// `(double) x`, and `double (x)` for the types that are keywords.
    Cast { ty: Type, operand: Box<Expr> },
    /// `f (a, b)`: a function, a method of `this`, or a predefined name such as `host` or `error`.
    Call {
        function: Path,
        arguments: Vec<Expr>,
    },
    /// `x->m (a)`, `x.m (a)`
    MethodCall {
        object: Box<Expr>,
        access: MemberAccess,
        method: Name,
        arguments: Vec<Expr>,
    },
    /// `x->a`, `x.a`, `f->result`
    Field {
        object: Box<Expr>,
        access: MemberAccess,
        field: Name,
    },
    /// `x[i]`
    Index {
        /// An array, list, string or reference.
        object: Box<Expr>,
        index: Box<Expr>,
    },
    /// `find<C> ("name")`
    Find { class: Type, arguments: Vec<Expr> },
    /// `new C (a) [n]`
    New(Box<New>),
    /// `server C (a) [n] replicas (3)`
    Server(Box<Server>),
    /// `invoke s->m (a)`; the operand is always an [`ExprKind::MethodCall`].
    Invoke(Box<Expr>),
    /// `accept (futures, n) timeout (seconds)`
    Accept(Box<Accept>),
    /// `[1, 2]`, `{1, 2}`, `{"a": 1}`, `(1, "a")`
    Collection(Collection),
    /// `x => x->price`, the argument of `sort_by`.
    Selector { name: Name, key: Box<Expr> },
    /// `after (30.0) expire (seat)`, `every (60.0) sweep ()`
    Timer(Box<Timer>),
    /// An expression that failed to parse. The error has been reported.
    Error,
}

/// A literal of a collection, an array or a tuple.
#[derive(Debug, Clone)]
pub enum Collection {
    /// `[1, 2]`
    List(Vec<Expr>),
    /// `{1, 2}`
    Set(Vec<Expr>),
    /// `{"a": 1}`
    Map(Vec<(Expr, Expr)>),
    /// `(1, "a")`, with at least two elements.
    Tuple(Vec<Expr>),
}

/// `after (delay) method (arguments)`, or the same with `every`.
#[derive(Debug, Clone)]
pub struct Timer {
    /// True for `every`.
    pub repeats: bool,
    pub delay: Expr,
    pub method: Name,
    pub arguments: Vec<Expr>,
}

/// One operator of a chain with its right operand: `+ b`.
#[derive(Debug, Clone)]
pub struct Link {
    pub op: BinaryOp,
    pub op_span: Span,
    pub operand: Expr,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Literal {
    /// `12`, `0x1f`. A leading sign is parsed as a unary operator.
    Integer(u64),
    /// `1.5`, `2e6`
    Real(f64),
    /// `'c'`
    Char(char),
    /// `"text"`, with escape sequences decoded.
    String(Arc<str>),
    /// `true`, `false`
    Boolean(bool),
    /// `null`
    Null,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnaryOp {
    /// `+`
    Plus,
    /// `-`
    Minus,
    /// `!`
    Not,
    /// `~`
    Complement,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepOp {
    /// `++`
    Increment,
    /// `--`
    Decrement,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fixity {
    /// `++x`
    Prefix,
    /// `x++`
    Postfix,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberAccess {
    /// `->`, through a reference.
    Arrow,
    /// `.`, on a value.
    Dot,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BinaryOp {
    /// `*`
    Multiply,
    /// `/`
    Divide,
    /// `%`
    Remainder,
    /// `+`
    Add,
    /// `-`
    Subtract,
    /// `<<`
    ShiftLeft,
    /// `>>`
    ShiftRight,
    /// `<`
    Less,
    /// `<=`
    LessEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterEqual,
    /// `==`
    Equal,
    /// `!=`
    NotEqual,
    /// `&`
    BitAnd,
    /// `^`
    BitXor,
    /// `|`
    BitOr,
    /// `&&`
    And,
    /// `||`
    Or,
}

impl BinaryOp {
    /// Returns the operator as written in source code.
    #[must_use]
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Remainder => "%",
            Self::Add => "+",
            Self::Subtract => "-",
            Self::ShiftLeft => "<<",
            Self::ShiftRight => ">>",
            Self::Less => "<",
            Self::LessEqual => "<=",
            Self::Greater => ">",
            Self::GreaterEqual => ">=",
            Self::Equal => "==",
            Self::NotEqual => "!=",
            Self::BitAnd => "&",
            Self::BitXor => "^",
            Self::BitOr => "|",
            Self::And => "&&",
            Self::Or => "||",
        }
    }

    /// Returns the precedence, as in C++. Higher values bind more tightly. All operators are
    /// left-associative.
    #[must_use]
    pub fn precedence(self) -> u8 {
        match self {
            Self::Or => 1,
            Self::And => 2,
            Self::BitOr => 3,
            Self::BitXor => 4,
            Self::BitAnd => 5,
            Self::Equal | Self::NotEqual => 6,
            Self::Less | Self::LessEqual | Self::Greater | Self::GreaterEqual => 7,
            Self::ShiftLeft | Self::ShiftRight => 8,
            Self::Add | Self::Subtract => 9,
            Self::Multiply | Self::Divide | Self::Remainder => 10,
        }
    }
}

impl UnaryOp {
    /// Returns the operator as written in source code.
    #[must_use]
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Plus => "+",
            Self::Minus => "-",
            Self::Not => "!",
            Self::Complement => "~",
        }
    }
}

/// `accept (futures, n)`, with or without a timeout.
#[derive(Debug, Clone)]
pub struct Accept {
    /// The futures to wait for, or a single future.
    pub futures: Expr,
    /// The number of futures to wait for.
    pub count: Expr,
    pub timeout: Option<Timeout>,
}

/// `timeout (seconds)`, which throws on expiry, or `timeout (seconds) { … }`, which runs the block.
#[derive(Debug, Clone)]
pub struct Timeout {
    pub seconds: Expr,
    /// Runs on expiry instead of throwing an exception.
    pub block: Option<Block>,
    pub span: Span,
}
