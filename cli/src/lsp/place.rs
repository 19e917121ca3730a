//! Maps positions between the current text of a document and the text that was last analysed.
//!
//! The user may have typed since the last analysis, so the language server often answers from an
//! outdated one. Spans refer to the analysed text, and LSP positions to the current text. An
//! *entity* is anything that a name can refer to, such as a class, method or variable.

use super::analysis::Root;
use super::documents::{Documents, uri};
use super::editor::Editor;
use super::protocol::{Position, Range};
use super::text::{Shift, Text};
use cmsl_codegen::index::{Entity, Use, declared};
use cmsl_parser::{FileId, Span};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The context of a request: the latest analyses, the current documents and the editor.
#[derive(Debug, Clone, Copy)]
pub struct World<'w> {
    pub roots: &'w [Arc<Root>],
    pub documents: &'w Documents,
    pub editor: Editor,
}

/// A position in a document.
#[derive(Debug)]
pub struct Place<'w> {
    /// The program that contains the document.
    pub root: &'w Root,
    /// The document's file id in that program.
    pub file: FileId,
    /// The current text of the document.
    pub text: &'w Text,
    /// The byte offset in the current text.
    pub offset: usize,
    /// The mapping from the analysed text to the current text.
    pub shift: Shift,
}

impl<'w> World<'w> {
    /// Resolves a position in a document. Returns `None` unless the document is open and analysed.
    pub fn place(self, path: &Path, position: Position) -> Option<Place<'w>> {
        let text = &self.documents.get(path)?.text;
        let (root, file) = self
            .roots
            .iter()
            .find_map(|root| Some((root, root.file(path)?)))?;
        let analysed = &root.files.get(&file)?.text;
        Some(Place {
            root,
            file,
            text,
            offset: text.offset(position),
            shift: Shift::between(source_text(analysed), text.as_str()),
        })
    }

    /// Returns the current range of a span, or `None` if its text has been edited since the
    /// analysis.
    pub fn range(self, root: &'w Root, span: Span) -> Option<Range> {
        SpanMapper::new(self, root).range(span)
    }

    /// Like `range`, but returns an LSP `Location`.
    pub fn location(self, root: &'w Root, span: Span) -> Option<Value> {
        let file = root.file_of(span)?;
        let range = self.range(root, span)?;
        Some(json!({ "uri": uri(&file.path, self.documents), "range": range }))
    }

    /// Combines the edits of several files into a `WorkspaceEdit`.
    pub fn edit(self, edits: BTreeMap<PathBuf, Vec<Value>>) -> Value {
        let named = edits.into_iter().map(|(path, edits)| {
            let document = self.documents.get(&path);
            let version = document.and_then(|document| document.version);
            (uri(&path, self.documents), version, edits)
        });
        if self.editor.compares_versions {
            let changes = named.map(|(uri, version, edits)| {
                json!({ "textDocument": { "uri": uri, "version": version }, "edits": edits })
            });
            return json!({ "documentChanges": changes.collect::<Vec<Value>>() });
        }
        let changes = named.map(|(uri, _, edits)| (uri, Value::Array(edits)));
        json!({ "changes": changes.collect::<Map<String, Value>>() })
    }

    /// Returns the uses of `entity`, the entity at `place`, in every program that includes it.
    pub fn uses(self, place: &Place<'w>, entity: Entity) -> Vec<(&'w Root, Vec<Span>)> {
        let program = &place.root.analysis.program;
        let declaration = declared(program, entity)
            .and_then(|span| Some((&place.root.file_of(span)?.path, span)));
        let mut found = Vec::new();
        for root in self.roots {
            let root: &'w Root = root;
            let here = if std::ptr::eq(root, place.root) {
                Some(entity)
            } else {
                declaration.and_then(|(path, span)| {
                    let offset = place.root.range(span)?.start;
                    Some(known(root, root.file(path)?, offset)?.entity)
                })
            };
            let Some(here) = here else { continue };
            let analysis = &root.analysis;
            found.push((root, analysis.index.uses_of(&analysis.program, here)));
        }
        found
    }
}

/// Maps the spans of a program to ranges in the current texts, comparing each file only once.
pub struct SpanMapper<'w> {
    world: World<'w>,
    root: &'w Root,
    shifts: BTreeMap<FileId, Shift>,
}

impl<'w> SpanMapper<'w> {
    pub fn new(world: World<'w>, root: &'w Root) -> Self {
        Self {
            world,
            root,
            shifts: BTreeMap::new(),
        }
    }

    /// Returns the current range of a span, or `None` if its text has been edited since the
    /// analysis.
    pub fn range(&mut self, span: Span) -> Option<Range> {
        let file = self.root.file_of(span)?;
        let analysed = source_text(&file.text);
        let Some(document) = self.world.documents.get(&file.path) else {
            let lead = file.text.as_str().len() - analysed.len();
            let range = self.root.range(span)?;
            return Some(file.text.range(range.start + lead..range.end + lead));
        };
        let shift = self
            .shifts
            .entry(span.file)
            .or_insert_with(|| Shift::between(analysed, document.text.as_str()));
        Some(document.text.range(shift.to_new(self.root.range(span)?)?))
    }
}

impl Place<'_> {
    /// Returns the entity that the name at this position refers to, and the span of the name in the
    /// analysed text.
    pub fn name(&self) -> Option<(Entity, Span)> {
        let offset = self.shift.to_old(self.offset)?;
        let known = known(self.root, self.file, offset)?;
        // If the name has been edited since, the analysis no longer applies to it.
        let now = self.range(known.span)?;
        (now == word(self.text.as_str(), self.offset)).then_some((known.entity, known.span))
    }

    /// Returns the current byte range of a span in this document, or `None` if its text has been
    /// edited since the analysis.
    pub fn range(&self, span: Span) -> Option<std::ops::Range<usize>> {
        self.shift.to_new(self.root.range(span)?)
    }
}

/// Returns the use of a name at, or immediately before, an offset in a file.
fn known(root: &Root, file: FileId, offset: usize) -> Option<Use> {
    let mut places = root.places(file, offset);
    places.find_map(|place| root.analysis.index.at(file, place))
}

/// Returns the text without its byte order mark. Spans are relative to this text.
pub fn source_text(text: &Text) -> &str {
    let text = text.as_str();
    text.strip_prefix('\u{feff}').unwrap_or(text)
}

/// Returns the range of identifier characters around `offset`.
pub fn word(text: &str, offset: usize) -> std::ops::Range<usize> {
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let bytes = text.as_bytes();
    let before = bytes.get(..offset).unwrap_or_default();
    let after = bytes.get(offset..).unwrap_or_default();
    let start = offset - before.iter().rev().take_while(|byte| is_part(byte)).count();
    start..offset + after.iter().take_while(|byte| is_part(byte)).count()
}
