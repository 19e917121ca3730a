//! Raises the exceptions of `assert` and of contracts.
//!
//! The message of such an exception is the text of the condition, because programs can read it and old
//! logs must replay it. The values of the operands go into its details.

use crate::describe::brief;
use crate::exception::{Outcome, Predefined, Raised};
use crate::observe;
use crate::value::{Text, Value};

/// A check that has failed. Generated code adds the operands, and then raises it.
#[must_use]
pub struct Check {
    kind: Predefined,
    condition: &'static str,
    message: Option<String>,
    operands: Vec<(&'static str, String)>,
}

macro_rules! conditions {
    ($($(#[$doc:meta])* $name:ident = $kind:ident;)*) => {$(
        $(#[$doc])*
        ///
        /// # Errors
        /// Raises the exception for this kind of check if `holds` is false.
        #[inline]
        #[track_caller]
        pub fn $name(holds: bool, condition: &'static str) -> Outcome<()> {
            match holds {
                true => Ok(()),
                false => Err(Check::$name(condition).raised()),
            }
        }

        impl Check {
            $(#[$doc])*
            #[cold]
            pub fn $name(condition: &'static str) -> Check {
                Check {
                    kind: Predefined::$kind,
                    condition,
                    message: None,
                    operands: Vec::new(),
                }
            }
        }
    )*};
}

conditions! {
    /// `assert`
    assertion = AssertionFailed;
    /// `pre`
    precondition = PreconditionFailed;
    /// `post`
    postcondition = PostconditionFailed;
    /// `invariant`
    invariant = InvariantFailed;
}

impl Check {
    /// Returns the value of an operand, and keeps a copy in case the check fails.
    #[inline]
    pub fn keep<T: Value>(copy: &mut Option<T>, value: T) -> T {
        *copy = Some(value.clone());
        value
    }

    /// Adds an operand that is written as `text` in the source. Taking it by value lets the variable
    /// stay in a register while checks succeed.
    #[cold]
    pub fn operand<T: Value>(mut self, text: &'static str, value: T) -> Check {
        // A reference would be shown as a number that means nothing to the reader.
        if !T::REFERENCES {
            self.operands.push((text, brief(&|f| value.describe(f))));
        }
        self
    }

    /// Adds an operand that has passed through [`Check::keep`], unless it was not evaluated.
    #[cold]
    pub fn kept<T: Value>(self, text: &'static str, copy: Option<T>) -> Check {
        match copy {
            Some(value) => self.operand(text, value),
            None => self,
        }
    }

    /// Sets the message of an `assert`, which replaces the text of the condition.
    #[cold]
    pub fn message(mut self, message: &Text) -> Check {
        self.message = Some(message.to_string());
        self
    }

    #[cold]
    #[must_use]
    #[track_caller]
    pub fn raised(mut self) -> Raised {
        let message = self.message.as_deref().unwrap_or(self.condition);
        if self.message.is_some() {
            self.operands
                .insert(0, (self.condition, "false".to_owned()));
        }
        let operands = self.operands.iter();
        let notes: Vec<_> = operands
            .map(|(text, value)| format!("{} is {value}", balanced(text)))
            .collect();
        observe::check_failed(self.kind, message, &self.operands);
        let raised = Raised::predefined(self.kind, message);
        notes.into_iter().fold(raised, Raised::noting)
    }
}

/// Restores the parentheses at the ends of an expression's text, which the compiler leaves out, as in
/// `a) * (b`. It cannot add them, because the same text is the message that replicas compare.
fn balanced(text: &str) -> String {
    let (mut unopened, mut unclosed, mut quote) = (0, 0_usize, None);
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(_), '\\') => _ = chars.next(),
            (Some(open), _) if c == open => quote = None,
            (None, '"' | '\'') => quote = Some(c),
            (None, '(') => unclosed += 1,
            (None, ')') if unclosed == 0 => unopened += 1,
            (None, ')') => unclosed -= 1,
            _ => {}
        }
    }
    ["(".repeat(unopened).as_str(), text, &")".repeat(unclosed)].concat()
}

#[cfg(test)]
mod tests {
    #[test]
    fn parentheses_are_restored_except_in_literals() {
        assert_eq!(super::balanced("a + b) * (f (c"), "(a + b) * (f (c))");
        let whole = r#"f ("\"(", ')')"#;
        assert_eq!(super::balanced(whole), whole);
    }
}
