//! Builds types.

use super::{Builder, Pair};
use crate::Span;
use crate::ast::{Type, TypeKind};
use crate::diagnostic::{TYPE_ARGUMENTS, VOID_VALUE};
use crate::parse::grammar::Rule;

impl<'a> Builder<'a> {
    /// Builds the type of a value, which cannot be `void`.
    pub(super) fn ty(&mut self, pair: Pair<'a>) -> Type {
        let ty = self.result(pair);
        if matches!(ty.kind, TypeKind::Void) {
            let message = "a value cannot have type `void`";
            self.error(
                VOID_VALUE,
                ty.span,
                message,
                "write the type of the value; for a function without parameters, write `()`",
            );
            return Type {
                kind: TypeKind::Error,
                span: ty.span,
            };
        }
        ty
    }

    /// Builds a return type, which may be `void`.
    pub(super) fn result(&mut self, pair: Pair<'a>) -> Type {
        let span = self.span(pair);
        let kind = match pair.rule() {
            Rule::primitive => primitive(pair.text()).unwrap_or(TypeKind::Error),
            Rule::unsigned => unsigned(pair.text()),
            Rule::generic => self.generic(pair, span),
            _ => self.named(pair),
        };
        Type { kind, span }
    }

    fn named(&mut self, pair: Pair<'a>) -> TypeKind {
        if let Some(primitive) = primitive(pair.text()) {
            return primitive;
        }
        let path = self.path(pair);
        match path.single().map(|name| name.as_str()) {
            Some("future") => TypeKind::Future(None),
            Some(word @ ("list" | "set" | "bag" | "map")) => {
                let message = format!("missing type arguments for `{word}`");
                let help = format!("write {}", form(word));
                self.error(TYPE_ARGUMENTS, path.span, message, &help);
                TypeKind::Error
            }
            _ => TypeKind::Named(path),
        }
    }

    fn generic(&mut self, pair: Pair<'a>, span: Span) -> TypeKind {
        let mut parts = pair.parts();
        let word = parts.required().text();
        let mut types = Vec::with_capacity(2);
        for part in parts {
            // `future<void>` is valid: it only signals that a `void` method has completed.
            let ty = if word == "future" {
                self.result(part)
            } else {
                self.ty(part)
            };
            types.push(ty);
        }
        let count = types.len();
        if word == "tuple" && count > 1 {
            return TypeKind::Tuple(types);
        }
        let mut types = types.into_iter().map(Box::new);
        match (word, types.next(), types.next()) {
            ("set", Some(element), None) => TypeKind::Set(element),
            ("bag", Some(element), None) => TypeKind::Bag(element),
            ("list", Some(element), None) => TypeKind::List(element),
            ("keyed", Some(class), None) => TypeKind::Keyed(class),
            ("optional", Some(content), None) => TypeKind::Optional(content),
            ("future", Some(reply), None) => TypeKind::Future(Some(reply)),
            ("map", Some(key), Some(value)) if count == 2 => TypeKind::Map(key, value),
            _ => {
                let message = format!("wrong number of type arguments for `{word}`: found {count}");
                let help = format!("write {}", form(word));
                self.error(TYPE_ARGUMENTS, span, message, &help);
                TypeKind::Error
            }
        }
    }
}

fn form(word: &str) -> &'static str {
    match word {
        "set" => "`set<T>`, where T is the element type",
        "bag" => "`bag<T>`, where T is the element type",
        "list" => "`list<T>`, where T is the element type",
        "map" => "`map<K, V>`, where K is the key type and V is the value type",
        "keyed" => "`keyed<C>`, where C is a server class",
        "optional" => "`optional<T>`, where T is the type of the value",
        "tuple" => "`tuple<A, B>`, with the types of at least two elements",
        _ => "`future<T>`, where T is the reply type, or plain `future`",
    }
}

/// Returns the primitive type that a single keyword names.
pub(super) fn primitive(word: &str) -> Option<TypeKind> {
    Some(match word {
        "void" => TypeKind::Void,
        "boolean" => TypeKind::Boolean,
        "char" => TypeKind::Char,
        "octet" => TypeKind::Octet,
        "short" => TypeKind::Short,
        "int" => TypeKind::Int,
        "long" => TypeKind::Long,
        "float" => TypeKind::Float,
        "double" => TypeKind::Double,
        "string" => TypeKind::String,
        _ => return None,
    })
}

fn unsigned(text: &str) -> TypeKind {
    if text.ends_with("short") {
        TypeKind::UnsignedShort
    } else if text.ends_with("int") {
        TypeKind::UnsignedInt
    } else {
        TypeKind::UnsignedLong
    }
}
