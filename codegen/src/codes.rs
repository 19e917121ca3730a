//! The diagnostic codes of this crate, with one submodule for each family.
//!
//! The doc comment of a code is the page that `cmsl explain` prints. A family also has constructors
//! for diagnostics that the passes report. The passes decide when a code applies.

pub(crate) mod classes;
pub(crate) mod embedding;
mod foreign;
pub(crate) mod names;
pub(crate) mod servers;
pub mod stored;
pub(crate) mod types;
pub(crate) mod unsupported;

use cmsl_parser::diagnostic::Code;
pub(crate) use foreign::LIST_KEYS;

/// All diagnostic codes of this crate, grouped by family.
pub static RULES: &[&[Code]] = &[
    names::NAMES,
    types::TYPES,
    classes::CLASSES,
    servers::SERVERS,
    unsupported::UNSUPPORTED,
    embedding::EMBEDDING,
    stored::STORED,
];

/// Default help texts, for diagnostics that were reported without a more specific one.
const GENERAL_HELP: [(Code, &str); 25] = [
    (
        names::UNKNOWN_NAME,
        "declare it, or import the file that declares it",
    ),
    (
        names::UNKNOWN_MEMBER,
        "declare it in the class, or use an existing member",
    ),
    (names::DUPLICATE_NAME, "rename one of the declarations"),
    (names::WRONG_KIND, "use a name of the expected kind"),
    (types::MISMATCH, "use a value of the expected type"),
    (
        types::ARGUMENT_COUNT,
        "pass one argument for each parameter",
    ),
    (
        types::NO_OVERLOAD,
        "pass arguments that match one of the overloads",
    ),
    (
        types::BAD_OPERANDS,
        "use operands of types that the operator supports",
    ),
    (
        types::CHAR_ARITHMETIC,
        "cast the char to an integer first: `(int) …`",
    ),
    (types::BAD_TEMPLATE, "write one `{}` for each argument"),
    (
        types::BAD_CAST,
        "write a function that converts between the two types",
    ),
    (
        types::OUT_OF_RANGE,
        "use a type that can represent the value",
    ),
    (
        types::NOT_CONSTANT,
        "use only literals, constants and operators",
    ),
    (types::CONSTANT_FAULT, "avoid overflow and division by zero"),
    (
        types::BAD_LENGTH,
        "use a non-negative length, or use a `list`",
    ),
    (
        types::NOT_ITERABLE,
        "iterate over a list, set, bag, map, array, string or group of objects",
    ),
    (types::STRAY_JUMP, "remove it, or move it into a loop"),
    (types::WRONG_RETURN, "remove it"),
    (
        types::UNREACHABLE,
        "remove it, or change the code that makes it unreachable",
    ),
    (types::NO_EFFECT, "use its value, or remove it"),
    (
        classes::BAD_INVERSE,
        "two relations can be inverses only if each refers to the other's class",
    ),
    (classes::BAD_MEMBER, "remove it"),
    (
        classes::NOT_DECLARED,
        "make the definition match the declaration",
    ),
    (servers::PROPERTY_TYPE, "use a value of the expected type"),
    (servers::PROPERTY_RANGE, "use a value in the allowed range"),
];

pub(crate) fn general_help(code: Code) -> &'static str {
    GENERAL_HELP
        .iter()
        .find(|(known, _)| *known == code)
        .map_or("`cmsl explain` describes this code", |(_, help)| help)
}
