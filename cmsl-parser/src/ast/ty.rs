//! Types as written in source code.

use super::Path;
use crate::Span;

#[derive(Debug, Clone)]
pub struct Type {
    pub kind: TypeKind,
    pub span: Span,
}

/// The syntactic forms of a type. Predefined types that are not keywords (`date`, `time`,
/// `timestamp`, `interval`, `host`, `error` and the exceptions) are [`TypeKind::Named`], like
/// classes.
#[derive(Debug, Clone)]
pub enum TypeKind {
    /// Only valid as a return type or as the reply type of a future.
    Void,
    Boolean,
    Char,
    Octet,
    Short,
    Int,
    Long,
    UnsignedShort,
    UnsignedInt,
    UnsignedLong,
    Float,
    Double,
    String,
    Set(Box<Type>),
    Bag(Box<Type>),
    List(Box<Type>),
    Map(Box<Type>, Box<Type>),
    /// `future<T>`, or plain `future`.
    Future(Option<Box<Type>>),
    /// `keyed<C>`
    Keyed(Box<Type>),
    /// `optional<T>`
    Optional(Box<Type>),
    /// `tuple<A, B, …>`, with at least two elements.
    Tuple(Vec<Type>),
    /// A class, an enum, a typedef or a predefined name.
    Named(Path),
    /// An invalid type. The error has been reported.
    Error,
}
