//! A generated expression, with the properties that the enclosing code depends on.

use crate::format::{Token, Tokens, rust};

/// Operator precedence. An operand with lower precedence than its operator is parenthesised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    /// A block, `if`, `match`, or `as`.
    Block,
    Or,
    And,
    Compare,
    BitOr,
    BitXor,
    BitAnd,
    Add,
    Multiply,
    Unary,
    Atom,
}

/// The way an expression uses the context.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cx {
    Unused,
    /// Takes a shared borrow.
    Reads,
    /// Takes a mutable borrow, which invalidates all earlier borrows from the context.
    Writes,
}

/// A generated expression.
#[derive(Debug)]
pub(super) struct Code {
    /// The expression without its trailing `?`.
    tokens: Tokens,
    /// Whether `tokens` evaluates to an `Outcome` and needs a trailing `?`.
    is_fallible: bool,
    pub level: Level,
    pub cx: Cx,
    /// Whether the expression is a place in the context's heap rather than an owned value.
    pub borrows: bool,
}

impl Code {
    pub(super) fn new(tokens: Tokens, level: Level, cx: Cx) -> Code {
        Code {
            tokens,
            is_fallible: false,
            level,
            cx,
            borrows: false,
        }
    }

    pub(super) fn atom(tokens: Tokens, cx: Cx) -> Code {
        Code::new(tokens, Level::Atom, cx)
    }

    /// Creates an expression that evaluates to an `Outcome`.
    pub(super) fn fallible(outcome: Tokens, cx: Cx) -> Code {
        Code {
            is_fallible: true,
            ..Code::atom(outcome, cx)
        }
    }

    /// Sets whether the expression is a place in the context's heap.
    pub(super) fn borrowing(self, borrows: bool) -> Code {
        Code { borrows, ..self }
    }

    /// Returns the expression, followed by `?` if it is fallible.
    pub(super) fn value(self) -> Tokens {
        let tokens = self.tokens;
        if self.is_fallible {
            rust!(#tokens?)
        } else {
            tokens
        }
    }

    pub(super) fn is_fallible(&self) -> bool {
        self.is_fallible
    }

    /// Returns the expression as an `Outcome`.
    pub(super) fn outcome(self) -> Tokens {
        let tokens = self.tokens;
        if self.is_fallible {
            tokens
        } else {
            rust!(Ok(#tokens))
        }
    }

    /// Returns the expression, in parentheses if its precedence is below `level`.
    pub(super) fn at_least(self, level: Level) -> Tokens {
        let is_looser = self.level < level;
        let tokens = self.value();
        if is_looser { rust!((#tokens)) } else { tokens }
    }

    /// Returns the expression in a form that can precede a `.`.
    pub(super) fn receiver(self) -> Tokens {
        self.at_least(Level::Atom)
    }

    /// Returns a shared reference to the expression.
    pub(super) fn reference(self) -> Tokens {
        let operand = self.at_least(Level::Unary);
        rust!(&#operand)
    }
}

/// Returns the name of the context parameter: `cx`, or `_cx` if `code` does not use it.
pub(super) fn cx_of(code: &Tokens) -> &'static Token {
    if code.mentions("cx") {
        const { &Token::of("cx") }
    } else {
        const { &Token::of("_cx") }
    }
}

/// Returns the name of the object parameter: `this`, or `_this` if `code` does not use it.
pub(super) fn this_of(code: &Tokens) -> &'static Token {
    if code.mentions("this") {
        const { &Token::of("this") }
    } else {
        const { &Token::of("_this") }
    }
}
