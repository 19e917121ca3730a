//! The table of definitions to which the objects and edits of a state or a message refer by index.

use super::{Classes, Conversion, DefaultAttribute, Definition, RULES_MARK, Source, begun};
use crate::Damaged;
use crate::dropped::DroppedAttribute;
use cmsl_base::wire::{Reader, Writer};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The definitions that a state or a message has introduced so far.
#[derive(Clone)]
pub(crate) struct Definitions {
    classes: Arc<Classes>,
    source: Source,
    all: Vec<Arc<Definition>>,
    /// For each class number, the index of the definition that matches this program.
    own: BTreeMap<u32, usize>,
    /// For each class number, the index of the latest definition.
    last: BTreeMap<u32, usize>,
    /// The index of the latest rules.
    rules: Option<usize>,
}

/// The effect of a new definition on the objects of its class.
pub(crate) struct Redefinition {
    pub class: u32,
    /// The attributes to reset.
    pub begun: Vec<DefaultAttribute>,
    /// The dropped attributes of the previous definition and of the new one.
    pub dropped: [Vec<Arc<DroppedAttribute>>; 2],
}

impl Definitions {
    /// Returns an empty table for a state of a program with these classes.
    pub fn none(classes: &Arc<Classes>) -> Self {
        Self {
            classes: Arc::clone(classes),
            source: Source::State,
            all: Vec::new(),
            own: BTreeMap::new(),
            last: BTreeMap::new(),
            rules: None,
        }
    }

    /// Returns an empty table for a message of the same program.
    pub fn of_message(&self) -> Self {
        Self {
            source: Source::Message,
            ..Self::none(&self.classes)
        }
    }

    #[inline]
    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// Drops the definitions after the first `count`, when the command that added them is undone.
    pub fn truncate(&mut self, count: usize) {
        if count >= self.all.len() {
            return;
        }
        let mut all = std::mem::take(&mut self.all);
        all.truncate(count);
        (self.own, self.last, self.rules) = Default::default();
        all.into_iter().for_each(|definition| self.push(definition));
    }

    /// Returns the classes whose latest stored definition differs from this program's, each with
    /// that definition.
    fn changed(&self) -> impl Iterator<Item = (u32, &Definition)> {
        let changed = self.last.iter();
        let changed = changed.filter(|(number, place)| self.own.get(number) != Some(place));
        changed.filter_map(|(number, place)| Some((*number, self.all.get(*place)?.as_ref())))
    }

    /// Returns the definitions of `class`, newest first, back to and including the one that was
    /// current when the table had `count` entries.
    pub fn current(&self, class: u32, count: usize) -> Vec<&Definition> {
        let all = self.all.iter().enumerate().rev();
        let mut found = Vec::new();
        for (place, definition) in all.filter(|(_, it)| it.number.as_ref() == Ok(&class)) {
            found.push(definition.as_ref());
            if place < count {
                break;
            }
        }
        found
    }

    /// Returns the last definition of a class among the first `count`.
    pub fn latest(&self, class: u32, count: usize) -> Option<&Arc<Definition>> {
        let end = count.min(self.last.get(&class)? + 1);
        (self.all.get(..end)?.iter()).rfind(|it| it.number.as_ref() == Ok(&class))
    }

    /// Returns the numbers of the classes that have a definition.
    pub fn classes(&self) -> impl Iterator<Item = u32> {
        self.last.keys().copied()
    }

    /// Whether the last definition of every stored class is that of this program.
    pub fn are_all_own(&self) -> bool {
        self.changed().next().is_none()
    }

    /// Returns, per class, the attributes that this program has and the latest stored definition
    /// lacks. They must be reset after a snapshot is loaded, because it may hold the default values
    /// of another version of the program.
    pub fn pending_resets(&self) -> Vec<(u32, Vec<DefaultAttribute>)> {
        let changed = self.changed().filter_map(|(number, last)| {
            let (class, own) = (self.classes.at(number)?, self.classes.definition(number)?);
            let mut begun = begun(class, last.translated(), &own.text);
            // The old attributes keep their values until the migration has run.
            begun.retain(|(place, _)| *place < class.attributes.len());
            Some((number, begun))
        });
        changed.collect()
    }

    /// Writes this program's definition of each class whose stored definition differs. From then
    /// on, the objects of that class follow the new definition.
    pub fn write_changed(&mut self, mark: u8, to: &mut Writer) {
        let changed: Vec<u32> = self.changed().map(|(number, _)| number).collect();
        self.write_own(mark, &changed, to);
    }

    /// Writes this program's definition of each of `classes` that the state has not defined yet.
    pub fn write_undefined(&mut self, mark: u8, mut classes: Vec<u32>, to: &mut Writer) {
        classes.retain(|class| !self.last.contains_key(class));
        self.write_own(mark, &classes, to);
    }

    fn write_own(&mut self, mark: u8, classes: &[u32], to: &mut Writer) {
        for class in classes {
            if let Some(definition) = self.classes.definition(*class) {
                to.u8(mark);
                to.str(&definition.text);
                self.push(definition);
            }
        }
    }

    /// Returns, by class number, the warnings and the dropped attributes of the stored definitions that
    /// have any.
    pub fn warnings(&self) -> BTreeMap<u32, (Vec<String>, Vec<String>)> {
        let changed = self.changed().filter_map(|(number, last)| {
            let Conversion {
                warnings, dropped, ..
            } = last.reading().ok()??;
            let dropped = Vec::from_iter(dropped.iter().map(|it| it.name.clone()));
            (warnings.len() + dropped.len() > 0).then(|| (number, (warnings.clone(), dropped)))
        });
        changed.collect()
    }

    /// Returns the rules under which the state was last changed, or `None` if release 0.2.0 wrote
    /// the whole state.
    pub fn rules(&self) -> Option<&str> {
        Some(&self.all.get(self.rules?)?.text)
    }

    /// Records these rules, unless they are the last ones recorded.
    pub fn write_rules(&mut self, mark: u8, rules: &str, to: &mut Writer) {
        if self.rules() != Some(rules) {
            to.u8(mark);
            to.str(rules);
            self.define(rules);
        }
    }

    /// Adds a definition written by `write_changed`. Returns `None` unless it replaces another one. An
    /// incompatible definition is not an error until an object uses it.
    pub fn read_changed(&mut self, text: &str) -> Option<Redefinition> {
        let definition = self.define(text);
        let number = definition.number().ok()?;
        let class = self.classes.at(number)?;
        let mut before = self.all.iter().rev().skip(1);
        let before = before.find(|one| one.number().ok() == Some(number))?;
        Some(Redefinition {
            class: number,
            begun: begun(class, before.translated(), definition.translated()),
            dropped: [before, &definition].map(|it| it.dropped().to_vec()),
        })
    }

    /// Returns the class of the newest definition and the error, if this program lacks one of its
    /// migrations.
    pub fn unknown_migration(&self) -> Option<(u32, Damaged)> {
        let newest = self.all.last().filter(|it| it.lacks_migration)?;
        Some((newest.number().ok()?, newest.reading().err()?))
    }

    /// Writes a reference to a class of this program: the index of its definition plus one, or on
    /// first use 0 followed by the definition.
    pub fn write(&mut self, number: u32, to: &mut Writer) {
        if let Some(place) = self.own.get(&number) {
            to.length(place + 1);
            return;
        }
        to.length(0);
        match self.classes.definition(number) {
            Some(own) => {
                to.str(&own.text);
                self.push(own);
            }
            None => {
                to.str("");
                self.define("");
            }
        }
    }

    /// Reads a class reference written by `write`, and returns its definition.
    pub fn read(&mut self, from: &mut Reader<'_>) -> Result<Arc<Definition>, Damaged> {
        let place = usize::try_from(from.varint()?).unwrap_or(usize::MAX);
        let Some(place) = place.checked_sub(1) else {
            return Ok(self.define(from.str()?));
        };
        let known = self.all.get(place).cloned();
        known.ok_or_else(|| Damaged::new("a class that was not defined"))
    }

    /// Adds a definition, and returns the number by which [`Definitions::write`] would refer to it.
    pub fn define_next(&mut self, text: &str) -> usize {
        self.define(text);
        self.all.len()
    }

    fn define(&mut self, text: &str) -> Arc<Definition> {
        let own = self.classes.with_text(text);
        let other = || Arc::new(Definition::new(text, &self.classes, self.source));
        let definition = own.unwrap_or_else(other);
        self.push(Arc::clone(&definition));
        definition
    }

    fn push(&mut self, definition: Arc<Definition>) {
        if let Ok(number) = &definition.number {
            let place = self.all.len();
            if let Ok(None) = definition.reading {
                self.own.insert(*number, place);
            }
            self.last.insert(*number, place);
        }
        if definition.text.starts_with(RULES_MARK) {
            self.rules = Some(self.all.len());
        }
        self.all.push(definition);
    }

    /// Writes the first `count` definitions.
    pub fn write_first(&self, count: usize, to: &mut Writer) {
        let first = self.all.get(..count).unwrap_or(&self.all);
        to.sequence(first, |to, definition| to.str(&definition.text));
    }

    /// Reads the definitions written by `write_first`.
    pub fn read_first(classes: &Arc<Classes>, from: &mut Reader<'_>) -> Result<Self, Damaged> {
        let mut definitions = Self::none(classes);
        let count = from.count(1)?;
        for _ in 0..count {
            definitions.define(from.str()?);
        }
        Ok(definitions)
    }
}
