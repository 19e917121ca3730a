//! Checks that an edited class can still run the keyed servers that the deployed program may have created.

use super::calls::is_same_call;
use super::{constructor, constructors};
use cmsl_codegen::check::stored::KEYS_UNFIT;
use cmsl_codegen::ir::{ClassId, ClassKind, Program};
use cmsl_parser::Diagnostic;
use cmsl_runtime::schema::{Method, moved_parameter};

/// Returns the constructors that keyed servers of a class may have stored. If the program creates none
/// itself, a Rust program may use any.
pub(super) fn constructors_of(program: &Program, id: ClassId) -> Vec<Method> {
    let class = program.class(id);
    let used = class.key_constructors.iter();
    match (class.is_keyed, used.len()) {
        (false, _) => Vec::new(),
        (true, 0) => Vec::from_iter(constructors(program, id).into_iter().map(|it| it.method)),
        (true, _) => Vec::from_iter(used.map(|&it| constructor(program, it).method)),
    }
}

pub(super) fn unfit(program: &Program, id: ClassId, stored: &[Method]) -> Vec<Diagnostic> {
    let (class, name) = (program.class(id), program.class_name(id));
    if stored.is_empty() || class.kind != ClassKind::Server {
        return Vec::new();
    }
    if let Some(why) = &class.key_obstacle {
        let what =
            format!("class `{name}` has keyed servers, and can no longer run them, because {why}");
        let help = "undo this change, or put it into a class of its own";
        return vec![Diagnostic::new(KEYS_UNFIT, class.span, what).help(help)];
    }
    let present = Vec::from_iter(
        class
            .constructors
            .iter()
            .map(|&it| constructor(program, it)),
    );
    let unfit = stored.iter().filter_map(|was| {
        let (span, fate) = match present.iter().find(|is| is_same_call(&is.method, was)) {
            None => (class.span, "has been removed"),
            Some(is) => (moved_parameter(&was.names, &is.method.names).map(|_| is.span)?, "has its parameters in another order"),
        };
        let what = format!(
            "the keyed servers of class `{name}` construct each new key with `{} ({})`, which {fate}",
            was.name,
            was.parameters.join(", ")
        );
        let help = "keep that constructor with the same parameters; you may change its body, and add others";
        Some(Diagnostic::new(KEYS_UNFIT, span, what).help(help))
    });
    unfit.collect()
}
