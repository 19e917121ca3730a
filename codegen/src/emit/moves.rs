//! Finds the uses of a local variable that can take its value instead of copying it.
//!
//! A copy is cheap, but it shares its memory with the variable, so each later change must first copy
//! a part. A value moves if its statement mentions the variable only once, and either assigns the
//! variable, returns, or is the last one to mention it.

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::Span;

use crate::ir::{
    Allocation, AssignOp, Block, Body, Expr, ExprKind, LocalId, Place, PlaceRoot, Program, Stmt,
    StmtKind, Type,
};

/// A variable, and the position of an expression that reads it.
pub(super) type Mention = (LocalId, Span);

/// The innermost loop and the innermost closure around a statement, by their numbers.
#[derive(Clone, Copy, Default)]
struct Nesting {
    repetition: usize,
    closure: usize,
}

struct Candidate {
    mention: Mention,
    statement: usize,
    nesting: Nesting,
    /// Whether the statement returns, or assigns the variable.
    ends_value: bool,
}

#[derive(Default)]
struct Survey {
    /// The number of the current statement, in source order.
    statement: usize,
    declared: BTreeMap<LocalId, Nesting>,
    last_statement: BTreeMap<LocalId, usize>,
    /// How often each mention occurs. The optimiser can repeat an expression.
    occurrences: BTreeMap<Mention, usize>,
    candidates: Vec<Candidate>,
    has_timeout_block: bool,
}

/// `is_closure` says whether the statements of the body are generated as a closure.
pub(super) fn of(body: &Body, is_closure: bool, program: &Program) -> BTreeSet<Mention> {
    let mut survey = Survey::default();
    let outermost = Nesting {
        repetition: 0,
        closure: if is_closure { usize::MAX } else { 0 },
    };
    survey.block(&body.block, outermost);
    let may_move = |candidate: &&Candidate| {
        let (local, _) = candidate.mention;
        let declared = survey.declared.get(&local).copied().unwrap_or_default();
        // The sites of the garbage collector mention all variables in scope.
        let is_root = body.allocation == Allocation::Unbounded
            && program.holds_references(body.locals[local.index()].ty);
        let is_last = survey.last_statement[&local] == candidate.statement
            && declared.repetition == candidate.nesting.repetition
            && !is_root;
        !survey.has_timeout_block
            && survey.occurrences[&candidate.mention] == 1
            && declared.closure == candidate.nesting.closure
            && (candidate.ends_value || is_last)
    };
    let moves = survey.candidates.iter().filter(may_move);
    moves.map(|candidate| candidate.mention).collect()
}

impl Survey {
    fn block(&mut self, block: &Block, nesting: Nesting) {
        for stmt in &block.statements {
            self.stmt(stmt, nesting);
        }
    }

    fn stmt(&mut self, stmt: &Stmt, mut nesting: Nesting) {
        self.statement += 1;
        let mentioned = self.note_mentions(stmt);
        for value in values(stmt) {
            taken(value, &mut |mention @ (local, _)| {
                let is_assigned = assigned(stmt) == Some(local);
                if mentioned[&local] == 1 + usize::from(is_assigned) {
                    self.candidates.push(Candidate {
                        mention,
                        statement: self.statement,
                        nesting,
                        ends_value: is_assigned || matches!(stmt.kind, StmtKind::Return(_)),
                    });
                }
            });
        }
        if stmt.is_loop() {
            nesting.repetition = self.statement;
        }
        match &stmt.kind {
            StmtKind::Declare { local, .. } => drop(self.declared.insert(*local, nesting)),
            StmtKind::ForEach { local, value, .. } => {
                let locals = value.iter().map(|(value, _)| value).chain([local]);
                self.declared.extend(locals.map(|local| (*local, nesting)));
            }
            StmtKind::Atomic { .. } => nesting.closure = self.statement,
            StmtKind::Try { body, catches } => {
                let closure = self.statement;
                self.block(body, Nesting { closure, ..nesting });
                return catches.iter().for_each(|it| self.block(&it.body, nesting));
            }
            _ => {}
        }
        stmt.blocks(&mut |block| self.block(block, nesting));
    }

    /// Returns how often the statement, without its blocks, mentions each variable.
    fn note_mentions(&mut self, stmt: &Stmt) -> BTreeMap<LocalId, usize> {
        let mut locals = Vec::from_iter(target(stmt).and_then(root));
        if let StmtKind::For { init, step, .. } = &stmt.kind {
            locals.extend(init.iter().chain(step).filter_map(target).filter_map(root));
        }
        stmt.expressions(&mut |expr| {
            expr.each(&mut |expr| match &expr.kind {
                ExprKind::Local(local) => {
                    locals.push(*local);
                    *self.occurrences.entry((*local, expr.span)).or_default() += 1;
                }
                ExprKind::Step(_, place) => locals.extend(root(place)),
                ExprKind::Accept(accept) => {
                    self.has_timeout_block |= accept.timeout.iter().any(|it| it.block.is_some());
                }
                _ => {}
            });
        });
        let mut mentioned = BTreeMap::new();
        for local in locals {
            self.last_statement.insert(local, self.statement);
            *mentioned.entry(local).or_default() += 1;
        }
        mentioned
    }
}

fn target(stmt: &Stmt) -> Option<&Place> {
    match &stmt.kind {
        StmtKind::Assign { place, .. } | StmtKind::Mutate { place, .. } => Some(place),
        _ => None,
    }
}

fn root(place: &Place) -> Option<LocalId> {
    match place.root {
        PlaceRoot::Local(local) => Some(local),
        PlaceRoot::Field(..) | PlaceRoot::Global(_) => None,
    }
}

/// Returns the variable that the statement overwrites without reading it. An array checks its length.
fn assigned(stmt: &Stmt) -> Option<LocalId> {
    match &stmt.kind {
        StmtKind::Assign { place, op, .. }
            if *op == AssignOp::Set
                && place.steps.is_empty()
                && !matches!(place.ty, Type::Array(_)) =>
        {
            root(place)
        }
        _ => None,
    }
}

/// Returns the expressions whose values a simple statement stores, returns or discards.
fn values(stmt: &Stmt) -> &[Expr] {
    match &stmt.kind {
        StmtKind::Declare { init: value, .. } | StmtKind::Return(value) => value.as_slice(),
        StmtKind::Assign { value, .. } | StmtKind::Expr(value) => std::slice::from_ref(value),
        StmtKind::Mutate { arguments, .. } => arguments,
        _ => &[],
    }
}

/// Visits the strings, collections, optionals and tuples that an expression is, or passes on.
fn taken(expr: &Expr, each: &mut dyn FnMut(Mention)) {
    match &expr.kind {
        ExprKind::Local(local) if has_shared_parts(expr.ty) => each((*local, expr.span)),
        ExprKind::Call(_, arguments)
        | ExprKind::CallMethod { arguments, .. }
        | ExprKind::New { arguments, .. }
        | ExprKind::Collection(_, arguments) => arguments.iter().for_each(|it| taken(it, each)),
        _ => {}
    }
}

fn has_shared_parts(ty: Type) -> bool {
    matches!(
        ty,
        Type::String
            | Type::Bytes
            | Type::List(_)
            | Type::Array(_)
            | Type::Set(_)
            | Type::Bag(_)
            | Type::Map(..)
            | Type::Optional(_)
            | Type::Tuple(_)
    )
}
