//! A generated Rust expression, with the properties that the enclosing code depends on: its
//! precedence, whether it can fail, and how it borrows the context.
//!
//! In generated code, the *context* `cx` holds the heap of objects, and an `Outcome` is a `Result`
//! whose error is a CMSL exception.

use proc_macro2::{TokenStream, TokenTree};
use quote::quote;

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
    tokens: TokenStream,
    /// Whether `tokens` evaluates to an `Outcome` and needs a trailing `?`.
    is_fallible: bool,
    pub level: Level,
    pub cx: Cx,
    /// Whether the expression is a place in the context's heap or in a collection, rather than an owned
    /// value.
    pub borrows: bool,
    /// Whether `tokens` evaluates to a reference to the value.
    is_reference: bool,
}

impl Code {
    pub(super) fn new(tokens: TokenStream, level: Level, cx: Cx) -> Code {
        Code {
            tokens,
            is_fallible: false,
            level,
            cx,
            borrows: false,
            is_reference: false,
        }
    }

    pub(super) fn atom(tokens: TokenStream, cx: Cx) -> Code {
        Code::new(tokens, Level::Atom, cx)
    }

    /// Creates an expression that evaluates to an `Outcome`.
    pub(super) fn fallible(outcome: TokenStream, cx: Cx) -> Code {
        Code {
            is_fallible: true,
            ..Code::atom(outcome, cx)
        }
    }

    /// Creates a call that appears in the chain of calls of an exception.
    pub(super) fn traced(call: TokenStream) -> Code {
        Code::fallible(quote!(#call.traced()), Cx::Writes)
    }

    /// Creates a place from an `Outcome` with a reference to it.
    pub(super) fn element(outcome: TokenStream, cx: Cx) -> Code {
        Code {
            is_reference: true,
            borrows: true,
            ..Code::fallible(outcome, cx)
        }
    }

    /// Sets whether the expression is a place in the context's heap.
    pub(super) fn borrowing(self, borrows: bool) -> Code {
        Code { borrows, ..self }
    }

    /// Returns the expression, followed by `?` if it is fallible.
    pub(super) fn value(self) -> TokenStream {
        let tokens = self.tokens;
        if self.is_reference {
            quote!(*#tokens?)
        } else if self.is_fallible {
            quote!(#tokens?)
        } else {
            tokens
        }
    }

    pub(super) fn is_fallible(&self) -> bool {
        self.is_fallible
    }

    /// Returns the expression as an `Outcome`.
    pub(super) fn outcome(self) -> TokenStream {
        let tokens = self.tokens;
        if self.is_fallible {
            tokens
        } else {
            quote!(Ok(#tokens))
        }
    }

    /// Returns the expression, in parentheses if its precedence is below `level`.
    pub(super) fn at_least(self, level: Level) -> TokenStream {
        let is_looser = self.level < level;
        let tokens = self.value();
        if is_looser { quote!((#tokens)) } else { tokens }
    }

    /// Returns the expression in a form that can precede a `.`.
    pub(super) fn receiver(self) -> TokenStream {
        if self.is_reference {
            let tokens = self.tokens;
            return quote!(#tokens?);
        }
        self.at_least(Level::Atom)
    }

    /// Returns a shared reference to the expression.
    pub(super) fn reference(self) -> TokenStream {
        if self.is_reference {
            return self.receiver();
        }
        let operand = self.at_least(Level::Unary);
        quote!(&#operand)
    }
}

/// Returns the name of the context parameter: `cx`, or `_cx` if `code` does not use it.
pub(super) fn cx_of(code: &TokenStream) -> TokenStream {
    if mentions(code, "cx") {
        quote!(cx)
    } else {
        quote!(_cx)
    }
}

/// Returns the name of the object parameter: `this`, or `_this` if `code` does not use it.
pub(super) fn this_of(code: &TokenStream) -> TokenStream {
    if mentions(code, "this") {
        quote!(this)
    } else {
        quote!(_this)
    }
}

/// Whether `code` contains the `?` operator.
pub(super) fn may_raise(code: &TokenStream) -> bool {
    any_token(
        code,
        &|token| matches!(token, TokenTree::Punct(punct) if punct.as_char() == '?'),
    )
}

pub(super) fn mentions(code: &TokenStream, name: &str) -> bool {
    any_token(
        code,
        &|token| matches!(token, TokenTree::Ident(ident) if ident == name),
    )
}

fn any_token(code: &TokenStream, test: &impl Fn(&TokenTree) -> bool) -> bool {
    code.clone().into_iter().any(|token| match &token {
        TokenTree::Group(group) => any_token(&group.stream(), test),
        _ => test(&token),
    })
}
