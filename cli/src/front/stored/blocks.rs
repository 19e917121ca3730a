//! Checks that the atomic blocks of the deployed program can still call an edited class, and that
//! HTTP callers can still call its atomic functions.

use super::signature;
use cmsl_codegen::check::stored::{BLOCKS_UNFIT, HOME_MOVED, HTTP_NAME_CHANGED};
use cmsl_codegen::ir::{ClassId, Function, Program, Type};
use cmsl_parser::Diagnostic;
use cmsl_runtime::schema::{Class, Method};

pub(super) fn unfit(program: &Program, id: ClassId, deployed: &Class) -> Option<Diagnostic> {
    let place = program
        .class(id)
        .use_of_servers
        .filter(|_| deployed.is_in_blocks)?;
    let what = format!(
        "atomic blocks of the deployed program call `{}`, which now uses other servers",
        program.class_name(id)
    );
    let help = "those blocks would raise `bad_cast`: move this code into another class";
    Some(Diagnostic::new(BLOCKS_UNFIT, place, what).help(help))
}

fn described(program: &Program, function: &Function) -> Method {
    let name = program.qualified(&function.name, function.module);
    signature(program, &name, function.result, &function.body)
}

pub(super) fn functions(program: &Program) -> Vec<Method> {
    let atomic = program
        .functions
        .iter()
        .filter(|it| it.is_atomic && !it.is_forward);
    atomic.map(|it| described(program, it)).collect()
}

/// Reports the exposed functions whose parameters have been renamed, or whose home has moved.
pub(super) fn exposed_functions(program: &Program, deployed: &[Method]) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for &(id, _) in program.gateway.iter().flat_map(|it| &it.functions) {
        let function = program.function(id);
        let is = described(program, function);
        let Some(was) = deployed.iter().find(|it| it.name == is.name) else {
            continue;
        };
        let parameters = &function.body.locals[..function.body.parameters];
        for (name, local) in was.names.iter().zip(parameters) {
            if !is.names.contains(name) && !was.names.contains(&local.name) {
                let what = format!(
                    "HTTP callers know the parameter `{}` as `{name}`",
                    local.name
                );
                let help = format!(
                    "keep the name `{name}`, or change the callers together with the hosts"
                );
                found.push(Diagnostic::new(HTTP_NAME_CHANGED, local.span, what).help(help));
            }
        }
        let mut servers = parameters.iter().filter(|it| match it.ty {
            Type::Class(id) => program.class(id).may_be_server,
            ty => matches!(ty, Type::Keyed(_)),
        });
        let is_server = |name: &&String| servers.clone().any(|it| it.name == **name);
        let former = was.names.iter().find(is_server);
        if let Some((former, home)) = former.zip(servers.next()).filter(|it| *it.0 != it.1.name) {
            let what = format!(
                "the idempotency keys of `{}` are stored by `{former}`, and would now be looked up in `{}`",
                is.name, home.name
            );
            let help = format!(
                "keep `{former}` as the first server parameter, or give the function another name"
            );
            found.push(Diagnostic::new(HOME_MOVED, home.span, what).help(help));
        }
    }
    found
}
