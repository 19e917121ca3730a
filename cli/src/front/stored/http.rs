//! Compares the HTTP interface of a program with the deployed one.

use cmsl_codegen::check::stored::{HTTP_CHANGED, HTTP_NAME_CHANGED};
use cmsl_codegen::emit::{self, http_interface};
use cmsl_codegen::ir::Program;
use cmsl_parser::{Diagnostic, Span};
use cmsl_runtime::schema::{HttpItem, HttpValue, Kind, Schema, Type};

/// The integers that are numbers in JSON, with their ranges.
const NUMBERS: [(&str, i64, i64); 5] = [
    ("octet", 0, u8::MAX as i64),
    ("short", i16::MIN as i64, i16::MAX as i64),
    ("unsigned short", 0, u16::MAX as i64),
    ("int", i32::MIN as i64, i32::MAX as i64),
    ("unsigned int", 0, u32::MAX as i64),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Request,
    Response,
}

fn described(program: &Program, item: &emit::HttpItem) -> HttpItem {
    let values = |values: &[emit::HttpValue]| {
        Vec::from_iter(values.iter().map(|it| HttpValue {
            name: it.name.clone(),
            ty: program.stored_type(it.ty, it.length),
            is_required: it.is_required,
        }))
    };
    HttpItem {
        name: item.name.clone(),
        allows_get: item.allows_get,
        needs_key: item.needs_key,
        needs_token: item.needs_token,
        inputs: values(&item.inputs),
        outputs: values(&item.outputs),
    }
}

pub(super) fn of(program: &Program) -> Vec<HttpItem> {
    http_interface(program)
        .iter()
        .map(|it| described(program, it))
        .collect()
}

/// Whether the JSON of each value of the type `sent` is valid for the type `expected`. The gateway accepts more
/// forms than it writes.
fn fits(program: &Program, sent: &Type, expected: &Type, direction: Direction) -> bool {
    let fits = |sent, expected| fits(program, sent, expected, direction);
    let all_fit = |sent: &[Type], expected: &[Type]| {
        sent.len() == expected.len()
            && sent
                .iter()
                .zip(expected)
                .all(|it| self::fits(program, it.0, it.1, direction))
    };
    let range = |name: &str| {
        NUMBERS
            .iter()
            .find(|it| it.0 == name)
            .map(|it| (it.1, it.2))
    };
    let is_base64 = |ty: &Type| {
        ["::bytes", "list<octet>"]
            .iter()
            .any(|it| Type::parse(it).as_ref() == Some(ty))
    };
    match (sent, expected) {
        _ if sent == expected => true,
        _ if is_base64(sent) || is_base64(expected) => is_base64(sent) && is_base64(expected),
        (Type::Optional(sent), Type::Optional(expected)) => fits(sent, expected),
        (_, Type::Optional(expected)) => fits(sent, expected),
        (_, Type::Plain(name)) if name == "void" => true,
        (Type::Enumeration(sent), Type::Enumeration(expected)) => {
            sent.iter().all(|it| expected.contains(it))
        }
        (Type::Enumeration(_), Type::Plain(name)) => name == "string",
        (Type::Plain(sent), Type::Plain(expected)) => {
            match (range(sent), range(expected), &**expected) {
                (Some(sent), Some(expected), _) => expected.0 <= sent.0 && sent.1 <= expected.1,
                (Some(_), _, "double") => true,
                (Some(_), _, "long" | "::decimal") => direction == Direction::Request,
                (Some((least, _)), _, "unsigned long") => {
                    direction == Direction::Request && least == 0
                }
                (.., expected) => matches!(
                    (&**sent, expected),
                    ("float", "double")
                        | ("char", "string")
                        | ("long" | "unsigned long", "::decimal")
                ),
            }
        }
        (Type::Tuple(sent), Type::Tuple(expected)) => all_fit(sent, expected),
        (Type::Collection(one, sent), Type::Collection(other, expected)) => {
            (one == other || !matches!(other, Kind::Array(1..))) && all_fit(sent, expected)
        }
        // An object of a subclass has the attributes of its bases.
        (Type::Reference(sent), Type::Reference(expected)) if direction == Direction::Response => {
            let class = program
                .own_classes()
                .find(|it| program.stored_class_name(*it) == *sent);
            class.is_some_and(|id| {
                program
                    .ancestry(id)
                    .any(|it| program.stored_class_name(it) == *expected)
            })
        }
        _ => false,
    }
}

fn readable(ty: &str) -> String {
    ty.trim_start_matches("::")
        .replace("<::", "<")
        .replace(" ::", " ")
        .replace('!', "")
}

/// Returns the changes that break the callers of one route or class. `is_renamed` tells whether the name at a
/// place already has a warning.
fn changes(
    program: &Program,
    was: &HttpItem,
    item: &emit::HttpItem,
    is_renamed: &dyn Fn(Span) -> bool,
) -> Vec<(Span, String)> {
    let (is, mut found) = (described(program, item), Vec::new());
    let title = item
        .class
        .map_or_else(|| is.name.clone(), |id| program.class_name(id));
    for (is_broken, what) in [
        (was.allows_get && !is.allows_get, "no longer accepts GET"),
        (
            !was.needs_key && is.needs_key,
            "now needs an `Idempotency-Key`",
        ),
        (!was.needs_token && is.needs_token, "now needs a token"),
    ] {
        found.extend(is_broken.then(|| (item.span, format!("`{title}` {what}"))));
    }
    for (direction, old, new, places) in [
        (Direction::Request, &was.inputs, &is.inputs, &item.inputs),
        (
            Direction::Response,
            &was.outputs,
            &is.outputs,
            &item.outputs,
        ),
    ] {
        let side = if direction == Direction::Request {
            "requests"
        } else {
            "responses"
        };
        // If a class enters or leaves one side as a whole, the type that refers to it has changed.
        let has_side = |own: &Vec<HttpValue>, item: &HttpItem| {
            !own.is_empty() || item.inputs.len() + item.outputs.len() == 0
        };
        if item.class.is_some() && !(has_side(old, was) && has_side(new, &is)) {
            continue;
        }
        let renamed = places.iter().filter(|it| is_renamed(it.span)).count();
        let gone = Vec::from_iter(
            old.iter()
                .filter(|it| new.iter().all(|new| new.name != it.name)),
        );
        if gone.len() > renamed {
            found.extend(gone.iter().map(|it| {
                (
                    item.span,
                    format!("`{title}` no longer has `{}` in {side}", it.name),
                )
            }));
        }
        for (value, span) in new.iter().zip(places.iter().map(|it| it.span)) {
            let (name, before) = (&value.name, old.iter().find(|it| it.name == value.name));
            if value.is_required && before.is_none_or(|it| !it.is_required) && !is_renamed(span) {
                found.push((span, format!("`{title}` now requires `{name}` in requests")));
            }
            let Some(before) = before else { continue };
            let (sent, expected) = if direction == Direction::Request {
                (before, value)
            } else {
                (value, before)
            };
            let types = Type::parse(&sent.ty).zip(Type::parse(&expected.ty));
            if types.is_some_and(|it| !fits(program, &it.0, &it.1, direction)) {
                let (was, is) = (readable(&before.ty), readable(&value.ty));
                found.push((
                    span,
                    format!("in {side}, `{name}` of `{title}` has changed from `{was}` to `{is}`"),
                ));
            }
        }
    }
    found
}

/// Describes a new class whose objects can replace those of a base class in responses.
fn new_subclass(
    program: &Program,
    deployed: &Schema,
    item: &emit::HttpItem,
) -> Option<(Span, String)> {
    let before = |name: &str| deployed.http.iter().find(|it| it.name == name);
    let is_in_responses = !item.outputs.is_empty() || item.inputs.is_empty();
    let id = item
        .class
        .filter(|_| is_in_responses && before(&item.name).is_none())?;
    let base = program.ancestry(id).find(|it| {
        before(&program.stored_class_name(*it))
            .is_some_and(|it| !it.outputs.is_empty() || it.inputs.is_empty())
    })?;
    let (base, class) = (program.class_name(base), program.class_name(id));
    Some((
        item.span,
        format!("in responses, a `{base}` can now be a `{class}`"),
    ))
}

/// Returns warnings for the edits that break HTTP callers, apart from the renamings that are in `known`.
pub(super) fn broken(
    program: &Program,
    deployed: &Schema,
    known: &[Diagnostic],
) -> Vec<Diagnostic> {
    let present = http_interface(program);
    let is_renamed = |span| {
        known
            .iter()
            .any(|it| it.code == HTTP_NAME_CHANGED && it.span == span)
    };
    let mut found = Vec::new();
    for was in &deployed.http {
        if let Some(item) = present.iter().find(|it| it.name == was.name) {
            found.extend(changes(program, was, item, &is_renamed));
            continue;
        }
        let Some(path) = was.name.strip_prefix('/') else {
            continue;
        };
        let first = path.split('/').next().unwrap_or_default();
        let mut classes = program.own_classes();
        let class = classes.find(|&id| {
            program.class_name(id) == first || program.class(id).was.iter().any(|it| it == first)
        });
        let span = class.map_or_else(Span::default, |id| program.class(id).span);
        let is_covered = first == "blobs" && present.iter().any(|it| it.name == "/blobs/*");
        if !is_covered && !is_renamed(span) {
            found.push((span, format!("`{}` is no longer exposed", was.name)));
        }
    }
    found.extend(
        present
            .iter()
            .filter_map(|it| new_subclass(program, deployed, it)),
    );
    let help =
        "keep what the deployed program offers, or change the HTTP callers together with the hosts";
    found
        .into_iter()
        .map(|(span, message)| Diagnostic::new(HTTP_CHANGED, span, message).help(help))
        .collect()
}
