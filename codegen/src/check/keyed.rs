//! Finds the server classes that cannot have keys, and reports those that the program uses with keys.
//!
//! A method that waits for a server holds up all keys of its partition. Whether a call back into its class
//! deadlocks would therefore depend on the hashes of the keys.
//!
//! A Rust program can give keys to any class, so the obstacles of all classes go into the generated code.

use std::collections::{BTreeSet, VecDeque};

use cmsl_parser::{Diagnostic, Span};

use super::{effects, reach};
use crate::checker::{Checker, Receiver};
use crate::codes::servers;
use crate::ir::{CallTarget, ClassId, ClassKind, MethodId, Program};

/// Maximum number of calls to follow for the classes that the program does not use with keys. Beyond that,
/// hosts still break the deadlocks of such a class at run time.
const STEPS_MAX: usize = 300_000;
/// Maximum number of calls that a message shows before the last one.
const SHOWN_MAX: usize = 8;

/// The reason why a class cannot have keys.
struct Obstacle {
    /// Follows "because".
    why: String,
    help: &'static str,
    /// The calls that lead to the obstacle. The last one is the obstacle itself.
    path: Vec<(Span, String)>,
}

/// Returns whether a class with keys has a cycle of calls.
pub(super) fn check(checker: &mut Checker<'_>) -> bool {
    let overriders = effects::overriders(checker);
    let (mut steps_left, mut has_cycle) = (STEPS_MAX, false);
    for class in (0..checker.program.classes.len()).map(ClassId::at) {
        if checker.program.class(class).kind != ClassKind::Server {
            continue;
        }
        let (used_at, mut unlimited) = (checker.keyed.get(&class).copied(), usize::MAX);
        let budget = if used_at.is_some() {
            &mut unlimited
        } else {
            &mut steps_left
        };
        let obstacle = of_class(&checker.program, class)
            .or_else(|| of_calls(checker, class, &overriders, budget));
        if let Some((obstacle, used_at)) = obstacle.as_ref().zip(used_at) {
            has_cycle |= obstacle.help == CYCLE_HELP;
            let error = describe(checker.class_name(class), obstacle, used_at);
            checker.report(error);
        }
        if let Some(class) = checker.class_mut(class) {
            class.is_keyed = used_at.is_some();
            class.key_obstacle = obstacle.map(|it| it.why);
        }
    }
    has_cycle
}

fn of_class(program: &Program, id: ClassId) -> Option<Obstacle> {
    let class = program.class(id);
    if class.is_turns || class.is_blob_store {
        return Some(Obstacle {
            why: "it is predefined".to_owned(),
            help: "create one server of it for each name that you need",
            path: Vec::new(),
        });
    }
    class.constructors.iter().find_map(|&id| {
        let constructor = program.constructor(id);
        let what = match constructor.effects {
            it if it.calls_servers || it.manages_servers => "uses other servers",
            it if it.embedded => "calls Rust code",
            _ => return None,
        };
        Some(Obstacle {
            why: format!("its constructor {what}"),
            help: "the constructor also runs for each read of an absent key: pass the data as an argument, \
                   or move this work into a method",
            path: vec![(constructor.span, format!("this {what}, or an initial value does"))],
        })
    })
}

const CYCLE_HELP: &str = "a method holds up all keys of its partition while it calls a server: let the caller \
                          make both calls, in an `atomic` block if they belong together";
const WAIT_HELP: &str = "a method holds up all keys of its partition while it waits: let the caller make \
                         this call";

/// A call that has been followed, with the index of the one that leads to it.
struct Step {
    from: CallTarget,
    to: CallTarget,
    span: Span,
    before: Option<usize>,
}

/// Finds the shortest chain of calls from a method of `class` to a waiting method or back to `class`.
fn of_calls(
    checker: &Checker<'_>,
    class: ClassId,
    overriders: &[Vec<MethodId>],
    steps_left: &mut usize,
) -> Option<Obstacle> {
    let program = &checker.program;
    if !program.class(class).calls_servers {
        return None;
    }
    let is_related =
        |other| program.derives_from(other, class) || program.derives_from(class, other);
    let mut seen: BTreeSet<CallTarget> = reach::entries(program, class).collect();
    let mut open = VecDeque::from_iter(seen.iter().map(|&entry| (entry, None)));
    let mut steps: Vec<Step> = Vec::new();
    while let Some((from, before)) = open.pop_front() {
        let (facts, caller) = (effects::facts_of(checker, from), || program.signature(from));
        let found = |steps: &[Step], span, what: String, why: String, help| {
            let mut path = path_to(program, steps, before);
            path.push((span, format!("`{}` {what}", caller())));
            Some(Obstacle { why, help, path })
        };
        let back = || {
            format!(
                "a chain of calls leads from it back to it, through `{}`",
                caller()
            )
        };
        if let Some(&(_, span)) = facts.key_operations.iter().find(|it| is_related(it.0)) {
            return found(
                &steps,
                span,
                "calls a partition".to_owned(),
                back(),
                CYCLE_HELP,
            );
        }
        for call in &facts.calls {
            let is_local = matches!(call.receiver, Receiver::This | Receiver::Fresh);
            let mut targets = vec![call.target];
            while let Some(to) = targets.pop() {
                *steps_left = steps_left.checked_sub(1)?;
                if let CallTarget::Method(id) = to {
                    let (method, calls) = (program.method(id), || {
                        format!("calls `{}`", program.signature(to))
                    });
                    if call.may_be_remote && !is_local && is_related(method.class) {
                        return found(&steps, call.span, calls(), back(), CYCLE_HELP);
                    }
                    if call.may_be_remote && !is_local && method.waits {
                        let why = format!("it {}, which has `when`", calls());
                        return found(&steps, call.span, calls(), why, WAIT_HELP);
                    }
                    let more = overriders.get(id.index()).into_iter().flatten();
                    targets.extend(more.map(|&id| CallTarget::Method(id)));
                }
                if seen.insert(to) {
                    let span = call.span;
                    steps.push(Step {
                        from,
                        to,
                        span,
                        before,
                    });
                    open.push_back((to, Some(steps.len() - 1)));
                }
            }
        }
    }
    None
}

fn path_to(program: &Program, steps: &[Step], last: Option<usize>) -> Vec<(Span, String)> {
    let at = |index: Option<usize>| steps.get(index?);
    let chain = std::iter::successors(at(last), |step| at(step.before)).take(SHOWN_MAX);
    let mut path = Vec::from_iter(chain.map(|step| {
        let (from, to) = (program.signature(step.from), program.signature(step.to));
        (step.span, format!("`{from}` calls `{to}`"))
    }));
    path.reverse();
    path
}

fn describe(class: &str, obstacle: &Obstacle, used_at: Span) -> Diagnostic {
    let message = format!("`{class}` cannot have keys, because {}", obstacle.why);
    let Some(((span, note), before)) = obstacle.path.split_last() else {
        return Diagnostic::new(servers::CANNOT_HAVE_KEYS, used_at, message).help(obstacle.help);
    };
    let error = Diagnostic::new(servers::CANNOT_HAVE_KEYS, *span, message).note(note);
    let error = (before.iter()).fold(error, |error, (span, what)| error.label(*span, what));
    error
        .label(used_at, "used with keys here")
        .help(obstacle.help)
}
