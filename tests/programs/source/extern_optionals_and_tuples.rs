//! The Rust code for `extern_optionals_and_tuples.cmsl`.

use crate::data::Node;
use std::collections::BTreeMap;
use std::num::ParseIntError;

pub fn parsed(text: &str) -> Result<Option<i64>, ParseIntError> {
    (!text.is_empty()).then(|| text.parse()).transpose()
}

pub fn shouted(text: Option<String>) -> Option<String> {
    text.map(|text| text.to_uppercase())
}

pub fn swapped(pair: (Vec<i32>, String)) -> (String, Vec<i32>) {
    (pair.1, pair.0)
}

pub fn first(days: &BTreeMap<(i32, String), Option<i32>>) -> Option<(i32, String)> {
    let (key, _) = days.iter().find(|(_, day)| **day == Some(1))?;
    Some(key.clone())
}

pub fn linked(given: (Option<Box<Node>>, i32)) -> (Option<Box<Node>>, i32) {
    let node = Node {
        label: None,
        next: (given.0, 1),
    };
    (Some(Box::new(node)), given.1 + 1)
}
