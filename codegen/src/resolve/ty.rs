//! Resolves type syntax to the types of the intermediate representation. After an error, the result
//! is `Type::Poison`, which suppresses follow-on errors.

use cmsl_parser::{Diagnostic, Span, ast, diagnostic, words};

use super::Found;
use crate::checker::{Checker, Scope, Symbol, TypedefState};
use crate::codes::{names, servers, types};
use crate::ir::{ClassId, ClassKind, Type};
use crate::predefined::classes::BLOB_STORE;
use crate::predefined::{PREDEFINED_TYPES, predefined_type};

impl<'a> Checker<'a> {
    /// Resolves the type of a variable, parameter or element. Rejects `void`.
    pub fn value_type(&mut self, ty: &ast::Type, scope: Scope) -> Type {
        let resolved = self.ty(ty, scope);
        if resolved == Type::Void {
            let message = "a value cannot have type `void`";
            self.report(
                Diagnostic::new(types::VOID_VALUE, ty.span, message)
                    .help("`void` is only allowed as the return type of a function"),
            );
            return Type::Poison;
        }
        resolved
    }

    /// Resolves a type, which may be `void`, and checks its nesting depth.
    pub fn ty(&mut self, ty: &ast::Type, scope: Scope) -> Type {
        let resolved = self.written_type(ty, scope);
        if self.program.types.depth(resolved) <= ast::NESTING_MAX {
            return resolved;
        }
        self.report(type_too_deep(ty.span));
        Type::Poison
    }

    fn written_type(&mut self, ty: &ast::Type, scope: Scope) -> Type {
        match &ty.kind {
            ast::TypeKind::Void => Type::Void,
            ast::TypeKind::Boolean => Type::Boolean,
            ast::TypeKind::Char => Type::Char,
            ast::TypeKind::Octet => Type::Octet,
            ast::TypeKind::Short => Type::Short,
            ast::TypeKind::Int => Type::Int,
            ast::TypeKind::Long => Type::Long,
            ast::TypeKind::UnsignedShort => Type::UnsignedShort,
            ast::TypeKind::UnsignedInt => Type::UnsignedInt,
            ast::TypeKind::UnsignedLong => Type::UnsignedLong,
            ast::TypeKind::Float => Type::Float,
            ast::TypeKind::Double => Type::Double,
            ast::TypeKind::String => Type::String,
            ast::TypeKind::Set(element) => {
                let element = self.key_type(element, scope, "set element");
                self.wrap(element, Type::Set)
            }
            ast::TypeKind::Bag(element) => {
                let resolved = self.value_type(element, scope);
                if self.holds_extern(resolved) {
                    let message = "a bag cannot contain `extern` objects";
                    self.report(
                        Diagnostic::new(types::BAD_KEY, element.span, message).help("use a list"),
                    );
                    return Type::Poison;
                }
                self.wrap(resolved, Type::Bag)
            }
            ast::TypeKind::List(element) => {
                let element = self.value_type(element, scope);
                self.wrap(element, Type::List)
            }
            ast::TypeKind::Map(key, value) => {
                let key = self.key_type(key, scope, "map key");
                let value = self.value_type(value, scope);
                if key == Type::Poison || value == Type::Poison {
                    return Type::Poison;
                }
                let (key, value) = (
                    self.program.types.intern(key),
                    self.program.types.intern(value),
                );
                Type::Map(key, value)
            }
            ast::TypeKind::Future(None) => Type::Future(self.program.types.unknown()),
            ast::TypeKind::Future(Some(result)) => {
                let result = self.ty(result, scope);
                self.wrap(result, Type::Future)
            }
            ast::TypeKind::Keyed(class) => self.keyed_type(class, ty.span, scope),
            ast::TypeKind::Optional(content) => {
                let resolved = self.value_type(content, scope);
                self.optional_of(resolved, content.span)
            }
            ast::TypeKind::Tuple(elements) => {
                let elements = elements
                    .iter()
                    .map(|it| self.value_type(it, scope))
                    .collect();
                self.tuple_of(elements, ty.span)
            }
            ast::TypeKind::Named(path) => self.named_type(path, scope),
            ast::TypeKind::Error => Type::Poison,
        }
    }

    fn keyed_type(&mut self, class: &ast::Type, span: Span, scope: Scope) -> Type {
        let (ty, help) = match self.value_type(class, scope) {
            Type::Poison => return Type::Poison,
            Type::Class(id) if self.program.class(id).kind == ClassKind::Server => {
                self.note_keyed(id, span);
                return Type::Keyed(id);
            }
            ty @ Type::Class(_) => (
                ty,
                format!("declare it as `server class {}`", self.show(ty)),
            ),
            ty => (
                ty,
                format!(
                    "write `map<string, {}>`, or wrap the value in a server class",
                    self.show(ty)
                ),
            ),
        };
        let message = format!("`{}` is not a server class", self.show(ty));
        self.report(
            Diagnostic::new(servers::NOT_A_SERVER_CLASS, class.span, message)
                .note("only servers can have keys")
                .help(help),
        );
        Type::Poison
    }

    /// Records that the program uses a class with keys.
    pub fn note_keyed(&mut self, class: ClassId, span: Span) {
        self.keyed.entry(class).or_insert(span);
    }

    /// Builds a type such as `list<T>` from its element type. Propagates `Type::Poison`.
    pub fn wrap(&mut self, element: Type, make: impl FnOnce(crate::ir::TypeId) -> Type) -> Type {
        if element == Type::Poison {
            return Type::Poison;
        }
        make(self.program.types.intern(element))
    }

    fn key_type(&mut self, ty: &ast::Type, scope: Scope, what: &str) -> Type {
        let resolved = self.value_type(ty, scope);
        if self.is_key(resolved) {
            return resolved;
        }
        let message = format!("`{}` cannot be used as a {what}", self.show(resolved));
        self.report(Diagnostic::new(types::BAD_KEY, ty.span, message).help(
            "use an integer, decimal, char, boolean, string, bytes, enum, date, time, host or class, a tuple of them, or a `bag`",
        ));
        Type::Poison
    }

    pub fn holds_extern(&self, ty: Type) -> bool {
        match ty {
            Type::Class(id) => self.program.class(id).kind == ClassKind::External,
            _ => self
                .program
                .types
                .element(ty)
                .is_some_and(|it| self.holds_extern(it)),
        }
    }

    pub fn is_key(&self, ty: Type) -> bool {
        if let Type::Optional(_) | Type::Tuple(_) = ty {
            return (self.program.types.parts(ty).into_iter()).all(|part| self.is_key(part));
        }
        !self.holds_extern(ty)
            && !matches!(
                ty,
                Type::Float
                    | Type::Double
                    | Type::Error
                    | Type::Set(_)
                    | Type::Bag(_)
                    | Type::List(_)
                    | Type::Map(..)
                    | Type::Array(_)
                    | Type::Future(_)
                    | Type::Void
            )
    }

    fn named_type(&mut self, path: &ast::Path, scope: Scope) -> Type {
        // The only named type in that file is `blob`, which the program may have declared for itself.
        if self.sources.source(scope.file).name() == BLOB_STORE.file {
            return Type::Blob;
        }
        match self.find_path(path, scope) {
            Found::Symbol(Symbol::Class(id)) => Type::Class(id),
            Found::Symbol(Symbol::Enum(id)) => Type::Enum(id),
            Found::Symbol(Symbol::Typedef(index)) => self.typedef(index),
            Found::Symbol(symbol) => {
                let message = format!("`{path}` is {}, not a type", describe(symbol));
                self.report(Diagnostic::new(names::WRONG_KIND, path.span, message));
                Type::Poison
            }
            Found::Reported => Type::Poison,
            Found::Nothing => {
                if let Some(ty) = path
                    .single()
                    .and_then(|name| predefined_type(name.as_str()))
                {
                    return ty;
                }
                self.unknown_type(path, scope);
                Type::Poison
            }
        }
    }

    fn unknown_type(&mut self, path: &ast::Path, scope: Scope) {
        let mut candidates = self.visible_names(scope, |symbol| {
            matches!(
                symbol,
                Symbol::Class(_) | Symbol::Enum(_) | Symbol::Typedef(_)
            )
        });
        candidates.extend(PREDEFINED_TYPES.map(|(name, _)| name));
        candidates.extend(words::TYPES);
        candidates.extend(words::GENERIC_TYPES);
        let name = path.to_string();
        let diagnostic = names::unknown("type", &name, path.span, candidates);
        self.report(diagnostic);
    }

    /// Resolves a path that must name a class.
    pub fn class_named(&mut self, path: &ast::Path, scope: Scope) -> Option<ClassId> {
        match self.named_type(path, scope) {
            Type::Class(id) => Some(id),
            Type::Poison => None,
            _ => {
                let message = format!("`{path}` is not a class");
                self.report(Diagnostic::new(names::WRONG_KIND, path.span, message));
                None
            }
        }
    }

    pub fn resolve_typedefs(&mut self) {
        for index in 0..self.typedef_sources.len() {
            self.typedef(index);
        }
    }

    fn typedef(&mut self, index: usize) -> Type {
        let Some(&(item, scope, state)) = self.typedef_sources.get(index) else {
            return Type::Poison;
        };
        match state {
            TypedefState::Done(ty) => return ty,
            TypedefState::Resolving => {
                let message = format!("`{}` is defined in terms of itself", item.name);
                self.report(Diagnostic::new(
                    names::TYPEDEF_CYCLE,
                    item.name.span,
                    message,
                ));
                return Type::Poison;
            }
            TypedefState::Waiting => {}
        }
        self.set_typedef(index, TypedefState::Resolving);
        self.typedef_depth += 1;
        let mut ty = Type::Poison;
        if self.typedef_depth <= ast::NESTING_MAX {
            ty = self.value_type(&item.ty, scope);
        }
        self.typedef_depth -= 1;
        if self.typedef_depth >= ast::NESTING_MAX {
            self.report(type_too_deep(item.name.span));
            ty = Type::Poison;
        }
        self.set_typedef(index, TypedefState::Done(ty));
        if let Some(typedef) = self.program.typedefs.get_mut(index) {
            typedef.ty = ty;
        }
        ty
    }

    fn set_typedef(&mut self, index: usize, state: TypedefState) {
        if let Some((_, _, slot)) = self.typedef_sources.get_mut(index) {
            *slot = state;
        }
    }

    /// Returns the array type for a declarator that has a size. Rejects arrays of arrays.
    pub fn array_of(&mut self, element: Type, span: Span) -> Type {
        if matches!(element, Type::Array(_)) {
            self.report(Diagnostic::new(
                types::BAD_LENGTH,
                span,
                "arrays of arrays are not supported",
            ));
            return Type::Poison;
        }
        self.wrap(element, Type::Array)
    }

    /// Formats a type in source syntax.
    pub fn show(&self, ty: Type) -> String {
        self.program.show(ty)
    }
}

fn type_too_deep(span: Span) -> Diagnostic {
    let message = "types or typedefs are nested too deeply";
    Diagnostic::new(diagnostic::TOO_DEEP, span, message).help("move part of the type into a class")
}

/// Returns the kind of a symbol as a noun phrase, for diagnostics.
pub(crate) fn describe(symbol: Symbol) -> &'static str {
    match symbol {
        Symbol::Module(_) => "a module",
        Symbol::Class(_) => "a class",
        Symbol::Enum(_) => "an enumeration",
        Symbol::Variant(..) | Symbol::Variants => "a value of an enumeration",
        Symbol::Typedef(_) => "a type",
        Symbol::Functions(_) => "a function",
        Symbol::Global(_) => "a variable",
    }
}
