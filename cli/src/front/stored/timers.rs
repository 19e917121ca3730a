//! Checks that the edited program can run the timers that the deployed version sets.

use super::signature;
use cmsl_codegen::check::stored::TIMER_UNFIT;
use cmsl_codegen::ir::{ClassId, ClassKind, Program};
use cmsl_parser::Diagnostic;
use cmsl_runtime::schema::{Method, Signature, moved_parameter};

/// Returns the methods for which a server of this class sets timers.
pub(super) fn of(program: &Program, class: ClassId) -> Vec<Method> {
    if program.class(class).kind != ClassKind::Server {
        return Vec::new();
    }
    let all = program
        .ancestry(class)
        .flat_map(|id| &program.class(id).methods);
    let timed = all.filter(|&&id| program.method(id).is_timer_target);
    let methods = timed.map(|&id| program.method(program.implementation(id, class)));
    methods
        .map(|it| signature(program, &it.name, it.result, &it.body))
        .collect()
}

pub(super) fn unfit(program: &Program, class: ClassId, deployed: &[Method]) -> Vec<Diagnostic> {
    let targets = program.stored_targets(class);
    let (methods, signatures): (Vec<_>, Vec<_>) = (targets.iter())
        .filter_map(|it| Some((it.method, Signature::parse(&it.signature)?)))
        .unzip();
    let check = |was: &Method| {
        let (name, parameters) = (&was.name, was.parameters.join(", "));
        let stored = format!("void {name}({parameters})");
        let (span, why) = match Signature::parse(&stored)?.successor(&signatures) {
            Some(index) => {
                let (id, method) = (methods[index], program.method(methods[index]));
                let names = Vec::from_iter(program.parameters(id).map(|(name, _)| name.to_owned()));
                let why = match moved_parameter(&was.names, &names) {
                    Some(moved) => format!("its parameter `{}` has moved", names[moved]),
                    None => method.waits.then(|| "it now has `when`".to_owned())?,
                };
                (method.span, why)
            }
            None => match methods
                .iter()
                .map(|&id| program.method(id))
                .find(|it| it.name == *name)
            {
                Some(method) => (method.span, "its parameters have changed".to_owned()),
                None => (program.class(class).span, "it has been removed".to_owned()),
            },
        };
        let class = program.class_name(class);
        let what = format!(
            "servers of class `{class}` may have timers for `{name} ({parameters})`, but {why}"
        );
        let help = "keep the old method until its timers have run or are cancelled";
        Some(Diagnostic::new(TIMER_UNFIT, span, what).help(help))
    };
    deployed.iter().filter_map(check).collect()
}
