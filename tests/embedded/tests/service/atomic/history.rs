//! Checks that a history of transactions on append-only lists is strictly serializable.
//!
//! Each transaction appends its own number, so the final lists give the order of the writes, and each read
//! shows between which two it belongs. A serial order exists if these dependencies, together with the order in
//! real time, have no cycle.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default)]
pub struct Transaction {
    pub number: i64,
    /// The instants before its call and after its reply.
    pub period: (u64, u64),
    /// The lists that it has read before its own writes.
    pub reads: Vec<(String, Vec<i64>)>,
    pub writes: Vec<String>,
    /// `None` if its caller does not know.
    pub has_committed: Option<bool>,
}

pub type Lists = BTreeMap<String, Vec<i64>>;

pub fn check(history: &[Transaction], lists: &Lists) -> Result<(), String> {
    let mut edges = BTreeSet::new();
    for list in lists.values() {
        edges.extend(list.windows(2).map(|pair| (pair[0], pair[1])));
    }
    for it in history {
        let count = |key: &String| lists[key].iter().filter(|n| **n == it.number).count();
        let has_committed = it
            .has_committed
            .unwrap_or_else(|| it.writes.iter().any(|key| count(key) > 0));
        let expected = |key| usize::from(has_committed && it.writes.contains(key));
        if let Some(key) = lists.keys().find(|key| count(key) != expected(key)) {
            return Err(format!("{key} has the number {} times: {it:?}", count(key)));
        }
        for (key, seen) in &it.reads {
            let Some(later) = lists[key].strip_prefix(&seen[..]) else {
                return Err(format!(
                    "a read of {key} is no prefix of {:?}: {it:?}",
                    lists[key]
                ));
            };
            edges.extend(seen.last().map(|writer| (*writer, it.number)));
            let next = later.first().filter(|writer| **writer != it.number);
            edges.extend(next.map(|writer| (it.number, *writer)));
        }
        // A transaction with an unknown outcome may commit after its caller has given up.
        let later = history
            .iter()
            .filter(|other| it.has_committed.is_some() && it.period.1 < other.period.0);
        edges.extend(later.map(|other| (it.number, other.number)));
    }
    let mut left = BTreeSet::from_iter(history.iter().map(|it| it.number));
    while !left.is_empty() {
        let blocked = BTreeSet::from_iter(edges.iter().map(|edge| edge.1));
        let first = Vec::from_iter(left.extract_if(.., |it| !blocked.contains(it)));
        if first.is_empty() {
            return Err(format!("no serial order begins with any of {left:?}"));
        }
        edges.retain(|edge| !first.contains(&edge.0));
    }
    Ok(())
}

#[test]
fn anomalies_are_found() {
    let transaction = |number, period, reads: &[(&str, &[i64])], writes: &[&str]| Transaction {
        number,
        period,
        reads: Vec::from_iter(reads.iter().map(|it| (it.0.to_owned(), it.1.to_vec()))),
        writes: Vec::from_iter(writes.iter().map(|it| (*it).to_owned())),
        has_committed: Some(true),
    };
    let checked = |history: &[Transaction], a: &[i64], b: &[i64]| {
        let lists = [("a", a), ("b", b)].map(|(key, list)| (key.to_owned(), list.to_vec()));
        check(history, &lists.into())
    };
    let both = |number| transaction(number, (0, 9), &[], &["a", "b"]);
    assert_eq!(checked(&[both(1), both(2)], &[2, 1], &[2, 1]), Ok(()));
    assert!(
        checked(&[both(1), both(2)], &[1, 2], &[2, 1]).is_err(),
        "crossed writes"
    );
    assert!(checked(&[both(1)], &[1], &[]).is_err(), "torn");
    assert!(checked(&[both(1)], &[1], &[1, 1]).is_err(), "repeated");
    let reader = |period, a, b| transaction(2, period, &[("a", a), ("b", b)], &[]);
    assert_eq!(
        checked(&[both(1), reader((5, 6), &[], &[])], &[1], &[1]),
        Ok(())
    );
    assert!(
        checked(&[both(1), reader((10, 11), &[], &[])], &[1], &[1]).is_err(),
        "stale"
    );
    assert!(
        checked(&[both(1), reader((5, 6), &[1], &[])], &[1], &[1]).is_err(),
        "fractured"
    );
    assert!(
        checked(&[both(1), reader((5, 6), &[7], &[])], &[1], &[1]).is_err(),
        "dirty"
    );
    let skewed = [
        transaction(1, (0, 9), &[("a", &[])], &["b"]),
        transaction(2, (0, 9), &[("b", &[])], &["a"]),
    ];
    assert!(checked(&skewed, &[2], &[1]).is_err(), "write skew");
}
