//! Checks that a call is executed at most once, that an executed call stays in the list, and that a
//! call which raised `server_failed` never appears in it.

use super::Violation;
use crate::history::{Call, History, Operation, Outcome};
use std::collections::BTreeMap;

/// Returns the operation that appends each id.
pub(super) fn appends(operations: &[Operation]) -> BTreeMap<i64, &Operation> {
    let by_id = operations.iter().filter_map(|it| match it.call {
        Call::Append(id) => Some((id, it)),
        _ => None,
    });
    by_id.collect()
}

pub(super) fn exactly_once(operations: &[Operation]) -> Result<(), Violation> {
    let appends = appends(operations);
    let mut seen: BTreeMap<i64, (i64, &Operation)> = BTreeMap::new();
    for witness in operations {
        for (position, id) in witness.entries() {
            let Some(append) = appends.get(&id).copied() else {
                let what = format!("exactly once: nobody has appended {id}");
                return Err(Violation::new(what, [witness]));
            };
            if let Outcome::Failed(_) = append.outcome {
                let what = format!("server_failed: the call that appends {id} was executed");
                return Err(Violation::new(what, [append, witness]));
            }
            let (first, other) = *seen.entry(id).or_insert((position, witness));
            if first != position {
                let what = format!("exactly once: {id} is at the positions {first} and {position}");
                return Err(Violation::new(what, [append, other, witness]));
            }
        }
    }
    let is_listing =
        |it: &&Operation| it.call == Call::Contents && matches!(it.outcome, Outcome::Answered(_));
    let Some(last) = operations
        .iter()
        .filter(is_listing)
        .max_by_key(|it| it.invoked)
    else {
        return Ok(());
    };
    let listed: BTreeMap<i64, i64> = last
        .entries()
        .into_iter()
        .map(|(at, id)| (id, at))
        .collect();
    for (id, append) in appends {
        let was_executed = matches!(append.outcome, Outcome::Answered(_) | Outcome::Executed);
        if was_executed && append.returned < last.invoked && !listed.contains_key(&id) {
            let what = format!("durability: {id} was appended, but is not in the list");
            return Err(Violation::new(what, [append, last]));
        }
    }
    Ok(())
}

/// Checks that no reply shows more entries than there were calls that may have appended one. This
/// finds a repeated or failed call even if the server is never listed.
pub(super) fn no_surplus(operations: &[Operation]) -> Result<(), Violation> {
    let possible = appends(operations).into_values();
    let possible = possible.filter(|it| !matches!(it.outcome, Outcome::Failed(_)));
    let mut invoked: Vec<_> = possible.map(|it| it.invoked).collect();
    invoked.sort_unstable();
    for witness in operations {
        let most = invoked.partition_point(|at| *at <= witness.returned) as i64;
        let length = match witness.call {
            Call::Append(_) | Call::Size => witness.value(),
            _ => None,
        };
        if let Some(length) = length.filter(|length| *length > most) {
            let what = format!("exactly once: the list has {length} entries after {most} calls");
            return Err(Violation::new(what, [witness]));
        }
    }
    Ok(())
}

/// Checks that a restored server has each entry at the position that its client was told, or not at
/// all. A relay's call is exempt, because the restored relay may repeat it.
pub(super) fn restore_keeps_positions(history: &History) -> Result<(), Violation> {
    let mut told: BTreeMap<(&str, i64), (i64, &Operation)> = BTreeMap::new();
    let direct = history.operations.iter().filter(|it| it.through.is_none());
    for append in direct.clone() {
        if let (Call::Append(id), Some(position)) = (append.call, append.value()) {
            told.insert((&append.server, id), (position, append));
        }
    }
    let restored = history.restored.as_ref().map(|it| it.end);
    for witness in direct.filter(|it| restored.is_some_and(|at| it.invoked >= at)) {
        for (position, id) in witness.entries() {
            if let Some((first, append)) = told.get(&(&witness.server, id))
                && *first != position
            {
                let what = format!("backup: {id} has moved from position {first} to {position}");
                return Err(Violation::new(what, [*append, witness]));
            }
        }
    }
    Ok(())
}
