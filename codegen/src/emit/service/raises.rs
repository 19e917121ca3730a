//! Computes which of the program's exception classes can escape from a method: those that it throws
//! or that escape from its callees, and that it does not catch. The result is an upper bound.

use std::collections::{BTreeMap, BTreeSet};

use crate::ir::{
    Block, CallTarget, ClassId, ClassKind, Expr, ExprKind, MethodId, Program, Stmt, StmtKind, Type,
};

type Classes = BTreeSet<ClassId>;

/// A source of exceptions. `None` represents the results of futures, which can raise the exceptions
/// of any invoked method.
type Source = Option<CallTarget>;

#[derive(Default)]
pub(in crate::emit) struct Raises {
    classes: BTreeMap<Source, Classes>,
    /// For each source, the bodies that must be analysed again when its set of exception classes
    /// grows.
    users: BTreeMap<Source, BTreeSet<CallTarget>>,
    open: BTreeSet<CallTarget>,
}

/// One pass over one body.
struct Walk<'a> {
    program: &'a Program,
    all: &'a mut Raises,
    target: CallTarget,
    leaving: Classes,
    /// The classes that `throw;` can rethrow at this point.
    caught: Classes,
}

/// Returns the program's exception classes that a caller of a server can receive.
#[must_use]
pub fn raised_by_servers(program: &Program) -> BTreeSet<ClassId> {
    let raises = Raises::of(program);
    let servers = program.own_classes();
    let servers = servers.filter(|&id| program.class(id).kind == ClassKind::Server);
    let calls = servers.flat_map(|id| {
        let constructors = program.class(id).constructors.iter().copied();
        let methods = program.public_methods(id).into_iter();
        (constructors.map(CallTarget::Constructor)).chain(methods.map(CallTarget::Method))
    });
    let raised = calls.filter_map(|call| raises.classes.get(&Some(call)));
    raised.flatten().copied().collect()
}

impl Raises {
    pub(in crate::emit) fn of_target(&self, target: CallTarget) -> impl Iterator<Item = ClassId> {
        self.classes
            .get(&Some(target))
            .into_iter()
            .flatten()
            .copied()
    }

    pub(in crate::emit) fn of(program: &Program) -> Self {
        let mut all = Self::default();
        all.open.extend(program.targets());
        while let Some(target) = all.open.pop_first() {
            let mut walk = Walk {
                program,
                all: &mut all,
                target,
                leaving: Classes::new(),
                caught: Classes::new(),
            };
            program
                .conditions_of(target)
                .for_each(|expr| walk.expr(expr));
            walk.block(&program.body_of(target).block);
            let mut leaving = walk.leaving;
            leaving.retain(|&id| program.class(id).kind == ClassKind::Ordinary);
            all.add(Some(target), &leaving);
            // A call of a method may run any of its overrides.
            let mut overrider = target;
            while let CallTarget::Method(id) = overrider
                && let Some(base) = program.method(id).overrides
            {
                overrider = CallTarget::Method(base);
                all.add(Some(overrider), &leaving);
            }
        }
        all
    }

    /// Returns the classes that a method or any of its overrides can raise.
    pub(in crate::emit) fn by(&self, method: MethodId) -> impl Iterator<Item = ClassId> {
        self.classes
            .get(&Some(CallTarget::Method(method)))
            .into_iter()
            .flatten()
            .copied()
    }

    fn add(&mut self, source: Source, more: &Classes) {
        let known = self.classes.entry(source).or_default();
        if !more.is_subset(known) {
            known.extend(more);
            self.open
                .extend(self.users.get(&source).into_iter().flatten());
        }
    }
}

impl Walk<'_> {
    fn raised_by(&mut self, source: Source) -> Classes {
        self.all
            .users
            .entry(source)
            .or_default()
            .insert(self.target);
        self.all.classes.get(&source).cloned().unwrap_or_default()
    }

    fn block(&mut self, block: &Block) {
        block.statements.iter().for_each(|stmt| self.stmt(stmt));
    }

    fn stmt(&mut self, stmt: &Stmt) {
        stmt.expressions(&mut |expr| self.expr(expr));
        match &stmt.kind {
            StmtKind::Try { body, catches } => {
                let before = std::mem::take(&mut self.leaving);
                self.block(body);
                let mut uncaught = std::mem::replace(&mut self.leaving, before);
                let outer = std::mem::take(&mut self.caught);
                for catch in catches {
                    let is_caught = |id: &ClassId| self.program.derives_from(*id, catch.class);
                    (self.caught, uncaught) = uncaught.into_iter().partition(is_caught);
                    self.block(&catch.body);
                }
                self.caught = outer;
                return self.leaving.extend(uncaught);
            }
            StmtKind::Throw(thrown) => self.throw(thrown),
            StmtKind::Rethrow => self.leaving.extend(&self.caught),
            StmtKind::For { init, step, .. } => {
                init.iter().chain(step).for_each(|stmt| self.stmt(stmt))
            }
            _ => {}
        }
        stmt.blocks(&mut |block| self.block(block));
    }

    fn throw(&mut self, thrown: &Expr) {
        match (&thrown.kind, thrown.ty) {
            (ExprKind::Convert(_, inner), _) => self.throw(inner),
            (ExprKind::New { .. }, Type::Class(id)) => self.leaving.extend([id]),
            (_, Type::Class(id)) => self.leaving.extend(self.program.family(id)),
            _ => {}
        }
    }

    fn expr(&mut self, expr: &Expr) {
        expr.operands(&mut |operand| self.expr(operand));
        let source = match &expr.kind {
            ExprKind::Call(id, _) => Some(CallTarget::Function(*id)),
            ExprKind::CallMethod { method, .. } => Some(CallTarget::Method(*method)),
            ExprKind::New { constructor, .. } => Some(CallTarget::Constructor(*constructor)),
            ExprKind::Server(creation) => Some(CallTarget::Constructor(creation.constructor)),
            ExprKind::FutureResult(_) => None,
            ExprKind::Invoke { method, .. } => {
                let later = self.raised_by(Some(CallTarget::Method(*method)));
                return self.all.add(None, &later);
            }
            ExprKind::Accept(accept) => {
                let timeout = accept
                    .timeout
                    .iter()
                    .filter_map(|timeout| timeout.block.as_ref());
                return timeout.for_each(|block| self.block(block));
            }
            _ => return,
        };
        let raised = self.raised_by(source);
        self.leaving.extend(raised);
    }
}
