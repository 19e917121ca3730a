//! Warns about renamed classes, parameters and attributes that the HTTP gateway exposes.

use super::calls::is_same_call;
use super::methods;
use cmsl_codegen::check::stored::HTTP_NAME_CHANGED;
use cmsl_codegen::ir::{ClassId, Program};
use cmsl_parser::{Diagnostic, Span};
use cmsl_runtime::schema::{Class, Schema};
use std::collections::BTreeSet;

pub(super) fn renamed(program: &Program, deployed: &Schema) -> Vec<Diagnostic> {
    let mut found: Vec<Diagnostic> = Vec::new();
    let mut warn = |span: Span, what: &str, was: &str, is: &str| {
        if was != is && found.iter().all(|it| it.span != span) {
            let message = format!("HTTP callers know {what} `{is}` as `{was}`");
            let help =
                format!("keep the name `{was}`, or change the callers together with the hosts");
            found.push(Diagnostic::new(HTTP_NAME_CHANGED, span, message).help(help));
        }
    };
    let old = |id: ClassId| -> Option<&Class> {
        let name = program.stored_class_name(id);
        deployed.classes.iter().find(|it| it.stored_name() == name)
    };
    let mut classes = BTreeSet::new();
    for exposed in program.gateway.iter().flat_map(|it| &it.methods) {
        let Some(class) = old(exposed.class) else {
            continue;
        };
        warn(
            program.class(exposed.class).span,
            "the class",
            &class.name,
            &program.class_name(exposed.class),
        );
        let own = program.method(program.implementation(exposed.method, exposed.class));
        let present = methods(program, exposed.class)
            .into_iter()
            .find(|it| it.method.name == own.name);
        let Some(was) =
            present.and_then(|is| class.methods.iter().find(|it| is_same_call(it, &is.method)))
        else {
            continue;
        };
        // A parameter that has only moved keeps its name.
        for (name, local) in was
            .names
            .iter()
            .zip(&own.body.locals)
            .filter(|it| !was.names.contains(&it.1.name))
        {
            warn(local.span, "the parameter", name, &local.name);
        }
        let types = program.parameters(exposed.method).map(|it| it.1);
        classes.extend(program.json_classes(types.chain([own.result])));
    }
    for (id, class) in classes.into_iter().filter_map(|id| Some((id, old(id)?))) {
        let is = program.class(id);
        if is.base.is_some() || !is.derived.is_empty() {
            warn(is.span, "the class", &class.name, &program.class_name(id));
        }
        for field in program.json_fields(id) {
            let is = program.field(field);
            let mut former = program
                .class(is.class)
                .former
                .iter()
                .filter(|it| it.1 == Some(field));
            if let Some((was, _)) =
                former.find(|it| class.attributes.iter().any(|old| old.name == it.0))
            {
                warn(is.span, "the attribute", was, &is.name);
            }
        }
    }
    found
}
