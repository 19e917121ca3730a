//! Checks that the replies of a server with `reads any` are sequentially consistent.
//!
//! Changes, and reads that follow a `refresh`, must be linearizable. Any other read may see an old
//! state, provided that the state was committed, and is not older than one that the same client has
//! produced or seen.

use super::{Violation, linearizable};
use crate::history::{Call, Operation, Outcome};
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) fn sequentially_consistent(operations: &[Operation]) -> Result<(), Violation> {
    // A read that had been invoked from the beginning could see any committed state.
    let backdated = operations.iter().map(|it| match it.call {
        Call::Size => Operation {
            invoked: Duration::ZERO,
            ..it.clone()
        },
        _ => it.clone(),
    });
    linearizable(&Vec::from_iter(backdated))?;
    let entries = operations.iter().flat_map(Operation::entries);
    let positions: BTreeMap<i64, i64> = entries.map(|(position, id)| (id, position)).collect();
    // For each client, the longest list that it has seen. Its operations are in program order.
    let mut seen: BTreeMap<u64, (i64, &Operation)> = BTreeMap::new();
    for operation in operations.iter().filter(|it| it.through.is_none()) {
        for length in lengths_seen(operation, &positions) {
            let (most, earlier) = seen.entry(operation.client).or_insert((length, operation));
            if length < *most && earlier.invoked < operation.invoked {
                let what =
                    format!("sequential consistency: a client saw {length} entries after {most}");
                return Err(Violation::new(what, [*earlier, operation]));
            }
            if length > *most {
                (*most, *earlier) = (length, operation);
            }
        }
    }
    Ok(())
}

/// Returns the lengths that the list had for an operation, in ascending order. Reads that were sent
/// together have one each.
fn lengths_seen(operation: &Operation, positions: &BTreeMap<i64, i64>) -> Vec<i64> {
    let mut lengths = match (operation.call, &operation.outcome) {
        (Call::Append(id), Outcome::Answered(_) | Outcome::Executed) => {
            Vec::from_iter(positions.get(&id).copied())
        }
        (Call::Size, Outcome::Answered(sizes)) => sizes.clone(),
        (Call::Contents, Outcome::Answered(ids)) => vec![ids.len() as i64],
        _ => Vec::new(),
    };
    lengths.sort_unstable();
    lengths
}
