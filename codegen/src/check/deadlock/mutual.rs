//! Warns about server classes that may wait for each other, or for other servers of the same class.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cmsl_parser::Diagnostic;

use super::{SHOWN_MAX, Search, Step};
use crate::codes::servers;
use crate::components::components;
use crate::ir::{CallTarget, ClassId, ClassKind, Program};

/// For each class, the classes that it may wait for, each with one such call.
type Waits = Vec<BTreeMap<usize, Step>>;

impl Search<'_, '_> {
    /// Returns one warning for each set of such classes, unless all of them are already `reported`.
    pub(super) fn mutual_waits(&mut self, reported: &BTreeSet<ClassId>) -> Vec<Diagnostic> {
        let program = &self.checker.program;
        let waits: Waits = (0..program.classes.len())
            .map(|index| self.awaited(ClassId::at(index)))
            .collect();
        let edges = Vec::from_iter(waits.iter().map(|it| Vec::from_iter(it.keys().copied())));
        let is_new = |index: &usize| {
            !program
                .ancestry(ClassId::at(*index))
                .any(|it| reported.contains(&it))
        };
        let warn = |classes: Vec<usize>| {
            let start = classes.iter().copied().filter(is_new).min()?;
            describe(
                program,
                &cycle(&waits, &classes.into_iter().collect(), start)?,
            )
        };
        components(&edges).into_iter().filter_map(warn).collect()
    }

    fn awaited(&mut self, class: ClassId) -> BTreeMap<usize, Step> {
        let program = &self.checker.program;
        let may_wait = |id: &ClassId| {
            program.class(*id).kind == ClassKind::Server && program.class(*id).calls_servers
        };
        let mut by_owner = BTreeMap::new();
        if may_wait(&class) {
            for step in self
                .remote_calls(class)
                .iter()
                .filter_map(|path| path.last())
            {
                if let CallTarget::Method(id) = step.to {
                    by_owner.entry(program.method(id).class).or_insert(*step);
                }
            }
        }
        let servers = |(owner, step)| {
            program
                .family(owner)
                .into_iter()
                .filter(may_wait)
                .map(move |it| (it.index(), step))
        };
        by_owner.into_iter().flat_map(servers).collect()
    }
}

/// Returns the shortest cycle through `start`, as each class with its call of the next.
fn cycle(waits: &Waits, among: &BTreeSet<usize>, start: usize) -> Option<Vec<(usize, Step)>> {
    let (mut reached_by, mut next) = (BTreeMap::new(), VecDeque::from([start]));
    while !reached_by.contains_key(&start) {
        let from = next.pop_front()?;
        for (&to, &step) in waits[from].iter().filter(|(to, _)| among.contains(to)) {
            reached_by.entry(to).or_insert_with(|| {
                next.push_back(to);
                (from, step)
            });
        }
    }
    let back = |&(from, _): &(usize, Step)| (from != start).then(|| reached_by[&from]);
    let mut cycle = Vec::from_iter(std::iter::successors(Some(reached_by[&start]), back));
    cycle.reverse();
    Some(cycle)
}

fn describe(program: &Program, cycle: &[(usize, Step)]) -> Option<Diagnostic> {
    let name = |(class, _): &(usize, Step)| &program.class(ClassId::at(*class)).name;
    let say = |step: &Step| {
        format!(
            "`{}` calls `{}` and waits",
            program.signature(step.from),
            program.signature(step.to)
        )
    };
    let (first, others) = cycle.split_first()?;
    let message = match others.first() {
        None => format!(
            "two servers of class `{}` may wait for each other",
            name(first)
        ),
        Some(next) => format!(
            "servers of classes `{}` and `{}` may wait for each other",
            name(first),
            name(next)
        ),
    };
    let help = "let calls go in one direction only, call both servers from an `atomic` function, or let the outermost caller repeat a call that raises `reentrant_call`";
    let diagnostic = Diagnostic::new(servers::MUTUAL_WAIT, first.1.span, message)
        .note(say(&first.1))
        .help(help);
    let shown = others.iter().take(SHOWN_MAX);
    Some(shown.fold(diagnostic, |diagnostic, (_, step)| {
        diagnostic.label(step.span, say(step))
    }))
}
