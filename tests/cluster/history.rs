//! The history of requests to a ledger and their replies, and a linearizability check for it.
//!
//! Each number is appended at most once, and an append returns the new length. The final ledger
//! therefore gives the order of the appends, and a count belongs directly after the last append
//! that it includes. The history is linearizable if and only if that order agrees with every pair
//! of operations in which one ended before the other began. This takes O(n log n), without a
//! search.

use std::collections::HashMap;
use std::time::Instant;

/// A request to the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// Appends a number that no other request appends.
    Append(u64),
    /// Returns the length.
    Count,
}

/// A request and its reply, with times that enclose its execution.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    /// The request.
    pub asked: Asked,
    /// A time before the request was sent.
    pub begun: Instant,
    /// A time after the reply arrived, and the length that it returned. `None` if the outcome is
    /// unknown.
    pub told: Option<(Instant, u64)>,
}

/// The operations of all clients, in any order.
#[derive(Clone, Debug, Default)]
pub struct History(pub Vec<Operation>);

impl History {
    /// Counts the operations that began after `from` and were answered before `to`.
    #[must_use]
    pub fn answered_within(&self, from: Instant, to: Instant) -> usize {
        let within =
            |one: &&Operation| one.begun > from && one.told.is_some_and(|(ended, _)| ended < to);
        self.0.iter().filter(within).count()
    }

    /// Counts the answered operations.
    #[must_use]
    pub fn answered(&self) -> usize {
        self.0.iter().filter(|one| one.told.is_some()).count()
    }

    /// Checks that the history is linearizable, given the final contents of the ledger.
    ///
    /// # Errors
    /// Describes the first violation found.
    pub fn check(&self, ledger: &[u64]) -> Result<(), String> {
        let mut places = HashMap::new();
        for (number, place) in ledger.iter().zip(1_u64..) {
            if let Some(earlier) = places.insert(*number, place) {
                return Err(format!(
                    "{number} was appended twice: at {earlier} and {place}"
                ));
            }
        }
        let mut asked = 0;
        let mut ordered = Vec::new();
        for operation in &self.0 {
            if let Asked::Append(number) = operation.asked {
                asked += u64::from(places.contains_key(&number));
            }
            ordered.extend(order(operation, &places, ledger.len() as u64)?);
        }
        if asked != ledger.len() as u64 {
            return Err(format!(
                "the ledger has {} numbers, but clients appended {asked} of them",
                ledger.len()
            ));
        }
        in_order(&ordered)
    }
}

/// An operation with its position in the only possible order.
#[derive(Clone, Copy)]
struct Ordered {
    place: u64,
    begun: Instant,
    ended: Option<Instant>,
    operation: Operation,
}

fn order(
    operation: &Operation,
    places: &HashMap<u64, u64>,
    length: u64,
) -> Result<Option<Ordered>, String> {
    let at = |place, ended| Ordered {
        place,
        begun: operation.begun,
        ended,
        operation: *operation,
    };
    Ok(match (operation.asked, operation.told) {
        (Asked::Append(number), Some((ended, told))) => match places.get(&number) {
            None => {
                return Err(format!(
                    "{number} was acknowledged at {told} but is missing"
                ));
            }
            Some(place) if *place != told => {
                return Err(format!(
                    "{number} was acknowledged at {told} but is at {place}"
                ));
            }
            Some(place) => Some(at(2 * place, Some(ended))),
        },
        (Asked::Append(number), None) => places.get(&number).map(|place| at(2 * place, None)),
        (Asked::Count, Some((_, told))) if told > length => {
            return Err(format!(
                "a count returned {told}, but the length is {length}"
            ));
        }
        (Asked::Count, Some((ended, told))) => Some(at(2 * told + 1, Some(ended))),
        (Asked::Count, None) => None,
    })
}

/// Checks that an operation that ended before another began also precedes it in the order.
fn in_order(operations: &[Ordered]) -> Result<(), String> {
    let mut by_begin = operations.to_vec();
    by_begin.sort_by_key(|one| one.begun);
    let mut by_end: Vec<Ordered> = operations.to_vec();
    by_end.retain(|one| one.ended.is_some());
    by_end.sort_by_key(|one| one.ended);
    let mut ended = by_end.into_iter().peekable();
    let mut latest: Option<Ordered> = None;
    for one in by_begin {
        while let Some(earlier) = ended.next_if(|other| other.ended < Some(one.begun)) {
            if latest.is_none_or(|latest| earlier.place > latest.place) {
                latest = Some(earlier);
            }
        }
        if let Some(latest) = latest.filter(|latest| latest.place > one.place) {
            return Err(format!(
                "{:?} began {:?} after {:?} had ended, but is ordered before it",
                one.operation,
                one.begun - latest.ended.unwrap_or(one.begun),
                latest.operation
            ));
        }
    }
    Ok(())
}
