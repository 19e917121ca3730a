//! CMSL exceptions as Rust errors.

use cmsl_client::UnknownCall;
use cmsl_object::replies::REUSED;
use cmsl_object::{Context, Predefined, Raised};
use std::fmt;

/// The error of a failed call: an exception raised by the method or by the runtime.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The class of the exception, as the program spells it: `overdrawn`, `bank::overdrawn`,
    /// `server_failed`.
    pub class: String,
    /// The message of the exception. May be empty.
    pub message: String,
    /// The source location that raised the exception, as `FILE:LINE:COLUMN`. Empty if it was not
    /// raised in the program.
    pub position: String,
}

/// The kinds of failure for which every generated error enum has a variant.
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
    /// Classifies a failure.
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
            // Report `server_failed`, the base class of `outcome_unknown`, because existing
            // programs compare `class` with that name.
            Predefined::ServerFailed.name().clone_into(&mut class);
        }
        Self {
            class,
            message,
            position: cx.position_text(raised),
        }
    }

    /// Whether the call may have been executed, or may be executed later. In that case the class is
    /// `server_failed`, and [`Cluster::settle`](super::Cluster::settle) resolves the outcome.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        let failed = self.class == Predefined::ServerFailed.name();
        failed && UnknownCall::named_in(&self.message).is_some()
    }

    /// Whether the call was refused because its request id belongs to an earlier call with another
    /// method or other arguments. The class is `precondition_failed`, as for a failed `pre`.
    #[must_use]
    pub fn is_reused_request_id(&self) -> bool {
        self.class == Predefined::PreconditionFailed.name() && self.message == REUSED
    }

    /// Whether the call ended because its [timeout](super::Call::timeout) withdrew it while it was
    /// waiting for its `when` condition. It was not executed.
    #[must_use]
    pub fn is_withdrawn(&self) -> bool {
        self.class == Predefined::TimeoutExpired.name() && self.position.is_empty()
    }

    /// Creates a `server_failed` failure for a cluster that cannot be reached.
    pub(super) fn unreachable(why: impl fmt::Display) -> Self {
        Self {
            class: "server_failed".to_owned(),
            message: why.to_string(),
            position: String::new(),
        }
    }
}

/// Formats an exception as `class: message`, or as `class` if the message is empty.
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
    fn display_omits_empty_fields() {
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
