//! The checks of a history. They use only what the clients saw.

mod once;
mod order;
mod register;
mod sequential;
#[cfg(test)]
mod tests;
mod time;

pub(crate) use order::linearizable;
pub(crate) use register::cells_are_linearizable;
pub(crate) use sequential::sequentially_consistent;

use crate::clients::{JOURNAL, RELAY, TURN};
use crate::history::{History, Operation, Outcome};
use crate::protocols::Protocol;

/// A check of the operations of one server.
pub(crate) type Check = fn(&[Operation]) -> Result<(), Violation>;

/// A broken guarantee, with the operations that show it.
#[derive(Clone, Debug)]
pub struct Violation {
    pub(crate) what: String,
    pub(crate) operations: Vec<Operation>,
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
    servers_are_found(history)?;
    turns_do_not_overlap(history)?;
    if protocol.orders_times() {
        time::is_ordered_across_servers(history)?;
    }
    once::restore_keeps_positions(history)?;
    history.by_server().iter().try_for_each(|operations| {
        once::exactly_once(operations)?;
        (protocol.consistency)(operations)?;
        once::no_surplus(operations)?;
        time::follows_the_clock(operations, history, protocol)
    })
}

/// Checks that `find` always finds the two servers that are never deleted.
fn servers_are_found(history: &History) -> Result<(), Violation> {
    let missed = history.operations.iter().find(|it| {
        matches!(&it.outcome, Outcome::Failed(why) if why == "not found")
            && [JOURNAL, RELAY].contains(&&*it.server)
    });
    missed.map_or(Ok(()), |call| {
        Err(Violation::new("directory: a server was not found", [call]))
    })
}

fn turns_do_not_overlap(history: &History) -> Result<(), Violation> {
    let overlapping = history
        .turns
        .windows(2)
        .find(|pair| pair[1] - pair[0] <= TURN);
    overlapping.map_or(Ok(()), |pair| {
        Err(format!("turns: two have begun at {pair:?}, but each lasts for {TURN:?}").into())
    })
}
