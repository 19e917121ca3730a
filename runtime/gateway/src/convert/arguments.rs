//! Encodes the arguments of a request.

use super::json::{Json, shown};
use super::scalar::NO_HOST;
use super::{KEY, KEYED, Level, NULL, OBJECT, SERVER, push_segment};
use crate::model::{Method, Model, Scalar, Type};
use crate::names::Names;
use crate::problem::{self, Problem};
use cmsl_runtime::call::keyed::check_key;
use cmsl_runtime::client::Found;
use cmsl_runtime::object::ARGUMENT_BYTES_MAX;
use cmsl_runtime::object::atomic::Home;
use cmsl_runtime::wire::{Wire as _, Writer};
use percent_encoding::percent_decode_str;
use std::borrow::Cow;
use std::collections::VecDeque;

const NOT_KEYED: &str = "the server was created without `partitions`, so it has no keys";

/// The part of a request that has the arguments.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    Body(&'a [u8]),
    Query(&'a str),
}

/// A problem, and the value that causes it.
type Refusal<'j> = (&'j Json<'j>, Problem);
type Encoded<'j> = Result<(), Refusal<'j>>;

/// The attribute through which an object must refer back to its parent, and the parent's number.
type Inverse = Option<(usize, u64)>;

struct Encoder<'a, 'n, 'j> {
    model: &'j Model,
    names: &'a mut Names<'n>,
    out: Writer,
    level: Level,
    /// The objects that are referenced but not yet written, with their classes.
    queue: VecDeque<(&'j Json<'j>, usize, Inverse)>,
    objects: u64,
    /// The classes whose definitions have been written.
    defined: Vec<usize>,
}

fn invalid(detail: impl Into<String>) -> Problem {
    Problem::new(problem::BAD_ARGUMENTS, detail)
}

fn expected<'j>(what: &str, json: &'j Json<'j>) -> Refusal<'j> {
    (json, invalid(format!("expected {what}, found {json}")))
}

/// Checks that a value is an object with no other members than the `known` ones.
fn only_members<'j, 'k>(
    json: &'j Json<'j>,
    known: impl Iterator<Item = &'k str> + Clone,
) -> Encoded<'j> {
    let list = || format!("{:?}", Vec::from_iter(known.clone()));
    let Json::Object(members) = json else {
        return Err(expected(
            &format!("an object with the members {}", list()),
            json,
        ));
    };
    match members
        .iter()
        .find(|it| !known.clone().any(|name| name == it.0))
    {
        Some((name, value)) => Err((
            value,
            invalid(format!(
                "unknown member {}; the members are {}",
                shown(name),
                list()
            )),
        )),
        None => Ok(()),
    }
}

fn required<'j>(json: &'j Json<'j>, name: &str) -> Result<&'j Json<'j>, Refusal<'j>> {
    (json.member(name)).ok_or_else(|| (json, invalid(format!("the member {name:?} is missing"))))
}

fn required_text<'j>(json: &'j Json<'j>, name: &str) -> Result<&'j str, Refusal<'j>> {
    match required(json, name)? {
        Json::Text(text) => Ok(text),
        other => Err(expected("a string", other)),
    }
}

fn parse_query(query: &str) -> Result<Json<'static>, String> {
    let decode = |part: &str| {
        let spaced = part.replace('+', " ");
        let text = percent_decode_str(&spaced).decode_utf8();
        text.map(|it| Cow::from(it.into_owned()))
            .map_err(|_| format!("{} is not in UTF-8", shown(part)))
    };
    let pairs = query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((decode(name)?, Json::Text(decode(value)?)))
        });
    Json::object(pairs.collect::<Result<_, String>>()?)
}

/// The arguments of a request that is valid JSON.
pub struct Arguments {
    /// A hash of the method's name and the JSON, whatever its spacing and the order of its members.
    pub fingerprint: u64,
    pub encoded: Result<Vec<u8>, Problem>,
}

/// Converts the arguments. They are incomplete if `names` wants anything afterwards.
pub fn encode(
    model: &Model,
    method: &Method,
    source: Source<'_>,
    names: &mut Names<'_>,
) -> Result<Arguments, Problem> {
    let root = parse(source)?;
    Ok(Arguments {
        fingerprint: fingerprint(method.about.name, &root),
        encoded: encode_parsed(model, method, &root, source, names),
    })
}

/// Returns the home that this argument of an atomic function selects, and its key, even if the other arguments
/// are invalid.
pub fn home_of(
    model: &Model,
    function: &Method,
    parameter: &str,
    body: &[u8],
    names: &mut Names<'_>,
) -> Option<(Home, Option<String>)> {
    let place = function
        .about
        .parameters
        .iter()
        .position(|it| it.0 == parameter)?;
    let (Type::Keyed(Some(class)) | Type::Reference(Some(class))) = function.parameters[place]
    else {
        return None;
    };
    let root = parse(Source::Body(body)).ok()?;
    let json = root.member(parameter)?;
    let text = |name| required_text(json, name).ok();
    let class = text("@class").map_or(Some(class), |it| model.index(it))?;
    Some(
        match (names.server(class, text("name")?).ok()?.0, text("key")) {
            (Found::Server(server), _) => (Home::Server(server), None),
            (Found::Keyed(partitions), None) => (Home::Among(partitions), None),
            (Found::Keyed(partitions), Some(key)) => {
                (Home::Server(partitions.of_key(key)), Some(key.to_owned()))
            }
        },
    )
}

/// Returns [`Arguments::fingerprint`] for a method that this program need not have.
pub fn fingerprint_of(method: &str, source: Source<'_>) -> Result<u64, Problem> {
    Ok(fingerprint(method, &parse(source)?))
}

fn parse(source: Source<'_>) -> Result<Json<'_>, Problem> {
    let root = match source {
        Source::Body(bytes) if bytes.trim_ascii().is_empty() => Ok(Json::Object(Vec::new())),
        Source::Body(bytes) => Json::parse(bytes),
        Source::Query(query) => parse_query(query),
    };
    root.map_err(invalid)
}

fn fingerprint(method: &str, root: &Json<'_>) -> u64 {
    let (mut hasher, mut hash) = (blake3::Hasher::new(), [0; 8]);
    Json::Text(method.into()).hash(&mut hasher);
    root.hash(&mut hasher);
    hasher.finalize_xof().fill(&mut hash);
    u64::from_le_bytes(hash)
}

fn encode_parsed(
    model: &Model,
    method: &Method,
    root: &Json<'_>,
    source: Source<'_>,
    names: &mut Names<'_>,
) -> Result<Vec<u8>, Problem> {
    let (parameters, mut defaults) = (method.about.parameters, Vec::new());
    let located = |(value, problem): Refusal<'_>| {
        let mut pointer = String::new();
        let is_found = root.locate(value, &mut pointer);
        problem.at(is_found.then_some(pointer))
    };
    only_members(root, parameters.iter().map(|it| it.0)).map_err(located)?;
    for (name, _, default) in parameters {
        let missing = || {
            let mut pointer = String::new();
            push_segment(&mut pointer, name);
            invalid(format!("the argument {name:?} is missing")).at(Some(pointer))
        };
        defaults.push(match root.member(name) {
            Some(_) => Json::Null,
            None => Json::parse(default.ok_or_else(missing)?.as_bytes()).map_err(invalid)?,
        });
    }
    let mut encoder = Encoder {
        model,
        names,
        out: Writer::new(),
        level: Level::Top,
        queue: VecDeque::new(),
        objects: 0,
        defined: Vec::new(),
    };
    for ((parameter, ty), default) in parameters.iter().zip(&method.parameters).zip(&defaults) {
        match (root.member(parameter.0), source, ty) {
            (Some(json @ Json::Text(text)), Source::Query(_), Type::Scalar(ty)) => {
                encoder.text(ty, text, json)
            }
            (Some(json @ Json::Text(text)), Source::Query(_), Type::Optional(content))
                if let Type::Scalar(ty) = &**content =>
            {
                encoder.out.bool(true);
                encoder.text(ty, text, json)
            }
            (json, ..) => encoder.value(ty, json.unwrap_or(default), None),
        }
        .map_err(located)?;
    }
    encoder.objects().map_err(located)?;
    encoder.check_size(root).map_err(located)?;
    Ok(encoder.out.into_bytes())
}

/// Encodes the value of an attribute that is missing.
pub(super) fn zero(ty: &Type, to: &mut Writer) {
    let bytes = match ty {
        Type::Void => 0,
        Type::Error => 5,
        Type::Scalar(Scalar::Decimal) => 3,
        Type::Scalar(Scalar::Host) => {
            to.u16(NO_HOST);
            1
        }
        Type::Scalar(scalar) => scalar.fixed_bytes().unwrap_or(1),
        Type::List(item, Some(length)) => {
            to.length(*length);
            return (0..*length).for_each(|_| zero(item, to));
        }
        Type::Tuple(of) => return of.iter().for_each(|element| zero(element, to)),
        Type::Octets
        | Type::Optional(_)
        | Type::Blob
        | Type::Reference(_)
        | Type::Keyed(_)
        | Type::List(_, None)
        | Type::Map(..) => 1,
    };
    (0..bytes).for_each(|_| to.u8(0));
}

impl<'j> Encoder<'_, '_, 'j> {
    fn check_size(&self, json: &'j Json<'j>) -> Encoded<'j> {
        // Each object that is still to be written takes at least a byte.
        if self.out.len() + self.queue.len() <= ARGUMENT_BYTES_MAX {
            return Ok(());
        }
        let detail = format!(
            "the encoded arguments have more than {} MiB",
            ARGUMENT_BYTES_MAX >> 20
        );
        Err((json, Problem::new(problem::TOO_LARGE, detail)))
    }

    fn text(&mut self, ty: &Scalar, text: &str, json: &'j Json<'j>) -> Encoded<'j> {
        let written = ty.write(
            text,
            self.level,
            |name| self.names.host(name),
            &mut self.out,
        );
        written.ok_or_else(|| expected(&ty.expectation(), json))
    }

    fn scalar(&mut self, ty: &Scalar, json: &'j Json<'j>) -> Encoded<'j> {
        let text = ty
            .text_of(json)
            .ok_or_else(|| expected(&ty.expectation(), json))?;
        self.text(ty, &text, json)
    }

    fn value(&mut self, ty: &Type, json: &'j Json<'j>, inverse: Inverse) -> Encoded<'j> {
        self.check_size(json)?;
        match (ty, json) {
            (Type::Void, _) => {}
            (Type::Scalar(ty), _) => self.scalar(ty, json)?,
            (Type::Octets, _) => self.scalar(&Scalar::Bytes, json)?,
            (Type::Blob | Type::Reference(_) | Type::Keyed(_), Json::Null) => self.out.u8(NULL),
            (Type::Error, _) => {
                only_members(json, ["code", "message"].into_iter())?;
                let (bytes, is_signed) = (4, true);
                self.scalar(
                    &Scalar::Integer { bytes, is_signed },
                    required(json, "code")?,
                )?;
                self.out.str(required_text(json, "message")?);
            }
            (Type::Blob, _) => {
                only_members(json, ["store", "name"].into_iter())?;
                let blob = self
                    .names
                    .blob(required_text(json, "store")?, required_text(json, "name")?);
                let blob = blob.map_err(|problem| (json, problem))?;
                self.out.varint(blob.number);
                self.out.varint(blob.store.0);
            }
            (&Type::Reference(Some(class)), Json::Object(_)) => {
                self.reference(class, json, inverse)?
            }
            (&Type::Keyed(Some(class)), Json::Object(_)) => self.keyed(class, json)?,
            (Type::Reference(_) | Type::Keyed(_), _) => {
                return Err(expected("an object or null", json));
            }
            (Type::List(item, length), Json::Array(items))
                if length.is_none_or(|it| it == items.len()) =>
            {
                self.out.length(items.len());
                items
                    .iter()
                    .try_for_each(|json| self.value(item, json, inverse))?;
            }
            (Type::List(_, Some(length)), _) => {
                return Err(expected(&format!("an array of length {length}"), json));
            }
            (Type::List(..), _) => return Err(expected("an array", json)),
            (Type::Optional(_), Json::Null) => self.out.bool(false),
            (Type::Optional(content), _) => {
                self.out.bool(true);
                self.value(content, json, None)?;
            }
            (Type::Tuple(of), Json::Array(items)) if of.len() == items.len() => {
                let mut elements = of.iter().zip(items);
                elements.try_for_each(|(ty, json)| self.value(ty, json, None))?;
            }
            (Type::Tuple(of), _) => {
                return Err(expected(&format!("an array of length {}", of.len()), json));
            }
            (Type::Map(key, value), _) => match &**key {
                Type::Scalar(key) => self.map(key, value, json)?,
                key => self.entries(key, value, json)?,
            },
        }
        Ok(())
    }

    fn map(&mut self, key: &Scalar, value: &Type, json: &'j Json<'j>) -> Encoded<'j> {
        let Json::Object(members) = json else {
            return Err(expected("an object", json));
        };
        let mut entries = Vec::with_capacity(members.len());
        for (name, json) in members {
            let mut bytes = Writer::new();
            if key
                .write(name, self.level, |name| self.names.host(name), &mut bytes)
                .is_none()
            {
                let detail = format!(
                    "expected a key that is {}, found {}",
                    key.expectation(),
                    shown(name)
                );
                return Err((json, invalid(detail)));
            }
            entries.push((key.identity(name, bytes.as_slice()), bytes, json));
        }
        entries.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        if let Some([_, (.., json)]) = entries
            .array_windows()
            .find(|[one, other]| one.0 == other.0)
        {
            return Err((json, invalid("another key of the map has the same value")));
        }
        self.out.length(entries.len());
        entries.into_iter().try_for_each(|(_, key, json)| {
            self.out.raw(key.as_slice());
            self.value(value, json, None)
        })
    }

    fn entries(&mut self, key: &Type, value: &Type, json: &'j Json<'j>) -> Encoded<'j> {
        let Json::Array(entries) = json else {
            return Err(expected(
                "an array of objects with \"key\" and \"value\"",
                json,
            ));
        };
        self.out.length(entries.len());
        entries.iter().try_for_each(|entry| {
            only_members(entry, ["key", "value"].into_iter())?;
            self.value(key, required(entry, "key")?, None)?;
            self.value(value, required(entry, "value")?, None)
        })
    }

    fn reference(&mut self, declared: usize, json: &'j Json<'j>, inverse: Inverse) -> Encoded<'j> {
        let classes = &self.model.classes;
        let family = || {
            classes[declared]
                .family
                .iter()
                .map(|&it| (it, classes[it].about.name))
        };
        let class = match json.member("@class") {
            None => declared,
            Some(tag) => {
                let class = family().find(|it| matches!(tag, Json::Text(name) if name == it.1));
                let names = || format!("one of {:?}", Vec::from_iter(family().map(|it| it.1)));
                class.ok_or_else(|| expected(&names(), tag))?.0
            }
        };
        if classes[class].about.is_server {
            self.server(class, json)?;
        } else {
            self.queue.push_back((json, class, inverse));
            self.numbered(self.objects);
            self.objects += 1;
        }
        Ok(())
    }

    /// Writes a reference to a server, or to one of its keys.
    fn server(&mut self, class: usize, json: &'j Json<'j>) -> Encoded<'j> {
        only_members(json, ["name", "key", "@class"].into_iter())?;
        let found = self.names.server(class, required_text(json, "name")?);
        let (server, class) = found.map_err(|problem| (json, problem))?;
        match (server, json.member("key")) {
            (Found::Server(id), None) => {
                self.out.u8(SERVER);
                self.out.u64(id.0);
            }
            (Found::Keyed(partitions), _) => {
                let key = required_text(json, "key")?;
                check_key(key).map_err(|why| (json, invalid(why)))?;
                self.out.u8(KEY);
                self.out.u64(partitions.of_key(key).0);
                self.out.str(key);
            }
            (Found::Server(_), Some(key)) => return Err((key, invalid(NOT_KEYED))),
        }
        self.class(class);
        Ok(())
    }

    fn keyed(&mut self, class: usize, json: &'j Json<'j>) -> Encoded<'j> {
        only_members(json, ["name"].into_iter())?;
        let found = self.names.server(class, required_text(json, "name")?);
        let (Found::Keyed(partitions), class) = found.map_err(|problem| (json, problem))? else {
            return Err((json, invalid(NOT_KEYED)));
        };
        self.out.u8(KEYED);
        partitions.write(&mut self.out);
        self.class(class);
        Ok(())
    }

    fn numbered(&mut self, object: u64) {
        self.out.u8(OBJECT);
        self.out.varint(object);
    }

    fn class(&mut self, class: usize) {
        let place = self.defined.iter().position(|it| *it == class);
        self.out.length(place.map_or(0, |it| it + 1));
        if place.is_none() {
            self.out.str(&self.model.classes[class].definition);
            self.defined.push(class);
        }
    }

    /// Writes the referenced objects. The compiler has checked that all their attributes are public.
    fn objects(&mut self) -> Encoded<'j> {
        self.level = Level::Attribute;
        let mut number = 0;
        while let Some((json, class, parent)) = self.queue.pop_front() {
            self.class(class);
            let class = &self.model.classes[class];
            let attributes = &class.layout.attributes;
            let tag = class.about.is_tagged.then_some("@class");
            only_members(json, attributes.iter().map(|it| it.0.as_str()).chain(tag))?;
            for ((name, ty), &(place, inverse)) in attributes.iter().zip(class.about.members) {
                let inverse = inverse.map(|place| (place, number));
                match (json.member(name), parent.filter(|it| it.0 == place)) {
                    (given, Some((_, parent))) => self.with_parent(ty, given, parent, inverse)?,
                    (Some(given), None) => self.value(ty, given, inverse)?,
                    (None, None) => match class.initial.iter().find(|it| it.0 == place) {
                        Some((_, Some(initial))) => self.value(ty, initial, inverse)?,
                        Some((_, None)) => _ = required(json, name)?,
                        None => zero(ty, &mut self.out),
                    },
                }
            }
            self.check_size(json)?;
            number += 1;
        }
        Ok(())
    }

    /// Writes the inverse of the attribute that contains the current object, and adds the parent to it.
    fn with_parent(
        &mut self,
        ty: &Type,
        given: Option<&'j Json<'j>>,
        parent: u64,
        inverse: Inverse,
    ) -> Encoded<'j> {
        match (ty, given) {
            (Type::List(item, _), Some(Json::Array(items))) => {
                self.out.length(items.len() + 1);
                items
                    .iter()
                    .try_for_each(|json| self.value(item, json, inverse))?;
            }
            (Type::List(..), None) => self.out.length(1),
            (Type::List(..), Some(json)) => return Err(expected("an array", json)),
            (_, None | Some(Json::Null)) => {}
            (_, Some(json)) => {
                return Err(expected(
                    "null, because this inverse refers to the enclosing object",
                    json,
                ));
            }
        }
        self.numbered(parent);
        Ok(())
    }
}
