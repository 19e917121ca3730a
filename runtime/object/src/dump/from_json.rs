//! Translates JSON to encoded values, and checks their types. [`to_json`](super::to_json) is the inverse.

use super::contents::{Declared, NEW_SERVER_IDS, new_server_id};
use super::json::{Json, Members, REFERENCE, shown};
use super::layout::{Layout, has_text_keys};
use super::{Destination, Listed, times};
use crate::definition::{Classes, default_value};
use crate::graph::tag;
use crate::heap::PARTITION_NUMBER;
use crate::value::Decimal;
use crate::{ClassInfo, Host};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cmsl_base::identity::ServerId;
use cmsl_base::schema::{Kind, Place, Type, place_of, whole};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{Wire, Writer};
use cmsl_client::call::keyed::{Partitions, check_key};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

/// The language's limit for a `string` and for `bytes`.
const STRING_BYTES_MAX: usize = 1 << 26;
/// Leaves a server enough numbers for further timers.
pub(super) const TIMER_ID_MAX: i128 = 1 << 62;
/// The id of the object with the index 0. The root of a partition has the id 1.
pub(super) const FIRST_ID: u64 = 2;

/// A class of this program.
pub(super) struct Known {
    pub number: u32,
    pub info: &'static ClassInfo,
    layout: Layout,
    /// The numbers of the class and its bases.
    line: Vec<u32>,
}

impl Known {
    pub fn derives_from(&self, class: u32) -> bool {
        self.line.contains(&class)
    }
}

/// The encoded objects of all states, or one encoded call.
#[derive(Default)]
pub(super) struct Encoded {
    pub bytes: Writer,
    /// The index of each object that has been mentioned, by its number in the dump.
    indices: HashMap<u64, u32>,
    /// The inverse of `indices`.
    pub numbers: Vec<u64>,
    /// For each reference, the index of its object and its declared class.
    pub references: Vec<(u32, u32)>,
    /// The positions of the [provisional ids](new_server_id) of servers.
    pub new_servers: Vec<usize>,
}

impl Encoded {
    pub fn index_of(&mut self, number: u64) -> Result<u32, String> {
        let next = u32::try_from(self.numbers.len()).map_err(|_| "there are too many objects")?;
        let index = *self.indices.entry(number).or_insert(next);
        if index == next {
            self.numbers.push(number);
        }
        Ok(index)
    }
}

/// The part of an encoding that a value belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Section {
    State,
    Arguments,
    ObjectsOfCall,
}

/// The knowledge that all lines of a dump share.
pub(super) struct Scope<'a> {
    pub classes: Arc<Classes>,
    pub destination: &'a mut dyn Destination,
    pub is_same_cluster: bool,
    pub servers: Vec<Declared>,
    /// The index of each of `servers`, by its number in the dump.
    pub server_indices: SortedMap<u64, usize>,
    /// The highest id of a timer that the dump mentions.
    pub last_timer: u64,
    /// Whether the attribute that is being read has an array that is too short.
    pub has_padded: bool,
    /// The first line that lacks all or a part of each attribute, by class number and index.
    pub missing: SortedMap<(u32, usize), u64>,
    pub known: SortedMap<u32, Rc<Known>>,
}

impl Scope<'_> {
    pub fn class(&mut self, name: &str) -> Result<Rc<Known>, String> {
        let classes = &self.classes;
        let unknown = || format!("this program has no class {}", shown(name));
        let number = classes.number(name).filter(|it| *it != PARTITION_NUMBER);
        let number = number.ok_or_else(unknown)?;
        if let Some(known) = self.known.get(&number) {
            return Ok(Rc::clone(known));
        }
        let (info, definition) = (classes.at(number), classes.definition(number));
        let (info, definition) = info.zip(definition).ok_or_else(unknown)?;
        let line = (info.blank)().line();
        let known = Rc::new(Known {
            number,
            info,
            layout: Layout::of(definition.text(), classes)?,
            line: Vec::from_iter(line.iter().filter_map(|it| classes.number(it.name))),
        });
        self.known.insert(number, Rc::clone(&known));
        Ok(known)
    }

    /// Finds a server in the dump, or else in the cluster. A number alone means nothing in another cluster.
    fn server(
        &self,
        number: Option<u64>,
        class: &str,
        name: Option<&str>,
    ) -> Result<Listed, String> {
        let is_of_class =
            |it: &Listed| self.classes.number(&it.class) == self.classes.number(class);
        let index = number.and_then(|it| self.server_indices.get(&it));
        let own = index.map(|&index| {
            let (server, id) = (&self.servers[index], new_server_id(index));
            let partitions = server.partitions.and_then(|it| Partitions::new(id, it));
            Listed::new(id, &server.spec.class, None, partitions)
        });
        let existing = || match name {
            Some(name) => self.destination.named(class, name),
            None if self.is_same_cluster => self.destination.server(ServerId(number?)),
            None => None,
        };
        let found = own.or_else(existing).filter(is_of_class);
        found.ok_or_else(|| {
            let title = match (name, number) {
                (Some(name), _) => format!("{class} {}", shown(name)),
                (None, Some(number)) => format!("{class} (server {number})"),
                (None, None) => format!("a {class} without a name"),
            };
            format!(
                "{title} is neither in the dump nor in the cluster; dump it too, create it, or replace \
                 the reference with null"
            )
        })
    }
}

/// Translates the values of one line.
pub(super) struct FromJson<'s, 'a> {
    pub scope: &'s mut Scope<'a>,
    pub to: &'s mut Encoded,
    /// The classes that the state or the call defines, in order.
    pub defined: &'s mut Vec<u32>,
    pub section: Section,
    pub line: u64,
}

/// Prefixes a segment to the location in an error, which then looks like `.items[2]: why`.
pub(super) fn within(segment: &str, why: &str) -> String {
    match why.starts_with(['.', '[']) {
        true => format!("{segment}{why}"),
        false => format!("{segment}: {why}"),
    }
}

impl FromJson<'_, '_> {
    /// Appends a reference to a class. A call defines it on first use, and a state before all objects.
    fn class(&mut self, number: u32) {
        let place = self.defined.iter().position(|it| *it == number);
        if place.is_none() {
            self.defined.push(number);
        }
        match (place, self.section) {
            (Some(place), _) => self.to.bytes.length(place + 1),
            (None, Section::State) => self.to.bytes.length(self.defined.len()),
            (None, Section::Arguments | Section::ObjectsOfCall) => {
                let definition = self.scope.classes.definition(number);
                self.to.bytes.length(0);
                self.to
                    .bytes
                    .str(definition.as_ref().map_or("", |it| it.text()));
            }
        }
    }

    /// Appends the class and the attributes of an object. They are matched like stored ones, so `was` and
    /// `drop` apply, and a missing attribute is 0, empty or null.
    pub fn object(&mut self, class: &Known, members: &Members<'_>) -> Result<(), String> {
        let attributes = &class.layout.attributes;
        let mut values = vec![None; attributes.len()];
        for (index, (name, value)) in members.iter().enumerate() {
            let place = match attributes.get(index) {
                Some((own, _)) if own == name => Some(index),
                Some(_) | None => attributes.iter().position(|(own, _)| own == name),
            };
            let why = match place.map_or_else(|| class.info.place_of(name), Place::At) {
                Place::At(place) if values[place].replace(value).is_none() => continue,
                Place::Dropped => continue,
                Place::At(_) => "has two values for the attribute",
                Place::Unknown => "has no attribute",
            };
            return Err(format!("class `{}` {why} {}", class.info.name, shown(name)));
        }
        self.class(class.number);
        for (place, ((name, ty), value)) in attributes.iter().zip(values).enumerate() {
            match value {
                Some(value) => (self.value(ty, value))
                    .map_err(|why| within(&format!(".attributes.{name}"), &why))?,
                None => default_value(ty, &mut self.to.bytes),
            }
            if std::mem::take(&mut self.scope.has_padded) || value.is_none() {
                let missing = self.scope.missing.entry((class.number, place));
                missing.or_insert(self.line);
            }
        }
        Ok(())
    }

    pub fn value(&mut self, ty: &Type, json: &Json<'_>) -> Result<(), String> {
        match ty {
            Type::Plain(name) => self.plain(name, json)?,
            Type::Enumeration(values) => {
                let place = json.text().ok().and_then(|it| place_of(it, values));
                let unknown = || json.unexpected(&format!("one of {values:?}"));
                match (place.ok_or_else(unknown)?, self.section) {
                    (place, Section::Arguments) => self.to.bytes.str(&values[place]),
                    (place, Section::State | Section::ObjectsOfCall) => self.to.bytes.length(place),
                }
            }
            Type::Reference(name) => match (self.scope.classes.number(name), json) {
                (None, _) => return Err(format!("this program has no class `{name}`")),
                (Some(class), Json::Array(targets)) => {
                    self.to.bytes.u8(tag::GROUP);
                    self.each(targets, targets.len(), &mut |this, target| {
                        this.target(class, target)
                    })?;
                }
                (Some(class), _) => self.target(class, json)?,
            },
            Type::Keyed(_) if matches!(json, Json::Null) => self.to.bytes.u8(tag::NULL),
            Type::Keyed(name) => {
                let class = self.scope.class(name)?.number;
                self.server(class, tag::KEYED, json)?;
            }
            Type::Collection(Kind::Map, of) if let [key, value] = &of[..] => {
                self.map(key, value, json)?;
            }
            Type::Collection(kind, of) => {
                let items = json.items()?;
                let length = match *kind {
                    // The length 0 stands for any.
                    Kind::Array(length @ 1..) => length,
                    _ => items.len(),
                };
                if items.len() > length {
                    return Err(json.unexpected(&format!("an array of length {length}")));
                }
                self.each(items, length, &mut |this, item| {
                    of.iter().try_for_each(|ty| this.value(ty, item))
                })?;
                // An earlier version of the program may have had a shorter array.
                for _ in items.len()..length {
                    of.iter()
                        .for_each(|ty| default_value(ty, &mut self.to.bytes));
                    self.scope.has_padded = true;
                }
            }
            Type::Optional(_) if matches!(json, Json::Null) => self.to.bytes.bool(false),
            Type::Optional(content) => {
                self.to.bytes.bool(true);
                self.value(content, json)?;
            }
            Type::Tuple(of) => {
                let items = json.items().ok().filter(|it| it.len() == of.len());
                let form = || json.unexpected(&format!("an array of length {}", of.len()));
                for (index, (ty, item)) in of.iter().zip(items.ok_or_else(form)?).enumerate() {
                    (self.value(ty, item)).map_err(|why| within(&format!("[{index}]"), &why))?;
                }
            }
            Type::Nothing if matches!(json, Json::Null) => {}
            Type::Nothing => return Err(json.unexpected("null for a future or an extern object")),
        }
        Ok(())
    }

    /// Appends the length of a collection, and then each of these items.
    fn each(
        &mut self,
        items: &[Json<'_>],
        length: usize,
        append: &mut dyn FnMut(&mut Self, &Json<'_>) -> Result<(), String>,
    ) -> Result<(), String> {
        self.to.bytes.length(length);
        for (index, item) in items.iter().enumerate() {
            append(self, item).map_err(|why| within(&format!("[{index}]"), &why))?;
        }
        Ok(())
    }

    fn map(&mut self, key: &Type, value: &Type, json: &Json<'_>) -> Result<(), String> {
        if !has_text_keys(key, &self.scope.classes) {
            let entries = json.items()?;
            return self.each(entries, entries.len(), &mut |this, entry| {
                let [first, second] = entry.fields(["key", "value"])?;
                (this.value(key, first.required()?)).map_err(|why| within(".key", &why))?;
                (this.value(value, second.required()?)).map_err(|why| within(".value", &why))
            });
        }
        let members = match json {
            Json::Reference(number) => &[(REFERENCE.into(), Json::Number(number))],
            _ => json.members()?,
        };
        self.to.bytes.length(members.len());
        for (name, member) in members {
            let name_as_value = match (key, name.parse()) {
                (Type::Plain(ty), Ok(truth)) if ty == "boolean" => Json::Boolean(truth),
                _ => Json::Text((**name).into()),
            };
            (self.value(key, &name_as_value))
                .and_then(|()| self.value(value, member))
                .map_err(|why| within(&format!("[{}]", shown(name)), &why))?;
        }
        Ok(())
    }

    fn plain(&mut self, ty: &str, json: &Json<'_>) -> Result<(), String> {
        let to = &mut self.to.bytes;
        if let Some((bits, is_signed)) = whole(ty) {
            let least = if is_signed { -(1 << (bits - 1)) } else { 0 };
            let value = json.integer(least, least + (1 << bits) - 1)?;
            to.raw(&value.to_le_bytes()[..bits as usize / 8]);
            return Ok(());
        }
        match ty {
            "boolean" => to.bool(json.boolean()?),
            "float" => {
                let value: f32 = float_text(json)?.parse().unwrap_or(f32::NAN);
                check_finite(value.into(), json)?;
                to.u32(value.to_bits());
            }
            "double" => {
                let value = float_text(json)?.parse().unwrap_or(f64::NAN);
                check_finite(value, json)?;
                to.f64(value);
            }
            "::decimal" => decimal(json)?.write_to(to),
            "char" => {
                let letter = json.text().ok().and_then(|it| it.parse::<char>().ok());
                to.u32(
                    letter
                        .ok_or_else(|| json.unexpected("one character"))?
                        .into(),
                );
            }
            "string" => to.bytes(limited(json.text()?.as_bytes())?),
            "::bytes" => {
                let bytes = STANDARD.decode(json.text()?);
                to.bytes(limited(&bytes.map_err(|_| json.unexpected("Base64"))?)?);
            }
            "date" => {
                let date = json.text().ok().and_then(times::date);
                to.i32(date.ok_or_else(|| json.unexpected("a date such as \"2030-01-31\""))?);
            }
            "time" => to.i64(nanoseconds(
                json,
                times::time,
                "a time such as \"08:30:00\"",
            )?),
            "timestamp" => to.i64(timestamp(json)?),
            "interval" => to.i64(interval(json)?),
            "::timer" => {
                let id = json.integer(0, TIMER_ID_MAX)? as u64;
                self.scope.last_timer = self.scope.last_timer.max(id);
                to.varint(id);
            }
            "host" => {
                let (name, destination) = (json.text()?, &self.scope.destination);
                let id = match name {
                    "" => Some(Host::default().id()),
                    _ => destination.host(name),
                };
                let unknown = || format!("the cluster has no host {}", shown(name));
                to.u16(id.ok_or_else(unknown)?.0);
                to.str(name);
            }
            "error" => {
                let [code, message] = json.fields(["code", "message"])?;
                to.i32(code.read(int)?);
                to.bytes(limited(message.read(Json::text)?.as_bytes())?);
            }
            "::blob" => self.blob(json)?,
            _ => return Err(format!("`{ty}` has no JSON form")),
        }
        Ok(())
    }

    fn blob(&mut self, json: &Json<'_>) -> Result<(), String> {
        if matches!(json, Json::Null) {
            self.to.bytes.varint(0);
            return Ok(());
        }
        let [store, name] = json.fields(["store", "name"])?;
        let names = store.optional(Json::text)?.zip(name.optional(Json::text)?);
        let (store, name) = names.ok_or(
            "the blob or its store had no name when it was dumped; give the names, or replace the \
             reference with null",
        )?;
        let blob = self.scope.destination.blob(store, name)?;
        self.to.bytes.varint(blob.number);
        self.to.bytes.varint(blob.store.0);
        Ok(())
    }

    fn target(&mut self, class: u32, json: &Json<'_>) -> Result<(), String> {
        match json {
            Json::Null => self.to.bytes.u8(tag::NULL),
            Json::Reference(number) => {
                let index = self.to.index_of(Json::Number(number).id()?)?;
                self.to.references.push((index, class));
                self.to.bytes.u8(tag::OBJECT);
                self.to.bytes.varint(match self.section {
                    Section::State => FIRST_ID + u64::from(index),
                    Section::Arguments | Section::ObjectsOfCall => index.into(),
                });
            }
            Json::Object(members) if members.iter().any(|(name, _)| name == "key") => {
                self.server(class, tag::KEY, json)?;
            }
            Json::Object(_) => self.server(class, tag::SERVER, json)?,
            _ => return Err(json.unexpected("a reference such as {\"@ref\": 1}, or null")),
        }
        Ok(())
    }

    /// Appends a reference with this tag to a server of the class `declared`, or of a derived one.
    fn server(&mut self, declared: u32, tag: u8, json: &Json<'_>) -> Result<(), String> {
        let [number, class, name, key] = json.fields(["server", "class", "name", "key"])?;
        let class = self.scope.class(class.read(Json::text)?)?;
        let title = class.info.name;
        if !class.derives_from(declared) {
            let declared = self.scope.classes.at(declared).map_or("", |it| it.name);
            return Err(format!("expected a `{declared}`, found a `{title}`"));
        }
        let (number, name) = (number.optional(Json::id)?, name.optional(Json::text)?);
        let server = self.scope.server(number, title, name)?;
        let key = key.optional(Json::text)?;
        let id = match (tag, server.partitions, key) {
            (tag::SERVER, None, None) | (tag::KEYED, Some(_), None) => server.id,
            (tag::KEY, Some(partitions), Some(key)) => {
                check_key(key)?;
                partitions.of_key(key)
            }
            (tag::KEYED, Some(_), Some(_)) => return Err("expected no \"key\"".to_owned()),
            (_, Some(_), _) => {
                return Err(format!("this `{title}` is keyed, so it needs a \"key\""));
            }
            (_, None, _) => return Err(format!("this `{title}` is not keyed")),
        };
        self.to.bytes.u8(tag);
        if id.0 >= NEW_SERVER_IDS {
            self.to.new_servers.push(self.to.bytes.len());
        }
        match server.partitions.filter(|_| tag == tag::KEYED) {
            Some(partitions) => partitions.write(&mut self.to.bytes),
            None => self.to.bytes.u64(id.0),
        }
        key.into_iter().for_each(|key| self.to.bytes.str(key));
        self.class(class.number);
        Ok(())
    }
}

fn limited(bytes: &[u8]) -> Result<&[u8], String> {
    match bytes.len() {
        ..=STRING_BYTES_MAX => Ok(bytes),
        length => Err(format!(
            "a value can have {STRING_BYTES_MAX} bytes, not {length}"
        )),
    }
}

fn float_text<'j>(json: &'j Json<'_>) -> Result<&'j str, String> {
    match json {
        Json::Number(digits) => Ok(digits),
        Json::Text(text) if ["NaN", "Infinity", "-Infinity"].contains(&&**text) => Ok(text),
        _ => Err(json.unexpected("a number, \"NaN\", \"Infinity\" or \"-Infinity\"")),
    }
}

/// Rust parses a number that is too large as infinity.
fn check_finite(value: f64, json: &Json<'_>) -> Result<(), String> {
    match json {
        Json::Number(_) if !value.is_finite() => Err(format!("{json} is too large for its type")),
        _ => Ok(()),
    }
}

fn decimal(json: &Json<'_>) -> Result<Decimal, String> {
    let value = match json {
        Json::Text(text) => text.parse().ok(),
        _ => json.whole().and_then(|it| it.to_string().parse().ok()),
    };
    value.ok_or_else(|| json.unexpected("a string such as \"12.50\", with at most 28 digits"))
}

fn nanoseconds(json: &Json<'_>, parse: fn(&str) -> Option<i64>, form: &str) -> Result<i64, String> {
    let value = json.text().ok().and_then(parse);
    value.ok_or_else(|| json.unexpected(form))
}

pub(super) fn int(json: &Json<'_>) -> Result<i32, String> {
    Ok(json.integer(i32::MIN.into(), i32::MAX.into())? as i32)
}

pub(super) fn timestamp(json: &Json<'_>) -> Result<i64, String> {
    let form = "a timestamp from 1678 to 2261, such as \"2030-01-31T08:30:00Z\"";
    nanoseconds(json, times::timestamp, form)
}

pub(super) fn interval(json: &Json<'_>) -> Result<i64, String> {
    let form = "an interval such as \"1.5s\", of at most 292 years";
    nanoseconds(json, times::interval, form)
}
