//! The code that may run within one server, and the shortest chain of calls to each piece of it.
//!
//! Effects follow calls into other servers too; this search does not. A call surely leaves the
//! server if it is that of a `server` expression, or if it goes to a server class of which the
//! program makes no local object anywhere: a local object may come as an argument.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use cmsl_parser::Span;

use crate::check::deadlock::owner;
use crate::check::effects;
use crate::ir::{CallTarget, ClassId, ClassKind, ExprKind, MethodId, Program};
use crate::lower::{Call, ClassPart, Facts, Receiver};
use crate::resolve::Checker;

/// A piece of code.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Node {
    /// With its pre- and postconditions.
    Body(CallTarget),
    Part(ClassId, ClassPart),
}

impl Node {
    pub(super) fn is_external(self, program: &Program) -> bool {
        match self {
            Node::Body(CallTarget::Function(id)) => program.function(id).is_external,
            Node::Body(target) => owner(program, target)
                .is_some_and(|class| program.class(class).kind == ClassKind::External),
            Node::Part(..) => false,
        }
    }
}

/// One piece of code runs another.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub from: Node,
    pub to: Node,
    pub span: Span,
    /// The `new` without which this would surely be a call to another server.
    pub local_by: Option<Span>,
}

/// What a server may run.
#[derive(Default)]
pub(super) struct Reach {
    nodes: Vec<Node>,
    /// The step that came to each first; none for an entry.
    steps: BTreeMap<Node, Option<Step>>,
}

impl Reach {
    /// Those with the shortest chains first.
    pub(super) fn nodes(&self) -> impl Iterator<Item = Node> {
        self.nodes.iter().copied()
    }

    /// The steps from an entry to a node.
    pub(super) fn chain(&self, node: Node) -> Vec<Step> {
        let step_to = |node: Node| self.steps.get(&node).copied().flatten();
        let steps = std::iter::successors(step_to(node), |step| step_to(step.from));
        let mut chain: Vec<Step> = steps.collect();
        chain.reverse();
        chain
    }

    fn add(&mut self, node: Node, step: Option<Step>) {
        if let Entry::Vacant(place) = self.steps.entry(node) {
            place.insert(step);
            self.nodes.push(node);
        }
    }
}

/// The calls of a program.
pub(super) struct Graph<'c, 'a> {
    checker: &'c Checker<'a>,
    overriders: Vec<Vec<MethodId>>,
    /// A `new` of each class that has one, or of a class derived from it.
    made: BTreeMap<ClassId, Span>,
}

impl<'c, 'a> Graph<'c, 'a> {
    pub(super) fn of(checker: &'c Checker<'a>) -> Self {
        let program = &checker.program;
        let mut made = BTreeMap::new();
        let mut note = |constructor, span| {
            for class in program.ancestry(program.constructor(constructor).class) {
                made.entry(class).or_insert(span);
            }
        };
        let bodies = effects::targets(checker).map(|target| effects::facts_of(checker, target));
        for call in bodies.flat_map(|facts| &facts.calls) {
            if let CallTarget::Constructor(id) = call.target
                && call.receiver == Receiver::Fresh
                && !call.may_be_remote
            {
                note(id, call.span);
            }
        }
        for value in program
            .globals
            .iter()
            .filter_map(|global| global.init.as_ref())
        {
            value.each(&mut |expr| {
                if let ExprKind::New { constructor, .. } = expr.kind {
                    note(constructor, expr.span);
                }
            });
        }
        Self {
            checker,
            overriders: effects::overriders(checker),
            made,
        }
    }

    pub(super) fn facts(&self, node: Node) -> Option<&'c Facts> {
        match node {
            Node::Body(target) => Some(effects::facts_of(self.checker, target)),
            Node::Part(class, part) => self.checker.class_facts.get(&(class, part)),
        }
    }

    /// What may run within a server of a class when these are called.
    pub(super) fn reach(
        &self,
        server: ClassId,
        entries: impl Iterator<Item = CallTarget>,
    ) -> Reach {
        let mut reach = Reach::default();
        entries.for_each(|entry| reach.add(Node::Body(entry), None));
        let mut next = 0;
        while let Some(&from) = reach.nodes.get(next) {
            next += 1;
            let calls = self.facts(from).into_iter().flat_map(|facts| &facts.calls);
            let calls = calls.flat_map(|call| self.callees(server, from, call));
            for step in calls.chain(self.parts(server, from)) {
                reach.add(step.to, Some(step));
            }
        }
        reach
    }

    /// The bodies that a call may run within the server.
    fn callees(&self, server: ClassId, from: Node, call: &Call) -> Vec<Step> {
        if matches!(call.target, CallTarget::Constructor(_)) && call.may_be_remote {
            return Vec::new();
        }
        let (mut steps, mut targets) = (Vec::new(), vec![call.target]);
        while let Some(target) = targets.pop() {
            if let CallTarget::Method(id) = target {
                let overriders = self.overriders.get(id.index()).into_iter().flatten();
                targets.extend(overriders.copied().map(CallTarget::Method));
            }
            let class = owner(&self.checker.program, target);
            if class.is_none_or(|class| self.may_be_local(server, class)) {
                let other = class.filter(|&id| call.may_be_remote && self.is_other(server, id));
                steps.push(Step {
                    from,
                    to: Node::Body(target),
                    span: call.span,
                    local_by: other.and_then(|class| self.made.get(&class).copied()),
                });
            }
        }
        steps
    }

    /// The initial values and invariants that run with a body.
    fn parts(&self, server: ClassId, from: Node) -> Vec<Step> {
        let program = &self.checker.program;
        let step = |class, part, span| Step {
            from,
            to: Node::Part(class, part),
            span,
            local_by: None,
        };
        match from {
            // Those of the bases come with their constructors.
            Node::Body(CallTarget::Constructor(id)) => {
                let constructor = program.constructor(id);
                let parts = [ClassPart::InitialValues, ClassPart::Invariants];
                parts
                    .map(|part| step(constructor.class, part, constructor.span))
                    .to_vec()
            }
            Node::Body(CallTarget::Method(id)) => {
                let method = program.method(id);
                if !method.is_public || !method.effects.writes_state() {
                    return Vec::new();
                }
                let related = program
                    .ancestry(method.class)
                    .chain(program.family(method.class));
                related
                    .filter(|&class| !program.class(class).invariants.is_empty())
                    .filter(|&class| self.may_be_local(server, class))
                    .map(|class| step(class, ClassPart::Invariants, method.span))
                    .collect()
            }
            Node::Body(CallTarget::Function(_)) | Node::Part(..) => Vec::new(),
        }
    }

    /// Whether an object of the class may be within the server.
    fn may_be_local(&self, server: ClassId, class: ClassId) -> bool {
        !self.is_other(server, class) || self.made.contains_key(&class)
    }

    /// Whether it is a server class, and neither that of the server nor a base of it.
    fn is_other(&self, server: ClassId, class: ClassId) -> bool {
        let program = &self.checker.program;
        program.class(class).kind == ClassKind::Server && !program.derives_from(server, class)
    }
}
