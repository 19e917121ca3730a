//! The file `schema.json`, which `cmsl build` writes beside a program.

use super::json::Value;
use super::{Declared, Type};
use crate::status::quoted;
use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::path::Path;

/// The version of the file.
pub const FORMAT: u64 = 1;
/// The file is no longer.
const BYTES_MAX: u64 = 64 << 20;

/// What a program stores and offers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schema {
    /// Its classes, in the order of their numbers.
    pub classes: Vec<Class>,
    /// Its enumerations.
    pub enums: Vec<Enumeration>,
    /// False for a schema of release 0.2.0, which has only the names, attributes and method types
    /// of classes. In such a schema an empty list does not mean that the program had none.
    pub is_complete: bool,
}

/// An enumeration of the program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Enumeration {
    /// Its name in types.
    pub name: String,
    /// The names of its values.
    pub values: Vec<String>,
}

/// An invariant of a class.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Invariant {
    /// The condition as it is written, for people.
    pub text: String,
    /// The fingerprint of the condition and of the code that it uses.
    pub hash: u64,
}

/// A class of the program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Class {
    /// Its name, with its modules.
    pub name: String,
    /// Its former names, the oldest last.
    pub was: Vec<String>,
    /// Whether the state of a server can hold objects of it.
    pub is_stored: bool,
    /// Whether it is a `server class`.
    pub is_server: bool,
    /// The classes that it derives from, the direct base first.
    pub bases: Vec<String>,
    /// Its attributes, those of the bases first.
    pub attributes: Vec<Attribute>,
    /// Its invariants, including those of the bases.
    pub invariants: Vec<Invariant>,
    /// Its public constructors, if it is a server class.
    pub constructors: Vec<Method>,
    /// What others can call, if it is a class of servers.
    pub methods: Vec<Method>,
}

/// An attribute of a class.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attribute {
    /// The class that declares it.
    pub class: String,
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: String,
    /// Its inverse relation, as `class::attribute`.
    pub inverse: Option<String>,
}

/// A public method or constructor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Method {
    /// Its name.
    pub name: String,
    /// The type of its result.
    pub result: String,
    /// The types of its parameters.
    pub parameters: Vec<String>,
    /// The names of its parameters.
    pub names: Vec<String>,
}

impl Schema {
    /// Reads the file.
    ///
    /// # Errors
    /// One line that says why it is of no use, and names it.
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

    /// Reads the text of the file. An editor may have put a byte order mark before it.
    ///
    /// # Errors
    /// What is wrong with it, to be said behind its name.
    pub fn read(bytes: &[u8]) -> Result<Self, String> {
        let none = || "is no schema: `cmsl build` writes one beside the executable".to_owned();
        let text = std::str::from_utf8(bytes).map_err(|_| none())?;
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let value = Value::read(text).ok_or_else(none)?;
        let Some(Value::Number(format)) = value.at("format") else {
            return Err(none());
        };
        let format: u64 = format.parse().map_err(|_| none())?;
        if format > FORMAT {
            return Err(format!(
                "is of format {format}, and this release knows formats up to {FORMAT}"
            ));
        }
        let classes = value.at("classes").and_then(Value::list).ok_or_else(none)?;
        let classes: Option<Vec<Class>> = classes.iter().map(Class::read).collect();
        let enumeration = |value: &Value| {
            let (name, values) = (word(value, "name")?, words(value, "values")?);
            Some(Enumeration { name, values })
        };
        Ok(Self {
            classes: classes.ok_or_else(none)?,
            enums: items(&value, "enums", enumeration).ok_or_else(none)?,
            is_complete: is_true(&value, "complete"),
        })
    }

    /// The text of the file: an attribute a line, so that two versions are easily compared.
    #[must_use]
    pub fn text(&self) -> String {
        let classes: Vec<String> = self.classes.iter().map(Class::text).collect();
        let enums = self.enums.iter().map(|one| {
            let (name, values) = (quoted(&one.name), list(&one.values));
            format!("{{ \"name\": {name}, \"values\": {values} }}")
        });
        format!(
            "{{\n  \"format\": {FORMAT},\n  \"complete\": {},\n  \"classes\": {},\n  \"enums\": {}\n}}\n",
            self.is_complete,
            lines(classes.into_iter(), "  "),
            lines(enums, "  "),
        )
    }
}

impl Attribute {
    /// The same for the rule about stored classes.
    #[must_use]
    pub fn declared(&self) -> Declared<'_> {
        Declared {
            class: &self.class,
            name: &self.name,
            is: &self.ty,
        }
    }

    /// An attribute of this class; an inherited one says whose it is.
    fn read(value: &Value, class: &str) -> Option<Self> {
        let owner = match value.at("class") {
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

    fn text(&self, class: &str) -> String {
        let owner = match self.class == class {
            true => String::new(),
            false => format!(", \"class\": {}", quoted(&self.class)),
        };
        let (name, ty) = (quoted(&self.name), quoted(&self.ty));
        let inverse = self.inverse.as_deref().map(quoted);
        let inverse = inverse.map_or(String::new(), |other| format!(", \"inverse\": {other}"));
        format!("{{ \"name\": {name}, \"type\": {ty}{owner}{inverse} }}")
    }
}

/// A list with one item a line, for a key with this indentation.
fn lines(items: impl Iterator<Item = String>, indent: &str) -> String {
    let items: Vec<String> = items.map(|item| format!("\n{indent}  {item}")).collect();
    match items.is_empty() {
        true => "[]".to_owned(),
        false => format!("[{}\n{indent}]", items.join(",")),
    }
}

fn list(texts: &[String]) -> String {
    let texts: Vec<String> = texts.iter().map(|text| quoted(text)).collect();
    format!("[{}]", texts.join(", "))
}

/// The list under a key that may be missing; none if an item cannot be read.
fn items<T>(value: &Value, key: &str, read: impl Fn(&Value) -> Option<T>) -> Option<Vec<T>> {
    match value.at(key) {
        Some(items) => items.list()?.iter().map(read).collect(),
        None => Some(Vec::new()),
    }
}

fn words(value: &Value, key: &str) -> Option<Vec<String>> {
    items(value, key, as_word)
}

fn is_true(value: &Value, key: &str) -> bool {
    value.at(key) == Some(&Value::Boolean(true))
}

/// A name that can stand in a line of its own.
fn word(value: &Value, key: &str) -> Option<String> {
    as_word(value.at(key)?)
}

fn as_word(value: &Value) -> Option<String> {
    let text = value.text()?;
    let is_word = !text.is_empty() && !text.contains(char::is_control);
    is_word.then(|| text.to_owned())
}

fn ty(value: &Value, key: &str) -> Option<String> {
    word(value, key).filter(|ty| Type::parse(ty).is_some())
}

impl Class {
    /// Its name in states and messages, and in the other keys of the schema.
    #[must_use]
    pub fn stored_name(&self) -> &str {
        self.was.last().unwrap_or(&self.name)
    }

    fn read(value: &Value) -> Option<Self> {
        let attributes = value.at("attributes")?.list()?.iter();
        let methods = value.at("methods")?.list()?.iter();
        let (name, was) = (word(value, "name")?, words(value, "was")?);
        let stored_name = was.last().unwrap_or(&name);
        let attributes = attributes.map(|value| Attribute::read(value, stored_name));
        let invariant = |value: &Value| {
            let text = value.at("text")?.text()?.to_owned();
            let hash = u64::from_str_radix(value.at("hash")?.text()?, 16).ok()?;
            Some(Invariant { text, hash })
        };
        Some(Self {
            is_stored: value.at("stored")? == &Value::Boolean(true),
            is_server: is_true(value, "server"),
            bases: words(value, "bases")?,
            attributes: attributes.collect::<Option<_>>()?,
            invariants: items(value, "invariants", invariant)?,
            constructors: items(value, "constructors", Method::read)?,
            methods: methods.map(Method::read).collect::<Option<_>>()?,
            name,
            was,
        })
    }

    /// Its JSON object. The keys that release 0.2.0 did not write are left out if they are empty.
    fn text(&self) -> String {
        const INDENT: &str = "      ";
        let attributes = self.attributes.iter();
        let attributes = attributes.map(|one| one.text(self.stored_name()));
        let invariants = self.invariants.iter().map(|Invariant { text, hash }| {
            let text = quoted(text);
            format!("{{ \"text\": {text}, \"hash\": \"{hash:016x}\" }}")
        });
        let calls = |calls: &[Method]| lines(calls.iter().map(Method::text), INDENT);
        let optional = |text: String| (text != "[]").then_some(text);
        let keys = [
            ("name", Some(quoted(&self.name))),
            ("was", optional(list(&self.was))),
            ("stored", Some(self.is_stored.to_string())),
            ("server", self.is_server.then(|| true.to_string())),
            ("bases", optional(list(&self.bases))),
            ("attributes", Some(lines(attributes, INDENT))),
            ("invariants", optional(lines(invariants, INDENT))),
            ("constructors", optional(calls(&self.constructors))),
            ("methods", Some(calls(&self.methods))),
        ];
        let keys = keys.into_iter();
        let keys = keys.filter_map(|(key, value)| Some(format!("{INDENT}\"{key}\": {}", value?)));
        format!("{{\n{}\n    }}", keys.collect::<Vec<_>>().join(",\n"))
    }
}

impl Method {
    fn read(value: &Value) -> Option<Self> {
        let parameters = value.at("parameters")?.list()?.iter();
        let parameters = parameters.map(|ty| ty.text().map(str::to_owned));
        Some(Self {
            name: word(value, "name")?,
            result: word(value, "result")?,
            parameters: parameters.collect::<Option<_>>()?,
            names: words(value, "names")?,
        })
    }

    fn text(&self) -> String {
        format!(
            "{{ \"name\": {}, \"result\": {}, \"parameters\": {}, \"names\": {} }}",
            quoted(&self.name),
            quoted(&self.result),
            list(&self.parameters),
            list(&self.names),
        )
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
            is_stored: true,
            is_server: true,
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
        };
        Schema {
            classes: vec![note, store],
            enums: vec![Enumeration {
                name: own("level"),
                values: vec![own("low")],
            }],
            is_complete: true,
        }
    }

    #[test]
    fn what_is_written_is_read_again_also_as_editors_save_it() {
        let text = schema().text();
        assert_eq!(Schema::read(text.as_bytes()), Ok(schema()));
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(Schema::read(saved.as_bytes()), Ok(schema()));
        let more = text.replace("\"format\"", "\"later\": [{}],\n\"format\"");
        assert_eq!(Schema::read(more.as_bytes()), Ok(schema()));
    }

    #[test]
    fn another_file_and_a_newer_format_are_refused_by_name() {
        let newer = schema().text().replace("\"format\": 1", "\"format\": 2");
        let said = Schema::read(newer.as_bytes()).unwrap_err();
        assert_eq!(
            said,
            "is of format 2, and this release knows formats up to 1"
        );
        let text = schema().text();
        for wrong in [
            String::new(),
            "{}".to_owned(),
            "{\"format\": 1}".to_owned(),
            text.replace("list<int>", "list<int>\" \""),
            text.replace("\"total\"", "\"to\\ntal\""),
            text.replace("\"int\"", "\"int[\""),
        ] {
            let said = Schema::read(wrong.as_bytes()).unwrap_err();
            assert!(said.starts_with("is no schema"), "{said}\n{wrong}");
        }
    }
}
