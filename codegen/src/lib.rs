//! The CMSL compiler, from syntax trees to Rust source.
//!
//! To compile a CMSL file as part of a Rust crate, use [`build`] in its build script. The other
//! items are public only for the `cmsl` command and the tests. They are hidden from this
//! documentation and may change in any release.

mod analyse;
pub mod build;
#[doc(hidden)]
pub mod check;
mod checker;
mod codes;
mod components;
mod embedding;
#[doc(hidden)]
pub mod emit;
mod fingerprint;
#[doc(hidden)]
pub mod gateway;
#[doc(hidden)]
pub mod index;
#[doc(hidden)]
pub mod ir;
#[doc(hidden)]
pub mod load;
mod lower;
mod optimise;
#[doc(hidden)]
pub mod package;
mod passes;
mod predefined;
#[doc(hidden)]
pub mod replicate;
#[doc(hidden)]
pub mod report;
mod resolve;

#[doc(hidden)]
pub use analyse::{Analysis, Incremental, Version, VersionFile, Work, analyse};
#[doc(hidden)]
pub use codes::RULES;
#[doc(hidden)]
pub use embedding::{RustFile, direct_uses, embedding, embedding_mismatch, lint_settings};
#[doc(hidden)]
pub use load::{Loaded, load};
#[doc(hidden)]
pub use package::package;
#[doc(hidden)]
pub use passes::{Tests, check, check_with};
