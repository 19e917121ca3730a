//! The attributes of a class with the classes that declare them, and how a definition says both.
//!
//! A class and those that it derives from may have attributes of the same name. So a line without a
//! type names the class that declares the attributes below it.

use crate::object::class::ClassInfo;
use crate::schema::{Declared, Place, Present, places};

impl ClassInfo {
    /// The present `class::attribute` of an attribute that was stored under this name, and may have
    /// been renamed or moved to another class since.
    pub(in crate::object) fn present_name(&self, stored: &str) -> Option<String> {
        let (class, name) = stored.rsplit_once("::")?;
        let present = present(self);
        let is = "";
        let [Place::At(place)] = places(&present, &[Declared { class, name, is }])[..] else {
            return None;
        };
        let now = present.attributes.get(place)?;
        Some(format!("{}::{}", now.class, now.name))
    }
}

/// A class of this program.
pub(super) fn present(class: &ClassInfo) -> Present<'static> {
    let mut present = Present::default();
    // Each class has those of its base first.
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

/// The text of a class: its name, and a line for each attribute.
pub(super) fn text<'a>(name: &'a str, attributes: impl Iterator<Item = Declared<'a>>) -> String {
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
    text
}

/// The attributes in these lines of the text of a class.
pub(super) fn stored<'a>(name: &'a str, lines: impl Iterator<Item = &'a str>) -> Vec<Declared<'a>> {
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
