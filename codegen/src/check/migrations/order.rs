//! Orders the classes that have migrations.
//!
//! The code of a migration sees other classes as they are now. So a class runs its migrations after those of
//! its bases, and after those that change an attribute which it uses. If two classes change the same
//! attribute, the one that has it goes first.

use cmsl_parser::{Diagnostic, Span};

use super::Uses;
use crate::codes::classes::MIGRATION_ORDER;
use crate::ir::{ClassId, FieldId, Program};

/// Returns the classes in the order in which they run their migrations, or the error for a cycle.
pub(super) fn of(
    program: &Program,
    classes: &[(ClassId, Uses)],
) -> Result<Vec<ClassId>, Box<Diagnostic>> {
    let (mut order, mut rest) = (Vec::new(), Vec::from_iter(classes));
    while !rest.is_empty() {
        let blocker = |one: &(ClassId, Uses)| {
            let mut others = rest.iter().enumerate();
            others.find_map(|(index, other)| Some((index, dependency(program, one, other)?)))
        };
        if let Some(free) = rest.iter().position(|it| blocker(it).is_none()) {
            order.push(rest.remove(free).0);
            continue;
        }
        // Every class waits for another one, so following them long enough leads into a cycle.
        let next = |(index, _): &(usize, Span)| blocker(rest[*index]);
        let mut steps = std::iter::successors(blocker(rest[0]), next).skip(rest.len());
        let [(one, span), (other, second)] =
            [(); 2].map(|()| steps.next().expect("every class has a blocker"));
        let [one, other] = [one, other].map(|index| program.class_name(rest[index].0));
        let message = format!("the migrations of `{one}` and `{other}` depend on each other");
        let error = Diagnostic::new(MIGRATION_ORDER, span, message)
            .label(second, format!("this needs the migrations of `{other}` to run first"))
            .help("let one class do the work of both, or retire the migrations that have run everywhere");
        return Err(Box::new(error));
    }
    Ok(order)
}

/// Returns the place that makes the migrations of `one` wait for those of `other`.
fn dependency(
    program: &Program,
    (one, uses): &(ClassId, Uses),
    (other, other_uses): &(ClassId, Uses),
) -> Option<Span> {
    if one == other {
        return None;
    }
    if program.derives_from(*one, *other) {
        return Some(program.class(*one).span);
    }
    let has =
        |class: ClassId, field: FieldId| program.derives_from(class, program.field(field).class);
    let awaited = uses.iter().find(|used| {
        let mut writes = other_uses
            .iter()
            .filter(|it| it.is_write && it.field == used.field);
        // Objects of unrelated classes are different objects.
        let is_shared = writes.any(|it| !(it.is_own && used.is_own));
        let goes_first = has(*one, used.field)
            && (!has(*other, used.field) || program.derives_from(*other, *one))
            && uses.iter().any(|it| it.is_write && it.field == used.field);
        is_shared && !goes_first
    });
    awaited.map(|it| it.span)
}
