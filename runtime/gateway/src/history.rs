//! The methods that earlier versions of the program have exposed on this host. Servers may still hold
//! replies of those versions.
//!
//! The record is a file in the data folder, with a line for each method that has required an idempotency
//! key. Under cluster version 3, servers store results without their types, so the line then ends with the
//! result type. A method has several lines if that type has changed. The first line may say that the record is
//! incomplete. An atomic function has a line for each parameter that has been its home.

use crate::model::{Function, Method, Model, Type, without_enum_values};
use cmsl_runtime::call::is_read_only;
use cmsl_runtime::kernel::gateway::{ExposedMethods, LocalHost};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct History {
    /// The result types of each recorded method, by `class.method`. The type is empty in a line without one.
    results: BTreeMap<String, BTreeSet<String>>,
    /// Whether the host has missed versions of the program.
    is_incomplete: bool,
}

/// The differences between a method and its earlier versions.
#[derive(Clone, Copy)]
pub struct Past {
    /// The method has required an idempotency key.
    pub was_changing: bool,
    /// Results that were stored without their type are known to have the type that the method has now.
    pub has_same_result: bool,
    /// The method is known to have had another result type under cluster version 3.
    pub has_new_result: bool,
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
        let (text, mark) = (record.text, ExposedMethods::INCOMPLETE);
        let mut history = Self {
            is_incomplete: text.starts_with(mark),
            ..Self::default()
        };
        for line in text.trim_start_matches(mark).lines() {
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
        for (name, function) in &model.functions {
            history.add(
                format!("/{name}"),
                function.home(model).unwrap_or_default().to_owned(),
            );
        }
        let lines = history.results.iter().flat_map(|(name, results)| {
            results
                .iter()
                .map(move |result| format!("{name} {result}\n"))
        });
        let mark = history.is_incomplete.then(|| mark.to_owned());
        let new = String::from_iter(mark.into_iter().chain(lines));
        if new != text {
            host.record_exposed_methods(new);
        }
        history
    }

    fn add(&mut self, name: String, result: String) {
        self.results.entry(name).or_default().insert(result);
    }

    /// Returns the parameters whose servers may have stored replies of earlier versions of a function.
    pub fn former_homes(&self, model: &Model, function: &Function) -> Vec<&str> {
        let homes = self
            .results
            .get(&format!("/{}", function.method.about.name));
        let homes = homes.into_iter().flatten().map(String::as_str);
        homes
            .filter(|it| Some(*it) != function.home(model))
            .collect()
    }

    pub fn of(&self, model: &Model, method: &Method, is_version_3: bool) -> Past {
        let results = self.results.get(&name_of(model, method));
        let mut types = results
            .into_iter()
            .flatten()
            .filter(|it| !it.is_empty())
            .peekable();
        // No other result can be read as that of a `void` method.
        let is_known =
            (!self.is_incomplete && types.peek().is_some()) || matches!(method.result, Type::Void);
        let has_new_result = types.any(|it| *it != without_enum_values(method.about.result));
        Past {
            was_changing: results.is_some(),
            has_same_result: is_known && !has_new_result,
            has_new_result,
            is_version_3,
        }
    }
}

fn name_of(model: &Model, method: &Method) -> String {
    let class = model.classes[method.class].info.stored_name();
    format!("{class}.{}", method.about.name)
}
