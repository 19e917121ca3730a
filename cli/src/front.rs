//! Drives the compiler: turns a project into diagnostics or into the files of a crate.

mod catalogue;
mod externs;
mod json;
mod manifest;
pub mod output;
mod stored;
mod symlinks;

pub use catalogue::{codes, explanation, pages};
pub use json::{effects as effects_json, server_loop as loop_json};
pub use manifest::{package_name, version as crate_version};
pub use stored::{misfits, schema};

use crate::args::MessageFormat;
use crate::failure::Failure;
use crate::project::{MANIFEST, Project};
use cmsl_codegen::emit::{InvalidRust, SourceMap};
use cmsl_codegen::ir::Program;
use cmsl_codegen::{Loaded, Tests};
use cmsl_parser::diagnostic::{self, Colours, Diagnostic};
use cmsl_parser::{Sources, Span};
use cmsl_runtime::schema::Schema;
use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Read as _};
use std::path::{Path, PathBuf};

/// A generated crate.
#[derive(Debug)]
pub struct Generated {
    /// The contents of its files, by path relative to the crate.
    pub files: BTreeMap<String, String>,
    /// The user's files, as pairs of the path in the crate and the original path. Includes both the
    /// Rust files copied into `files` and the files that are symlinked.
    pub user_files: Vec<(String, PathBuf)>,
    /// The program that the files were generated from.
    pub origin: Option<Box<Origin>>,
}

/// Whether these lines of generated code call the user's Rust code. Looks for fragments that the
/// code generator emits for such calls, because rustc may quote only part of a statement.
fn is_use(lines: &str) -> bool {
    ["embedded(", "external.", "argument_", "ExternResult"]
        .iter()
        .any(|part| lines.contains(part))
}

/// The program and sources that a crate was generated from, with the source map of each file.
#[derive(Debug)]
pub struct Origin {
    program: Program,
    sources: Sources,
    maps: BTreeMap<String, SourceMap>,
}

impl Origin {
    pub fn program(&self) -> &Program {
        &self.program
    }

    /// Returns the name of the file that a span is in.
    pub fn file(&self, span: Span) -> &str {
        self.sources.source(span.file).name()
    }

    /// Formats a source location for messages.
    pub fn place(&self, span: Span) -> String {
        let source = self.sources.source(span.file);
        format!("{}:{}", source.name(), self.sources.position(span))
    }

    /// Restates a rustc error in generated code as a diagnostic for the program's `extern`
    /// declaration, and renders it. `file` and `line` locate the error in the crate, and `texts` holds
    /// the lines that rustc quoted. Returns `None` if they refer to no `extern` declaration.
    pub fn blame(&self, file: &str, line: u32, texts: &str, message: &str) -> Option<String> {
        let map = self.maps.get(file)?;
        let mut diagnostic = cmsl_codegen::embedding_mismatch(&self.program, texts, message)?;
        if let Some(span) = map.at(line).filter(|_| is_use(texts)) {
            diagnostic = diagnostic.label(span, "used here");
        }
        Some(diagnostic::render(&self.sources, &[diagnostic], colours()))
    }
}

impl Generated {
    /// Whether the crate has a file or a link with this path.
    pub fn has(&self, name: &str) -> bool {
        self.files.contains_key(name) || self.user_files.iter().any(|(inside, _)| inside == name)
    }

    /// Writes the crate to `folder`. Unchanged files are not rewritten, because cargo compares
    /// modification times.
    pub fn write(&self, folder: &Path) -> Result<(), Failure> {
        for (name, original) in &self.user_files {
            symlinks::unlink_folders(folder, Path::new(name), original)?;
        }
        for (name, text) in &self.files {
            let path = folder.join(name);
            // Writing through a symlink would overwrite the user's file.
            if path.is_symlink() {
                std::fs::remove_file(&path).map_err(|why| Failure::file("replace", &path, &why))?;
            }
            if std::fs::read_to_string(&path).is_ok_and(|old| old == *text) {
                continue;
            }
            crate::cache::write(&path, text)?;
        }
        for (name, original) in &self.user_files {
            // Linking to a folder that contains the crate would create a cycle.
            if !self.files.contains_key(name) && !folder.starts_with(original) {
                symlinks::link(&folder.join(name), original)?;
            }
        }
        Ok(())
    }
}

/// Checks the program and reports its diagnostics. Fails if any is an error. `deployed` describes
/// the stored data and the methods of an earlier version of the program; if it is given,
/// incompatibilities with that version are reported too.
pub fn check(
    project: &Project,
    deployed: Option<&Schema>,
    format: MessageFormat,
) -> Result<(Program, Loaded), Failure> {
    checked_with(project, deployed, format, &BTreeMap::new())
}

/// Reports the diagnostics that the tests add to those of `program`, which has left them out.
pub fn check_tests(
    program: &Program,
    loaded: &Loaded,
    format: MessageFormat,
) -> Result<(), Failure> {
    if program.omitted_tests.is_empty() {
        return Ok(());
    }
    let (_, mut found) =
        cmsl_codegen::check_with(&loaded.sources, &loaded.files, &[], Tests::Included);
    let is_in =
        |test: &Span, it: Span| test.file == it.file && test.range().contains(&it.range().start);
    found.retain(|it| {
        it.is_error()
            || program
                .omitted_tests
                .iter()
                .any(|test| is_in(test, it.span))
    });
    report(loaded, &found, format)
}

/// Checks the program with the contents of some files replaced by `texts`.
pub fn check_edited(project: &Project, texts: &BTreeMap<PathBuf, String>) -> Result<(), Failure> {
    checked_with(project, None, MessageFormat::Human, texts).map(drop)
}

/// Returns the generated Rust as one file. The user's Rust code is not part of it.
pub fn rust_text(project: &Project) -> Result<String, Failure> {
    let (program, loaded) = checked(project)?;
    let file = cmsl_codegen::emit::single_file(&program, &loaded.sources, &project.name);
    Ok(file.map_err(internal)?.text)
}

fn internal(error: InvalidRust) -> Failure {
    Failure::Internal(error.to_string())
}

/// The `.cargo/config.toml` of a generated crate.
const CARGO_SETTINGS: &str = "\
# Deeply nested code needs more than rustc's default stack of 8 MiB.
[env]
RUST_MIN_STACK = { value = \"268435456\", force = true }
";

/// Compiles the program to a crate that depends on the runtime in the folder `runtime`.
pub fn compile(project: &Project, runtime: &Path) -> Result<Generated, Failure> {
    let mut generated = emitted(project)?;
    let manifest = manifest::manifest(project, runtime);
    generated.files.insert("Cargo.toml".to_owned(), manifest);
    let settings = CARGO_SETTINGS.to_owned();
    generated
        .files
        .insert(".cargo/config.toml".to_owned(), settings);
    Ok(generated)
}

/// Loads and checks a program that is to be built, and reports its diagnostics. Fails if any is an
/// error.
fn checked(project: &Project) -> Result<(Program, Loaded), Failure> {
    let (program, loaded) = check(project, None, MessageFormat::Human)?;
    if program.has_externals() && project.extern_file.is_none() {
        return Err(Failure::ProgramError(format!(
            "{} declares `extern \"rust\"`, but no Rust file implements it; put the program in a \
             folder with a {MANIFEST} that sets `extern = \"FILE.rs\"`",
            shown(&project.source).display()
        )));
    }
    Ok((program, loaded))
}

/// Like `check`, but replaces the contents of the files in `texts`.
fn checked_with(
    project: &Project,
    deployed: Option<&Schema>,
    format: MessageFormat,
    texts: &BTreeMap<PathBuf, String>,
) -> Result<(Program, Loaded), Failure> {
    let root = shown(&project.source);
    let mut read = |path: &Path| match texts.get(path) {
        Some(text) => Ok(text.clone().into_bytes()),
        None => self::read(path),
    };
    let bytes = read(&root).map_err(|why| Failure::file("read", &root, &why))?;
    let mut loaded = cmsl_codegen::load(&root, bytes, &mut read);
    let mut diagnostics = std::mem::take(&mut loaded.diagnostics);
    let (mut program, found) =
        cmsl_codegen::check_with(&loaded.sources, &loaded.files, &diagnostics, project.tests);
    diagnostics.extend(found);
    if let (Some(program), Some(file)) = (&mut program, &project.extern_file)
        && let Ok(files) = externs::read(file)
    {
        let files = externs::for_compiler(&files);
        diagnostics.extend(cmsl_codegen::embedding(program, &files));
    }
    if let (Some(program), Some(gateway)) = (&mut program, &project.gateway) {
        let found = cmsl_codegen::gateway::expose(program, &gateway.settings);
        diagnostics.extend(found.map_err(|bad| gateway.error(&bad))?);
    }
    if let (Some(program), Some(deployed)) = (&program, deployed) {
        diagnostics.extend(misfits(program, deployed));
    }
    diagnostic::sort(&mut diagnostics);
    report(&loaded, &diagnostics, format)?;
    let none = || Failure::Internal("the compiler produced neither a program nor an error".into());
    Ok((program.ok_or_else(none)?, loaded))
}

/// Returns the sources of the crate: the generated code and the user's Rust code.
fn emitted(project: &Project) -> Result<Generated, Failure> {
    let (program, loaded) = checked(project)?;
    let mut generated = Generated {
        files: BTreeMap::new(),
        user_files: Vec::new(),
        origin: None,
    };
    let is_taken = |path: &str| symlinks::is_taken(project, path);
    let printed = cmsl_codegen::package(&program, &loaded.sources, &project.name, &is_taken);
    let mut maps = BTreeMap::new();
    for (name, file) in printed.map_err(internal)? {
        generated.files.insert(name.clone(), file.text);
        maps.insert(name, file.map);
    }
    if let Some(file) = &project.extern_file {
        let links = symlinks::links(project, file, &generated.files);
        externs::add(&mut generated, externs::read(file)?);
        generated.user_files.extend(links);
    }
    if program.has_externals() {
        let lints = cmsl_codegen::lint_settings();
        generated.files.insert("clippy.toml".to_owned(), lints);
    }
    let sources = loaded.sources;
    generated.origin = Some(Box::new(Origin {
        program,
        sources,
        maps,
    }));
    Ok(generated)
}

/// Warns where the user's Rust code bypasses the simulator, for example by reading the clock.
pub fn warn_of_direct_uses(project: &Project, format: MessageFormat) -> Result<(), Failure> {
    let Some(file) = &project.extern_file else {
        return Ok(());
    };
    let files = externs::for_compiler(&externs::read(file)?);
    let (sources, diagnostics) = cmsl_codegen::direct_uses(&files);
    match format {
        MessageFormat::Human => show(&sources, &diagnostics),
        MessageFormat::Json => {
            let found = diagnostics.iter();
            crate::say::json_lines(found.map(|found| json::diagnostic(&sources, found)))?;
        }
    }
    Ok(())
}

pub fn report(
    loaded: &Loaded,
    diagnostics: &[Diagnostic],
    format: MessageFormat,
) -> Result<(), Failure> {
    match format {
        MessageFormat::Human => show(&loaded.sources, diagnostics),
        MessageFormat::Json => {
            let lines = diagnostics
                .iter()
                .map(|diagnostic| json::diagnostic(&loaded.sources, diagnostic));
            crate::say::json_lines(lines)?;
        }
    }
    let errors = diagnostics
        .iter()
        .filter(|diagnostic| diagnostic.is_error())
        .count();
    let Some(first) = diagnostics.iter().find(|diagnostic| diagnostic.is_error()) else {
        return Ok(());
    };
    if format == MessageFormat::Human {
        let plural = if errors == 1 { "" } else { "s" };
        crate::say::error(format!("the program has {errors} error{plural}"));
        crate::say::help(format!(
            "for more information, run `cmsl explain {}`",
            first.code
        ));
    }
    Err(Failure::text())
}

/// Reads a source file. Stops one byte past the size limit, which is enough for the parser to
/// report that the file is too large.
pub fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let limit = cmsl_parser::SOURCE_BYTES_MAX as u64 + 1;
    let mut bytes = Vec::new();
    std::fs::File::open(path)?
        .take(limit)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Formats the source code of a file. `read` loads the files that it imports.
pub fn formatted(
    path: &Path,
    bytes: Vec<u8>,
    read: &mut dyn FnMut(&Path) -> std::io::Result<Vec<u8>>,
) -> Result<String, (Sources, Vec<Diagnostic>)> {
    let loaded = cmsl_codegen::load(path, bytes, read);
    // Errors in imported files are ignored. An unreadable import just contributes no names.
    let Some((root, imported)) = loaded.files.split_last() else {
        return Err((loaded.sources, loaded.diagnostics));
    };
    cmsl_parser::format(&loaded.sources, root.file, imported)
        .map_err(|diagnostics| (loaded.sources, diagnostics))
}

/// Prints diagnostics to stderr in human-readable form.
pub fn show(sources: &Sources, diagnostics: &[Diagnostic]) {
    let text = diagnostic::render(sources, diagnostics, colours());
    // A closed stderr must not change the outcome.
    let _ = std::io::Write::write_all(&mut std::io::stderr().lock(), text.as_bytes());
}

fn colours() -> Colours {
    let wanted = std::io::stderr().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|no| no.is_empty());
    if wanted { Colours::Ansi } else { Colours::Off }
}

/// Returns `path` relative to the current folder if it is inside it, for use in messages.
pub fn shown(path: &Path) -> PathBuf {
    let here = std::env::current_dir().ok();
    let relative = here
        .as_deref()
        .and_then(|here| path.strip_prefix(here).ok());
    relative.unwrap_or(path).to_path_buf()
}
