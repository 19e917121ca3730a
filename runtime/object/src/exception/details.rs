//! The details of an exception: the values involved, and the chain of calls.
//!
//! Programs cannot read these details, so they may change in any release. A reply carries them as further
//! lines of the exception's position. Replicas compare their replies, so the lines must depend only on
//! the program and on values, and never on the ids of objects.

use super::{Outcome, Position, Raised};
use crate::context::Context;
use crate::describe::brief;
use crate::value::Value;
use std::panic::Location;

/// The numbers of innermost and outermost calls that are kept of each server's part of a chain.
const INNERMOST: usize = 12;
const OUTERMOST: usize = 4;
/// Maximum number of lines that are taken from a reply.
const RECEIVED_MAX: usize = 64;
/// Starts each line of the details in a reply. Clients of release 0.3.0 print them as they are.
const SEPARATOR: &str = "\n  ";

#[derive(Clone, Default)]
pub(super) struct Details {
    /// The values, and then the calls in other servers.
    lines: Vec<String>,
    /// The calls that the exception has left in this context, innermost first.
    calls: Vec<&'static Location<'static>>,
    /// The number of calls that are missing after the innermost ones.
    omitted: usize,
}

/// Extends the result of a call in generated code.
pub trait Traced {
    /// Adds this call to the chain of an exception.
    #[must_use]
    fn traced(self) -> Self;
}

impl<T> Traced for Outcome<T> {
    #[inline(always)]
    #[track_caller]
    fn traced(self) -> Self {
        match self {
            Ok(value) => Ok(value),
            Err(raised) => Err(raised.called_here()),
        }
    }
}

impl Raised {
    #[cold]
    #[inline(never)]
    #[track_caller]
    fn called_here(mut self) -> Raised {
        let details = &mut self.0.details;
        if details.calls.len() == INNERMOST + OUTERMOST {
            details.calls.remove(INNERMOST);
            details.omitted += 1;
        }
        details.calls.push(Location::caller());
        self
    }

    /// Adds a line that completes "where …".
    pub(crate) fn noting(mut self, fact: impl std::fmt::Display) -> Raised {
        self.0.details.lines.push(format!("where {fact}"));
        self
    }

    /// Creates the exception for a key that a map lacks.
    #[cold]
    #[track_caller]
    pub(crate) fn missing_key<K: Value>(key: &K) -> Raised {
        let raised = Raised::no_such_element("a key that is not in the map");
        match K::REFERENCES {
            true => raised.noting("the key is an object, which is compared by identity"),
            false => raised.noting(format_args!("the key is {}", brief(&|f| key.describe(f)))),
        }
    }

    /// Takes the position and the details from the text in a reply.
    pub(crate) fn received(cause: super::Cause, text: &str) -> Raised {
        let mut lines = text.split(SEPARATOR).map(str::to_owned);
        let mut raised = Raised::at(cause, Position::Source(lines.next().unwrap_or_default()));
        raised.0.details.lines = lines.take(RECEIVED_MAX).collect();
        raised
    }

    /// Returns the text for a reply, with the details up to the method that the server has run.
    pub(crate) fn position_with_details(&self, cx: &Context) -> String {
        let mut lines = self.lines(cx);
        if let Some(server) = cx.heap().server().filter(|_| self.has_local_calls())
            && let Some(method) = lines.last_mut()
        {
            *method += &format!(", on {server}");
            if let Some(key) = cx.heap().key() {
                *method += &format!(" for the key {}", brief(&|f| key.describe(f)));
            }
        }
        lines.insert(0, cx.position_text(self));
        lines.join(SEPARATOR)
    }

    /// Returns the lines that follow the position in a report.
    pub(crate) fn details(&self, cx: &Context) -> Vec<String> {
        match self.0.details.calls.is_empty() && !cx.is_in_method() {
            // The chain would only repeat the position.
            true => self.0.details.lines.clone(),
            false => self.lines(cx),
        }
    }

    fn has_local_calls(&self) -> bool {
        !self.0.details.calls.is_empty() || matches!(self.0.position, Position::Code(_))
    }

    fn lines(&self, cx: &Context) -> Vec<String> {
        let details = &self.0.details;
        let line = |location: &Location<'_>| {
            let (function, position) = (cx.function_of(location), cx.position_of(location));
            (!function.is_empty()).then(|| format!("in {function} at {position}"))
        };
        let mut lines = details.lines.clone();
        if let Position::Code(location) = self.0.position {
            lines.extend(line(location));
        }
        for (index, location) in details.calls.iter().enumerate() {
            if index == INNERMOST && details.omitted > 0 {
                lines.push(format!("in {} more calls", details.omitted));
            }
            lines.extend(line(location));
        }
        lines
    }
}

/// Returns the position alone, from the text in a reply.
pub(crate) fn without_details(text: &str) -> &str {
    text.split_once(SEPARATOR).map_or(text, |(first, _)| first)
}
