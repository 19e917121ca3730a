//! Optimisations that preserve semantics. A `for every` loop, which counts over a range of
//! integers, is pipelined if it calls a server: it sends its calls without waiting for the replies.
//!
//! The iterations of such a loop must be independent, which is proved from the loop's reads, writes
//! and calls. If a loop has to stay sequential, the reason is recorded in [`Program::loops`] for
//! reports. A server receives the calls of one client in the order in which they were sent, so
//! several iterations may call the same server.

mod access;
mod allocation;
mod conflict;
mod independent;
mod send;
mod split;

use crate::ir::{
    Block, CallTarget, ClassId, Dispatch, Expr, ExprKind, Local, MethodId, Program, ServerLoop,
    Stmt, StmtKind,
};

/// Rewrites the loops of all bodies, and finds those that create objects.
pub(crate) fn optimise(program: &mut Program) {
    let all = Vec::from_iter(program.targets());
    for &target in &all {
        // An atomic block cannot send calls without waiting, and defers them by itself.
        let body = program.body_of(target);
        if body.runs_in_blocks || !has_server_loop(&body.block) {
            continue;
        }
        let mut body = program.body_of(target).clone();
        let mut block = std::mem::take(&mut body.block);
        let mut rewriting = Rewriting {
            this: program.owner_of(target),
            labels: labels(&block),
            written: body.locals.len(),
            locals: std::mem::take(&mut body.locals),
            program,
        };
        rewriting.block(&mut block);
        body.locals = rewriting.locals;
        body.block = block;
        if let Some(slot) = program.body_of_mut(target) {
            *slot = body;
        }
    }
    program.loops.sort_by_key(|item| item.span);
    allocation::compute(program, &all);
}

/// The state for rewriting the loops of one body.
struct Rewriting<'p> {
    program: &'p mut Program,
    /// The class that the body belongs to, if any.
    this: Option<ClassId>,
    locals: Vec<Local>,
    /// The number of locals declared in the source. Generated locals avoid their names, but may
    /// share names with one another.
    written: usize,
    /// The next unused label.
    labels: u32,
}

fn has_server_loop(block: &Block) -> bool {
    let mut found = false;
    block.each_stmt(&mut |stmt| {
        found |= matches!(stmt.kind, StmtKind::ForEvery { .. }) && !server_calls(stmt).is_empty();
    });
    found
}

/// Returns the method of every call site in the loop body that may call a server.
fn server_calls(stmt: &Stmt) -> Vec<MethodId> {
    let mut calls = Vec::new();
    stmt.blocks(&mut |block| {
        block.each_stmt(&mut |stmt| {
            stmt.expressions(&mut |expr| {
                expr.each(&mut |expr| calls.extend(server_call(expr)));
            });
        });
    });
    calls
}

/// Returns the called method if `expr` is a call that may go to a server.
fn server_call(expr: &Expr) -> Option<MethodId> {
    match expr.kind {
        ExprKind::CallMethod {
            method,
            dispatch: Dispatch::MaybeServer,
            ..
        } => Some(method),
        _ => None,
    }
}

impl Rewriting<'_> {
    /// Rewrites the loops in a block, innermost first. A rewritten loop waits for replies, which
    /// the analysis of the enclosing loop has to take into account.
    fn block(&mut self, block: &mut Block) {
        for stmt in &mut block.statements {
            if let StmtKind::Atomic { .. } = stmt.kind {
                continue;
            }
            stmt.blocks_mut(&mut |inner| self.block(inner));
            let StmtKind::ForEvery { .. } = stmt.kind else {
                continue;
            };
            let calls = server_calls(stmt);
            if calls.is_empty() {
                continue;
            }
            let span = stmt.span;
            let mut calls: Vec<String> = calls
                .into_iter()
                .map(|id| self.program.signature(CallTarget::Method(id)))
                .collect();
            calls.dedup();
            let obstacle = match independent::examine(self.program, self.this, stmt) {
                Ok(plan) => {
                    self.split(stmt, &plan);
                    None
                }
                Err(obstacle) => Some(obstacle),
            };
            self.program.loops.push(ServerLoop {
                span,
                calls,
                obstacle,
            });
        }
    }
}

/// Returns a label number above those of all loops and `switch` statements in the block.
fn labels(block: &Block) -> u32 {
    let mut next = 0;
    block.each_stmt(&mut |stmt| match &stmt.kind {
        StmtKind::While { label, .. }
        | StmtKind::DoWhile { label, .. }
        | StmtKind::For { label, .. }
        | StmtKind::ForEach { label, .. }
        | StmtKind::ForEvery { label, .. }
        | StmtKind::Switch { label, .. } => next = next.max(label.0.saturating_add(1)),
        _ => {}
    });
    next
}
