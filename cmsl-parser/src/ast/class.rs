//! Classes and their members.

use super::{Declarator, Doc, Expr, Function, Path, Type};
use super::{FormerName, Name, Variables};
use crate::Span;

/// `class track : public thing { … }`
#[derive(Debug, Clone)]
pub struct Class {
    /// Span of the `server` keyword before `class`, if present.
    pub server: Option<Span>,
    /// Whether it is declared with `record`.
    pub is_record: bool,
    pub name: Name,
    /// Former names of the class, oldest last, as in `class track was plot`. They let the program
    /// read objects that were stored before a rename.
    pub was: Vec<FormerName>,
    /// The base class.
    pub base: Option<Path>,
    /// The members in source order, or `None` for a forward declaration (`class track;`).
    pub members: Option<Vec<Member>>,
}

#[derive(Debug, Clone)]
pub struct Member {
    pub doc: Option<Doc>,
    /// Set by the preceding `public:` or `private:` label. Members of a record or an extern class are
    /// public by default.
    pub access: Access,
    pub kind: MemberKind,
    /// Covers the first token to the last.
    pub span: Span,
}

/// Visibility of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Public,
    Private,
}

#[derive(Debug, Clone)]
pub enum MemberKind {
    /// `attribute string callsign;`, `relation flight_plan plan inverse flight_plan::track;`
    Field(Field),
    /// A function that has the name of the class and no return type.
    Constructor(Function),
    Method(Function),
    /// `invariant (length(points) <= 4096);`
    Invariant(Expr),
    /// `drop limit;`: attributes that stored state still contains but the class no longer declares.
    Dropped(Vec<Name>),
    /// A member that failed to parse. The error has been reported.
    Error,
}

impl MemberKind {
    /// Returns the function if this member is a constructor or a method.
    #[must_use]
    pub fn function(&self) -> Option<&Function> {
        match self {
            Self::Constructor(function) | Self::Method(function) => Some(function),
            Self::Field(_) | Self::Invariant(_) | Self::Dropped(_) | Self::Error => None,
        }
    }
}

/// A declaration of one or more attributes or relations of the same type.
#[derive(Debug, Clone)]
pub struct Field {
    pub keyword: FieldKeyword,
    /// The type, names and initial values. Never `const`.
    pub variables: Variables,
    /// Former names under which stored state may hold the field, as in `attribute int cents was
    /// pence;`. Only allowed if the declaration has a single field.
    pub was: Vec<Name>,
    /// The relation in the other class that points back to this one, as `class::attribute`. Only
    /// allowed if the declaration has a single field.
    pub inverse: Option<Path>,
}

impl Field {
    #[must_use]
    pub fn ty(&self) -> &Type {
        &self.variables.ty
    }

    #[must_use]
    pub fn declarators(&self) -> &[Declarator] {
        &self.variables.declarators
    }
}

/// `attribute` and `relation` may be used interchangeably.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldKeyword {
    Attribute,
    Relation,
    /// The field of a record may have no keyword.
    None,
}

/// `pre (p != null)`, `post (last () == p)`, `when (is_open)`
#[derive(Debug, Clone)]
pub struct Contract {
    pub kind: ContractKind,
    /// The failure message quotes the source code in this expression's span.
    pub condition: Expr,
    pub span: Span,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContractKind {
    /// Checked before the body runs.
    Pre,
    /// Checked after the body has run.
    Post,
    /// A call waits until the condition holds.
    When,
}
