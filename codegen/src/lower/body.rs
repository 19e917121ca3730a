//! Lowers functions, methods and constructors, together with their *contracts* (preconditions and
//! postconditions), and the invariants of classes.

use cmsl_parser::{Diagnostic, Span, ast};

use super::Lower;
use crate::checker::{Call, Checker, ClassPart, Facts, Receiver, Source};
use crate::codes::{classes, servers, types};
use crate::ir::{
    Block, Body, CallTarget, ClassId, ClassKind, Condition, ConstructorId, Expr, FunctionId,
    LocalId, MethodId, Type,
};

/// Whether a declaration may have `when`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Waiting {
    Allowed,
    Refused,
}

impl<'a> Checker<'a> {
    /// Lowers all code in the program.
    pub fn lower(&mut self) {
        self.lower_enums();
        let functions = 0..self.function_sources.len();
        let methods = 0..self.method_sources.len();
        let constructors = 0..self.constructor_sources.len();
        let functions = functions.map(|index| CallTarget::Function(FunctionId::at(index)));
        let methods = methods.map(|index| CallTarget::Method(MethodId::at(index)));
        let constructors =
            constructors.map(|index| CallTarget::Constructor(ConstructorId::at(index)));
        let targets: Vec<CallTarget> = functions.chain(methods).chain(constructors).collect();
        for &target in &targets {
            if let Some(source) = self.source_of(target) {
                self.lower_defaults(target, &source);
            }
        }
        for index in 0..self.global_sources.len() {
            self.ensure_global(crate::ir::GlobalId::at(index));
        }
        self.lower_fields();
        self.check_defined();
        self.lower_bodies(targets);
        for index in 0..self.class_sources.len() {
            self.lower_invariants(ClassId::at(index));
        }
    }

    /// Lowers the given bodies. A body that reads the result of a `future` without a type argument
    /// is deferred until another body has determined the result type. Once a pass over the deferred
    /// bodies makes no progress, they are lowered regardless, and report the unknown type as an
    /// error.
    fn lower_bodies(&mut self, mut waiting: Vec<CallTarget>) {
        let mut may_wait = self.program.types.has_unknown();
        while !waiting.is_empty() {
            let count = waiting.len();
            waiting.retain(|&target| !self.lower_body(target, may_wait));
            may_wait &= waiting.len() < count;
        }
    }

    /// Returns the source code at `span` on a single line, for run-time messages.
    pub fn text(&self, span: Span) -> String {
        let words: Vec<&str> = self.sources.slice(span).split_whitespace().collect();
        words.join(" ")
    }

    fn source_of(&self, target: CallTarget) -> Option<Source<'a>> {
        match target {
            CallTarget::Function(id) => self.function_sources.get(id.index()).copied(),
            CallTarget::Method(id) => self.method_sources.get(id.index()).copied(),
            CallTarget::Constructor(id) => Some(self.constructor_source(id)),
        }
    }

    /// Lowers a body, unless a cached result exists. Returns false if the body was deferred, which
    /// happens only if `may_wait` is set.
    fn lower_body(&mut self, target: CallTarget, may_wait: bool) -> bool {
        let Some(source) = self.source_of(target) else {
            return true;
        };
        let Some(mark) = self.restore_cached(target, &source) else {
            return true;
        };
        self.needs_unknown_future = false;
        let facts = may_wait.then(|| self.facts_mut(target).cloned()).flatten();
        match target {
            CallTarget::Function(id) => self.lower_function(id),
            CallTarget::Method(id) => self.lower_method(id),
            CallTarget::Constructor(id) => self.lower_constructor(id),
        }
        if let Some(facts) = facts
            && self.needs_unknown_future
        {
            self.retract(target, &mark, facts);
            return false;
        }
        let body = source
            .with_body()
            .and_then(|function| function.body.as_ref());
        if body.is_some_and(|body| self.form.is_broken(body.span)) {
            self.discard_results(target, &mark);
        }
        self.remember(target, &source, &mark);
        true
    }

    fn lower_function(&mut self, id: FunctionId) {
        let Some(&source) = self.function_sources.get(id.index()) else {
            return;
        };
        let function = self.program.function(id);
        let (result, parameters) = (function.result, function.body.clone());
        let Some(definition) = source.with_body() else {
            return;
        };
        let mut lower = Lower::new(self, source.body_scope, None);
        lower.result = Some(result);
        lower.enter(parameters, definition);
        let (pre, post) = lower.contracts(&source, Waiting::Refused);
        lower.scope = source.body_scope;
        lower.bind_parameters(definition);
        let block = lower.code(definition, result);
        let (body, facts) = lower.leave(block, definition.parameters.len(), &post);
        if let Some(function) = self.program.functions.get_mut(id.index()) {
            function.body = body;
            function.pre = pre;
            function.post = post;
        }
        if let Some(slot) = self.function_facts.get_mut(id.index()) {
            *slot = facts;
        }
    }

    fn lower_method(&mut self, id: MethodId) {
        let Some(&source) = self.method_sources.get(id.index()) else {
            return;
        };
        let Some(declaration) = source.declaration else {
            return;
        };
        let method = self.program.method(id);
        let (result, class, parameters) = (method.result, method.class, method.body.clone());
        self.check_sendable_method(id, declaration);
        let mut lower = Lower::new(self, source.scope, Some(class));
        lower.method = Some(id);
        lower.has_this = true;
        lower.result = Some(result);
        lower.enter(parameters, declaration);
        let (pre, post) = lower.contracts(&source, Waiting::Allowed);
        let waits = lower.facts.effects.may_be_queued;
        let mut block = Block::default();
        if let Some(definition) = source.with_body() {
            lower.scope = source.body_scope;
            lower.bind_parameters(definition);
            block = lower.code(definition, result);
        }
        let (body, facts) = lower.leave(block, declaration.parameters.len(), &post);
        if let Some(method) = self.program.methods.get_mut(id.index()) {
            method.body = body;
            method.waits = waits;
            method.pre = pre;
            method.post = post;
        }
        if let Some(slot) = self.method_facts.get_mut(id.index()) {
            *slot = facts;
        }
    }

    fn lower_constructor(&mut self, id: ConstructorId) {
        let source = self.constructor_source(id);
        let constructor = self.program.constructor(id);
        let (class, parameters) = (constructor.class, constructor.body.clone());
        let (span, count) = (constructor.span, parameters.parameters);
        if !matches!(
            self.program.class(class).kind,
            ClassKind::Ordinary | ClassKind::Server
        ) {
            return;
        }
        let mut lower = Lower::new(self, source.scope, Some(class));
        lower.has_this = true;
        lower.result = Some(Type::Void);
        let (mut pre, mut post, mut block) = (Vec::new(), Vec::new(), Block::default());
        match source.declaration {
            Some(declaration) => {
                lower.enter(parameters, declaration);
                (pre, post) = lower.contracts(&source, Waiting::Refused);
            }
            None => {
                lower.fresh = vec![false; count];
                lower.locals = parameters.locals;
                block.statements = lower.initialise_record(class, span);
            }
        }
        let definition = source.with_body();
        if let Some(definition) = definition {
            lower.scope = source.body_scope;
            lower.bind_parameters(definition);
        }
        let written = definition
            .into_iter()
            .chain(source.declaration)
            .map(|function| function.initialisers.as_slice())
            .find(|initialisers| !initialisers.is_empty());
        let (written, attributes) = lower.split_initialisers(class, written.unwrap_or_default());
        let base_call = lower.base_call(class, written, span);
        let first: Vec<_> = attributes
            .iter()
            .filter_map(|it| lower.initialise(class, it))
            .collect();
        if let Some(definition) = definition {
            block = lower.code(definition, Type::Void);
            block.statements.splice(..0, first);
        }
        let (body, facts) = lower.leave(block, count, &post);
        if let Some(constructor) = self.program.constructors.get_mut(id.index()) {
            constructor.body = body;
            constructor.pre = pre;
            constructor.post = post;
            constructor.base_call = base_call;
        }
        if let Some(slot) = self.constructor_facts.get_mut(id.index()) {
            *slot = facts;
        }
    }

    fn lower_invariants(&mut self, id: ClassId) {
        let Some(&source) = self.class_sources.get(id.index()) else {
            return;
        };
        let members = source.class.and_then(|class| class.members.as_ref());
        for member in members.into_iter().flatten() {
            let ast::MemberKind::Invariant(expr) = &member.kind else {
                continue;
            };
            let mut lower = Lower::new(self, source.scope, Some(id));
            lower.has_this = true;
            let condition = lower.contract(expr);
            let facts = std::mem::take(&mut lower.facts);
            drop(lower);
            if let Some(class) = self.class_mut(id) {
                class.invariants.push(condition);
            }
            self.add_class_facts(id, ClassPart::Invariants, facts);
        }
    }

    /// Checks that the parameters and result of a public method that may run on a server can be
    /// copied between processes.
    fn check_sendable_method(&mut self, id: MethodId, declaration: &ast::Function) {
        let method = self.program.method(id);
        if !method.is_public || !self.program.class(method.class).may_be_server {
            return;
        }
        let types: Vec<Type> = method.body.locals.iter().map(|local| local.ty).collect();
        let result = method.result;
        let places = declaration.parameters.iter().map(|p| p.ty.span);
        let mut wrong: Vec<(Type, Span)> = types
            .into_iter()
            .zip(places)
            .filter(|&(ty, _)| !self.is_sendable(ty))
            .collect();
        if !self.is_sendable(result) {
            wrong.extend(declaration.result.as_ref().map(|ty| (result, ty.span)));
        }
        for (ty, span) in wrong {
            let message = format!("`{}` cannot be sent to or from a server", self.show(ty));
            self.report(
                Diagnostic::new(servers::NOT_SENDABLE, span, message).help(
                    "use values, objects, servers or hosts instead, or make the method private",
                ),
            );
        }
    }

    fn is_sendable(&self, ty: Type) -> bool {
        if self.mentions_future(ty) {
            return false;
        }
        let class = match ty {
            Type::Class(id) => Some(id),
            _ => match self.program.types.element(ty) {
                Some(Type::Class(id)) => Some(id),
                Some(inner @ (Type::List(_) | Type::Map(..) | Type::Array(_))) => {
                    return self.is_sendable(inner);
                }
                _ => None,
            },
        };
        class.is_none_or(|id| self.program.class(id).kind != ClassKind::External)
    }
}

impl<'a> Lower<'_, 'a> {
    /// Starts a body with its parameters.
    fn enter(&mut self, parameters: Body, function: &'a ast::Function) {
        self.fresh = vec![false; parameters.locals.len()];
        self.locals = parameters.locals;
        self.bind_parameters(function);
    }

    /// Brings the parameters into scope under the names that `function` gives them.
    fn bind_parameters(&mut self, function: &'a ast::Function) {
        self.visible.truncate(0);
        for (position, parameter) in function.parameters.iter().enumerate() {
            if let Some(name) = &parameter.name {
                self.visible.push(name.as_str(), LocalId::at(position));
            }
        }
    }

    /// Lowers the statements of a body, and checks that every path returns a value if one is
    /// required.
    fn code(&mut self, function: &'a ast::Function, result: Type) -> Block {
        let Some(body) = &function.body else {
            return Block::default();
        };
        // The outermost block shares its scope with the parameters, so that a local cannot shadow
        // one by accident.
        self.block_start = 0;
        let (block, reachable) = self.statements(&body.statements, body.span);
        if reachable && result != Type::Void && result != Type::Poison {
            let end = Span::new(
                body.span.file,
                body.span.end.saturating_sub(1),
                body.span.end,
            );
            let name = &function.name;
            let message = format!("`{name}` can reach its end without returning a value");
            let ty = self.show(result);
            self.report(
                Diagnostic::new(types::MISSING_RETURN, name.span, message)
                    .note(format!("returns `{ty}`"))
                    .label(end, "control can reach this point")
                    .help("end each path with `return` or `throw`"),
            );
        }
        block
    }

    fn leave(mut self, block: Block, parameters: usize, post: &[Condition]) -> (Body, Facts) {
        for error in std::mem::take(&mut self.locality).finish() {
            self.report(error);
        }
        let mut facts = std::mem::take(&mut self.facts);
        facts.settle(&self.fresh);
        super::certainty::record(&block, &self.checker.program, &mut facts);
        let body = Body {
            locals: std::mem::take(&mut self.locals),
            parameters,
            block,
            ..Body::default()
        };
        facts.copies = super::copies::warnings(self.checker, &body, post);
        (body, facts)
    }

    /// Lowers the preconditions and postconditions of both the declaration and the definition. The
    /// condition of `when` becomes the last precondition.
    fn contracts(
        &mut self,
        source: &Source<'a>,
        waiting: Waiting,
    ) -> (Vec<Condition>, Vec<Condition>) {
        let (mut pre, mut post, mut when) = (Vec::new(), Vec::new(), None);
        let parts = [
            (source.declaration, source.scope),
            (source.definition, source.body_scope),
        ];
        for (function, scope) in parts {
            let Some(function) = function else { continue };
            self.scope = scope;
            self.bind_parameters(function);
            self.facts.atomic = function.atomic.or(self.facts.atomic);
            self.facts.effects.calls_servers |= function.atomic.is_some();
            for contract in &function.contracts {
                let condition = self.contract(&contract.condition);
                match contract.kind {
                    ast::ContractKind::Pre => pre.push(condition),
                    ast::ContractKind::Post => post.push(condition),
                    ast::ContractKind::When if waiting == Waiting::Refused => {
                        let message = "only a method of a server class can wait";
                        let error = Diagnostic::new(servers::BAD_WAIT, contract.span, message);
                        self.report(error.help("write `pre`, which raises an exception instead"));
                    }
                    ast::ContractKind::When if when.is_some() => {
                        let message = "a method can have only one `when`";
                        let error = Diagnostic::new(servers::BAD_WAIT, contract.span, message);
                        self.report(error.help("combine the conditions with `&&`"));
                    }
                    ast::ContractKind::When => when = Some(condition),
                }
            }
        }
        self.facts.effects.may_be_queued = when.is_some();
        pre.extend(when.map(|it| Condition {
            text: format!("when ({}), in a call that cannot wait", it.text),
            ..it
        }));
        (pre, post)
    }

    fn contract(&mut self, expr: &'a ast::Expr) -> Condition {
        let text = self.checker.text(expr.span);
        Condition {
            expr: self.condition(expr),
            text,
            span: expr.span,
        }
    }

    /// Lowers the explicit or implicit call to the base constructor.
    fn base_call(
        &mut self,
        class: ClassId,
        written: Option<&'a ast::Initialiser>,
        span: Span,
    ) -> Option<(ConstructorId, Vec<Expr>)> {
        let base = self.checker.program.class(class).base;
        let Some(call) = written else {
            return self.implied_base_call(base?, span);
        };
        self.has_this = false;
        let values = self.arguments(&call.arguments);
        let named = self.checker.class_named(&call.name, self.scope);
        let chosen = match (named, base) {
            (Some(named), Some(base)) if named == base => self.constructor(base, values, call.span),
            (Some(named), _) if named == class => {
                let message = "a constructor cannot call another constructor of its class";
                let help = "give the parameters default values, or call a private method from both";
                self.report(Diagnostic::new(classes::BAD_BASE, call.name.span, message).help(help));
                None
            }
            (Some(_), _) => {
                let message = format!("`{}` is not the direct base class", call.name);
                let diagnostic = Diagnostic::new(classes::BAD_BASE, call.name.span, message);
                let help = base.map(|base| format!("write `{}`", self.checker.class_name(base)));
                self.report(match help {
                    Some(help) => diagnostic.help(help),
                    None => diagnostic.help("this class has no base class"),
                });
                None
            }
            (None, _) => None,
        };
        self.has_this = true;
        self.base_is_this();
        chosen
    }

    fn implied_base_call(
        &mut self,
        base: ClassId,
        span: Span,
    ) -> Option<(ConstructorId, Vec<Expr>)> {
        let constructors = &self.checker.program.class(base).constructors;
        let empty = constructors
            .iter()
            .copied()
            .find(|&id| self.checker.program.constructor(id).body.parameters == 0);
        if let Some(id) = empty {
            self.facts.calls.push(Call {
                target: CallTarget::Constructor(id),
                receiver: Receiver::This,
                may_be_remote: false,
                is_invoke: false,
                span,
            });
            return Some((id, Vec::new()));
        }
        let name = self.checker.class_name(base).to_owned();
        let declared = self.checker.program.class(base).span;
        let message = format!("base class `{name}` has no constructor without parameters");
        self.report(
            Diagnostic::new(classes::MISSING_BASE_CALL, span, message)
                .label(declared, "base class declared here")
                .help(format!(
                    "call a base constructor: add `: {name} (…)` after the constructor's \
                     parameters"
                )),
        );
        None
    }

    /// Marks the most recently recorded constructor call as operating on `this`.
    fn base_is_this(&mut self) {
        if let Some(call) = self.facts.calls.last_mut()
            && matches!(call.target, CallTarget::Constructor(_))
        {
            call.receiver = Receiver::This;
        }
    }
}
