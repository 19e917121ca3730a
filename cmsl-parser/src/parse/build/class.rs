//! Builds classes and their members.

use super::{Builder, Pair};
use crate::ast::{Access, Class, Field, FieldKeyword, FormerName, Member, MemberKind, Name, Path};
use crate::diagnostic::{DECLARATION_FORM, Diagnostic, FIELD_KEYWORD};
use crate::parse::grammar::Rule;

impl<'a> Builder<'a> {
    /// Builds a class. `access` applies to the members before the first `public:` or `private:`.
    pub(super) fn class(&mut self, pair: Pair<'a>, access: Access) -> Class {
        let mut parts = pair.parts();
        let server = parts
            .optional(Rule::server_word)
            .map(|word| self.span(word));
        let is_record = parts.required().rule() == Rule::record_word;
        let access = if is_record { Access::Public } else { access };
        let name = parts.required();
        let name = self.name(name);
        let was = self.former_names(parts.optional(Rule::renamed));
        let base = parts.optional(Rule::base);
        let base = base.and_then(|base| self.base(base));
        let body = parts.optional(Rule::class_body);
        let members = body.map(|body| self.members(body, (&name, is_record), access));
        Class {
            server,
            is_record,
            name,
            was,
            base,
            members,
        }
    }

    /// Builds the former names of a renamed class or module, which follow `was` in its declaration.
    pub(super) fn former_names(&mut self, was: Option<Pair<'a>>) -> Vec<FormerName> {
        let names = was.into_iter().flat_map(Pair::parts);
        let names = names.filter(|part| part.rule() == Rule::former);
        let names = names.filter_map(|former| {
            let mut qualifiers = self.names(former);
            let name = qualifiers.pop()?;
            let is_absolute = !qualifiers.is_empty() || former.text().starts_with("::");
            let span = self.span(former);
            let path = Path {
                qualifiers,
                name,
                span,
            };
            Some(FormerName { is_absolute, path })
        });
        names.collect()
    }

    fn base(&mut self, pair: Pair<'a>) -> Option<Path> {
        let mut base = None;
        for part in pair.parts() {
            let span = self.span(part);
            match part.rule() {
                Rule::access_word if part.text() == "private" => {
                    let message = "a base class cannot be private";
                    let help = "write `public` or omit the keyword; inheritance is always public";
                    self.error(DECLARATION_FORM, span, message, help);
                }
                Rule::path => base = Some(self.path(part)),
                Rule::generic => {
                    let message = "a class can only inherit from another class";
                    let help = format!(
                        "store it in an attribute instead: `attribute {} items;`",
                        part.text()
                    );
                    self.error(DECLARATION_FORM, span, message, &help);
                }
                Rule::other_base => {
                    let message = "a class cannot have more than one base class";
                    let help = "inherit from one class and refer to an object of the other: \
                                `relation other it;`";
                    self.error(DECLARATION_FORM, span, message, help);
                }
                _ => {}
            }
        }
        base
    }

    fn members(
        &mut self,
        body: Pair<'a>,
        (class, is_record): (&Name, bool),
        mut access: Access,
    ) -> Vec<Member> {
        let mut members = Vec::new();
        for part in body.parts() {
            if part.rule() == Rule::access {
                let public = part.text().starts_with("public");
                access = if public {
                    Access::Public
                } else {
                    Access::Private
                };
                continue;
            }
            let span = self.span(part);
            let doc = self.doc(span.start);
            if part.parts().any(|part| part.rule() == Rule::missing_end) {
                self.end_missing(span);
            }
            if part.rule() == Rule::plain_field && !is_record {
                let message = "missing `attribute` or `relation` before this field";
                let help = "write `attribute` before the type, or `relation` if the field refers \
                            to objects";
                let error = Diagnostic::new(FIELD_KEYWORD, span, message).help(help);
                self.report(error.insert_before(span, "attribute "));
            }
            let kind = self.member(part, class);
            if matches!(kind, MemberKind::Error) {
                // The invalid member may have included a `public:` label. Assume that it did, to
                // avoid spurious errors about private members.
                access = Access::Public;
            }
            members.push(Member {
                doc,
                access,
                kind,
                span,
            });
        }
        members
    }

    fn member(&mut self, pair: Pair<'a>, class: &Name) -> MemberKind {
        match pair.rule() {
            Rule::field | Rule::plain_field => self.field(pair),
            Rule::function => self.method(pair, class),
            Rule::invariant => {
                let condition = pair.parts().required();
                MemberKind::Invariant(self.expr(condition))
            }
            Rule::dropped => MemberKind::Dropped(self.names(pair)),
            _ => {
                self.skipped(pair);
                MemberKind::Error
            }
        }
    }

    /// Builds the identifiers that are direct children of `pair`.
    fn names(&mut self, pair: Pair<'a>) -> Vec<Name> {
        let names = pair.parts().filter(|part| part.rule() == Rule::ident);
        names.map(|name| self.name(name)).collect()
    }

    fn field(&mut self, pair: Pair<'a>) -> MemberKind {
        let mut parts = pair.parts();
        let keyword = match parts.optional(Rule::field_word).map(Pair::text) {
            Some("relation") => FieldKeyword::Relation,
            Some(_) => FieldKeyword::Attribute,
            None => FieldKeyword::None,
        };
        let mut variables = self.variables(parts.required());
        if let Some(span) = variables.constant.take() {
            let help = "declare the constant outside the class";
            self.error(DECLARATION_FORM, span, "a field cannot be `const`", help);
        }
        let was = parts.optional(Rule::was);
        let was = was.map_or(Vec::new(), |was| self.names(was));
        if let Some(former) = was.first()
            && variables.declarators.len() > 1
        {
            let help = "declare each attribute separately";
            let message = "several attributes cannot share one former name";
            self.error(DECLARATION_FORM, former.span, message, help);
        }
        let inverse = parts.optional(Rule::inverse).and_then(|inverse| {
            let path = inverse.parts().find(|part| part.rule() == Rule::path)?;
            Some(self.path(path))
        });
        if let Some(inverse) = &inverse
            && variables.declarators.len() > 1
        {
            let help = "declare each relation separately";
            let message = "several relations cannot share one inverse";
            self.error(DECLARATION_FORM, inverse.span, message, help);
        }
        MemberKind::Field(Field {
            keyword,
            variables,
            was,
            inverse,
        })
    }

    fn method(&mut self, pair: Pair<'a>, class: &Name) -> MemberKind {
        let function = self.function(pair);
        if !function.name.qualifiers.is_empty() {
            let help = format!("remove the qualifier and write `{}`", function.name.name);
            let message = "a member name cannot be qualified inside its class";
            self.error(DECLARATION_FORM, function.name.span, message, &help);
            return MemberKind::Error;
        }
        let of_class = function.name.name.text == class.text;
        match (&function.result, of_class) {
            (None, true) => MemberKind::Constructor(function),
            (Some(result), true) => {
                let help = "remove the return type";
                self.error(
                    DECLARATION_FORM,
                    result.span,
                    "a constructor cannot have a return type",
                    help,
                );
                MemberKind::Error
            }
            (None, false) => {
                self.result_missing(&function);
                MemberKind::Error
            }
            (Some(_), false) => MemberKind::Method(function),
        }
    }
}
