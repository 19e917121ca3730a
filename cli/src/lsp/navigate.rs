//! The language server's hover, definition and references requests. Each starts from the name at
//! the cursor and the *entity* that it refers to, such as a class, method or variable.

use super::documents::uri;
use super::editor::Markup;
use super::place::{Place, SpanMapper, World};
use super::protocol::Range;
use cmsl_codegen::index::{Entity, declared, describe};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The result of a request: a JSON value, or an error code and message.
pub type Answer = Result<Value, (i32, String)>;

/// Returns the hover text for the name at `place`: its declaration, its doc comment and, for a
/// function, its effects, such as writing state or calling servers.
pub fn hover(world: World<'_>, place: &Place<'_>) -> Value {
    let Some((entity, span)) = place.name() else {
        return Value::Null;
    };
    let analysis = &place.root.analysis;
    let said = describe(&analysis.program, &analysis.index, entity);
    let (kind, before, behind, emphasis) = match world.editor.hover {
        Markup::Markdown => ("markdown", "```cmsl\n", "\n```", "*"),
        Markup::Plain => ("plaintext", "", "", ""),
    };
    let mut text = format!("{before}{}{behind}", said.declaration);
    if !said.documentation.is_empty() {
        text.push_str("\n\n");
        text.push_str(&said.documentation.join("\n"));
    }
    if let Some(effects) = said.effects {
        text.push_str(&format!("\n\n{emphasis}{effects}{emphasis}"));
    }
    json!({
        "contents": { "kind": kind, "value": text },
        "range": world.range(place.root, span),
    })
}

/// Returns the location of the declaration of the name at `place`. If `place` is that declaration,
/// returns the location of the separate definition with the body, if there is one.
pub fn definition(world: World<'_>, place: &Place<'_>) -> Value {
    let Some((entity, span)) = place.name() else {
        return Value::Null;
    };
    let analysis = &place.root.analysis;
    let Some(declared) = declared(&analysis.program, entity) else {
        return Value::Null;
    };
    let target = if declared == span {
        analysis.index.body_of(entity, declared).unwrap_or(declared)
    } else {
        declared
    };
    world.location(place.root, target).unwrap_or_default()
}

/// Returns all references to the entity at `place`. Returns none for predefined names, which are
/// used everywhere.
pub fn references(world: World<'_>, place: &Place<'_>, with_declaration: bool) -> Value {
    let named = place.name().map(|(entity, _)| entity);
    let Some(entity) = named.filter(|entity| !matches!(entity, Entity::Predefined(_))) else {
        return json!([]);
    };
    let declaration = declared(&place.root.analysis.program, entity).and_then(|span| {
        Some((
            &place.root.file_of(span)?.path,
            world.range(place.root, span)?,
        ))
    });
    let mut found: BTreeSet<(&PathBuf, Range)> = BTreeSet::new();
    for (root, spans) in world.uses(place, entity) {
        let mut moved = SpanMapper::new(world, root);
        let places = spans
            .into_iter()
            .filter_map(|span| Some((&root.file_of(span)?.path, moved.range(span)?)));
        found.extend(places.filter(|place| with_declaration || Some(*place) != declaration));
    }
    let shown = found
        .into_iter()
        .map(|(path, range)| json!({ "uri": uri(path, world.documents), "range": range }));
    shown.collect()
}
