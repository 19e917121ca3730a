//! The input of a command: a `.cmsl` file, or a folder with a `cmsl.toml`.
//!
//! This module resolves paths and settings. It does not read source code.

mod settings;

pub use settings::{Dependency, Gateway, HOSTS_MAX, MANIFEST, is_name};

use crate::failure::Failure;
use cmsl_codegen::Tests;
use settings::Settings;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The default number of hosts in a local cluster.
pub const HOSTS_DEFAULT: u16 = 4;

/// The paths and settings of a program.
#[derive(Debug, Clone, PartialEq)]
pub struct Project {
    /// The program's name, taken from `cmsl.toml` or else from the folder or file name.
    pub name: String,
    /// Absolute path of the program's folder, which also holds its own data files.
    pub folder: PathBuf,
    /// Absolute path of the root source file.
    pub source: PathBuf,
    /// Absolute path of the Rust file that implements the `extern "rust"` declarations.
    pub extern_file: Option<PathBuf>,
    /// Absolute path of the `schema.json` that describes the deployed version of the program, for
    /// compatibility checks. The file need not exist until it is used.
    pub deployed: Option<PathBuf>,
    /// The Rust crates that the program depends on.
    pub dependencies: BTreeMap<String, Dependency>,
    /// The number of hosts that `cmsl run` starts without `--hosts`.
    pub hosts: u16,
    /// The value that `cmsl run` uses without `--byzantine`.
    pub byzantine: Option<u16>,
    /// Whether `cmsl deploy` also keeps the program's `main` running, in addition to the hosts.
    pub service: bool,
    pub gateway: Option<Gateway>,
    pub tests: Tests,
}

impl Project {
    /// Returns the error for a command that needs the HTTP gateway.
    pub fn lacks_gateway(&self) -> Failure {
        Failure::Usage(format!(
            "{} exposes nothing over HTTP; add `[gateway]` and `expose = [\"CLASS\"]` to its {MANIFEST}",
            self.name
        ))
    }

    /// Returns the program that consists of the tests in `source` and in the files that it imports.
    pub fn for_tests(&self, source: &Path) -> Self {
        Self {
            name: crate_name(&format!("{}-tests", self.name)),
            source: source.to_owned(),
            tests: Tests::Included,
            ..self.clone()
        }
    }

    /// Returns the source files in the project's folder `tests`, in alphabetical order.
    pub fn test_files(&self) -> Result<Vec<PathBuf>, Failure> {
        let folder = self.folder.join("tests");
        let entries = match fs::read_dir(&folder) {
            Err(_) if !folder.is_dir() => return Ok(Vec::new()),
            entries => entries.and_then(|all| all.map(|it| Ok(it?.path())).collect()),
        };
        let mut files: Vec<PathBuf> =
            entries.map_err(|why| Failure::file("read", &folder, &why))?;
        files.retain(|it| it.extension().is_some_and(|it| it == "cmsl") && it.is_file());
        files.sort();
        Ok(files)
    }

    /// Opens the project at `path`: a `.cmsl` file, a `cmsl.toml`, or a folder that contains one.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let absolute = fs::canonicalize(path).map_err(|why| match why.kind() {
            std::io::ErrorKind::NotFound => {
                let source = path.with_added_extension("cmsl");
                let near = match source.is_file() {
                    true => format!("; did you mean `{}`?", source.display()),
                    false => String::new(),
                };
                Failure::Usage(format!(
                    "there is no file or folder `{}`{near}",
                    path.display()
                ))
            }
            _ => Failure::file("read", path, &why),
        })?;
        if absolute.is_dir() {
            return folder(&absolute, path);
        }
        if absolute.file_name().is_some_and(|name| name == MANIFEST)
            && let Some(parent) = absolute.parent()
        {
            return folder(parent, path);
        }
        if absolute
            .extension()
            .is_none_or(|extension| extension != "cmsl")
        {
            return Err(Failure::Usage(format!(
                "`{}` is neither a .cmsl file nor a folder with a {MANIFEST}",
                path.display()
            )));
        }
        Ok(Self {
            name: crate_name(&stem(&absolute)),
            folder: absolute.parent().map_or_else(PathBuf::new, Path::to_owned),
            source: absolute,
            extern_file: None,
            deployed: None,
            dependencies: BTreeMap::new(),
            hosts: HOSTS_DEFAULT,
            byzantine: None,
            service: false,
            gateway: None,
            tests: Tests::Omitted,
        })
    }
}

fn folder(absolute: &Path, shown: &Path) -> Result<Project, Failure> {
    let manifest = absolute.join(MANIFEST);
    let text = fs::read_to_string(&manifest).map_err(|why| match why.kind() {
        std::io::ErrorKind::NotFound => Failure::Usage(format!(
            "the folder `{}` has no {MANIFEST}; pass a .cmsl file, or create a project with `cmsl \
             new NAME`",
            shown.display()
        )),
        _ => Failure::file("read", &manifest, &why),
    })?;
    let settings = Settings::read(&text, &manifest)?;
    let existing = |file: &str, key: &str| -> Result<PathBuf, Failure> {
        let path = absolute.join(file);
        let wrong = |what: &str| {
            let text = format!("{}: `{key}` refers to `{file}`, {what}", manifest.display());
            Failure::ProgramError(text)
        };
        match fs::canonicalize(&path) {
            Ok(path) if path.is_dir() => Err(wrong("which is a folder, not a file")),
            Ok(path) => Ok(path),
            Err(_) => Err(wrong("which does not exist")),
        }
    };
    let extern_file = match &settings.extern_file {
        Some(file) => Some(existing(file, "extern")?),
        None => None,
    };
    Ok(Project {
        name: crate_name(&settings.name.clone().unwrap_or_else(|| stem(absolute))),
        folder: absolute.to_owned(),
        source: existing(&settings.main, "main")?,
        extern_file,
        deployed: settings.deployed.map(|file| absolute.join(file)),
        dependencies: settings.dependencies,
        hosts: settings.hosts.unwrap_or(HOSTS_DEFAULT),
        byzantine: settings.byzantine,
        service: settings.service,
        gateway: settings.gateway,
        tests: Tests::Omitted,
    })
}

fn stem(path: &Path) -> String {
    path.file_stem()
        .map_or_else(String::new, |stem| stem.to_string_lossy().into_owned())
}

/// Maximum length of a name. Leaves room in a file name for the affixes that cargo and `cmsl` add.
const NAME_BYTES_MAX: usize = 200;

/// Converts `name` to a valid package name: invalid characters become `-`, and a prefix is added
/// unless it starts with a letter.
fn crate_name(name: &str) -> String {
    let mut made: String = name
        .chars()
        .map(|c| {
            if c.is_ascii_alphanumeric() || c == '_' || c == '-' {
                c
            } else {
                '-'
            }
        })
        .collect();
    if !made.starts_with(|c: char| c.is_ascii_alphabetic()) {
        made.insert_str(0, "program-");
    }
    // The name is ASCII, so this cannot split a character.
    made.truncate(NAME_BYTES_MAX);
    made
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_file_name_gives_a_crate_name() {
        assert_eq!(crate_name("air-traffic-control"), "air-traffic-control");
        assert_eq!(crate_name("8 bit"), "program-8-bit");
        assert_eq!(crate_name("straße"), "stra-e");
        assert_eq!(crate_name(""), "program-");
        assert_eq!(crate_name(&"n".repeat(250)).len(), NAME_BYTES_MAX);
    }

    #[test]
    fn single_file_has_default_settings() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("hello.cmsl");
        fs::write(&file, "void main () {}").unwrap();
        let project = Project::open(&file).unwrap();
        assert_eq!(
            (project.name.as_str(), project.hosts),
            ("hello", HOSTS_DEFAULT)
        );
    }

    #[test]
    fn folder_without_a_manifest_is_a_usage_error() {
        let folder = tempfile::tempdir().unwrap();
        let failure = Project::open(folder.path()).unwrap_err();
        assert_eq!(failure.status(), crate::failure::STATUS_USAGE);
        assert!(
            failure.to_string().contains("has no cmsl.toml"),
            "{failure}"
        );
    }

    #[test]
    fn main_file_must_exist() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(MANIFEST), "main = \"src/gone.cmsl\"").unwrap();
        let failure = Project::open(folder.path()).unwrap_err();
        assert!(
            failure
                .to_string()
                .contains("`src/gone.cmsl`, which does not exist"),
            "{failure}"
        );
    }
}
