//! Determinism checks for `protocol logical` and `model byzantine`, where every replica runs every
//! method and all must reach the same state.
//!
//! Using the Rust code behind an `extern` declaration is an error, because the runtime cannot make
//! it deterministic. Operations that the runtime does make deterministic, but at a cost or with
//! surprising semantics, get a warning. Each operation is reported once per class, with the
//! shortest call chain that leads to it.
//!
//! A Rust service chooses the protocol at run time, where the compiler cannot see it. The same
//! search therefore sets `calls_rust` on each server class that may run Rust code, so that the
//! directory can refuse to create it with `protocol logical`.

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::{Code, Diagnostic, Span};

use super::effects;
use super::reach::{Graph, Node, Reach, Step, entries};
use crate::checker::{Checker, ClassPart, Nondeterminism};
use crate::codes::servers;
use crate::ir::{CallTarget, ClassId, ClassKind, Program, Protocol};

/// Maximum number of calls shown at each end of a chain.
const SHOWN_MAX: usize = 8;

/// Checks the classes whose methods run on every replica, and sets `calls_rust`, `holds_rust` and
/// `host_function` on every server class.
pub(super) fn check(checker: &mut Checker<'_>) {
    // If a class is created several times, report the first creation.
    let created = checker.replicated.iter().rev();
    let (mut logical, mut byzantine) = (BTreeMap::new(), BTreeMap::new());
    for one in created {
        logical.extend(one.logical.map(|span| (one.class, span)));
        byzantine.extend(one.byzantine.map(|span| (one.class, span)));
    }
    let program = &checker.program;
    let asks = |target| !effects::facts_of(checker, target).surroundings.is_empty();
    let may_differ = program.has_externals() || checker.program.targets().any(asks);
    if logical.is_empty() && byzantine.is_empty() && !may_differ {
        return;
    }
    let graph = Graph::of(checker);
    let (mut marks, mut found) = (Vec::new(), Vec::new());
    for class in (0..program.classes.len()).map(ClassId::at) {
        let protocol = byzantine.get(&class).or(logical.get(&class)).copied();
        if program.class(class).kind != ClassKind::Server || (protocol.is_none() && !may_differ) {
            continue;
        }
        let reach = graph.reach(class, entries(program, class));
        let rust = reach.nodes().find(|node| node.is_external(program));
        let holds_rust = effects::embedded_field(program, class).is_some();
        let mut facts = reach.nodes().filter_map(|node| graph.facts(node));
        let asks_host = facts.find_map(|it| Some(it.surroundings.first()?.0));
        marks.push((class, (rust.is_some(), holds_rust, asks_host)));
        let Some(protocol) = protocol else { continue };
        let server = Server {
            program,
            class,
            protocol,
            is_byzantine: byzantine.contains_key(&class),
            is_timed: checker
                .replicated
                .iter()
                .any(|it| it.protocol == Some(Protocol::Timed) && it.logical == Some(protocol)),
        };
        let calls = rust.and_then(|node| server.calls_rust(&reach, node));
        match server
            .holds_rust()
            .or(calls)
            .or_else(|| server.uses_blobs(&graph, &reach))
        {
            Some(error) => found.push(error),
            None if server.is_byzantine => found.extend(server.asks_for_hosts(&graph, &reach)),
            None => found.extend(server.warnings(&graph)),
        }
    }
    for (class, found) in marks {
        if let Some(class) = checker.class_mut(class) {
            (class.calls_rust, class.holds_rust, class.host_function) = found;
        }
    }
    // Warn only once about code that several classes share.
    let mut warned = BTreeSet::new();
    found.retain(|one| one.is_error() || warned.insert((one.span, one.code)));
    checker.diagnostics.extend(found);
}

/// A class whose servers run every method on every replica.
struct Server<'p> {
    program: &'p Program,
    class: ClassId,
    /// The span of `protocol logical` or `model byzantine` in the source code.
    protocol: Span,
    is_byzantine: bool,
    is_timed: bool,
}

impl Server<'_> {
    fn property(&self) -> &'static str {
        if self.is_byzantine {
            "model byzantine"
        } else if self.is_timed {
            "protocol timed"
        } else {
            "protocol logical"
        }
    }

    fn asks_for_hosts(&self, graph: &Graph<'_, '_>, reach: &Reach) -> Option<Diagnostic> {
        let first = |node| Some((node, *graph.facts(node)?.surroundings.first()?));
        let (node, (function, span)) = reach.nodes().find_map(first)?;
        let name = &self.program.class(self.class).name;
        let message = format!("`{name}` calls `{function}`, so it cannot use `model byzantine`");
        let diagnostic = Diagnostic::new(servers::BYZANTINE_HOST, span, message)
            .help("the result may differ between hosts: pass it as an argument");
        let note = format!("{} calls `{function}`", self.name(node));
        Some(self.with_chain(diagnostic, &reach.chain(node), note))
    }

    fn uses_blobs(&self, graph: &Graph<'_, '_>, reach: &Reach) -> Option<Diagnostic> {
        let first = |node| Some((node, *graph.facts(node)?.blobs.first()?));
        let (node, span) = reach.nodes().find_map(first)?;
        let name = &self.program.class(self.class).name;
        let message = format!(
            "`{name}` uses the content of a blob, so it cannot use `{}`",
            self.property()
        );
        let diagnostic = Diagnostic::new(servers::REPLICAS_USE_BLOBS, span, message)
            .help("return the `blob`, and read or write it in the caller");
        let note = format!("{} uses a blob", self.name(node));
        Some(self.with_chain(diagnostic, &reach.chain(node), note))
    }

    fn holds_rust(&self) -> Option<Diagnostic> {
        let field = self
            .program
            .field(effects::embedded_field(self.program, self.class)?);
        let name = &self.program.class(self.class).name;
        let message = format!(
            "`{name}` holds Rust objects, so it cannot use `{}`",
            self.property()
        );
        let diagnostic = Diagnostic::new(servers::LOGICAL_EXTERN, field.span, message)
            .note("these objects cannot be copied")
            .label(self.protocol, "every replica has a copy of the state")
            .help(match self.is_byzantine {
                true => "keep the objects in the calling program",
                false => "move the objects into a server with one replica, and call that server",
            });
        Some(diagnostic)
    }

    fn calls_rust(&self, reach: &Reach, rust: Node) -> Option<Diagnostic> {
        let mut chain = reach.chain(rust);
        let last = chain.pop()?;
        let name = &self.program.class(self.class).name;
        let message = format!(
            "`{name}` calls Rust code, so it cannot use `{}`",
            self.property()
        );
        let remedies = match self.is_byzantine {
            true => "",
            false => ", call it in another server, or use `protocol executive`",
        };
        let diagnostic =
            Diagnostic::new(servers::LOGICAL_EXTERN, last.span, message).help(format!(
                "Rust code may return a different result on each replica: pass its result as an \
             argument{remedies}"
            ));
        let note = format!("{}, which is `extern`", self.say(&last));
        Some(self.with_chain(diagnostic, &chain, note))
    }

    fn warnings(&self, graph: &Graph<'_, '_>) -> Vec<Diagnostic> {
        let program = self.program;
        // Skip read-only methods: they run on a single replica, so they need not be deterministic.
        let commands = entries(program, self.class).filter(
            |entry| !matches!(entry, CallTarget::Method(id) if program.method(*id).reads_only()),
        );
        let reach = graph.reach(self.class, commands);
        // Reading the clock is the purpose of `protocol timed`.
        let mut said = Vec::from_iter(self.is_timed.then_some(Nondeterminism::Now));
        let mut warnings = Vec::new();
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

    /// Adds a numbered label for each call that leads to the diagnostic's span. `note` describes
    /// the last step.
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

/// Returns the code, message, description of the operation and help text of a warning.
fn words(varying: Nondeterminism, class: &str) -> (Code, String, &'static str, &'static str) {
    let fixed =
        |function| format!("one replica of `{class}` chooses `{function} ()` for all replicas");
    let agree =
        |what| format!("the replicas of `{class}` need a round of messages to agree on {what}");
    match varying {
        Nondeterminism::Now => (
            servers::LOGICAL_STAMP,
            fixed("now"),
            "reads the clock",
            "the next call may use the clock of another host, which can be behind: pass the time \
             as an argument if that matters",
        ),
        Nondeterminism::Random => (
            servers::LOGICAL_STAMP,
            fixed("random"),
            "generates a random number",
            "all replicas generate the same numbers from a seed that is sent with the call: pass \
             the number as an argument to make that explicit",
        ),
        Nondeterminism::MyHost => (
            servers::LOGICAL_STAMP,
            fixed("my_host"),
            "asks for its host",
            "this is the host that received the call, which may differ for the next call: pass the \
             host as an argument if that matters",
        ),
        Nondeterminism::ReplyOrder => (
            servers::LOGICAL_ROUND,
            agree("which reply came first"),
            "accepts replies in order of arrival",
            "read `->result` of the futures in a fixed order, or use `protocol executive`",
        ),
        Nondeterminism::Timeout => (
            servers::LOGICAL_ROUND,
            agree("whether the timeout has expired"),
            "waits with a timeout",
            "leave the timeout to the caller, or use `protocol executive`",
        ),
        Nondeterminism::Output => (
            servers::LOGICAL_OUTPUT,
            format!("every replica of `{class}` prints this"),
            "prints",
            "each host prints it, and prints it again when it replays its log: return the string \
             and let the caller print it",
        ),
    }
}
