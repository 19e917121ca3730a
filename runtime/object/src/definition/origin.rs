//! Formats and parses class definitions, which are stored with objects so that another version of
//! the program can decode them.
//!
//! A definition is the class name, followed by one line per attribute with its name and type. A
//! class and its bases may have attributes of the same name, so the definition also records which
//! class declares each attribute: a line without a type names the class that declares the
//! attributes on the following lines. The last lines name the migrations that the objects have had,
//! in the same way, each after a `!`. Earlier releases take them for classes without attributes.

use crate::class::ClassInfo;
use cmsl_base::schema::{Declared, Place, Present, places};

const MIGRATION_MARK: char = '!';

impl ClassInfo {
    /// Returns the current `class::attribute` name of an attribute that was stored as `stored`, and
    /// may since have been renamed or moved to another class.
    pub(crate) fn present_name(&self, stored: &str) -> Option<String> {
        let (class, name) = stored.rsplit_once("::")?;
        let present = present(self);
        let is = "";
        let [Place::At(place)] = places(&present, &[Declared { class, name, is }])[..] else {
            return None;
        };
        let now = present.attributes.get(place)?;
        Some(format!("{}::{}", now.class, now.name))
    }

    /// Finds the attribute that takes the values of one named `attribute` or `class::attribute`.
    pub(crate) fn place_of(&self, name: &str) -> Place {
        let (class, name) = name.rsplit_once("::").unwrap_or((self.stored_name(), name));
        let is = "";
        let found = places(&present(self), &[Declared { class, name, is }]);
        found.first().copied().unwrap_or(Place::Unknown)
    }
}

/// Collects the attributes, former attribute names and inheritance chain of a class of this
/// program.
pub(super) fn present(class: &ClassInfo) -> Present<'static> {
    let mut present = Present::default();
    // Each class lists the attributes of its base first, so only the rest are its own.
    for info in (class.blank)().line() {
        let Present {
            attributes,
            former,
            line,
        } = &mut present;
        line.push(info.stored_name());
        for (all, pairs) in [(attributes, info.attributes), (former, info.former)] {
            let own = pairs.get(all.len()..).unwrap_or_default();
            all.extend(own.iter().map(|&(name, is)| Declared {
                class: info.stored_name(),
                name,
                is,
            }));
        }
    }
    present
}

/// Formats a definition: the class name, followed by one line per attribute and migration.
pub(super) fn text<'a>(
    name: &'a str,
    attributes: impl Iterator<Item = Declared<'a>>,
    migrations: &[(&'a str, &'a str)],
) -> String {
    let mut text = name.to_owned();
    let mut last = name;
    for Declared { class, name, is } in attributes {
        if class != last {
            text.push('\n');
            text.push_str(class);
            last = class;
        }
        text.push('\n');
        text.push_str(name);
        text.push(' ');
        text.push_str(is);
    }
    for &(class, name) in migrations {
        if std::mem::replace(&mut last, class) != class {
            text.push('\n');
            text.push_str(class);
        }
        text.extend(['\n', MIGRATION_MARK]);
        text.push_str(name);
    }
    text
}

/// Parses the migrations in the definition of class `name`, each with the class that declares it.
pub(super) fn applied<'a>(
    name: &'a str,
    lines: impl Iterator<Item = &'a str>,
) -> Vec<(&'a str, &'a str)> {
    let (mut class, mut applied) = (name, Vec::new());
    for line in lines.filter(|line| !line.contains(' ')) {
        match line.strip_prefix(MIGRATION_MARK) {
            Some(migration) => applied.push((class, migration)),
            None => class = line,
        }
    }
    applied
}

/// Parses the attribute lines of the definition of class `name`.
pub(crate) fn stored<'a>(name: &'a str, lines: impl Iterator<Item = &'a str>) -> Vec<Declared<'a>> {
    let mut class = name;
    let mut stored = Vec::new();
    for line in lines {
        match line.split_once(' ') {
            Some((name, is)) => stored.push(Declared { class, name, is }),
            None => class = line,
        }
    }
    stored
}
