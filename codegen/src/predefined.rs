//! The predefined types, functions and methods: their names and signatures.
//!
//! Name resolution, lowering and the language server all read these tables.

pub(crate) mod classes;
mod documentation;

use crate::ir::{BlobMethod, Builtin, Type, Types};

pub(crate) use documentation::{described, function, method};

/// The predefined types whose names are not keywords.
pub(crate) const PREDEFINED_TYPES: [(&str, Type); 8] = [
    ("blob", Type::Blob),
    ("bytes", Type::Bytes),
    ("date", Type::Date),
    ("error", Type::Error),
    ("host", Type::Host),
    ("interval", Type::Interval),
    ("time", Type::Time),
    ("timestamp", Type::Timestamp),
];

/// Functions whose first argument is a format string.
pub(crate) const FORMATTING: [&str; 3] = ["print", "println", "format"];

/// Functions with fixed parameters: name, function, parameters, result.
pub(crate) const FUNCTIONS: &[(&str, Builtin, &[Type], Type)] = &[
    ("my_host", Builtin::MyHost, &[], Type::Host),
    ("host", Builtin::HostByName, &[Type::String], Type::Host),
    ("now", Builtin::Now, &[], Type::Timestamp),
    ("sleep", Builtin::Sleep, &[Type::Double], Type::Void),
    ("random", Builtin::Random, &[], Type::Double),
    (
        "error",
        Builtin::MakeError,
        &[Type::Int, Type::String],
        Type::Error,
    ),
    ("sqrt", Builtin::Sqrt, &[Type::Double], Type::Double),
    ("cbrt", Builtin::Cbrt, &[Type::Double], Type::Double),
    ("sin", Builtin::Sin, &[Type::Double], Type::Double),
    ("cos", Builtin::Cos, &[Type::Double], Type::Double),
    ("tan", Builtin::Tan, &[Type::Double], Type::Double),
    ("asin", Builtin::Asin, &[Type::Double], Type::Double),
    ("acos", Builtin::Acos, &[Type::Double], Type::Double),
    ("atan", Builtin::Atan, &[Type::Double], Type::Double),
    (
        "atan2",
        Builtin::Atan2,
        &[Type::Double, Type::Double],
        Type::Double,
    ),
    ("sinh", Builtin::Sinh, &[Type::Double], Type::Double),
    ("cosh", Builtin::Cosh, &[Type::Double], Type::Double),
    ("tanh", Builtin::Tanh, &[Type::Double], Type::Double),
    ("exp", Builtin::Exp, &[Type::Double], Type::Double),
    ("log", Builtin::Log, &[Type::Double], Type::Double),
    ("log2", Builtin::Log2, &[Type::Double], Type::Double),
    ("log10", Builtin::Log10, &[Type::Double], Type::Double),
    (
        "pow",
        Builtin::Pow,
        &[Type::Double, Type::Double],
        Type::Double,
    ),
    (
        "hypot",
        Builtin::Hypot,
        &[Type::Double, Type::Double],
        Type::Double,
    ),
    (
        "fmod",
        Builtin::Fmod,
        &[Type::Double, Type::Double],
        Type::Double,
    ),
    ("floor", Builtin::Floor, &[Type::Double], Type::Double),
    ("ceil", Builtin::Ceil, &[Type::Double], Type::Double),
    ("round", Builtin::Round, &[Type::Double], Type::Double),
    ("trunc", Builtin::Trunc, &[Type::Double], Type::Double),
    ("is_nan", Builtin::IsNan, &[Type::Double], Type::Boolean),
    (
        "parse_int",
        Builtin::ParseInteger,
        &[Type::String],
        Type::Long,
    ),
    (
        "parse_double",
        Builtin::ParseDouble,
        &[Type::String],
        Type::Double,
    ),
    (
        "date",
        Builtin::MakeDate,
        &[Type::Int, Type::Int, Type::Int],
        Type::Date,
    ),
    (
        "time",
        Builtin::MakeTime,
        &[Type::Int, Type::Int, Type::Double],
        Type::Time,
    ),
    (
        "timestamp",
        Builtin::MakeTimestamp,
        &[Type::Date, Type::Time],
        Type::Timestamp,
    ),
    (
        "interval",
        Builtin::MakeInterval,
        &[Type::Double],
        Type::Interval,
    ),
];

/// Functions that do not fit into `FUNCTIONS`, because their types depend on their arguments or
/// because they return a list, whose type must first be interned.
pub(crate) const GENERIC: [&str; 9] = [
    "bytes",
    "hosts",
    "args",
    "length",
    "abs",
    "min",
    "max",
    "to_string",
    "refresh",
];

/// Methods of non-generic types: receiver type, name, method, parameters, result.
pub(crate) const METHODS: &[(Type, &str, Builtin, &[Type], Type)] = &[
    (
        Type::String,
        "contains",
        Builtin::StringContains,
        &[Type::String],
        Type::Boolean,
    ),
    (
        Type::String,
        "starts_with",
        Builtin::StringStartsWith,
        &[Type::String],
        Type::Boolean,
    ),
    (
        Type::String,
        "ends_with",
        Builtin::StringEndsWith,
        &[Type::String],
        Type::Boolean,
    ),
    (
        Type::String,
        "substring",
        Builtin::StringSubstring,
        &[Type::Long, Type::Long],
        Type::String,
    ),
    (
        Type::String,
        "find",
        Builtin::StringFind,
        &[Type::String],
        Type::Int,
    ),
    (Type::String, "trim", Builtin::StringTrim, &[], Type::String),
    (
        Type::String,
        "upper",
        Builtin::StringUpper,
        &[],
        Type::String,
    ),
    (
        Type::String,
        "lower",
        Builtin::StringLower,
        &[],
        Type::String,
    ),
    (
        Type::Bytes,
        "slice",
        Builtin::BytesSlice,
        &[Type::Long, Type::Long],
        Type::Bytes,
    ),
    (
        Type::Bytes,
        "find",
        Builtin::BytesFind,
        &[Type::Bytes],
        Type::Int,
    ),
    (Type::Bytes, "text", Builtin::BytesText, &[], Type::String),
    (
        Type::Blob,
        "size",
        Builtin::Blob(BlobMethod::Size),
        &[],
        Type::Long,
    ),
    (
        Type::Blob,
        "read",
        Builtin::Blob(BlobMethod::Read),
        &[Type::Long, Type::Long],
        Type::Bytes,
    ),
    (
        Type::Blob,
        "write",
        Builtin::Blob(BlobMethod::Write),
        &[Type::Long, Type::Bytes],
        Type::Void,
    ),
    (
        Type::Blob,
        "flip",
        Builtin::Blob(BlobMethod::Flip),
        &[Type::Long, Type::Bytes],
        Type::Void,
    ),
    (
        Type::Blob,
        "append",
        Builtin::Blob(BlobMethod::Append),
        &[Type::Bytes],
        Type::Long,
    ),
    (
        Type::Blob,
        "append_at",
        Builtin::Blob(BlobMethod::AppendAt),
        &[Type::Long, Type::Bytes],
        Type::Void,
    ),
    (
        Type::Blob,
        "resize",
        Builtin::Blob(BlobMethod::Resize),
        &[Type::Long],
        Type::Void,
    ),
    (Type::Host, "name", Builtin::HostName, &[], Type::String),
    (Type::Date, "year", Builtin::DateYear, &[], Type::Int),
    (Type::Date, "month", Builtin::DateMonth, &[], Type::Int),
    (Type::Date, "day", Builtin::DateDay, &[], Type::Int),
    (Type::Time, "hour", Builtin::TimeHour, &[], Type::Int),
    (Type::Time, "minute", Builtin::TimeMinute, &[], Type::Int),
    (Type::Time, "second", Builtin::TimeSecond, &[], Type::Double),
    (
        Type::Timestamp,
        "date",
        Builtin::TimestampDate,
        &[],
        Type::Date,
    ),
    (
        Type::Timestamp,
        "time",
        Builtin::TimestampTime,
        &[],
        Type::Time,
    ),
    (
        Type::Timestamp,
        "nanoseconds",
        Builtin::TimestampNanoseconds,
        &[],
        Type::Long,
    ),
    (
        Type::Interval,
        "seconds",
        Builtin::IntervalSeconds,
        &[],
        Type::Double,
    ),
    (
        Type::Interval,
        "nanoseconds",
        Builtin::IntervalNanoseconds,
        &[],
        Type::Long,
    ),
];

/// Returns the parameter and return types of a predefined function, unless they depend on the
/// arguments.
pub(crate) fn predefined_signature(types: &mut Types, name: &str) -> Option<(Vec<Type>, Type)> {
    let element = match name {
        "hosts" => Some(Type::Host),
        "args" => Some(Type::String),
        _ => None,
    };
    if let Some(element) = element {
        return Some((Vec::new(), Type::List(types.intern(element))));
    }
    let (.., parameters, result) = FUNCTIONS.iter().find(|(known, ..)| *known == name)?;
    Some((parameters.to_vec(), *result))
}

/// Returns the names of the predefined functions, for suggestions.
pub(crate) fn function_names() -> impl Iterator<Item = &'static str> {
    FUNCTIONS.iter().map(|(name, ..)| *name).chain(GENERIC)
}

/// Returns the method names of a predefined type, for suggestions.
pub(crate) fn method_names(ty: Type) -> Vec<&'static str> {
    match ty {
        Type::List(_) => vec![
            "append", "insert", "remove", "clear", "first", "last", "contains",
        ],
        Type::Set(_) | Type::Bag(_) => vec!["insert", "remove", "clear", "contains"],
        Type::Map(..) => {
            vec![
                "set", "get", "remove", "clear", "contains", "keys", "values",
            ]
        }
        _ => METHODS
            .iter()
            .filter(|(owner, ..)| *owner == ty)
            .map(|(_, name, ..)| *name)
            .chain((ty == Type::String).then_some("split"))
            .chain((ty == Type::Bytes).then_some("octets"))
            .collect(),
    }
}

pub(crate) fn predefined_type(name: &str) -> Option<Type> {
    PREDEFINED_TYPES
        .iter()
        .find(|(known, _)| *known == name)
        .map(|&(_, ty)| ty)
}
