//! Lowers calls to predefined functions, and to methods of predefined types.

use cmsl_parser::diagnostic::nearest;
use cmsl_parser::{Diagnostic, Span, ast};

use super::operator::is_ordered;
use super::{Lower, poison, typed};
use crate::checker::{Nondeterminism, Receiver, Write};
use crate::codes::{names, types};
use crate::ir::{BlobMethod, Builtin, Expr, ExprKind, Mutation, Type, Types};
use crate::predefined::{self, FUNCTIONS, GENERIC, METHODS, method_names};

/// Looks up a mutating method of a collection. Returns the mutation and its parameter types.
pub(super) fn mutation(types: &Types, ty: Type, name: &str) -> Option<(Mutation, Vec<Type>)> {
    Some(match (ty, name) {
        (Type::List(id), "append") => (Mutation::ListAppend, vec![types.at(id)]),
        (Type::List(id), "insert") => (Mutation::ListInsert, vec![Type::Long, types.at(id)]),
        (Type::List(_), "remove") => (Mutation::ListRemove, vec![Type::Long]),
        (Type::List(_), "clear") => (Mutation::ListClear, vec![]),
        (Type::Set(id), "insert") => (Mutation::SetInsert, vec![types.at(id)]),
        (Type::Set(id), "remove") => (Mutation::SetRemove, vec![types.at(id)]),
        (Type::Set(_), "clear") => (Mutation::SetClear, vec![]),
        (Type::Bag(id), "insert") => (Mutation::BagInsert, vec![types.at(id)]),
        (Type::Bag(id), "remove") => (Mutation::BagRemove, vec![types.at(id)]),
        (Type::Bag(_), "clear") => (Mutation::BagClear, vec![]),
        (Type::Map(key, value), "set") => (Mutation::MapSet, vec![types.at(key), types.at(value)]),
        (Type::Map(key, _), "remove") => (Mutation::MapRemove, vec![types.at(key)]),
        (Type::Map(..), "clear") => (Mutation::MapClear, vec![]),
        _ => return None,
    })
}

impl Lower<'_, '_> {
    /// Lowers a call to a predefined function. Returns `None` if no function has that name.
    pub fn builtin(&mut self, name: &str, arguments: &[Expr], span: Span) -> Option<Expr> {
        let fixed = FUNCTIONS.iter().find(|(known, ..)| *known == name);
        if let Some(&(_, builtin, parameters, result)) = fixed {
            self.note_effects(builtin);
            self.facts.varying.extend(match builtin {
                Builtin::Now => Some((Nondeterminism::Now, span)),
                Builtin::Random => Some((Nondeterminism::Random, span)),
                Builtin::MyHost => Some((Nondeterminism::MyHost, span)),
                _ => None,
            });
            self.facts.surroundings.extend(match builtin {
                Builtin::MyHost => Some(("my_host", span)),
                Builtin::HostByName => Some(("host", span)),
                _ => None,
            });
            let kind = self
                .convert_all(name, arguments.to_vec(), parameters, span)
                .map_or(poison(span).kind, |arguments| {
                    ExprKind::Builtin(builtin, arguments)
                });
            return Some(typed(kind, result, span));
        }
        GENERIC
            .contains(&name)
            .then(|| self.generic(name, arguments.to_vec(), span))
    }

    pub fn note_effects(&mut self, builtin: Builtin) {
        let effects = &mut self.facts.effects;
        match builtin {
            Builtin::MyHost | Builtin::Hosts | Builtin::Args | Builtin::HostByName => {
                effects.surroundings = true;
            }
            Builtin::Now | Builtin::Sleep => effects.time = true,
            Builtin::Random => effects.randomness = true,
            Builtin::Settle | Builtin::Refresh => {
                (effects.calls_servers, effects.waits) = (true, true)
            }
            Builtin::Blob(_) => effects.calls_servers = true,
            _ => {}
        }
    }

    fn generic(&mut self, name: &str, mut arguments: Vec<Expr>, span: Span) -> Expr {
        let expected = match name {
            "hosts" | "args" => 0,
            "min" | "max" => 2,
            _ => 1,
        };
        if arguments.len() != expected {
            let callee = format!("`{name}`");
            let found = arguments.len();
            self.report(types::argument_count(span, &callee, expected, found, None));
            return poison(span);
        }
        match (name, arguments.pop(), arguments.pop()) {
            ("hosts", ..) => {
                self.note_effects(Builtin::Hosts);
                self.facts.surroundings.push(("hosts", span));
                let ty = self.checker.wrap(Type::Host, Type::List);
                typed(ExprKind::Builtin(Builtin::Hosts, vec![]), ty, span)
            }
            ("args", ..) => {
                self.note_effects(Builtin::Args);
                self.facts.surroundings.push(("args", span));
                let ty = self.checker.wrap(Type::String, Type::List);
                typed(ExprKind::Builtin(Builtin::Args, vec![]), ty, span)
            }
            (_, Some(last), None) => self.generic_of_one(name, last, span),
            (_, Some(last), Some(first)) => self.extreme(name, first, last, span),
            _ => poison(span),
        }
    }

    fn generic_of_one(&mut self, name: &str, value: Expr, span: Span) -> Expr {
        let ty = value.ty;
        if ty == Type::Poison {
            return poison(span);
        }
        let (builtin, fits, result) = match name {
            "length" => {
                let fits = matches!(
                    ty,
                    Type::String
                        | Type::Bytes
                        | Type::List(_)
                        | Type::Set(_)
                        | Type::Bag(_)
                        | Type::Map(..)
                        | Type::Array(_)
                        | Type::Class(_)
                );
                (Builtin::Length, fits, Type::Int)
            }
            "bytes" => {
                let is_octets = matches!(ty, Type::List(id) if self.checker.program.types.at(id) == Type::Octet);
                (
                    Builtin::MakeBytes,
                    is_octets || ty == Type::String,
                    Type::Bytes,
                )
            }
            "refresh" => return self.refresh(value, span),
            "to_string" => (Builtin::ToString, is_printable(ty), Type::String),
            _ => (Builtin::Abs, ty.is_number() || ty == Type::Interval, ty),
        };
        if !fits {
            let message = format!("`{name}` cannot be applied to `{}`", self.show(ty));
            let diagnostic = Diagnostic::new(types::MISMATCH, value.span, message);
            self.report(match (builtin, ty) {
                (Builtin::Length, Type::Blob) => diagnostic.help("write `->size ()`"),
                _ => diagnostic,
            });
            return typed(poison(span).kind, result, span);
        }
        typed(ExprKind::Builtin(builtin, vec![value]), result, span)
    }

    fn extreme(&mut self, name: &str, first: Expr, last: Expr, span: Span) -> Expr {
        let Some((first, last)) = self.unify(first, last, span) else {
            return poison(span);
        };
        let ty = first.ty;
        if !is_ordered(ty) {
            let message = format!("values of type `{}` cannot be ordered", self.show(ty));
            self.report(Diagnostic::new(types::BAD_OPERANDS, span, message));
            return poison(span);
        }
        let builtin = if name == "min" {
            Builtin::Min
        } else {
            Builtin::Max
        };
        typed(ExprKind::Builtin(builtin, vec![first, last]), ty, span)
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

    /// Lowers `value.m (a)` on a predefined type.
    pub fn value_method(
        &mut self,
        object: Expr,
        access: ast::MemberAccess,
        name: &ast::Name,
        arguments: Vec<Expr>,
        span: Span,
    ) -> Expr {
        let ty = object.ty;
        if ty == Type::Poison {
            return poison(span);
        }
        self.checker
            .note_predefined(name.span, || predefined::method(ty, name.as_str()));
        let Some((builtin, parameters, result)) = self.value_method_named(ty, name.as_str()) else {
            self.unknown_value_method(ty, name, span);
            return poison(span);
        };
        let access = match ty {
            Type::Blob => {
                self.facts.blobs.push(span);
                if !matches!(builtin, Builtin::Blob(BlobMethod::Size | BlobMethod::Read)) {
                    let receiver = Receiver::Other;
                    self.facts.writes.push(Write { receiver, span });
                }
                (access, ast::MemberAccess::Arrow)
            }
            _ => (access, ast::MemberAccess::Dot),
        };
        let method = (builtin, parameters.as_slice(), result);
        self.predefined_method(object, access, name, arguments, method, span)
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
        self.note_effects(builtin);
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

    fn value_method_named(&mut self, ty: Type, name: &str) -> Option<(Builtin, Vec<Type>, Type)> {
        let types = &mut self.checker.program.types;
        Some(match (ty, name) {
            (Type::List(id), "first") => (Builtin::ListFirst, vec![], types.at(id)),
            (Type::List(id), "last") => (Builtin::ListLast, vec![], types.at(id)),
            (Type::List(id), "contains") => {
                (Builtin::ListContains, vec![types.at(id)], Type::Boolean)
            }
            (Type::Set(id), "contains") => {
                (Builtin::SetContains, vec![types.at(id)], Type::Boolean)
            }
            (Type::Bag(id), "contains") => {
                (Builtin::BagContains, vec![types.at(id)], Type::Boolean)
            }
            (Type::Map(key, _), "contains") => {
                (Builtin::MapContains, vec![types.at(key)], Type::Boolean)
            }
            (Type::Map(key, value), "get") => {
                (Builtin::MapGet, vec![types.at(key)], types.at(value))
            }
            (Type::Map(key, _), "keys") => (Builtin::MapKeys, vec![], Type::List(key)),
            (Type::Map(_, value), "values") => (Builtin::MapValues, vec![], Type::List(value)),
            (Type::Bytes, "octets") => (
                Builtin::BytesOctets,
                vec![],
                Type::List(types.intern(Type::Octet)),
            ),
            (Type::String, "split") => {
                let list = Type::List(types.intern(Type::String));
                (Builtin::StringSplit, vec![Type::String], list)
            }
            _ => {
                let (.., builtin, parameters, result) = METHODS
                    .iter()
                    .find(|(owner, known, ..)| *owner == ty && *known == name)?;
                (*builtin, parameters.to_vec(), *result)
            }
        })
    }

    fn unknown_value_method(&mut self, ty: Type, name: &ast::Name, span: Span) {
        let changes = mutation(&self.checker.program.types, ty, name.as_str()).is_some();
        if changes {
            let message = format!("`{name}` modifies the collection and does not return a value");
            self.report(
                Diagnostic::new(types::VOID_VALUE, span, message)
                    .help("call it in a separate statement"),
            );
            return;
        }
        let owner = self.show(ty);
        let counts = matches!(name.as_str(), "length" | "size" | "count")
            || nearest(name.as_str(), ["length"]).is_some();
        let unknown = names::unknown_member(&owner, name.as_str(), name.span, method_names(ty));
        self.report(if counts && ty == Type::Blob {
            unknown.help("write `->size ()`")
        } else if counts {
            unknown.help("write `length (x)`")
        } else {
            unknown
        });
    }
}

/// Whether values of this type can be formatted as a string.
pub(super) fn is_printable(ty: Type) -> bool {
    ty.is_number()
        || matches!(
            ty,
            Type::Boolean
                | Type::Char
                | Type::String
                | Type::Bytes
                | Type::Blob
                | Type::Enum(_)
                | Type::Date
                | Type::Time
                | Type::Timestamp
                | Type::Interval
                | Type::Host
                | Type::Error
                | Type::Poison
        )
}
