//! Incremental parsing for editors. A file is split into *pieces*, usually one per top-level
//! declaration (see `split`). After an edit, only the pieces with new text are parsed.
//!
//! The file's entry in `Sources` is an append-only buffer of the pieces of all versions. A piece
//! keeps its offset in that buffer as long as its text is unchanged, even if it moves within the
//! document. Its spans therefore stay valid, and so does any analysis of the declaration, until the
//! declaration itself is edited. A [`Map`] translates between offsets in the buffer (the "source")
//! and offsets in the current version (the "text").

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use super::build::Names;
use super::damaged;
use super::explain::{skip_blank, token};
use super::piece::{Parsed, TreeAssembler, parse_all};
use super::split::{Kind, Piece, split};
use crate::ast::{File, Function, Item, ItemKind};
use crate::source::decode;
use crate::{Diagnostic, FileId, Sources, Span};

/// Buffer size above which the cache is discarded and the file is parsed from scratch.
const CACHE_BYTES_MAX: usize = 64 << 20;

/// A source file that is parsed incrementally as it is edited.
#[derive(Debug)]
pub struct Document {
    file: FileId,
    names: Names,
    /// Cache of all pieces parsed so far, keyed by everything that affects their trees. A key has
    /// several entries if a version contained the same piece more than once.
    known: BTreeMap<Key, Vec<Arc<CachedPiece>>>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    text: Arc<str>,
    kind: Kind,
    modules: usize,
}

#[derive(Debug)]
struct CachedPiece {
    /// Offset of the piece in the source buffer.
    start: usize,
    parsed: Parsed,
    /// Hash of the tokens outside function bodies.
    declarations: u64,
}

/// The result of parsing one version of a [`Document`].
#[derive(Debug)]
pub struct Reading {
    /// The syntax tree.
    pub file: File,
    /// The syntax errors.
    pub diagnostics: Vec<Diagnostic>,
    /// Translates the spans in `file` and `diagnostics` to offsets in this version.
    pub map: Map,
    /// A hash that changes when any token outside a function body changes.
    pub declarations: u64,
    /// Whether the cache was discarded, which invalidates all spans from earlier versions.
    pub was_reset: bool,
    /// Number of pieces that were parsed rather than found in the cache.
    pub parsed: usize,
}

impl Document {
    /// Adds an empty file to `sources`. Diagnostics refer to it as `name`.
    pub fn new(sources: &mut Sources, name: &str) -> Self {
        Self {
            file: sources.add(name, ""),
            names: Names::default(),
            known: BTreeMap::new(),
        }
    }

    /// Returns the id of the document's file.
    #[must_use]
    pub fn file(&self) -> FileId {
        self.file
    }

    /// Parses a new version of the document, reusing unchanged pieces.
    pub fn read(&mut self, sources: &mut Sources, bytes: Vec<u8>) -> Reading {
        let was_reset = sources.source(self.file).text().len() > CACHE_BYTES_MAX;
        if was_reset {
            sources.clear(self.file);
            self.known.clear();
        }
        let (text, damage) = decode(bytes);
        let mut tree = TreeAssembler::new(self.file);
        if let Some(damage) = damage {
            let start = sources.append(self.file, &text);
            tree.report(damaged(self.file, damage, start));
            let map = Map::new(vec![(0, start, text.len())]);
            return Self::reading(tree, map, 0, was_reset, 0);
        }
        let (found, parsed) = self.find(sources, &text);
        let mut hasher = DefaultHasher::new();
        let mut places = Vec::with_capacity(found.len());
        for (piece, known) in found {
            let range = known.start..known.start + piece.range.len();
            places.push((piece.range.start, known.start, piece.range.len()));
            (piece.kind, known.declarations).hash(&mut hasher);
            tree.add(piece.kind, range, known.parsed.clone());
        }
        Self::reading(tree, Map::new(places), hasher.finish(), was_reset, parsed)
    }

    fn reading(
        tree: TreeAssembler,
        map: Map,
        declarations: u64,
        was_reset: bool,
        parsed: usize,
    ) -> Reading {
        let (file, diagnostics) = tree.finish();
        Reading {
            file,
            diagnostics,
            map,
            declarations,
            was_reset,
            parsed,
        }
    }

    /// Splits `text` and parses the pieces that are not cached. Returns all pieces and the number
    /// that were parsed.
    fn find(
        &mut self,
        sources: &mut Sources,
        text: &str,
    ) -> (Vec<(Piece, Arc<CachedPiece>)>, usize) {
        let mut taken: BTreeMap<usize, usize> = BTreeMap::new();
        let mut found: Vec<(Piece, Option<Arc<CachedPiece>>)> = Vec::new();
        let mut new: Vec<Piece> = Vec::new();
        let mut keys: Vec<Key> = Vec::new();
        for piece in split(text) {
            let key = Key {
                text: Arc::from(text.get(piece.range.clone()).unwrap_or_default()),
                kind: piece.kind,
                modules: piece.modules,
            };
            // The nth occurrence of a piece in the text uses the nth cached copy, so that
            // duplicates have distinct spans.
            let twins = self.known.get(&key).map_or(&[][..], Vec::as_slice);
            let known = twins.first().and_then(|first| {
                let count = taken.entry(first.start).or_default();
                *count += 1;
                twins.get(*count - 1)
            });
            if known.is_none() {
                let start = sources.append(self.file, &key.text);
                new.push(Piece {
                    range: start..start + key.text.len(),
                    ..piece
                });
                keys.push(key);
            }
            found.push((piece, known.cloned()));
        }
        let count = new.len();
        let source = sources.source(self.file).text();
        let parsed = parse_all(self.file, source, &new, &mut self.names);
        let mut fresh = Vec::with_capacity(count);
        for ((piece, key), parsed) in new.iter().zip(keys).zip(parsed) {
            let known = Arc::new(CachedPiece {
                start: piece.range.start,
                declarations: declarations(source, piece, &parsed.items),
                parsed,
            });
            fresh.push(Arc::clone(&known));
            self.known.entry(key).or_default().push(known);
        }
        let mut fresh = fresh.into_iter();
        let found = found
            .into_iter()
            .filter_map(|(piece, known)| Some((piece, known.or_else(|| fresh.next())?)))
            .collect();
        (found, count)
    }
}

/// Hashes the tokens of a piece that are outside function bodies.
fn declarations(source: &str, piece: &Piece, items: &[Arc<Item>]) -> u64 {
    let mut hasher = DefaultHasher::new();
    let mut bodies: Vec<Span> = Vec::new();
    for item in items {
        collect(&item.kind, &mut bodies);
    }
    let mut bodies = bodies.into_iter().peekable();
    let text = source.get(..piece.range.end).unwrap_or_default();
    let mut at = skip_blank(text, piece.range.start);
    while at < text.len() {
        if let Some(body) = bodies.next_if(|body| body.start as usize <= at) {
            "{}".hash(&mut hasher);
            at = skip_blank(text, (body.end as usize).max(at));
            continue;
        }
        let token = token(text, at);
        token.hash(&mut hasher);
        at = skip_blank(text, at + token.len().max(1));
    }
    hasher.finish()
}

fn collect(kind: &ItemKind, bodies: &mut Vec<Span>) {
    let mut add = |function: &Function| bodies.extend(function.body.as_ref().map(|body| body.span));
    match kind {
        ItemKind::Function(function) => add(function),
        ItemKind::Class(class) => {
            let members = class.members.iter().flatten();
            members
                .filter_map(|member| member.kind.function())
                .for_each(add);
        }
        _ => {}
    }
}

/// Translates between the spans of a [`Reading`] and offsets in the text that was parsed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Map {
    /// For each piece: its offset in the text, its offset in the source buffer, and its length.
    /// Sorted by text offset.
    places: Vec<(usize, usize, usize)>,
    /// The non-empty entries of `places`, sorted by source offset.
    by_source: Vec<(usize, usize, usize)>,
}

impl Map {
    fn new(places: Vec<(usize, usize, usize)>) -> Self {
        let mut by_source = places.clone();
        by_source.retain(|place| place.2 > 0);
        by_source.sort_unstable_by_key(|place| place.1);
        Self { places, by_source }
    }

    /// Converts a source offset to a text offset. Returns `None` if the piece that contains the
    /// offset is no longer part of the text.
    #[must_use]
    pub fn to_text(&self, offset: u32) -> Option<usize> {
        let offset = offset as usize;
        let after = self.by_source.partition_point(|place| place.1 <= offset);
        let &(text, source, length) = self.by_source.get(after.checked_sub(1)?)?;
        let inside = offset - source;
        (inside <= length).then_some(text + inside)
    }

    /// Converts a span to a byte range in the text.
    #[must_use]
    pub fn range(&self, span: Span) -> Option<std::ops::Range<usize>> {
        Some(self.to_text(span.start)?..self.to_text(span.end)?)
    }

    /// Converts a text offset to source offsets. There are two at the boundary between two pieces.
    pub fn to_source(&self, offset: usize) -> impl Iterator<Item = u32> + '_ {
        let after = self.places.partition_point(|place| place.0 <= offset);
        let before = self.places.get(..after).unwrap_or_default();
        let touching = before
            .iter()
            .rev()
            .filter(|place| place.2 > 0)
            .take(2)
            .filter(move |place| offset - place.0 <= place.2);
        touching.filter_map(move |place| u32::try_from(place.1 + (offset - place.0)).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moved_item_keeps_its_span_and_is_not_reparsed() {
        let mut sources = Sources::new();
        let mut document = Document::new(&mut sources, "test.cmsl");
        let read = |document: &mut Document, sources: &mut Sources, text: &str| {
            document.read(sources, text.as_bytes().to_vec())
        };
        let one = read(&mut document, &mut sources, "int a;\nvoid f () { }\n");
        assert_eq!(one.parsed, 3);
        let two = read(&mut document, &mut sources, "\nvoid f () { }\nint a;\n");
        let moved = two.file.items.first().map(|item| item.span);
        assert_eq!(moved, one.file.items.get(1).map(|item| item.span));
        assert_eq!(moved.and_then(|span| two.map.range(span)), Some(1..14));
        assert_eq!(
            two.parsed, 1,
            "only `int a;` has changed: it now follows a newline"
        );
    }

    #[test]
    fn declarations_hash_ignores_only_function_bodies() {
        let mut sources = Sources::new();
        let mut document = Document::new(&mut sources, "test.cmsl");
        let mut declarations = |text: &str| {
            let bytes = text.as_bytes().to_vec();
            document.read(&mut sources, bytes).declarations
        };
        let first = declarations("int f (int a) { return a; }");
        assert_eq!(first, declarations("int  f (int a) /* x */ { return 2; }"));
        assert_ne!(first, declarations("int f (int b) { return a; }"));
        assert_ne!(first, declarations("int f (int a);"));
        let class = declarations("class c { public: int f () { return 1; } int g; }");
        let other = declarations("class c { public: int f () { return 2; } int g; }");
        assert_eq!(class, other);
        assert_ne!(
            class,
            declarations("class c { public: int f () { return 1; } }")
        );
    }
}
