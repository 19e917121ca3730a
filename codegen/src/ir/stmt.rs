//! Statements of the intermediate representation. A *place* is the target of an assignment: a
//! variable or attribute, or a part of one.

use cmsl_parser::Span;

use super::expr::{BinaryOp, Expr, Literal, Place};
use super::types::{ClassId, LocalId};

/// A sequence of statements. A block is a scope, but every local has a unique id, so scopes only
/// affect the readability of the generated code.
#[derive(Clone, Debug, Default)]
pub struct Block {
    pub statements: Vec<Stmt>,
    /// From the opening to the closing brace.
    pub span: Span,
}

#[derive(Clone, Debug)]
pub struct Stmt {
    pub kind: StmtKind,
    pub span: Span,
}

impl Stmt {
    pub(crate) fn new(kind: StmtKind, span: Span) -> Self {
        Self { kind, span }
    }
}

/// Identifies a loop or `switch` as the target of `break` and `continue`. Unique within a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Label(pub u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssignOp {
    /// `=`
    Set,
    /// `op=` reads the place, applies the operator and stores the result. The objects and indexes
    /// in the place are evaluated once. The value has the type of the place, except for shifts (any
    /// integer type) and for date and time arithmetic. On strings, `+=` concatenates.
    Compute(BinaryOp),
}

/// An in-place modification of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// `list.append (element)`
    ListAppend,
    /// `list.insert (index, element)` inserts before the index, or appends if the index equals the
    /// length.
    ListInsert,
    /// `list.remove (index)`
    ListRemove,
    /// `list.clear ()`
    ListClear,
    /// `set.insert (element)`
    SetInsert,
    /// `set.remove (element)` does nothing if the element is absent.
    SetRemove,
    /// `set.clear ()`
    SetClear,
    /// `bag.insert (element)`
    BagInsert,
    /// `bag.remove (element)` removes one occurrence, and does nothing if the element is absent.
    BagRemove,
    /// `bag.clear ()`
    BagClear,
    /// `map.set (key, value)`. `map[key] = value` is lowered to this as well, so the place of a
    /// [`StmtKind::Assign`] ends in a key only for `op=`.
    MapSet,
    /// `map.remove (key)` does nothing if the key is absent.
    MapRemove,
    /// `map.clear ()`
    MapClear,
    /// Calls a Rust method that may change any part of the collection.
    Whole(super::Rust),
}

/// One arm of a `switch`.
#[derive(Clone, Debug)]
pub struct SwitchCase {
    /// The case labels. They have the type of the value being switched on.
    pub values: Vec<Literal>,
    /// Whether the arm has a `default` label, possibly in addition to `values`.
    pub is_default: bool,
    /// The statements without the trailing `break`. Any `break` nested in another statement is
    /// kept.
    pub body: Block,
    /// Whether control continues into the next arm at the end of `body`.
    pub falls_through: bool,
}

#[derive(Clone, Debug)]
pub struct Catch {
    /// The exception class to catch, including its subclasses.
    pub class: ClassId,
    /// The variable bound to the exception.
    pub local: Option<LocalId>,
    pub body: Block,
}

#[derive(Clone, Debug)]
pub enum StmtKind {
    /// Declares a single variable.
    Declare {
        local: LocalId,
        /// For an array, the number of elements, a `long`.
        length: Option<Expr>,
        /// If `None`, the variable starts with the zero value of its type.
        init: Option<Expr>,
    },
    /// An expression evaluated for its side effects. Any value is discarded.
    Expr(Expr),
    /// The objects and indexes in the place are evaluated before the value.
    Assign {
        place: Place,
        op: AssignOp,
        /// For [`AssignOp::Set`], it has the type of the place.
        value: Expr,
    },
    /// Modifies a collection in place.
    Mutate {
        /// The collection.
        place: Place,
        mutation: Mutation,
        /// Each argument has the element type, the key type, or `long` for an index.
        arguments: Vec<Expr>,
    },
    Block(Block),
    If {
        /// A `boolean`.
        condition: Expr,
        then: Block,
        otherwise: Option<Block>,
    },
    While {
        label: Label,
        /// A `boolean`.
        condition: Expr,
        body: Block,
    },
    /// `do … while`. `continue` jumps to the condition.
    DoWhile {
        label: Label,
        body: Block,
        /// A `boolean`.
        condition: Expr,
    },
    /// `for (;;)`. `continue` jumps to the step.
    For {
        label: Label,
        /// Declarations, assignments or expressions that run before the loop.
        init: Vec<Stmt>,
        /// A `boolean`. `None` means `true`.
        condition: Option<Expr>,
        /// Runs after each iteration.
        step: Vec<Stmt>,
        body: Block,
    },
    /// `for (T x : collection)` iterates over a copy of the collection taken before the first
    /// iteration. A map yields its keys, a string its chars, a class reference its objects, and an
    /// array its elements.
    ForEach {
        label: Label,
        /// The loop variable.
        local: LocalId,
        /// The conversion from the element type to the type of the loop variable, if they differ.
        conversion: Option<super::expr::Conversion>,
        /// The second variable of a loop over a map, with its conversion.
        value: Option<(LocalId, Option<super::expr::Conversion>)>,
        collection: Expr,
        body: Block,
    },
    /// `for every i, low <= i < high, body`. The bounds are evaluated once. `i` counts upwards and
    /// is a new variable in each iteration.
    ForEvery {
        label: Label,
        /// The index variable, which has the type of the bounds.
        local: LocalId,
        low: Expr,
        /// True for `low < i`, false for `low <= i`.
        low_exclusive: bool,
        high: Expr,
        /// True for `i <= high`, false for `i < high`.
        high_inclusive: bool,
        body: Block,
    },
    /// A `switch` on an enum that lists every variant is exhaustive even without a default.
    Switch {
        label: Label,
        /// An integer, char, enum or string.
        value: Expr,
        cases: Vec<SwitchCase>,
    },
    Break(Label),
    Continue(Label),
    /// Has no value in constructors and if the return type is `void`.
    Return(Option<Expr>),
    Try {
        body: Block,
        /// Tried in order. Never empty.
        catches: Vec<Catch>,
    },
    /// An atomic block. Each attempt runs `restore`, which resets the variables that `body` changes.
    Atomic {
        restore: Block,
        body: Block,
    },
    Throw(Expr),
    /// `throw;` rethrows the exception that the innermost `catch` is handling.
    Rethrow,
    /// Raises `assertion_failed` with `message` or else `text` if the condition is false.
    Assert {
        /// A `boolean`.
        condition: Expr,
        /// The source code of the condition.
        text: String,
        /// A `string`, which is evaluated only if the condition is false.
        message: Option<Expr>,
    },
    /// Deletes a server. Has no effect on a local object.
    Delete(Expr),
}
