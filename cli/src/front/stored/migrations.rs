//! Compares the migrations of a class in the edited program with those of the deployed version.

use super::deployed::{Compared, Deployed};
use cmsl_codegen::check::stored::{MESSAGE_CHANGED, MIGRATION_UNFIT};
use cmsl_codegen::ir::{ClassId, Migration, Program};
use cmsl_parser::Diagnostic;
use cmsl_runtime::schema::migration::Migration as Declared;

/// Returns the migrations of a class as its schema lists them.
pub(super) fn of(program: &Program, class: ClassId) -> Vec<(String, String)> {
    with_declared(program, class, |all| {
        all.iter()
            .map(|it| (it.class.to_owned(), it.mark()))
            .collect()
    })
}

/// Passes the migrations of a class to `run`, in the form that the rules of the hosts take.
pub(super) fn with_declared<R>(
    program: &Program,
    class: ClassId,
    run: impl FnOnce(&[Declared<'_>]) -> R,
) -> R {
    let all = program.migrations(class).into_iter();
    let all = Vec::from_iter(all.map(|(owner, it)| {
        (
            program.stored_class_name(owner),
            it,
            program.old_attributes(it),
        )
    }));
    run(&Vec::from_iter(all.iter().map(|(class, it, old)| {
        Declared {
            class,
            name: &it.name,
            old: old.iter().map(|(name, ty)| (&**name, &**ty)).collect(),
            is_retired: it.method.is_none(),
        }
    })))
}

impl Compared<'_> {
    /// Returns the diagnostics for the deployed class `old`, which corresponds to class `id`.
    pub(super) fn migrations(&self, old: &Deployed<'_>, id: ClassId) -> Vec<Diagnostic> {
        let all = self.program.migrations(id);
        let pending = match &old.pending {
            Ok(pending) => Vec::from_iter(pending.iter().filter_map(|it| all.get(*it))),
            Err(mismatch) => {
                let declared = all.iter().find(|(_, it)| it.name == mismatch.name);
                let span = declared.map_or(self.program.class(id).span, |(_, it)| it.span);
                let error = Diagnostic::new(MIGRATION_UNFIT, span, mismatch.what.clone());
                return Vec::from_iter(
                    old.has_objects()
                        .then(|| error.help(mismatch.advice.clone())),
                );
            }
        };
        // A later migration of the same class may read what an earlier one has written.
        let firsts = pending
            .chunk_by(|one, other| one.0 == other.0)
            .map(|it| it[0]);
        let mut found = Vec::new();
        for (owner, migration) in firsts {
            found.extend(self.unknown_parameters(old, id, *owner, migration));
            if old.is_result {
                let (class, name) = (self.program.class_name(*owner), &migration.name);
                let what = format!(
                    "running programs receive objects of class `{class}`, and will refuse them after the \
                     migration `{name}`"
                );
                let help = "upgrade those programs together with the hosts";
                found.push(Diagnostic::new(MESSAGE_CHANGED, migration.span, what).help(help));
            }
        }
        found
    }

    fn unknown_parameters(
        &self,
        old: &Deployed<'_>,
        id: ClassId,
        owner: ClassId,
        migration: &Migration,
    ) -> Vec<Diagnostic> {
        let places = self.fields_with_old(id).into_iter().enumerate();
        let unfed = places.filter(|(place, field)| {
            old.class.is_stored
                && migration.old.contains(field)
                && old.attribute_at(*place).is_none()
        });
        let errors = unfed.map(|(_, field)| {
            let (field, class) = (self.program.field(field), self.program.class_name(owner));
            let what = format!(
                "class `{class}` was stored without an attribute `{}`",
                field.name
            );
            let help = "give the parameter the name with which the attribute was stored";
            Diagnostic::new(MIGRATION_UNFIT, field.span, what).help(help)
        });
        errors.collect()
    }
}
