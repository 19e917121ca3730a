//! Turns a checked program into the source files of a crate. The `cmsl` command adds the manifest,
//! because only it has the path of the runtime.

use std::collections::BTreeMap;

use cmsl_parser::Sources;

use crate::emit::{self, Emitted, InvalidRust, SourceMap};
use crate::ir::Program;

/// The lint settings for the manifest of a generated crate.
pub const LINTS: &str = include_str!("package/lints.toml");

/// Returns the Rust files of a program, keyed by their path within the crate, and the source map of
/// `src/main.rs`.
///
/// # Errors
/// Fails only if the compiler has a bug.
pub fn package(
    program: &Program,
    sources: &Sources,
    name: &str,
) -> Result<(BTreeMap<String, String>, SourceMap), InvalidRust> {
    let Emitted {
        main,
        data,
        positions,
        map,
    } = emit::emit(program, sources, name)?;
    let mut files = BTreeMap::from([
        ("src/main.rs".to_owned(), main),
        ("src/positions.rs".to_owned(), positions),
    ]);
    if let Some(data) = data {
        files.insert("src/data.rs".to_owned(), data);
    }
    if let Some(document) = emit::openapi(program, name) {
        files.insert("src/openapi.json".to_owned(), document);
    }
    Ok((files, map))
}
