//! The schema of a program (its stored classes and public methods), and the rules for reading
//! stored data after the program was edited.
//!
//! [`steps`] is the only implementation of those rules. A host applies it when it reads a state,
//! and the `cmsl` command applies it to predict what a host would do. This module therefore depends
//! on neither states nor hosts.
//!
//! In the source code of a program, `was` gives the former name of a renamed class or attribute,
//! and `drop` declares that an attribute was removed on purpose. The *stored name* of a class is
//! its oldest name, under which all versions of the program store it.

mod file;
mod http;
pub mod migration;
mod signature;
mod types;

pub use file::{Attribute, Class, Enumeration, FORMAT, Invariant, Method, Schema};
pub use http::{HttpItem, HttpValue};
pub use signature::Signature;
pub use types::{Kind, Type, with_class_names};
pub use types::{place_of, whole};

/// An attribute, or a former name of an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declared<'a> {
    /// The class that declares the attribute, which may be a base class.
    pub class: &'a str,
    /// The name of the attribute, or the former name.
    pub name: &'a str,
    /// The type of the attribute. For a former name: the current name, or an empty string if the
    /// attribute was dropped.
    pub is: &'a str,
}

/// A class as the current program declares it.
#[derive(Clone, Debug, Default)]
pub struct Present<'a> {
    /// The attributes, inherited ones first.
    pub attributes: Vec<Declared<'a>>,
    /// The former names of attributes, from `was` and `drop`.
    pub former: Vec<Declared<'a>>,
    /// The stored names of the base classes, followed by that of the class itself.
    pub line: Vec<&'a str>,
}

/// The type with which an attribute is stored if a `drop` has discarded its value.
pub const DISCARDED: &str = "void";

/// The conversion of one stored attribute. The number is the attribute's index in the current class.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// The type is unchanged.
    Taken(usize),
    /// The values are converted from the first type to the second.
    Converted(usize, (Type, Type)),
    /// The attribute was dropped. Its type is needed to skip the stored values.
    Dropped(Type),
}

impl Step {
    /// Returns the attribute's index in the current class, or `None` if it was dropped.
    #[must_use]
    pub fn place(&self) -> Option<usize> {
        match self {
            Self::Taken(place) | Self::Converted(place, _) => Some(*place),
            Self::Dropped(_) => None,
        }
    }
}

/// A reason why the current program cannot read stored objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Misfit {
    /// An attribute was removed without `was` or `drop`.
    Gone {
        /// The class that declared the attribute.
        class: String,
        /// The name of the attribute.
        name: String,
        /// The stored type.
        was: String,
        /// The class that inherited the attribute, if it no longer derives from `class`.
        heir: Option<String>,
    },
    /// The stored values of an attribute cannot be converted to its current type.
    Changed {
        /// The class that declares the attribute now.
        class: String,
        /// The attribute's index in the current class.
        place: usize,
        /// The current name of the attribute.
        name: String,
        /// The stored type.
        was: String,
        /// The current type.
        is: String,
    },
    /// A stored type that this release cannot parse.
    Unknown {
        /// The type as stored.
        ty: String,
    },
}

impl Misfit {
    /// Describes the problem.
    #[must_use]
    pub fn what(&self) -> String {
        // A stored type marks the predefined names that a class could also have, as in `::decimal`,
        // and the generic types that release 0.3.0 lacks, as in `optional<int>!`.
        let marked = self.with_stored_types();
        marked
            .replace("`::", "`")
            .replace("<::", "<")
            .replace(" ::", " ")
            .replace(">!", ">")
    }

    fn with_stored_types(&self) -> String {
        match self {
            Self::Gone {
                class,
                name,
                was,
                heir: Some(heir),
            } => format!(
                "class `{heir}` was stored with `{was} {name}` of class `{class}`, which is no \
                 longer its base"
            ),
            Self::Gone {
                class,
                name,
                was,
                heir: None,
            } => {
                format!("class `{class}` was stored with `{was} {name}`, which it no longer has")
            }
            Self::Changed {
                class, name, was, ..
            } if was == DISCARDED => {
                format!("class `{class}` was stored after a `drop` had discarded `{name}`")
            }
            Self::Changed {
                class,
                name,
                was,
                is,
                ..
            } if let Some((migration, name)) = migration::old_attribute(name) => format!(
                "class `{class}` was stored with `{was} {name}`, but the migration `{migration}` \
                 reads `{is} {name}`"
            ),
            Self::Changed {
                class,
                name,
                was,
                is,
                ..
            } => format!(
                "class `{class}` was stored with `{was} {name}`, and now has `{is} {name}`, which \
                 is an incompatible type"
            ),
            Self::Unknown { ty } => format!("a class was stored with the unknown type `{ty}`"),
        }
    }

    /// Describes how to fix the problem.
    #[must_use]
    pub fn advice(&self) -> String {
        match self {
            Self::Gone {
                class,
                name,
                heir: Some(heir),
                ..
            } => format!(
                "derive `{heir}` from `{class}` again, or write `drop {name};` in `{heir}` to \
                 discard these values"
            ),
            Self::Gone { name, .. } => format!(
                "write `was {name}` after the attribute that holds these values now, or `drop \
                 {name};` in the class to discard them, or convert them in a `migration`"
            ),
            Self::Changed { was, .. } if was == DISCARDED => {
                "keep the `drop`, or restore a backup from before it".to_owned()
            }
            Self::Changed { name, .. } if migration::old_attribute(name).is_some() => {
                "give the parameter the type with which the attribute was stored".to_owned()
            }
            Self::Changed { name, .. } => format!(
                "restore the old type, or convert the values in a `migration` that has the old \
                 `{name}` as its parameter"
            ),
            Self::Unknown { .. } => "use the release that stored it".to_owned(),
        }
    }
}

/// Returns the conversion of each stored attribute, in the order of `stored`.
#[must_use]
pub fn steps(class: &Present<'_>, stored: &[Declared<'_>]) -> Vec<Result<Step, Misfit>> {
    let found = places(class, stored);
    let steps = stored.iter().zip(found);
    steps.map(|(was, found)| step(class, *was, found)).collect()
}

/// Returns the index of the first parameter in `new` whose name had another position in `old`. A
/// parameter whose name is not in `old` was merely renamed, and does not count as moved.
#[must_use]
pub fn moved_parameter<T: PartialEq>(old: &[T], new: &[T]) -> Option<usize> {
    let mut pairs = new.iter().zip(old);
    pairs.position(|(name, before)| name != before && old.contains(name))
}

/// The attribute of the current class that receives the values of a stored attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// The attribute with this index.
    At(usize),
    /// None, because the class has a `drop` for the stored attribute.
    Dropped,
    /// The class does not mention the stored attribute.
    Unknown,
}

/// Matches stored attributes with those of the current class. A class and its base may each have an
/// attribute of the same name, so the first pass matches only within the declaring class. The
/// second pass looks for the remaining attributes in the other classes, to which they may have
/// moved.
pub fn places(class: &Present<'_>, stored: &[Declared<'_>]) -> Vec<Place> {
    let mut taken = vec![false; class.attributes.len()];
    let mut found = vec![Place::Unknown; stored.len()];
    for is_moved in [false, true] {
        for (was, found) in stored.iter().zip(&mut found) {
            if *found != Place::Unknown {
                continue;
            }
            let mut former = class.former.iter();
            let former =
                former.find(|one| one.name == was.name && (is_moved || one.class == was.class));
            let (owner, name) = match former {
                Some(Declared { is: "", .. }) => {
                    *found = Place::Dropped;
                    continue;
                }
                Some(former) => (Some(former.class), former.is),
                None => (Some(was.class).filter(|_| !is_moved), was.name),
            };
            let mut all = class.attributes.iter().zip(&mut taken).enumerate();
            let same = all.find(|(_, (one, taken))| {
                !**taken && one.name == name && owner.is_none_or(|owner| one.class == owner)
            });
            if let Some((place, (_, taken))) = same {
                (*taken, *found) = (true, Place::At(place));
            }
        }
    }
    found
}

fn step(class: &Present<'_>, was: Declared<'_>, found: Place) -> Result<Step, Misfit> {
    let ty = || {
        let ty = was.is.to_owned();
        Type::parse(was.is).ok_or(Misfit::Unknown { ty })
    };
    let gone = || Misfit::Gone {
        class: was.class.to_owned(),
        name: was.name.to_owned(),
        was: was.is.to_owned(),
        heir: class
            .line
            .last()
            .filter(|_| !class.line.contains(&was.class))
            .map(|own| (*own).to_owned()),
    };
    let place = match found {
        Place::At(place) => place,
        Place::Dropped => return ty().map(Step::Dropped),
        Place::Unknown => return Err(gone()),
    };
    let now = class.attributes.get(place).ok_or_else(gone)?;
    if now.is == was.is {
        return Ok(Step::Taken(place));
    }
    let types = Type::parse(was.is).zip(Type::parse(now.is));
    let types = types.filter(|(was, is)| was.becomes(is));
    let types = types.ok_or_else(|| Misfit::Changed {
        class: now.class.to_owned(),
        place,
        name: now.name.to_owned(),
        was: was.is.to_owned(),
        is: now.is.to_owned(),
    })?;
    Ok(Step::Converted(place, types))
}

#[cfg(test)]
mod tests {
    #[test]
    fn parameter_has_moved_if_its_name_had_another_position() {
        let moved = |new: &str| super::moved_parameter(b"abc", new.as_bytes());
        let edits = ["abc", "xyz", "axc", "bac", "bca", "acx", "xya"];
        let expected = [None, None, None, Some(0), Some(0), Some(1), Some(2)];
        assert_eq!(edits.map(moved), expected);
    }
}
