//! Names that are reserved by Rust, by the runtime's prelude, or by generated code.

/// Type names used by the prelude and by generated code. A program's type with such a name is
/// renamed.
pub(super) const TYPES: &[&str] = &[
    "Answer",
    "Arguments",
    "ArithmeticError",
    "Array",
    "AssertionFailed",
    "Attribute",
    "BadCast",
    "Bag",
    "BagEdit",
    "Box",
    "Call",
    "Class",
    "ClassInfo",
    "Code",
    "Context",
    "Date",
    "Default",
    "Edit",
    "Enumeration",
    "Err",
    "Error",
    "Exception",
    "Extern",
    "ExternResult",
    "Field",
    "Flow",
    "Future",
    "Host",
    "IndexOutOfRange",
    "Interval",
    "InvariantFailed",
    "List",
    "ListEdit",
    "Many",
    "Map",
    "MapEdit",
    "Model",
    "NoSuchElement",
    "None",
    "NullReference",
    "Object",
    "Ok",
    "Option",
    "Outcome",
    "OutcomeUnknown",
    "Outside",
    "PostconditionFailed",
    "PreconditionFailed",
    "Program",
    "Raised",
    "ReentrantCall",
    "Ref",
    "Reply",
    "ResourceExhausted",
    "Result",
    "Self",
    "Served",
    "Server",
    "ServerClass",
    "ServerFailed",
    "ServerObject",
    "ServerOptions",
    "Set",
    "SetEdit",
    "Show",
    "Some",
    "Start",
    "String",
    "Text",
    "Time",
    "TimeoutExpired",
    "Timestamp",
    "Value",
    "Vec",
];

/// Function and module names used by the prelude and by generated code, apart from [`CALLED`].
pub(super) const FUNCTIONS: &[&str] = &[
    "alloc",
    "cmsl_runtime",
    "core",
    "data",
    "edit_related",
    "externs",
    "initialise_globals",
    "int",
    "main",
    "math",
    "method",
    "positions",
    "relate",
    "run_main",
    "start_main",
    "std",
    "within_depth",
];

/// Names that the module of a source file cannot have at the root of a program. They have a meaning to
/// cargo, or would hide a module, crate or type that is visible there.
pub(super) const MODULES: &[&str] = &[
    "alloc",
    "bin",
    "bool",
    "char",
    "client",
    "cmsl_gateway",
    "cmsl_runtime",
    "core",
    "data",
    "externs",
    "f32",
    "f64",
    "i128",
    "i16",
    "i32",
    "i64",
    "i8",
    "int",
    "isize",
    "lib",
    "main",
    "math",
    "positions",
    "serde",
    "std",
    "str",
    "u128",
    "u16",
    "u32",
    "u64",
    "u8",
    "usize",
];

/// Variable names used by generated code.
const LOCALS: &[&str] = &[
    "collector",
    "cx",
    "entry",
    "external",
    "index",
    "object",
    "raised",
    "this",
    "value",
    "whole",
];

/// Prelude functions that bodies call unqualified, and that a variable would therefore shadow.
pub(super) const CALLED: &[&str] = &[
    "accept",
    "accept_within",
    "answer",
    "assertion",
    "attempt",
    "call",
    "cast",
    "caught",
    "delete",
    "drawn",
    "each",
    "embedded",
    "enumerator",
    "find_server",
    "host",
    "in_time",
    "invariant",
    "invoke",
    "or_timeout",
    "postcondition",
    "precondition",
    "print",
    "println",
    "read_only",
    "result",
    "several",
    "show",
    "sleep",
    "start_server",
    "throw",
];

/// Prefixes of the numbered variables in generated code.
const NUMBERED_LOCALS: &[&str] = &["argument_", "item_", "items_", "key_", "operand_", "part_"];

/// Whether a name is a Rust keyword that can be written as a raw identifier.
pub(super) fn is_keyword(name: &str) -> bool {
    matches!(
        name,
        "abstract"
            | "as"
            | "async"
            | "await"
            | "become"
            | "box"
            | "break"
            | "const"
            | "continue"
            | "do"
            | "dyn"
            | "else"
            | "enum"
            | "extern"
            | "false"
            | "final"
            | "fn"
            | "for"
            | "gen"
            | "if"
            | "impl"
            | "in"
            | "let"
            | "loop"
            | "macro"
            | "match"
            | "mod"
            | "move"
            | "mut"
            | "override"
            | "priv"
            | "pub"
            | "ref"
            | "return"
            | "static"
            | "struct"
            | "trait"
            | "true"
            | "try"
            | "type"
            | "typeof"
            | "union"
            | "unsafe"
            | "unsized"
            | "use"
            | "virtual"
            | "where"
            | "while"
            | "yield"
    )
}

/// Whether generated bodies use this name themselves, so that a local must not have it.
pub(super) fn is_reserved_local(name: &str) -> bool {
    let is_number = |text: &str| text.chars().all(|char| char.is_ascii_digit());
    LOCALS.contains(&name)
        || CALLED.contains(&name)
        || NUMBERED_LOCALS
            .iter()
            .any(|prefix| name.strip_prefix(prefix).is_some_and(is_number))
}
