//! The entry point of a compiled program's executable.
//!
//! Generated code has one `static PROGRAM: Program`, and passes it to the runtime in `fn main`.

mod help;
mod inspect;
mod lifeline;
mod local;
mod run;
#[cfg(feature = "sim")]
mod simulate;

pub(crate) use local::Local;
pub use run::run;
