//! The methods that earlier versions of the program have exposed on this host. Servers may still hold
//! replies of those versions.
//!
//! The record is a file in the data folder, with a line for each method that has required an idempotency
//! key. Under cluster version 3, servers store results without their types, so the line then ends with the
//! result type. A method has several lines if that type has changed.

use crate::model::{Method, Model, without_enum_values};
use cmsl_runtime::call::is_read_only;
use cmsl_runtime::kernel::gateway::{ExposedMethods, LocalHost};
use std::collections::{BTreeMap, BTreeSet};

/// The result types of each recorded method, by `class.method`. The type is empty in a line without one.
#[derive(Default)]
pub struct History(BTreeMap<String, BTreeSet<String>>);

/// The differences between a method and its earlier versions.
#[derive(Clone, Copy)]
pub struct Past {
    /// The method has required an idempotency key.
    pub was_changing: bool,
    /// Results that were stored without their type have the type that the method has now.
    pub has_same_result: bool,
    /// The cluster has version 3, so the server does not say whether a result is a stored one.
    pub is_version_3: bool,
}

impl Past {
    /// Whether a stored result of another type would look like a new result.
    pub fn may_be_misread(self) -> bool {
        self.is_version_3 && !self.has_same_result
    }
}

impl History {
    /// Reads the record, and adds the methods of this program to it.
    pub fn open(model: &Model, host: &LocalHost, record: ExposedMethods<'_>) -> Self {
        let text = record.text;
        let mut history = Self::default();
        for line in text.lines() {
            let (name, result) = line.split_once(' ').unwrap_or((line, ""));
            history.add(name.to_owned(), result.to_owned());
        }
        for method in model.methods().filter(|it| !is_read_only(it.about.number)) {
            let result = if record.has_version_3 {
                method.about.result
            } else {
                ""
            };
            history.add(name_of(model, method), without_enum_values(result));
        }
        let lines = history.0.iter().flat_map(|(name, results)| {
            results
                .iter()
                .map(move |result| format!("{name} {result}\n"))
        });
        let new = String::from_iter(lines);
        if new != text {
            host.record_exposed_methods(new);
        }
        history
    }

    fn add(&mut self, name: String, result: String) {
        self.0.entry(name).or_default().insert(result);
    }

    pub fn of(&self, model: &Model, method: &Method, is_version_3: bool) -> Past {
        let results = self.0.get(&name_of(model, method));
        let mut types = results
            .into_iter()
            .flatten()
            .filter(|it| !it.is_empty())
            .peekable();
        // A host that has joined later cannot know the types of version 3.
        let is_known = is_version_3 || types.peek().is_some();
        Past {
            was_changing: results.is_some(),
            has_same_result: is_known
                && types.all(|it| *it == without_enum_values(method.about.result)),
            is_version_3,
        }
    }
}

fn name_of(model: &Model, method: &Method) -> String {
    let class = model.classes[method.class].info.stored_name();
    format!("{class}.{}", method.about.name)
}
