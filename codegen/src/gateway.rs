//! Resolves the settings of the HTTP gateway, and checks that every exposed method has a JSON form.

use cmsl_parser::diagnostic::nearest;
use cmsl_parser::{Diagnostic, Span};

use crate::codes::embedding::NOT_EXPOSABLE;
use crate::codes::servers::NO_CLUSTER;
use crate::ir::{
    CallTarget, ClassId, ClassKind, Created, Exposed, FunctionId, Gateway, GatewaySettings,
    MethodId, Program, Type,
};

/// The first part of the paths of blobs.
const BLOBS: &str = "blobs";

/// An entry of a list in the settings that is invalid.
#[derive(Debug, PartialEq, Eq)]
pub struct BadSetting {
    /// The key of the list.
    pub key: &'static str,
    pub entry: String,
    pub why: String,
}

impl std::fmt::Display for BadSetting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "`{}` lists \"{}\", but {}",
            self.key, self.entry, self.why
        )
    }
}

/// Adds a gateway to the program, and returns the diagnostics about its exposed methods.
///
/// # Errors
/// If the settings name something that the program does not have.
pub fn expose(
    program: &mut Program,
    settings: &GatewaySettings,
) -> Result<Vec<Diagnostic>, BadSetting> {
    let bad = |key, entry: &String| {
        let entry = entry.clone();
        move |why: String| BadSetting { key, entry, why }
    };
    let (mut methods, mut stores) = (Vec::<Exposed>::new(), Vec::new());
    let mut functions: Vec<(FunctionId, bool)> = Vec::new();
    for entry in &settings.expose {
        if let Some(id) = function_in(program, entry).map_err(bad("expose", entry))? {
            functions.retain(|it| it.0 != id);
            functions.push((id, false));
            continue;
        }
        if let Some(store) = store_in(program, entry).map_err(bad("expose", entry))? {
            stores.push(store);
            continue;
        }
        let (class, listed) = methods_in(program, entry).map_err(bad("expose", entry))?;
        if program.class(class).is_blob_store && !entry.contains('.') {
            stores.push("*".to_owned());
        }
        for method in listed {
            if !methods
                .iter()
                .any(|it| (it.class, it.method) == (class, method))
            {
                let is_anonymous = false;
                methods.push(Exposed {
                    class,
                    method,
                    is_anonymous,
                });
            }
        }
    }
    for entry in &settings.anonymous {
        let wrong = |why: &str| Err(bad("anonymous", entry)(why.to_owned()));
        if entry.split('/').next() == Some(BLOBS) {
            return wrong("blobs always need a token");
        }
        if let Some(id) = function_in(program, entry).map_err(bad("anonymous", entry))? {
            match functions.iter_mut().find(|it| it.0 == id) {
                Some((_, is_anonymous)) => *is_anonymous = true,
                None => return wrong("`expose` does not"),
            }
            continue;
        }
        let (class, listed) = methods_in(program, entry).map_err(bad("anonymous", entry))?;
        if program.class(class).is_blob_store {
            return wrong("blobs always need a token");
        }
        let is_listed = |it: &Exposed| it.class == class && listed.contains(&it.method);
        if !methods.iter().any(is_listed) {
            return wrong("`expose` does not");
        }
        methods
            .iter_mut()
            .for_each(|it| it.is_anonymous |= is_listed(it));
    }
    if let Some(origin) = settings.origins.iter().find(|it| !is_origin(it)) {
        let why = "an origin is \"*\", or has the form \"https://example.com\", in lower case and without a path";
        return Err(bad("origins", origin)(why.to_owned()));
    }
    let mut errors: Vec<Diagnostic> = Vec::new();
    for error in methods.iter().filter_map(|it| check(program, it).err()) {
        // Several classes may inherit the method.
        if errors.iter().all(|known| known.span != error.span) {
            errors.push(*error);
        }
    }
    errors.extend(
        functions
            .iter()
            .filter_map(|it| check_function(program, it.0)),
    );
    errors.extend(byzantine_server(program, &methods));
    let settings = settings.clone();
    program.gateway = Some(Gateway {
        settings,
        methods,
        functions,
        stores,
    });
    Ok(errors)
}

/// Warns if the gateway is meant for a cluster that cannot have one.
fn byzantine_server(program: &Program, methods: &[Exposed]) -> Option<Diagnostic> {
    let is_needed = |created: &&Created| {
        let mut all = program.creations.iter();
        let is_exposed = methods.iter().any(|it| it.class == created.class);
        created.is_certain
            || (is_exposed && all.all(|it| it.class != created.class || it.is_byzantine()))
    };
    let mut byzantine = program.creations.iter().filter(|it| it.is_byzantine());
    let message = "a Byzantine cluster cannot serve the HTTP gateway";
    Some(
        Diagnostic::new(NO_CLUSTER, byzantine.find(is_needed)?.span, message)
            .note("this server needs a Byzantine cluster")
            .help("write `model crash`, or remove `[gateway]` from cmsl.toml"),
    )
}

/// Whether a browser would send this text in the header `Origin`.
fn is_origin(text: &str) -> bool {
    let is_plain =
        |it: u8| it.is_ascii_graphic() && !it.is_ascii_uppercase() && !b"/*".contains(&it);
    let is_part = |part: &str| !part.is_empty() && part.bytes().all(is_plain);
    text == "*"
        || text
            .split_once("://")
            .is_some_and(|it| is_part(it.0) && is_part(it.1))
}

/// Returns the store that an entry `blobs/STORE` or `blobs` names.
fn store_in(program: &Program, entry: &str) -> Result<Option<String>, String> {
    let store = match entry.split_once('/') {
        // The patterns of tokens have the form `blobs/STORE/*`.
        Some((BLOBS, store)) if !store.is_empty() => store.strip_suffix("/*").unwrap_or(store),
        None if entry == BLOBS => "*",
        _ => return Ok(None),
    };
    if !program.classes.iter().any(|class| class.is_blob_store) {
        return Err(format!(
            "the program uses no `blob_store`, and `/{BLOBS}` is reserved for those"
        ));
    }
    Ok(Some(store.to_owned()))
}

/// Returns the atomic function that an entry names, unless it names a class or no function.
fn function_in(program: &Program, entry: &str) -> Result<Option<FunctionId>, String> {
    let all = (0..program.functions.len()).map(FunctionId::at);
    let named = Vec::from_iter(all.filter(|&id| {
        let function = program.function(id);
        !function.is_forward && program.qualified(&function.name, function.module) == entry
    }));
    let is_class = || {
        program
            .own_classes()
            .any(|id| program.class_name(id) == entry)
    };
    match named[..] {
        [] => Ok(None),
        _ if is_class() || entry == BLOBS => Ok(None),
        _ if ["ready", "status", "docs"].contains(&entry) => Err(format!(
            "`/{entry}` is a page of the gateway; rename the function"
        )),
        [id] if program.function(id).is_atomic => Ok(Some(id)),
        [_] => Err("only an `atomic` function can be exposed".to_owned()),
        _ => Err("the function is overloaded; rename the others".to_owned()),
    }
}

fn check_function(program: &Program, id: FunctionId) -> Option<Diagnostic> {
    let function = program.function(id);
    let error = |why: String, at: Option<(Span, &str)>, help: &str| {
        let message = format!("`{}` cannot be exposed, because {why}", function.name);
        let error = Diagnostic::new(NOT_EXPOSABLE, function.span, message).help(help);
        Err(Box::new(
            at.into_iter()
                .fold(error, |error, (span, what)| error.label(span, what)),
        ))
    };
    let checked = check_types(program, CallTarget::Function(id), function.result, error);
    checked.err().map(|it| *it)
}

/// Returns the class and the methods that an entry `CLASS` or `CLASS.METHOD` names.
fn methods_in(program: &Program, entry: &str) -> Result<(ClassId, Vec<MethodId>), String> {
    let (name, method) = entry
        .split_once('.')
        .map_or((entry, None), |it| (it.0, Some(it.1)));
    let classes = program.own_classes().map(|id| (id, program.class_name(id)));
    let (servers, others): (Vec<_>, Vec<_>) =
        classes.partition(|it| program.class(it.0).may_be_server);
    let Some(&(class, _)) = servers.iter().find(|it| it.1 == name) else {
        if others.iter().any(|it| it.1 == name) {
            return Err("only a `server class` can be exposed".to_owned());
        }
        if entry.contains('/') {
            return Err(format!(
                "a method is written as `CLASS.METHOD`, and a blob store as `{BLOBS}/STORE`"
            ));
        }
        let known = servers.iter().map(|it| it.1.as_str());
        return Err(format!(
            "there is no server class `{name}`{}",
            advice(name, known.collect())
        ));
    };
    if name == BLOBS {
        return Err(format!(
            "`/{BLOBS}` is reserved for blob stores; rename the class"
        ));
    }
    if program.class(class).is_turns {
        return Err("only CMSL and Rust programs can contend for a turn".to_owned());
    }
    let mut methods = program.public_methods(class);
    let name_of = |id: &MethodId| program.method(*id).name.as_str();
    let known: Vec<&str> = methods.iter().map(name_of).collect();
    methods.retain(|id| method.is_none_or(|method| name_of(id) == method));
    match method {
        _ if !methods.is_empty() => Ok((class, methods)),
        Some(method) => Err(format!(
            "`{name}` has no public method `{method}`{}",
            advice(method, known)
        )),
        None => Err(format!("`{name}` has no public methods")),
    }
}

fn advice(name: &str, known: Vec<&str>) -> String {
    match nearest(name, known.iter().copied()) {
        Some(near) => format!("; did you mean `{near}`?"),
        None if known.is_empty() => String::new(),
        None => format!("; choose from {}", known.join(", ")),
    }
}

fn check(program: &Program, exposed: &Exposed) -> Result<(), Box<Diagnostic>> {
    let method = program.method(exposed.method);
    let class = program.class_name(exposed.class);
    let error = |why: String, at: Option<(Span, &str)>, help: &str| {
        let message = format!("`{class}.{}` cannot be exposed, because {why}", method.name);
        let error = Diagnostic::new(NOT_EXPOSABLE, method.span, message);
        let error = at
            .into_iter()
            .fold(error, |error, (span, what)| error.label(span, what));
        Err(Box::new(error.help(format!(
            "{help}, or list only the other methods in `expose`, as \"{class}.METHOD\""
        ))))
    };
    // Overloads are always exposed together, so only the later ones are reported.
    let mut methods = program.public_methods(exposed.class).into_iter();
    let first = methods.find(|&it| program.method(it).name == method.name);
    if let Some(other) = first.filter(|&it| it != exposed.method) {
        let at = Some((program.method(other).span, "this method has the same name"));
        return error("it is overloaded".to_owned(), at, "rename one of them");
    }
    check_types(
        program,
        CallTarget::Method(exposed.method),
        method.result,
        error,
    )
}

/// `error` takes the reason, a place with its label, and the help.
fn check_types(
    program: &Program,
    target: CallTarget,
    result: Type,
    error: impl Fn(String, Option<(Span, &str)>, &str) -> Result<(), Box<Diagnostic>>,
) -> Result<(), Box<Diagnostic>> {
    let parameters = || program.parameters_of(target).map(|it| it.1);
    let types = || parameters().chain([result]);
    if let Some(ty) = types().find(|&ty| !has_json_form(program, ty)) {
        let why = format!("`{}` has no JSON form", program.show(ty));
        return error(why, None, "use another type");
    }
    for id in program.json_classes(types()) {
        let fields: Vec<_> = program
            .json_fields(id)
            .into_iter()
            .map(|it| program.field(it))
            .collect();
        for (place, field) in fields.iter().enumerate() {
            let (at, owner) = (Some((field.span, "declared here")), program.class_name(id));
            if !has_json_form(program, field.ty) {
                let why = format!(
                    "the attribute `{}` of `{owner}` has no JSON form",
                    field.name
                );
                return error(why, at, "make it private");
            }
            if fields.iter().take(place).any(|it| it.name == field.name) {
                let why = format!("`{owner}` has two public attributes named `{}`", field.name);
                return error(why, at, "rename one of them");
            }
        }
    }
    let objects = program.json_classes(parameters()).into_iter();
    for id in objects.filter(|&id| program.class(id).kind != ClassKind::Server) {
        let mut fields = program.stored_fields(program.class(id)).into_iter();
        if let Some(field) = fields.find(|&it| !program.field(it).is_public) {
            let why = format!(
                "a caller could create an object of class `{}` without its constructor",
                program.class_name(id)
            );
            let at = Some((program.field(field).span, "this attribute is private"));
            return error(
                why,
                at,
                "pass plain values and create the object in the method",
            );
        }
    }
    Ok(())
}

fn has_json_form(program: &Program, ty: Type) -> bool {
    let mut inner = program.types.parts(ty).into_iter();
    match ty {
        Type::Future(_) => false,
        Type::Class(id) => program.class(id).kind != ClassKind::External,
        _ => inner.all(|ty| has_json_form(program, ty)),
    }
}
