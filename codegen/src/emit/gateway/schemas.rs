//! The JSON Schemas of CMSL types, for the OpenAPI document.
//!
//! A class has one schema for arguments and one for results. In results every attribute is required,
//! because generated clients would otherwise read an `@ref` as an empty object.

use std::collections::{BTreeMap, BTreeSet};

use super::json::{self, Json, is_scalar, object};
use super::{is_cyclic, is_tagged};
use crate::ir::{ClassId, ClassKind, EnumId, FieldId, Program, Type};

/// The largest integer that every JSON parser reads exactly.
const EXACT_MAX: i128 = (1 << 53) - 1;

/// The place in which a value occurs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Use {
    Argument,
    Result,
}

/// The subject of a named schema.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Class(ClassId, Use),
    Enum(EnumId),
    Other(String),
}

/// The named schemas of a document.
pub(super) struct Schemas<'a> {
    program: &'a Program,
    names: BTreeMap<Key, String>,
    taken: BTreeSet<String>,
    /// The classes whose schemas have been named but not written.
    open: Vec<(ClassId, Use)>,
    written: BTreeMap<String, Json>,
}

pub(super) fn typed(name: &str) -> Json {
    object!("type" => name)
}

fn pattern(pattern: &str, example: &str) -> Json {
    object!("type" => "string", "pattern" => pattern, "examples" => Json::array([example]))
}

fn integer((least, most): (i128, i128)) -> Json {
    object!("type" => "integer", "minimum" => Json::word(least), "maximum" => Json::word(most))
}

pub(super) fn any_of(schemas: impl IntoIterator<Item = Json>) -> Json {
    object!("anyOf" => Json::array(schemas))
}

/// Returns the schema of an object. Each member has a name, a schema and whether it is required.
pub(super) fn record<'m>(
    members: impl IntoIterator<Item = (&'m str, Json, bool)>,
    place: Use,
) -> Json {
    let members: Vec<_> = members.into_iter().collect();
    let required: Vec<Json> = members
        .iter()
        .filter(|it| it.2)
        .map(|it| it.0.into())
        .collect();
    let properties = members.into_iter().map(|it| (it.0.to_owned(), it.1));
    object!("type" => "object", "properties" => Json::Object(properties.collect()))
        .with(
            "required",
            (!required.is_empty()).then_some(Json::Array(required)),
        )
        // A later version of the program may add members to results.
        .with(
            "additionalProperties",
            (place == Use::Argument).then(|| Json::word(false)),
        )
}

pub(super) fn described(schema: Json, documentation: &[String]) -> Json {
    schema.with("description", paragraph(documentation))
}

pub(super) fn paragraph(documentation: &[String]) -> Option<String> {
    let lines = documentation
        .iter()
        .map(|it| it.strip_prefix(' ').unwrap_or(it));
    Some(lines.collect::<Vec<_>>().join("\n")).filter(|it| !it.trim().is_empty())
}

/// Returns a name that differs from the taken ones in more than case and underscores, which client
/// generators change.
pub(super) fn unique(name: &str, taken: &mut BTreeSet<String>) -> String {
    let name = name.replace("::", "_");
    let mut candidates =
        std::iter::once(name.clone()).chain((2..).map(|it| format!("{name}_{it}")));
    let free = candidates.find(|it| taken.insert(it.replace('_', "").to_lowercase()));
    free.unwrap_or(name)
}

impl<'a> Schemas<'a> {
    pub fn new(program: &'a Program) -> Self {
        Self {
            program,
            names: BTreeMap::new(),
            taken: BTreeSet::new(),
            open: Vec::new(),
            written: BTreeMap::new(),
        }
    }

    fn reference(&mut self, key: Key, name: &str) -> (String, Json) {
        let name = self
            .names
            .entry(key)
            .or_insert_with(|| unique(name, &mut self.taken));
        (
            name.clone(),
            object!("$ref" => format!("#/components/schemas/{name}")),
        )
    }

    /// Adds a named schema, and returns a reference to it.
    pub fn define(&mut self, key: Key, name: &str, schema: Json) -> Json {
        let (name, reference) = self.reference(key, name);
        self.written.insert(name, schema);
        reference
    }

    pub fn predefined(&mut self, name: &str, schema: Json) -> Json {
        self.define(Key::Other(name.to_owned()), &format!("cmsl_{name}"), schema)
    }

    pub fn finish(mut self) -> Json {
        while let Some((id, place)) = self.open.pop() {
            let schema = described(
                self.object(id, place),
                &self.program.class(id).documentation,
            );
            self.define(Key::Class(id, place), "", schema);
        }
        Json::Object(self.written.into_iter().collect())
    }

    pub fn of(&mut self, ty: Type, place: Use) -> Json {
        let program = self.program;
        let base64 = || object!("type" => "string", "contentEncoding" => "base64");
        let or_number = |text: Json, (least, most): (i128, i128)| match place {
            Use::Argument => any_of([text, integer((least.max(-EXACT_MAX), most.min(EXACT_MAX)))]),
            Use::Result => text,
        };
        match ty {
            Type::Boolean => typed("boolean"),
            Type::Long => or_number(pattern("^-?[0-9]{1,19}$", "0"), (i128::MIN, i128::MAX)),
            Type::UnsignedLong | Type::Timer => {
                or_number(pattern("^[0-9]{1,20}$", "0"), (0, i128::MAX))
            }
            Type::Decimal => or_number(
                match place {
                    Use::Argument => {
                        pattern("^-?[0-9]+(\\.[0-9]+)?([eE][-+]?[0-9]{1,2})?$", "0.00")
                    }
                    Use::Result => pattern("^-?[0-9]+(\\.[0-9]+)?$", "0.00"),
                },
                (i128::MIN, i128::MAX),
            ),
            _ if let Some(range) = ty.integer_range() => integer(range),
            Type::Float | Type::Double => {
                let names = Json::array(["NaN", "Infinity", "-Infinity"]);
                let others =
                    self.predefined("non_finite", object!("type" => "string", "enum" => names));
                any_of([typed("number"), others])
            }
            Type::Char => {
                object!("type" => "string", "minLength" => Json::word(1), "maxLength" => Json::word(1))
            }
            Type::String | Type::Host => typed("string"),
            Type::Bytes => base64(),
            Type::List(id) if program.types.at(id) == Type::Octet => base64(),
            Type::Date => object!("type" => "string", "format" => "date"),
            Type::Timestamp => object!("type" => "string", "format" => "date-time"),
            // The format `time` requires an offset.
            Type::Time => pattern(
                "^[0-2][0-9]:[0-5][0-9]:[0-5][0-9](\\.[0-9]{1,9})?$",
                "08:30:00",
            ),
            Type::Interval => pattern("^-?[0-9]+(\\.[0-9]{1,9})?s$", "1.5s"),
            Type::Error => {
                let members = [
                    ("code", self.of(Type::Int, place), true),
                    ("message", typed("string"), true),
                ];
                self.predefined("error", record(members, Use::Argument))
            }
            Type::Blob => {
                let members = ["store", "name"].map(|it| (it, name_schema(place), true));
                let name = if place == Use::Argument {
                    "blob_input"
                } else {
                    "blob"
                };
                any_of([self.predefined(name, record(members, place)), typed("null")])
            }
            Type::Enum(id) => self.enumeration(id),
            Type::Class(id) => self.family(id, place),
            Type::Keyed(_) => {
                let server = record([("name", name_schema(place), true)], place);
                any_of([
                    server.with("description", Some("A keyed server.")),
                    typed("null"),
                ])
            }
            Type::Map(key, value) => {
                self.map(program.types.at(key), program.types.at(value), place)
            }
            Type::Set(id) | Type::Bag(id) | Type::List(id) | Type::Array(id) => {
                object!("type" => "array", "items" => self.of(program.types.at(id), place))
            }
            Type::Optional(id) => any_of([self.of(program.types.at(id), place), typed("null")]),
            Type::Tuple(id) => {
                let elements = program.types.tuple(id);
                let schemas = Json::array(elements.iter().map(|it| self.of(*it, place)));
                let length = || Json::word(elements.len());
                object!("type" => "array", "prefixItems" => schemas, "minItems" => length(), "maxItems" => length())
            }
            _ => typed("null"),
        }
    }

    fn enumeration(&mut self, id: EnumId) -> Json {
        let item = self.program.enumeration(id);
        let mut text = Vec::from_iter(paragraph(&item.documentation));
        let values = item.variants.iter();
        text.extend(values.filter_map(|it| {
            Some(format!(
                "\n- `{}`: {}",
                it.name,
                paragraph(&it.documentation)?
            ))
        }));
        let names = Json::array(item.variants.iter().map(|it| &it.name));
        let schema = described(object!("type" => "string", "enum" => names), &text);
        self.define(
            Key::Enum(id),
            &self.program.qualified(&item.name, item.module),
            schema,
        )
    }

    fn map(&mut self, key: Type, value: Type, place: Use) -> Json {
        let value = self.of(value, place);
        if !is_scalar(self.program, key) {
            let entry = record(
                [("key", self.of(key, place), true), ("value", value, true)],
                place,
            );
            return object!("type" => "array", "items" => entry);
        }
        let keys = match key {
            Type::Boolean => Some(object!("enum" => Json::array(["false", "true"]))),
            Type::Decimal => Some(self.of(key, Use::Result)),
            _ if key.is_integer() || key == Type::Timer => Some(object!("pattern" => "^-?[0-9]+$")),
            Type::String | Type::Host | Type::Float | Type::Double => None,
            _ => Some(self.of(key, place)),
        };
        object!("type" => "object", "additionalProperties" => value).with("propertyNames", keys)
    }

    /// Returns the schema of a reference.
    fn family(&mut self, id: ClassId, place: Use) -> Json {
        let family = self.program.family(id);
        let mut options: Vec<Json> = family.iter().map(|&id| self.class(id, place)).collect();
        if place == Use::Result && family.iter().any(|&id| is_cyclic(self.program, id)) {
            let about = "An object that occurs earlier in the same document, as a JSON Pointer.";
            let schema =
                record([("@ref", typed("string"), true)], place).with("description", Some(about));
            options.insert(0, self.predefined("ref", schema));
        }
        any_of(options.into_iter().chain([typed("null")]))
    }

    fn class(&mut self, id: ClassId, place: Use) -> Json {
        let key = Key::Class(id, place);
        if !self.names.contains_key(&key) {
            self.open.push((id, place));
        }
        let suffix = if place == Use::Argument { "_input" } else { "" };
        self.reference(key, &(self.program.class_name(id) + suffix))
            .1
    }

    fn object(&mut self, id: ClassId, place: Use) -> Json {
        let (program, class) = (self.program, self.program.class(id));
        let tag = object!("type" => "string", "const" => program.class_name(id));
        let tag = ("@class", tag, place == Use::Result || class.base.is_some());
        let mut members = Vec::from_iter(is_tagged(program, id).then_some(tag));
        if class.kind == ClassKind::Server {
            members.push(("name", name_schema(place), true));
            let key = typed("string").with("description", Some("Present if the server is keyed."));
            members.extend(program.may_have_keys(id).then_some(("key", key, false)));
        }
        members.extend(
            program
                .json_fields(id)
                .into_iter()
                .map(|it| self.member(it, place)),
        );
        record(members, place)
    }

    pub fn member(&mut self, id: FieldId, place: Use) -> (&'a str, Json, bool) {
        let field = self.program.field(id);
        let length = field
            .length
            .filter(|_| place == Use::Argument)
            .map(Json::word);
        let schema = self
            .of(field.ty, place)
            .with("minItems", length.clone())
            .with("maxItems", length);
        let mut about = field.documentation.clone();
        let initial = json::initial(self.program, id).filter(|_| place == Use::Argument);
        about.extend(initial.map(|it| format!("By default `{it}`.")));
        (
            &field.name,
            described(schema, &about),
            place == Use::Result || json::is_required(self.program, id),
        )
    }
}

/// Returns the schema of the name of a server or a blob, which a result may lack.
fn name_schema(place: Use) -> Json {
    match place {
        Use::Argument => typed("string"),
        Use::Result => object!("type" => Json::array(["string", "null"])),
    }
}
