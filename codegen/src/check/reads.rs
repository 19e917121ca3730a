//! Warns about `reads any` on a class that has no method to which it could apply.

use cmsl_parser::Diagnostic;

use crate::checker::Checker;
use crate::codes::servers;

pub(super) fn check(checker: &mut Checker<'_>) {
    let created = checker.replicated.iter();
    let created = created.filter_map(|one| Some((one.class, one.reads_any?)));
    for (class, span) in created.collect::<Vec<_>>() {
        let program = &checker.program;
        let mut methods = program.public_methods(class).into_iter();
        if methods.any(|id| program.method(id).reads_only()) {
            continue;
        }
        let name = checker.class_name(class);
        let message =
            format!("`reads any` has no effect, because `{name}` has no read-only method");
        checker.report(
            Diagnostic::new(servers::READS_WITHOUT_EFFECT, span, message)
                .note("applies only to methods that change nothing and call no server")
                .help("remove it, or see the effects of each method with `cmsl check --effects`"),
        );
    }
}
