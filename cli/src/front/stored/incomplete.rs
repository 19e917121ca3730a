//! Warns about compatibility checks that are skipped because the deployed program's schema (its
//! `schema.json`) was written by release 0.2.0, which recorded less information. Only checks that
//! are relevant to the edited program are mentioned.

use super::calls::is_same_call;
use super::deployed::{Compared, Deployed};
use super::{constructors, methods};
use cmsl_codegen::check::stored::SCHEMA_INCOMPLETE;
use cmsl_codegen::ir::ClassId;
use cmsl_parser::Diagnostic;

impl Compared<'_> {
    /// Returns the warning that lists the comparisons which the schema does not support.
    pub(super) fn missing_facts(&self) -> Option<Diagnostic> {
        if self.schema.is_complete {
            return None;
        }
        let program = self.program;
        let any = |needs: &dyn Fn(&Deployed<'_>, ClassId) -> bool| {
            let mut classes = self.classes.iter();
            classes.any(|old| old.id.is_some_and(|id| needs(old, id)))
        };
        let bases = any(&|old, id| self.may_be_lost_base(old, id));
        let servers = any(&|old, id| {
            let is_server = program.class(id).may_be_server;
            !is_server && !old.class.methods.is_empty() && !self.was_server(old)
        });
        let inverses = any(&|old, id| {
            let mut fields = self.fields_of(id).into_iter();
            old.has_objects() && fields.any(|id| program.field(id).inverse.is_some())
        });
        let invariants = any(&|old, id| old.has_objects() && program.invariants(id).count() > 0);
        let constructors = any(&|_, id| {
            let all = constructors(program, id);
            all.iter().any(|call| !call.method.parameters.is_empty())
        });
        let names = any(&|old, id| {
            let present = methods(program, id);
            let mut deployed = old.class.methods.iter();
            deployed.any(|was| {
                was.parameters.len() > 1 && present.iter().any(|is| is_same_call(&is.method, was))
            })
        });
        let values = (program.enums.iter())
            .any(|item| self.passed_as.contains(&program.stored_enum_name(item)));
        let facts = [
            ("base classes", bases),
            ("server classes", servers),
            ("inverses", inverses),
            ("invariants", invariants),
            ("constructors", constructors),
            ("parameter names", names),
            ("enum values in calls", values),
        ];
        let facts = facts.into_iter().filter(|(_, is_needed)| *is_needed);
        let facts: Vec<&str> = facts.map(|(fact, _)| fact).collect();
        if facts.is_empty() {
            return None;
        }
        let what = format!(
            "the schema is from release 0.2.0 and does not record the following, so changes to \
             them are not checked: {}",
            facts.join(", ")
        );
        let help = "for a complete schema, build the deployed source with this release";
        Some(Diagnostic::new(SCHEMA_INCOMPLETE, self.start_of_program()?, what).help(help))
    }

    /// Whether another class may have derived from `base` in the deployed program and no longer
    /// does. A 0.2.0 schema reveals a base class only through the attributes that the base
    /// declares, so this cannot be ruled out for a base that declares none.
    fn may_be_lost_base(&self, base: &Deployed<'_>, id: ClassId) -> bool {
        let (name, attributes) = (base.class.stored_name(), &base.class.attributes);
        let is_used = self.stored_as.contains(name) || self.passed_as.contains(name);
        if !is_used || attributes.iter().any(|one| one.class == name) {
            return false;
        }
        let has_methods = |other: &Deployed<'_>| {
            let mut methods = base.class.methods.iter();
            methods.all(|one| other.class.methods.contains(one))
        };
        self.classes.iter().any(|other| {
            let derives = other.id.is_none_or(|it| self.program.derives_from(it, id));
            !derives && other.class.attributes.starts_with(attributes) && has_methods(other)
        })
    }
}
