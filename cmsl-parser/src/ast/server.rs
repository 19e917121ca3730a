//! Expressions that create objects and servers.

use super::{Expr, Name, Path};
use crate::Span;

/// `new track (a, b) [n]`
#[derive(Debug, Clone)]
pub struct New {
    pub class: Path,
    /// The constructor arguments; empty if omitted.
    pub arguments: Vec<Expr>,
    /// The number of objects, if an array is created.
    pub size: Option<Expr>,
}

/// `server database (a, b) [n] property*`
#[derive(Debug, Clone)]
pub struct Server {
    pub class: Path,
    /// The constructor arguments; empty if omitted.
    pub arguments: Vec<Expr>,
    /// The number of servers, if an array is created.
    pub size: Option<Expr>,
    /// The clauses that configure the server, such as `tolerance (1)`. They are kept as written,
    /// and may include duplicates.
    pub properties: Vec<Property>,
}

#[derive(Debug, Clone)]
pub struct Property {
    pub kind: PropertyKind,
    /// The property name as spelled (`tolerance` or `tolerate`).
    pub name: Name,
    /// Covers the name and the argument.
    pub span: Span,
}

#[derive(Debug, Clone)]
pub enum PropertyKind {
    /// `partitions (n)`
    Partitions(Expr),
    /// `replicas (n)`
    Replicas(Expr),
    /// `tolerance (t)`, `tolerate (t)`
    Tolerance(Expr),
    /// `model crash`
    Model(FailureModel),
    /// `hosts (h1, h2)`
    Hosts(Vec<Expr>),
    /// `disjoint`
    Disjoint,
    /// `priority (p)`
    Priority(Expr),
    /// `protocol executive`. The parser accepts any name; a later phase checks that the protocol
    /// exists.
    Protocol(Name),
    /// `reads any`
    Reads(Reads),
    /// `name ("radar")` or `find_or_create ("radar")`
    Name(Expr),
    /// `durable`, or `durable (condition)`
    Durable(Option<Expr>),
    /// An invalid property. The error has been reported.
    Error,
}

/// The kind of replica failure that a server is designed to tolerate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureModel {
    /// Replicas never fail.
    Correct,
    /// Replicas fail by stopping.
    Crash,
    /// Failed replicas may behave arbitrarily.
    Byzantine,
}

/// The replicas that answer calls of read-only methods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reads {
    /// One that has the latest state.
    Latest,
    /// Each replica in turn.
    Any,
}

/// The values of the property `protocol`.
pub const PROTOCOLS: [&str; 6] = [
    "executive",
    "logical",
    "timed",
    "register",
    "bft",
    "backoff",
];
