//! The syntactic front end of the CMSL compiler: source files, the grammar, a parser with error
//! recovery, the formatter, and the diagnostic types that all compiler phases use. Semantic
//! analysis and code generation are in `cmsl-codegen`.
//!
//! ```
//! let mut sources = cmsl_parser::Sources::new();
//! let file = sources.add("hello.cmsl", "void main () { println (\"hello\") }");
//! let (_tree, diagnostics) = cmsl_parser::parse(&sources, file);
//! assert_eq!(diagnostics.len(), 1, "a semicolon is missing");
//! ```

// The parser that pest derives refers to `alloc` when pest is built without `std`.
extern crate alloc;

#[doc(hidden)]
pub mod ast;
#[doc(hidden)]
pub mod diagnostic;
mod format;
mod parse;
mod source;
#[doc(hidden)]
pub mod words;

pub use diagnostic::{Code, Diagnostic, Label, Severity};
pub use format::{LINE_COLUMNS, format};
pub use parse::{Document, Map, Reading, parse};
pub use source::{FileId, Position, SOURCE_BYTES_MAX, Source, Sources, Span};
