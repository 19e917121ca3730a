//! Checks atomic blocks and functions, and the server classes that they call.
//!
//! A block can run several times, and so can the methods that it calls. Everything that they do must
//! therefore be harmless to repeat, or be undone by the runtime.

mod actions;

use std::collections::BTreeSet;

use cmsl_parser::{Diagnostic, Span};

use super::{effects, reach};
use crate::checker::{Call, Checker, Facts, Receiver, Write};
use crate::codes::servers;
use crate::ir::{CallTarget, ClassId, ClassKind, FunctionId, MethodId, Program, StmtKind, Type};
use actions::{Action, Side};

pub(super) fn check(checker: &mut Checker<'_>) {
    let overriders = effects::overriders(checker);
    let mut found = Found::default();
    for target in Vec::from_iter(checker.program.targets()) {
        let facts = effects::facts_of(checker, target);
        let walk = |span| Walk::new(checker, &overriders, span);
        if let Some(span) = facts.atomic {
            walk(span).visit(target, &mut found);
            found
                .errors
                .extend(unfit_declaration(&checker.program, target, span));
        }
        for block in &facts.blocks {
            let mut walk = walk(Span::new(
                block.span.file,
                block.span.start,
                block.span.start + 6,
            ));
            checker
                .program
                .body_of(target)
                .block
                .each_stmt(&mut |stmt| {
                    if let StmtKind::Atomic { body, .. } = &stmt.kind
                        && stmt.span == block.span
                    {
                        walk.report_actions(
                            actions::in_block(&checker.program, body),
                            Side::Caller,
                            None,
                            &mut found,
                        );
                    }
                });
            walk.follow(&block.writes, &block.calls, &mut found);
        }
    }
    found.errors.into_iter().for_each(|it| checker.report(it));
    for target in found.bodies {
        if let Some(body) = checker.program.body_of_mut(target) {
            body.runs_in_blocks = true;
        }
    }
    let mut called = BTreeSet::new();
    for method in found.called {
        checker.program.methods[method.index()].is_called_by_blocks = true;
        called.insert(checker.program.method(method).class);
    }
    for index in 0..checker.program.functions.len() {
        let facts = effects::facts_of(checker, CallTarget::Function(FunctionId::at(index)));
        checker.program.functions[index].is_atomic = facts.atomic.is_some();
    }
    for id in (0..checker.program.classes.len()).map(ClassId::at) {
        if checker.program.class(id).kind != ClassKind::Server {
            continue;
        }
        let is_called = checker.program.ancestry(id).any(|it| called.contains(&it));
        let calls_servers = checker.program.class(id).calls_servers;
        let place = calls_servers
            .then(|| use_of_servers(checker, &overriders, id))
            .flatten();
        let class = &mut checker.program.classes[id.index()];
        class.waits_for_no_lock = calls_servers && place.is_none();
        (class.is_called_by_blocks, class.use_of_servers) = (is_called, place);
    }
}

fn unfit_declaration(program: &Program, target: CallTarget, span: Span) -> Option<Diagnostic> {
    let is_server = |ty| match ty {
        Type::Class(id) => program.class(id).may_be_server,
        _ => matches!(ty, Type::Keyed(_)),
    };
    let body = program.body_of(target);
    let mut parameters = body.locals.iter().take(body.parameters);
    let (message, help) = match target {
        CallTarget::Function(id) if program.function(id).is_external => {
            ("an `extern` function cannot be atomic", "remove `atomic`")
        }
        CallTarget::Function(_) if parameters.any(|it| is_server(it.ty)) => return None,
        CallTarget::Function(_) => (
            "an atomic function needs a parameter that is a server or a `keyed<…>`",
            "pass it the server that is to store its request ids, or write `atomic { … }` in an \
             ordinary function",
        ),
        CallTarget::Method(_) | CallTarget::Constructor(_) => (
            "only a function outside a class can be declared `atomic`",
            "a method is already atomic within its server; to change several others, write \
             `atomic { … }` in its body",
        ),
    };
    Some(Diagnostic::new(servers::BAD_ATOMIC, span, message).help(help))
}

/// Returns a place where a method of a server class may wait for another server.
fn use_of_servers(
    checker: &Checker<'_>,
    overriders: &[Vec<MethodId>],
    class: ClassId,
) -> Option<Span> {
    let program = &checker.program;
    let entries = reach::entries(program, class).filter(|it| matches!(it, CallTarget::Method(_)));
    let mut open = Vec::from_iter(entries);
    let mut seen = BTreeSet::from_iter(open.iter().copied());
    while let Some(target) = open.pop() {
        let facts = all_facts(checker, target);
        let calls = facts.iter().flat_map(|it| &it.calls);
        let remote = calls.clone().filter(|it| is_remote(it)).map(|it| it.span);
        let actions = actions::in_body(program, target).into_iter();
        let actions = actions.filter(|it| it.0.uses_servers()).map(|it| it.1);
        let blobs = facts.iter().flat_map(|it| &it.blobs).copied();
        if let Some(span) = remote.chain(actions).chain(blobs).next() {
            return Some(span);
        }
        for call in calls {
            open.extend(targets(call, overriders).filter(|it| seen.insert(*it)));
        }
    }
    None
}

/// Returns the facts of a body, and of the initial values and invariants that are evaluated with it.
fn all_facts<'c>(checker: &'c Checker<'_>, target: CallTarget) -> Vec<&'c Facts> {
    let parts = actions::parts_of(&checker.program, target).into_iter();
    let parts = parts.filter_map(|it| checker.class_facts.get(&it));
    Vec::from_iter(
        [effects::facts_of(checker, target)]
            .into_iter()
            .chain(parts),
    )
}

fn is_remote(call: &Call) -> bool {
    call.may_be_remote && !matches!(call.receiver, Receiver::This | Receiver::Fresh)
}

/// Returns the bodies that a call may run.
fn targets(call: &Call, overriders: &[Vec<MethodId>]) -> impl Iterator<Item = CallTarget> + use<> {
    let mut all = vec![call.target];
    let mut next = 0;
    while let Some(&target) = all.get(next) {
        if let CallTarget::Method(id) = target {
            all.extend(
                overriders[id.index()]
                    .iter()
                    .map(|it| CallTarget::Method(*it)),
            );
        }
        next += 1;
    }
    all.into_iter()
}

#[derive(Default)]
struct Found {
    errors: Vec<Diagnostic>,
    /// The places that have been reported, so that a second block does not repeat an error.
    reported: BTreeSet<Span>,
    /// The bodies that run at the caller of a block.
    bodies: BTreeSet<CallTarget>,
    /// The methods that blocks call in servers.
    called: BTreeSet<MethodId>,
    /// The classes of those servers.
    classes: BTreeSet<ClassId>,
}

/// Visits the code that one block runs.
struct Walk<'w, 'a> {
    checker: &'w Checker<'a>,
    overriders: &'w [Vec<MethodId>],
    /// The word `atomic`.
    block: Span,
    seen: BTreeSet<(CallTarget, bool, Side)>,
    open: Vec<(CallTarget, bool, Side, Option<Span>)>,
}

impl<'w, 'a> Walk<'w, 'a> {
    fn new(checker: &'w Checker<'a>, overriders: &'w [Vec<MethodId>], block: Span) -> Self {
        Self {
            checker,
            overriders,
            block,
            seen: BTreeSet::new(),
            open: Vec::new(),
        }
    }

    /// Checks the body of an atomic function, and all code that it reaches.
    fn visit(&mut self, target: CallTarget, found: &mut Found) {
        self.open.push((target, false, Side::Caller, None));
        self.follow(&[], &[], found);
    }

    /// Checks the writes and calls of a block, and all code that they reach.
    fn follow(&mut self, writes: &[Write], calls: &[Call], found: &mut Found) {
        self.check_code(writes, calls, false, Side::Caller, None, found);
        while let Some((target, owns_this, side, via)) = self.open.pop() {
            let (program, facts) = (
                &self.checker.program,
                effects::facts_of(self.checker, target),
            );
            if side == Side::Caller {
                found.bodies.insert(target);
            }
            let mut actions = actions::in_body(program, target);
            if let Some(via) = via.filter(|_| facts.atomic.is_some()) {
                self.report(Action::Atomic, via, side, None, found);
                continue;
            }
            let all = all_facts(self.checker, target);
            actions.extend(
                all.iter()
                    .flat_map(|it| &it.blobs)
                    .map(|span| (Action::Blob, *span)),
            );
            self.report_actions(actions, side, via, found);
            for facts in all {
                self.check_code(&facts.writes, &facts.calls, owns_this, side, via, found);
            }
        }
    }

    /// `owns_this` is whether the block has created `this`, and `via` is the call in the block that leads here.
    fn check_code(
        &mut self,
        writes: &[Write],
        calls: &[Call],
        owns_this: bool,
        side: Side,
        via: Option<Span>,
        found: &mut Found,
    ) {
        let is_own =
            |receiver| receiver == Receiver::Fresh || (receiver == Receiver::This && owns_this);
        for write in writes
            .iter()
            .filter(|it| side == Side::Caller && !is_own(it.receiver))
        {
            self.report(Action::Write, write.span, side, via, found);
        }
        for call in calls.iter().filter(|it| !it.is_invoke) {
            let is_constructor = matches!(call.target, CallTarget::Constructor(_));
            let callee = match call.target {
                _ if is_constructor && call.may_be_remote => continue,
                CallTarget::Method(id) if call.may_be_remote && side == Side::Caller => {
                    if !self.check_callee(id, call.span, via, found) {
                        continue;
                    }
                    Side::Server
                }
                _ => side,
            };
            let owns_this = is_constructor || is_own(call.receiver);
            for target in targets(call, self.overriders) {
                if let (CallTarget::Method(id), true) = (target, callee != side) {
                    found.called.insert(id);
                }
                if self.seen.insert((target, owns_this, callee)) {
                    self.open
                        .push((target, owns_this, callee, via.or(Some(call.span))));
                }
            }
        }
    }

    /// Checks the method that a block calls in a server, and the classes that this server may have. Returns
    /// whether they are fit.
    fn check_callee(&self, id: MethodId, span: Span, via: Option<Span>, found: &mut Found) -> bool {
        let program = &self.checker.program;
        let method = program.method(id);
        let mut family = self.overriders[id.index()].iter().chain([&id]);
        if family.any(|it| program.method(*it).waits) {
            self.report(Action::Wait, span, Side::Caller, via, found);
            return false;
        }
        let all = (0..program.classes.len()).map(ClassId::at);
        let mut is_fit = true;
        for class in all.filter(|it| program.derives_from(*it, method.class)) {
            let (declared, name) = (program.class(class), program.class_name(class));
            let message = |why| format!("an atomic block cannot call `{name}`, because {why}");
            let error = |why| Diagnostic::new(servers::CANNOT_BE_IN_BLOCK, span, message(why));
            let error = if declared.kind != ClassKind::Server {
                continue;
            } else if declared.is_turns || declared.is_blob_store {
                error("it is predefined").help("call it before or after the block")
            } else if let Some(place) = use_of_servers(self.checker, self.overriders, class) {
                error("it uses other servers")
                    .label(place, format!("a method of `{name}` can wait here"))
                    .help(
                        "such a method could wait for the block's locks while the block waits for it: \
                         move it into an atomic function, or into another class",
                    )
            } else {
                continue;
            };
            is_fit = false;
            if found.classes.insert(class) {
                found.errors.push(error.label(self.block, "in this block"));
            }
        }
        is_fit
    }

    fn report_actions(
        &self,
        actions: Vec<(Action, Span)>,
        side: Side,
        via: Option<Span>,
        found: &mut Found,
    ) {
        for (action, span) in actions {
            self.report(action, span, side, via, found);
        }
    }

    fn report(&self, action: Action, span: Span, side: Side, via: Option<Span>, found: &mut Found) {
        let Some((what, help)) = action.refusal(side).filter(|_| found.reported.insert(span))
        else {
            return;
        };
        let message = match side {
            Side::Caller => format!("an atomic block cannot {what}"),
            Side::Server => format!("a method that an atomic block calls cannot {what}"),
        };
        let mut error = Diagnostic::new(servers::NOT_IN_BLOCK, span, message);
        if let Some(via) = via {
            error = error.label(via, "called from here");
        }
        found
            .errors
            .push(error.label(self.block, "in this block").help(help));
    }
}
