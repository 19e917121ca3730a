//! Finds the servers that wait for each other in a run that hangs.

use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;

/// For each server whose method is blocked in a call, the server that it has called.
pub(super) type Waits = SortedMap<ServerId, ServerId>;

/// Returns the servers of a cycle in which each waits for the next, and the last for the first.
pub(super) fn cycle(waits: &Waits) -> Option<Vec<ServerId>> {
    waits.keys().find_map(|first| {
        let mut path = vec![*first];
        while path.len() <= waits.len() {
            let next = waits.get(path.last()?)?;
            if next == first {
                return Some(path);
            }
            path.push(*next);
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cycle_of(waits: &[(u64, u64)]) -> Option<Vec<u64>> {
        let waits = waits
            .iter()
            .map(|(from, to)| (ServerId(*from), ServerId(*to)));
        Some(cycle(&waits.collect())?.iter().map(|id| id.0).collect())
    }

    #[test]
    fn server_that_only_waits_for_a_cycle_is_no_part_of_it() {
        let waits = [(1, 3), (3, 4), (4, 2), (2, 3)];
        assert_eq!(cycle_of(&waits), Some(vec![2, 3, 4]));
    }

    #[test]
    fn chain_of_calls_is_no_deadlock() {
        assert_eq!(cycle_of(&[(1, 2), (2, 3)]), None);
    }
}
