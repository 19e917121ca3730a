//! Warns about futures and `extern` objects that the state of a server can reach through other classes.

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::Diagnostic;

use crate::check::effects::embedded_field;
use crate::checker::Checker;
use crate::codes::servers;
use crate::ir::{ClassId, ClassKind, FieldId, Program};

pub(super) fn check(checker: &mut Checker<'_>) {
    let program = &checker.program;
    let mut warnings = BTreeMap::new();
    let is_server = |id: &ClassId| program.class(*id).kind == ClassKind::Server;
    for server in program.own_classes().filter(is_server) {
        // Such a server is never replicated or moved.
        let is_bound = embedded_field(program, server).is_some();
        for (id, through) in reachable_fields(program, server) {
            let field = program.field(id);
            let (what, help) = if checker.mentions_future(field.ty) {
                (
                    "a future",
                    "keep futures in local variables, and their results in attributes",
                )
            } else if checker.holds_extern(field.ty) && !is_bound {
                (
                    "an `extern` object",
                    "keep it in an attribute of a server class that has one replica",
                )
            } else {
                continue;
            };
            let name = checker.class_name(server);
            let message = format!("the state of `{name}` may hold {what}, which cannot be stored");
            let mut warning =
                Diagnostic::new(servers::NOT_STORABLE, field.span, message).help(help);
            if through != id {
                warning =
                    warning.label(program.field(through).span, "reachable from this attribute");
            }
            warnings.entry(id).or_insert(warning);
        }
    }
    for warning in warnings.into_values() {
        checker.report(warning);
    }
}

/// Returns the attributes in the state of a server, each with the server's attribute that leads to it.
fn reachable_fields(program: &Program, server: ClassId) -> Vec<(FieldId, FieldId)> {
    let fields_of = |class| program.stored_fields(program.class(class)).into_iter();
    let mut fields = Vec::from_iter(fields_of(server).map(|id| (id, id)));
    let (mut seen, mut next) = (BTreeSet::new(), 0);
    while let Some(&(id, through)) = fields.get(next) {
        next += 1;
        let mut classes = Vec::new();
        program.classes_in(program.field(id).ty, &mut classes);
        for class in classes {
            if program.class(class).kind == ClassKind::Ordinary && seen.insert(class) {
                fields.extend(fields_of(class).map(|id| (id, through)));
            }
        }
    }
    fields
}
