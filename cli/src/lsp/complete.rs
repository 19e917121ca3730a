//! Code completion for the language server. The tokens before the cursor determine what is
//! proposed: members, classes, the properties of a `server` expression, or all names in scope.

use super::editor::{Editor, Markup};
use super::place::{Place, word};
use super::receiver::Scope;
use super::receiver::is_word;
use super::tokens::{Token, opener, statement};
use super::words;
use cmsl_codegen::index::{Entity, describe, function_names, method_names, module_of, type_names};
use cmsl_codegen::ir::{ClassKind, Type};
use serde_json::{Value, json};
use std::collections::BTreeMap;

// Values of LSP's `CompletionItemKind`.
const METHOD: u8 = 2;
const FUNCTION: u8 = 3;
const FIELD: u8 = 5;
const VARIABLE: u8 = 6;
const CLASS: u8 = 7;
const MODULE: u8 = 9;
const PROPERTY: u8 = 10;
const ENUM: u8 = 13;
const KEYWORD: u8 = 14;
const SNIPPET: u8 = 15;
const ENUM_MEMBER: u8 = 20;
const CONSTANT: u8 = 21;

/// The highest `CompletionItemKind` in the first version of LSP. Every editor supports the kinds up
/// to this value.
const LAST_OF_FIRST_KINDS: u8 = 18;

/// The completion items, deduplicated by name.
struct CompletionItems {
    items: BTreeMap<String, Value>,
    editor: Editor,
}

impl CompletionItems {
    fn add(&mut self, name: &str, kind: u8) {
        let item = json!({ "label": name, "kind": self.kind(kind) });
        self.items.entry(name.to_owned()).or_insert(item);
    }

    /// Returns `kind`, or the closest kind that the editor supports.
    fn kind(&self, kind: u8) -> u8 {
        match kind {
            _ if self.editor.has_all_kinds || kind <= LAST_OF_FIRST_KINDS => kind,
            ENUM_MEMBER => ENUM,
            _ => VARIABLE,
        }
    }

    /// Adds a snippet with placeholders, or just its name if the editor does not support snippets.
    fn add_snippet(&mut self, name: &str, kind: u8, snippet: &str) {
        let item = match self.editor.has_snippets {
            true => json!({
                "label": name, "kind": kind, "insertText": snippet, "insertTextFormat": 2,
            }),
            false => json!({ "label": name, "kind": kind }),
        };
        self.items.insert(name.to_owned(), item);
    }

    fn add_all<'n>(&mut self, names: impl IntoIterator<Item = &'n str>, kind: u8) {
        for name in names {
            self.add(name, kind);
        }
    }

    fn add_entity(&mut self, place: &Place<'_>, name: &str, entity: Entity) {
        let analysis = &place.root.analysis;
        let said = describe(&analysis.program, &analysis.index, entity);
        let kind = self.kind(kind(&said.declaration, entity));
        let mut item = json!({ "label": name, "kind": kind, "detail": said.declaration });
        if !said.documentation.is_empty()
            && let Some(fields) = item.as_object_mut()
        {
            let text = said.documentation.join("\n");
            let text = match self.editor.documentation {
                Markup::Markdown => json!({ "kind": "markdown", "value": text }),
                Markup::Plain => json!(text),
            };
            fields.insert("documentation".to_owned(), text);
        }
        self.items.entry(name.to_owned()).or_insert(item);
    }
}

fn kind(declaration: &str, entity: Entity) -> u8 {
    match entity {
        Entity::Module(_) => MODULE,
        Entity::Class(_) | Entity::Typedef(_) => CLASS,
        Entity::Enum(_) => ENUM,
        Entity::Variant(..) => ENUM_MEMBER,
        Entity::Function(_) | Entity::Predefined(_) => FUNCTION,
        Entity::Global(_) if declaration.starts_with("const ") => CONSTANT,
        Entity::Global(_) | Entity::Local(_) => VARIABLE,
        Entity::Field(_) => FIELD,
        Entity::Method(_) => METHOD,
    }
}

/// Returns the completion list for `place`.
pub fn complete(place: &Place<'_>, editor: Editor) -> Value {
    let text = place.text.as_str();
    let begun = word(text, place.offset);
    let tokens = statement(text, begun.start);
    let scope = Scope::of(place);
    let mut proposals = CompletionItems {
        items: BTreeMap::new(),
        editor,
    };
    match tokens.last().map(|token| token.text) {
        Some("->" | ".") => members(place, &scope, &tokens, &mut proposals),
        Some("::") => owned(place, &scope, &tokens, &mut proposals),
        Some("new") => classes(place, &scope, false, &mut proposals),
        Some("server") => {
            classes(place, &scope, true, &mut proposals);
            proposals.add("class", KEYWORD);
        }
        _ => match property(&tokens) {
            Some(Property::Any(given)) => properties(&given, &mut proposals),
            Some(Property::Model) => proposals.add_all(words::MODELS, ENUM_MEMBER),
            Some(Property::Protocol) => proposals.add_all(words::PROTOCOLS, ENUM_MEMBER),
            Some(Property::Reads) => proposals.add_all(words::READS, ENUM_MEMBER),
            None => names(place, &scope, &mut proposals),
        },
    }
    let items: Vec<Value> = proposals.items.into_values().collect();
    json!({ "isIncomplete": false, "items": items })
}

fn members(
    place: &Place<'_>,
    scope: &Scope<'_>,
    tokens: &[Token<'_>],
    proposals: &mut CompletionItems,
) {
    let Some((_, object)) = tokens.split_last() else {
        return;
    };
    let Some(ty) = scope.type_of(object) else {
        return;
    };
    match ty {
        Type::Class(class) => {
            for (name, entity) in scope.members(class) {
                proposals.add_entity(place, name, entity);
            }
        }
        Type::Future(_) => proposals.add("result", FIELD),
        Type::Error => proposals.add_all(["code", "message"], FIELD),
        other => proposals.add_all(method_names(&place.root.analysis.program, other), METHOD),
    }
}

/// Adds the completions after `::`.
fn owned(
    place: &Place<'_>,
    scope: &Scope<'_>,
    tokens: &[Token<'_>],
    proposals: &mut CompletionItems,
) {
    let owner = tokens
        .split_last()
        .and_then(|(_, owner)| scope.owner(owner));
    match owner {
        Some(Entity::Module(module)) => {
            for (name, entity) in scope.items() {
                let inside = module_of(scope.program, entity) == Some(module);
                if inside && !matches!(entity, Entity::Variant(..)) {
                    proposals.add_entity(place, name, entity);
                }
            }
        }
        Some(Entity::Enum(id)) => {
            let values = scope.program.enumeration(id).variants.iter().zip(0..);
            for (value, at) in values {
                proposals.add_entity(place, &value.name, Entity::Variant(id, at));
            }
        }
        Some(Entity::Class(class)) => {
            for (name, entity) in scope.members(class) {
                proposals.add_entity(place, name, entity);
            }
        }
        _ => {}
    }
}

fn classes(
    place: &Place<'_>,
    scope: &Scope<'_>,
    servers_only: bool,
    proposals: &mut CompletionItems,
) {
    for (name, entity) in scope.items() {
        let fits = match entity {
            Entity::Class(id) => !servers_only || scope.program.class(id).kind == ClassKind::Server,
            Entity::Module(_) => true,
            _ => false,
        };
        if fits && is_visible(scope, entity) {
            proposals.add_entity(place, name, entity);
        }
    }
}

fn is_visible(scope: &Scope<'_>, entity: Entity) -> bool {
    module_of(scope.program, entity).is_some_and(|module| scope.modules.contains(&module))
}

/// The part of a `server` expression that the cursor is in. In `server C tolerance (1) model
/// crash`, the clauses after the class name are the *properties*.
enum Property {
    /// The position of a property name. Holds the words that already follow the class name.
    Any(Vec<String>),
    /// After `model`.
    Model,
    /// After `protocol`.
    Protocol,
    /// After `reads`.
    Reads,
}

/// Returns the kind of word that is expected next, if the tokens end among the properties of a
/// `server C` expression.
fn property(tokens: &[Token<'_>]) -> Option<Property> {
    let start = tokens.iter().rposition(|token| token.text == "server")?;
    let mut rest = tokens.get(start + 1..)?;
    // Skip the class name and its module path.
    let class = rest
        .iter()
        .position(|token| !is_word(token.text) && token.text != "::")
        .unwrap_or(rest.len());
    let first_word = rest.get(..class)?;
    let path = first_word
        .iter()
        .enumerate()
        .take_while(|(at, token)| (at % 2 == 0) == is_word(token.text))
        .count();
    if path == 0 || first_word.first()?.text == "class" {
        return None;
    }
    rest = rest.get(path..)?;
    match rest.last().map(|token| token.text) {
        Some("model") => return Some(Property::Model),
        Some("protocol") => return Some(Property::Protocol),
        Some("reads") => return Some(Property::Reads),
        _ => {}
    }
    // In a property list, only words and balanced brackets follow the class name.
    let mut given = Vec::new();
    while let Some((last, before)) = rest.split_last() {
        rest = match last.text {
            ")" | "]" => rest.get(..opener(rest)?)?,
            word if is_word(word) => {
                given.push(word.to_owned());
                before
            }
            _ => return None,
        };
    }
    Some(Property::Any(given))
}

fn properties(given: &[String], proposals: &mut CompletionItems) {
    let tolerance = ["tolerance", "tolerate"];
    for (name, snippet) in words::PROPERTIES {
        let taken = given.iter().any(|given| {
            given == name || (tolerance.contains(&name) && tolerance.contains(&given.as_str()))
        });
        if taken {
            continue;
        }
        proposals.add_snippet(name, PROPERTY, snippet);
    }
}

fn names(place: &Place<'_>, scope: &Scope<'_>, proposals: &mut CompletionItems) {
    for variable in &scope.variables {
        proposals.add_entity(place, &variable.name, Entity::Local(variable.span));
    }
    if let Some(class) = scope.class {
        for (name, entity) in scope.members(class) {
            proposals.add_entity(place, name, entity);
        }
    }
    for (name, entity) in scope.items() {
        if is_visible(scope, entity) {
            proposals.add_entity(place, name, entity);
        }
    }
    proposals.add_all(function_names(), FUNCTION);
    proposals.add_all(type_names().map(|(name, _)| name), CLASS);
    proposals.add_all(words::TYPES, KEYWORD);
    proposals.add_all(words::GENERIC_TYPES, KEYWORD);
    proposals.add_all(words::KEYWORDS, KEYWORD);
    let every = "for every ${1:i}, 0 <= ${1:i} < ${2:n}, {\n\t$0\n}";
    proposals.add_snippet("for every", SNIPPET, every);
    // These words are not reserved, so a name of the program takes precedence.
    proposals.add_all(["after", "atomic", "every", "record", "when"], KEYWORD);
}
