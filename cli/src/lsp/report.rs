//! Converts the compiler's diagnostics to LSP, and provides the code actions: the fixes of
//! diagnostics, and the refactoring that turns a `new` expression into a replicated `server`.

use super::analysis::Root;
use super::documents::uri;
use super::place::{Place, World, source_text};
use super::protocol::Range;
use cmsl_codegen::ir::{ClassId, ClassKind};
use cmsl_parser::{Diagnostic, Severity};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Returns the version and diagnostics of every analysed file, including files without diagnostics.
pub fn diagnostics(world: World<'_>) -> BTreeMap<PathBuf, (Option<i64>, Vec<Value>)> {
    let mut found: BTreeMap<PathBuf, (Option<i64>, Vec<Value>)> = BTreeMap::new();
    for root in world.roots {
        for file in root.files.values() {
            let version = world.documents.get(&file.path).and(file.version);
            found.entry(file.path.clone()).or_default().0 = version;
        }
        for wrong in &root.diagnostics {
            let Some(file) = root.file_of(wrong.span) else {
                continue;
            };
            let said = diagnostic(world, root, wrong);
            let of_file = &mut found.entry(file.path.clone()).or_default().1;
            if !of_file.contains(&said) {
                of_file.push(said);
            }
        }
    }
    found
}

fn diagnostic(world: World<'_>, root: &Root, wrong: &Diagnostic) -> Value {
    let mut message = wrong.message.clone();
    if !wrong.note.is_empty() {
        message.push_str(&format!("\n{}", wrong.note));
    }
    if let Some(help) = &wrong.help {
        message.push_str(&format!("\nhelp: {help}"));
    }
    let mut related: Vec<Value> = Vec::new();
    for label in &wrong.labels {
        let (Some(file), Some(range)) = (root.file_of(label.span), analysed(root, label.span))
        else {
            continue;
        };
        if world.editor.has_related_places {
            related.push(json!({
                "location": { "uri": uri(&file.path, world.documents), "range": range },
                "message": label.message,
            }));
        } else {
            let name = file.path.file_name().unwrap_or_default().display();
            let line = range.start.line + 1;
            message.push_str(&format!("\n{name}:{line}: {}", label.message));
        }
    }
    json!({
        "range": analysed(root, wrong.span),
        "severity": match wrong.severity() {
            Severity::Error => 1,
            Severity::Warning => 2,
        },
        "code": wrong.code.as_str(),
        "source": "cmsl",
        "message": message,
        "relatedInformation": related,
    })
}

/// Returns the range of a span in the analysed text. Diagnostics are published for that version.
fn analysed(root: &Root, span: cmsl_parser::Span) -> Option<Range> {
    let text = &root.file_of(span)?.text;
    let lead = text.as_str().len() - source_text(text).len();
    let range = root.range(span)?;
    Some(text.range(range.start + lead..range.end + lead))
}

/// Returns the code actions for a range.
pub fn actions(world: World<'_>, path: &Path, range: Range) -> Value {
    let Some(place) = world.place(path, range.start) else {
        return json!([]);
    };
    let end = place.text.offset(range.end);
    let touching = place
        .root
        .analysis
        .index
        .creations
        .iter()
        .filter(|creation| creation.span.file == place.file)
        .filter_map(|creation| Some((creation.of, place.range(creation.span)?)))
        .filter(|(_, now)| now.start <= end && place.offset <= now.end);
    let fixes = place
        .root
        .diagnostics
        .iter()
        .filter_map(|wrong| fix(world, &place, end, wrong));
    let mut actions: Vec<Value> = fixes.collect();
    for (class, now) in touching {
        let text = place.text.as_str();
        if !text
            .get(now.clone())
            .is_some_and(|text| text.starts_with("new"))
        {
            continue;
        }
        let Some(declaration) = server_word(world, &place, class) else {
            continue;
        };
        let name = &place.root.analysis.program.class(class).name;
        let word = place.text.range(now.start..now.start + "new".len());
        let behind = place.text.range(now.end..now.end);
        let mut edits: BTreeMap<PathBuf, Vec<Value>> = BTreeMap::new();
        edits.entry(path.to_owned()).or_default().extend([
            json!({ "range": word, "newText": "server" }),
            json!({ "range": behind, "newText": " tolerance (1) model crash" }),
        ]);
        if let Some((path, edit)) = declaration {
            edits.entry(path).or_default().push(edit);
        }
        actions.push(json!({
            "title": format!("make this `{name}` a server with tolerance 1"),
            "kind": "refactor.rewrite",
            "edit": world.edit(edits),
        }));
    }
    Value::Array(actions)
}

/// Returns the quick fix of a diagnostic that touches the text between `place` and `end`.
fn fix(world: World<'_>, place: &Place<'_>, end: usize, wrong: &Diagnostic) -> Option<Value> {
    let now = place
        .range(wrong.span)
        .filter(|_| wrong.span.file == place.file)?;
    if wrong.fix.is_empty() || end < now.start || now.end < place.offset {
        return None;
    }
    let mut edits: BTreeMap<PathBuf, Vec<Value>> = BTreeMap::new();
    for edit in &wrong.fix {
        let (file, range) = (
            place.root.file_of(edit.span)?,
            world.range(place.root, edit.span)?,
        );
        edits
            .entry(file.path.clone())
            .or_default()
            .push(json!({ "range": range, "newText": edit.text }));
    }
    Some(json!({
        "title": wrong.help,
        "kind": "quickfix",
        "isPreferred": true,
        "diagnostics": [diagnostic(world, place.root, wrong)],
        "edit": world.edit(edits),
    }))
}

/// Returns the edit that turns a class into a server class, or `Some(None)` if it already is one.
/// Returns `None` for an exception class, or if derived classes would have to change too.
fn server_word(
    world: World<'_>,
    place: &Place<'_>,
    id: ClassId,
) -> Option<Option<(PathBuf, Value)>> {
    let class = place.root.analysis.program.class(id);
    if class.kind == ClassKind::Server {
        return Some(None);
    }
    if class.is_exception || !class.derived.is_empty() {
        return None;
    }
    let areas = &place.root.analysis.index.classes;
    let declared = areas.iter().find(|area| area.of == id)?;
    let start = world.range(place.root, declared.span)?.start;
    let edit = json!({ "range": Range { start, end: start }, "newText": "server " });
    let file = place.root.file_of(declared.span)?;
    Some(Some((file.path.clone(), edit)))
}
