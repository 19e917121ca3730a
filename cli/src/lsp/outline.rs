//! The outline of a document: its declarations, in source order.

use super::documents::uri;
use super::place::{Place, SpanMapper, World};
use super::receiver::Scope;
use cmsl_codegen::index::{Entity, declared, module_of};
use cmsl_codegen::ir::{ClassId, Program};
use cmsl_parser::Span;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

/// The value of LSP's `SymbolKind` for a constructor.
const CONSTRUCTOR: u8 = 9;

/// Returns a list of LSP's `SymbolInformation`, which all editors support. They nest the symbols by
/// their ranges.
pub fn symbols(world: World<'_>, path: &Path, place: &Place<'_>) -> Value {
    let (program, index) = (&place.root.analysis.program, &place.root.analysis.index);
    let mut wholes: BTreeMap<Span, Span> = index
        .bodies
        .iter()
        .map(|it| (it.of.name, it.span))
        .collect();
    wholes.extend(
        index
            .classes
            .iter()
            .map(|it| (program.class(it.of).span, it.span)),
    );
    wholes.extend(
        index
            .modules
            .iter()
            .map(|it| (program.module(it.of).span, it.span)),
    );
    let mut all: Vec<(Option<Span>, &str, u8, &str)> = Vec::new();
    for (name, entity) in Scope::of(place).items() {
        let container = module_of(program, entity).map_or("", |id| &program.module(id).name);
        if !matches!(entity, Entity::Variant(..)) {
            all.push((
                declared(program, entity),
                name,
                kind(program, entity),
                container,
            ));
        }
        if let Entity::Class(id) = entity {
            all.extend(
                members(program, id).map(|(span, member, kind)| (Some(span), member, kind, name)),
            );
        }
    }
    all.sort_by_key(|symbol| symbol.0);
    let (mut mapper, uri) = (
        SpanMapper::new(world, place.root),
        uri(path, world.documents),
    );
    let symbols = all.into_iter().filter_map(|(span, name, kind, container)| {
        let span = span.filter(|&span| span.file == place.file && span != Span::default())?;
        // The range of a declaration is unknown while its body is being edited.
        let range = wholes.get(&span).and_then(|&whole| mapper.range(whole));
        let location = json!({ "uri": uri, "range": range.or_else(|| mapper.range(span))? });
        Some(
            json!({ "name": name, "kind": kind, "location": location, "containerName": container }),
        )
    });
    symbols.collect()
}

fn members(program: &Program, class: ClassId) -> impl Iterator<Item = (Span, &str, u8)> {
    let class = program.class(class);
    let fields = class
        .fields
        .iter()
        .map(|&id| (Entity::Field(id), &program.field(id).name));
    let methods = class
        .methods
        .iter()
        .map(|&id| (Entity::Method(id), &program.method(id).name));
    let named = fields.chain(methods).filter_map(|(entity, name)| {
        Some((
            declared(program, entity)?,
            name.as_str(),
            kind(program, entity),
        ))
    });
    let constructors = class.constructors.iter().map(|&id| program.constructor(id));
    named.chain(
        constructors
            .filter(|it| !it.is_implied)
            .map(|it| (it.span, class.name.as_str(), CONSTRUCTOR)),
    )
}

/// Returns the value of LSP's `SymbolKind`.
fn kind(program: &Program, entity: Entity) -> u8 {
    match entity {
        Entity::Module(_) => 2,
        Entity::Class(_) | Entity::Typedef(_) => 5,
        Entity::Method(_) => 6,
        Entity::Field(_) => 8,
        Entity::Enum(_) | Entity::Variant(..) => 10,
        Entity::Function(_) | Entity::Predefined(_) => 12,
        Entity::Global(id) if program.global(id).is_const => 14,
        Entity::Global(_) | Entity::Local(_) => 13,
    }
}
