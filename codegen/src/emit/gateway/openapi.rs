//! Writes the OpenAPI 3.1 document of a program's gateway.

use std::collections::BTreeSet;

use super::json::{Json, object};
use super::schemas::{Key, Schemas, Use, any_of, described, paragraph, record, typed, unique};
use super::{Operation, operations};
use crate::ir::{
    CallTarget, ClassId, FunctionId, Gateway, PredefinedClass, Program, Protocol, Type,
};

const ABOUT: &str = "After status 408, 429, 5xx or no response, repeat the request with the same `Idempotency-Key`, at any \
                     host. The method then runs only once. Every other status is final.";
const REGISTER: &str = "A server with `protocol register` takes no `Idempotency-Key`, so a repeated request may run twice.";
const BLOB_WRITE: &str = "It takes no `Idempotency-Key`, so a repeated request may run twice.";

/// The responses other than 200 and 422, with their names and descriptions.
const PROBLEMS: [(u16, &str, &str); 13] = [
    (
        400,
        "bad_request",
        "The request is invalid. `pointer` names the argument, if one is the cause.",
    ),
    (401, "unauthorized", "The token is missing or unknown."),
    (403, "forbidden", "The token does not permit the request."),
    (404, "not_found", "There is no such server or blob."),
    (408, "request_timeout", "The body did not arrive in time."),
    (
        412,
        "condition_failed",
        "The blob does not satisfy `If-Match` or `If-None-Match`.",
    ),
    (413, "too_large", "The request is too large."),
    (
        415,
        "unsupported_media_type",
        "The body has the wrong type or encoding.",
    ),
    (
        416,
        "range_not_satisfiable",
        "The range starts beyond the end of the blob.",
    ),
    (
        429,
        "busy",
        "The gateway is full, or the wait has ended. Repeat the request.",
    ),
    (
        500,
        "no_json_form",
        "The method was executed, but its result has no JSON form.",
    ),
    (
        503,
        "unavailable",
        "The server is unavailable. Repeat the request.",
    ),
    (
        504,
        "outcome_unknown",
        "The request may have been executed. Repeat it to find out.",
    ),
];

/// The receiver that a path names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Server,
    Key,
}

struct Document<'a> {
    program: &'a Program,
    schemas: Schemas<'a>,
    ids: BTreeSet<String>,
}

/// Returns the document, or `None` if the program has no gateway. `name` is that of the program.
#[must_use]
pub fn openapi(program: &Program, name: &str) -> Option<String> {
    let gateway = program.gateway.as_ref()?;
    let mut document = Document {
        program,
        schemas: Schemas::new(program),
        ids: BTreeSet::new(),
    };
    let operations = operations(program, gateway);
    let mut paths: Vec<(String, Json)> = Vec::new();
    for operation in &operations {
        let class = operation.exposed.class;
        if !program.has_only_keys(class) {
            paths.push(document.path(operation, Target::Server));
        }
        if program.may_have_keys(class) {
            paths.push(document.path(operation, Target::Key));
        }
    }
    let raises = (!gateway.functions.is_empty()).then(|| super::Raises::of(program));
    for &(id, is_anonymous) in &gateway.functions {
        let exceptions = raises
            .iter()
            .flat_map(|it| it.of_target(CallTarget::Function(id)));
        paths.push(document.function(id, is_anonymous, exceptions.collect()));
    }
    let classes: BTreeSet<ClassId> = gateway.methods.iter().map(|it| it.class).collect();
    let tag = |id| {
        described(
            object!("name" => program.class_name(id)),
            &program.class(id).documentation,
        )
    };
    let mut tags: Vec<Json> = classes.into_iter().map(tag).collect();
    tags.extend(raises.map(|_| object!("name" => "functions")));
    if !gateway.stores.is_empty() {
        paths.push(("/blobs/{store}/{name}".to_owned(), document.blobs(gateway)));
        tags.push(object!("name" => "blobs"));
    }
    let problem = document.problem();
    let responses = PROBLEMS.map(|(status, name, about)| {
        let seconds = object!("description" => "Seconds to wait.", "schema" => typed("integer"));
        let headers = [429, 503, 504]
            .contains(&status)
            .then(|| object!("Retry-After" => seconds));
        (
            name.to_owned(),
            response(about, "application/problem+json", problem.clone()).with("headers", headers),
        )
    });
    let document = object! {
        "openapi" => "3.1.0",
        "info" => object!("title" => name, "version" => "1", "description" => ABOUT),
        // The paths are relative to the document, which may be served under a prefix.
        "servers" => Json::array([object!("url" => ".")]),
        "security" => Json::array([object!("token" => Json::Array(Vec::new()))]),
        "tags" => Json::Array(tags),
        "paths" => Json::Object(paths),
        "components" => object! {
            "securitySchemes" => object!("token" => object!("type" => "http", "scheme" => "bearer")),
            "responses" => Json::Object(responses.into()),
            "schemas" => document.schemas.finish(),
        },
    };
    Some(format!("{document:#}\n"))
}

fn response(about: &str, media: &str, schema: Json) -> Json {
    object!("description" => about, "content" => object!(media => object!("schema" => schema)))
}

/// Returns `own`, and references to all problems but those in `without`.
fn responses(own: Vec<(u16, Json)>, without: &[u16]) -> Json {
    let problems = PROBLEMS.iter().filter(|it| !without.contains(&it.0));
    let mut all = own;
    all.extend(problems.map(|it| {
        (
            it.0,
            object!("$ref" => format!("#/components/responses/{}", it.1)),
        )
    }));
    all.sort_by_key(|it| it.0);
    Json::Object(all.into_iter().map(|it| (it.0.to_string(), it.1)).collect())
}

fn parameter(name: &str, place: &str, about: &str, schema: Json) -> Json {
    object!("name" => name, "in" => place, "description" => about, "schema" => schema)
        .with("required", (place == "path").then(|| Json::word(true)))
}

fn idempotency_key(is_required: bool) -> Json {
    let schema = object!("type" => "string", "pattern" => "^[!#-~]{1,255}$");
    let about = "A new value, such as a UUID, for each call.";
    parameter("Idempotency-Key", "header", about, schema)
        .with("required", Some(Json::word(is_required)))
}

fn optional_token() -> Json {
    Json::array([object!(), object!("token" => Json::Array(Vec::new()))])
}

fn name_in_path(name: &str, about: &str) -> Json {
    parameter(
        name,
        "path",
        about,
        object!("type" => "string", "minLength" => Json::word(1)),
    )
}

impl Document<'_> {
    /// Returns the members of a request's body, each with its schema and whether it is required.
    fn members<'a>(&mut self, parameters: &[super::Parameter<'a>]) -> Vec<(&'a str, Json, bool)> {
        Vec::from_iter(parameters.iter().map(|(name, ty, default)| {
            // Generators turn the keyword `default` into code, and support it only for some types.
            let about = default.as_ref().map(|it| format!("By default `{it}`."));
            let schema = self.schemas.of(*ty, Use::Argument);
            (*name, schema.with("description", about), default.is_none())
        }))
    }

    fn path(&mut self, operation: &Operation<'_>, target: Target) -> (String, Json) {
        let class = self.program.class_name(operation.exposed.class);
        let name = &self.program.method(operation.exposed.method).name;
        let id = format!("{class}_{name}");
        let members = self.members(&operation.parameters);
        let is_required = members.iter().any(|it| it.2);
        let key = Key::Other(format!("{class}.{name}"));
        let body = (!members.is_empty()).then(|| {
            let schema = self.schemas.define(
                key,
                &format!("{id}_arguments"),
                record(members, Use::Argument),
            );
            let content = object!("application/json" => object!("schema" => schema));
            object!("required" => Json::word(is_required), "content" => content)
        });
        let about = "The key, which has 1 to 1,024 bytes and is neither `.` nor `..`. Its first change creates it.";
        let (mut id, mut parameters, mut receiver) = (id, Vec::new(), "{server}");
        if target == Target::Key {
            if !self.program.has_only_keys(operation.exposed.class) {
                id.push_str("_by_key");
            }
            parameters.push(name_in_path("server_key", about));
            receiver = "{server}/{server_key}";
        }
        let post = self
            .operation(operation, &id, parameters.clone())
            .with("requestBody", body);
        let get = operation.allows_get.then(|| {
            let query = operation.parameters.iter().map(|(name, ty, default)| {
                let ty = super::json::in_query(self.program, *ty).unwrap_or(*ty);
                let schema = self.schemas.of(ty, Use::Result);
                object!("name" => name, "in" => "query", "required" => Json::word(default.is_none()), "schema" => schema)
            });
            let query = parameters.into_iter().chain(query).collect();
            self.operation(operation, &format!("{id}_get"), query)
        });
        (
            format!("/{class}/{receiver}/{name}"),
            object!("post" => post).with("get", get),
        )
    }

    fn operation(&mut self, operation: &Operation<'_>, id: &str, query: Vec<Json>) -> Json {
        let (program, exposed) = (self.program, operation.exposed);
        let method = program.method(exposed.method);
        let own = program.method(program.implementation(exposed.method, exposed.class));
        let mut about =
            Vec::from_iter(paragraph(&own.documentation).or(paragraph(&method.documentation)));
        about.extend(
            own.pre
                .iter()
                .rev()
                .skip(own.waits.into())
                .rev()
                .map(|it| format!("Requires `{}`.", it.text)),
        );
        let mut parameters = vec![name_in_path("server", "The name of the server.")];
        parameters.extend(query);
        let prefer = |about| parameter("Prefer", "header", about, typed("string"));
        if method.reads_only() {
            parameters.push(prefer(
                "With `reads=any`, a server that has `reads any` may answer from an older state.",
            ));
        } else {
            let mut family = program.family(exposed.class).into_iter();
            let is_register =
                family.any(|id| program.class(id).protocols.contains(&Protocol::Register));
            about.extend(is_register.then(|| REGISTER.to_owned()));
            parameters.push(idempotency_key(!is_register));
        }
        if operation.waits {
            about.extend(
                own.pre
                    .last()
                    .filter(|_| own.waits)
                    .map(|it| format!("Waits until `{}`.", it.text)),
            );
            parameters.push(prefer(
                "`wait=N` waits for up to N seconds, at most 300, instead of 25.",
            ));
        }
        let own = self.outcomes(method.result, &operation.exceptions);
        object! {
            "operationId" => unique(id, &mut self.ids),
            "tags" => Json::array([program.class_name(exposed.class)]),
        }
        .with(
            "description",
            (!about.is_empty()).then(|| about.join("\n\n")),
        )
        .with("security", exposed.is_anonymous.then(optional_token))
        .with("parameters", Some(Json::Array(parameters)))
        .with("responses", Some(responses(own, &[412, 416])))
    }

    /// Returns the responses with the statuses 200 and 422.
    fn outcomes(&mut self, result: Type, exceptions: &[ClassId]) -> Vec<(u16, Json)> {
        let mut problems = Vec::from_iter(exceptions.iter().map(|&id| self.exception(id)));
        problems.push(self.problem());
        let raised = "The method raised an exception, or the key belongs to another call. The server is unchanged.";
        let result = self.schemas.of(result, Use::Result);
        vec![
            (200, response("The result.", "application/json", result)),
            (
                422,
                response(raised, "application/problem+json", any_of(problems)),
            ),
        ]
    }

    fn function(
        &mut self,
        id: FunctionId,
        is_anonymous: bool,
        exceptions: Vec<ClassId>,
    ) -> (String, Json) {
        let (program, function) = (self.program, self.program.function(id));
        let name = program.qualified(&function.name, function.module);
        let members = self.members(&super::parameters(program, CallTarget::Function(id)));
        let members = record(members, Use::Argument);
        let schema = self.schemas.define(
            Key::Other(format!("{name} function")),
            &format!("{name}_arguments"),
            members,
        );
        let content = object!("application/json" => object!("schema" => schema));
        let mut about = Vec::from_iter(paragraph(&function.documentation));
        about.extend(
            function
                .pre
                .iter()
                .map(|it| format!("Requires `{}`.", it.text)),
        );
        let own = self.outcomes(function.result, &exceptions);
        let post = object! {
            "operationId" => unique(&name, &mut self.ids),
            "tags" => Json::array(["functions"]),
            "parameters" => Json::array([idempotency_key(true)]),
            "requestBody" => object!("required" => Json::word(true), "content" => content),
            "responses" => responses(own, &[412, 416]),
        }
        .with(
            "description",
            (!about.is_empty()).then(|| about.join("\n\n")),
        )
        .with("security", is_anonymous.then(optional_token));
        (format!("/{name}"), object!("post" => post))
    }

    fn problem(&mut self) -> Json {
        let optional = [("pointer", typed("string"), false)];
        let schema = record(
            problem_members(typed("string")).into_iter().chain(optional),
            Use::Result,
        );
        self.schemas.predefined(
            "problem",
            schema.with("description", Some("An error, as in RFC 9457.")),
        )
    }

    fn exception(&mut self, id: ClassId) -> Json {
        let (program, name) = (self.program, self.program.class_name(id));
        let fields = program.json_fields(id).into_iter();
        let fields =
            fields.filter(|&it| program.field(it).class != PredefinedClass::Exception.id());
        let members: Vec<_> = fields
            .map(|it| self.schemas.member(it, Use::Result))
            .collect();
        let own = [("exception", record(members, Use::Result), true)];
        let title = object!("type" => "string", "const" => &name);
        let schema = record(problem_members(title).into_iter().chain(own), Use::Result);
        let schema = described(schema, &program.class(id).documentation);
        self.schemas.define(
            Key::Other(format!("{name} problem")),
            &format!("{name}_problem"),
            schema,
        )
    }

    fn blobs(&mut self, gateway: &Gateway) -> Json {
        let media = "application/octet-stream";
        let bytes = || object!("type" => "string", "format" => "binary");
        let mut operation = |id: &str, about: String, own, without: &[u16]| {
            object! {
                "operationId" => unique(id, &mut self.ids),
                "tags" => Json::array(["blobs"]),
                "description" => about,
                "responses" => responses(own, without),
            }
        };
        let header = |name, about| parameter(name, "header", about, typed("string"));
        let tagged = |response: Json| {
            let tag = object!("description" => "Changes with every write to the blob.", "schema" => typed("string"));
            response.with("headers", Some(object!("ETag" => tag)))
        };
        let found = vec![
            (200, tagged(response("The blob.", media, bytes()))),
            (206, tagged(response("The range.", media, bytes()))),
            (
                304,
                tagged(object!("description" => "The blob has a tag in `If-None-Match`.")),
            ),
        ];
        let stored = vec![(204, tagged(object!("description" => "The blob is stored.")))];
        let removed = vec![(204, object!("description" => "The blob is removed."))];
        let conditional = |others: Vec<Json>| {
            let conditions = [
                header(
                    "If-Match",
                    "The blob must have one of these tags, or any for `*`.",
                ),
                header(
                    "If-None-Match",
                    "The blob must not have one of these tags, or not exist for `*`.",
                ),
            ];
            Some(Json::array(others.into_iter().chain(conditions)))
        };
        let ranges = vec![
            header("Range", "One range, such as `bytes=0-1023`."),
            header("If-Range", "The whole blob is sent unless it has this tag."),
        ];
        let digest = vec![header(
            "Content-Digest",
            "A checksum of the body, such as `sha-256=:BASE64:`.",
        )];
        let put = format!(
            "Stores a blob of up to {} MiB. It replaces any blob of that name atomically. {BLOB_WRITE}",
            gateway.settings.blob_mib
        );
        let content = object!("content" => object!(media => object!("schema" => bytes())), "required" => Json::word(true));
        let stores = match gateway.stores.iter().any(|it| it == "*") {
            true => "The name of the blob store.".to_owned(),
            false => format!("The name of the blob store: {}.", gateway.stores.join(", ")),
        };
        object! {
            "parameters" => Json::array([name_in_path("store", &stores), name_in_path("name", "The name of the blob.")]),
            "get" => operation("blobs_get", "Reads a blob.".to_owned(), found, &[408, 413, 415, 500])
                .with("parameters", conditional(ranges)),
            "put" => operation("blobs_put", put, stored, &[416, 500])
                .with("parameters", conditional(digest))
                .with("requestBody", Some(content)),
            "delete" => operation("blobs_delete", format!("Removes a blob. {BLOB_WRITE}"), removed, &[408, 413, 415, 416, 500])
                .with("parameters", conditional(Vec::new())),
        }
    }
}

fn problem_members(title: Json) -> [(&'static str, Json, bool); 4] {
    let status = ("status", typed("integer"), true);
    [
        ("type", typed("string"), true),
        ("title", title, true),
        status,
        ("detail", typed("string"), true),
    ]
}
