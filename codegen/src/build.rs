//! Compiles a CMSL program into a Rust module from a project's `build.rs`.
//!
//! Call [`compile`] in the build script:
//!
//! ```no_run
//! // in `main` of build.rs
//! cmsl_codegen::build::compile("src/store.cmsl");
//! ```
//!
//! Then include the result at the crate root, because paths in the generated code start there:
//!
//! ```text
//! cmsl_runtime::include!("store");
//! ```
//!
//! This defines a module `store` with a host type, a client for each server class, and a struct for
//! each class that clients pass to servers. The package implements the program's `extern "rust"`
//! declarations in a module `externs` at its root. Functions that take `outside: &mut Outside` must
//! be defined in the file `src/externs.rs` or `src/externs/mod.rs` itself.
//!
//! `include!(concat!(env!("OUT_DIR"), "/store.rs"))` includes the module with the API of release
//! 0.1.0 instead, which has `store::client` and `store::data`.
//!
//! This is the only module of the crate that accesses files or environment variables.
#![expect(
    clippy::disallowed_methods,
    reason = "build scripts need the real file system and environment"
)]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use cmsl_parser::diagnostic::{self, Colours};
use cmsl_parser::{Diagnostic, Sources};

use crate::embedding::{RustFile, embedding_in};
use crate::emit::Derives;
use crate::ir::{GatewaySettings, Program};
use crate::load::load;
use crate::{emit, passes};

/// The files that can contain the module `externs`.
const EXTERNS: [&str; 2] = ["src/externs.rs", "src/externs/mod.rs"];

/// Compiles the program at `path`, relative to the package root, into a module for `include!`.
/// Cargo reruns the build script when any of the program's files changes.
///
/// If the program has errors, prints them and exits the build script with status 1.
///
/// # Panics
/// Panics if it is called outside a build script, or if the module cannot be written.
pub fn compile(path: impl AsRef<Path>) {
    Options::new().compile(path);
}

/// Options for compiling a program.
///
/// ```no_run
/// cmsl_codegen::build::Options::new().serde().compile("src/store.cmsl");
/// ```
#[derive(Clone, Copy, Debug, Default)]
#[must_use]
pub struct Options {
    derives: Derives,
    expose: &'static [&'static str],
    anonymous: &'static [&'static str],
    origins: &'static [&'static str],
    docs: bool,
    blob_mib: Option<u32>,
}

impl Options {
    /// Returns the default options, which [`compile`] uses.
    pub fn new() -> Self {
        Self::default()
    }

    /// Derives `Serialize` and `Deserialize` for the generated structs and enums. The package must
    /// depend on `serde` with the `derive` feature.
    pub fn serde(mut self) -> Self {
        self.derives = Derives::Serde;
        self
    }

    /// Like [`serde`](Self::serde), with forms that suit a public API: timestamps, dates and times
    /// in the format of RFC 3339, intervals such as `"1.5s"`, and `bytes` in Base64.
    pub fn serde_for_api(mut self) -> Self {
        self.derives = Derives::SerdeForApi;
        self
    }

    /// Exposes classes, single methods (`"stock.left"`) and blob stores (`"blobs/photos"`) over HTTP.
    /// The module then has the function `gateway`, and the package must depend on `cmsl-gateway`.
    pub fn expose(self, expose: &'static [&'static str]) -> Self {
        Self { expose, ..self }
    }

    /// Lets callers without a token use these exposed classes and methods.
    pub fn anonymous(self, anonymous: &'static [&'static str]) -> Self {
        Self { anonymous, ..self }
    }

    /// Lets the pages of these sites, such as `"https://example.com"`, call the gateway.
    pub fn origins(self, origins: &'static [&'static str]) -> Self {
        Self { origins, ..self }
    }

    /// Makes the gateway serve `/docs`, a page for trying calls.
    pub fn docs(self) -> Self {
        Self { docs: true, ..self }
    }

    /// Sets the maximum size of a blob that the gateway accepts. The default is 1024 MiB.
    pub fn blob_mib(mut self, mebibytes: u32) -> Self {
        self.blob_mib = Some(mebibytes);
        self
    }

    fn gateway(self) -> Option<GatewaySettings> {
        let owned = |list: &[&str]| list.iter().map(|&it| it.to_owned()).collect();
        let settings = GatewaySettings {
            expose: owned(self.expose),
            anonymous: owned(self.anonymous),
            origins: owned(self.origins),
            docs: self.docs,
            blob_mib: self.blob_mib.unwrap_or(GatewaySettings::BLOB_MIB),
        };
        (settings != GatewaySettings::default()).then_some(settings)
    }

    /// Like [`compile`], but with these options.
    pub fn compile(self, path: impl AsRef<Path>) {
        write_modules(path.as_ref(), self);
    }

    /// Like [`module`], but returns the code that `cmsl_runtime::include!` includes.
    ///
    /// # Errors
    /// Returns a printable error report in the same cases as [`module`].
    pub fn module(
        self,
        root: &Path,
        name: &str,
        read: &mut dyn FnMut(&Path) -> std::io::Result<Vec<u8>>,
    ) -> Result<Module, String> {
        let (program, sources, warnings) = checked(root, name, self, read)?;
        let text = emit::service(&program, &sources, name, self.derives).map_err(internal)?;
        Ok(Module { text, warnings })
    }
}

fn write_modules(path: &Path, options: Options) {
    let folder = PathBuf::from(std::env::var_os("OUT_DIR").expect("call this from a build script"));
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let mut read = |path: &Path| {
        // Cargo would rerun the script in every build if it watched a missing file.
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
        std::fs::read(path)
    };
    let checked = claim(&name, path).and_then(|()| checked(path, &name, options, &mut read));
    let (program, sources, warnings) = checked.unwrap_or_else(|why| {
        eprint!("{why}");
        std::process::exit(1);
    });
    if program.has_externals() && !EXTERNS.iter().any(|file| Path::new(file).exists()) {
        // The file may be created later.
        println!("cargo::rerun-if-changed=src");
    }
    for warning in warnings {
        println!("cargo::warning={warning}");
    }
    for (ending, text) in [
        ("rs", emit::embed(&program, &sources, &name)),
        (
            "module.rs",
            emit::service(&program, &sources, &name, options.derives),
        ),
    ] {
        let text = text.unwrap_or_else(|why| panic!("{}", internal(why)));
        let file = folder.join(format!("{name}.{ending}"));
        if let Err(why) = std::fs::write(&file, text) {
            panic!("cannot write {}: {why}", file.display());
        }
    }
}

/// Reserves the name of a module for one source file.
fn claim(name: &str, path: &Path) -> Result<(), String> {
    static CLAIMED: Mutex<BTreeMap<String, PathBuf>> = Mutex::new(BTreeMap::new());
    let mut claimed = CLAIMED.lock().unwrap_or_else(PoisonError::into_inner);
    let first = claimed
        .entry(name.to_owned())
        .or_insert_with(|| path.to_owned());
    if first.canonicalize().ok() == path.canonicalize().ok() {
        return Ok(());
    }
    let (first, second) = (first.display(), path.display());
    Err(format!(
        "`{first}` and `{second}` would both become the module `{name}`; rename one of the files\n"
    ))
}

/// A program compiled to a Rust module.
#[derive(Debug)]
pub struct Module {
    /// The generated Rust source code.
    pub text: String,
    /// The compiler's warnings, each formatted as a single line.
    pub warnings: Vec<String>,
}

/// Compiles the program at `root` into a module with the API of release 0.1.0. All files are read
/// through `read`.
///
/// # Errors
/// Returns a printable error report if `name` is not a valid module name, a file cannot be read, or
/// the program has errors.
pub fn module(
    root: &Path,
    name: &str,
    read: &mut dyn FnMut(&Path) -> std::io::Result<Vec<u8>>,
) -> Result<Module, String> {
    let (program, sources, warnings) = checked(root, name, Options::new(), read)?;
    let text = emit::embed(&program, &sources, name).map_err(internal)?;
    Ok(Module { text, warnings })
}

/// Loads and checks a program. Returns it with its sources and warnings, or the rendered errors.
fn checked(
    root: &Path,
    name: &str,
    options: Options,
    read: &mut dyn FnMut(&Path) -> std::io::Result<Vec<u8>>,
) -> Result<(Program, Sources, Vec<String>), String> {
    if !is_identifier(name) {
        return Err(format!(
            "cannot compile `{}`: `{name}` is not a valid module name; rename the file\n",
            root.display()
        ));
    }
    let bytes = read(root).map_err(|why| format!("cannot read {}: {why}\n", root.display()))?;
    let mut loaded = load(root, bytes, read);
    let mut diagnostics = std::mem::take(&mut loaded.diagnostics);
    let (mut program, found) = passes::check(&loaded.sources, &loaded.files, &diagnostics);
    diagnostics.extend(found);
    if let Some(program) = program.as_mut().filter(|program| program.has_externals()) {
        diagnostics.extend(embedding_in(Some(name), program, &rust_code(read)));
    }
    if let (Some(program), Some(settings)) = (&mut program, options.gateway()) {
        let found = crate::gateway::expose(program, &settings);
        diagnostics.extend(found.map_err(|why| format!("build.rs: {why}\n"))?);
    }
    diagnostic::sort(&mut diagnostics);
    let Some(program) = program.filter(|_| !diagnostics.iter().any(Diagnostic::is_error)) else {
        return Err(diagnostic::render(
            &loaded.sources,
            &diagnostics,
            Colours::Off,
        ));
    };
    let warnings = diagnostics
        .iter()
        .map(|warning| line(warning, &loaded.sources))
        .collect();
    Ok((program, loaded.sources, warnings))
}

/// Reads the package's module `externs`, if it exists. Only signatures in its first file are inspected.
fn rust_code(read: &mut dyn FnMut(&Path) -> std::io::Result<Vec<u8>>) -> Vec<RustFile> {
    let file = EXTERNS.into_iter().find_map(|name| {
        Some(RustFile {
            inside: "externs.rs".to_owned(),
            name: name.to_owned(),
            text: String::from_utf8(read(Path::new(name)).ok()?).ok()?,
        })
    });
    file.into_iter().collect()
}

/// Whether `name` is an ASCII identifier that starts with a letter.
fn is_identifier(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name
            .chars()
            .all(|char| char == '_' || char.is_ascii_alphanumeric())
}

/// Formats a diagnostic as one line, because cargo shows only one line per warning.
fn line(diagnostic: &Diagnostic, sources: &Sources) -> String {
    let source = sources.source(diagnostic.span.file);
    let position = source.position(diagnostic.span.start);
    format!(
        "{}:{}:{}: {diagnostic}",
        source.name(),
        position.line,
        position.column
    )
}

fn internal(error: emit::InvalidRust) -> String {
    format!("internal error: {error}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compiles in-memory files, the first of which is the root.
    fn made(files: &[(&str, &str)]) -> Result<Module, String> {
        let mut read = |path: &Path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == path);
            found
                .map(|(_, text)| text.as_bytes().to_vec())
                .ok_or_else(|| std::io::Error::from(std::io::ErrorKind::NotFound))
        };
        module(Path::new(files[0].0), "made", &mut read)
    }

    #[test]
    fn extern_code_receives_outside_and_is_checked_against_declarations() {
        let program = "extern \"rust\" { long stamp (); }\nlong f () { return stamp (); }";
        let with = |code: &str| made(&[("a.cmsl", program), ("src/externs.rs", code)]);
        let taken = with("pub fn stamp(_: &mut Outside) -> i64 { 1 }").unwrap();
        assert!(
            taken.text.contains("externs::stamp(&mut Outside::here())"),
            "{}",
            taken.text
        );
        let plain = with("pub fn stamp() -> i64 { 1 }").unwrap();
        assert!(!plain.text.contains("Outside::here"), "{}", plain.text);
        let wrong = with("pub fn stamp(late: i32) -> i64 { 1 }").unwrap_err();
        assert!(wrong.contains("E0701"), "{wrong}");
        // Without `src/externs.rs`, checking the externs is left to rustc.
        assert!(made(&[("a.cmsl", program)]).is_ok());
    }

    #[test]
    fn extern_code_can_be_in_a_folder() {
        let program = ("a.cmsl", "extern \"rust\" { long stamp (); }");
        let why = made(&[program, ("src/externs/mod.rs", "pub fn other() {}")]).unwrap_err();
        assert!(
            why.contains("`src/externs/mod.rs` has no function `stamp`"),
            "{why}"
        );
    }

    #[test]
    fn two_files_cannot_become_the_same_module() {
        assert_eq!(claim("twice", Path::new("src/lib.rs")), Ok(()));
        assert_eq!(claim("twice", Path::new("./src/lib.rs")), Ok(()));
        let why = claim("twice", Path::new("src/build.rs")).unwrap_err();
        assert!(
            why.contains("would both become the module `twice`"),
            "{why}"
        );
    }

    #[test]
    fn errors_are_rendered_with_code_and_location() {
        let why = made(&[("a.cmsl", "void f () { int x = true; }")]).unwrap_err();
        assert!(
            why.contains("error[E0") && why.contains("a.cmsl:1:"),
            "{why}"
        );
        let why = made(&[("a.cmsl", "import \"b.cmsl\";")]).unwrap_err();
        assert!(why.contains("cannot read `b.cmsl`"), "{why}");
    }

    #[test]
    fn warnings_are_one_line_each() {
        let text =
            "server class s { public: int f () { return 7; } } void g (s x) { invoke x->f (); }";
        let warnings = made(&[("a.cmsl", text)]).unwrap().warnings;
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(
            warnings[0].starts_with("a.cmsl:1:") && !warnings[0].contains('\n'),
            "{warnings:?}"
        );
    }

    #[test]
    fn invalid_module_name_is_rejected() {
        let mut read = |_: &Path| Ok(Vec::new());
        let why = module(Path::new("my-store.cmsl"), "my-store", &mut read).unwrap_err();
        assert!(why.contains("rename the file"), "{why}");
    }
}
