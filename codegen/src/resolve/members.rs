//! Declares class members, and resolves their types and signatures.

use cmsl_parser::{Diagnostic, ast};

use super::documentation;
use super::signatures::OVERLOADS_MAX;
use crate::checker::{Checker, Facts, Member, Scope, Source};
use crate::codes::{classes, names};
use crate::ir::{
    Class, ClassId, ClassKind, Constructor, ConstructorId, Field, FieldId, Local, Method, MethodId,
    Multiplicity, Type,
};

impl<'a> Checker<'a> {
    /// Declares the members of all classes.
    pub fn resolve_members(&mut self) {
        for index in 0..self.class_sources.len() {
            let Some(&source) = self.class_sources.get(index) else {
                continue;
            };
            let Some(members) = source.class.and_then(|class| class.members.as_ref()) else {
                continue;
            };
            let id = ClassId::at(index);
            for member in members {
                self.declare_member(id, member, source.scope);
            }
        }
    }

    fn declare_member(&mut self, class: ClassId, member: &'a ast::Member, scope: Scope) {
        let is_public = member.access == ast::Access::Public;
        match &member.kind {
            ast::MemberKind::Field(field) => {
                for declarator in &field.variables.declarators {
                    self.declare_field(class, field, declarator, member, scope);
                }
            }
            ast::MemberKind::Constructor(function) => {
                self.declare_constructor(class, function, member.doc.as_ref(), is_public, scope);
            }
            ast::MemberKind::Method(function) if self.is_migration(function, scope) => {
                self.declare_migration(class, function, member.doc.as_ref(), scope);
            }
            ast::MemberKind::Method(function) => {
                self.declare_method(class, function, member.doc.as_ref(), is_public, scope);
            }
            // Invariants are expressions, so they are lowered with the bodies.
            ast::MemberKind::Invariant(_) | ast::MemberKind::Error => {}
            ast::MemberKind::Dropped(names) => self.declare_former(class, names, None),
        }
    }

    /// Records former names of the attribute `field`, or of dropped attributes if `field` is
    /// `None`.
    fn declare_former(&mut self, class: ClassId, names: &[ast::Name], field: Option<FieldId>) {
        if let Some(class) = self.class_mut(class) {
            let former = names.iter().map(|name| (name.as_str().to_owned(), field));
            class.former.extend(former);
        }
        self.former_names
            .extend(names.iter().map(|name| (class, name.clone())));
    }

    /// Reports names in `was` and `drop` that the class still uses for an attribute.
    pub fn check_former_names(&mut self) {
        for (class, name) in std::mem::take(&mut self.former_names) {
            let Some(present) = self.find_field(class, name.as_str()) else {
                continue;
            };
            let message = format!("the class still has an attribute `{}`", name.as_str());
            let there = self.program.field(present).span;
            self.report(
                Diagnostic::new(classes::BAD_MEMBER, name.span, message)
                    .label(there, "declared here")
                    .help(
                        "`was` and `drop` can only name attributes that no longer exist in the \
                         class",
                    ),
            );
        }
    }

    fn declare_field(
        &mut self,
        class: ClassId,
        field: &'a ast::Field,
        declarator: &'a ast::Declarator,
        member: &'a ast::Member,
        scope: Scope,
    ) {
        let mut ty = self.value_type(field.ty(), scope);
        if self.program.class(class).kind == ClassKind::External {
            let message = "extern classes cannot have attributes";
            self.report(Diagnostic::new(
                classes::BAD_MEMBER,
                declarator.span,
                message,
            ));
            return;
        }
        if self.program.class(class).kind == ClassKind::Server && self.mentions_future(ty) {
            let message = "an attribute of a server cannot hold a future";
            self.report(
                Diagnostic::new(classes::FUTURE_ATTRIBUTE, field.ty().span, message)
                    .help("keep futures in local variables, and their results in attributes"),
            );
            ty = Type::Poison;
        }
        if declarator.size.is_some() {
            ty = self.array_of(ty, declarator.span);
        }
        let id = FieldId::at(self.program.fields.len());
        let multiplicity = match ty {
            Type::Set(_) | Type::Bag(_) | Type::List(_) => Multiplicity::Many,
            _ => Multiplicity::One,
        };
        self.program.fields.push(Field {
            name: declarator.name.as_str().to_owned(),
            span: declarator.name.span,
            class,
            ty,
            length: None,
            init: None,
            folded_init: None,
            is_public: member.access == ast::Access::Public,
            inverse: None,
            multiplicity,
            documentation: documentation(member.doc.as_ref()),
        });
        self.field_sources.push(Some((field, declarator, scope)));
        if let Some(class) = self.class_mut(class) {
            class.fields.push(id);
        }
        self.declare_former(class, &field.was, Some(id));
        self.bind_member(class, &declarator.name, Member::Field(id));
    }

    /// Whether a type is a future or contains one.
    pub fn mentions_future(&self, ty: Type) -> bool {
        match ty {
            Type::Future(_) => true,
            Type::Set(id) | Type::Bag(id) | Type::List(id) | Type::Array(id) => {
                self.mentions_future(self.program.types.at(id))
            }
            Type::Map(_, id) => self.mentions_future(self.program.types.at(id)),
            _ => false,
        }
    }

    fn declare_method(
        &mut self,
        class: ClassId,
        function: &'a ast::Function,
        doc: Option<&'a ast::Doc>,
        is_public: bool,
        scope: Scope,
    ) {
        let id = MethodId::at(self.program.methods.len());
        let result = match &function.result {
            Some(ty) => self.ty(ty, scope),
            None => Type::Poison,
        };
        let body = self.parameters(function, scope);
        self.program.methods.push(Method {
            name: function.name.name.as_str().to_owned(),
            span: function.name.span,
            class,
            result,
            body,
            is_public,
            is_const: function.constant.is_some(),
            documentation: documentation(doc),
            ..Method::default()
        });
        self.method_sources.push(Source::of(function, scope));
        self.method_facts.push(Facts::default());
        if let Some(class) = self.class_mut(class) {
            class.methods.push(id);
        }
        self.bind_member(class, &function.name.name, Member::Methods(vec![id]));
    }

    fn declare_constructor(
        &mut self,
        class: ClassId,
        function: &'a ast::Function,
        doc: Option<&'a ast::Doc>,
        is_public: bool,
        scope: Scope,
    ) {
        if function.name.name.as_str() != self.class_name(class) {
            let name = self.class_name(class);
            let message = format!("`{}` has no return type", function.name.name);
            let help =
                format!("add a return type, or rename it to `{name}` if it is a constructor");
            self.report(
                Diagnostic::new(classes::BAD_MEMBER, function.name.span, message).help(help),
            );
            return;
        }
        let id = self.add_constructor(class, function.name.span, is_public);
        let body = self.parameters(function, scope);
        let earlier: Vec<ConstructorId> = self.program.class(class).constructors.clone();
        if earlier.len() >= OVERLOADS_MAX {
            let name = &function.name;
            self.report(names::too_many_overloads(name.name.as_str(), name.span));
            return;
        }
        let types: Vec<Type> = body.locals.iter().map(|local| local.ty).collect();
        let twin = earlier.iter().find(|&&other| {
            let other = &self.program.constructor(other).body;
            other
                .locals
                .iter()
                .map(|local| local.ty)
                .eq(types.iter().copied())
        });
        if let Some(&twin) = twin {
            let first = self.program.constructor(twin).span;
            let duplicate =
                names::duplicate(function.name.name.as_str(), function.name.span, first);
            self.report(duplicate);
        }
        if let Some(constructor) = self.program.constructors.get_mut(id.index()) {
            constructor.body = body;
            constructor.documentation = documentation(doc);
        }
        if let Some(source) = self.constructor_sources.get_mut(id.index()) {
            *source = Source::of(function, scope);
        }
        if let Some(class) = self.class_mut(class) {
            class.constructors.push(id);
        }
    }

    /// Creates a constructor without parameters. The caller must add it to `Class::constructors`.
    fn add_constructor(
        &mut self,
        class: ClassId,
        span: cmsl_parser::Span,
        is_public: bool,
    ) -> ConstructorId {
        let id = ConstructorId::at(self.program.constructors.len());
        let overload = self.program.class(class).constructors.len();
        self.program.constructors.push(Constructor {
            class,
            span,
            overload: u32::try_from(overload).unwrap_or(u32::MAX),
            is_public,
            ..Constructor::default()
        });
        self.constructor_sources.push(Source::none());
        self.constructor_facts.push(Facts::default());
        id
    }

    /// Adds an implicit empty constructor to every class that declares none. A record also gets
    /// constructors that take its attributes, of which the last ones with initial values are optional.
    pub fn imply_constructors(&mut self) {
        for index in 0..self.program.classes.len() {
            let id = ClassId::at(index);
            if !self.program.class(id).constructors.is_empty() {
                continue;
            }
            self.imply_constructor(id, &[]);
            let fields = self.record_fields(id);
            let is_required = |field: &FieldId| {
                let source = self.field_sources.get(field.index()).copied().flatten();
                source.is_none_or(|(_, declarator, _)| declarator.value.is_none())
            };
            let last_required = fields.iter().rposition(is_required).unwrap_or(0);
            for count in (last_required + 1..=fields.len()).rev().take(OVERLOADS_MAX) {
                self.imply_constructor(id, fields.get(..count).unwrap_or_default());
            }
        }
    }

    /// Returns the attributes of a record, starting with those of the records that it derives from.
    /// Returns none for any other class.
    pub fn record_fields(&self, class: ClassId) -> Vec<FieldId> {
        let is_record = |id: &ClassId| {
            let source = self.class_sources.get(id.index());
            source
                .and_then(|source| source.class)
                .is_some_and(|class| class.is_record)
        };
        let records: Vec<ClassId> = self.program.ancestry(class).take_while(is_record).collect();
        let fields = records
            .iter()
            .rev()
            .flat_map(|&id| &self.program.class(id).fields);
        fields.copied().collect()
    }

    /// Whether a syntax error may have removed an attribute that the constructors of a record take.
    pub fn is_damaged_record(&self, class: ClassId) -> bool {
        let sources = self.program.ancestry(class);
        let records = sources.map_while(|id| {
            self.class_sources
                .get(id.index())?
                .class
                .filter(|it| it.is_record)
        });
        let mut members = records.flat_map(|record| record.members.iter().flatten());
        members.any(|member| matches!(member.kind, ast::MemberKind::Error))
    }

    fn imply_constructor(&mut self, class: ClassId, fields: &[FieldId]) {
        let id = self.add_constructor(class, self.program.class(class).span, true);
        let fields = fields.iter().map(|&field| self.program.field(field));
        let parameters = fields.map(|field| Local {
            name: field.name.clone(),
            span: field.span,
            ty: field.ty,
            is_parameter: true,
            is_mutable: false,
            is_used: true,
        });
        let mut parameters: Vec<Local> = parameters.collect();
        // An attribute may hide an inherited one.
        let mut names = std::collections::BTreeSet::new();
        for parameter in parameters.iter_mut().rev() {
            while !names.insert(parameter.name.clone()) {
                parameter.name.insert_str(0, "base_");
            }
        }
        if let Some(constructor) = self.program.constructors.get_mut(id.index()) {
            constructor.is_implied = true;
            constructor.body.parameters = parameters.len();
            constructor.body.locals = parameters;
        }
        if let Some(source) = self.constructor_sources.get_mut(id.index()) {
            let scope = self
                .class_sources
                .get(class.index())
                .map(|source| source.scope);
            source.scope = scope.unwrap_or_default();
            source.body_scope = source.scope;
        }
        if let Some(class) = self.class_mut(class) {
            class.constructors.push(id);
        }
    }

    pub fn class_mut(&mut self, id: ClassId) -> Option<&mut Class> {
        self.program.classes.get_mut(id.index())
    }

    /// Binds a member name in a class, or reports a duplicate. Methods may share a name if their
    /// parameter types differ.
    fn bind_member(&mut self, class: ClassId, name: &'a ast::Name, member: Member) {
        let first = self
            .members
            .get(class.index())
            .and_then(|members| members.names.get(name.as_str()))
            .cloned();
        if let (Some(Member::Methods(known)), Member::Methods(_)) = (&first, &member)
            && known.len() >= OVERLOADS_MAX
        {
            self.report(names::too_many_overloads(name.as_str(), name.span));
            return;
        }
        let clash = match (&first, &member) {
            (None, _) => None,
            (Some(Member::Methods(known)), Member::Methods(new)) => {
                let parameters = |id: MethodId| {
                    let body = &self.program.method(id).body;
                    body.locals.iter().map(|local| local.ty)
                };
                known
                    .iter()
                    .copied()
                    .find(|&id| new.iter().any(|&new| parameters(id).eq(parameters(new))))
                    .map(|id| self.program.method(id).span)
            }
            (Some(Member::Methods(known)), Member::Field(_)) => {
                known.first().map(|&id| self.program.method(id).span)
            }
            (Some(Member::Field(field)), _) => Some(self.program.field(*field).span),
        };
        if let Some(first) = clash {
            self.report(names::duplicate(name.as_str(), name.span, first));
            return;
        }
        let Some(members) = self.members.get_mut(class.index()) else {
            return;
        };
        match (members.names.get_mut(name.as_str()), member) {
            (Some(Member::Methods(known)), Member::Methods(new)) => known.extend(new),
            (_, member) => {
                members.names.insert(name.as_str(), member);
            }
        }
    }
}
