//! Finds the attributes that a migration uses, directly or through calls.

use std::collections::BTreeSet;

use crate::check::reach::{Graph, Node, Reach};
use crate::checker::FieldUse;
use crate::ir::{CallTarget, ClassKind, FieldId, Program, Type};

/// Here, `is_own` means the object that is being migrated.
pub(super) type Uses = Vec<FieldUse>;

pub(super) fn of(program: &Program, graph: &Graph<'_, '_>, reach: &Reach) -> Uses {
    let mut used = Uses::new();
    for (index, node) in reach.nodes().enumerate() {
        let Some(facts) = graph.facts(node) else {
            continue;
        };
        // A new object has had all migrations.
        let is_constructor = matches!(node, Node::Body(CallTarget::Constructor(_)));
        for &one in facts
            .fields
            .iter()
            .filter(|it| !(is_constructor && it.is_own))
        {
            let other = FieldUse {
                is_own: false,
                ..one
            };
            used.push(if index == 0 { one } else { other });
            let inverse = program.field(one.field).inverse.filter(|_| one.is_write);
            used.extend(inverse.map(|field| FieldUse { field, ..other }));
        }
        for &(ty, span) in &facts.printed {
            used.extend(fields_under(program, ty).into_iter().map(|field| FieldUse {
                field,
                is_own: false,
                is_write: false,
                span,
            }));
        }
    }
    used
}

/// Returns the attributes of all objects that a value of this type can lead to.
fn fields_under(program: &Program, ty: Type) -> BTreeSet<FieldId> {
    let (mut classes, mut fields) = (Vec::new(), BTreeSet::new());
    program.classes_in(ty, &mut classes);
    while let Some(class) = classes.pop().map(|id| program.class(id)) {
        for field in program.stored_fields(class) {
            if class.kind != ClassKind::External && fields.insert(field) {
                program.classes_in(program.field(field).ty, &mut classes);
            }
        }
    }
    fields
}
