//! What the classes of a state were when it was written: the names and types of their attributes.
//!
//! A state outlives the text of its program. So it says once of each class, where an object of it
//! is written first, what its attributes are; every later object and edit refers to that
//! [`Definition`]. A program whose class is another one by now finds the attributes by their names:
//! their order is of no matter, new ones are zero, and numbers may have become wider. What does not
//! fit is refused, naming class, attribute and both types.
//!
//! Messages say the same of the objects in them, because programs of different texts may talk. What
//! the reader does not know of such a copy it leaves out.
//!
//! Invariant: [`Definitions`] are part of the replicated state, in the order in which deltas
//! brought them, so that a number means the same on every replica.

mod classes;
mod origin;
mod types;

use super::Damaged;
use super::class::ClassInfo;
use super::graph::Decoder;
use super::surplus::Surplus;
use crate::schema::{Attribute, Misfit, Place, Schema, places, steps};
pub(super) use crate::schema::{Step, Type};
use crate::wire::{Reader, Writer};
pub(super) use classes::Classes;
use origin::{present, stored, text};
use std::collections::BTreeMap;
use std::sync::Arc;
pub(super) use types::{convert, convert_edit, pass};

/// The first line of a definition that holds the [rules](super::rules) of a program in place of a
/// class. No object refers to it.
pub(super) const RULES_MARK: &str = "=";

/// A class as some program had it.
#[derive(Debug)]
pub(super) struct Definition {
    /// Its name, and a line for each attribute, with its name and type.
    text: String,
    /// The text with the names that this program has for its classes, if they differ.
    translated: Option<String>,
    /// Its number in this program, or why it has none.
    number: Result<u32, String>,
    /// How its objects are read, or why they cannot be; none if the class is as it was.
    reading: Result<Option<Reading>, String>,
    /// The types of its attributes, if this program lacks the class.
    foreign: Option<Vec<Type>>,
}

/// How objects of a class are read that was another one.
#[derive(Debug)]
pub(super) struct Reading {
    /// What becomes of each stored attribute.
    pub steps: Vec<Step>,
    /// The attributes that are new.
    pub new: Vec<Begun>,
    /// The differences that the host logs if it meets such an object.
    pub warnings: Vec<String>,
    /// The attributes that this program lacks, if the stored class has all the others.
    pub surplus: Option<Surplus>,
}

/// Where objects come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The state of a server: nothing may be lost.
    State,
    /// A message.
    Message,
}

/// The definitions that a state or a message has brought so far.
#[derive(Clone)]
pub(super) struct Definitions {
    classes: Arc<Classes>,
    source: Source,
    all: Vec<Arc<Definition>>,
    /// Those that are as in this program, by the numbers of their classes.
    own: BTreeMap<u32, usize>,
    /// The last one of each class.
    last: BTreeMap<u32, usize>,
    /// The place of the rules that were recorded last.
    rules: Option<usize>,
}

/// The texts of all classes of the program with this schema, in the order of their numbers.
pub(crate) fn texts_of(schema: &Schema) -> Vec<String> {
    let own = schema.classes.iter().map(|class| {
        let attributes = class.attributes.iter();
        text(class.stored_name(), attributes.map(Attribute::declared))
    });
    Classes::of(&[]).texts().into_iter().chain(own).collect()
}

fn text_of(class: &ClassInfo) -> String {
    text(class.stored_name(), present(class).attributes.into_iter())
}

impl Definition {
    pub fn new(text: &str, classes: &Classes, source: Source) -> Self {
        let translated = classes.translated(text);
        let mut lines = translated.split('\n');
        let name = lines.next().unwrap_or_default();
        let number = classes.number(name);
        let class = number.and_then(|number| classes.at(number));
        let types = || {
            stored(name, lines.clone())
                .iter()
                .map(|it| Type::parse(it.is))
                .collect()
        };
        let foreign = class.map_or_else(types, |_| None);
        let reading = class.map(|class| Reading::new(class, lines, source));
        let missing = || match source {
            Source::State => format!(
                "class `{name}` was stored, and this program has none of this name: declare it again, \
                 or write `was {name}` behind its new name"
            ),
            Source::Message => format!("this program has no class `{name}`"),
        };
        Self {
            text: text.to_owned(),
            number: number.ok_or_else(missing),
            reading: reading.transpose(),
            foreign,
            translated: (translated != text).then_some(translated),
        }
    }

    fn translated(&self) -> &str {
        self.translated.as_deref().unwrap_or(&self.text)
    }

    /// How its objects are read; none if the class is as it was.
    pub fn reading(&self) -> Result<Option<&Reading>, Damaged> {
        let reading = self.reading.as_ref().map(Option::as_ref);
        reading.map_err(|why| Damaged::unfit(why.as_str()))
    }

    /// The types of its attributes, if this program lacks the class.
    pub fn foreign(&self) -> Option<&[Type]> {
        self.foreign.as_deref()
    }

    /// What this program calls the class.
    pub fn number(&self) -> Result<u32, Damaged> {
        let number = self.number.as_ref().copied();
        number.map_err(|why| Damaged::unfit(why.as_str()))
    }
}

impl Reading {
    fn new<'a>(
        class: &'static ClassInfo,
        lines: impl Iterator<Item = &'a str>,
        source: Source,
    ) -> Result<Self, String> {
        let steps = steps(&present(class), &stored(class.stored_name(), lines));
        let ignored = steps.iter().filter_map(|step| match step {
            Err(Misfit::Gone { class, name, .. }) => Some(format!(
                "a message has the attribute `{name}` of class `{class}`, which this program lacks and ignores"
            )),
            _ => None,
        });
        let mut warnings: Vec<String> = ignored.collect();
        let surplus = surplus(class, &steps).filter(|_| source == Source::State);
        let steps = steps.into_iter().map(|step| match source {
            Source::State if surplus.is_some() => step.or_else(in_message),
            Source::State => {
                step.map_err(|misfit| format!("{}: {}", misfit.what(), misfit.advice()))
            }
            Source::Message => step.or_else(in_message),
        });
        let steps: Vec<Step> = steps.collect::<Result<_, String>>()?;
        let new = (0..).zip(class.attributes);
        let new = new.filter(|(place, _)| steps.iter().all(|step| step.place() != Some(*place)));
        let objects = match source {
            Source::State => "stored objects",
            Source::Message => "objects from another version of the program",
        };
        let initialised = new
            .clone()
            .filter(|(place, _)| class.initialised.contains(place));
        warnings.extend(initialised.map(|(_, (name, _))| {
            format!(
                "the new attribute `{name}` of class `{}` is 0, empty or null in {objects}: they do not \
                 get its initial value",
                class.name
            )
        }));
        let new = new.filter_map(|(place, (_, ty))| Some((place, types::start(ty, ty)?)));
        Ok(Self {
            new: new.collect(),
            steps,
            warnings,
            surplus,
        })
    }
}

/// The attributes that were added to a class; none if it was also changed in another way.
fn surplus(class: &ClassInfo, steps: &[Result<Step, Misfit>]) -> Option<Surplus> {
    let misfits: Vec<&Misfit> = steps.iter().filter_map(|it| it.as_ref().err()).collect();
    let first = misfits.first()?;
    let attributes = misfits.iter().map(|misfit| match misfit {
        Misfit::Gone {
            class, name, was, ..
        } => Some(format!("{was} {class}::{name}")),
        Misfit::Changed { .. } | Misfit::Unknown { .. } => None,
    });
    // Otherwise an attribute may have been renamed.
    let has_all = steps.iter().flatten().filter_map(Step::place).count() == class.attributes.len();
    has_all.then_some(Surplus {
        reason: format!("{}: {}", first.what(), first.advice()),
        attributes: attributes.collect::<Option<_>>()?,
    })
}

/// An attribute that begins anew: its place, and its value as it is written.
pub(super) type Begun = (usize, Vec<u8>);

/// What begins anew in the objects of a class when the second definition follows the first: what
/// only one of them has. So a value does not depend on when its object was read last.
fn begun(class: &'static ClassInfo, before: &str, after: &str) -> Vec<Begun> {
    let present = present(class);
    let [before, after] = [before, after].map(|text| {
        let mut lines = text.split('\n');
        stored(lines.next().unwrap_or_default(), lines)
    });
    let [had, has] = [&before, &after].map(|stored| places(&present, stored));
    let all = (0..).zip(&present.attributes);
    let begun = all.filter_map(|(place, now)| {
        let at = Place::At(place);
        let new = has.iter().position(|one| *one == at);
        if had.contains(&at) == new.is_some() {
            return None;
        }
        let was = new.and_then(|new| after.get(new)).unwrap_or(now);
        Some((place, types::start(was.is, now.is)?))
    });
    begun.collect()
}

/// What becomes of an attribute of a message that a state would be refused for: one that the reader
/// does not know is left out, and a number may be of a wider type, if it is small enough.
fn in_message(misfit: Misfit) -> Result<Step, String> {
    let known = |ty: &str| Type::parse(ty).ok_or_else(|| format!("`{ty}` is no type"));
    match misfit {
        Misfit::Gone { was, .. } => Ok(Step::Dropped(known(&was)?)),
        Misfit::Changed {
            class,
            place,
            name,
            was,
            is,
        } => {
            let types = (known(&was)?, known(&is)?);
            if types.1.becomes(&types.0) {
                return Ok(Step::Converted(place, types));
            }
            Err(format!(
                "`{name}` of class `{class}` is `{was}` there, and `{is}` here"
            ))
        }
        Misfit::Unknown { ty } => Err(format!("`{ty}` is no type")),
    }
}

impl Definitions {
    /// None yet, for a state of a program with these classes.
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

    /// None yet, for a message of the same program.
    pub fn of_message(&self) -> Self {
        Self {
            source: Source::Message,
            ..Self::none(&self.classes)
        }
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// Forgets what a command brought that is taken back.
    pub fn truncate(&mut self, count: usize) {
        if count >= self.all.len() {
            return;
        }
        let mut all = std::mem::take(&mut self.all);
        all.truncate(count);
        (self.own, self.last, self.rules) = Default::default();
        all.into_iter().for_each(|definition| self.push(definition));
    }

    /// The classes of the state that are others in this program, with their last definitions.
    fn changed(&self) -> impl Iterator<Item = (u32, &Definition)> {
        let changed = self.last.iter();
        let changed = changed.filter(|(number, place)| self.own.get(number) != Some(place));
        changed.filter_map(|(number, place)| Some((*number, self.all.get(*place)?.as_ref())))
    }

    /// The definitions of a class from the last one among the first `count` on, the newest first.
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

    /// Whether the last definition of every stored class is that of this program.
    pub fn are_all_own(&self) -> bool {
        self.changed().next().is_none()
    }

    /// What no definition has yet begins as in this program: another one may have left its own
    /// start values in a snapshot.
    pub fn unwritten(&self) -> Vec<(u32, Vec<Begun>)> {
        let changed = self.changed().filter_map(|(number, last)| {
            let (class, own) = (self.classes.at(number)?, self.classes.definition(number)?);
            Some((number, begun(class, last.translated(), &own.text)))
        });
        changed.collect()
    }

    /// Says which classes of the state are others in this program: their objects follow this
    /// definition from here on.
    pub fn write_changed(&mut self, mark: u8, to: &mut Writer) {
        let changed: Vec<u32> = self.changed().map(|(number, _)| number).collect();
        self.write_own(mark, &changed, to);
    }

    /// The same for those of these classes that the state has not defined yet.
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

    /// The warnings about the classes of the state that are others in this program.
    pub fn warnings(&self) -> BTreeMap<u32, Vec<String>> {
        let changed = self.changed().filter_map(|(number, last)| {
            let warnings = &last.reading().ok()??.warnings;
            (!warnings.is_empty()).then(|| (number, warnings.clone()))
        });
        changed.collect()
    }

    /// The rules under which the state was last changed; none if release 0.2.0 wrote all of it.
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

    /// Takes such a definition: the class, and what begins anew in its objects. What cannot be read
    /// of it matters once there is an object.
    pub fn read_changed(&mut self, text: &str) -> Option<(u32, Vec<Begun>)> {
        let definition = self.define(text);
        let number = definition.number().ok()?;
        let class = self.classes.at(number)?;
        let mut before = self.all.iter().rev().skip(1);
        let before = before.find(|one| one.number().ok() == Some(number))?;
        Some((
            number,
            begun(class, before.translated(), definition.translated()),
        ))
    }

    /// Says which class of this program an object has.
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

    /// Reads which class an object had.
    pub fn read(&mut self, from: &mut Reader<'_>) -> Result<Arc<Definition>, Damaged> {
        let place = usize::try_from(from.varint()?).unwrap_or(usize::MAX);
        let Some(place) = place.checked_sub(1) else {
            return Ok(self.define(from.str()?));
        };
        let known = self.all.get(place).cloned();
        known.ok_or_else(|| Damaged::new("a class that was not defined"))
    }

    /// Takes a definition, and says what [`Definitions::write`] would write for it.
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

    /// Appends the first ones.
    pub fn write_first(&self, count: usize, to: &mut Writer) {
        let first = self.all.get(..count).unwrap_or(&self.all);
        to.sequence(first, |to, definition| to.str(&definition.text));
    }

    /// Reads them again.
    pub fn read_first(classes: &Arc<Classes>, from: &mut Reader<'_>) -> Result<Self, Damaged> {
        let mut definitions = Self::none(classes);
        let count = from.count(1)?;
        for _ in 0..count {
            definitions.define(from.str()?);
        }
        Ok(definitions)
    }
}

/// Reads one attribute of another type, into bytes of the type that it has now.
pub(super) fn converted(
    types: &(Type, Type),
    is_edit: bool,
    from: &mut Decoder<'_>,
) -> Result<Vec<u8>, Damaged> {
    let mut to = Writer::new();
    if is_edit {
        convert_edit(&types.0, &types.1, from, &mut to)?;
    } else {
        convert(&types.0, &types.1, from, &mut to)?;
    }
    Ok(to.into_bytes())
}
