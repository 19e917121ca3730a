//! Names and paths.

use std::fmt;
use std::sync::Arc;

use crate::Span;

/// An identifier and its location. Equal identifiers in one file share one allocation.
#[derive(Debug, Clone)]
pub struct Name {
    pub text: Arc<str>,
    pub span: Span,
}

impl Name {
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// `airspace::track`: names joined by `::`, never empty.
#[derive(Debug, Clone)]
pub struct Path {
    /// The names before the last `::`, outermost first.
    pub qualifiers: Vec<Name>,
    pub name: Name,
    pub span: Span,
}

impl Path {
    /// Returns the name if the path has no qualifiers.
    #[must_use]
    pub fn single(&self) -> Option<&Name> {
        self.qualifiers.is_empty().then_some(&self.name)
    }

    /// Returns all names of the path, outermost first.
    pub fn segments(&self) -> impl Iterator<Item = &Name> {
        self.qualifiers.iter().chain(std::iter::once(&self.name))
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for qualifier in &self.qualifiers {
            write!(f, "{qualifier}::")?;
        }
        self.name.fmt(f)
    }
}

/// A name that a class or module had in an earlier version of the program. It is listed after `was`
/// in the declaration.
#[derive(Debug, Clone)]
pub struct FormerName {
    /// Whether the path is resolved from the top level of the program instead of the enclosing
    /// module. That is the case if it begins with `::` or has a qualifier.
    pub is_absolute: bool,
    /// The name, without a leading `::`.
    pub path: Path,
}
