//! Effect inference: computes what each function, method and constructor may do, such as change
//! state, call a server or read the clock. Type checking has recorded the *direct* effects of each
//! body in its `Facts`. This pass propagates them from callees to callers until a fixed point is
//! reached.

use cmsl_parser::Diagnostic;

use crate::checker::{Call, Checker, Facts, Receiver, Replicated};
use crate::codes::servers;
use crate::ir::{CallTarget, ClassId, ClassKind, Effects, FieldId, MethodId, Program, Type};

/// Numbers the nodes of the call graph consecutively: functions, then methods, then constructors.
pub(super) struct Nodes {
    methods: usize,
    constructors: usize,
}

impl Nodes {
    pub(super) fn of(checker: &Checker<'_>) -> Self {
        let methods = checker.function_facts.len();
        Self {
            methods,
            constructors: methods + checker.method_facts.len(),
        }
    }

    pub(super) fn number(&self, target: CallTarget) -> usize {
        match target {
            CallTarget::Function(id) => id.index(),
            CallTarget::Method(id) => self.methods + id.index(),
            CallTarget::Constructor(id) => self.constructors + id.index(),
        }
    }
}

/// An edge of the call graph, as seen from the callee: the caller's node number and the call. The
/// call is `None` for the edge from an override to its base method, which inherits the override's
/// effects without calling it.
type Caller = (usize, Option<Call>);

/// Returns the effects that `call` has on the caller, given the effects of the callee.
pub(super) fn through(callee: Effects, call: &Call) -> Effects {
    let own = callee.writes_this;
    let remote = call.may_be_remote && !matches!(call.receiver, Receiver::This | Receiver::Fresh);
    Effects {
        writes_this: own && call.receiver == Receiver::This,
        writes_others: callee.writes_others || (own && call.receiver == Receiver::Other),
        calls_servers: callee.calls_servers || remote,
        // A local object has no timers, and those of another server are not the caller's.
        timers: callee.timers && call.receiver == Receiver::This,
        ..callee
    }
}

/// Returns the effects of a body, excluding those of its callees.
fn direct(facts: &Facts) -> Effects {
    let mut effects = facts.effects;
    for write in &facts.writes {
        match write.receiver {
            Receiver::This => effects.writes_this = true,
            Receiver::Fresh => {}
            Receiver::Other | Receiver::Nobody | Receiver::Local(_) => effects.writes_others = true,
        }
    }
    effects
}

/// Computes the effects of all functions, methods and constructors, and marks the classes that call
/// servers.
pub(super) fn follow(checker: &mut Checker<'_>) {
    let nodes = Nodes::of(checker);
    let all: Vec<CallTarget> = checker.program.targets().collect();
    let mut callers: Vec<Vec<Caller>> = vec![Vec::new(); all.len()];
    for (number, &target) in all.iter().enumerate() {
        let facts = facts_of(checker, target);
        for call in &facts.calls {
            if let Some(list) = callers.get_mut(nodes.number(call.target)) {
                list.push((number, Some(*call)));
            }
        }
        let mut direct = direct(facts);
        if let CallTarget::Method(id) = target {
            // The bodies of `blob_store` are empty, because the runtime implements them.
            let method = checker.program.method(id);
            direct.writes_this |=
                !method.is_const && checker.program.class(method.class).is_blob_store;
        }
        if let CallTarget::Method(id) = target
            && let Some(overridden) = checker.program.method(id).overrides
            && let Some(list) = callers.get_mut(number)
        {
            // A call to the base method may run this override.
            list.push((nodes.number(CallTarget::Method(overridden)), None));
        }
        set(&mut checker.program, target, direct);
    }
    // Effects only grow and there are few of them, so each edge is visited only a few times.
    let mut grown: Vec<usize> = (0..all.len()).collect();
    while let Some(number) = grown.pop() {
        let Some(&callee) = all.get(number) else {
            continue;
        };
        let callee = checker.program.effects_of(callee);
        for (caller, call) in callers.get(number).into_iter().flatten() {
            let Some(&target) = all.get(*caller) else {
                continue;
            };
            let known = checker.program.effects_of(target);
            let effects = known.union(call.map_or(callee, |call| through(callee, &call)));
            if effects != known {
                set(&mut checker.program, target, effects);
                grown.push(*caller);
            }
        }
    }
    mark_classes(checker);
}

pub(super) fn facts_of<'c>(checker: &'c Checker<'_>, target: CallTarget) -> &'c Facts {
    let facts = match target {
        CallTarget::Function(id) => checker.function_facts.get(id.index()),
        CallTarget::Method(id) => checker.method_facts.get(id.index()),
        CallTarget::Constructor(id) => checker.constructor_facts.get(id.index()),
    };
    facts.expect("facts should exist for every declared function, method and constructor")
}

pub(super) fn overriders(checker: &Checker<'_>) -> Vec<Vec<MethodId>> {
    let mut overriders = vec![Vec::new(); checker.program.methods.len()];
    for index in 0..checker.program.methods.len() {
        let id = MethodId::at(index);
        let overridden = checker.program.method(id).overrides;
        if let Some(list) = overridden.and_then(|id| overriders.get_mut(id.index())) {
            list.push(id);
        }
    }
    overriders
}

fn set(program: &mut Program, target: CallTarget, effects: Effects) {
    let slot = match target {
        CallTarget::Function(id) => program
            .functions
            .get_mut(id.index())
            .map(|f| &mut f.effects),
        CallTarget::Method(id) => program.methods.get_mut(id.index()).map(|m| &mut m.effects),
        CallTarget::Constructor(id) => program
            .constructors
            .get_mut(id.index())
            .map(|c| &mut c.effects),
    };
    if let Some(slot) = slot {
        *slot = effects;
    }
}

/// Marks the classes that call servers.
fn mark_classes(checker: &mut Checker<'_>) {
    for id in checker.base_first() {
        let base = checker.program.class(id).base;
        let calls = base.is_some_and(|base| checker.program.class(base).calls_servers)
            || calls_servers(&checker.program, id);
        if let Some(class) = checker.class_mut(id) {
            class.calls_servers = calls;
        }
    }
}

/// Rejects two kinds of replicated class:
///
/// - A class that holds `extern` objects, because they cannot be copied to other replicas.
/// - A class that both uses `extern` objects and calls servers. A new leader reruns an interrupted
///   method that calls servers, and could not reproduce the results that those objects returned.
pub(super) fn check_replicated(checker: &mut Checker<'_>) {
    // Classes with `protocol logical` are skipped, because the `repeatable` module applies stricter
    // rules to them.
    let replicated = checker.replicated.clone().into_iter();
    for Replicated { class, span, .. } in replicated.filter(|one| one.logical.is_none()) {
        if let Some(field) = embedded_field(&checker.program, class) {
            let field = checker.program.field(field);
            let name = checker.class_name(class);
            let message = format!("`{name}` cannot be replicated");
            let diagnostic = Diagnostic::new(servers::NOT_REPLICABLE, span, message)
                .label(
                    field.span,
                    "this holds `extern` objects, which cannot be copied",
                )
                .help("create it with one replica and `tolerance (0)`");
            checker.report(diagnostic);
            continue;
        }
        let calls = |effects: Effects| effects.calls_servers || effects.manages_servers;
        let Some(calls) = first_with(&checker.program, class, calls) else {
            continue;
        };
        let objects = |effects: Effects| effects.embedded_objects;
        let Some(place) = first_with(&checker.program, class, objects) else {
            continue;
        };
        let name = checker.class_name(class);
        let message = format!("`{name}` cannot be replicated");
        let diagnostic = Diagnostic::new(servers::NOT_REPEATABLE, span, message)
            .label(
                place,
                "this uses `extern` objects, whose results cannot be replayed",
            )
            .label(calls, "and this calls, creates, finds or deletes servers")
            .help("create it with one replica and `tolerance (0)`, or use the objects in another server");
        checker.report(diagnostic);
    }
}

/// Returns the first attribute of a class or its bases that holds `extern` objects.
pub(super) fn embedded_field(program: &Program, class: ClassId) -> Option<FieldId> {
    let holds = |&id: &FieldId| {
        let mut ty = Some(program.field(id).ty);
        while let Some(inner) = ty.and_then(|ty| program.types.element(ty)) {
            ty = Some(inner);
        }
        matches!(ty, Some(Type::Class(id)) if program.class(id).kind == ClassKind::External)
    };
    program
        .ancestry(class)
        .flat_map(|id| program.class(id).fields.iter().copied())
        .find(holds)
}

/// Whether the class's own methods or constructors may call, create, find or delete servers.
/// `new_token` counts as such a call, because the replicas must agree on its result in the same way.
fn calls_servers(program: &Program, class: ClassId) -> bool {
    let calls =
        |effects: Effects| effects.calls_servers || effects.manages_servers || effects.secrets;
    let class = program.class(class);
    let mut methods = class.methods.iter();
    let mut constructors = class.constructors.iter();
    methods.any(|&id| calls(program.method(id).effects))
        || constructors.any(|&id| calls(program.constructor(id).effects))
}

/// Returns the span of the first method or constructor of a class or its bases whose effects
/// satisfy `does`.
fn first_with(
    program: &Program,
    class: ClassId,
    does: impl Fn(Effects) -> bool,
) -> Option<cmsl_parser::Span> {
    program.ancestry(class).find_map(|id| {
        let class = program.class(id);
        let methods = class.methods.iter().map(|&id| {
            let method = program.method(id);
            (method.effects, method.span)
        });
        let constructors = class.constructors.iter().map(|&id| {
            let constructor = program.constructor(id);
            (constructor.effects, constructor.span)
        });
        methods
            .chain(constructors)
            .find(|(effects, _)| does(*effects))
            .map(|(_, span)| span)
    })
}
