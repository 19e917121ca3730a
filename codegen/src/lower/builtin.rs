//! Lowers calls to predefined functions, and to methods of predefined types.

use cmsl_parser::{Diagnostic, Span, ast};

use super::template::has_no_parts;
use super::{Lower, poison, typed};
use crate::checker::{Nondeterminism, Receiver, Write};
use crate::codes::{names, servers, types};
use crate::ir::{Builtin, Conversion, Expr, ExprKind, StmtKind, Type};
use crate::predefined::{self, Bindings, Bound, Entry, Implementation};

/// A predefined function or method, with the types of its parameters and its result.
struct Overload {
    entry: &'static Entry,
    bindings: Bindings,
    parameters: Vec<Type>,
    result: Type,
}

impl<'a> Lower<'_, 'a> {
    /// Lowers a call to a predefined function. Returns `None` if no function has that name.
    pub fn builtin(
        &mut self,
        name: &ast::Name,
        arguments: &'a [ast::Expr],
        span: Span,
    ) -> Option<Expr> {
        let first = predefined::functions(name.as_str()).next()?;
        if let Implementation::Formats(template) = first.implementation {
            self.checker.note_predefined(name.span, first);
            return Some(self.template(template, name.as_str(), arguments, span));
        }
        let arguments = self.arguments(arguments);
        Some(self.builtin_of(name, arguments, span))
    }

    /// Like `builtin`, for a function that exists and for arguments that are already lowered.
    pub fn builtin_of(&mut self, name: &ast::Name, mut arguments: Vec<Expr>, span: Span) -> Expr {
        if name.as_str() == "hash" {
            arguments = arguments.into_iter().map(|it| self.hashed(it)).collect();
        }
        if self.rounds_to_digits(name, &arguments, span) {
            return poison(span);
        }
        let entries = predefined::functions(name.as_str());
        let entries = entries.map(|entry| (entry, [Type::Poison; 2])).collect();
        let Some(overload) = self.overload(entries, name, &arguments) else {
            return poison(span);
        };
        let Implementation::Call(builtin) = overload.entry.implementation else {
            return poison(span);
        };
        self.note_effects(builtin, span);
        if overload.entry.signature.is_generic() && arguments.len() == overload.parameters.len() {
            let arguments = arguments.into_iter().map(|it| self.definite(it)).collect();
            return self.generic(builtin, name.as_str(), arguments, span);
        }
        let kind = self
            .convert_all(name.as_str(), arguments, &overload.parameters, span)
            .map_or(poison(span).kind, |it| ExprKind::Builtin(builtin, it));
        typed(kind, overload.result, span)
    }

    /// Selects the first overload that accepts the arguments. If none does, it selects the most
    /// similar one, against which the caller reports the mismatch.
    fn overload(
        &mut self,
        entries: Vec<(&'static Entry, Bindings)>,
        name: &ast::Name,
        arguments: &[Expr],
    ) -> Option<Overload> {
        let is_alone = entries.len() == 1;
        let overloads = entries.into_iter().map(|(entry, bindings)| {
            let (parameters, result) = entry
                .signature
                .types(bindings, &mut self.checker.program.types);
            let mut pairs = arguments.iter().zip(&parameters);
            let fits = is_alone || pairs.all(|(argument, &ty)| self.fit(argument, ty).is_some());
            let distance = (parameters.len().abs_diff(arguments.len()), !fits);
            let overload = Overload {
                entry,
                bindings,
                parameters,
                result,
            };
            (distance, overload)
        });
        let (_, overload) = overloads.min_by_key(|(distance, _)| *distance)?;
        self.checker.note_predefined(name.span, overload.entry);
        Some(overload)
    }

    fn note_effects(&mut self, builtin: Builtin, span: Span) {
        let facts = &mut self.facts;
        let mut asks = |function| {
            facts.effects.surroundings = true;
            facts.surroundings.push((function, span));
        };
        match builtin {
            Builtin::MyHost => {
                asks("my_host");
                facts.varying.push((Nondeterminism::MyHost, span));
            }
            Builtin::Hosts => asks("hosts"),
            Builtin::Args => asks("args"),
            Builtin::HostByName => asks("host"),
            Builtin::NewToken => {
                asks("new_token");
                facts.effects.secrets = true;
            }
            Builtin::Now => {
                facts.effects.time = true;
                facts.varying.push((Nondeterminism::Now, span));
            }
            Builtin::Sleep => facts.effects.time = true,
            Builtin::Random => {
                facts.effects.randomness = true;
                facts.varying.push((Nondeterminism::Random, span));
            }
            Builtin::Settle | Builtin::Refresh => {
                (facts.effects.calls_servers, facts.effects.waits) = (true, true)
            }
            Builtin::Blob(_) | Builtin::Keyed(_) => facts.effects.calls_servers = true,
            Builtin::Cancel => {
                self.note_timer_change("cancel", span);
            }
            _ => {}
        }
    }

    /// Lowers a call to a function whose types depend on its one or two arguments.
    fn generic(
        &mut self,
        builtin: Builtin,
        name: &str,
        mut arguments: Vec<Expr>,
        span: Span,
    ) -> Expr {
        let value = match (arguments.pop(), arguments.pop()) {
            (Some(last), Some(first)) => return self.extreme(builtin, first, last, span),
            (Some(value), None) if value.ty != Type::Poison => value,
            _ => return poison(span),
        };
        let ty = value.ty;
        let (fits, result) = match builtin {
            Builtin::Refresh => return self.refresh(value, span),
            Builtin::ToString => return self.as_string(value, span),
            Builtin::Length => {
                let is_collection = self.checker.program.types.element(ty).is_some()
                    && !matches!(ty, Type::Future(_));
                let fits =
                    is_collection || matches!(ty, Type::String | Type::Bytes | Type::Class(_));
                (fits, Type::Int)
            }
            _ => (
                ty.is_number() || matches!(ty, Type::Interval | Type::Decimal),
                ty,
            ),
        };
        if !fits {
            let message = format!("`{name}` cannot be applied to `{}`", self.show(ty));
            let diagnostic = Diagnostic::new(types::MISMATCH, value.span, message);
            self.report(match (builtin, ty) {
                (Builtin::Length, Type::Blob) => diagnostic.help("write `->size ()`"),
                (Builtin::Length, Type::Keyed(_)) => diagnostic.help(crate::codes::LIST_KEYS),
                _ => diagnostic,
            });
            return typed(poison(span).kind, result, span);
        }
        typed(ExprKind::Builtin(builtin, vec![value]), result, span)
    }

    fn extreme(&mut self, builtin: Builtin, first: Expr, last: Expr, span: Span) -> Expr {
        let (first, last) = self.widen_mixed(first, last);
        let Some((first, last)) = self.unify(first, last, span) else {
            return poison(span);
        };
        let ty = first.ty;
        if !self.is_ordered(ty) {
            let message = format!("values of type `{}` cannot be ordered", self.show(ty));
            self.report(Diagnostic::new(types::BAD_OPERANDS, span, message));
            return poison(span);
        }
        let extreme = typed(ExprKind::Builtin(builtin, vec![first, last]), ty, span);
        let narrow = match (ty, builtin) {
            (Type::Wide, Builtin::Min) => Type::Long,
            (Type::Wide, _) => Type::UnsignedLong,
            _ => return extreme,
        };
        typed(
            ExprKind::Convert(Conversion::Cast, Box::new(extreme)),
            narrow,
            span,
        )
    }

    /// Checks the number of arguments, and converts each one to its parameter type.
    pub fn convert_all(
        &mut self,
        name: &str,
        arguments: Vec<Expr>,
        parameters: &[Type],
        span: Span,
    ) -> Option<Vec<Expr>> {
        if arguments.len() != parameters.len() {
            let callee = format!("`{name}`");
            let (expected, found) = (parameters.len(), arguments.len());
            self.report(types::argument_count(span, &callee, expected, found, None));
            return None;
        }
        let converted = arguments
            .into_iter()
            .zip(parameters)
            .enumerate()
            .map(|(position, (argument, &ty))| {
                let note = format!("argument {} of `{name}`", position + 1);
                self.convert(argument, ty, &note)
            })
            .collect();
        Some(converted)
    }

    /// Lowers `value.m (a)` on a predefined type, where the call must have a value.
    pub fn value_method(
        &mut self,
        object: Expr,
        access: ast::MemberAccess,
        name: &ast::Name,
        arguments: &'a [ast::Expr],
        span: Span,
    ) -> Expr {
        let entries = predefined::methods(object.ty, name.as_str(), &self.checker.program.types);
        if let Some(&(entry, [element, _])) = entries.first()
            && let Implementation::Take(op) = entry.implementation
        {
            self.checker.note_predefined(name.span, entry);
            self.check_access(&object, access, ast::MemberAccess::Dot, name);
            let arguments = self.arguments(arguments);
            let checked = self.convert_all(name.as_str(), arguments, &[], span);
            let place = checked.and(self.place(object));
            let kind = place.map_or(poison(span).kind, |it| ExprKind::Step(op, Box::new(it)));
            return typed(kind, element, span);
        }
        let Some(&(
            Entry {
                implementation: Implementation::Call(_),
                ..
            },
            _,
        )) = entries.first()
        else {
            self.unusable_method(&object, name, arguments, !entries.is_empty(), span);
            return poison(span);
        };
        let arguments = self.arguments(arguments);
        let Some(overload) = self.method_overload(entries, name, &arguments) else {
            return poison(span);
        };
        let Implementation::Call(builtin) = overload.entry.implementation else {
            return poison(span);
        };
        let right = match object.ty {
            Type::Blob => {
                self.facts.blobs.push(span);
                if !overload.entry.signature.is_const {
                    let receiver = Receiver::Other;
                    self.facts.writes.push(Write { receiver, span });
                }
                ast::MemberAccess::Arrow
            }
            Type::Keyed(class) => {
                self.facts.key_operations.push((class, span));
                ast::MemberAccess::Dot
            }
            _ => ast::MemberAccess::Dot,
        };
        let method = (builtin, overload.parameters.as_slice(), overload.result);
        self.predefined_method(object, (access, right), name, arguments, method, span)
    }

    /// Like `overload`, but reports a receiver whose elements the method does not support.
    fn method_overload(
        &mut self,
        entries: Vec<(&'static Entry, Bindings)>,
        name: &ast::Name,
        arguments: &[Expr],
    ) -> Option<Overload> {
        let overload = self.overload(entries, name, arguments)?;
        let [ty, _] = overload.bindings;
        let (cannot, help) = match overload.entry.signature.bound {
            Some(Bound::Ordered) if !self.is_ordered(ty) && name.as_str() == "sort" => {
                ("ordered", "sort by a key: `sort_by (x => x->name)`")
            }
            Some(Bound::Ordered) if !self.is_ordered(ty) => {
                ("ordered", "write a loop over the map")
            }
            Some(Bound::Printable) if !has_no_parts(ty) => (
                "joined",
                "collect a string for each element in a `list<string>`, and join that",
            ),
            Some(Bound::Summable)
                if !ty.is_number() && !matches!(ty, Type::Decimal | Type::Interval) =>
            {
                ("summed", "write a loop, or use `join` for strings")
            }
            _ => return Some(overload),
        };
        let message = format!("values of type `{}` cannot be {cannot}", self.show(ty));
        self.report(Diagnostic::new(types::BAD_OPERANDS, name.span, message).help(help));
        None
    }

    /// Lowers a call to a predefined method with the given signature. `access` is the operator in
    /// the source (`.` or `->`), and `right` is the one that the method requires.
    pub fn predefined_method(
        &mut self,
        object: Expr,
        (access, right): (ast::MemberAccess, ast::MemberAccess),
        name: &ast::Name,
        arguments: Vec<Expr>,
        (builtin, parameters, result): (Builtin, &[Type], Type),
        span: Span,
    ) -> Expr {
        self.note_effects(builtin, span);
        if !self.check_access(&object, access, right, name) {
            return typed(poison(span).kind, result, span);
        }
        let kind = match self.convert_all(name.as_str(), arguments, parameters, span) {
            Some(arguments) => {
                let all = std::iter::once(object).chain(arguments).collect();
                ExprKind::Builtin(builtin, all)
            }
            None => poison(span).kind,
        };
        typed(kind, result, span)
    }

    /// Lowers a method call used as a statement. Methods that change a collection are only allowed
    /// here.
    pub fn call_statement(
        &mut self,
        object: &'a ast::Expr,
        access: ast::MemberAccess,
        name: &ast::Name,
        arguments: &'a [ast::Expr],
        span: Span,
    ) -> StmtKind {
        let wrong = || StmtKind::Expr(typed(poison(span).kind, Type::Void, span));
        if self.is_foreign_call(object, name) {
            return wrong();
        }
        let object = self.object(object);
        let entries = predefined::methods(object.ty, name.as_str(), &self.checker.program.types);
        let lowered = match entries
            .first()
            .map(|(entry, _)| (*entry, entry.implementation))
        {
            Some((entry, Implementation::SortBy)) => {
                self.checker.note_predefined(name.span, entry);
                self.check_access(&object, access, ast::MemberAccess::Dot, name);
                self.sort_by(object, arguments, span)
            }
            Some((_, Implementation::Change(mutation))) => {
                let values = self.arguments(arguments);
                self.check_access(&object, access, ast::MemberAccess::Dot, name);
                let arguments = self
                    .method_overload(entries, name, &values)
                    .and_then(|overload| {
                        self.convert_all(name.as_str(), values, &overload.parameters, span)
                    });
                let both = arguments.zip(self.place(object));
                both.map(|(arguments, place)| StmtKind::Mutate {
                    place,
                    mutation,
                    arguments,
                })
            }
            _ => Some(StmtKind::Expr(
                self.method_call(object, access, name, arguments, span),
            )),
        };
        lowered.unwrap_or_else(wrong)
    }

    /// Reports a method that does not exist, or that exists and has no value.
    fn unusable_method(
        &mut self,
        object: &Expr,
        name: &ast::Name,
        arguments: &'a [ast::Expr],
        exists: bool,
        span: Span,
    ) {
        // The arguments are not checked, because they may be written for another language too.
        if exists {
            let message = format!("`{name}` modifies the collection and does not return a value");
            self.report(
                Diagnostic::new(types::VOID_VALUE, span, message)
                    .help("call it in a separate statement"),
            );
        } else if let Type::Keyed(class) = object.ty
            && (self.checker.program.public_methods(class).into_iter())
                .any(|id| self.checker.program.method(id).name == name.as_str())
        {
            let message = format!(
                "`{name}` is a method of each key, not of `{}`",
                self.show(object.ty)
            );
            let server = self.checker.text(object.span);
            self.report(
                Diagnostic::new(servers::BAD_KEYED, name.span, message)
                    .help(format!("select a key: `{server}[key]->{name} (…)`")),
            );
        } else if object.ty != Type::Poison {
            let program = &self.checker.program;
            let methods = predefined::method_names(object.ty, &program.types);
            let usage = names::Usage {
                object: object.span,
                arguments: Some(arguments),
                whole: span,
            };
            self.report(names::unknown_method(
                &self.show(object.ty),
                name,
                usage,
                &methods,
            ));
        }
    }
}
