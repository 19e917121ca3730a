//! Rejects the types in `extern` declarations that have no equivalent in Rust.

use cmsl_parser::{Diagnostic, Span};

use super::RustFile;
use crate::codes::embedding::NOT_PASSABLE;
use crate::ir::{CallTarget, ClassKind, Program, Type};

/// Returns the error for the first such type in the declaration of `target`.
pub(super) fn check(
    program: &Program,
    target: Option<CallTarget>,
    span: Span,
    files: &[RustFile],
) -> Option<Diagnostic> {
    let (body, result) = match target? {
        CallTarget::Function(id) => (&program.function(id).body, program.function(id).result),
        CallTarget::Method(id) => (&program.method(id).body, program.method(id).result),
        CallTarget::Constructor(id) => (&program.constructor(id).body, Type::Void),
    };
    let parameters = body.locals.iter().take(body.parameters);
    let mut all = parameters
        .map(|local| (local.ty, local.span, true))
        .chain([(result, span, false)]);
    all.find_map(|(ty, span, is_parameter)| {
        let help = obstacle(program, ty, is_parameter, files)?;
        let message = format!("`{}` has no equivalent in Rust", program.show(ty));
        Some(Diagnostic::new(NOT_PASSABLE, span, message).help(help))
    })
}

fn obstacle(
    program: &Program,
    ty: Type,
    is_parameter: bool,
    files: &[RustFile],
) -> Option<&'static str> {
    // Rust code can use the runtime's own types, and order the structs of objects itself.
    let lacks = |word: &str| !files.iter().any(|file| file.text.contains(word));
    match ty {
        Type::Array(_) if lacks("Array<") => Some("use a list"),
        Type::Future(_) if lacks("Future<") => Some("pass its result"),
        Type::Keyed(_) => Some("pass the name of the server"),
        Type::Set(key) | Type::Map(key, _)
            if program
                .types
                .any(program.types.at(key), &|it| matches!(it, Type::Class(_)))
                && lacks("Ord for") =>
        {
            Some(
                "Rust gets copies of objects, which cannot be keys: use a list, or a key such as a number",
            )
        }
        Type::Class(id) if is_parameter && program.class(id).kind == ClassKind::External => {
            Some("an `extern` object cannot be an argument: make this a method of its class")
        }
        Type::Optional(_) | Type::Tuple(_) => (program.types.parts(ty).into_iter())
            .find_map(|part| obstacle(program, part, is_parameter, files)),
        _ => obstacle(program, program.types.element(ty)?, is_parameter, files),
    }
}
