//! Reads and writes `schema.json`, which `cmsl build` puts next to the executable. The file
//! describes a program's classes and public methods, so that the `cmsl` command can check whether
//! one version of the program is compatible with another.

use super::{Declared, HttpItem, Type};
use crate::json::{Json, Layout};
use serde_json::Value;
use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::path::Path;

/// The version of the file format.
pub const FORMAT: u64 = 1;
/// Maximum size of the file, in bytes.
const BYTES_MAX: u64 = 64 << 20;
/// Maximum nesting depth of the JSON values in the file.
const DEPTH_MAX: usize = 32;

/// The stored classes and public methods of a program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schema {
    /// The classes, ordered by id.
    pub classes: Vec<Class>,
    /// The enumerations.
    pub enums: Vec<Enumeration>,
    /// The atomic functions.
    pub functions: Vec<Method>,
    /// The interface of the gateway. Empty in a schema of release 0.3.0 or earlier.
    pub http: Vec<HttpItem>,
    /// False for a schema of release 0.2.0, which has only the names, attributes and method types
    /// of classes. In such a schema the other lists are empty, even if the program had bases,
    /// invariants or enumerations.
    pub is_complete: bool,
    /// False for a schema of release 0.3.0 or earlier, whose hosts stored the results of HTTP requests
    /// without their types.
    pub has_typed_results: bool,
}

/// An enumeration of the program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Enumeration {
    /// The name, as it appears in types.
    pub name: String,
    /// The names of the values.
    pub values: Vec<String>,
}

/// An invariant of a class.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Invariant {
    /// The source code of the condition, for messages.
    pub text: String,
    /// The fingerprint of the condition and of the code that it uses.
    pub hash: u64,
}

/// A class of the program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Class {
    /// The name, with its module path.
    pub name: String,
    /// Former names, the oldest last.
    pub was: Vec<String>,
    /// Whether the state of a server can hold objects of this class.
    pub is_stored: bool,
    /// Whether it is a `server class`.
    pub is_server: bool,
    /// Whether atomic blocks of the program call servers of this class.
    pub is_in_blocks: bool,
    /// The protocols other than `executive` with which the program creates servers of this class.
    pub protocols: Vec<String>,
    /// The base classes, the direct base first.
    pub bases: Vec<String>,
    /// The attributes, inherited ones first.
    pub attributes: Vec<Attribute>,
    /// The migrations, inherited ones first. Each has the stored name of its class, and its
    /// [mark](super::migration::Migration::mark).
    pub migrations: Vec<(String, String)>,
    /// The invariants, including inherited ones.
    pub invariants: Vec<Invariant>,
    /// The public constructors of a server class.
    pub constructors: Vec<Method>,
    /// The constructors that keyed servers of the class may run for their keys.
    pub key_constructors: Vec<Method>,
    /// The public methods of a server class.
    pub methods: Vec<Method>,
    /// The methods of a server class for which the program sets timers. Release 0.3.0 did not list them.
    pub timers: Vec<Method>,
}

/// An attribute of a class.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attribute {
    /// The class that declares the attribute.
    pub class: String,
    /// The name of the attribute.
    pub name: String,
    /// The type, in the syntax of [`Type::parse`].
    pub ty: String,
    /// The inverse relation, as `class::attribute`.
    pub inverse: Option<String>,
}

/// A public method or constructor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Method {
    /// The name of the method.
    pub name: String,
    /// The result type.
    pub result: String,
    /// The parameter types.
    pub parameters: Vec<String>,
    /// The parameter names.
    pub names: Vec<String>,
}

impl Schema {
    /// Reads a schema from a file.
    ///
    /// # Errors
    /// A one-line message that names the file, if it is unreadable or not a valid schema.
    pub fn open(path: &Path) -> Result<Self, String> {
        let shown = path.display();
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(BYTES_MAX).read_to_end(&mut bytes))
            .map_err(|why| match why.kind() {
                ErrorKind::NotFound => format!("there is no file {shown}"),
                _ => format!("cannot read {shown}: {why}"),
            })?;
        Self::read(&bytes).map_err(|why| format!("{shown} {why}"))
    }

    /// Parses the contents of the file. Skips a byte order mark, which an editor may have added.
    ///
    /// # Errors
    /// A message such as "is not a schema". The caller puts the name of the file before it.
    pub fn read(bytes: &[u8]) -> Result<Self, String> {
        let none = || "is not a schema: `cmsl build` writes one next to the executable".to_owned();
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let value: Value = serde_json::from_slice(bytes).map_err(|_| none())?;
        if depth(&value) > DEPTH_MAX {
            return Err(none());
        }
        let format = value["format"].as_u64().ok_or_else(none)?;
        if format > FORMAT {
            return Err(format!(
                "has format {format}, but this release supports only formats up to {FORMAT}"
            ));
        }
        let classes = value
            .get("classes")
            .and_then(Value::as_array)
            .ok_or_else(none)?;
        let classes: Option<Vec<Class>> = classes.iter().map(Class::read).collect();
        let enumeration = |value: &Value| {
            let (name, values) = (word(value, "name")?, words(value, "values")?);
            Some(Enumeration { name, values })
        };
        Ok(Self {
            classes: classes.ok_or_else(none)?,
            enums: items(&value, "enums", enumeration).ok_or_else(none)?,
            functions: items(&value, "functions", Method::read).ok_or_else(none)?,
            http: items(&value, "http", HttpItem::read).ok_or_else(none)?,
            is_complete: is_true(&value, "complete"),
            has_typed_results: is_true(&value, "typed_results"),
        })
    }

    /// Returns the contents of the file. Each attribute and method has its own line, so that diffs
    /// are readable.
    #[must_use]
    pub fn text(&self) -> String {
        let classes = self.classes.iter().map(Class::to_json);
        let enums = self.enums.iter().map(|Enumeration { name, values }| {
            Json::object([("name", name.into()), ("values", Json::array(values))]).on_one_line()
        });
        let mut schema = vec![
            ("format", FORMAT.into()),
            ("complete", self.is_complete.into()),
            ("typed_results", self.has_typed_results.into()),
            ("classes", Json::array(classes)),
            ("enums", Json::array(enums)),
        ];
        if !self.functions.is_empty() {
            schema.push((
                "functions",
                Json::array(self.functions.iter().map(Method::to_json)),
            ));
        }
        if !self.http.is_empty() {
            schema.push(("http", Json::array(self.http.iter().map(HttpItem::to_json))));
        }
        Json::Object(schema).render(Layout::Indented) + "\n"
    }
}

impl Attribute {
    /// Borrows the attribute in the form that [`steps`](super::steps) takes.
    #[must_use]
    pub fn declared(&self) -> Declared<'_> {
        Declared {
            class: &self.class,
            name: &self.name,
            is: &self.ty,
        }
    }

    /// Reads an attribute of `class`. Only an inherited attribute has the key `class`.
    fn read(value: &Value, class: &str) -> Option<Self> {
        let owner = match value.get("class") {
            Some(_) => word(value, "class")?,
            None => class.to_owned(),
        };
        Some(Self {
            class: owner,
            name: word(value, "name")?,
            ty: ty(value, "type")?,
            inverse: word(value, "inverse"),
        })
    }

    fn to_json(&self, class: &str) -> Json {
        let mut fields = vec![
            ("name", self.name.as_str().into()),
            ("type", self.ty.as_str().into()),
        ];
        if self.class != class {
            fields.push(("class", self.class.as_str().into()));
        }
        if let Some(inverse) = &self.inverse {
            fields.push(("inverse", inverse.into()));
        }
        Json::Object(fields).on_one_line()
    }
}

/// Returns the nesting depth of a value. `serde_json` limits it to 128, which bounds the recursion.
fn depth(value: &Value) -> usize {
    let deepest = match value {
        Value::Array(items) => items.iter().map(depth).max(),
        Value::Object(fields) => fields.values().map(depth).max(),
        _ => None,
    };
    1 + deepest.unwrap_or(0)
}

/// Reads the array under an optional key. Returns `None` if an item is invalid.
pub(super) fn items<T>(
    value: &Value,
    key: &str,
    read: impl Fn(&Value) -> Option<T>,
) -> Option<Vec<T>> {
    match value.get(key) {
        Some(items) => items.as_array()?.iter().map(read).collect(),
        None => Some(Vec::new()),
    }
}

fn words(value: &Value, key: &str) -> Option<Vec<String>> {
    items(value, key, as_word)
}

pub(super) fn is_true(value: &Value, key: &str) -> bool {
    value.get(key) == Some(&Value::Bool(true))
}

/// Reads a name: a non-empty string without control characters, so that it fits on one line.
pub(super) fn word(value: &Value, key: &str) -> Option<String> {
    as_word(value.get(key)?)
}

fn as_word(value: &Value) -> Option<String> {
    let text = value.as_str()?;
    let is_word = !text.is_empty() && !text.contains(char::is_control);
    is_word.then(|| text.to_owned())
}

pub(super) fn ty(value: &Value, key: &str) -> Option<String> {
    word(value, key).filter(|ty| Type::parse(ty).is_some())
}

impl Class {
    /// Returns the oldest name of the class. Stored states, wire messages and the other keys of the
    /// schema use it.
    #[must_use]
    pub fn stored_name(&self) -> &str {
        self.was.last().unwrap_or(&self.name)
    }

    fn read(value: &Value) -> Option<Self> {
        let attributes = value.get("attributes")?.as_array()?.iter();
        let methods = value.get("methods")?.as_array()?.iter();
        let (name, was) = (word(value, "name")?, words(value, "was")?);
        let stored_name = was.last().unwrap_or(&name);
        let attributes = attributes.map(|value| Attribute::read(value, stored_name));
        let invariant = |value: &Value| {
            let text = value.get("text")?.as_str()?.to_owned();
            let hash = u64::from_str_radix(value.get("hash")?.as_str()?, 16).ok()?;
            Some(Invariant { text, hash })
        };
        let migration = |value: &Value| Some((word(value, "class")?, word(value, "name")?));
        Some(Self {
            migrations: items(value, "migrations", migration)?,
            is_stored: value.get("stored")? == &Value::Bool(true),
            is_server: is_true(value, "server"),
            is_in_blocks: is_true(value, "in_blocks"),
            protocols: words(value, "protocols")?,
            bases: words(value, "bases")?,
            attributes: attributes.collect::<Option<_>>()?,
            invariants: items(value, "invariants", invariant)?,
            constructors: items(value, "constructors", Method::read)?,
            key_constructors: items(value, "key_constructors", Method::read)?,
            timers: items(value, "timers", Method::read)?,
            methods: methods.map(Method::read).collect::<Option<_>>()?,
            name,
            was,
        })
    }

    /// Returns the JSON object of the class. Keys added after release 0.2.0 are omitted when empty.
    fn to_json(&self) -> Json {
        let attributes = self.attributes.iter();
        let attributes = attributes.map(|attribute| attribute.to_json(self.stored_name()));
        let invariants = self.invariants.iter().map(|Invariant { text, hash }| {
            let hash = format!("{hash:016x}");
            Json::object([("text", text.into()), ("hash", hash.into())]).on_one_line()
        });
        let migrations = self.migrations.iter().map(|(class, name)| {
            Json::object([("class", class.into()), ("name", name.into())]).on_one_line()
        });
        let names = |names: &[String]| Json::array(names).on_one_line();
        let calls = |calls: &[Method]| Json::array(calls.iter().map(Method::to_json));
        // Each key, whether it is written, and its value.
        let fields = [
            ("name", true, self.name.as_str().into()),
            ("was", !self.was.is_empty(), names(&self.was)),
            ("stored", true, self.is_stored.into()),
            ("server", self.is_server, true.into()),
            ("in_blocks", self.is_in_blocks, true.into()),
            (
                "protocols",
                !self.protocols.is_empty(),
                names(&self.protocols),
            ),
            ("bases", !self.bases.is_empty(), names(&self.bases)),
            (
                "key_constructors",
                !self.key_constructors.is_empty(),
                calls(&self.key_constructors),
            ),
            ("attributes", true, Json::array(attributes)),
            (
                "migrations",
                !self.migrations.is_empty(),
                Json::array(migrations),
            ),
            (
                "invariants",
                !self.invariants.is_empty(),
                Json::array(invariants),
            ),
            (
                "constructors",
                !self.constructors.is_empty(),
                calls(&self.constructors),
            ),
            ("methods", true, calls(&self.methods)),
            ("timers", !self.timers.is_empty(), calls(&self.timers)),
        ];
        let written = fields.into_iter().filter(|(_, is_written, _)| *is_written);
        Json::Object(written.map(|(key, _, value)| (key, value)).collect())
    }
}

impl Method {
    fn read(value: &Value) -> Option<Self> {
        let parameters = value.get("parameters")?.as_array()?.iter();
        let parameters = parameters.map(|ty| ty.as_str().map(str::to_owned));
        Some(Self {
            name: word(value, "name")?,
            result: word(value, "result")?,
            parameters: parameters.collect::<Option<_>>()?,
            names: words(value, "names")?,
        })
    }

    fn to_json(&self) -> Json {
        Json::object([
            ("name", self.name.as_str().into()),
            ("result", self.result.as_str().into()),
            ("parameters", Json::array(&self.parameters)),
            ("names", Json::array(&self.names)),
        ])
        .on_one_line()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema() -> Schema {
        let own = |text: &str| text.to_owned();
        let attribute = |class: &str, name: &str, ty: &str| Attribute {
            class: own(class),
            name: own(name),
            ty: own(ty),
            inverse: (name == "total").then(|| own("a::note::of")),
        };
        let method = Method {
            name: own("put"),
            result: own("void"),
            parameters: vec![own("string"), own("list<int>")],
            names: vec![own("key"), own("values")],
        };
        let note = Class {
            name: own("a::note"),
            ..Class::default()
        };
        let store = Class {
            name: own("store"),
            was: vec![own("shop")],
            migrations: vec![(own("shop"), own("split(owner)"))],
            is_stored: true,
            is_server: true,
            is_in_blocks: true,
            key_constructors: vec![Method {
                name: "store".to_owned(),
                result: "void".to_owned(),
                ..Method::default()
            }],
            protocols: vec![own("logical")],
            bases: vec![own("base")],
            invariants: vec![Invariant {
                text: own("name != \"\t\""),
                hash: u64::MAX,
            }],
            constructors: vec![method.clone()],
            attributes: vec![
                attribute("base", "total", "int"),
                attribute("shop", "met", "level {low}"),
            ],
            methods: vec![method],
            timers: Vec::new(),
        };
        Schema {
            classes: vec![note, store],
            enums: vec![Enumeration {
                name: own("level"),
                values: vec![own("low")],
            }],
            functions: Vec::new(),
            http: Vec::new(),
            is_complete: true,
            has_typed_results: true,
        }
    }

    #[test]
    fn schema_round_trips_even_with_bom_crlf_or_unknown_keys() {
        let text = schema().text();
        assert_eq!(Schema::read(text.as_bytes()), Ok(schema()));
        let functions = schema().classes.remove(1).methods;
        let with_functions = Schema {
            functions,
            ..schema()
        };
        assert_eq!(
            Schema::read(with_functions.text().as_bytes()),
            Ok(with_functions)
        );
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(Schema::read(saved.as_bytes()), Ok(schema()));
        let more = text.replace("\"format\"", "\"later\": [{}],\n\"format\"");
        assert_eq!(Schema::read(more.as_bytes()), Ok(schema()));
    }

    /// Users keep the file under version control, so a new release must not reformat it.
    #[test]
    fn layout_is_stable() {
        let expected = r#"{
  "format": 1,
  "complete": true,
  "typed_results": true,
  "classes": [
    {
      "name": "a::note",
      "stored": false,
      "attributes": [],
      "methods": []
    },
    {
      "name": "store",
      "was": ["shop"],
      "stored": true,
      "server": true,
      "in_blocks": true,
      "protocols": ["logical"],
      "bases": ["base"],
      "key_constructors": [
        { "name": "store", "result": "void", "parameters": [], "names": [] }
      ],
      "attributes": [
        { "name": "total", "type": "int", "class": "base", "inverse": "a::note::of" },
        { "name": "met", "type": "level {low}" }
      ],
      "migrations": [
        { "class": "shop", "name": "split(owner)" }
      ],
      "invariants": [
        { "text": "name != \"\u0009\"", "hash": "ffffffffffffffff" }
      ],
      "constructors": [
        { "name": "put", "result": "void", "parameters": ["string", "list<int>"], "names": ["key", "values"] }
      ],
      "methods": [
        { "name": "put", "result": "void", "parameters": ["string", "list<int>"], "names": ["key", "values"] }
      ]
    }
  ],
  "enums": [
    { "name": "level", "values": ["low"] }
  ]
}
"#;
        assert_eq!(schema().text(), expected);
    }

    #[test]
    fn invalid_files_and_newer_formats_are_rejected() {
        let newer = schema().text().replace("\"format\": 1", "\"format\": 2");
        let said = Schema::read(newer.as_bytes()).unwrap_err();
        assert_eq!(
            said,
            "has format 2, but this release supports only formats up to 1"
        );
        let text = schema().text();
        let too_deep = "[".repeat(DEPTH_MAX) + &"]".repeat(DEPTH_MAX);
        for wrong in [
            String::new(),
            "{}".to_owned(),
            "[".repeat(100_000),
            text.replace("\"complete\": true", &format!("\"later\": {too_deep}")),
            "{\"format\": 1}".to_owned(),
            text.replace("list<int>", "list<int>\" \""),
            text.replace("\"total\"", "\"to\\ntal\""),
            text.replace("\"int\"", "\"int[\""),
        ] {
            let said = Schema::read(wrong.as_bytes()).unwrap_err();
            assert!(said.starts_with("is not a schema"), "{said}\n{wrong}");
        }
    }
}
