//! Warns about a call of `turns::contend` inside a server. Only programs can contend for a turn.

use std::collections::BTreeMap;

use cmsl_parser::Diagnostic;

use super::reach::{Graph, entries};
use crate::checker::{Checker, Receiver};
use crate::codes::servers;
use crate::ir::{CallTarget, ClassId, ClassKind};

pub(super) fn check(checker: &mut Checker<'_>) {
    let program = &checker.program;
    let turns = program.classes.iter().filter(|class| class.is_turns);
    let mut methods = turns.flat_map(|class| &class.methods);
    let Some(&contend) = methods.find(|id| program.method(**id).name == "contend") else {
        return;
    };
    let (graph, mut calls) = (Graph::of(checker), BTreeMap::new());
    let classes = (0..program.classes.len()).map(ClassId::at);
    for class in classes.filter(|id| program.class(*id).kind == ClassKind::Server) {
        let reach = graph.reach(class, entries(program, class));
        let facts = reach.nodes().filter_map(|node| graph.facts(node));
        for call in facts.flat_map(|facts| &facts.calls) {
            let is_local = matches!(call.receiver, Receiver::This | Receiver::Fresh);
            if call.target == CallTarget::Method(contend) && !is_local {
                calls.entry(call.span).or_insert(class);
            }
        }
    }
    for (span, class) in calls {
        let name = checker.class_name(class);
        let message = format!("a server of class `{name}` cannot contend for a turn");
        checker.report(
            Diagnostic::new(servers::SERVER_CONTENDS, span, message)
                .note("raises `resource_exhausted` if the `turns` object is a server")
                .help("call `contend ()` in the program, before it calls the server"),
        );
    }
}
