//! Lists the routes and classes of a gateway as its callers see them, for the checks of names and of edits.

use std::collections::BTreeSet;

use cmsl_parser::{Diagnostic, Span};

use super::{Raises, json, operations, parameters};
use crate::codes::embedding::GENERATOR_NAME;
use crate::ir::{CallTarget, ClassId, Program, Type};

/// A route, or a class whose objects are in requests or responses.
#[derive(Debug, Default)]
pub struct HttpItem {
    /// A path without the name of a server, or the stored name of a class.
    pub name: String,
    /// `None` for a route.
    pub class: Option<ClassId>,
    pub span: Span,
    pub allows_get: bool,
    pub needs_key: bool,
    pub needs_token: bool,
    /// The parameters, or the attributes if requests contain the class.
    pub inputs: Vec<HttpValue>,
    /// The result, or the attributes if responses contain the class.
    pub outputs: Vec<HttpValue>,
}

#[derive(Clone, Debug)]
pub struct HttpValue {
    pub name: String,
    pub ty: Type,
    /// The length of an array.
    pub length: Option<u64>,
    pub span: Span,
    pub is_required: bool,
}

fn route(program: &Program, target: CallTarget, result: Type, span: Span) -> HttpItem {
    let declared = parameters(program, target)
        .into_iter()
        .zip(&program.body_of(target).locals);
    let value = |name: &str, ty, span, is_required| HttpValue {
        name: name.to_owned(),
        ty,
        length: None,
        span,
        is_required,
    };
    HttpItem {
        span,
        inputs: declared
            .map(|((name, ty, default), local)| value(name, ty, local.span, default.is_none()))
            .collect(),
        outputs: vec![value("result", result, span, false)],
        ..HttpItem::default()
    }
}

/// Returns nothing if the program has no gateway.
#[must_use]
pub fn http_interface(program: &Program) -> Vec<HttpItem> {
    let Some(gateway) = &program.gateway else {
        return Vec::new();
    };
    let (mut items, mut exceptions) = (Vec::new(), BTreeSet::new());
    for operation in operations(program, gateway) {
        let exposed = operation.exposed;
        let (method, own) = (
            program.method(exposed.method),
            program.implementation(exposed.method, exposed.class),
        );
        exceptions.extend(operation.exceptions);
        items.push(HttpItem {
            name: format!("/{}/{}", program.class_name(exposed.class), method.name),
            allows_get: operation.allows_get,
            needs_key: !method.reads_only(),
            needs_token: !exposed.is_anonymous,
            ..route(
                program,
                CallTarget::Method(own),
                method.result,
                program.method(own).span,
            )
        });
    }
    let raises = Raises::of(program);
    for &(id, is_anonymous) in &gateway.functions {
        let (function, target) = (program.function(id), CallTarget::Function(id));
        exceptions.extend(raises.of_target(target));
        items.push(HttpItem {
            name: format!("/{}", program.qualified(&function.name, function.module)),
            needs_key: true,
            needs_token: !is_anonymous,
            ..route(program, target, function.result, function.span)
        });
    }
    let sent = program.json_classes(items.iter().flat_map(|it| &it.inputs).map(|it| it.ty));
    let results = items.iter().flat_map(|it| &it.outputs).map(|it| it.ty);
    let received = program.json_classes(results.chain(exceptions.into_iter().map(Type::Class)));
    for &id in sent.union(&received) {
        let members = |classes: &BTreeSet<ClassId>, is_input: bool| {
            let fields = program
                .json_fields(id)
                .into_iter()
                .filter(|_| classes.contains(&id));
            Vec::from_iter(fields.map(|it| {
                let (field, is_required) = (
                    program.field(it),
                    is_input && json::is_required(program, it),
                );
                HttpValue {
                    name: field.name.clone(),
                    ty: field.ty,
                    length: field.length,
                    span: field.span,
                    is_required,
                }
            }))
        };
        items.push(HttpItem {
            name: program.stored_class_name(id),
            class: Some(id),
            span: program.class(id).span,
            inputs: members(&sent, true),
            outputs: members(&received, false),
            ..HttpItem::default()
        });
    }
    items.extend(gateway.stores.iter().map(|it| HttpItem {
        name: format!("/blobs/{it}"),
        needs_token: true,
        ..HttpItem::default()
    }));
    items
}

/// The names that collide with those in the code of openapi-python-client 0.29, as members of objects, as
/// parameters in a query, and as types. It ignores case and underscores.
const MEMBERS: [&str; 8] = [
    "additionalkeys",
    "additionalproperties",
    "cast",
    "cls",
    "d",
    "fielddict",
    "fromdict",
    "todict",
];
const QUERIES: [&str; 4] = ["headers", "params", "quote", "syncdetailed"];
const TYPES: [&str; 4] = ["cast", "d", "response", "unset"];

/// Returns warnings for the names for which the Python generator writes a client that does not work.
#[must_use]
pub fn generator_warnings(program: &Program) -> Vec<Diagnostic> {
    let mut found: Vec<Diagnostic> = Vec::new();
    let mut check = |taken: &[&str], what: &str, name: &str, span: Span| {
        if taken.contains(&&*name.replace('_', "").to_lowercase())
            && found.iter().all(|it| it.span != span)
        {
            let message = format!("a client from openapi-python-client mishandles {what} `{name}`");
            let help = "choose another name if callers use that generator; openapi-typescript is not affected";
            found.push(Diagnostic::new(GENERATOR_NAME, span, message).help(help));
        }
    };
    for item in http_interface(program) {
        if let Some(id) = item.class.filter(|_| !item.outputs.is_empty()) {
            check(&TYPES, "the class", &program.class_name(id), item.span);
        }
        for value in item.inputs.iter().chain(&item.outputs) {
            let what = if item.class.is_some() {
                "the attribute"
            } else {
                "the parameter"
            };
            check(&MEMBERS, what, &value.name, value.span);
            if item.allows_get {
                check(&QUERIES, "the query parameter", &value.name, value.span);
            }
        }
    }
    cmsl_parser::diagnostic::sort(&mut found);
    found
}
