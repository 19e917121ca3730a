//! Loads a program: the root file and everything it imports, each parsed once.
//!
//! Files are read through a callback, so this module does no I/O of its own. An import path is
//! relative to the importing file. Import cycles and unreadable files are errors.

use cmsl_parser::ast::{self, ItemKind};
use cmsl_parser::{Diagnostic, Sources};
use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use crate::codes::names::{IMPORT_CYCLE, IMPORT_MISSING};
use crate::predefined::classes;

/// Maximum nesting depth of imports.
const DEPTH_MAX: usize = 256;

/// The parsed files of a program.
#[derive(Debug, Default)]
pub struct Loaded {
    /// The source code of the files.
    pub sources: Sources,
    /// The syntax trees. Each file comes after the files that it imports.
    pub files: Vec<ast::File>,
    /// Syntax and import diagnostics.
    pub diagnostics: Vec<Diagnostic>,
}

/// Loads the program whose root file has the path `root` and the contents `bytes`. Imported files
/// are read through `read`.
pub fn load(
    root: &Path,
    bytes: Vec<u8>,
    read: &mut dyn FnMut(&Path) -> std::io::Result<Vec<u8>>,
) -> Loaded {
    let mut sources = Sources::new();
    let mut parse = |path: &Path, bytes| {
        let id = sources.add(path.to_string_lossy(), bytes);
        cmsl_parser::parse(&sources, id)
    };
    let (files, diagnostics) = load_with(root, bytes, read, &mut parse);
    Loaded {
        sources,
        files,
        diagnostics,
    }
}

/// A callback that parses the contents of a file.
pub(crate) type Parse<'p> = dyn FnMut(&Path, Vec<u8>) -> (ast::File, Vec<Diagnostic>) + 'p;

/// Like [`load`], but parses each file with `parse`.
pub(crate) fn load_with(
    root: &Path,
    bytes: Vec<u8>,
    read: &mut dyn FnMut(&Path) -> std::io::Result<Vec<u8>>,
    parse: &mut Parse<'_>,
) -> (Vec<ast::File>, Vec<Diagnostic>) {
    let mut loader = Loader {
        files: Vec::new(),
        diagnostics: Vec::new(),
        known: BTreeSet::new(),
        open: Vec::new(),
        used_classes: BTreeSet::new(),
        read,
        parse,
    };
    loader.file(normal(root), bytes);
    for class in classes::ALL {
        if loader.used_classes.contains(class.name)
            && !classes::is_declared_in(&loader.files, class.name)
        {
            let (file, _) = (loader.parse)(Path::new(class.file), class.source.into());
            loader.files.insert(0, file);
        }
    }
    (loader.files, loader.diagnostics)
}

struct Loader<'r, 'p> {
    files: Vec<ast::File>,
    diagnostics: Vec<Diagnostic>,
    /// Files that have been loaded or are being loaded.
    known: BTreeSet<PathBuf>,
    /// The chain of imports from the root to the current file.
    open: Vec<PathBuf>,
    /// The names of the predefined classes that some file uses.
    used_classes: BTreeSet<&'static str>,
    read: &'r mut dyn FnMut(&Path) -> std::io::Result<Vec<u8>>,
    parse: &'r mut Parse<'p>,
}

impl Loader<'_, '_> {
    fn file(&mut self, path: PathBuf, bytes: Vec<u8>) {
        self.known.insert(path.clone());
        let names = classes::ALL.iter().map(|class| class.name);
        self.used_classes
            .extend(names.filter(|name| classes::is_used_in(&bytes, name)));
        let (file, diagnostics) = (self.parse)(&path, bytes);
        self.diagnostics.extend(diagnostics);
        let folder = path.parent().unwrap_or(Path::new("")).to_path_buf();
        self.open.push(path);
        for item in &file.items {
            if let ItemKind::Import(import) = &item.kind {
                self.import(import, &folder);
            }
        }
        self.open.pop();
        self.files.push(file);
    }

    fn import(&mut self, import: &ast::Import, folder: &Path) {
        let path = normal(&folder.join(&*import.path));
        if let Some(first) = self.open.iter().position(|open| *open == path) {
            let circle: Vec<String> = self
                .open
                .iter()
                .skip(first)
                .chain([&path])
                .map(|path| path.display().to_string())
                .collect();
            let message = format!("import cycle: {}", circle.join(" → "));
            let diagnostic = Diagnostic::new(IMPORT_CYCLE, import.path_span, message)
                .help("move the declarations that both files need into a third file");
            self.diagnostics.push(diagnostic);
            return;
        }
        if self.known.contains(&path) {
            return;
        }
        let outcome = if self.open.len() < DEPTH_MAX {
            (self.read)(&path).map_err(|why| why.to_string())
        } else {
            Err(format!(
                "imports are nested more than {DEPTH_MAX} levels deep"
            ))
        };
        match outcome {
            Ok(bytes) => self.file(path, bytes),
            Err(why) => {
                let message = format!("cannot read `{}`: {why}", path.display());
                let diagnostic = Diagnostic::new(IMPORT_MISSING, import.path_span, message)
                    .help("the path is relative to the importing file");
                self.diagnostics.push(diagnostic);
            }
        }
    }
}

/// Removes `.` and `name/..` from a path, so that different spellings of it compare equal.
fn normal(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir
                if matches!(normal.components().next_back(), Some(Component::Normal(_))) =>
            {
                normal.pop();
            }
            other => normal.push(other),
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the names of the loaded files and the diagnostic messages.
    fn names(files: &[(&str, &str)]) -> (Vec<String>, Vec<String>) {
        let (root, text) = files[0];
        let mut read = |path: &Path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == path);
            found
                .map(|(_, text)| text.as_bytes().to_vec())
                .ok_or_else(|| std::io::Error::from(std::io::ErrorKind::NotFound))
        };
        let loaded = load(Path::new(root), text.as_bytes().to_vec(), &mut read);
        let name = |file: &ast::File| loaded.sources.source(file.file).name().to_owned();
        let messages = loaded.diagnostics.iter().map(ToString::to_string).collect();
        (loaded.files.iter().map(name).collect(), messages)
    }

    #[test]
    fn imports_are_relative_to_the_importer_and_precede_it() {
        let (files, messages) = names(&[
            (
                "src/main.cmsl",
                "import \"radar/track.cmsl\"; import \"./point.cmsl\";",
            ),
            ("src/radar/track.cmsl", "import \"../point.cmsl\";"),
            ("src/point.cmsl", ""),
        ]);
        assert_eq!(messages, [""; 0]);
        assert_eq!(
            files,
            ["src/point.cmsl", "src/radar/track.cmsl", "src/main.cmsl"]
        );
    }

    #[test]
    fn import_cycle_is_reported() {
        let (_, messages) = names(&[
            ("a.cmsl", "import \"b.cmsl\";"),
            ("b.cmsl", "import \"c.cmsl\";"),
            ("c.cmsl", "import \"b.cmsl\";"),
        ]);
        let expected = "error[E0207]: import cycle: b.cmsl → c.cmsl → b.cmsl";
        assert_eq!(messages, [expected]);
    }

    #[test]
    fn missing_import_is_reported() {
        let (files, messages) = names(&[("a.cmsl", "import \"gone.cmsl\";")]);
        assert_eq!(files, ["a.cmsl"]);
        assert!(
            messages[0].starts_with("error[E0208]: cannot read `gone.cmsl`"),
            "{messages:?}"
        );
    }
}
