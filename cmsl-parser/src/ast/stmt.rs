//! Statements.

use super::{BinaryOp, Expr, Name, Type, Variables};
use crate::Span;

/// `{ … }`
#[derive(Debug, Clone)]
pub struct Block {
    pub statements: Vec<Stmt>,
    /// Includes both braces.
    pub span: Span,
}

#[derive(Debug, Clone)]
pub struct Stmt {
    pub kind: StmtKind,
    /// Covers the first token to the last.
    pub span: Span,
}

#[derive(Debug, Clone)]
pub enum StmtKind {
    /// `{ … }`
    Block(Block),
    /// `int n = 3, index;`
    Variables(Variables),
    /// `(int q, int r) = tuple;`
    Unpack { bindings: Bindings, value: Expr },
    /// An expression evaluated for its side effects, such as a call, `++` or `accept`.
    Expr(Expr),
    /// `x = e;`, `x += e;`
    Assign {
        target: Expr,
        /// The operator of a compound assignment: `+` for `+=`.
        op: Option<BinaryOp>,
        /// Span of the whole assignment operator.
        op_span: Span,
        value: Expr,
    },
    /// `if (a) … else if (b) … else …`
    If {
        /// The `if` and `else if` arms, in order. Never empty.
        arms: Vec<IfArm>,
        /// The body of the final `else`.
        otherwise: Option<Box<Stmt>>,
    },
    /// `while (condition) body`
    While { condition: Expr, body: Box<Stmt> },
    /// `do body while (condition);`
    DoWhile { body: Box<Stmt>, condition: Expr },
    /// `for (;;) body`
    For(Box<For>),
    /// `for (T x : collection) body`
    ForIn(Box<ForIn>),
    /// `for ((A a, B b) : collection) body`
    ForUnpack(Box<ForUnpack>),
    /// `for every i, low <= i < high, body`
    ForEvery(Box<ForEvery>),
    /// `switch (subject) { … }`
    Switch(Switch),
    /// `break;`
    Break,
    /// `continue;`
    Continue,
    /// `return e;`
    Return(Option<Expr>),
    /// `try { … } catch (c e) { … }`
    Try {
        body: Block,
        /// The `catch` clauses, in order. Never empty.
        catches: Vec<Catch>,
    },
    /// `atomic { … }`
    Atomic(Block),
    /// `throw e;`, or `throw;` inside a `catch` block.
    Throw(Option<Expr>),
    /// `assert (e);`, with the message and its arguments if there are any.
    Assert(Expr, Vec<Expr>),
    /// `delete s;`
    Delete(Expr),
    /// `;`
    Empty,
    /// A statement that failed to parse. The error has been reported.
    Error,
}

/// One condition of an `if` statement and its body.
#[derive(Debug, Clone)]
pub struct IfArm {
    pub condition: Expr,
    pub body: Stmt,
}

/// `for (initial; condition; step) body`
#[derive(Debug, Clone)]
pub struct For {
    /// Either one [`StmtKind::Variables`], or comma-separated assignments and expressions.
    pub initial: Vec<Stmt>,
    pub condition: Option<Expr>,
    /// Comma-separated assignments and expressions that run after each iteration.
    pub step: Vec<Stmt>,
    pub body: Stmt,
}

/// `for (T x : collection) body`, `for (K key, V value : map) body`
#[derive(Debug, Clone)]
pub struct ForIn {
    pub ty: Type,
    pub name: Name,
    /// The second variable, for the values of a map.
    pub value: Option<(Type, Name)>,
    pub collection: Expr,
    pub body: Stmt,
}

/// `for ((A a, B b) : collection) body`
#[derive(Debug, Clone)]
pub struct ForUnpack {
    pub bindings: Bindings,
    pub collection: Expr,
    pub body: Stmt,
}

/// `(int q, int r)`: a new variable for each element of a tuple.
#[derive(Debug, Clone)]
pub struct Bindings {
    /// At least two.
    pub variables: Vec<(Type, Name)>,
    pub span: Span,
}

/// `for every i, low <= i < high, body`
#[derive(Debug, Clone)]
pub struct ForEvery {
    /// The loop variable, which the statement declares.
    pub name: Name,
    pub low: Bound,
    pub high: Bound,
    pub body: Stmt,
}

/// One end of the range of a `for every`.
#[derive(Debug, Clone)]
pub struct Bound {
    pub value: Expr,
    /// True for `<=`, false for `<`.
    pub inclusive: bool,
}

/// `switch (subject) { … }`
#[derive(Debug, Clone)]
pub struct Switch {
    pub subject: Expr,
    pub sections: Vec<SwitchSection>,
}

/// One or more labels and the statements that follow them. Control falls through to the next
/// section.
#[derive(Debug, Clone)]
pub struct SwitchSection {
    /// Never empty.
    pub labels: Vec<SwitchLabel>,
    pub statements: Vec<Stmt>,
}

/// `case 3:` or `default:`
#[derive(Debug, Clone)]
pub struct SwitchLabel {
    /// `None` for `default`.
    pub value: Option<Expr>,
    /// Covers the keyword through the colon.
    pub span: Span,
}

/// `catch (timeout_expired e) { … }`
#[derive(Debug, Clone)]
pub struct Catch {
    /// `None` for `catch (...)`, which catches every exception.
    pub class: Option<Type>,
    /// The variable bound to the exception, if any.
    pub name: Option<Name>,
    pub body: Block,
    /// Covers `catch` through the end of the body.
    pub span: Span,
}
