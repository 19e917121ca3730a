//! Describes named items for an editor's hover text.

use super::{Entity, Index};
use crate::ir::{Body, CallTarget, Class, ClassId, ClassKind, Effects, ModuleId, Program, Type};
use crate::predefined;

/// The description of a named item.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// The declaration, in CMSL syntax.
    pub declaration: String,
    /// The lines of the doc comment.
    pub documentation: Vec<String>,
    /// A summary of the effects, for a function or method.
    pub effects: Option<String>,
}

/// Returns the description of an entity.
#[must_use]
pub fn describe(program: &Program, index: &Index, entity: Entity) -> Description {
    match entity {
        Entity::Module(id) => {
            let module = program.module(id);
            let parent = module.parent.unwrap_or_default();
            let name = program.qualified(&module.name, parent);
            plain(format!("module {name}"), &[])
        }
        Entity::Class(id) => {
            let class = program.class(id);
            plain(head_of_class(program, class), &class.documentation)
        }
        Entity::Enum(id) => {
            let item = program.enumeration(id);
            let values: Vec<&str> = item.variants.iter().map(|v| v.name.as_str()).collect();
            let name = program.qualified(&item.name, item.module);
            let declaration = format!("enum {name} {{ {} }}", values.join(", "));
            plain(declaration, &item.documentation)
        }
        Entity::Variant(id, place) => {
            let item = program.enumeration(id);
            let Some(variant) = item.variants.get(place as usize) else {
                return Description::default();
            };
            let name = program.qualified(&item.name, item.module);
            let declaration = format!("{name}::{} = {}", variant.name, variant.value);
            plain(declaration, &variant.documentation)
        }
        Entity::Typedef(place) => {
            let Some(item) = program.typedefs.get(place) else {
                return Description::default();
            };
            let name = program.qualified(&item.name, item.module);
            let declaration = format!("typedef {} {name}", program.show(item.ty));
            plain(declaration, &item.documentation)
        }
        Entity::Global(id) => {
            let global = program.global(id);
            let constant = if global.is_const { "const " } else { "" };
            let name = program.qualified(&global.name, global.module);
            let declaration = format!("{constant}{}", variable(program, global.ty, &name));
            plain(declaration, &global.documentation)
        }
        Entity::Field(id) => {
            let field = program.field(id);
            let name = format!("{}::{}", program.class(field.class).name, field.name);
            plain(variable(program, field.ty, &name), &field.documentation)
        }
        Entity::Function(_) | Entity::Method(_) => callable(program, entity),
        Entity::Predefined(place) => match predefined::all().get(place) {
            Some(entry) => plain(
                entry.declaration.to_owned(),
                &[entry.description.to_owned()],
            ),
            None => Description::default(),
        },
        Entity::Local(span) => {
            let local = index.variable(span);
            let declaration = local.map(|local| variable(program, local.ty, &local.name));
            plain(declaration.unwrap_or_default(), &[])
        }
    }
}

/// Returns the descriptions of the constructors of a class.
#[must_use]
pub fn describe_constructors(program: &Program, class: ClassId) -> Vec<Description> {
    let class = program.class(class);
    let all = class.constructors.iter().map(|&id| program.constructor(id));
    all.map(|it| {
        plain(
            format!("{} ({})", class.name, parameters(program, &it.body)),
            &it.documentation,
        )
    })
    .collect()
}

/// Returns a description without effects.
fn plain(declaration: String, documentation: &[String]) -> Description {
    Description {
        declaration,
        documentation: documentation.to_vec(),
        effects: None,
    }
}

/// Formats a class header, such as `server class c : public b`.
fn head_of_class(program: &Program, class: &Class) -> String {
    let word = match class.kind {
        ClassKind::Server => "server class",
        ClassKind::External => "extern class",
        ClassKind::Ordinary | ClassKind::Predefined(_) => "class",
    };
    let name = program.qualified(&class.name, class.module);
    match class.base {
        Some(base) => format!("{word} {name} : public {}", program.class(base).name),
        None => format!("{word} {name}"),
    }
}

/// Formats a variable declaration, such as `int n` or `track tracks[]`.
fn variable(program: &Program, ty: Type, name: &str) -> String {
    match ty {
        Type::Array(id) => format!("{} {name}[]", program.show(program.types.at(id))),
        _ => format!("{} {name}", program.show(ty)),
    }
}

fn callable(program: &Program, entity: Entity) -> Description {
    let (name, result, body, is_const, documentation, target) = match entity {
        Entity::Function(id) => {
            let function = program.function(id);
            (
                program.qualified(&function.name, function.module),
                function.result,
                &function.body,
                false,
                &function.documentation,
                CallTarget::Function(id),
            )
        }
        Entity::Method(id) => {
            let method = program.method(id);
            let class = program.class(method.class);
            let owner = program.qualified(&class.name, class.module);
            (
                format!("{owner}::{}", method.name),
                method.result,
                &method.body,
                method.is_const,
                &method.documentation,
                CallTarget::Method(id),
            )
        }
        _ => return Description::default(),
    };
    let constant = if is_const { " const" } else { "" };
    Description {
        declaration: format!(
            "{} {name} ({}){constant}",
            program.show(result),
            parameters(program, body)
        ),
        documentation: documentation.clone(),
        effects: Some(effects_in_words(program.effects_of(target))),
    }
}

fn parameters(program: &Program, body: &Body) -> String {
    let locals = body.locals.iter().take(body.parameters);
    let shown: Vec<String> = locals
        .map(|local| variable(program, local.ty, &local.name))
        .collect();
    shown.join(", ")
}

/// Formats effects as one human-readable line.
#[must_use]
pub fn effects_in_words(effects: Effects) -> String {
    let words = [
        (
            effects.reads_state && !effects.writes_state(),
            "reads state",
        ),
        (effects.writes_this, "changes its state"),
        (effects.writes_others, "changes other objects or globals"),
        (effects.calls_servers, "calls servers"),
        (effects.waits, "waits for replies"),
        (effects.manages_servers, "creates, finds or deletes servers"),
        (effects.time, "uses the clock"),
        (effects.randomness, "uses random numbers"),
        (effects.secrets, "creates tokens"),
        (effects.timers, "sets or cancels timers"),
        (effects.surroundings, "queries its environment"),
        (effects.embedded, "runs Rust code"),
        (effects.reply_order, "depends on the order of replies"),
        (effects.output, "prints"),
    ];
    let said: Vec<&str> = words
        .iter()
        .filter(|(holds, _)| *holds)
        .map(|(_, words)| *words)
        .collect();
    if said.is_empty() {
        return "has no effects".to_owned();
    }
    said.join(", ")
}

/// Returns the module that directly contains an entity, or `None` for members, local variables,
/// predefined items and the root module.
#[must_use]
pub fn module_of(program: &Program, entity: Entity) -> Option<ModuleId> {
    Some(match entity {
        Entity::Module(id) => program.module(id).parent?,
        Entity::Class(id) => program.class(id).module,
        Entity::Enum(id) | Entity::Variant(id, _) => program.enumeration(id).module,
        Entity::Typedef(place) => program.typedefs.get(place)?.module,
        Entity::Function(id) => program.function(id).module,
        Entity::Global(id) => program.global(id).module,
        Entity::Field(_) | Entity::Method(_) | Entity::Local(_) | Entity::Predefined(_) => {
            return None;
        }
    })
}
