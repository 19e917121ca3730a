//! The keywords of the language, for completion.

pub use cmsl_parser::ast::PROTOCOLS;
pub use cmsl_parser::words::{GENERIC_TYPES, KEYWORDS, TYPES};

/// The properties of `server C`, each with the snippet that the editor inserts.
pub const PROPERTIES: [(&str, &str); 13] = [
    ("disjoint", "disjoint"),
    ("durable", "durable"),
    ("find_or_create", "find_or_create (\"$1\")"),
    ("hosts", "hosts ($1)"),
    ("model", "model $1"),
    ("name", "name (\"$1\")"),
    ("partitions", "partitions ($1)"),
    ("priority", "priority ($1)"),
    ("protocol", "protocol $1"),
    ("reads", "reads $1"),
    ("replicas", "replicas ($1)"),
    ("tolerance", "tolerance ($1)"),
    ("tolerate", "tolerate ($1)"),
];

/// The values of `model`.
pub const MODELS: [&str; 3] = ["byzantine", "correct", "crash"];

/// The values of `reads`.
pub const READS: [&str; 2] = ["any", "latest"];
