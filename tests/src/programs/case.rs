//! A test program and its expected results.

use crate::{Outcome, repository, run};
use cmsl_parser::Sources;
use cmsl_parser::diagnostic::{Colours, render};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Where a program runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// Without a cluster. A program that creates servers starts its own host.
    One,
    /// In a cluster of four hosts.
    Four,
    /// In a cluster of four hosts, with `protocol logical` and several replicas for each server
    /// that can be replicated.
    Logical,
    /// In a Byzantine cluster of four hosts, with `model byzantine` for every server.
    Byzantine,
}

/// The source of the expected output.
#[derive(Clone, Debug)]
enum Expected {
    File(PathBuf),
    Text(String),
}

/// The generated files of a program, by their paths in `src`.
#[derive(Clone, Debug)]
pub struct Rust(pub BTreeMap<String, String>);

impl Rust {
    /// Returns the contents of all files, for searching.
    #[must_use]
    pub fn text(&self) -> String {
        self.0.values().map(String::as_str).collect()
    }
}

/// A compiled test program.
#[derive(Clone, Debug)]
pub struct Case {
    /// Unique among the programs of its folder.
    pub name: String,
    /// The generated Rust.
    pub rust: Rust,
    /// The Rust code for its `extern` declarations.
    pub externs: Option<String>,
    /// The names of its server classes.
    pub servers: Vec<String>,
    args: Vec<String>,
    status: i32,
    stderr: Vec<String>,
    only: Option<Place>,
    /// The rule for which the program prints something else under `model byzantine`.
    not_byzantine: Option<String>,
    /// Whether the program uses something that `protocol logical` does not support.
    not_logical: bool,
    expected: Expected,
}

impl Case {
    /// Loads a program from a file in the repository. Its expected output is in the `.out` file of
    /// the same name.
    ///
    /// # Panics
    /// Panics if the program does not compile.
    pub fn of_file(path: &Path) -> Case {
        Case::try_of_file(path).unwrap_or_else(|why| panic!("{why}"))
    }

    /// Like `of_file`, for a program that may not compile.
    ///
    /// # Errors
    /// Returns the compiler's diagnostics.
    pub fn try_of_file(path: &Path) -> Result<Case, String> {
        let text = std::fs::read_to_string(path).unwrap();
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        let externs = std::fs::read_to_string(path.with_extension("rs")).ok();
        let expected = Expected::File(path.with_extension("out"));
        let shown = path.strip_prefix(repository()).unwrap();
        Case::new(name, shown, &text, externs, expected)
    }

    /// Compiles a program from source code. `page` is the path shown in diagnostics.
    pub fn of_text(name: String, page: &Path, text: &str, output: String) -> Case {
        let expected = Expected::Text(output);
        Case::new(name, page, text, None, expected).unwrap_or_else(|why| panic!("{why}"))
    }

    /// Compiles a program that prints nothing, with the Rust code for its `extern` declarations.
    #[must_use]
    pub fn with_externs(name: String, text: &str, externs: String) -> Case {
        let (path, expected) = (format!("{name}.cmsl"), Expected::Text(String::new()));
        Case::new(name, Path::new(&path), text, Some(externs), expected)
            .unwrap_or_else(|why| panic!("{why}"))
    }

    /// Creates a case without expected output, for callers that check the output themselves.
    #[must_use]
    pub fn unjudged(name: String, rust: Rust, servers: Vec<String>) -> Case {
        Case {
            name,
            rust,
            externs: None,
            servers,
            args: Vec::new(),
            status: 0,
            stderr: Vec::new(),
            only: None,
            not_byzantine: None,
            not_logical: false,
            expected: Expected::Text(String::new()),
        }
    }

    fn new(
        name: String,
        path: &Path,
        text: &str,
        externs: Option<String>,
        expected: Expected,
    ) -> Result<Case, String> {
        let all = |what: &str| -> Vec<String> {
            text.lines()
                .take_while(|line| line.starts_with("//"))
                .filter_map(|line| line.strip_prefix(&format!("// {what}: ")))
                .map(str::to_owned)
                .collect()
        };
        let said = |what: &str| all(what).into_iter().next();
        let (rust, servers) = compile_with(path, text, externs.as_deref())?;
        Ok(Case {
            args: said("args").map_or(Vec::new(), |args| {
                args.split_whitespace().map(str::to_owned).collect()
            }),
            status: said("status").map_or(0, |status| status.parse().unwrap()),
            stderr: all("stderr"),
            not_byzantine: said("not byzantine"),
            not_logical: said("not logical").is_some(),
            only: said("hosts").map(|hosts| match hosts.as_str() {
                "1" => Place::One,
                "4" => Place::Four,
                other => panic!("{name}: hosts: {other}"),
            }),
            name,
            rust,
            externs,
            servers,
            expected,
        })
    }

    /// Returns whether the program should run in `place`.
    pub fn runs_on(&self, place: Place) -> bool {
        match self.only {
            _ if place == Place::Logical && self.not_logical => false,
            _ if place == Place::Byzantine => !self.servers.is_empty(),
            Some(Place::Four) => place != Place::One,
            Some(only) => only == place,
            None => place == Place::One || !self.servers.is_empty(),
        }
    }

    /// Runs the command and describes how it differs from the expected results. Returns an empty
    /// string if it matches.
    pub fn differences(&self, place: Place, mut command: Command) -> String {
        command
            .args(&self.args)
            .current_dir(repository())
            .stdin(Stdio::null());
        let outcome = run(command);
        let writes = place == Place::One || self.only == Some(place);
        if writes
            && std::env::var_os("UPDATE_EXPECT").is_some()
            && let Expected::File(path) = &self.expected
        {
            std::fs::write(path, &outcome.stdout).unwrap();
        }
        let report = self.compare(&outcome);
        if let Some(rule) = self
            .not_byzantine
            .as_ref()
            .filter(|_| place == Place::Byzantine)
        {
            let name = &self.name;
            return Vec::from_iter(
                report
                    .is_empty()
                    .then(|| format!("{name} needs no exception: {rule}\n")),
            )
            .concat();
        }
        if report.is_empty() {
            return report;
        }
        let name = &self.name;
        format!("{name} ({place:?}): {report}stderr:\n{}\n", outcome.stderr)
    }

    fn compare(&self, outcome: &Outcome) -> String {
        let mut report = String::new();
        let expected = match &self.expected {
            Expected::File(path) => std::fs::read_to_string(path).unwrap_or_default(),
            Expected::Text(text) => text.clone(),
        };
        if outcome.status != Some(self.status) {
            let _ = writeln!(
                report,
                "status {:?}, expected {}",
                outcome.status, self.status
            );
        }
        if outcome.stdout != expected {
            let _ = writeln!(report, "printed\n{}instead of\n{expected}", outcome.stdout);
        }
        let mut rest = outcome.stderr.as_str();
        for part in &self.stderr {
            match rest.split_once(part) {
                Some((_, after)) => rest = after,
                None => drop(writeln!(report, "stderr does not contain \"{part}\"")),
            }
        }
        report
    }
}

/// Compiles `text` as if it were the file `path` in the repository. Returns the generated Rust and
/// the names of the server classes.
///
/// # Errors
/// Returns the compiler's diagnostics if there is an error among them.
pub fn compile(path: &Path, text: &str) -> Result<(Rust, Vec<String>), String> {
    compile_with(path, text, None)
}

/// Like `compile`, and also checks the Rust code for the `extern` declarations.
fn compile_with(
    path: &Path,
    text: &str,
    externs: Option<&str>,
) -> Result<(Rust, Vec<String>), String> {
    let root = repository();
    let mut loaded = cmsl_codegen::load(path, text.as_bytes().to_vec(), &mut |import| {
        std::fs::read(root.join(import))
    });
    let (mut program, more) =
        cmsl_codegen::check(&loaded.sources, &loaded.files, &loaded.diagnostics);
    loaded.diagnostics.extend(more);
    if let (Some(program), Some(text)) = (&mut program, externs) {
        let file = cmsl_codegen::RustFile {
            inside: "externs.rs".to_owned(),
            name: "externs.rs".to_owned(),
            text: text.to_owned(),
        };
        let more = cmsl_codegen::embedding(program, &[file]);
        loaded.diagnostics.extend(more);
    }
    if loaded.diagnostics.iter().all(|found| !found.is_error())
        && let Some(program) = program
    {
        return Ok(emit(&program, &loaded.sources, path));
    }
    Err(render(&loaded.sources, &loaded.diagnostics, Colours::Off))
}

fn emit(
    program: &cmsl_codegen::ir::Program,
    sources: &Sources,
    path: &Path,
) -> (Rust, Vec<String>) {
    let name = path.file_stem().unwrap().to_string_lossy();
    let files = cmsl_codegen::emit::files(program, sources, &name, &|_| false).unwrap();
    let rust = Rust(
        files
            .into_iter()
            .map(|(path, it)| (path, it.text))
            .collect(),
    );
    let servers = rust
        .text()
        .split("ServerClass {\n")
        .skip(1)
        .filter_map(|text| text.split('"').nth(1))
        .map(str::to_owned)
        .collect();
    (rust, servers)
}
