//! A parsed line of a dump. Unlike `serde_json::Value`, it borrows its strings, and keeps the order of members
//! and the digits of numbers.

use serde_core::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;

/// The only member of a reference to an object.
pub(super) const REFERENCE: &str = "@ref";
/// `jq` may have rounded a number from this size on.
pub(super) const INEXACT: u64 = 1 << 53;

pub(super) type Members<'a> = [(Cow<'a, str>, Json<'a>)];

#[derive(Debug)]
pub(super) enum Json<'a> {
    Null,
    Boolean(bool),
    Number(&'a str),
    Text(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
    /// `{"@ref": NUMBER}`, which one line may contain millions of times.
    Reference(&'a str),
}

/// Quotes the start of a text for a message.
pub(super) fn shown(text: &str) -> String {
    match text.char_indices().nth(60) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

impl<'a> Json<'a> {
    pub fn parse(line: &'a str) -> Result<Self, String> {
        let mut parser = serde_json::Deserializer::from_str(line);
        let json = Parser(&Cell::new(line)).deserialize(&mut parser);
        json.and_then(|json| parser.end().map(|()| json))
            .map_err(|why| {
                let text = why.to_string();
                let what = text.rsplit_once(" at line ").map_or(&*text, |it| it.0);
                format!("invalid JSON in column {}: {what}", why.column())
            })
    }

    pub fn unexpected(&self, expected: &str) -> String {
        format!("expected {expected}, found {self}")
    }

    pub fn text(&self) -> Result<&str, String> {
        match self {
            Self::Text(text) => Ok(text),
            _ => Err(self.unexpected("a string")),
        }
    }

    pub fn boolean(&self) -> Result<bool, String> {
        match self {
            Self::Boolean(value) => Ok(*value),
            _ => Err(self.unexpected("true or false")),
        }
    }

    pub fn items(&self) -> Result<&[Self], String> {
        match self {
            Self::Array(items) => Ok(items),
            _ => Err(self.unexpected("an array")),
        }
    }

    pub fn members(&self) -> Result<&Members<'a>, String> {
        match self {
            Self::Object(members) => Ok(members),
            _ => Err(self.unexpected("an object")),
        }
    }

    /// Accepts a string of digits, or a whole number that no tool can have rounded.
    pub fn whole(&self) -> Option<i128> {
        match self {
            Self::Text(text) => text.parse().ok(),
            Self::Number(text) => {
                let value: f64 = text.parse().ok()?;
                (value.fract() == 0.0 && value.abs() < INEXACT as f64).then_some(value as i128)
            }
            _ => None,
        }
    }

    pub fn integer(&self, least: i128, most: i128) -> Result<i128, String> {
        let value = self.whole().filter(|it| (least..=most).contains(it));
        value.ok_or_else(|| {
            let form = match most >= INEXACT.into() {
                true => ", as a string unless it is below 2^53",
                false => "",
            };
            self.unexpected(&format!("an integer from {least} to {most}{form}"))
        })
    }

    /// Returns the number of an object or a server.
    pub fn id(&self) -> Result<u64, String> {
        Ok(self.integer(0, u64::MAX.into())? as u64)
    }

    /// Returns the members with these names, and refuses all others. A missing member is `null`.
    pub fn fields<const N: usize>(
        &self,
        names: [&'static str; N],
    ) -> Result<[Field<'_, 'a>; N], String> {
        let mut fields = names.map(|name| Field { name, value: None });
        self.fill(&mut fields)?;
        Ok(fields)
    }

    fn fill<'j>(&'j self, fields: &mut [Field<'j, 'a>]) -> Result<(), String> {
        for (name, value) in self.members()? {
            let field = fields.iter_mut().find(|it| it.name == name);
            let field = field.ok_or_else(|| format!("unknown member {}", shown(name)))?;
            if field.value.replace(value).is_some() {
                return Err(format!("{} is given twice", shown(name)));
            }
        }
        Ok(())
    }
}

/// A member of an object whose names are fixed.
#[derive(Clone, Copy)]
pub(super) struct Field<'j, 'a> {
    name: &'static str,
    value: Option<&'j Json<'a>>,
}

impl<'j, 'a> Field<'j, 'a> {
    /// Converts the value, and names the member in an error.
    pub fn read<T>(self, convert: fn(&'j Json<'a>) -> Result<T, String>) -> Result<T, String> {
        convert(self.required()?).map_err(|why| self.blame(&why))
    }

    pub fn optional<T>(
        self,
        convert: fn(&'j Json<'a>) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        match self.value {
            None | Some(Json::Null) => Ok(None),
            Some(_) => self.read(convert).map(Some),
        }
    }

    pub fn required(self) -> Result<&'j Json<'a>, String> {
        let name = self.name;
        self.value.ok_or_else(|| format!("\"{name}\" is missing"))
    }

    pub fn blame(self, why: &str) -> String {
        format!("\"{}\": {why}", self.name)
    }
}

/// Describes the value for a message.
impl fmt::Display for Json<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => value.fmt(f),
            Self::Number(text) => write!(f, "the number {text:.60}"),
            Self::Text(text) => write!(f, "the string {}", shown(text)),
            Self::Array(items) => write!(f, "an array of length {}", items.len()),
            Self::Object(_) => f.write_str("an object"),
            Self::Reference(_) => f.write_str("a reference to an object"),
        }
    }
}

/// Builds a [`Json`]. It holds the part of the line that follows the latest number.
#[derive(Clone, Copy)]
struct Parser<'p, 'a>(&'p Cell<&'a str>);

impl<'a> Parser<'_, 'a> {
    /// Finds the text of the number that the library has just read. Without a cargo feature, which would reach
    /// the user's own crates, the library may get the last bit of a `double` wrong.
    fn number(self) -> Json<'a> {
        let rest = self.0.get();
        let (mut is_quoted, mut is_escaped) = (false, false);
        let start = rest.bytes().position(|byte| {
            let was_escaped = std::mem::take(&mut is_escaped);
            match byte {
                _ if was_escaped => {}
                b'\\' => is_escaped = true,
                b'"' => is_quoted = !is_quoted,
                _ => return !is_quoted && matches!(byte, b'-' | b'0'..=b'9'),
            }
            false
        });
        let rest = &rest[start.unwrap_or(rest.len())..];
        let is_inside = |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
        let (number, rest) = rest.split_at(rest.bytes().take_while(is_inside).count());
        self.0.set(rest);
        Json::Number(number)
    }
}

impl<'a> DeserializeSeed<'a> for Parser<'_, 'a> {
    type Value = Json<'a>;

    fn deserialize<D: Deserializer<'a>>(self, from: D) -> Result<Json<'a>, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'a> Visitor<'a> for Parser<'_, 'a> {
    type Value = Json<'a>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Json<'a>, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json<'a>, E> {
        Ok(Json::Boolean(value))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Json<'a>, E> {
        Ok(self.number())
    }

    fn visit_u64<E>(self, _: u64) -> Result<Json<'a>, E> {
        Ok(self.number())
    }

    fn visit_f64<E>(self, _: f64) -> Result<Json<'a>, E> {
        Ok(self.number())
    }

    fn visit_borrowed_str<E>(self, text: &'a str) -> Result<Json<'a>, E> {
        Ok(Json::Text(text.into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Json<'a>, E> {
        Ok(Json::Text(text.to_owned().into()))
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut from: A) -> Result<Json<'a>, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = from.next_element_seed(self)? {
            items.push(item);
        }
        Ok(Json::Array(items))
    }

    fn visit_map<A: MapAccess<'a>>(self, mut from: A) -> Result<Json<'a>, A::Error> {
        let mut members = Vec::new();
        while let Some((Json::Text(name), value)) = from.next_entry_seed(self, self)? {
            members.push((name, value));
        }
        Ok(match &members[..] {
            [(name, Json::Number(id))] if name == REFERENCE => Json::Reference(id),
            _ => Json::Object(members),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_their_digits_whatever_the_strings_contain() {
        let line = r#"["1\"2\\", -0.0, true, "é-3", 1.7976931348623157e308, {"4": 5E-324}]"#;
        let expected = r#"Array([Text("1\"2\\"), Number("-0.0"), Boolean(true), Text("é-3"), Number("1.7976931348623157e308"), Object([("4", Number("5E-324"))])])"#;
        assert_eq!(format!("{:?}", Json::parse(line).unwrap()), expected);
    }

    #[test]
    fn number_that_may_have_been_rounded_is_no_integer() {
        let whole = |text| Json::parse(text).unwrap().whole();
        assert_eq!(whole("9007199254740991"), Some((1 << 53) - 1));
        assert_eq!(whole("\"9007199254740993\""), Some((1 << 53) + 1));
        assert_eq!(
            ["2.0", "2.5", "9007199254740992"].map(whole),
            [Some(2), None, None]
        );
    }

    #[test]
    fn deep_nesting_is_refused() {
        let why = Json::parse(&"[".repeat(100_000)).unwrap_err();
        assert!(why.contains("recursion limit"), "{why}");
    }
}
