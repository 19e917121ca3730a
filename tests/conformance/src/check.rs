//! The checks of a history. They use only what the clients saw.

mod once;
mod order;
#[cfg(test)]
mod tests;
mod time;

pub(crate) use order::linearizable;

use crate::history::{History, Operation};
use crate::protocols::Protocol;

/// A check of the operations of one server.
pub(crate) type Check = fn(&[Operation]) -> Result<(), Violation>;

/// A broken guarantee, with the operations that show it.
#[derive(Clone, Debug)]
pub(crate) struct Violation {
    pub what: String,
    pub operations: Vec<Operation>,
}

impl Violation {
    pub(crate) fn new<'a>(
        what: impl Into<String>,
        operations: impl IntoIterator<Item = &'a Operation>,
    ) -> Self {
        Self {
            what: what.into(),
            operations: operations.into_iter().cloned().collect(),
        }
    }
}

impl From<String> for Violation {
    fn from(what: String) -> Self {
        Self::new(what, [])
    }
}

/// Returns the first violation in a history.
pub(crate) fn check(history: &History, protocol: &Protocol) -> Result<(), Violation> {
    history.by_server().iter().try_for_each(|operations| {
        once::exactly_once(operations)?;
        (protocol.consistency)(operations)?;
        time::follows_the_clock(operations, history, protocol.time_margin)
    })
}
