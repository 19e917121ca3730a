//! Builds the types `optional<T>` and `tuple<A, B, …>`, and enforces the limits on their contents.

use cmsl_parser::{Diagnostic, Span};

use crate::checker::Checker;
use crate::codes::types;
use crate::ir::{Type, Types};

/// Maximum number of elements of a tuple. The runtime implements its traits for each number.
const ELEMENTS_MAX: usize = 8;
/// Maximum number of types in a tuple, at any depth. Each typedef could otherwise double it.
const TYPES_MAX: usize = 256;

/// An error message and its help text.
type Problem = (String, String);

impl Checker<'_> {
    /// Returns `optional<content>`, or reports why there is no such type.
    pub fn optional_of(&mut self, content: Type, span: Span) -> Type {
        let Some((message, help)) = self.optional_problem(content) else {
            return self.wrap(content, Type::Optional);
        };
        self.report(Diagnostic::new(types::BAD_OPTIONAL, span, message).help(help));
        Type::Poison
    }

    /// Returns the type of the tuples with these elements, or reports why there is none.
    pub fn tuple_of(&mut self, elements: Vec<Type>, span: Span) -> Type {
        if elements.contains(&Type::Poison) {
            return Type::Poison;
        }
        let Some((message, help)) = self.tuple_problem(&elements) else {
            return self.program.types.tuple_of(elements);
        };
        self.report(Diagnostic::new(types::BAD_TUPLE, span, message).help(help));
        Type::Poison
    }

    pub fn optional_problem(&self, content: Type) -> Option<Problem> {
        if content.is_nullable() {
            let name = self.show(content);
            let help = format!("write `{name}` alone");
            return Some((format!("`{name}` can already be `null`"), help));
        }
        self.content_problem(content, "an optional")
    }

    pub fn tuple_problem(&self, elements: &[Type]) -> Option<Problem> {
        let message = if elements.len() > ELEMENTS_MAX {
            let count = elements.len();
            format!("a tuple can have at most {ELEMENTS_MAX} elements, not {count}")
        } else if count_types(&self.program.types, elements) > TYPES_MAX {
            format!("this tuple consists of more than {TYPES_MAX} types")
        } else {
            return (elements.iter()).find_map(|it| self.content_problem(*it, "a tuple"));
        };
        Some((message, "use a record".to_owned()))
    }

    fn content_problem(&self, content: Type, container: &str) -> Option<Problem> {
        let (what, help) = match content {
            Type::Array(_) => ("an array", "use a list"),
            _ if self.mentions_future(content) => ("a future", "use its result, or a record"),
            _ if self.holds_extern(content) => ("an `extern` object", "use a record"),
            _ => return None,
        };
        Some((
            format!("{container} cannot contain {what}"),
            help.to_owned(),
        ))
    }
}

fn count_types(types: &Types, all: &[Type]) -> usize {
    let of_one = |ty: &Type| 1 + count_types(types, &types.parts(*ty));
    all.iter().map(of_one).sum()
}
