//! What a program stores and offers, and what an edited one makes of it.
//!
//! The one rule about stored classes stands here, in [`steps`]: a host follows it when it reads a
//! state, and the command `cmsl` when it says beforehand what the host would do. So this module
//! knows neither states nor hosts.

mod file;
mod json;
mod types;

pub use file::{Attribute, Class, Enumeration, FORMAT, Invariant, Method, Schema};
pub use types::{Kind, Type, with_class_names};
#[cfg(feature = "host")]
pub(crate) use types::{place_of, whole};

/// An attribute, or a name that one had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declared<'a> {
    /// The class that declares it: the one that has it, or a base.
    pub class: &'a str,
    /// Its name.
    pub name: &'a str,
    /// Its type; of a former name the present one, or nothing if the attribute is gone.
    pub is: &'a str,
}

/// A class as the program has it now.
#[derive(Clone, Debug, Default)]
pub struct Present<'a> {
    /// Its attributes, those of the bases first.
    pub attributes: Vec<Declared<'a>>,
    /// What attributes were called.
    pub former: Vec<Declared<'a>>,
    /// The stored names of its bases, and last its own.
    pub line: Vec<&'a str>,
}

/// What becomes of a stored attribute: its place in the present class, or nothing.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Its type is the same.
    Taken(usize),
    /// It had the first type, and has the other one.
    Converted(usize, (Type, Type)),
    /// It is gone.
    Dropped(Type),
}

impl Step {
    /// Its place in the present class.
    #[must_use]
    pub fn place(&self) -> Option<usize> {
        match self {
            Self::Taken(place) | Self::Converted(place, _) => Some(*place),
            Self::Dropped(_) => None,
        }
    }
}

/// Why objects that were stored cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Misfit {
    /// An attribute is gone, and nothing says what became of it.
    Gone {
        /// The class that declared it.
        class: String,
        /// Its name.
        name: String,
        /// Its type.
        was: String,
        /// The class whose objects had it, if that derives from `class` no more.
        heir: Option<String>,
    },
    /// The values of an attribute do not fit into the present one.
    Changed {
        /// The class that declares it now.
        class: String,
        /// The place of the present one.
        place: usize,
        /// Its name.
        name: String,
        /// The type that it had.
        was: String,
        /// The type that it has.
        is: String,
    },
    /// A type that this release does not know.
    Unknown {
        /// Its text.
        ty: String,
    },
}

impl Misfit {
    /// What is wrong.
    #[must_use]
    pub fn what(&self) -> String {
        match self {
            Self::Gone {
                class,
                name,
                was,
                heir: Some(heir),
            } => format!(
                "class `{heir}` was stored with `{was} {name}` of class `{class}`, which is its base no more"
            ),
            Self::Gone {
                class,
                name,
                was,
                heir: None,
            } => {
                format!("class `{class}` was stored with `{was} {name}`, which it has no more")
            }
            Self::Changed {
                class,
                name,
                was,
                is,
                ..
            } => format!(
                "class `{class}` was stored with `{was} {name}`, and now has `{is} {name}`, which is another \
                 type"
            ),
            Self::Unknown { ty } => format!("a class was stored with `{ty}`, which is no type"),
        }
    }

    /// What to write instead.
    #[must_use]
    pub fn advice(&self) -> String {
        match self {
            Self::Gone {
                class,
                name,
                heir: Some(heir),
                ..
            } => format!(
                "derive `{heir}` from `{class}` again, or write `drop {name};` in `{heir}` to give these values up"
            ),
            Self::Gone { name, .. } => format!(
                "write `was {name}` behind the attribute that has these values now, or `drop {name};` in the \
                 class to give them up"
            ),
            Self::Changed { .. } => {
                "declare it as it was, and the other one under a name of its own".to_owned()
            }
            Self::Unknown { .. } => "use the release that stored it".to_owned(),
        }
    }
}

/// What becomes of stored attributes, one after another.
#[must_use]
pub fn steps(class: &Present<'_>, stored: &[Declared<'_>]) -> Vec<Result<Step, Misfit>> {
    let found = places(class, stored);
    let steps = stored.iter().zip(found);
    steps.map(|(was, found)| step(class, *was, found)).collect()
}

/// The position of the first parameter that had another position in the old list. A parameter that
/// has a name which the old list lacks was merely renamed.
#[must_use]
pub fn moved_parameter<T: PartialEq>(old: &[T], new: &[T]) -> Option<usize> {
    let mut pairs = new.iter().zip(old);
    pairs.position(|(name, before)| name != before && old.contains(name))
}

/// Where the values of a stored attribute belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// To the attribute at this place.
    At(usize),
    /// Nowhere: the class says that they are not needed.
    Dropped,
    /// The class does not say.
    Unknown,
}

/// Finds attributes again. A class and its base may both have one of the same name: so they are
/// looked for where their class declares them, and what is left, because it may have moved, in the
/// others.
pub(crate) fn places(class: &Present<'_>, stored: &[Declared<'_>]) -> Vec<Place> {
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
    fn a_parameter_has_moved_if_its_name_stood_elsewhere() {
        let moved = |new: &str| super::moved_parameter(b"abc", new.as_bytes());
        let edits = ["abc", "xyz", "axc", "bac", "bca", "acx", "xya"];
        let expected = [None, None, None, Some(0), Some(0), Some(1), Some(2)];
        assert_eq!(edits.map(moved), expected);
    }
}
