//! Checks that the methods of a server with `protocol backoff` use no other server.

use cmsl_parser::Diagnostic;

use super::effects::facts_of;
use crate::checker::{Checker, Receiver};
use crate::codes::servers;
use crate::ir::{CallTarget, MethodId};

pub(super) fn check(checker: &mut Checker<'_>) {
    let program = &checker.program;
    let mut found = Vec::new();
    for created in &checker.replicated {
        let class = program.class(created.class);
        // `new_token` is reported as a function that depends on the host.
        let calls_servers = class.calls_servers && class.host_function != Some("new_token");
        let Some(protocol) = created.backoff.filter(|_| calls_servers) else {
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
        let mut methods = methods.map(|id| program.implementation(id, created.class));
        let uses_servers = |id: &MethodId| {
            let effects = program.method(*id).effects;
            effects.calls_servers || effects.manages_servers
        };
        if let Some(id) = methods.find(uses_servers) {
            let mut calls = facts_of(checker, CallTarget::Method(id)).calls.iter();
            diagnostic = match calls.find(|it| it.may_be_remote && it.receiver != Receiver::This) {
                Some(call) => diagnostic.label(call.span, "this may call a server"),
                None => diagnostic.label(program.method(id).span, "this method may use a server"),
            };
        }
        found.push(diagnostic);
    }
    found.into_iter().for_each(|it| checker.report(it));
}
