//! The predefined types, and lookups in the [table] of predefined functions and methods.

pub(crate) mod classes;
mod signature;
mod table;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::ir::{Builtin, Mutation, StepOp, Template, Type, Types};
use signature::Signature;
pub(crate) use signature::{Bindings, Bound};

/// The predefined types whose names are not keywords.
pub(crate) const PREDEFINED_TYPES: [(&str, Type); 10] = [
    ("blob", Type::Blob),
    ("bytes", Type::Bytes),
    ("date", Type::Date),
    ("decimal", Type::Decimal),
    ("error", Type::Error),
    ("host", Type::Host),
    ("interval", Type::Interval),
    ("time", Type::Time),
    ("timer", Type::Timer),
    ("timestamp", Type::Timestamp),
];

/// The code that a call is lowered to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Implementation {
    Call(Builtin),
    /// A method that changes its collection, and is therefore a statement.
    Change(Mutation),
    /// A method that removes an element from its list and returns it.
    Take(StepOp),
    Formats(Template),
    SortBy,
}

/// A predefined function or method.
#[derive(Debug)]
pub(crate) struct Entry {
    /// The position in [`all`].
    pub place: usize,
    /// The heading under which the manual lists it.
    pub section: &'static str,
    pub declaration: &'static str,
    pub description: &'static str,
    pub signature: Signature,
    pub implementation: Implementation,
}

pub(crate) fn all() -> &'static [Entry] {
    static ALL: LazyLock<Vec<Entry>> = LazyLock::new(|| {
        let rows = table::TABLE.iter();
        let rows = rows.flat_map(|&(section, rows)| rows.iter().map(move |row| (section, row)));
        let entry = |(place, (section, &(declaration, implementation, description)))| Entry {
            place,
            section,
            declaration,
            description,
            signature: Signature::parse(declaration),
            implementation,
        };
        rows.enumerate().map(entry).collect()
    });
    &ALL
}

fn named(name: &str) -> impl Iterator<Item = &'static Entry> + use<> {
    static BY_NAME: LazyLock<BTreeMap<&str, Vec<&Entry>>> = LazyLock::new(|| {
        let mut by_name: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
        for entry in all() {
            by_name.entry(entry.signature.name).or_default().push(entry);
        }
        by_name
    });
    BY_NAME.get(name).into_iter().flatten().copied()
}

/// Returns the overloads of a function.
pub(crate) fn functions(name: &str) -> impl Iterator<Item = &'static Entry> + use<> {
    named(name).filter(|entry| entry.signature.owner.is_none())
}

/// Returns the overloads of a method of `ty`.
pub(crate) fn methods(ty: Type, name: &str, types: &Types) -> Vec<(&'static Entry, Bindings)> {
    let bound = named(name).filter_map(|entry| Some((entry, entry.signature.bind(ty, types)?)));
    bound.collect()
}

/// Returns the names of the predefined functions. A name is repeated for each overload.
pub(crate) fn function_names() -> impl Iterator<Item = &'static str> {
    let functions = all().iter().filter(|it| it.signature.owner.is_none());
    functions.map(|entry| entry.signature.name)
}

pub(crate) fn method_names(ty: Type, types: &Types) -> Vec<&'static str> {
    let signatures = all().iter().map(|entry| &entry.signature);
    let methods = signatures.filter(|signature| signature.bind(ty, types).is_some());
    let mut names: Vec<&str> = methods.map(|signature| signature.name).collect();
    names.dedup();
    names
}

pub(crate) fn predefined_type(name: &str) -> Option<Type> {
    PREDEFINED_TYPES
        .iter()
        .find(|(known, _)| *known == name)
        .map(|&(_, ty)| ty)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_methods_that_change_a_collection_are_not_const() {
        for entry in all().iter().filter(|it| it.signature.owner.is_some()) {
            let is_const = match entry.implementation {
                Implementation::Call(Builtin::Blob(_)) => continue,
                implementation => matches!(implementation, Implementation::Call(_)),
            };
            assert_eq!(entry.signature.is_const, is_const, "{}", entry.declaration);
        }
    }
}
