//! Diagnostic codes for language features that the compiler recognises but does not implement.

use cmsl_parser::rules;

rules! {
    /// Diagnostic codes for language features that are not implemented yet.
    pub static UNSUPPORTED;

    /// This protocol is not implemented yet. Omit `protocol`, or use `protocol executive` or
    /// `protocol logical`. Both support `model correct` and `model crash`.
    ///
    /// There is no `protocol view`. To let every replica answer reads, write `reads any`.
    PROTOCOL = "E0601" Error "the protocol is not supported yet";
}
