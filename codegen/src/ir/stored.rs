//! The names and type strings that describe a program in stored state and to the clients of its
//! servers.
//!
//! When a class, module or attribute is renamed, its `was` clause lists the former names, with the
//! oldest last. Stored state and messages keep using the oldest name of a class, so that they stay
//! compatible across versions of the program.

use std::collections::BTreeSet;

use super::expr::{Conversion, Expr, ExprKind, Literal, Shape};
use super::items::{Class, ClassKind, Condition, Enumeration, Migration};
use super::program::Program;
use super::types::{ClassId, FieldId, MethodId, Type};

impl Program {
    /// Returns the fully qualified name of a class in the current source.
    #[must_use]
    pub fn class_name(&self, id: ClassId) -> String {
        let class = self.class(id);
        self.qualified(&class.name, class.module)
    }

    /// Returns the name of a class in stored state and in messages, which is its oldest name.
    #[must_use]
    pub fn stored_class_name(&self, id: ClassId) -> String {
        self.stored_name(self.class(id))
    }

    fn stored_name(&self, class: &Class) -> String {
        let oldest = class.was.last().cloned();
        oldest.unwrap_or_else(|| self.qualified(&class.name, class.module))
    }

    /// Returns the name of an enumeration in stored state and in messages. It is qualified with the
    /// oldest name of its module.
    #[must_use]
    pub fn stored_enum_name(&self, enumeration: &Enumeration) -> String {
        match self.module(enumeration.module).was.last() {
            Some(module) => format!("{module}::{}", enumeration.name),
            None => self.qualified(&enumeration.name, enumeration.module),
        }
    }

    /// Returns the last name in the `was` clause of an attribute, or its current name if it has no
    /// such clause.
    #[must_use]
    pub fn oldest_field_name(&self, id: FieldId) -> &str {
        let field = self.field(id);
        let mut former = self.class(field.class).former.iter();
        let oldest = former.rfind(|(_, present)| *present == Some(id));
        oldest.map_or(&field.name, |(name, _)| name)
    }

    /// Returns the name of a relation in stored state: the oldest name of its class, followed by
    /// the current name of the attribute. A newer version of the program that renames the attribute
    /// must list the current name in `was`.
    #[must_use]
    pub fn relation_name(&self, id: FieldId) -> String {
        let class = self.stored_class_name(self.field(id).class);
        format!("{class}::{}", self.field(id).name)
    }

    /// Whether an attribute has an initial value that may differ from the zero value of its type.
    #[must_use]
    pub fn has_initial_value(&self, id: FieldId) -> bool {
        let init = self.field(id).init.as_ref();
        init.is_some_and(|value| !self.is_zero(value))
    }

    fn is_zero(&self, value: &Expr) -> bool {
        let literal = match &value.kind {
            ExprKind::Literal(literal) => Some(literal),
            ExprKind::Global(id) => self.global(*id).value.as_ref(),
            ExprKind::Collection(Shape::Tuple, elements) => {
                return elements.iter().all(|it| self.is_zero(it));
            }
            ExprKind::Collection(_, elements) => return elements.is_empty(),
            ExprKind::Convert(Conversion::Contents, _) => None,
            ExprKind::Convert(_, value) => return self.is_zero(value),
            _ => None,
        };
        literal.is_some_and(|literal| match literal {
            Literal::Boolean(value) => !value,
            Literal::Char(value) => *value == '\0',
            Literal::Integer(value) => *value == 0,
            Literal::Float(value) => value.to_bits() == 0,
            Literal::Decimal { digits, scale } => (*digits, *scale) == (0, 0),
            Literal::String(value) => value.is_empty(),
            Literal::Enum(_, place) => *place == 0,
            Literal::Null | Literal::Ok => true,
        })
    }

    /// Returns the invariants of a class and its bases, each with its declaring class and the hash
    /// of its source code. Empty if the program has no server classes.
    pub fn invariants(&self, id: ClassId) -> impl Iterator<Item = (ClassId, &Condition, u64)> {
        let declared = self.ancestry(id).flat_map(|owner| {
            let conditions = self.class(owner).invariants.iter();
            conditions.map(move |condition| (owner, condition))
        });
        let all = declared.zip(&self.class(id).invariant_hashes);
        all.map(|((owner, condition), hash)| (owner, condition, *hash))
    }

    /// Formats a type for stored state, including the variants of enumerations and the length of an
    /// array.
    #[must_use]
    pub fn stored_type(&self, ty: Type, length: Option<u64>) -> String {
        self.type_text(ty, length, true)
    }

    /// Formats a type for call signatures, which omit the variants of enumerations.
    #[must_use]
    pub fn called_type(&self, ty: Type) -> String {
        self.type_text(ty, None, false)
    }

    fn type_text(&self, ty: Type, length: Option<u64>, has_values: bool) -> String {
        let inner = |id| self.type_text(self.types.at(id), None, has_values);
        match ty {
            Type::Enum(id) => {
                let enumeration = self.enumeration(id);
                let name = self.stored_enum_name(enumeration);
                if !has_values {
                    return name;
                }
                let names = enumeration.variants.iter().map(|variant| &*variant.name);
                let names: Vec<&str> = names.collect();
                format!("{name} {{{}}}", names.join(", "))
            }
            Type::Class(id) => {
                let class = self.class(id);
                let name = self.stored_name(class);
                match class.kind {
                    ClassKind::External => format!("extern {name}"),
                    _ => name,
                }
            }
            // Release 0.3.0 reads this spelling as a reference, and can therefore skip a null value.
            Type::Keyed(id) => format!("keyed {}", self.stored_class_name(id)),
            Type::Set(id) => format!("set<{}>", inner(id)),
            Type::Bag(id) => format!("bag<{}>", inner(id)),
            Type::List(id) => format!("list<{}>", inner(id)),
            Type::Map(key, value) => format!("map<{}, {}>", inner(key), inner(value)),
            Type::Array(id) => format!("{}[{}]", inner(id), length.unwrap_or(0)),
            // With the `!`, release 0.3.0 rejects the stored type instead of misreading its values.
            Type::Optional(_) | Type::Tuple(_) => {
                let name = if matches!(ty, Type::Tuple(_)) {
                    "tuple"
                } else {
                    "optional"
                };
                let parts = self.types.parts(ty).into_iter();
                let parts = Vec::from_iter(parts.map(|it| self.type_text(it, None, has_values)));
                let mark = if has_values { "!" } else { "" };
                format!("{name}<{}>{mark}", parts.join(", "))
            }
            // A class may have one of these names.
            Type::Bytes | Type::Blob | Type::Decimal | Type::Timer => {
                format!("::{}", self.show(ty))
            }
            Type::Future(_) => "future<void>".to_owned(),
            _ => self.show(ty),
        }
    }

    /// Returns the attributes of a class in storage order, with inherited attributes first.
    #[must_use]
    pub fn stored_fields(&self, class: &Class) -> Vec<FieldId> {
        let base = class.base.map(|base| self.class(base));
        let mut fields = base.map_or(Vec::new(), |base| self.stored_fields(base));
        fields.extend(&class.fields);
        fields
    }

    /// Returns the declaring class, name and type of each attribute, in storage order.
    #[must_use]
    pub fn stored_attributes(&self, class: &Class) -> Vec<[String; 3]> {
        let fields = self.stored_fields(class).into_iter().map(|id| {
            let field = self.field(id);
            let owner = self.stored_class_name(field.class);
            let ty = self.stored_type(field.ty, field.length);
            [owner, field.name.clone(), ty]
        });
        fields.collect()
    }

    /// Returns the renamed and dropped attributes of a class and its bases. Each entry holds the
    /// declaring class, the former name, and the current name, which is empty for a dropped
    /// attribute.
    #[must_use]
    pub fn former_attributes(&self, class: &Class) -> Vec<[String; 3]> {
        let base = class.base.map(|base| self.class(base));
        let mut former = base.map_or(Vec::new(), |base| self.former_attributes(base));
        let owner = self.stored_name(class);
        former.extend(class.former.iter().map(|(was, is)| {
            let is = is.map_or(String::new(), |id| self.field(id).name.clone());
            [owner.clone(), was.clone(), is]
        }));
        former
    }

    /// Returns the migrations of a class, inherited ones first, each with the class that declares it.
    #[must_use]
    pub fn migrations(&self, id: ClassId) -> Vec<(ClassId, &Migration)> {
        let class = self.class(id);
        let mut all = class.base.map_or(Vec::new(), |base| self.migrations(base));
        all.extend(class.migrations.iter().map(|it| (id, it)));
        all
    }

    /// Returns the name and the stored type of each parameter of a migration.
    #[must_use]
    pub fn old_attributes(&self, migration: &Migration) -> Vec<(String, String)> {
        let fields = migration.old.iter().map(|id| self.field(*id));
        let old = fields.map(|it| (it.name.clone(), self.stored_type(it.ty, it.length)));
        old.collect()
    }

    /// Returns a migration that has a body, of any class that the state of this server can hold.
    #[must_use]
    pub fn migration_in_state(&self, server: ClassId) -> Option<&Migration> {
        let (mut next, mut seen) = (vec![server], BTreeSet::new());
        while let Some(id) = next.pop() {
            let is_local = id == server || self.class(id).kind != ClassKind::Server;
            if is_local && seen.insert(id) {
                let mut migrations = self.migrations(id).into_iter();
                if let Some((_, found)) = migrations.find(|(_, it)| it.method.is_some()) {
                    return Some(found);
                }
                for field in self.stored_fields(self.class(id)) {
                    self.classes_in(self.field(field).ty, &mut next);
                }
            }
        }
        None
    }

    /// Returns the classes defined in CMSL source, in the order in which stored state numbers them.
    /// Predefined and extern classes are excluded.
    pub fn own_classes(&self) -> impl Iterator<Item = ClassId> {
        let all = (0..self.classes.len()).map(ClassId::at);
        all.filter(|&id| {
            let kind = self.class(id).kind;
            matches!(kind, ClassKind::Ordinary | ClassKind::Server)
        })
    }

    /// Returns the classes whose objects can occur in the state of a server: the server classes,
    /// and all classes reachable through their attributes.
    #[must_use]
    pub fn storable_classes(&self) -> BTreeSet<ClassId> {
        let is_server = |id: &ClassId| self.class(*id).kind == ClassKind::Server;
        let mut next: Vec<ClassId> = self.own_classes().filter(is_server).collect();
        let mut found = BTreeSet::new();
        while let Some(id) = next.pop() {
            if found.insert(id) {
                for field in self.stored_fields(self.class(id)) {
                    self.classes_in(self.field(field).ty, &mut next);
                }
            }
        }
        found
    }

    /// Appends the classes of all objects that a value of type `ty` can directly refer to.
    pub(crate) fn classes_in(&self, ty: Type, to: &mut Vec<ClassId>) {
        match ty {
            Type::Class(id) | Type::Keyed(id) => to.extend(self.family(id)),
            Type::Future(_) => {}
            _ => (self.types.parts(ty).into_iter()).for_each(|part| self.classes_in(part, to)),
        }
    }

    /// Returns the public methods of a class and its bases. An overridden method is represented by
    /// its original declaration.
    #[must_use]
    pub fn public_methods(&self, id: ClassId) -> Vec<MethodId> {
        self.ancestry(id)
            .filter(|&id| !matches!(self.class(id).kind, ClassKind::Predefined(_)))
            .flat_map(|id| self.class(id).methods.iter().copied())
            .filter(|&id| {
                let method = self.method(id);
                method.is_public && method.overrides.is_none()
            })
            .collect()
    }
}
