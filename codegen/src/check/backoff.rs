//! Checks that the methods of a server with `protocol backoff` use no other server.

use cmsl_parser::Diagnostic;

use crate::checker::Checker;
use crate::codes::servers;

pub(super) fn check(checker: &mut Checker<'_>) {
    let program = &checker.program;
    let mut found = Vec::new();
    for created in &checker.replicated {
        let class = program.class(created.class);
        let Some(protocol) = created.backoff.filter(|_| class.calls_servers) else {
            continue;
        };
        let message = format!(
            "`{}` uses other servers, so it cannot use `protocol backoff`",
            class.name
        );
        let mut diagnostic = Diagnostic::new(servers::BACKOFF_CALLS_SERVERS, protocol, message)
            .note("callers may run a method several times before one result is committed")
            .help("remove `protocol backoff`, or call the other servers from the program");
        let methods = program.public_methods(created.class).into_iter();
        let mut methods =
            methods.map(|id| program.method(program.implementation(id, created.class)));
        if let Some(method) =
            methods.find(|it| it.effects.calls_servers || it.effects.manages_servers)
        {
            diagnostic = diagnostic.label(method.span, "this method may use a server");
        }
        found.push(diagnostic);
    }
    found.into_iter().for_each(|it| checker.report(it));
}
