//! Checks that the replies of a server are linearizable.
//!
//! No search is needed. The ids are unique and every reply names a position in the list, so there is
//! only one candidate for the order: the appends by position, and each read after the append whose
//! position is the length that it saw. The history is linearizable if the replies agree on the list,
//! and no operation is ordered before one that returned before it was invoked.

use super::Violation;
use super::once::appends;
use crate::history::{Call, Operation, Outcome};
use std::collections::BTreeMap;

pub(crate) fn linearizable(operations: &[Operation]) -> Result<(), Violation> {
    let mut list: BTreeMap<i64, (i64, &Operation)> = BTreeMap::new();
    for witness in operations {
        for (position, id) in witness.entries() {
            let (first, other) = *list.entry(position).or_insert((id, witness));
            if first != id {
                let what = format!("linearizability: position {position} has {first} and {id}");
                return Err(Violation::new(what, [other, witness]));
            }
        }
    }
    // The append at position n has rank 2n, and the reads that saw n entries have rank 2n + 1.
    let appends = appends(operations);
    let appended = list
        .iter()
        .filter_map(|(position, (id, _))| Some((2 * position, *appends.get(id)?)));
    let reads = operations
        .iter()
        .filter_map(|read| Some((2 * length_seen(read)? + 1, read)));
    let mut order: Vec<(i64, &Operation)> = appended.chain(reads).collect();
    order.sort_by_key(|(rank, operation)| (*rank, operation.invoked));
    let mut latest: Option<&Operation> = None;
    for (_, operation) in order {
        match latest {
            Some(earlier) if operation.returned < earlier.invoked => {
                let what = "linearizability: a call took effect before one that had returned";
                return Err(Violation::new(what, [operation, earlier]));
            }
            Some(earlier) if earlier.invoked >= operation.invoked => {}
            Some(_) | None => latest = Some(operation),
        }
    }
    reads_include_settled_calls(operations)
}

/// A call that was settled as executed has no known position, but later reads must count it.
fn reads_include_settled_calls(operations: &[Operation]) -> Result<(), Violation> {
    let executed = appends(operations).into_values();
    let executed =
        executed.filter(|it| matches!(it.outcome, Outcome::Answered(_) | Outcome::Executed));
    let mut returned: Vec<_> = executed.map(|it| it.returned).collect();
    returned.sort_unstable();
    for read in operations {
        let least = returned.partition_point(|at| *at < read.invoked) as i64;
        if let Some(length) = length_seen(read).filter(|length| *length < least) {
            let what = format!("linearizability: a read saw {length} entries after {least} calls");
            return Err(Violation::new(what, [read]));
        }
    }
    Ok(())
}

fn length_seen(read: &Operation) -> Option<i64> {
    match (read.call, &read.outcome) {
        (Call::Size, _) => read.value(),
        (Call::Contents, Outcome::Answered(ids)) => i64::try_from(ids.len()).ok(),
        _ => None,
    }
}
