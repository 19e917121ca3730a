//! The parsed JSON of a request. Unlike `serde_json::Value`, it refuses duplicate members and deep
//! nesting, and borrows its strings.

use super::{DEPTH_MAX, push_segment};
use serde_core::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use std::borrow::Cow;
use std::fmt;
use std::sync::LazyLock;

/// Any crate of the program can enable serde_json's feature `arbitrary_precision`. A number that is not a 64-bit
/// integer then arrives as an object with this key.
const NUMBER_KEY: &str = "$serde_json::private::Number";
static HAS_ARBITRARY_PRECISION: LazyLock<bool> =
    LazyLock::new(|| "1e999".parse::<serde_json::Number>().is_ok());

#[derive(Debug)]
pub enum Json<'a> {
    Null,
    Boolean(bool),
    Signed(i64),
    Unsigned(u64),
    Float(f64),
    Text(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    /// Sorted by name.
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
}

/// Quotes the start of a caller's text for a message.
pub fn shown(text: &str) -> String {
    match text.char_indices().nth(60) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

impl<'a> Json<'a> {
    pub fn parse(bytes: &'a [u8]) -> Result<Self, String> {
        let is_wide = |it: &[u8]| it.contains(&0) || it == b"\xff\xfe" || it == b"\xfe\xff";
        if bytes.get(..2).is_some_and(is_wide) {
            return Err("the body is in UTF-16 or UTF-32, but JSON must be in UTF-8".to_owned());
        }
        let text = str::from_utf8(bytes).map_err(|why| {
            format!(
                "the body is not in UTF-8, from byte {} on",
                why.valid_up_to()
            )
        })?;
        let mut parser = serde_json::Deserializer::from_str(text.trim_start_matches('\u{feff}'));
        let json = Nested(0).deserialize(&mut parser);
        let json = json.and_then(|json| parser.end().map(|()| json));
        json.map_err(|why| format!("invalid JSON: {why}"))
    }

    pub fn object(mut members: Vec<(Cow<'a, str>, Self)>) -> Result<Self, String> {
        members.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        match members
            .array_windows()
            .find(|[one, other]| one.0 == other.0)
        {
            Some([(name, _), _]) => Err(format!("{} is given twice", shown(name))),
            None => Ok(Self::Object(members)),
        }
    }

    pub fn member(&self, name: &str) -> Option<&Self> {
        let Self::Object(members) = self else {
            return None;
        };
        let place = members.binary_search_by(|it| (*it.0).cmp(name)).ok()?;
        members.get(place).map(|it| &it.1)
    }

    /// Hashes the value. A number and the string with its digits have the same hash.
    pub fn hash(&self, to: &mut blake3::Hasher) {
        let mut start = |kind: u8, length: usize| {
            to.update(&[kind]).update(&(length as u64).to_le_bytes());
        };
        let text: Cow<'_, str> = match self {
            Self::Null => return start(0, 0),
            Self::Array(items) => {
                start(1, items.len());
                return items.iter().for_each(|it| it.hash(to));
            }
            Self::Object(members) => {
                start(2, members.len());
                return members.iter().for_each(|(name, value)| {
                    Json::Text(Cow::from(&**name)).hash(to);
                    value.hash(to);
                });
            }
            Self::Boolean(value) => value.to_string().into(),
            Self::Signed(value) => value.to_string().into(),
            Self::Unsigned(value) => value.to_string().into(),
            Self::Float(value) => value.to_string().into(),
            Self::Text(text) => Cow::from(&**text),
        };
        start(3, text.len());
        to.update(text.as_bytes());
    }

    /// Appends the JSON Pointer of a value within this one. Returns whether it found the value.
    pub fn locate(&self, target: &Json<'_>, pointer: &mut String) -> bool {
        let length = pointer.len();
        let mut search = |segment: &str, inner: &Self| {
            pointer.truncate(length);
            push_segment(pointer, segment);
            inner.locate(target, pointer)
        };
        match self {
            _ if std::ptr::addr_eq(self, target) => true,
            Self::Array(items) => items
                .iter()
                .zip(0_usize..)
                .any(|it| search(&it.1.to_string(), it.0)),
            Self::Object(members) => members.iter().any(|it| search(&it.0, &it.1)),
            _ => false,
        }
    }
}

/// Describes the value for a message.
impl fmt::Display for Json<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => value.fmt(f),
            Self::Signed(value) => write!(f, "the number {value}"),
            Self::Unsigned(value) => write!(f, "the number {value}"),
            Self::Float(value) => write!(f, "the number {value:?}"),
            Self::Text(text) => write!(f, "the string {}", shown(text)),
            Self::Array(items) => write!(f, "an array of length {}", items.len()),
            Self::Object(_) => f.write_str("an object"),
        }
    }
}

/// Parses a value that is inside this many others.
#[derive(Clone, Copy)]
struct Nested(usize);

impl Nested {
    fn inner<E: de::Error>(self) -> Result<Self, E> {
        let too_deep = || E::custom(format_args!("more than {DEPTH_MAX} levels of nesting"));
        (self.0 < DEPTH_MAX)
            .then_some(Self(self.0 + 1))
            .ok_or_else(too_deep)
    }
}

impl<'a> DeserializeSeed<'a> for Nested {
    type Value = Json<'a>;

    fn deserialize<D: Deserializer<'a>>(self, from: D) -> Result<Json<'a>, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'a> Visitor<'a> for Nested {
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

    fn visit_i64<E>(self, value: i64) -> Result<Json<'a>, E> {
        Ok(Json::Signed(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Json<'a>, E> {
        Ok(Json::Unsigned(value))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Json<'a>, E> {
        Ok(Json::Float(value))
    }

    fn visit_borrowed_str<E>(self, text: &'a str) -> Result<Json<'a>, E> {
        Ok(Json::Text(text.into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Json<'a>, E> {
        Ok(Json::Text(text.to_owned().into()))
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut from: A) -> Result<Json<'a>, A::Error> {
        // By default a vector starts with room for four, which `[[[…]]]` would waste at every level.
        let (inner, mut items) = (self.inner()?, Vec::new());
        while let Some(item) = from.next_element_seed(inner)? {
            items.reserve_exact(usize::from(items.is_empty()));
            items.push(item);
        }
        Ok(Json::Array(items))
    }

    fn visit_map<A: MapAccess<'a>>(self, mut from: A) -> Result<Json<'a>, A::Error> {
        let (inner, mut members) = (self.inner()?, Vec::new());
        while let Some((Json::Text(name), value)) = from.next_entry_seed(inner, inner)? {
            if let Json::Text(digits) = &value
                && name == NUMBER_KEY
                && *HAS_ARBITRARY_PRECISION
            {
                let number = digits.parse().ok().filter(|it: &f64| it.is_finite());
                return number
                    .map(Json::Float)
                    .ok_or_else(|| de::Error::custom("number out of range"));
            }
            members.reserve_exact(usize::from(members.is_empty()));
            members.push((name, value));
        }
        Json::object(members).map_err(de::Error::custom)
    }
}
