//! Analysis for editors: tolerates errors, and is updated incrementally after each edit.
//!
//! [`Incremental`] caches results between versions of a program. The parser splits each file into
//! *pieces*, which are runs of declarations that can be parsed independently. After an edit, the
//! analyser parses only the changed pieces, resolves all declarations again (which is cheap), and
//! checks only the function bodies that changed. If a declaration changed, it checks all bodies.
//! The symbol index and the diagnostics are the same as those of [`analyse`].

mod gather;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use cmsl_parser::{Diagnostic, Document, FileId, Map, Sources, Span, ast};

use crate::checker::{Bodies, Checker, SyntaxDamage};
use crate::index::Index;
use crate::ir::{Program, Types};
use crate::load::load_with;
use crate::passes::run;

/// The result of analysing a program that may contain errors.
#[derive(Debug)]
pub struct Analysis {
    /// The program, which must not be used to generate code. Parts with errors are missing or have
    /// the type [`Type::Poison`](crate::ir::Type::Poison), and bodies restored from the cache have
    /// no statements.
    pub program: Program,
    /// The index of names and their declarations.
    pub index: Index,
    /// Semantic errors and warnings.
    pub diagnostics: Vec<Diagnostic>,
}

/// Checks a program like [`check`](crate::check()), but also builds an index and returns partial
/// results if there are errors. `form` holds the syntax and import diagnostics of `files`.
#[must_use]
pub fn analyse(sources: &Sources, files: &[ast::File], form: &[Diagnostic]) -> Analysis {
    let mut checker = Checker::new(sources, SyntaxDamage::new(sources, files, form));
    checker.index = Some(Index::default());
    analyse_with(checker, files).0
}

fn analyse_with<'a>(mut checker: Checker<'a>, files: &'a [ast::File]) -> (Analysis, Bodies) {
    let diagnostics = run(&mut checker, files);
    if checker.form.is_error_free() && !diagnostics.iter().any(Diagnostic::is_error) {
        crate::fingerprint::compute_for_editor(&mut checker, files);
    }
    let index = checker.index.take().unwrap_or_default();
    let bodies = checker.bodies.take().unwrap_or_default();
    let analysis = Analysis {
        index: index.gather(&checker, files),
        program: checker.program,
        diagnostics,
    };
    (analysis, bodies)
}

/// An analyser that reuses results between successive versions of a program.
#[derive(Debug, Default)]
pub struct Incremental {
    sources: Sources,
    documents: BTreeMap<PathBuf, Document>,
    /// Hash of all declarations. The cached `bodies` and `types` are valid while it is unchanged.
    declarations: u64,
    bodies: Bodies,
    types: Types,
}

/// The analysis of one version of a program.
#[derive(Debug)]
pub struct Version {
    /// The results. Use the maps in [`Version::files`] to convert their spans to current file
    /// offsets.
    pub analysis: Analysis,
    /// Syntax and import diagnostics.
    pub form: Vec<Diagnostic>,
    /// The root file and all files that it imports, directly or indirectly.
    pub files: Vec<VersionFile>,
    /// The amount of parsing and checking that was needed despite the cache.
    pub work: Work,
}

/// A file in one version of a program.
#[derive(Debug)]
pub struct VersionFile {
    /// The path of the file.
    pub path: PathBuf,
    /// The id by which spans refer to the file.
    pub id: FileId,
    /// Maps spans to offsets in the file's current contents, not counting a byte order mark.
    pub map: Map,
}

/// Counts of the work that one incremental analysis performed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// Number of file pieces that were parsed.
    pub parsed: usize,
    /// Number of bodies that were checked.
    pub checked: usize,
}

impl VersionFile {
    /// Whether the compiler has supplied the file, so that an editor cannot show it.
    #[must_use]
    pub fn is_predefined(&self) -> bool {
        let mut classes = crate::predefined::classes::ALL.iter();
        classes.any(|class| self.path == Path::new(class.file))
    }
}

impl Incremental {
    /// Analyses the program whose root file has the path `root` and the contents `bytes`. Imported
    /// files are read through `read`.
    pub fn analyse(
        &mut self,
        root: &Path,
        bytes: Vec<u8>,
        read: &mut dyn FnMut(&Path) -> std::io::Result<Vec<u8>>,
    ) -> Version {
        let mut files = Vec::new();
        let mut work = Work::default();
        let mut declarations = DefaultHasher::new();
        let mut was_reset = false;
        let (sources, documents) = (&mut self.sources, &mut self.documents);
        let mut parse = |path: &Path, bytes: Vec<u8>| {
            let document = documents
                .entry(path.to_path_buf())
                .or_insert_with(|| Document::new(sources, &path.to_string_lossy()));
            let reading = document.read(sources, bytes);
            (document.file(), reading.declarations).hash(&mut declarations);
            was_reset |= reading.was_reset;
            work.parsed += reading.parsed;
            files.push(VersionFile {
                path: path.to_path_buf(),
                id: document.file(),
                map: reading.map,
            });
            (reading.file, reading.diagnostics)
        };
        let (trees, form) = load_with(root, bytes, read, &mut parse);
        for tree in &trees {
            tree.file.hash(&mut declarations);
        }
        let declarations = declarations.finish();
        let known = std::mem::take(&mut self.bodies);
        let damage = SyntaxDamage::new(&self.sources, &trees, &form);
        let mut checker = Checker::new(&self.sources, damage);
        checker.index = Some(Index::default());
        let maps = files.iter().map(|file| (file.id, &file.map)).collect();
        let lives = LiveSpans { maps };
        checker.bodies = Some(if declarations == self.declarations && !was_reset {
            checker.program.types = std::mem::take(&mut self.types);
            known.kept(|span| lives.has(span))
        } else {
            Bodies::default()
        });
        let (analysis, bodies) = analyse_with(checker, &trees);
        self.declarations = declarations;
        work.checked = bodies.checked();
        self.bodies = bodies;
        self.types = analysis.program.types.clone();
        Version {
            analysis,
            form,
            files,
            work,
        }
    }
}

/// The spans that still exist in the current versions of the files.
struct LiveSpans<'m> {
    maps: BTreeMap<FileId, &'m Map>,
}

impl LiveSpans<'_> {
    fn has(&self, span: Span) -> bool {
        let map = self.maps.get(&span.file);
        map.is_some_and(|map| map.range(span).is_some())
    }
}
