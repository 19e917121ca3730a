//! An exception, as the Rust code around the program sees it.

use crate::client::UnknownCall;
use crate::object::{Context, Predefined, Raised};
use std::fmt;

/// Why a call gave no result: an exception that the method raised, or one of the runtime's own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The class of the exception, as the program names it: `overdrawn`, `bank::overdrawn`,
    /// `server_failed`.
    pub class: String,
    /// Its message; may be empty.
    pub message: String,
    /// Where in the program's source it was raised, as `FILE:LINE:COLUMN`; empty if not there.
    pub position: String,
}

/// The failures that every server's enum of errors has a variant for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `precondition_failed`.
    PreconditionFailed,
    /// `server_failed`, and the call was not executed.
    ServerFailed,
    /// The call may have been executed.
    OutcomeUnknown,
    /// Any other exception.
    Other,
}

impl Kind {
    /// Which one a failure is.
    #[must_use]
    pub fn of(failure: &Failure) -> Self {
        if failure.is_outcome_unknown() {
            Self::OutcomeUnknown
        } else if failure.class == Predefined::ServerFailed.name() {
            Self::ServerFailed
        } else if failure.class == Predefined::PreconditionFailed.name() {
            Self::PreconditionFailed
        } else {
            Self::Other
        }
    }
}

impl Failure {
    pub(super) fn of(raised: &Raised, cx: &Context) -> Self {
        let (mut class, message) = raised.describe(cx);
        if raised.is_of(Predefined::OutcomeUnknown) {
            // What the class derives from, as programs know it that compare with that.
            Predefined::ServerFailed.name().clone_into(&mut class);
        }
        Self {
            class,
            message,
            position: cx.position_text(raised),
        }
    }

    /// Whether the call may have been executed, or may still be: then its class is `server_failed`,
    /// and [`Cluster::settle`](super::Cluster::settle) finds out.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        let failed = self.class == Predefined::ServerFailed.name();
        failed && UnknownCall::named_in(&self.message).is_some()
    }

    /// Nothing can be reached, or nothing any more.
    pub(super) fn unreachable(why: impl fmt::Display) -> Self {
        Self {
            class: "server_failed".to_owned(),
            message: why.to_string(),
            position: String::new(),
        }
    }
}

/// Writes an exception for people.
pub fn describe(class: &str, message: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str(class)?;
    if !message.is_empty() {
        write!(f, ": {message}")?;
    }
    Ok(())
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        describe(&self.class, &self.message, f)?;
        if !self.position.is_empty() {
            write!(f, " ({})", self.position)?;
        }
        Ok(())
    }
}

impl std::error::Error for Failure {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_there_is_not_shown() {
        let mut failure = Failure {
            class: "overdrawn".to_owned(),
            message: "by 3".to_owned(),
            position: "bank.cmsl:4:5".to_owned(),
        };
        assert_eq!(failure.to_string(), "overdrawn: by 3 (bank.cmsl:4:5)");
        failure.message.clear();
        assert_eq!(failure.to_string(), "overdrawn (bank.cmsl:4:5)");
        assert_eq!(Failure::unreachable("x").to_string(), "server_failed: x");
    }
}
