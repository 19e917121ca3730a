//! Analyses (parses and type-checks) the editor's open documents on a worker thread of the language
//! server.
//!
//! Each change produces a `Snapshot` of the documents. The worker takes the newest snapshot and
//! incrementally reanalyses the programs whose files changed. A document is analysed as part of its
//! project if the project's main file imports it, and as a program of its own otherwise. Snapshots
//! share the document texts instead of copying them.

use super::documents::Documents;
use super::place::source_text;
use super::text::{Encoding, Text};
use super::watch::Files;
use crate::front::misfits;
use crate::project::{MANIFEST, Project};
use cmsl_codegen::{Analysis, Incremental};
use cmsl_parser::{Diagnostic, FileId, Map, Span};
use cmsl_runtime::schema::Schema;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender};

/// Stack size of the worker. Deeply nested source code is traversed recursively.
const STACK_BYTES: usize = 256 << 20;

/// The open documents at one point in time.
#[derive(Debug)]
pub struct Snapshot {
    /// The number of changes so far.
    pub generation: u64,
    pub documents: Documents,
    /// The number of changes on disk so far.
    pub disk: u64,
    /// The unit of the editor's columns.
    pub encoding: Encoding,
}

/// The result of analysing a snapshot.
#[derive(Debug)]
pub struct Outcome {
    /// The generation of the snapshot.
    pub generation: u64,
    /// The analysed programs.
    pub roots: Vec<Arc<Root>>,
    /// The `cmsl.toml` paths that were consulted, for detecting changes.
    pub manifests: Files,
}

/// A source file at the time of the analysis.
#[derive(Debug)]
pub struct File {
    pub path: PathBuf,
    pub text: Arc<Text>,
    /// The editor's version number, if the file was open.
    pub version: Option<i64>,
    /// Maps spans to offsets in the text, not counting a byte order mark.
    map: Map,
}

/// An analysed program.
#[derive(Debug)]
pub struct Root {
    /// The path of its root source file.
    pub path: PathBuf,
    pub files: BTreeMap<FileId, File>,
    pub analysis: Analysis,
    pub diagnostics: Vec<Diagnostic>,
    /// The files that were read from disk, for detecting changes.
    pub unopened: Files,
    disk: u64,
}

impl Root {
    /// Returns the id of the file at `path`, if it belongs to this program.
    pub fn file(&self, path: &Path) -> Option<FileId> {
        let mut files = self.files.iter();
        files.find(|(_, file)| file.path == path).map(|(id, _)| *id)
    }

    pub fn file_of(&self, span: Span) -> Option<&File> {
        self.files.get(&span.file)
    }

    /// Returns the byte range of a span in its file, not counting a byte order mark.
    pub fn range(&self, span: Span) -> Option<Range<usize>> {
        self.file_of(span)?.map.range(span)
    }

    /// Returns the source code of a span.
    pub fn text(&self, span: Span) -> Option<&str> {
        source_text(&self.file_of(span)?.text).get(self.range(span)?)
    }

    /// Converts a byte offset in a file's text to the offsets that spans use. The two differ
    /// because the incremental parser keeps the spans of unchanged declarations when they move.
    /// There are two results at the boundary between two declarations.
    pub fn places(&self, file: FileId, offset: usize) -> impl Iterator<Item = u32> + '_ {
        let file = self.files.get(&file).into_iter();
        file.flat_map(move |file| file.map.to_source(offset))
    }

    /// Whether none of the program's inputs differ in `snapshot`.
    fn is_current(&self, snapshot: &Snapshot) -> bool {
        self.disk == snapshot.disk
            && self.files.values().all(|file| {
                match (file.version, snapshot.documents.get(&file.path)) {
                    (_, Some(document)) => Arc::ptr_eq(&document.text, &file.text),
                    (open, None) => open.is_none(),
                }
            })
            && !self.files.is_empty()
    }
}

/// Analyses snapshots, skipping superseded ones, until the channel closes.
pub fn work(snapshots: &Receiver<Snapshot>, send: &dyn Fn(Outcome) -> bool) {
    let mut roots: Vec<Arc<Root>> = Vec::new();
    let mut programs = Programs::new();
    while let Ok(mut snapshot) = snapshots.recv() {
        while let Ok(newer) = snapshots.try_recv() {
            snapshot = newer;
        }
        let mut manifests = Files::default();
        roots = all(&snapshot, &roots, &mut programs, &mut manifests);
        let outcome = Outcome {
            generation: snapshot.generation,
            roots: roots.clone(),
            manifests,
        };
        if !send(outcome) {
            return;
        }
    }
}

/// Starts the worker thread, which sends its results to `events`.
pub fn start<E: Send + 'static>(
    events: Sender<E>,
    event: fn(Outcome) -> E,
) -> std::io::Result<Sender<Snapshot>> {
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::Builder::new()
        .name("analysis".to_owned())
        .stack_size(STACK_BYTES)
        .spawn(move || {
            work(&receiver, &|outcome| events.send(event(outcome)).is_ok());
        })?;
    Ok(sender)
}

/// The incremental compiler state of each program, by root file.
type Programs = BTreeMap<PathBuf, Incremental>;

fn all(
    snapshot: &Snapshot,
    known: &[Arc<Root>],
    programs: &mut Programs,
    manifests: &mut Files,
) -> Vec<Arc<Root>> {
    let mut mains: Vec<Main> = snapshot
        .documents
        .keys()
        .filter_map(|path| main_of(path, manifests))
        .collect();
    mains.sort();
    mains.dedup();
    let mut roots: Vec<Arc<Root>> = Vec::new();
    let mains = mains
        .iter()
        .map(|(path, deployed)| (path, deployed.as_deref()));
    let alone = snapshot.documents.keys().map(|path| (path, None));
    for (path, deployed) in mains.chain(alone) {
        if roots.iter().any(|root| root.file(path).is_some()) {
            continue;
        }
        let reused = known
            .iter()
            .find(|root| root.path == *path && root.is_current(snapshot));
        let root = match reused {
            Some(root) => Arc::clone(root),
            None => Arc::new(analyse(path, deployed, snapshot, programs)),
        };
        // If this program imports a file that was analysed as a program of its own, discard that
        // separate analysis.
        roots.retain(|other| root.file(&other.path).is_none());
        roots.push(root);
    }
    programs.retain(|path, _| roots.iter().any(|root| root.path == *path));
    roots
}

/// The path of a project's main file, and the path of the `schema.json` that describes its deployed
/// version, if `cmsl.toml` names one.
type Main = (PathBuf, Option<PathBuf>);

/// Returns the `Main` paths of the project that contains `path`.
fn main_of(path: &Path, manifests: &mut Files) -> Option<Main> {
    let mut folders = path.ancestors().skip(1);
    let folder = folders.find(|folder| manifests.note(&folder.join(MANIFEST)))?;
    let project = Project::open(folder).ok()?;
    Some((project.source, project.deployed))
}

fn analyse(
    path: &Path,
    deployed: Option<&Path>,
    snapshot: &Snapshot,
    programs: &mut Programs,
) -> Root {
    let mut unopened = Files::default();
    let mut texts: BTreeMap<PathBuf, Arc<Text>> = BTreeMap::new();
    let mut read = |path: &Path| {
        if let Some(document) = snapshot.documents.get(path) {
            return Ok(document.text.as_str().as_bytes().to_vec());
        }
        unopened.note(path);
        let bytes = std::fs::read(path)?;
        let text = Text::new(
            String::from_utf8_lossy(&bytes).into_owned(),
            snapshot.encoding,
        );
        texts.insert(path.to_owned(), Arc::new(text));
        Ok(bytes)
    };
    let bytes = read(path).unwrap_or_default();
    let program = programs.entry(path.to_owned()).or_default();
    let version = program.analyse(path, bytes, &mut read);
    let (mut analysis, mut diagnostics) = (version.analysis, version.form);
    diagnostics.append(&mut analysis.diagnostics);
    if let Some(deployed) = deployed {
        unopened.note(deployed);
        // The comparison with the deployed version needs an error-free program. An unreadable
        // schema is ignored here; `cmsl check` reports it.
        if !diagnostics.iter().any(Diagnostic::is_error)
            && let Ok(deployed) = Schema::open(deployed)
        {
            diagnostics.extend(misfits(&analysis.program, &deployed));
        }
    }
    let files = version.files.into_iter().filter(|it| !it.is_predefined());
    let files = files.map(|file| {
        let document = snapshot.documents.get(&file.path);
        let text = match document {
            Some(document) => Arc::clone(&document.text),
            None => texts.remove(&file.path).unwrap_or_default(),
        };
        let open = File {
            text,
            version: document.map(|document| document.version.unwrap_or_default()),
            path: file.path,
            map: file.map,
        };
        (file.id, open)
    });
    let mut root = Root {
        path: path.to_owned(),
        files: files.collect(),
        analysis,
        diagnostics: Vec::new(),
        unopened,
        disk: snapshot.disk,
    };
    diagnostics.sort_by_key(|wrong| (wrong.span.file, root.range(wrong.span).map(|at| at.start)));
    root.diagnostics = diagnostics;
    root
}
