//! Translates encoded values to JSON. [`from_json`](super::from_json) is the inverse.

use super::Origin;
use super::json::REFERENCE;
use super::layout::{Layout, has_text_keys};
use crate::Damaged;
use crate::definition::Classes;
use crate::graph::tag;
use crate::value::{Date, Decimal, Interval, Time, Timestamp};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cmsl_base::identity::ServerId;
use cmsl_base::schema::{Kind, Type};
use cmsl_base::wire::{Reader, Wire};
use cmsl_client::BlobId;
use cmsl_client::call::keyed::Partitions;
use std::collections::HashMap;
use std::fmt;
use std::io::Write;
use std::rc::Rc;

/// The output is written in pieces of about this size, also within a line.
const BUFFER_BYTES: usize = 64 << 10;

pub(super) struct Output<'a> {
    buffer: Vec<u8>,
    file: &'a mut dyn Write,
}

impl<'a> Output<'a> {
    pub fn new(file: &'a mut dyn Write) -> Self {
        let buffer = Vec::new();
        Self { buffer, file }
    }

    pub fn raw(&mut self, json: &str) {
        self.buffer.extend_from_slice(json.as_bytes());
    }

    pub fn format(&mut self, json: fmt::Arguments<'_>) {
        let written = self.buffer.write_fmt(json);
        written.expect("writing to memory cannot fail");
    }

    pub fn string(&mut self, text: &str) {
        let written = serde_json::to_writer(&mut self.buffer, text);
        written.expect("writing to memory cannot fail");
    }

    pub fn optional(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.string(text),
            None => self.raw("null"),
        }
    }

    /// Separates the item with this index from the previous one.
    pub fn comma(&mut self, index: usize) {
        if index > 0 {
            self.raw(",");
        }
    }

    /// Writes a value whose text needs no escapes, as a string.
    fn quoted(&mut self, value: &dyn fmt::Display) {
        self.format(format_args!("\"{value}\""));
    }

    fn float(&mut self, value: f64, digits: &dyn fmt::Debug) {
        match value {
            f64::INFINITY => self.raw("\"Infinity\""),
            f64::NEG_INFINITY => self.raw("\"-Infinity\""),
            _ if value.is_nan() => self.raw("\"NaN\""),
            _ => self.format(format_args!("{digits:?}")),
        }
    }

    pub fn flush_if_full(&mut self) -> Result<(), Damaged> {
        match self.buffer.len() < BUFFER_BYTES {
            true => Ok(()),
            false => self.flush(),
        }
    }

    pub fn flush(&mut self) -> Result<(), Damaged> {
        let written = (self.file.write_all(&self.buffer)).and_then(|()| self.file.flush());
        self.buffer.clear();
        written.map_err(|why| Damaged::unfit(format!("cannot write the dump: {why}")))
    }
}

/// Translates one state or call.
pub(super) struct ToJson<'a, 'o> {
    pub from: Reader<'a>,
    pub out: &'a mut Output<'o>,
    origin: &'a mut dyn Origin,
    classes: &'a Classes,
    /// The definitions so far.
    layouts: Vec<Rc<Layout>>,
    /// The number in the dump of each object that has been referenced, by its id in the encoding.
    numbers: HashMap<u64, u64>,
    pub next_number: u64,
    /// Whether these are the arguments of a call, whose enumerators are encoded by name.
    pub is_argument: bool,
}

impl<'a, 'o> ToJson<'a, 'o> {
    pub fn new(
        bytes: &'a [u8],
        out: &'a mut Output<'o>,
        origin: &'a mut dyn Origin,
        classes: &'a Classes,
    ) -> Self {
        Self {
            from: Reader::new(bytes),
            out,
            origin,
            classes,
            layouts: Vec::new(),
            numbers: HashMap::new(),
            next_number: 1,
            is_argument: false,
        }
    }

    pub fn number_of(&mut self, id: u64) -> u64 {
        *self.numbers.entry(id).or_insert_with(|| {
            self.next_number += 1;
            self.next_number - 1
        })
    }

    /// Reads a reference to a class definition.
    pub fn layout(&mut self) -> Result<Rc<Layout>, Damaged> {
        let place = match usize::try_from(self.from.varint()?).unwrap_or(usize::MAX) {
            0 => {
                let layout = Layout::of(self.from.str()?, self.classes).map_err(Damaged::unfit)?;
                self.layouts.push(Rc::new(layout));
                self.layouts.len()
            }
            place => place,
        };
        let layout = self.layouts.get(place - 1).cloned();
        layout.ok_or_else(|| Damaged::new("a class that was not defined"))
    }

    /// Writes the class and the attributes of the next object, as the last members of a JSON object.
    pub fn object(&mut self) -> Result<(), Damaged> {
        let layout = self.layout()?;
        self.out.raw("\"class\":");
        self.out.string(&layout.class);
        self.out.raw(",\"attributes\":{");
        for (index, (name, ty)) in layout.attributes.iter().enumerate() {
            self.out.comma(index);
            self.out.string(name);
            self.out.raw(":");
            self.value(ty)?;
        }
        self.out.raw("}}");
        Ok(())
    }

    pub fn value(&mut self, ty: &Type) -> Result<(), Damaged> {
        match ty {
            Type::Plain(name) => self.plain(name)?,
            Type::Enumeration(values) => {
                let place = usize::try_from(self.from.varint()?).ok();
                let name = place.and_then(|place| values.get(place));
                self.out
                    .string(name.ok_or_else(|| Damaged::new("an unknown enumerator"))?);
            }
            Type::Reference(name) if self.is_argument && self.classes.number(name).is_none() => {
                self.out.string(self.from.str()?);
            }
            Type::Reference(_) | Type::Keyed(_) => self.reference()?,
            Type::Collection(Kind::Map, of) if let [key, value] = &of[..] => {
                self.map(key, value)?;
            }
            Type::Collection(_, of) => {
                let count = match of[..] {
                    [Type::Nothing] => self.from.varint()? as usize,
                    _ => self.from.count(1)?,
                };
                self.out.raw("[");
                for index in 0..count {
                    self.out.comma(index);
                    of.iter().try_for_each(|element| self.value(element))?;
                }
                self.out.raw("]");
            }
            Type::Optional(content) => match self.from.bool()? {
                true => self.value(content)?,
                false => self.out.raw("null"),
            },
            Type::Tuple(of) => {
                self.out.raw("[");
                for (index, element) in of.iter().enumerate() {
                    self.out.comma(index);
                    self.value(element)?;
                }
                self.out.raw("]");
            }
            Type::Nothing => self.out.raw("null"),
        }
        self.out.flush_if_full()
    }

    fn map(&mut self, key: &Type, value: &Type) -> Result<(), Damaged> {
        let is_object = has_text_keys(key, self.classes);
        let is_bare = matches!(key, Type::Plain(name) if ["boolean", "octet", "short", "int", "unsigned short", "unsigned int"].contains(&&**name));
        let [open, before, between, after, close] = match (is_object, is_bare) {
            (true, true) => ["{", "\"", "\":", "", "}"],
            (true, false) => ["{", "", ":", "", "}"],
            (false, _) => ["[", "{\"key\":", ",\"value\":", "}", "]"],
        };
        self.out.raw(open);
        for index in 0..self.from.count(1)? {
            self.out.comma(index);
            self.out.raw(before);
            self.value(key)?;
            self.out.raw(between);
            self.value(value)?;
            self.out.raw(after);
        }
        self.out.raw(close);
        Ok(())
    }

    fn plain(&mut self, ty: &str) -> Result<(), Damaged> {
        let (from, out) = (&mut self.from, &mut *self.out);
        match ty {
            "boolean" => out.format(format_args!("{}", from.bool()?)),
            "octet" => out.format(format_args!("{}", from.u8()?)),
            "short" => out.format(format_args!("{}", from.i16()?)),
            "unsigned short" => out.format(format_args!("{}", from.u16()?)),
            "int" => out.format(format_args!("{}", from.i32()?)),
            "unsigned int" => out.format(format_args!("{}", from.u32()?)),
            "long" => out.quoted(&from.i64()?),
            "unsigned long" => out.quoted(&from.u64()?),
            "float" => {
                let value = f32::from_bits(from.u32()?);
                out.float(value.into(), &value);
            }
            "double" => {
                let value = from.f64()?;
                out.float(value, &value);
            }
            "::decimal" => out.quoted(&Decimal::read_from(from)?),
            "char" => {
                let letter = char::from_u32(from.u32()?);
                let letter = letter.ok_or_else(|| Damaged::new("an invalid char"))?;
                out.string(letter.encode_utf8(&mut [0; 4]));
            }
            "string" => out.string(from.str()?),
            "::bytes" => out.quoted(&STANDARD.encode(from.bytes()?)),
            "date" => out.quoted(&Date(from.i32()?)),
            "time" => out.quoted(&Time(from.i64()?)),
            "timestamp" => out.quoted(&Timestamp(from.i64()?)),
            "interval" => out.quoted(&Interval(from.i64()?)),
            "::timer" => out.quoted(&from.varint()?),
            "host" => out.string(from.u16().and_then(|_| from.str())?),
            "error" => {
                out.format(format_args!("{{\"code\":{},\"message\":", from.i32()?));
                out.string(from.str()?);
                out.raw("}");
            }
            "::blob" => self.blob()?,
            _ => return Err(Damaged::unfit(format!("`{ty}` has no JSON form"))),
        }
        Ok(())
    }

    fn blob(&mut self) -> Result<(), Damaged> {
        let number = self.from.varint()?;
        if number == 0 {
            self.out.raw("null");
            return Ok(());
        }
        let store = ServerId(self.from.varint()?);
        let name = self.origin.blob_name(BlobId { store, number });
        let store = self.origin.server(store).and_then(|it| it.name);
        self.out.raw("{\"store\":");
        self.out.optional(store.as_deref());
        self.out.raw(",\"name\":");
        self.out.optional(name.map_err(Damaged::unfit)?.as_deref());
        self.out.raw("}");
        Ok(())
    }

    fn reference(&mut self) -> Result<(), Damaged> {
        let tag = self.from.u8()?;
        if tag != tag::GROUP {
            return self.target(tag);
        }
        self.out.raw("[");
        for index in 0..self.from.count(1)? {
            self.out.comma(index);
            let tag = self.from.u8()?;
            self.target(tag)?;
        }
        self.out.raw("]");
        Ok(())
    }

    fn target(&mut self, tag: u8) -> Result<(), Damaged> {
        match tag {
            tag::NULL => self.out.raw("null"),
            tag::OBJECT => {
                let id = self.from.varint()?;
                let number = self.number_of(id);
                (self.out).format(format_args!("{{\"{REFERENCE}\":{number}}}"));
            }
            tag::SERVER | tag::KEY | tag::KEYED => self.server(tag)?,
            _ => return Err(Damaged::new("a reference of an unknown kind")),
        }
        Ok(())
    }

    fn server(&mut self, tag: u8) -> Result<(), Damaged> {
        let id = match tag {
            tag::KEYED => Partitions::read(&mut self.from)?.first(),
            _ => ServerId(self.from.u64()?),
        };
        let key = (tag == tag::KEY).then(|| self.from.str()).transpose()?;
        let (layout, listed) = (self.layout()?, self.origin.server(id));
        let id = listed.as_ref().map_or(id, |it| it.id).0;
        (self.out).format(format_args!("{{\"server\":{id},\"class\":"));
        self.out.string(&layout.class);
        self.out.raw(",\"name\":");
        self.out.optional(listed.and_then(|it| it.name).as_deref());
        if let Some(key) = key {
            self.out.raw(",\"key\":");
            self.out.string(key);
        }
        self.out.raw("}");
        Ok(())
    }
}
