//! Writes the result or the exception in a reply as JSON.
//!
//! The server may run another version of the program. Objects are therefore read as the reply defines
//! them, and written as this version declares them.

use super::arguments::zero;
use super::message::Message;
use super::{DEPTH_MAX, KEY, KEYED, Level, NULL, OBJECT, SERVER, push_segment};
use crate::model::{Class, Model, Scalar, Type};
use crate::names::Names;
use cmsl_runtime::call::keyed::Partitions;
use cmsl_runtime::client::BlobId;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::object::{Predefined, ReplyHead};
use cmsl_runtime::wire::{Reader, WireError, Writer};
use std::collections::BTreeMap;

const RESULT_BYTES_MAX: usize = 16 << 20;

pub enum Outcome<'a> {
    Result(Vec<u8>),
    /// An exception that the runtime has raised, with its message and its position in the source.
    Predefined(Predefined, &'a str, &'a str),
    /// An exception that the program has thrown: its class, its message, and its other attributes.
    Thrown(String, String, Option<Vec<u8>>),
}

/// The reason why a value has no JSON form.
pub struct NoForm(pub &'static str);

const MALFORMED: NoForm = NoForm("it cannot be decoded");
const UNKNOWN_CLASS: NoForm =
    NoForm("it has a class that this host's version of the program lacks");
const UNKNOWN_TYPE: NoForm = NoForm(
    "another version of the program has stored it, with a type that this host does not know",
);
const TOO_LARGE: NoForm = NoForm("it has more than 16 MiB");

impl From<WireError> for NoForm {
    fn from(_: WireError) -> Self {
        MALFORMED
    }
}

type Written = Result<(), NoForm>;

/// The type of a value in the reply, and its type in this version of the program.
type Types<'t> = (&'t Type, &'t Type);

struct Printer<'a, 'n> {
    model: &'a Model,
    message: &'a Message<'a>,
    names: &'a mut Names<'n>,
    out: Vec<u8>,
    level: Level,
    depth: usize,
    /// The JSON Pointer of the current value. It is maintained only if the reply has a cyclic class.
    pointer: Option<String>,
    /// The places of the objects of cyclic classes that have been written, and their total size.
    written: (BTreeMap<usize, String>, usize),
}

/// Decodes a reply. The JSON is incomplete if `names` wants anything afterwards.
pub fn decode<'a>(
    model: &Model,
    result: Option<&Type>,
    reply: &'a [u8],
    names: &mut Names<'_>,
) -> Result<Outcome<'a>, NoForm> {
    let (ty, bytes, is_thrown) = match ReplyHead::read(reply)? {
        ReplyHead::Predefined {
            kind,
            message,
            position,
        } => return Ok(Outcome::Predefined(kind, message, position)),
        ReplyHead::Result(bytes) => (result.ok_or(UNKNOWN_TYPE)?, bytes, false),
        ReplyHead::Thrown(bytes) => (&Type::Reference(None), bytes, true),
    };
    let message = &Message::new(model, ty, bytes).ok_or(MALFORMED)?;
    let mut classes = message.layouts.iter().filter_map(|layout| layout.class);
    let root = if is_thrown { "/exception" } else { "" };
    let mut printer = Printer {
        model,
        message,
        names,
        out: Vec::with_capacity(64),
        level: Level::Top,
        depth: 0,
        pointer: classes
            .any(|it| model.classes[it].about.is_cyclic)
            .then(|| root.to_owned()),
        written: Default::default(),
    };
    if !is_thrown {
        printer.value((ty, ty), &mut Reader::new(bytes))?;
        return Ok(Outcome::Result(printer.out));
    }
    let layout = message.layout_of(0).ok_or(MALFORMED)?;
    let text = message.attribute(0, 0).ok_or(MALFORMED)?.str()?.to_owned();
    let Some(class) = layout.class.map(|it| &model.classes[it]) else {
        return Ok(Outcome::Thrown(layout.name.clone(), text, None));
    };
    // The caller must learn of the exception even if its attributes have no JSON form.
    let is_written = printer
        .nested(*b"{}", |printer| printer.members(0, class, 1))
        .is_ok();
    Ok(Outcome::Thrown(
        class.about.name.to_owned(),
        text,
        is_written.then_some(printer.out),
    ))
}

impl Printer<'_, '_> {
    fn string(&mut self, text: &str) {
        serde_json::to_writer(&mut self.out, text).expect("a vector takes any bytes");
    }

    fn optional(&mut self, text: Option<String>) {
        match text {
            Some(text) => self.string(&text),
            None => self.out.extend(b"null"),
        }
    }

    fn nested(
        &mut self,
        [open, close]: [u8; 2],
        write: impl FnOnce(&mut Self) -> Written,
    ) -> Written {
        if self.depth == DEPTH_MAX {
            return Err(NoForm("it has more than 64 levels of nesting"));
        }
        self.depth += 1;
        self.out.push(open);
        write(self)?;
        self.out.pop_if(|last| *last == b',');
        self.out.push(close);
        self.depth -= 1;
        Ok(())
    }

    /// Writes an element of an array, or the value of a member.
    fn item(
        &mut self,
        segment: impl ToString,
        write: impl FnOnce(&mut Self) -> Written,
    ) -> Written {
        let length = self.pointer.as_mut().map_or(0, |pointer| {
            let length = pointer.len();
            push_segment(pointer, &segment.to_string());
            length
        });
        write(self)?;
        self.pointer.iter_mut().for_each(|it| it.truncate(length));
        self.out.push(b',');
        (self.out.len() <= RESULT_BYTES_MAX)
            .then_some(())
            .ok_or(TOO_LARGE)
    }

    fn member(&mut self, name: &str, write: impl FnOnce(&mut Self) -> Written) -> Written {
        self.string(name);
        self.out.push(b':');
        self.item(name, write)
    }

    fn text_member(&mut self, name: &str, text: Option<String>) {
        self.string(name);
        self.out.push(b':');
        self.optional(text);
        self.out.push(b',');
    }

    fn scalar(&mut self, ty: &Scalar, own: &Scalar, from: &mut Reader<'_>) -> Written {
        let text = ty.read(self.level, from).ok_or(MALFORMED)?;
        if *ty == Scalar::Date && (text.starts_with('-') || text.len() > "2030-01-31".len()) {
            return Err(NoForm("it has a date outside the years 0 to 9999"));
        }
        match own.is_quoted(&text) {
            true => self.string(&text),
            false => self.out.extend(text.as_bytes()),
        }
        (self.out.len() <= RESULT_BYTES_MAX)
            .then_some(())
            .ok_or(TOO_LARGE)
    }

    fn value(&mut self, types: Types<'_>, from: &mut Reader<'_>) -> Written {
        match types {
            (Type::Void, _) => self.optional(None),
            (
                Type::Scalar(ty @ Scalar::Integer { .. }),
                Type::Scalar(own @ Scalar::Integer { .. }),
            ) => self.scalar(ty, own, from)?,
            (Type::Scalar(ty), _) => self.scalar(ty, ty, from)?,
            (Type::Octets, _) => self.scalar(&Scalar::Bytes, &Scalar::Bytes, from)?,
            (Type::Error, _) => {
                self.out
                    .extend(format!("{{\"code\":{},\"message\":", from.i32()?).as_bytes());
                self.string(from.str()?);
                self.out.push(b'}');
            }
            (Type::Blob, _) => self.blob(from)?,
            (Type::Reference(_) | Type::Keyed(_), _) => self.reference(from)?,
            (Type::List(item, _), own) => {
                let own = if let Type::List(own, _) = own {
                    own
                } else {
                    item
                };
                self.nested(*b"[]", |this| {
                    (0..from.count(1)?).try_for_each(|index| {
                        this.item(index, |this| this.value((item, own), from))
                    })
                })?;
            }
            (Type::Optional(content), own) => match (from.bool()?, own) {
                (false, _) => self.optional(None),
                (true, Type::Optional(own)) => self.value((content, own), from)?,
                (true, _) => self.value((content, content), from)?,
            },
            (Type::Tuple(of), own) => {
                let own = match own {
                    Type::Tuple(own) if own.len() == of.len() => own,
                    _ => of,
                };
                let mut elements = of.iter().zip(own).enumerate();
                self.nested(*b"[]", |this| {
                    elements.try_for_each(|(index, types)| {
                        this.item(index, |this| this.value(types, from))
                    })
                })?;
            }
            (Type::Map(key, value), Type::Map(own_key, own)) => {
                self.map((key, own_key), (value, own), from)?
            }
            (Type::Map(key, value), _) => self.map((key, key), (value, value), from)?,
        }
        Ok(())
    }

    fn map(&mut self, key: Types<'_>, value: Types<'_>, from: &mut Reader<'_>) -> Written {
        let mut entries = 0..from.count(1)?;
        if let Type::Scalar(key) = key.0 {
            return self.nested(*b"{}", |this| {
                entries.try_for_each(|_| {
                    let name = key.read(this.level, from).ok_or(MALFORMED)?;
                    this.member(&name, |this| this.value(value, from))
                })
            });
        }
        let mut entry = |this: &mut Self| {
            this.member("key", |this| this.value(key, from))?;
            this.member("value", |this| this.value(value, from))
        };
        self.nested(*b"[]", |this| {
            entries.try_for_each(|index| this.item(index, |this| this.nested(*b"{}", &mut entry)))
        })
    }

    fn blob(&mut self, from: &mut Reader<'_>) -> Written {
        let number @ 1.. = from.varint()? else {
            self.optional(None);
            return Ok(());
        };
        let store = ServerId(from.varint()?);
        let name = self.names.name_of_blob(BlobId { store, number });
        let (store, name) = (
            self.names.name_of(store),
            name.ok_or(NoForm("it has more than 1000 blobs"))?,
        );
        self.nested(*b"{}", |this| {
            this.text_member("store", store);
            this.text_member("name", name);
            Ok(())
        })
    }

    fn reference(&mut self, from: &mut Reader<'_>) -> Written {
        match from.u8()? {
            NULL => self.optional(None),
            OBJECT => self.object(from.varint()?.try_into().map_err(|_| MALFORMED)?)?,
            tag @ (SERVER | KEY | KEYED) => {
                let name = self.names.name_of(match tag {
                    KEYED => from.value::<Partitions>()?.first(),
                    _ => ServerId(from.u64()?),
                });
                let key = (tag == KEY).then(|| from.str()).transpose()?;
                let class = match from.varint()?.checked_sub(1) {
                    Some(known) => self
                        .message
                        .layouts
                        .get(known as usize)
                        .and_then(|it| it.class),
                    None => self.model.class_in(from.str()?),
                };
                let class = &self.model.classes[class.ok_or(UNKNOWN_CLASS)?];
                self.nested(*b"{}", |this| {
                    if tag != KEYED {
                        this.tag(class);
                    }
                    this.text_member("name", name);
                    if let Some(key) = key {
                        this.text_member("key", Some(key.to_owned()));
                    }
                    Ok(())
                })?;
            }
            _ => return Err(NoForm("one reference refers to several objects")),
        }
        Ok(())
    }

    fn tag(&mut self, class: &Class) {
        if class.about.is_tagged {
            self.text_member("@class", Some(class.about.name.to_owned()));
        }
    }

    fn object(&mut self, object: usize) -> Written {
        let class = self.message.layout_of(object).ok_or(MALFORMED)?.class;
        let class = &self.model.classes[class.ok_or(UNKNOWN_CLASS)?];
        if class.about.is_server {
            return Err(NoForm(
                "it has an object of a server class that is not a server",
            ));
        }
        if let Some(first) = self.written.0.get(&object).cloned() {
            return self.nested(*b"{}", |this| {
                this.text_member("@ref", Some(first));
                Ok(())
            });
        }
        if let Some(pointer) = self.pointer.as_ref().filter(|_| class.about.is_cyclic) {
            self.written.1 += pointer.len();
            if self.written.1 > 2 * RESULT_BYTES_MAX {
                return Err(TOO_LARGE);
            }
            self.written.0.insert(object, pointer.clone());
        }
        self.nested(*b"{}", |this| {
            this.tag(class);
            this.members(object, class, 0)
        })
    }

    /// Writes the public attributes of an object, from the one with the index `first` on.
    fn members(&mut self, object: usize, class: &Class, first: usize) -> Written {
        let message = self.message;
        let layout = message.layout_of(object).ok_or(MALFORMED)?;
        let level = std::mem::replace(&mut self.level, Level::Attribute);
        for &(place, _) in class.about.members.iter().filter(|it| it.0 >= first) {
            let (name, own) = &class.layout.attributes[place];
            self.member(name, |this| match layout.place_of(class, place) {
                Some(place) => {
                    let mut from = message.attribute(object, place).ok_or(MALFORMED)?;
                    this.value((&layout.attributes[place].1, own), &mut from)
                }
                None => {
                    let mut bytes = Writer::new();
                    zero(own, &mut bytes);
                    this.value((own, own), &mut Reader::new(bytes.as_slice()))
                }
            })?;
        }
        self.level = level;
        Ok(())
    }
}
