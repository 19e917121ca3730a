//! Checks whether an edited program can replace the deployed one: whether it can read the stored
//! data, and whether client programs that are still running can call it.
//!
//! The deployed program is known only by its *schema*, a description of its classes, methods and
//! enumerations that `cmsl build` writes to `schema.json`. The compatibility rules that hosts apply
//! are in the runtime's `schema` module; this module turns their results into diagnostics.
//!
//! Classes are matched by *stored name*, the name in stored data and in messages. It is the class's
//! oldest name, so it does not change when a class is renamed with `class new_name was old_name`.

mod attributes;
mod blocks;
mod calls;
mod classes;
mod deployed;
mod gateway;
mod http;
mod incomplete;
mod keyed;
mod migrations;
mod timers;

use cmsl_codegen::check::stored::METHOD_CHANGED;
use cmsl_codegen::ir::{Body, ClassId, ClassKind, ConstructorId, FieldId, MethodId, Program, Type};
use cmsl_parser::Diagnostic;
use cmsl_runtime::schema::{Attribute, Class, Enumeration, Invariant, Method, Schema};
use deployed::Compared;

/// Returns the schema of a program: its classes, with their attributes, methods and constructors,
/// and its enumerations.
pub fn schema(program: &Program) -> Schema {
    let storable = program.storable_classes();
    let classes = program.own_classes().map(|id| {
        let class = program.class(id);
        let calls = |calls: Vec<Call>| calls.into_iter().map(|call| call.method).collect();
        let bases = program.ancestry(id).skip(1);
        let fields = program.stored_fields(class).into_iter();
        let invariants = program.invariants(id).map(|(_, condition, hash)| {
            let text = condition.text.clone();
            Invariant { text, hash }
        });
        Class {
            name: program.class_name(id),
            was: class.was.clone(),
            is_stored: storable.contains(&id),
            is_server: class.kind == ClassKind::Server,
            is_in_blocks: class.is_called_by_blocks,
            protocols: class.protocols.iter().map(|it| it.name().into()).collect(),
            bases: bases.map(|id| program.stored_class_name(id)).collect(),
            attributes: fields.map(|id| attribute(program, id)).collect(),
            migrations: migrations::of(program, id),
            invariants: invariants.collect(),
            constructors: calls(constructors(program, id)),
            key_constructors: keyed::constructors_of(program, id),
            timers: timers::of(program, id),
            methods: match class.may_be_server {
                true => calls(methods(program, id)),
                false => Vec::new(),
            },
        }
    });
    let enums = program.enums.iter().map(|item| Enumeration {
        name: program.stored_enum_name(item),
        values: item.variants.iter().map(|one| one.name.clone()).collect(),
    });
    Schema {
        classes: classes.collect(),
        enums: enums.collect(),
        functions: blocks::functions(program),
        http: http::of(program),
        is_complete: true,
        has_typed_results: true,
    }
}

/// Compares a program with the `deployed` schema. Returns errors for stored data that hosts would
/// reject, and warnings for changes that affect stored objects or running programs.
pub fn misfits(program: &Program, deployed: &Schema) -> Vec<Diagnostic> {
    let compared = Compared::new(program, deployed);
    let mut found = Vec::new();
    for old in &compared.classes {
        let Some(id) = old.id else {
            found.extend(compared.class_gone(old));
            continue;
        };
        found.extend(compared.class(old, id));
        found.extend(compared.migrations(old, id));
        found.extend(compared.attributes(old, id));
        found.extend(compared.calls(old, id));
        found.extend(keyed::unfit(program, id, &old.class.key_constructors));
        found.extend(blocks::unfit(program, id, old.class));
        found.extend(timers::unfit(program, id, &old.class.timers));
    }
    found.extend(compared.enumerations());
    found.extend(compared.missing_facts());
    found.extend(blocks::exposed_functions(program, &deployed.functions));
    found.extend(gateway::renamed(program, deployed));
    found.extend(http::broken(program, deployed, &found));
    for error in gateway::untyped_results(program, deployed) {
        // It replaces the warning that the method has changed.
        found.retain(|it| it.span != error.span || it.code != METHOD_CHANGED);
        found.push(error);
    }
    cmsl_parser::diagnostic::sort(&mut found);
    found
}

fn attribute(program: &Program, id: FieldId) -> Attribute {
    let field = program.field(id);
    let inverse = field.inverse.map(|id| program.field(id));
    Attribute {
        class: program.stored_class_name(field.class),
        name: field.name.clone(),
        ty: program.stored_type(field.ty, field.length),
        inverse: inverse.map(|to| format!("{}::{}", program.stored_class_name(to.class), to.name)),
    }
}

/// A public method or constructor of the program.
struct Call {
    method: Method,
    /// The location of its name in the source code.
    span: cmsl_parser::Span,
    /// The class that declares it.
    class: ClassId,
}

/// Returns the public methods of a class, each resolved to the override that applies to the class.
fn methods(program: &Program, class: ClassId) -> Vec<Call> {
    let call = |id: MethodId| {
        let method = program.method(program.implementation(id, class));
        let result = program.method(id).result;
        Call {
            method: signature(program, &method.name, result, &method.body),
            span: method.span,
            class: method.class,
        }
    };
    let methods = program.public_methods(class).into_iter();
    methods.map(call).collect()
}

/// Returns the public constructors of a server class, and nothing for other classes.
fn constructors(program: &Program, class: ClassId) -> Vec<Call> {
    if program.class(class).kind != ClassKind::Server {
        return Vec::new();
    }
    let all = program.class(class).constructors.iter();
    let public = all.filter(|&&id| program.constructor(id).is_public);
    public.map(|&id| constructor(program, id)).collect()
}

fn constructor(program: &Program, id: ConstructorId) -> Call {
    let constructor = program.constructor(id);
    let name = program.stored_class_name(constructor.class);
    let name = name.rsplit("::").next().unwrap_or_default();
    Call {
        method: signature(program, name, Type::Void, &constructor.body),
        span: constructor.span,
        class: constructor.class,
    }
}

fn signature(program: &Program, name: &str, result: Type, body: &Body) -> Method {
    let locals = || body.locals.iter().take(body.parameters);
    Method {
        name: name.to_owned(),
        result: program.called_type(result),
        parameters: locals().map(|one| program.called_type(one.ty)).collect(),
        names: locals().map(|one| one.name.clone()).collect(),
    }
}
