//! Reports the warnings of `lower::copies`, where the program really makes the copy that they assume.

use std::collections::BTreeSet;

use super::effects::facts_of;
use crate::checker::{Checker, Copier, Receiver};
use crate::ir::{CallTarget, ClassId, ClassKind};

pub(super) fn check(checker: &mut Checker<'_>) {
    // The code that uses a copy may be missing.
    if !checker.form.is_error_free() {
        return;
    }
    let program = &checker.program;
    let calls = program
        .targets()
        .flat_map(|it| &facts_of(checker, it).calls);
    let local = calls.filter(|it| !it.may_be_remote || it.receiver == Receiver::This);
    let called_locally: BTreeSet<CallTarget> = local.map(|it| it.target).collect();
    let creations = program
        .targets()
        .flat_map(|it| &facts_of(checker, it).creations);
    let created: BTreeSet<ClassId> = creations.map(|it| it.class).collect();
    // The servers of a program without `main` are created by Rust code.
    let runs_as_server = |id: ClassId| {
        let is_server = program.class(id).kind == ClassKind::Server;
        created.contains(&id) || (is_server && program.main.is_none())
    };
    let mut warnings = Vec::new();
    for target in program.targets() {
        let copies = |copier: Copier| match (copier, target) {
            (Copier::Assignment, _) => true,
            (Copier::ReplyOf(class), _) => runs_as_server(class),
            (Copier::Caller, CallTarget::Method(id)) => {
                let method = program.method(id);
                method.is_public
                    && runs_as_server(method.class)
                    && !called_locally.contains(&target)
            }
            (Copier::Caller, _) => false,
        };
        let found = facts_of(checker, target).copies.iter();
        warnings.extend(found.filter(|it| copies(it.0)).map(|it| it.1.clone()));
    }
    warnings.into_iter().for_each(|it| checker.report(it));
}
