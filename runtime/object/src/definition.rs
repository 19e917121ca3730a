//! Stored class definitions: the attribute names and types that a class had when it was written.
//!
//! A server's state outlives the version of the program that wrote it. It therefore stores a
//! [`Definition`] of each class along with the first object of that class. Later objects and
//! *edits* (changes to one attribute, in a delta) refer to that definition.
//!
//! *This program* means the version that is running. If its class differs from the definition,
//! attributes are matched by name: their order does not matter, new attributes are zero, and
//! numeric types may be wider. Any other change is rejected with an error that names the class, the
//! attribute and both types, unless a [migration](crate::migration) reads the attribute.
//!
//! Messages (arguments and replies) carry definitions too, because different versions of a program
//! may call each other. The reader of a message ignores attributes that it lacks.
//!
//! Invariant: [`Definitions`] are part of the replicated state, in the order in which deltas added
//! them, so an index refers to the same definition on every replica.

mod classes;
mod form;
mod narrowing;
mod origin;
mod table;
mod types;

use super::Damaged;
use super::class::ClassInfo;
use super::dropped::DroppedAttribute;
use super::graph::Decoder;
use super::surplus::Surplus;
pub(crate) use classes::Classes;
use cmsl_base::schema::migration::{Migration, Mismatch, Pending};
use cmsl_base::schema::{Attribute, Declared, Misfit, Place, Present, Schema, places, steps};
pub(crate) use cmsl_base::schema::{Step, Type};
use cmsl_base::wire::Writer;
use form::Form;
pub(crate) use origin::stored;
use origin::{applied, present, text};
use std::sync::Arc;
pub(crate) use table::Definitions;
pub(crate) use types::{convert, convert_edit, default_value, skip_value};

/// The first line of a pseudo-definition that holds a program's [rules](super::rules), meaning its
/// invariants and inverse relations, instead of a class. No object refers to such a definition.
pub(crate) const RULES_MARK: &str = "=";

/// A class as some version of the program declared it.
#[derive(Debug)]
pub(crate) struct Definition {
    /// The class name, followed by one line per attribute with its name and type.
    text: String,
    /// `text` with class names replaced by those that this program uses, if any differ.
    translated: Option<String>,
    /// The class number in this program, or the error if this program lacks the class.
    number: Result<u32, String>,
    /// The conversion for objects stored with this definition, or the error if they are
    /// incompatible with this program. `None` if the class is unchanged or this program lacks it.
    reading: Result<Option<Conversion>, String>,
    /// The attribute types, if this program lacks the class.
    foreign: Option<Vec<Type>>,
    /// Whether `reading` is an error because of the migrations.
    lacks_migration: bool,
}

/// The conversion from a stored definition to this program's version of the class.
#[derive(Debug)]
pub(crate) struct Conversion {
    /// The action for each stored attribute.
    pub steps: Vec<Step>,
    /// The attributes that the stored class lacks, with their default values.
    pub new: Vec<DefaultAttribute>,
    /// The warnings that the host logs if it finds an object with the stored definition.
    pub warnings: Vec<String>,
    /// The stored attributes that this program lacks. Set only for a state, and only if the class
    /// has no new attribute and no other incompatible change.
    pub surplus: Option<Surplus>,
    /// The stored attributes that a `drop` discards. Set only for a state.
    pub dropped: Vec<Arc<DroppedAttribute>>,
    /// The index in `steps` of each of `dropped`.
    dropped_places: Vec<usize>,
    /// The migrations that the objects need, as indices among those of the class and its bases.
    pub pending: Vec<usize>,
    pub form: Form,
}

/// The origin of decoded objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A server's state, from which no data may be lost.
    State,
    /// A message, whose unknown attributes are ignored.
    Message,
}

/// Returns the definition strings of all classes of the program with this schema, by class number.
pub fn texts_of(schema: &Schema) -> Vec<String> {
    let own = schema.classes.iter().map(|class| {
        let attributes = class.attributes.iter();
        let migrations = class
            .migrations
            .iter()
            .map(|(class, name)| (&**class, &**name));
        let migrations = Vec::from_iter(migrations);
        text(
            class.stored_name(),
            attributes.map(Attribute::declared),
            &migrations,
        )
    });
    Classes::of(&[]).texts().into_iter().chain(own).collect()
}

/// Returns the class with this name, and its definition.
#[must_use]
pub fn described_class(code: &super::Code, name: &str) -> Option<(&'static ClassInfo, String)> {
    let predefined = super::PREDEFINED
        .iter()
        .chain([&<super::OutcomeUnknown as super::Class>::INFO]);
    let class = code
        .classes
        .iter()
        .chain(predefined)
        .find(|it| it.name == name)?;
    Some((class, text_of(class)))
}

fn text_of(class: &ClassInfo) -> String {
    let migrations = class.declared_migrations();
    let marks = Vec::from_iter(migrations.iter().map(|it| (it.class, it.mark())));
    let migrations = Vec::from_iter(marks.iter().map(|(class, mark)| (*class, &**mark)));
    text(
        class.stored_name(),
        present(class).attributes.into_iter(),
        &migrations,
    )
}

/// The parsed text of a definition.
struct Stored<'a> {
    attributes: Vec<Declared<'a>>,
    applied: Vec<(&'a str, &'a str)>,
}

impl<'a> Stored<'a> {
    fn parse(text: &'a str) -> Self {
        let mut lines = text.split('\n');
        let name = lines.next().unwrap_or_default();
        Self {
            attributes: stored(name, lines.clone()),
            applied: applied(name, lines),
        }
    }

    fn pending<'m>(
        &self,
        class: &Present<'_>,
        migrations: &'m [Migration<'m>],
    ) -> Result<Pending<'m>, Mismatch> {
        Pending::of(migrations, &self.applied, &class.line)
    }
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
        let parsed = Stored::parse(&translated);
        let reading = class.map(|class| Conversion::new(class, &parsed, source));
        let lacks_migration = class.is_some_and(|class| {
            let migrations = class.declared_migrations();
            source == Source::State && parsed.pending(&present(class), &migrations).is_err()
        });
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
            lacks_migration,
            translated: (translated != text).then_some(translated),
        }
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    fn translated(&self) -> &str {
        self.translated.as_deref().unwrap_or(&self.text)
    }

    /// Returns the conversion for objects stored with this definition, or `None` if the class is
    /// unchanged or this program lacks it.
    pub fn reading(&self) -> Result<Option<&Conversion>, Damaged> {
        let reading = self.reading.as_ref().map(Option::as_ref);
        reading.map_err(|why| Damaged::unfit(why.as_str()))
    }

    /// Like `reading`, but also returns `None` if the class is incompatible.
    pub fn conversion(&self) -> Option<&Conversion> {
        self.reading.as_ref().ok()?.as_ref()
    }

    /// Returns the [migrations](Conversion::pending) that the objects with this definition need.
    pub fn pending(&self) -> &[usize] {
        self.conversion().map_or(&[], |it| &it.pending)
    }

    pub fn dropped(&self) -> &[Arc<DroppedAttribute>] {
        self.conversion().map_or(&[], |it| &it.dropped)
    }

    /// Returns the attribute types if this program lacks the class.
    pub fn foreign(&self) -> Option<&[Type]> {
        self.foreign.as_deref()
    }

    /// Returns the class number in this program.
    pub fn number(&self) -> Result<u32, Damaged> {
        let number = self.number.as_ref().copied();
        number.map_err(|why| Damaged::unfit(why.as_str()))
    }
}

impl Conversion {
    /// Returns the stored attribute with this index, if a `drop` discards it from a state.
    pub fn dropped_at(&self, place: usize) -> Option<&Arc<DroppedAttribute>> {
        (self.dropped).get(self.dropped_places.iter().position(|it| *it == place)?)
    }

    fn new(class: &'static ClassInfo, stored: &Stored<'_>, source: Source) -> Result<Self, String> {
        let (present, migrations) = (present(class), class.declared_migrations());
        let pending = stored.pending(&present, &migrations);
        let pending = pending.map_err(|why| match source {
            Source::State => format!("{}: {}", why.what, why.advice),
            Source::Message => other_migrations(&why.class, &why.name),
        })?;
        let Some(first) = pending.indices.first().and_then(|it| migrations.get(*it)) else {
            return Self::of_attributes(class, &present, stored, source);
        };
        let present = pending.extend(present);
        let mut conversion = Self::of_attributes(class, &present, stored, source)?;
        if let Some(surplus) = conversion.surplus {
            return Err(surplus.reason);
        }
        // The migrations can give the new attributes their values.
        conversion.warnings = form::unfed(&present, first.name, &conversion.steps);
        conversion.pending.clone_from(&pending.indices);
        Ok(conversion)
    }

    fn of_attributes(
        class: &'static ClassInfo,
        present: &Present<'_>,
        stored: &Stored<'_>,
        source: Source,
    ) -> Result<Self, String> {
        let steps = steps(present, &stored.attributes);
        let all = stored.attributes.iter().zip(&steps).enumerate();
        let dropped = all.filter_map(|(place, (was, step))| match (step, source) {
            (Ok(Step::Dropped(ty)), Source::State) => {
                Some((place, DroppedAttribute::new(*was, ty.clone())))
            }
            _ => None,
        });
        let (dropped_places, dropped) = dropped.unzip();
        let ignored = steps.iter().filter_map(|step| match step {
            Err(Misfit::Gone { class, name, .. }) => Some(format!(
                "ignoring attribute `{name}` of class `{class}` in a message: this program has no \
                 such attribute"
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
        let new = (0..).zip(&present.attributes);
        let new = new.filter(|(place, _)| steps.iter().all(|step| step.place() != Some(*place)));
        let objects = match source {
            Source::State => "stored objects",
            Source::Message => "objects from another version of the program",
        };
        let initialised = new
            .clone()
            .filter(|(place, _)| class.initialised.contains(place));
        warnings.extend(initialised.map(|(_, Declared { name, .. })| {
            format!(
                "the new attribute `{name}` of class `{}` is 0, empty or null in {objects}: they do not \
                 get its initial value",
                class.name
            )
        }));
        let new = new.filter_map(|(place, it)| Some((place, types::start(it.is, it.is)?)));
        Ok(Self {
            new: new.collect(),
            form: Form::new(present, stored, &steps),
            steps,
            warnings,
            surplus,
            dropped,
            dropped_places,
            pending: Vec::new(),
        })
    }
}

/// Returns the error for an object in a message whose attributes would be misunderstood.
pub(crate) fn other_migrations(class: &str, name: &str) -> String {
    format!("the two programs differ in the migration `{name}` of class `{class}`")
}

/// Returns the stored attributes that `class` lacks. Returns `None` if there are none, or if the
/// class also has a new attribute or another incompatible change.
fn surplus(class: &ClassInfo, steps: &[Result<Step, Misfit>]) -> Option<Surplus> {
    let misfits: Vec<&Misfit> = steps.iter().filter_map(|it| it.as_ref().err()).collect();
    let first = misfits.first()?;
    let attributes = misfits.iter().map(|misfit| match misfit {
        Misfit::Gone {
            class, name, was, ..
        } => Some(format!("{was} {class}::{name}")),
        Misfit::Changed { .. } | Misfit::Unknown { .. } => None,
    });
    // If this program also has an attribute that was not stored, the change may be a rename.
    let has_all = steps.iter().flatten().filter_map(Step::place).count() == class.attributes.len();
    has_all.then_some(Surplus {
        reason: format!("{}: {}", first.what(), first.advice()),
        attributes: attributes.collect::<Option<_>>()?,
    })
}

/// An attribute to reset: its index and its encoded default value.
pub(crate) type DefaultAttribute = (usize, Vec<u8>);

/// Returns the attributes of `class` that must be reset to their defaults when definition `after`
/// replaces `before`: those that only one of the two definitions has. Without the reset, a replica
/// that kept an object in memory and one that decoded it from a snapshot could hold different
/// values.
fn begun(class: &'static ClassInfo, before: &str, after: &str) -> Vec<DefaultAttribute> {
    let (present, migrations) = (present(class), class.declared_migrations());
    let [before, after] = [before, after].map(Stored::parse);
    let pending = [&before, &after].map(|stored| stored.pending(&present, &migrations));
    let [Ok(was_pending), Ok(is_pending)] = &pending else {
        // No object can be read with such a definition.
        return Vec::new();
    };
    let had = places(&was_pending.extend(present.clone()), &before.attributes);
    let (present, after) = (is_pending.extend(present), after.attributes);
    let has = places(&present, &after);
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

/// Resolves a mismatch between the sender's class and this program's class in a message. The rules
/// are looser than for a state: an unknown attribute is dropped, and a number of a wider type is
/// accepted if its value fits.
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

/// Reads a value or an edit of type `types.0`, and re-encodes it as type `types.1`.
pub(crate) fn converted(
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
