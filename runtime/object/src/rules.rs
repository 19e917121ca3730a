//! Records the inverses and invariants under which a state was written, and checks the state when a
//! version of the program with different ones loads it.
//!
//! A *relation* is an attribute that refers to other objects, and its *inverse* is the attribute
//! through which they must refer back. The *rules* of a server class are a string with one line for
//! each inverse and each invariant of the classes that its state can hold. A command that changes
//! the state records the rules among the stored class [definitions](super::definition) if they
//! differ from the last recorded ones. States of release 0.2.0 have no such record, so the check
//! never rejects them.
//!
//! Replicas under `protocol logical` must produce equal deltas whenever their programs have the
//! same fingerprint (hash) of the server's code. The rules therefore cover only classes on which
//! that fingerprint depends.

use super::Damaged;
use super::class::{ClassInfo, Object};
use super::definition::RULES_MARK;
use super::heap::{Heap, Marks};
use super::reference::Handle;
use super::tracer::{trace_value, trace_visible};
use cmsl_base::schema::Type;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the rules of a server class in a program with these classes.
pub(crate) fn of(server: &ClassInfo, classes: &[ClassInfo]) -> String {
    let mut lines = BTreeSet::new();
    let has_rules = |class: &ClassInfo| !class.inverses.is_empty() || !class.invariants.is_empty();
    if classes.iter().any(has_rules) {
        for class in storable(server, classes) {
            let inverses = class.inverses.iter();
            lines.extend(inverses.map(|(_, own, other)| inverse_line(class, own, other)));
            let invariants = class.invariants.iter();
            lines.extend(invariants.map(|(hash, _)| invariant_line(class, *hash)));
        }
    }
    let lines = lines.iter().map(|line| format!("\n{line}"));
    lines.fold(RULES_MARK.to_owned(), |text, line| text + &line)
}

fn inverse_line(class: &ClassInfo, own: &str, other: &str) -> String {
    format!("{} inverse {own} {other}", class.stored_name())
}

fn invariant_line(class: &ClassInfo, hash: u64) -> String {
    format!("{} invariant {hash:016x}", class.stored_name())
}

/// Returns the classes whose objects a server's state can hold. The result may contain duplicates.
pub(crate) fn storable<'a>(server: &'a ClassInfo, classes: &'a [ClassInfo]) -> Vec<&'a ClassInfo> {
    let mut families: BTreeMap<&str, Vec<&ClassInfo>> = BTreeMap::new();
    for class in classes {
        for base in (class.blank)().line() {
            families.entry(base.stored_name()).or_default().push(class);
        }
    }
    let (mut found, mut open) = (Vec::new(), vec![server]);
    while let Some(class) = open.pop() {
        found.push(class);
        for ty in class
            .attributes
            .iter()
            .filter_map(|(_, ty)| Type::parse(ty))
        {
            let named = ty.classes().into_iter();
            open.extend(named.filter_map(|name| families.remove(name)).flatten());
        }
    }
    found
}

/// Returns the handles in the attribute at index `place`.
pub(crate) fn references(object: &dyn Object, place: usize) -> Vec<Handle> {
    let mut handles = Vec::new();
    let mut number = 0;
    object.all(&mut |attribute| {
        if place == number {
            trace_value(attribute, &mut |handle| handles.push(handle));
        }
        number += 1;
    });
    handles
}

/// The objects of a state, by class number.
type Objects = BTreeMap<u32, Vec<Handle>>;

/// The objects to read in place of those with these ids.
type Copies = BTreeMap<u64, Handle>;

impl Heap {
    /// Checks the state against this program's rules, and adds a warning for each invariant and
    /// initial value that is newer than the stored objects.
    ///
    /// # Errors
    /// Fails if stored relations contradict an inverse that is new in this program.
    pub(crate) fn review(&mut self, rules: &str) -> Result<(), Damaged> {
        let recorded = self.definitions.rules().map(str::to_owned);
        let known = self.with_present_names(recorded.as_deref().unwrap_or_default());
        let outdated = self.definitions.warnings();
        let mut new = rules.lines().skip(1).filter(|line| !known.contains(*line));
        let has_new = new.any(|line| recorded.is_some() || line.contains(" inverse "));
        if !has_new && outdated.is_empty() {
            return Ok(());
        }
        let (present, before) = (Copies::new(), self.before_images());
        let objects = self.reachable(&present);
        let mut inverses = BTreeSet::new();
        for (&number, handles) in &objects {
            let Some(class) = self.class_at(number) else {
                continue;
            };
            let (warnings, dropped) = outdated.get(&number).cloned().unwrap_or_default();
            warnings.iter().for_each(|it| self.warnings.add(it));
            for name in dropped {
                let (class, count) = (class.name, handles.len());
                let values = if count == 1 { "value" } else { "values" };
                self.warnings.add(&format!(
                    "`drop {name}` in class `{class}` discards {count} stored {values}"
                ));
            }
            for (hash, text) in class.invariants {
                if recorded.is_some() && !known.contains(&*invariant_line(class, *hash)) {
                    self.warnings.add(&format!(
                        "the invariant `{text}` of class `{}` is new or changed: methods raise \
                         invariant_failed if they change a stored object that violates it",
                        class.name
                    ));
                }
            }
            for &(_, own, other) in class.inverses {
                if !known.contains(&*inverse_line(class, own, other)) {
                    inverses.extend([own, other]);
                }
            }
        }
        // Prepared blocks may still be aborted.
        let restored = || {
            let objects = (!before.is_empty()).then(|| self.reachable(&before))?;
            self.one_sided(&objects, &before, &inverses)
        };
        let Some((own, other)) = self
            .one_sided(&objects, &present, &inverses)
            .or_else(restored)
        else {
            return Ok(());
        };
        let what = format!("`{own}` and `{other}` are inverses, but disagree in stored objects");
        if recorded.is_none() {
            self.warnings.add(&what);
            return Ok(());
        }
        Err(Damaged::unfit(format!(
            "{what}: remove `inverse`, or first make both sides agree with the previous program"
        )))
    }

    /// Returns the lines of the recorded rules. Relations may have been renamed since, so each line
    /// that describes an inverse is also included with this program's names for the two relations.
    fn with_present_names(&self, recorded: &str) -> BTreeSet<String> {
        let inverses = recorded.lines().filter_map(|line| {
            let (class, relations) = line.split_once(" inverse ")?;
            let class = self.class_at(self.class_number(class)?)?;
            Some((class, relations.split_once(' ')?))
        });
        // Both sides of an inverse have a line, so this finds the names of both.
        let names = inverses.clone();
        let names = names.filter_map(|(class, (own, _))| Some((own, class.present_name(own)?)));
        let names: BTreeMap<&str, String> = names.collect();
        let inverses = inverses.filter_map(|(class, (own, other))| {
            Some(inverse_line(class, names.get(own)?, names.get(other)?))
        });
        recorded
            .lines()
            .map(str::to_owned)
            .chain(inverses)
            .collect()
    }

    /// Returns the objects reachable from the root. Garbage is excluded, because it may violate any
    /// rule.
    fn reachable(&self, copies: &Copies) -> Objects {
        let (mut met, mut objects) = (Marks::default(), Objects::new());
        // Consecutive objects often have the same class.
        let mut last: Option<(&str, Option<u32>)> = None;
        let mut open: Vec<Handle> = self.root().into_iter().collect();
        while let Some(handle) = open.pop() {
            if met.insert(handle)
                && let Some(object) = self.object(*copies.get(&handle.id).unwrap_or(&handle))
            {
                let name = object.class_name();
                let known = last.filter(|(known, _)| std::ptr::eq(*known, name));
                let (_, class) =
                    *last.insert(known.unwrap_or_else(|| (name, self.class_number(name))));
                if let Some(class) = class {
                    trace_visible(object, &mut |next| open.push(next));
                    objects.entry(class).or_default().push(handle);
                }
            }
        }
        objects
    }

    /// Finds one of `relations` in which an object has a member that does not refer back to it.
    /// Returns the names of that relation and its inverse.
    fn one_sided(
        &self,
        objects: &Objects,
        copies: &Copies,
        relations: &BTreeSet<&str>,
    ) -> Option<(&'static str, &'static str)> {
        let mut links: BTreeMap<(&str, &str), BTreeSet<(u64, u64)>> = BTreeMap::new();
        for (class, handles) in objects {
            let inverses = self
                .class_at(*class)
                .map_or(&[][..], |class| class.inverses);
            for &(place, own, other) in inverses.iter().filter(|it| relations.contains(it.1)) {
                let pairs = links.entry((own, other)).or_default();
                for handle in handles {
                    let object = self.object(*copies.get(&handle.id).unwrap_or(handle));
                    let members = object.map(|it| references(it, place));
                    let members = members.into_iter().flatten();
                    pairs.extend(members.map(|member| (handle.id, member.id)));
                }
            }
        }
        let broken = links.iter().find(|((own, other), pairs)| {
            let back = links.get(&(*other, *own));
            let refers_back =
                |(from, to): &(u64, u64)| back.is_some_and(|it| it.contains(&(*to, *from)));
            !pairs.iter().all(refers_back)
        });
        broken.map(|(relation, _)| *relation)
    }
}

#[cfg(test)]
mod tests;
