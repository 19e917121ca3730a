//! Checks what migrations do, and decides the order in which those of different classes run.

mod order;
mod uses;

use cmsl_parser::Diagnostic;

use super::reach::{Graph, Node, Reach};
use crate::checker::{Checker, FieldUse, Receiver};
use crate::codes::classes::{BAD_MIGRATION, MIGRATION_EFFECT, MIGRATION_ORDER, MIGRATION_PROTOCOL};
use crate::ir::{CallTarget, ClassId, Effects, FieldId, Migration, Program};
use uses::Uses;

pub(super) fn check(checker: &mut Checker<'_>) {
    let program = &checker.program;
    let has_any = |id: &ClassId| !program.class(*id).migrations.is_empty();
    let classes = Vec::from_iter(checker.base_first().into_iter().filter(has_any));
    if classes.is_empty() {
        return;
    }
    let (graph, mut found, mut uses) = (Graph::of(checker), Vec::new(), Vec::new());
    for &class in &classes {
        let (migrations, mut all) = (&program.class(class).migrations, Uses::new());
        for (index, migration) in migrations.iter().enumerate() {
            let reach = graph.reach(class, migration.method.map(CallTarget::Method).into_iter());
            let used = uses::of(program, &graph, &reach);
            found.extend(forbidden_effect(program, &graph, &reach, migration));
            found.extend(bad_parameters(checker, class, migration));
            found.extend(unassigned(checker, class, migration, &used));
            found.extend(stale_use(
                program,
                class,
                migration,
                &migrations[index + 1..],
                &used,
            ));
            found.extend(lost_write(program, class, migration, &reach, &used));
            all.extend(used);
        }
        uses.push((class, all));
    }
    found.extend(unfit_protocols(checker));
    match order::of(program, &uses) {
        Ok(order) => {
            let mut ranks = 0..;
            for class in order {
                let migrations = &mut checker.program.classes[class.index()].migrations;
                migrations
                    .iter_mut()
                    .zip(&mut ranks)
                    .for_each(|(it, rank)| it.rank = rank);
            }
        }
        Err(cycle) => found.push(*cycle),
    }
    found.into_iter().for_each(|it| checker.report(it));
}

/// Returns what code with these effects does that a migration must not.
fn forbidden(effects: Effects) -> Option<&'static str> {
    Some(
        if effects.calls_servers || effects.manages_servers || effects.waits {
            "uses a server"
        } else if effects.embedded || effects.embedded_objects {
            "uses `extern` code"
        } else if effects.timers {
            "sets or cancels a timer"
        } else if effects.may_be_queued {
            "calls a method with `when`"
        } else if effects.secrets {
            "calls `new_token`"
        } else if effects.surroundings {
            "asks for hosts or arguments"
        } else {
            return None;
        },
    )
}

fn forbidden_effect(
    program: &Program,
    graph: &Graph<'_, '_>,
    reach: &Reach,
    migration: &Migration,
) -> Option<Diagnostic> {
    let method = migration.method?;
    let facts = || reach.nodes().filter_map(|node| graph.facts(node));
    let (what, place) = match forbidden(program.method(method).effects) {
        Some(what) => {
            let own = graph.facts(Node::Body(CallTarget::Method(method)));
            let culprit = own.into_iter().flat_map(|it| &it.calls).find(|call| {
                let is_remote = call.may_be_remote
                    && !matches!(call.receiver, Receiver::This | Receiver::Fresh);
                is_remote || forbidden(program.effects_of(call.target)).is_some()
            });
            (what, culprit.map(|call| call.span))
        }
        None => {
            let (_, span) = facts().flat_map(|it| &it.globals).next()?;
            ("uses a global variable", Some(*span))
        }
    };
    let message = format!("the migration `{}` {what}", migration.name);
    let error = Diagnostic::new(MIGRATION_EFFECT, migration.span, message)
        .help("a migration can use only the stored data; do the rest in a method");
    Some(match place {
        Some(span) => error.label(span, "here"),
        None => error,
    })
}

fn bad_parameters(checker: &Checker<'_>, class: ClassId, migration: &Migration) -> Vec<Diagnostic> {
    let program = &checker.program;
    let errors = migration.old.iter().filter_map(|old| {
        let old = program.field(*old);
        let present = checker
            .find_field(class, &old.name)
            .map(|it| program.field(it));
        let (message, help) = if checker.mentions_future(old.ty) || checker.holds_extern(old.ty) {
            (
                format!("`{}` is never stored", checker.show(old.ty)),
                format!(
                    "remove the parameter, and write `drop {};` in the class",
                    old.name
                ),
            )
        } else if present?.class != class {
            let base = checker.class_name(present?.class);
            (
                format!("`{}` is an attribute of the base class `{base}`", old.name),
                format!("write this migration in `{base}`"),
            )
        } else {
            present?.inverse?;
            (
                format!(
                    "`{}` has an inverse, which would keep the old values",
                    old.name
                ),
                "give the new relation another name, and read both old sides in migrations"
                    .to_owned(),
            )
        };
        Some(Diagnostic::new(BAD_MIGRATION, old.span, message).help(help))
    });
    errors.collect()
}

/// Returns an error if a parameter hides an attribute that the migration never changes, as in `x = 2 * x`.
fn unassigned(
    checker: &Checker<'_>,
    class: ClassId,
    migration: &Migration,
    used: &Uses,
) -> Option<Diagnostic> {
    let mut parameters = migration.old.iter().map(|it| checker.program.field(*it));
    let parameter = parameters.find(|it| {
        let hidden = checker.find_field_for(migration.method, class, &it.name);
        let is_free = |field: &FieldId| checker.program.field(*field).inverse.is_none();
        hidden
            .filter(is_free)
            .is_some_and(|hidden| !used.iter().any(|it| it.field == hidden && it.is_write))
    })?;
    let name = &parameter.name;
    let message = format!(
        "the migration `{}` takes the stored `{name}`, and gives the attribute no value",
        migration.name
    );
    let error = Diagnostic::new(BAD_MIGRATION, parameter.span, message);
    Some(error.help(format!(
        "assign to `this->{name}`, which is otherwise 0, empty or `null`"
    )))
}

/// Returns an error if a migration reaches a current attribute whose value is still with a later migration.
fn stale_use(
    program: &Program,
    class: ClassId,
    migration: &Migration,
    later: &[Migration],
    used: &Uses,
) -> Option<Diagnostic> {
    let current = program.stored_fields(program.class(class));
    let used = used.iter().filter(|it| current.contains(&it.field));
    let mut pairs = used.flat_map(|used| later.iter().map(move |it| (used, it)));
    pairs.find_map(|(&FieldUse { field, span, .. }, later)| {
        let (name, mut old) = (&program.field(field).name, later.old.iter());
        let old = program.field(*old.find(|it| program.field(**it).name == *name)?);
        let message = format!(
            "the migration `{}` runs code that uses `{name}`, which has no value before `{}` has run",
            migration.name, later.name
        );
        let error = Diagnostic::new(MIGRATION_ORDER, migration.span, message)
            .label(span, "this is the attribute as it is after all migrations")
            .label(old.span, "the stored value is here");
        Some(error.help(format!("copy that code into the body of `{}`", migration.name)))
    })
}

/// Returns an error if a migration may use the old attribute of a later one in an object that it has created.
/// That object never runs the later migration.
fn lost_write(
    program: &Program,
    class: ClassId,
    migration: &Migration,
    reach: &Reach,
    used: &Uses,
) -> Option<Diagnostic> {
    let is_own_constructor = |node: &Node| matches!(node, Node::Body(CallTarget::Constructor(id)) if program.constructor(*id).class == class);
    let creation = reach
        .chain(reach.nodes().find(is_own_constructor)?)
        .first()?
        .span;
    let is_old = |field| program.class(class).old_fields().any(|it| it == field);
    let used = used.iter().find(|it| !it.is_own && is_old(it.field))?;
    let (name, field) = (&migration.name, &program.field(used.field).name);
    let message = format!(
        "the migration `{name}` may use `{field}` of a new object, which a later migration will not convert"
    );
    let error = Diagnostic::new(MIGRATION_ORDER, used.span, message)
        .label(creation, "a new object has had all migrations");
    Some(error.help("give the new object its values through a constructor of the current class"))
}

fn unfit_protocols(checker: &Checker<'_>) -> Vec<Diagnostic> {
    let errors = checker.replicated.iter().filter_map(|created| {
        let span = created.register.or(created.backoff)?;
        let migration = checker.program.migration_in_state(created.class)?;
        let (class, protocol) = (checker.class_name(created.class), created.protocol?.name());
        let message = format!("the state of `{class}` has a migration, so it cannot use `protocol {protocol}`");
        let error = Diagnostic::new(MIGRATION_PROTOCOL, span, message).label(migration.span, "declared here");
        Some(error.help("remove the migration, or copy the data with `kernel dump` to a server with another protocol"))
    });
    errors.collect()
}
