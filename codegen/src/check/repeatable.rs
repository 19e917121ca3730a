//! With `protocol logical` every replica runs every method, and all must come to the same state.
//!
//! Rust code cannot be made to agree and is an error. What the runtime makes agree, at a price or
//! with a meaning that may surprise, is a warning. Each is said once for a class, with the shortest
//! chain of calls. The same search sets `calls_rust`, by which the directory refuses such a server
//! when a Rust service asks for it.

mod reach;

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::{Code, Diagnostic, Span};

use super::{effects, servers};
use crate::ir::{CallTarget, ClassId, ClassKind, Program};
use crate::lower::{ClassPart, Varying};
use crate::resolve::Checker;
use reach::{Graph, Node, Reach, Step};

/// How many calls are shown of each end of a chain.
const SHOWN_MAX: usize = 8;

/// Checks the classes that are created with `protocol logical`, and marks all that run Rust code.
pub(super) fn check(checker: &mut Checker<'_>) {
    // Of several creations of a class, the first counts.
    let created = checker.replicated.iter().rev();
    let logical: BTreeMap<ClassId, Span> = created
        .filter_map(|one| Some((one.class, one.logical?)))
        .collect();
    let program = &checker.program;
    let has_externals = program.has_externals();
    if logical.is_empty() && !has_externals {
        return;
    }
    let graph = Graph::of(checker);
    let (mut marks, mut found) = (Vec::new(), Vec::new());
    for class in (0..program.classes.len()).map(ClassId::at) {
        let protocol = logical.get(&class).copied();
        if program.class(class).kind != ClassKind::Server || (protocol.is_none() && !has_externals)
        {
            continue;
        }
        let reach = graph.reach(class, entries(program, class));
        let rust = reach.nodes().find(|node| node.is_external(program));
        marks.push((class, rust.is_some()));
        let Some(protocol) = protocol else { continue };
        let server = Server {
            program,
            class,
            protocol,
        };
        let calls = rust.and_then(|node| server.calls_rust(&reach, node));
        match server.holds_rust().or(calls) {
            Some(error) => found.push(error),
            None => found.extend(server.warnings(&graph)),
        }
    }
    for (class, calls_rust) in marks {
        if let Some(class) = checker.class_mut(class) {
            class.calls_rust = calls_rust;
        }
    }
    // Code that several classes share is warned of once.
    let mut warned = BTreeSet::new();
    found.retain(|one| one.is_error() || warned.insert((one.span, one.code)));
    checker.diagnostics.extend(found);
}

/// What clients can make a server of the class run.
fn entries(program: &Program, class: ClassId) -> impl Iterator<Item = CallTarget> {
    let methods = program.public_methods(class).into_iter();
    let methods = methods.map(move |id| CallTarget::Method(program.implementation(id, class)));
    let constructors = program.class(class).constructors.iter().copied();
    methods.chain(constructors.map(CallTarget::Constructor))
}

/// A class whose servers have `protocol logical`.
struct Server<'p> {
    program: &'p Program,
    class: ClassId,
    /// Where that is written.
    protocol: Span,
}

impl Server<'_> {
    fn holds_rust(&self) -> Option<Diagnostic> {
        let field = self
            .program
            .field(effects::embedded_field(self.program, self.class)?);
        let name = &self.program.class(self.class).name;
        let message =
            format!("`{name}` holds objects of Rust code, so it cannot have `protocol logical`");
        let diagnostic = Diagnostic::new(servers::LOGICAL_EXTERN, field.span, message)
            .note("these objects cannot be copied")
            .label(self.protocol, "every replica has a copy of the state")
            .help("keep the objects in a server of one replica, which this one calls");
        Some(diagnostic)
    }

    fn calls_rust(&self, reach: &Reach, rust: Node) -> Option<Diagnostic> {
        let mut chain = reach.chain(rust);
        let last = chain.pop()?;
        let name = &self.program.class(self.class).name;
        let message = format!("`{name}` calls Rust code, so it cannot have `protocol logical`");
        let diagnostic = Diagnostic::new(servers::LOGICAL_EXTERN, last.span, message).help(
            "Rust code may answer each replica differently: pass its result as an argument, \
             call it in another server, or write `protocol executive`",
        );
        let note = format!("{}, which is `extern`", self.say(&last));
        Some(self.with_chain(diagnostic, &chain, note))
    }

    fn warnings(&self, graph: &Graph<'_, '_>) -> Vec<Diagnostic> {
        let program = self.program;
        // A method that only reads runs at one replica.
        let commands = entries(program, self.class).filter(
            |entry| !matches!(entry, CallTarget::Method(id) if program.method(*id).reads_only()),
        );
        let reach = graph.reach(self.class, commands);
        let (mut said, mut warnings) = (Vec::new(), Vec::new());
        for node in reach.nodes() {
            for &(varying, span) in graph.facts(node).iter().flat_map(|facts| &facts.varying) {
                if said.contains(&varying) {
                    continue;
                }
                said.push(varying);
                let (code, message, does, help) = words(varying, &program.class(self.class).name);
                let diagnostic = Diagnostic::new(code, span, message).help(help);
                let note = format!("{} {does}", self.name(node));
                warnings.push(self.with_chain(diagnostic, &reach.chain(node), note));
            }
        }
        warnings
    }

    /// Shows the calls that lead to the place of a diagnostic, where `note` is the last step.
    fn with_chain(&self, mut diagnostic: Diagnostic, chain: &[Step], note: String) -> Diagnostic {
        let shown = |number: usize| number <= SHOWN_MAX || number + SHOWN_MAX > chain.len();
        for (number, step) in (1..).zip(chain).filter(|step| shown(step.0)) {
            diagnostic = diagnostic.label(step.span, format!("{number}: {}", self.say(step)));
            if let Some(new) = step.local_by {
                let why = format!("call {number} may go to this local object, not to a server");
                diagnostic = diagnostic.label(new, why);
            }
        }
        let note = match chain.len() {
            0 => note,
            before => format!("{}: {note}", before + 1),
        };
        diagnostic
            .note(note)
            .label(self.protocol, "every replica runs every method")
    }

    fn say(&self, step: &Step) -> String {
        let does = match step.to {
            Node::Body(_) => "calls",
            Node::Part(_, ClassPart::InitialValues) => "computes",
            Node::Part(_, ClassPart::Invariants) => "checks",
        };
        format!("{} {does} {}", self.name(step.from), self.name(step.to))
    }

    fn name(&self, node: Node) -> String {
        let (what, class) = match node {
            Node::Body(target) => return format!("`{}`", self.program.signature(target)),
            Node::Part(class, ClassPart::InitialValues) => ("an initial value", class),
            Node::Part(class, ClassPart::Invariants) => ("an invariant", class),
        };
        format!("{what} of `{}`", self.program.class(class).name)
    }
}

/// The code, the message, what the body does, and the help.
fn words(varying: Varying, class: &str) -> (Code, String, &'static str, &'static str) {
    let fixed = |function| format!("one replica of `{class}` fixes `{function} ()` for all");
    let agree =
        |what| format!("the replicas of `{class}` need a round of messages to agree {what}");
    match varying {
        Varying::Now => (
            servers::LOGICAL_STAMP,
            fixed("now"),
            "reads the clock",
            "the next call may get the clock of another host, which can be behind: \
             pass the time as an argument if that matters",
        ),
        Varying::Random => (
            servers::LOGICAL_STAMP,
            fixed("random"),
            "draws a number",
            "all replicas draw the same numbers, from a seed that travels with the call: \
             pass the number as an argument to make that explicit",
        ),
        Varying::MyHost => (
            servers::LOGICAL_STAMP,
            fixed("my_host"),
            "asks for its host",
            "it is the host that received the call, and may be another for the next call: \
             pass the host as an argument if that matters",
        ),
        Varying::ReplyOrder => (
            servers::LOGICAL_ROUND,
            agree("which reply came first"),
            "takes replies as they come",
            "read `->result` of the futures in a fixed order, or write `protocol executive`",
        ),
        Varying::Timeout => (
            servers::LOGICAL_ROUND,
            agree("whether the time is over"),
            "waits with a timeout",
            "leave the timeout to the caller, or write `protocol executive`",
        ),
        Varying::Output => (
            servers::LOGICAL_OUTPUT,
            format!("every replica of `{class}` prints this"),
            "prints",
            "each host prints it, and again when it replays its log: \
             return the text and let the caller print it",
        ),
    }
}
