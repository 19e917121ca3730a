//! JSON output with a fixed key order and fixed number formats, written by `serde_json`.
//!
//! Scripts search the output as text, so its exact form is part of the interface.
//! `serde_json::Value` sorts keys and chooses the number of decimals itself. The cargo features
//! that change this would also change `serde_json` for every other crate in the user's program.
//! [`Json`] is therefore a small ordered tree that implements `Serialize`.

use serde_core::{Serialize, Serializer};
use serde_json::ser::{CharEscape, CompactFormatter, Formatter};
use std::io::{self, Write};

/// A JSON value to be written.
pub enum Json {
    Null,
    Boolean(bool),
    Integer(u64),
    String(String),
    Array(Vec<Json>),
    /// Keys are written in this order.
    Object(Vec<(&'static str, Json)>),
    /// Valid JSON that is already formatted.
    Formatted(String),
}

/// The white space in the output.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// `{"a":[1,2]}`
    Compact,
    /// `{ "a": [1, 2] }`
    Spaced,
    /// One item per line, indented by two spaces per level.
    Indented,
}

impl Json {
    pub fn object(fields: impl Into<Vec<(&'static str, Self)>>) -> Self {
        Self::Object(fields.into())
    }

    pub fn array(items: impl IntoIterator<Item = impl Into<Self>>) -> Self {
        Self::Array(items.into_iter().map(Into::into).collect())
    }

    /// Returns a number with exactly `decimals` digits after the point. `value` must be finite.
    pub fn fixed(value: f64, decimals: usize) -> Self {
        Self::Formatted(format!("{value:.decimals$}"))
    }

    /// Keeps this value on one line within an indented document.
    pub(crate) fn on_one_line(&self) -> Self {
        Self::Formatted(self.render(Layout::Spaced))
    }

    pub fn render(&self, layout: Layout) -> String {
        let style = Style {
            layout,
            depth: 0,
            is_empty: false,
        };
        let mut serializer = serde_json::Serializer::with_formatter(Vec::new(), style);
        self.serialize(&mut serializer)
            .expect("all keys are strings, and writing to memory cannot fail");
        String::from_utf8(serializer.into_inner()).expect("JSON is UTF-8")
    }
}

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => to.serialize_unit(),
            Self::Boolean(value) => to.serialize_bool(*value),
            Self::Integer(value) => to.serialize_u64(*value),
            Self::String(value) => to.serialize_str(value),
            Self::Array(items) => to.collect_seq(items),
            Self::Object(fields) => to.collect_map(fields.iter().map(|(key, value)| (key, value))),
            // `Style::write_byte_array` copies these bytes to the output.
            Self::Formatted(json) => to.serialize_bytes(json.as_bytes()),
        }
    }
}

macro_rules! conversions {
    ($($ty:ty => $variant:ident),*) => {$(
        impl From<$ty> for Json {
            fn from(value: $ty) -> Self {
                Self::$variant(value.into())
            }
        }
    )*};
}

conversions!(bool => Boolean, u32 => Integer, u64 => Integer, &str => String, String => String, &String => String);

impl<T: Into<Self>> From<Option<T>> for Json {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// The `serde_json` formatter that implements a [`Layout`].
struct Style {
    layout: Layout,
    depth: usize,
    /// Whether the innermost open array or object has no items yet.
    is_empty: bool,
}

impl Style {
    fn open<W: ?Sized + Write>(&mut self, to: &mut W, bracket: &[u8]) -> io::Result<()> {
        self.depth += 1;
        self.is_empty = true;
        to.write_all(bracket)
    }

    /// Starts an item. `padding` precedes the first item in the spaced layout.
    fn item<W: ?Sized + Write>(&mut self, to: &mut W, padding: &[u8]) -> io::Result<()> {
        if std::mem::take(&mut self.is_empty) {
            return self.space(to, padding);
        }
        to.write_all(b",")?;
        self.space(to, b" ")
    }

    /// Ends an array or object. `padding` follows the last item in the spaced layout.
    fn close<W: ?Sized + Write>(
        &mut self,
        to: &mut W,
        padding: &[u8],
        bracket: &[u8],
    ) -> io::Result<()> {
        self.depth -= 1;
        if !std::mem::take(&mut self.is_empty) {
            self.space(to, padding)?;
        }
        to.write_all(bracket)
    }

    fn space<W: ?Sized + Write>(&self, to: &mut W, spaced: &[u8]) -> io::Result<()> {
        match self.layout {
            Layout::Compact => Ok(()),
            Layout::Spaced => to.write_all(spaced),
            Layout::Indented => write!(to, "\n{}", "  ".repeat(self.depth)),
        }
    }
}

impl Formatter for Style {
    fn begin_array<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        self.open(to, b"[")
    }

    fn begin_array_value<W: ?Sized + Write>(&mut self, to: &mut W, _: bool) -> io::Result<()> {
        self.item(to, b"")
    }

    fn end_array<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        self.close(to, b"", b"]")
    }

    fn begin_object<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        self.open(to, b"{")
    }

    fn begin_object_key<W: ?Sized + Write>(&mut self, to: &mut W, _: bool) -> io::Result<()> {
        self.item(to, b" ")
    }

    fn begin_object_value<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        match self.layout {
            Layout::Compact => to.write_all(b":"),
            Layout::Spaced | Layout::Indented => to.write_all(b": "),
        }
    }

    fn end_object<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        self.close(to, b" ", b"}")
    }

    fn write_byte_array<W: ?Sized + Write>(&mut self, to: &mut W, json: &[u8]) -> io::Result<()> {
        to.write_all(json)
    }

    /// Writes every control character except the line feed as `\u00XX`, because earlier releases
    /// did and the output must not change.
    fn write_char_escape<W: ?Sized + Write>(
        &mut self,
        to: &mut W,
        escape: CharEscape,
    ) -> io::Result<()> {
        let escape = match escape {
            CharEscape::Backspace => CharEscape::AsciiControl(0x08),
            CharEscape::Tab => CharEscape::AsciiControl(b'\t'),
            CharEscape::FormFeed => CharEscape::AsciiControl(0x0c),
            CharEscape::CarriageReturn => CharEscape::AsciiControl(b'\r'),
            other => other,
        };
        CompactFormatter.write_char_escape(to, escape)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_order_numbers_and_escapes_are_fixed() {
        let json = Json::object([
            ("z", u64::MAX.into()),
            (
                "a",
                Json::array([Json::fixed(0.5, 3), Json::fixed(1e-6, 6)]),
            ),
            ("m", "\"\\\n\t\r\u{1}é".into()),
            ("b", None::<u64>.into()),
        ]);
        let expected = r#"{"z":18446744073709551615,"a":[0.500,0.000001],"m":"\"\\\n\u0009\u000d\u0001é","b":null}"#;
        assert_eq!(json.render(Layout::Compact), expected);
    }
}
