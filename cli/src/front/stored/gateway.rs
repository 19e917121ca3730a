//! Reports the edits that affect the callers of the HTTP gateway.

use super::calls::is_same_call;
use super::methods;
use cmsl_codegen::check::stored::{HTTP_NAME_CHANGED, UNTYPED_RESULT_CHANGED};
use cmsl_codegen::ir::{ClassId, Program};
use cmsl_parser::{Diagnostic, Span};
use cmsl_runtime::schema::{Class, Schema};
use std::collections::BTreeSet;

fn deployed_class<'a>(program: &Program, deployed: &'a Schema, id: ClassId) -> Option<&'a Class> {
    let name = program.stored_class_name(id);
    deployed.classes.iter().find(|it| it.stored_name() == name)
}

/// Returns errors for changed result types, if the deployed hosts have stored results without their types.
pub(super) fn untyped_results(program: &Program, deployed: &Schema) -> Vec<Diagnostic> {
    // Release 0.2.0 had no gateway.
    let gateway =
        (program.gateway.iter()).filter(|_| deployed.is_complete && !deployed.has_typed_results);
    let changed = gateway.flat_map(|it| &it.methods).filter_map(|exposed| {
        let name = &program.method(exposed.method).name;
        let mut present = methods(program, exposed.class).into_iter();
        let is = present.find(|it| it.method.name == *name)?;
        let old = deployed_class(program, deployed, exposed.class)?
            .methods
            .iter();
        let old = Vec::from_iter(old.filter(|it| it.name == *name).map(|it| &it.result));
        let was = old.first().filter(|_| !old.contains(&&is.method.result))?;
        let message = format!(
            "`{name}` returned `{was}`, and a repeated HTTP request would misread that result"
        );
        let help =
            "deploy the unchanged program with this release first, or give the method another name";
        Some(Diagnostic::new(UNTYPED_RESULT_CHANGED, is.span, message).help(help))
    });
    changed.collect()
}

/// Returns warnings for the classes, parameters and attributes that are exposed and have been renamed.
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
    let old = |id| deployed_class(program, deployed, id);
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
