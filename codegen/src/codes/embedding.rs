//! Diagnostic codes for the Rust code that implements `extern "rust"` declarations, and for the HTTP
//! gateway.

use cmsl_parser::rules;

rules! {
    /// Diagnostic codes for the Rust code that implements `extern "rust"` declarations.
    pub static EMBEDDING;

    /// The Rust code does not match an `extern "rust"` declaration. A function, class or method is
    /// missing, is not `pub`, or has different parameters or a different return type. The help line
    /// shows the expected signature. `docs/book/src/extern.md` describes how types and names map to
    /// Rust.
    ///
    /// For example, this declaration:
    ///
    /// ```text
    /// extern "rust" { double great_circle (double lat1, double lon1, double lat2, double lon2); }
    /// ```
    ///
    /// requires this Rust function:
    ///
    /// ```text
    /// pub fn great_circle(lat1: f64, lon1: f64, lat2: f64, lon2: f64) -> f64 { … }
    /// ```
    EMBEDDING_MISMATCH = "E0701" Error "the Rust code does not match its declaration";

    /// Arrays, futures, and sets or maps whose keys are objects cannot be passed to or from Rust code.
    /// An object of an `extern` class can be a result, but not an argument. `docs/book/src/extern.md`
    /// lists the types that can be passed.
    NOT_PASSABLE = "E0702" Error "a type has no equivalent in Rust";

    /// `expose` in the `[gateway]` section of `cmsl.toml` lists a method that cannot be called over
    /// HTTP, or the class of such a method:
    ///
    /// - The method is overloaded, but a path has only its name.
    /// - A parameter, the result, or a public attribute in them is a future or an `extern` object.
    /// - A class in them has two public attributes with the same name.
    /// - A class in a parameter has a private attribute. The gateway creates objects without running a
    ///   constructor, so nothing would guard that attribute.
    ///
    /// Change the method, or expose the other methods one by one: `expose = ["stock.sell"]`.
    NOT_EXPOSABLE = "E0703" Error "a method cannot be exposed over HTTP";

    /// Rust code that implements an `extern "rust"` declaration gets time, randomness, threads,
    /// files, connections or processes directly from the operating system. This works, but `cmsl
    /// sim` cannot simulate those calls. The same seed no longer reproduces the same run, and
    /// writes go to real files.
    ///
    /// ```text
    /// pub fn stamp() -> i64 {
    ///     let now = std::time::SystemTime::now();   // warning
    /// ```
    ///
    /// Use `Outside` instead. A constructor, method or function receives it if its first parameter
    /// (after `self`) is `outside: &mut Outside`. The CMSL declaration does not mention this
    /// parameter. `docs/book/src/extern.md` lists the methods of `Outside`.
    ///
    /// ```text
    /// pub fn stamp(outside: &mut Outside) -> i64 {
    ///     outside.now()
    /// ```
    ///
    /// If the direct call is intended, mark the function with `#[expect(clippy::disallowed_methods,
    /// reason = "…")]`. This silences both this warning and clippy.
    DIRECT_USE = "W0701" Warning "Rust code bypasses the simulator";

    /// `cmsl openapi` has found a name that openapi-python-client also uses in the code that it generates. The
    /// client then fails, returns a `dict` instead of an object, or sends the wrong arguments. The gateway and
    /// other generators handle the name correctly.
    ///
    /// These names are affected, in any case and with any underscores:
    ///
    /// - Attributes and parameters: `d`, `cls`, `cast`, `field_dict`, `to_dict`, `from_dict`,
    ///   `additional_properties` and `additional_keys`.
    /// - Parameters of methods that accept `GET`: also `params`, `headers`, `quote` and `sync_detailed`.
    /// - Classes in results: `response`, `unset`, `cast` and `d`.
    GENERATOR_NAME = "W0702" Warning "a client generator mishandles a name";
}
