//! Lowers `new`, `server`, `find` and `delete`.

use cmsl_parser::diagnostic::nearest;
use cmsl_parser::{Diagnostic, Span, ast};

use super::keyed::as_servers;
use super::{Lower, poison, typed};
use crate::checker::{Call, Receiver};
use crate::codes::{classes, names, servers, unsupported};
use crate::index::Area;
use crate::ir::{
    Builtin, CallTarget, ClassId, ClassKind, ConstructorId, Expr, ExprKind, FaultModel, Literal,
    Protocol, ServerCreation, Type,
};
use crate::resolve::Found;

impl<'a> Lower<'_, 'a> {
    /// `new C (a) [n]`
    pub fn new_object(&mut self, new: &'a ast::New, span: Span) -> Expr {
        if let Some(name) = new.class.single().filter(|name| name.as_str() == "host")
            && matches!(
                self.checker.find_path(&new.class, self.scope),
                Found::Nothing
            )
        {
            return self.new_host(new, name, span);
        }
        let class = self.checker.class_named(&new.class, self.scope);
        let values = self.arguments(&new.arguments);
        let size = self.size(new.size.as_ref());
        let Some(class) = class else {
            return poison(span);
        };
        self.note_creation(class, span);
        self.check_local_store(class, span);
        let ty = Type::Class(class);
        let Some((constructor, arguments)) =
            self.constructor(class, values, span.to(new.class.span))
        else {
            return typed(poison(span).kind, ty, span);
        };
        let kind = ExprKind::New {
            constructor,
            arguments,
            size: size.map(Box::new),
        };
        typed(kind, ty, span)
    }

    /// `new host (name)`, which means the same as `host (name)`.
    fn new_host(&mut self, new: &'a ast::New, name: &ast::Name, span: Span) -> Expr {
        let values = self.arguments(&new.arguments);
        if new.size.is_none() {
            return self.builtin_of(name, values, span);
        }
        let message = "`new host` refers to one host of the cluster, by its name or address";
        self.report(
            Diagnostic::new(classes::BAD_NEW, span, message)
                .help("write `new host (\"…\")`, or get hosts from `my_host ()` or `hosts ()`"),
        );
        poison(span)
    }

    /// Records a `new` expression in the symbol index, so that an editor can offer to turn it into
    /// a `server` expression.
    fn note_creation(&mut self, class: ClassId, span: Span) {
        let kind = self.checker.program.class(class).kind;
        if matches!(kind, ClassKind::Server | ClassKind::Ordinary)
            && let Some(index) = &mut self.checker.index
        {
            index.creations.push(Area { span, of: class });
        }
    }

    fn size(&mut self, size: Option<&'a ast::Expr>) -> Option<Expr> {
        let size = self.expect(size?, Type::Long, "the number of objects");
        if let Ok(Some(Literal::Integer(number))) = self.checker.evaluate(&size)
            && number < 1
        {
            let message = format!("cannot create {number} objects");
            self.report(
                Diagnostic::new(classes::BAD_NEW, size.span, message)
                    .help("the number must be at least 1"),
            );
        }
        Some(size)
    }

    /// Resolves the constructor overload, checks its visibility and records the call.
    pub fn constructor(
        &mut self,
        class: ClassId,
        arguments: Vec<Expr>,
        span: Span,
    ) -> Option<(ConstructorId, Vec<Expr>)> {
        if self.checker.is_damaged_record(class) {
            return None;
        }
        let name = self.checker.class_name(class).to_owned();
        let program = &self.checker.program;
        let mut constructors = program.class(class).constructors.clone();
        // The implicit constructors of a record differ in their number of parameters.
        if program.class(class).kind == ClassKind::Ordinary
            && constructors
                .iter()
                .all(|&id| program.constructor(id).is_implied)
        {
            let distance = |&id: &ConstructorId| match program.constructor(id).body.parameters {
                0 if !arguments.is_empty() => usize::MAX,
                count => count.abs_diff(arguments.len()),
            };
            constructors = Vec::from_iter(constructors.into_iter().min_by_key(distance));
        }
        let candidates: Vec<_> = constructors
            .into_iter()
            .map(CallTarget::Constructor)
            .collect();
        let (target, arguments) = self.choose(&name, &candidates, arguments, span)?;
        let CallTarget::Constructor(id) = target else {
            return None;
        };
        let constructor = self.checker.program.constructor(id);
        if !constructor.is_public && self.class != Some(class) {
            let declared = constructor.span;
            self.report(names::private(&name, &name, span, declared));
        }
        if self.checker.program.class(class).kind == ClassKind::External {
            self.facts.effects.embedded = true;
            self.facts.effects.embedded_objects = true;
        }
        self.facts.calls.push(Call {
            target,
            receiver: Receiver::Fresh,
            may_be_remote: false,
            is_invoke: false,
            span,
        });
        Some((id, arguments))
    }

    /// Returns `class` if it is a server class, and otherwise reports an error with the note
    /// `what`.
    fn server_class(&mut self, class: ClassId, span: Span, what: &str) -> Option<ClassId> {
        let declared = self.checker.program.class(class);
        if declared.kind == ClassKind::Server {
            return Some(class);
        }
        let (name, declared) = (declared.name.clone(), declared.span);
        let message = format!("`{name}` is not a server class");
        let mut diagnostic = Diagnostic::new(servers::NOT_A_SERVER_CLASS, span, message)
            .note(what)
            .help(format!("declare it as `server class {name}`"));
        if declared != Span::default() {
            diagnostic = diagnostic.label(declared, "declared here");
        }
        self.report(diagnostic);
        None
    }

    /// `find<C> (name)`
    pub fn find(&mut self, class: &'a ast::Type, arguments: &'a [ast::Expr], span: Span) -> Expr {
        let ty = self.checker.value_type(class, self.scope);
        let values = self.arguments(arguments);
        let name = self.convert_all("find", values, &[Type::String], span);
        self.facts.effects.manages_servers = true;
        let (Type::Class(id) | Type::Keyed(id)) = ty else {
            if ty != Type::Poison {
                let message = format!("`{}` is not a class", self.show(ty));
                self.report(Diagnostic::new(names::WRONG_KIND, class.span, message));
            }
            return poison(span);
        };
        let known = self.server_class(id, class.span, "only servers can be found");
        let name = name.and_then(|mut values| values.pop());
        let (Some(id), Some(name)) = (known, name) else {
            return typed(poison(span).kind, ty, span);
        };
        typed(ExprKind::Find(id, Box::new(name)), ty, span)
    }

    /// `delete s;`
    pub fn delete(&mut self, target: &'a ast::Expr) -> Option<Expr> {
        let value = self.value(target);
        self.facts.effects.manages_servers = true;
        match value.ty {
            Type::Poison => None,
            Type::Keyed(_) => Some(as_servers(value)),
            Type::Class(class) if self.checker.program.class(class).may_be_server => {
                if !matches!(value.kind, ExprKind::This) {
                    self.facts.key_operations.push((class, value.span));
                }
                Some(value)
            }
            Type::Class(class) => {
                let name = self.checker.class_name(class);
                let message = format!("`{name}` is not a server class");
                self.report(
                    Diagnostic::new(servers::NOT_A_SERVER_CLASS, value.span, message)
                        .note("only servers can be deleted")
                        .help(
                            "remove this statement: objects are freed automatically when nothing \
                             refers to them",
                        ),
                );
                None
            }
            ty => {
                let message = format!("`{}` is not a server", self.show(ty));
                self.report(
                    Diagnostic::new(servers::NOT_A_SERVER_CLASS, value.span, message)
                        .note("only servers can be deleted"),
                );
                None
            }
        }
    }

    /// `refresh (s)`
    pub fn refresh(&mut self, server: Expr, span: Span) -> Expr {
        let server = as_servers(server);
        let is_server = match server.ty {
            Type::Class(class) => self.checker.program.class(class).may_be_server,
            _ => false,
        };
        if is_server {
            let call = ExprKind::Builtin(Builtin::Refresh, vec![server]);
            return typed(call, Type::Void, span);
        }
        let message = format!("`{}` is not a server class", self.show(server.ty));
        self.report(
            Diagnostic::new(servers::NOT_A_SERVER_CLASS, server.span, message)
                .note("only servers can be refreshed")
                .help("pass a reference to a server with `reads any`"),
        );
        typed(poison(span).kind, Type::Void, span)
    }

    /// `server C (a) [n] property*`
    pub fn server(&mut self, server: &'a ast::Server, span: Span) -> Expr {
        let class = self.checker.class_named(&server.class, self.scope);
        let values = self.arguments(&server.arguments);
        let size = self.size(server.size.as_ref());
        self.facts.effects.manages_servers = true;
        let known = class.and_then(|class| {
            self.server_class(
                class,
                server.class.span,
                "a server must be an instance of a server class",
            )
        });
        let mut kinds = server.properties.iter().map(|it| &it.kind);
        let type_of = match kinds.any(|it| matches!(it, ast::PropertyKind::Partitions(_))) {
            true => Type::Keyed,
            false => Type::Class,
        };
        let Some(class) = known else {
            self.properties(&server.properties, None, span);
            return class.map_or(poison(span), |class| {
                typed(poison(span).kind, type_of(class), span)
            });
        };
        let head = span.to(server.class.span);
        let constructed = self.constructor(class, values, server.class.span);
        if let (Some(_), Some(call)) = (&constructed, self.facts.calls.last_mut()) {
            call.may_be_remote = true;
        }
        let creation = ServerCreation {
            class,
            size,
            ..ServerCreation::default()
        };
        let creation = self.properties(&server.properties, Some(creation), head);
        if let Some(class) = self.checker.class_mut(class) {
            class.is_created_as_server = true;
        }
        let ty = type_of(class);
        match (creation, constructed) {
            (Some(mut creation), Some((constructor, arguments))) => {
                creation.constructor = constructor;
                creation.arguments = arguments;
                self.check_keyed_creation(&creation, &server.properties);
                if self.checker.program.class(class).is_blob_store {
                    self.complete_store(&mut creation, &server.properties, span);
                }
                typed(ExprKind::Server(Box::new(creation)), ty, span)
            }
            _ => typed(poison(span).kind, ty, span),
        }
    }

    /// Checks the properties and stores them in `creation`. If `creation` is `None`, they are only
    /// checked.
    fn properties(
        &mut self,
        properties: &'a [ast::Property],
        creation: Option<ServerCreation>,
        span: Span,
    ) -> Option<ServerCreation> {
        let wanted = creation.is_some();
        let mut creation = creation.unwrap_or_default();
        let mut seen: Vec<(std::mem::Discriminant<ast::PropertyKind>, Span)> = Vec::new();
        for property in properties {
            let kind = std::mem::discriminant(&property.kind);
            if let Some(&(_, first)) = seen.iter().find(|(other, _)| *other == kind) {
                let is_repeated =
                    (creation.written.iter()).any(|it| it.0 == property.name.as_str());
                let message = match property.kind {
                    ast::PropertyKind::Name(_) if !is_repeated => {
                        "both `name` and `find_or_create` name the server".to_owned()
                    }
                    _ => format!("`{}` is specified twice", property.name),
                };
                self.report(
                    Diagnostic::new(servers::DUPLICATE_PROPERTY, property.span, message)
                        .label(first, "first specified here")
                        .help("remove one of them"),
                );
                continue;
            }
            seen.push((kind, property.span));
            creation
                .written
                .push((property.name.to_string(), property.span));
            self.property(property, &mut creation);
        }
        if !wanted {
            return None;
        }
        let durable = creation.durable.as_ref();
        if let Some(Ok(Some(Literal::Boolean(it)))) = durable.map(|it| self.checker.evaluate(it)) {
            creation.durable_known = Some(it);
        }
        (creation.replicas_known, creation.hosts_needed) =
            self.fault_budget(&creation, properties, span).unzip();
        let tolerance = self.property_constant(creation.tolerance.as_ref());
        creation.tolerance_known = tolerance.and_then(|it| it.try_into().ok());
        Some(creation)
    }

    fn property(&mut self, property: &'a ast::Property, creation: &mut ServerCreation) {
        match &property.kind {
            ast::PropertyKind::Partitions(value) => {
                creation.partitions = Some(self.property_value(property, value, Type::Long));
            }
            ast::PropertyKind::Replicas(value) => {
                creation.replicas = Some(self.property_value(property, value, Type::Long));
            }
            ast::PropertyKind::Tolerance(value) => {
                creation.tolerance = Some(self.property_value(property, value, Type::Long));
            }
            ast::PropertyKind::Priority(value) => {
                creation.priority = Some(self.property_value(property, value, Type::Long));
            }
            ast::PropertyKind::Name(value) => {
                creation.finds_first = property.name.as_str() == "find_or_create";
                let before = self.checker.diagnostics.len();
                creation.name = Some(self.property_value(property, value, Type::String));
                if let (ast::ExprKind::Path(path), Some(wrong)) =
                    (&value.kind, self.checker.diagnostics.get_mut(before))
                {
                    let help = format!(
                        "a server name must be a string: write `{} (\"{path}\")`",
                        property.name
                    );
                    wrong.help = Some(help);
                }
            }
            ast::PropertyKind::Durable(None) => {
                let on = ExprKind::Literal(Literal::Boolean(true));
                creation.durable = Some(typed(on, Type::Boolean, property.span));
            }
            ast::PropertyKind::Durable(Some(value)) => {
                creation.durable = Some(self.property_value(property, value, Type::Boolean));
            }
            ast::PropertyKind::Model(model) => {
                creation.model = match model {
                    ast::FailureModel::Correct => FaultModel::Correct,
                    ast::FailureModel::Crash => FaultModel::Crash,
                    ast::FailureModel::Byzantine => FaultModel::Byzantine,
                };
            }
            ast::PropertyKind::Disjoint => creation.disjoint = true,
            ast::PropertyKind::Protocol(name) => creation.protocol = self.protocol(name),
            ast::PropertyKind::Reads(reads) => creation.reads_any = *reads == ast::Reads::Any,
            ast::PropertyKind::Hosts(hosts) => {
                creation.hosts = self.hosts(hosts, property);
            }
            ast::PropertyKind::Error => {}
        }
    }

    fn property_value(&mut self, property: &ast::Property, value: &'a ast::Expr, ty: Type) -> Expr {
        let value = self.value(value);
        if value.ty == Type::Poison {
            return value;
        }
        if self.fit(&value, ty).is_some() {
            return self.convert(value, ty, "");
        }
        let wanted = match ty {
            Type::Long => "an integer".to_owned(),
            ty => format!("a `{}`", self.show(ty)),
        };
        let message = format!(
            "`{}` expects {wanted}, found `{}`",
            property.name,
            self.show(value.ty)
        );
        self.report(Diagnostic::new(servers::PROPERTY_TYPE, value.span, message));
        poison(value.span)
    }

    fn protocol(&mut self, name: &ast::Name) -> Option<Protocol> {
        match name.as_str() {
            "executive" => return Some(Protocol::Executive),
            "logical" => return Some(Protocol::Logical),
            "bft" => return Some(Protocol::Bft),
            "backoff" => return Some(Protocol::Backoff),
            "register" => return Some(Protocol::Register),
            "timed" => return Some(Protocol::Timed),
            "view" => {
                self.report(
                    Diagnostic::new(unsupported::PROTOCOL, name.span, "`view` is not a protocol")
                        .note(
                            "reading at any replica works with `executive`, `logical` and `timed`",
                        )
                        .help("replace `protocol view` with `reads any`"),
                );
                return None;
            }
            _ => {}
        }
        let diagnostic = if name.as_str() == "vr" {
            let message = format!("protocol `{name}` is not supported yet");
            Diagnostic::new(unsupported::PROTOCOL, name.span, message)
        } else {
            let message = format!("unknown protocol `{name}`");
            Diagnostic::new(names::UNKNOWN_NAME, name.span, message)
        };
        let help = match nearest(name.as_str(), ast::PROTOCOLS) {
            _ if name.as_str() == "turns" => {
                "`turns` is a class: write `server turns (seconds)`".to_owned()
            }
            Some(near) => format!("did you mean `protocol {near}`?"),
            None => format!(
                "write one of `{}`, or remove the property",
                ast::PROTOCOLS.join("`, `")
            ),
        };
        self.report(diagnostic.help(help));
        None
    }
}
