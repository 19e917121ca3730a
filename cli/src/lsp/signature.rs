//! Signature help: the overloads of the call around the cursor, and the argument being typed.

use super::place::Place;
use super::receiver::Scope;
use super::tokens::{Token, before};
use cmsl_codegen::index::{
    Description, Entity, describe, describe_constructors, module_of, predefined_overloads,
};
use cmsl_codegen::ir::{ClassId, ModuleId, Type};
use serde_json::{Value, json};

/// Returns the LSP `SignatureHelp` for `place`, or null outside the arguments of a known call.
pub fn help(place: &Place<'_>) -> Value {
    let tokens = before(place.text.as_str(), place.offset);
    let scope = Scope::of(place);
    let mut calls = open_calls(&tokens).into_iter();
    let found = calls.find_map(|(callee, argument)| {
        let all = overloads(place, &scope, callee).filter(|all| !all.is_empty())?;
        Some((all, argument))
    });
    let Some((all, argument)) = found else {
        return Value::Null;
    };
    let fits = |said: &Description| parameters(&said.declaration).len() > argument;
    let active = all.iter().position(fits).unwrap_or_default();
    let signatures = all.iter().map(|said| {
        let parameters = parameters(&said.declaration).into_iter();
        json!({
            "label": said.declaration,
            "documentation": said.documentation.join("\n"),
            "parameters": Vec::from_iter(parameters.map(|label| json!({ "label": label }))),
        })
    });
    json!({ "signatures": Vec::from_iter(signatures), "activeSignature": active, "activeParameter": argument })
}

/// Returns, for each `(` that is still open, the tokens before it and the number of arguments that
/// are complete. The innermost comes first.
fn open_calls<'a, 't>(tokens: &'a [Token<'t>]) -> Vec<(&'a [Token<'t>], usize)> {
    let (mut calls, mut depth, mut commas) = (Vec::new(), 0_usize, 0);
    for (at, token) in tokens.iter().enumerate().rev() {
        match (token.text, depth) {
            (";", _) => break,
            (")" | "]" | "}", _) => depth += 1,
            ("(" | "[" | "{", 1..) => depth -= 1,
            ("(", 0) => calls.push((tokens.split_at(at).0, std::mem::take(&mut commas))),
            ("[" | "{", 0) => commas = 0,
            (",", 0) => commas += 1,
            _ => {}
        }
    }
    calls
}

/// Describes the functions, methods or constructors that the end of `callee` names.
fn overloads(
    place: &Place<'_>,
    scope: &Scope<'_>,
    callee: &[Token<'_>],
) -> Option<Vec<Description>> {
    let (program, (name, before)) = (scope.program, callee.split_last()?);
    let (link, object) = before
        .split_last()
        .map_or(("", before), |(link, rest)| (link.text, rest));
    if let Some(Entity::Class(class)) = scope.owner(callee).filter(|_| !matches!(link, "->" | "."))
    {
        return Some(describe_constructors(program, class));
    }
    let methods = |class: ClassId| {
        let all = program
            .ancestry(class)
            .flat_map(|id| &program.class(id).methods);
        let named: Vec<_> = all
            .copied()
            .filter(|&id| program.method(id).name == name.text)
            .collect();
        let is_overridden = |id| {
            named
                .iter()
                .any(|&it| program.method(it).overrides == Some(id))
        };
        Vec::from_iter(
            named
                .iter()
                .filter(|&&id| !is_overridden(id))
                .map(|&id| Entity::Method(id)),
        )
    };
    let functions = |module: ModuleId| {
        let items = scope.items().into_iter().filter(|&(known, entity)| {
            known == name.text
                && matches!(entity, Entity::Function(_))
                && module_of(program, entity) == Some(module)
        });
        Vec::from_iter(items.map(|(_, entity)| entity))
    };
    let entities = match link {
        "->" | "." => match scope.type_of(object)? {
            Type::Class(class) => methods(class),
            other => predefined_overloads(program, Some(other), name.text),
        },
        "::" => match scope.owner(object)? {
            Entity::Class(class) => methods(class),
            Entity::Module(module) => functions(module),
            _ => return None,
        },
        _ => (scope.class.map(methods).into_iter())
            .chain(scope.modules.iter().copied().map(functions))
            .find(|found| !found.is_empty())
            .unwrap_or_else(|| predefined_overloads(program, None, name.text)),
    };
    let index = &place.root.analysis.index;
    Some(
        entities
            .into_iter()
            .map(|it| describe(program, index, it))
            .collect(),
    )
}

/// Returns the parameters in a declaration such as `void f (map<int, int> a, int b) const`.
fn parameters(declaration: &str) -> Vec<&str> {
    let list = declaration.split(['(', ')']).nth(1).unwrap_or_default();
    let mut depth = 0;
    let parts = list.split(|char| {
        depth += i32::from(char == '<') - i32::from(char == '>' && depth > 0);
        char == ',' && depth == 0
    });
    parts
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .collect()
}
