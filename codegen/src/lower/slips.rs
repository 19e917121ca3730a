//! Recognises code that parses as CMSL, but was written for another language.

use cmsl_parser::{Diagnostic, Span, ast};

use super::Lower;
use crate::codes::{names, types};
use crate::ir::{Expr, Type};
use crate::resolve::Found;

impl<'a> Lower<'_, 'a> {
    /// Whether a type is `auto`, `var` or the like, and the program declares no such name.
    pub fn asks_for_inference(&mut self, ty: &ast::Type) -> bool {
        let ast::TypeKind::Named(path) = &ty.kind else {
            return false;
        };
        path.single()
            .is_some_and(|name| matches!(name.as_str(), "auto" | "var" | "let" | "val"))
            && matches!(self.checker.find_path(path, self.scope), Found::Nothing)
    }

    /// Reports a type for which `asks_for_inference` holds, and returns the type that it stands for.
    pub fn inferred(&mut self, written: &ast::Type, ty: Type) -> Type {
        let error = names::unknown("type", &self.checker.text(written.span), written.span, []);
        let shown = self.show(ty);
        self.report(match ty {
            Type::Poison | Type::Null | Type::Array(_) => error,
            _ => error
                .help(format!("write the type of the variable: `{shown}`"))
                .replace(written.span, shown),
        });
        if ty == Type::Null { Type::Poison } else { ty }
    }

    /// Reports `round (x, 2)`. Returns whether the call has that form.
    pub fn rounds_to_digits(&mut self, name: &ast::Name, arguments: &[Expr], span: Span) -> bool {
        let ("round", [value, _]) = (name.as_str(), arguments) else {
            return false;
        };
        self.report(
            types::argument_count(span, "`round`", 1, 2, None).help(match value.ty {
                Type::Decimal => "call the method of the decimal: `d.round (2)`",
                _ => "print the number with `{:.2}`, or use a `decimal` and its method `round (2)`",
            }),
        );
        true
    }

    /// Reports a call such as `System.out.println (x)` or `Math.max (a, b)`. Returns whether it is one.
    pub fn is_foreign_call(&mut self, object: &'a ast::Expr, method: &ast::Name) -> bool {
        let first = match &object.kind {
            ast::ExprKind::Field { object, .. } => object,
            _ => object,
        };
        let ast::ExprKind::Path(path) = &first.kind else {
            return false;
        };
        let function = match (path.name.as_str(), method.as_str()) {
            ("System" | "fmt" | "console", "println" | "Println" | "log") => "println",
            ("System" | "fmt", "print" | "Print" | "printf" | "Printf") => "print",
            ("fmt", "Sprintf") | ("String", "format") => "format",
            ("Integer" | "Long", "parseInt" | "parseLong") => "parse_int",
            ("String", "valueOf") | ("strconv", "Itoa") => "to_string",
            (
                "Math" | "math",
                name @ ("abs" | "min" | "max" | "sqrt" | "pow" | "floor" | "ceil" | "round"
                | "random"),
            ) => name,
            _ => return false,
        };
        let name = path.name.as_str();
        let is_attribute = self
            .class
            .is_some_and(|class| self.checker.find_field(class, name).is_some());
        if is_attribute
            || self.local(name).is_some()
            || !matches!(self.checker.find_path(path, self.scope), Found::Nothing)
        {
            return false;
        }
        let callee: Span = object.span.to(method.span);
        let error = Diagnostic::new(
            names::UNKNOWN_NAME,
            path.span,
            format!("unknown name `{name}`"),
        );
        self.report(
            error
                .help(format!("write `{function} (…)`"))
                .replace(callee, function),
        );
        true
    }
}
