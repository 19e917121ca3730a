//! Lowers member access on objects and values.

use cmsl_parser::{Diagnostic, Span, ast};

use super::{Lower, poison, typed};
use crate::codes::{names, types};
use crate::ir::{ClassId, ClassKind, Expr, ExprKind, Type};
use crate::predefined;

impl<'a> Lower<'_, 'a> {
    /// Lowers the expression to the left of `->` or `.`.
    pub fn object(&mut self, object: &'a ast::Expr) -> Expr {
        self.value(object)
    }

    /// `object->field`, `value.field`
    pub fn field(
        &mut self,
        object: Expr,
        access: ast::MemberAccess,
        name: &ast::Name,
        span: Span,
    ) -> Expr {
        match object.ty {
            Type::Poison => poison(span),
            Type::Future(result) => {
                if name.as_str() != "result" {
                    let owner = self.show(object.ty);
                    let unknown =
                        names::unknown_member(&owner, name.as_str(), name.span, ["result"]);
                    self.report(unknown.help("the only member of a future is `->result`"));
                    return poison(span);
                }
                if !self.check_access(&object, access, ast::MemberAccess::Arrow, name) {
                    return poison(span);
                }
                let ty = self.checker.program.types.at(result);
                if ty == Type::Null {
                    self.checker.needs_unknown_future = true;
                    let message = "the result type of this future is not known yet";
                    self.report(
                        Diagnostic::new(types::UNKNOWN_FUTURE, span, message)
                            .help("specify it where the future is declared: `future<T>`"),
                    );
                    return poison(span);
                }
                self.facts.effects.calls_servers = true;
                self.facts.effects.waits = true;
                typed(ExprKind::FutureResult(Box::new(object)), ty, span)
            }
            Type::Error => {
                if !self.check_access(&object, access, ast::MemberAccess::Dot, name) {
                    return poison(span);
                }
                match name.as_str() {
                    "code" => typed(ExprKind::ErrorCode(Box::new(object)), Type::Int, span),
                    "message" => {
                        typed(ExprKind::ErrorMessage(Box::new(object)), Type::String, span)
                    }
                    other => {
                        let unknown =
                            names::unknown_member("error", other, name.span, ["code", "message"]);
                        self.report(unknown);
                        poison(span)
                    }
                }
            }
            Type::Class(class) => self.object_field(object, class, access, name, span),
            ty => {
                let methods = predefined::method_names(ty, &self.checker.program.types);
                let usage = names::Usage {
                    object: object.span,
                    arguments: None,
                    whole: span,
                };
                self.report(names::unknown_method(&self.show(ty), name, usage, &methods));
                poison(span)
            }
        }
    }

    fn object_field(
        &mut self,
        object: Expr,
        class: ClassId,
        access: ast::MemberAccess,
        name: &ast::Name,
        span: Span,
    ) -> Expr {
        let Some(field) = self
            .checker
            .find_field_for(self.method, class, name.as_str())
        else {
            let owner = self.checker.class_name(class).to_owned();
            let method = !self.checker.find_methods(class, name.as_str()).is_empty();
            let candidates = self.checker.member_names(class);
            let unknown = if method {
                let message = format!("`{name}` is a method of `{owner}`, not an attribute");
                Diagnostic::new(names::WRONG_KIND, name.span, message)
                    .help("add `()` to call it")
                    .insert_after(name.span, " ()")
            } else {
                names::unknown_member(&owner, name.as_str(), name.span, candidates)
            };
            self.report(unknown);
            return poison(span);
        };
        if !self.check_access(&object, access, ast::MemberAccess::Arrow, name) {
            return poison(span);
        }
        let is_server = self.checker.program.class(class).kind == ClassKind::Server;
        let declared = self.checker.program.field(field).span;
        if is_server && !self.check_local(&object, class, name, declared) {
            return poison(span);
        }
        self.field_of(object, field, name)
    }

    /// Checks that the operator in the source (`access`) is the one that the type requires
    /// (`right`).
    pub fn check_access(
        &mut self,
        object: &Expr,
        access: ast::MemberAccess,
        right: ast::MemberAccess,
        name: &ast::Name,
    ) -> bool {
        if access == right {
            return true;
        }
        let (wrong, correct) = match right {
            ast::MemberAccess::Arrow => (".", "->"),
            ast::MemberAccess::Dot => ("->", "."),
        };
        let what = self.show(object.ty);
        let span = object.span.to(name.span);
        let message = format!("members of `{what}` are accessed with `{correct}`, not `{wrong}`");
        let mut error = Diagnostic::new(types::WRONG_ACCESS, span, message)
            .help(format!("write `{correct}{name}`"));
        let between = Span::new(
            span.file,
            object.span.end.min(name.span.start),
            name.span.start,
        );
        let written = self.checker.sources.slice(between);
        if let Some(rest) = written.trim_end().strip_suffix(wrong) {
            error = error.replace(between, format!("{rest}{correct}"));
        }
        self.report(error);
        false
    }
}
