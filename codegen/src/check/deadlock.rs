//! Warns about call chains that may re-enter a waiting server. A server handles no calls while it
//! waits for another server, so a chain that returns to it raises `reentrant_call`.
//!
//! The check searches the program's call graph, which has an edge for each call, whether local or
//! *remote* (sent to a server). From each remote call that a server class may wait for, a
//! breadth-first search finds the shortest path that ends in a remote call to that class. A
//! method's call to its own server is an ordinary local call.
//!
//! `mutual` finds the remaining cycles, which need several chains that run at the same time.

mod mutual;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use cmsl_parser::{Diagnostic, Span};

use super::effects;
use crate::checker::{Checker, Receiver};
use crate::codes::servers;
use crate::ir::{CallTarget, ClassId, ClassKind, MethodId, Program};

/// Maximum number of calls to follow, summed over all classes. It bounds the compile time spent on
/// this warning when many classes reach a lot of code.
const STEPS_MAX: usize = 300_000;

/// Maximum number of reported paths through the same set of classes.
const PATHS_MAX: usize = 5;

/// Maximum number of calls shown at each end of a path.
const SHOWN_MAX: usize = 16;

/// One call on a path.
#[derive(Clone, Copy)]
struct Step {
    from: CallTarget,
    to: CallTarget,
    span: Span,
    is_remote: bool,
    /// Index of the preceding step.
    before: Option<usize>,
}

/// Checks all server classes.
pub(super) fn check(checker: &mut Checker<'_>) {
    let overriders = effects::overriders(checker);
    let mut search = Search {
        checker,
        overriders: &overriders,
        steps_left: STEPS_MAX,
    };
    let mut known: BTreeSet<BTreeSet<(CallTarget, CallTarget)>> = BTreeSet::new();
    let mut found: BTreeMap<BTreeSet<ClassId>, Vec<Vec<Step>>> = BTreeMap::new();
    for index in 0..search.checker.program.classes.len() {
        let class = ClassId::at(index);
        let program = &search.checker.program;
        let declared = program.class(class);
        if declared.kind != ClassKind::Server || !declared.calls_servers {
            continue;
        }
        for path in search.paths_back(class) {
            // A cycle through several classes is found once from each of them. Report it only once.
            let program = &search.checker.program;
            let waits = path.iter().filter(|step| step.is_remote);
            if known.insert(waits.map(|step| (step.from, step.to)).collect()) {
                let classes = path.iter().filter_map(|step| program.owner_of(step.to));
                found.entry(classes.collect()).or_default().push(path);
            }
        }
    }
    let reported = found.keys().flatten().copied().collect();
    search.steps_left = STEPS_MAX;
    let mutual = search.mutual_waits(&reported);
    let program = &checker.program;
    let diagnostics: Vec<Diagnostic> = found
        .values()
        .flat_map(|paths| {
            let more = paths.len().saturating_sub(PATHS_MAX);
            let shown = paths.iter().take(PATHS_MAX).enumerate();
            shown.filter_map(move |(place, path)| {
                describe(program, path, if place + 1 == PATHS_MAX { more } else { 0 })
            })
        })
        .collect();
    checker.diagnostics.extend(diagnostics);
    checker.diagnostics.extend(mutual);
}

/// The state of the search, with its remaining budget of steps.
struct Search<'s, 'a> {
    checker: &'s Checker<'a>,
    overriders: &'s [Vec<MethodId>],
    steps_left: usize,
}

impl Search<'_, '_> {
    /// Returns the shortest path to each remote call that a server of `class` may wait for.
    fn remote_calls(&mut self, class: ClassId) -> Vec<Vec<Step>> {
        let program = &self.checker.program;
        let entries = program
            .ancestry(class)
            .flat_map(|id| program.class(id).methods.iter().copied())
            .filter(|&id| program.method(id).is_public || program.method(id).is_timer_target)
            .map(CallTarget::Method);
        let mut steps: Vec<Step> = Vec::new();
        let mut seen: BTreeSet<CallTarget> = entries.collect();
        let mut queue: VecDeque<(CallTarget, Option<usize>)> =
            seen.iter().map(|&entry| (entry, None)).collect();
        let mut begun: BTreeMap<(CallTarget, CallTarget), Vec<Step>> = BTreeMap::new();
        while let Some((from, before)) = queue.pop_front() {
            for step in calls(self.checker, from, before, self.overriders) {
                if self.is_out_of_budget() {
                    return Vec::new();
                }
                steps.push(step);
                if step.is_remote {
                    let begin = begun.entry((step.from, step.to));
                    begin.or_insert_with(|| path(&steps));
                } else if seen.insert(step.to) {
                    queue.push_back((step.to, Some(steps.len() - 1)));
                }
            }
        }
        begun.into_values().collect()
    }

    /// For each remote call that a server of `class` may wait for, returns the shortest path
    /// through that call back to `class`, if there is one.
    fn paths_back(&mut self, class: ClassId) -> Vec<Vec<Step>> {
        let begun = self.remote_calls(class);
        // Most classes have no path back. A single search that starts from all remote calls at once
        // detects that case, and saves a separate search for each call.
        let ends = begun.iter().filter_map(|path| path.last().copied());
        let any = ends
            .map(|step| Step {
                before: None,
                ..step
            })
            .collect::<Vec<_>>();
        let all = 0..any.len();
        if self.path_back(class, any, all).is_none() {
            return Vec::new();
        }
        let mut found = Vec::new();
        for mut path in begun {
            for (place, step) in path.iter_mut().enumerate() {
                step.before = place.checked_sub(1);
            }
            let last = path.len().saturating_sub(1)..path.len();
            found.extend(self.path_back(class, path, last));
        }
        found
    }

    /// Searches onward from the calls in `steps[starts]`, and returns the shortest path that ends
    /// in a remote call to `class`.
    fn path_back(
        &mut self,
        class: ClassId,
        mut steps: Vec<Step>,
        starts: Range<usize>,
    ) -> Option<Vec<Step>> {
        let mut seen: BTreeSet<CallTarget> = BTreeSet::new();
        let begun = starts.filter_map(|place| Some((steps.get(place)?.to, Some(place))));
        let mut queue: VecDeque<(CallTarget, Option<usize>)> = begun.collect();
        while let Some((from, before)) = queue.pop_front() {
            for step in calls(self.checker, from, before, self.overriders) {
                if self.is_out_of_budget() {
                    return None;
                }
                steps.push(step);
                if step.is_remote && is_of(&self.checker.program, step.to, class) {
                    return Some(path(&steps));
                }
                if seen.insert(step.to) {
                    queue.push_back((step.to, Some(steps.len() - 1)));
                }
            }
        }
        None
    }

    /// Consumes one step of the budget. Returns true if the budget was already exhausted.
    fn is_out_of_budget(&mut self) -> bool {
        let left = self.steps_left.checked_sub(1);
        self.steps_left = left.unwrap_or(0);
        left.is_none()
    }
}

/// Returns the calls that a body may wait for, with an extra step for each override of a callee.
fn calls(
    checker: &Checker<'_>,
    from: CallTarget,
    before: Option<usize>,
    overriders: &[Vec<MethodId>],
) -> Vec<Step> {
    let waits = checker.program.effects_of(from).waits;
    let mut steps = Vec::new();
    for call in &effects::facts_of(checker, from).calls {
        let local = matches!(call.receiver, Receiver::This | Receiver::Fresh);
        let is_remote = call.may_be_remote && !local;
        if call.is_invoke && !waits {
            continue;
        }
        let mut targets = vec![call.target];
        let mut next = 0;
        while let Some(&target) = targets.get(next) {
            steps.push(Step {
                from,
                to: target,
                span: call.span,
                is_remote,
                before,
            });
            if let CallTarget::Method(id) = target {
                let more = overriders.get(id.index()).into_iter().flatten();
                targets.extend(more.map(|&id| CallTarget::Method(id)));
            }
            next += 1;
        }
    }
    steps
}

/// Returns the path that leads to the last of `steps`.
fn path(steps: &[Step]) -> Vec<Step> {
    let before = |step: &&Step| step.before.and_then(|index| steps.get(index));
    let mut path: Vec<Step> = std::iter::successors(steps.last(), before)
        .copied()
        .collect();
    path.reverse();
    // If a method calls the same method on another server, that call both starts and ends the
    // cycle. Keep one copy.
    path.dedup_by_key(|step| (step.from, step.to, step.span));
    path
}

/// Whether a remote call to `target` may reach a server of `class`.
fn is_of(program: &Program, target: CallTarget, class: ClassId) -> bool {
    program.owner_of(target).is_some_and(|owner| {
        program.derives_from(owner, class) || program.derives_from(class, owner)
    })
}

/// Builds the warning for a path. `more` is the number of similar paths that are not shown.
fn describe(program: &Program, path: &[Step], more: usize) -> Option<Diagnostic> {
    let say = |number: usize, step: &Step| {
        let (from, to) = (program.signature(step.from), program.signature(step.to));
        let waits = if step.is_remote { " and waits" } else { "" };
        let said = format!("`{from}` calls `{to}`{waits}");
        if path.len() == 1 {
            return said;
        }
        format!("{number}: {said}")
    };
    let (first, last) = (path.first()?, path.last()?);
    let message = format!(
        "`{}` may call back into its own server",
        program.signature(first.from)
    );
    let mut help = format!(
        "`{}` raises `reentrant_call` if that server is waiting in this chain: pass the data it \
         needs as an argument, or let the first method return before the last one is called",
        program.signature(last.to)
    );
    if more > 0 {
        let chains = if more == 1 { "chain" } else { "chains" };
        help.push_str(&format!(
            " (and {more} more {chains} through the same classes)"
        ));
    }
    let waits = path.iter().position(|step| step.is_remote)?;
    let begin = path.get(waits)?;
    let mut diagnostic = Diagnostic::new(servers::REENTRANT_CHAIN, begin.span, message)
        .note(say(waits + 1, begin))
        .help(help);
    // Show only the start and the end of a long path.
    let shown = |number: usize| number <= SHOWN_MAX || number + SHOWN_MAX > path.len();
    for (number, step) in (1..).zip(path).filter(|step| shown(step.0)) {
        if number != waits + 1 {
            diagnostic = diagnostic.label(step.span, say(number, step));
        }
    }
    Some(diagnostic)
}
