//! Declares the migrations of a class.
//!
//! A migration has the syntax of a method whose result type is `migration`, unless the program has a type of
//! that name. It becomes a private method that no name refers to. Each of its parameters also gets an *old
//! attribute*: a field that holds the stored value until the migration runs.

use cmsl_parser::{Diagnostic, Span, ast};

use super::{Found, documentation};
use crate::checker::{Checker, Facts, Scope, Source, Symbol};
use crate::codes::classes::BAD_MIGRATION;
use crate::codes::names;
use crate::ir::{ClassId, ClassKind, Field, FieldId, Method, MethodId, Migration, Type};

impl<'a> Checker<'a> {
    pub(super) fn is_migration(&mut self, function: &ast::Function, scope: Scope) -> bool {
        let Some(ast::TypeKind::Named(path)) = function.result.as_ref().map(|it| &it.kind) else {
            return false;
        };
        let Some(word) = path.single().filter(|it| it.as_str() == "migration") else {
            return false;
        };
        !matches!(
            self.find_name(word, scope),
            Found::Symbol(Symbol::Class(_) | Symbol::Enum(_) | Symbol::Typedef(_))
                | Found::Reported
        )
    }

    pub(super) fn declare_migration(
        &mut self,
        class: ClassId,
        function: &'a ast::Function,
        doc: Option<&'a ast::Doc>,
        scope: Scope,
    ) {
        let name = &function.name.name;
        if let Some((span, message, help)) = self.malformed(class, function) {
            return self.report(Diagnostic::new(BAD_MIGRATION, span, message).help(help));
        }
        let mut earlier = self.program.class(class).migrations.iter();
        if let Some(twin) = earlier.find(|it| it.name == name.as_str()) {
            return self.report(names::duplicate(name.as_str(), name.span, twin.span));
        }
        let mut migration = Migration {
            name: name.as_str().to_owned(),
            span: name.span,
            ..Migration::default()
        };
        if function.body.is_some() {
            let (id, body) = (
                MethodId::at(self.program.methods.len()),
                self.parameters(function, scope),
            );
            for (local, parameter) in body.locals.iter().zip(&function.parameters) {
                let field = FieldId::at(self.program.fields.len());
                self.program.fields.push(Field {
                    name: local.name.clone(),
                    span: local.span,
                    class,
                    ty: local.ty,
                    ..Field::default()
                });
                self.field_sources.push(None);
                self.old_lengths
                    .extend(parameter.size.iter().map(|size| (field, size, scope)));
                migration.old.push(field);
            }
            self.program.methods.push(Method {
                name: migration.name.clone(),
                span: function.name.span,
                class,
                result: Type::Void,
                body,
                documentation: documentation(doc),
                ..Method::default()
            });
            self.method_sources.push(Source::of(function, scope));
            self.method_facts.push(Facts::default());
            migration.method = Some(id);
        }
        if let Some(class) = self.class_mut(class) {
            class.migrations.push(migration);
        }
    }

    /// Returns the place, the message and the help for a declaration that is not a valid migration.
    fn malformed(
        &self,
        class: ClassId,
        function: &ast::Function,
    ) -> Option<(Span, &'static str, &'static str)> {
        let mut parameters = function.parameters.iter();
        let clause = function.contracts.first().map(|it| it.span);
        Some(if self.program.class(class).kind == ClassKind::External {
            let help = "the objects of an extern class are never stored";
            (
                function.name.span,
                "an extern class cannot have migrations",
                help,
            )
        } else if let Some(span) = clause.or(function.constant).or(function.atomic) {
            let message = "a migration cannot be `const` or `atomic`, or have conditions";
            (
                span,
                message,
                "remove this; `assert` in the body can check the data",
            )
        } else if let Some(wrong) = parameters.find(|it| it.name.is_none() || it.default.is_some())
        {
            let message = "a parameter of a migration needs a name, and has no default value";
            (
                wrong.span,
                message,
                "write the type and the name with which the attribute was stored",
            )
        } else {
            let first = function
                .parameters
                .first()
                .filter(|_| function.body.is_none())?;
            let help = "give it a body, or retire it by removing its parameters too";
            (
                first.span,
                "this migration has parameters, but no body",
                help,
            )
        })
    }

    /// Looks up an attribute for the code of `method`. For a migration, a name that a later migration of its
    /// class reads means the old attribute of that one, so that skipped versions run one after the other.
    pub fn find_field_for(
        &self,
        method: Option<MethodId>,
        class: ClassId,
        name: &str,
    ) -> Option<FieldId> {
        let old = method.and_then(|method| {
            let owner = self.program.method(method).class;
            let all = self.program.class(owner).migrations.iter();
            let later = all.skip_while(|it| it.method != Some(method)).skip(1);
            let mut old = later.flat_map(|it| it.old.iter().copied());
            let found = old.find(|it| self.program.field(*it).name == name);
            found.filter(|_| self.program.derives_from(class, owner))
        });
        old.or_else(|| self.find_field(class, name))
    }
}
