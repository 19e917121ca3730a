//! Finds the objects in a reply, so that they can be read in any order.

use super::{GROUP, KEY, KEYED, Level, NULL, OBJECT, SERVER};
use crate::model::{Layout, Model, Scalar, Type};
use cmsl_runtime::call::keyed::Partitions;
use cmsl_runtime::wire::{Reader, Wire as _};
use std::sync::Arc;

pub(super) struct Message<'a> {
    model: &'a Model,
    bytes: &'a [u8],
    /// The definitions so far.
    pub layouts: Vec<Arc<Layout>>,
    /// For each object, the index of its layout, and that of its first entry in `offsets`.
    objects: Vec<(u32, u32)>,
    /// The position of each attribute in `bytes`.
    offsets: Vec<u32>,
}

impl<'a> Message<'a> {
    /// Indexes a value of this type and the objects that follow it. Returns `None` if they are malformed.
    pub fn new(model: &'a Model, ty: &Type, bytes: &'a [u8]) -> Option<Self> {
        let mut message = Self {
            model,
            bytes,
            layouts: Vec::new(),
            objects: Vec::new(),
            offsets: Vec::new(),
        };
        let from = &mut Reader::new(bytes);
        message.skip(ty, Level::Top, from)?;
        while from.remaining() > 0 {
            let layout = message.layout(from)?;
            message
                .objects
                .push((layout as u32, message.offsets.len() as u32));
            for (_, ty) in &Arc::clone(message.layouts.get(layout)?).attributes {
                message
                    .offsets
                    .push((bytes.len() - from.remaining()) as u32);
                message.skip(ty, Level::Attribute, from)?;
            }
        }
        Some(message)
    }

    pub fn layout_of(&self, object: usize) -> Option<&Layout> {
        Some(self.layouts.get(self.objects.get(object)?.0 as usize)?)
    }

    /// Returns a reader for the attribute with this index in the object's layout.
    pub fn attribute(&self, object: usize, place: usize) -> Option<Reader<'a>> {
        let offset = self
            .offsets
            .get(self.objects.get(object)?.1 as usize + place)?;
        self.bytes.get(*offset as usize..).map(Reader::new)
    }

    fn layout(&mut self, from: &mut Reader<'_>) -> Option<usize> {
        let Some(known) = from.varint().ok()?.checked_sub(1) else {
            self.layouts.push(self.model.layout(from.str().ok()?)?);
            return Some(self.layouts.len() - 1);
        };
        known.try_into().ok()
    }

    fn skip(&mut self, ty: &Type, level: Level, from: &mut Reader<'_>) -> Option<()> {
        match ty {
            Type::Void => {}
            Type::Octets | Type::Scalar(Scalar::Bytes | Scalar::String) => _ = from.bytes().ok()?,
            Type::Scalar(ty) => match ty.fixed_bytes() {
                Some(bytes) => _ = from.raw(bytes).ok()?,
                None => _ = ty.read(level, from)?,
            },
            Type::Error => _ = from.i32().and_then(|_| from.bytes()).ok()?,
            Type::Blob if from.varint().ok()? == 0 => {}
            Type::Blob => _ = from.varint().ok()?,
            Type::Reference(_) | Type::Keyed(_) => match from.u8().ok()? {
                GROUP => (0..from.count(1).ok()?)
                    .try_for_each(|_| self.skip_item(from.u8().ok()?, from))?,
                tag => self.skip_item(tag, from)?,
            },
            Type::List(item, _) if matches!(**item, Type::Void) => _ = from.varint().ok()?,
            Type::List(item, _) => {
                (0..from.count(1).ok()?).try_for_each(|_| self.skip(item, level, from))?
            }
            Type::Optional(content) if from.bool().ok()? => self.skip(content, level, from)?,
            Type::Optional(_) => {}
            Type::Tuple(of) => of.iter().try_for_each(|it| self.skip(it, level, from))?,
            Type::Map(key, value) => (0..from.count(1).ok()?).try_for_each(|_| {
                self.skip(key, level, from)?;
                self.skip(value, level, from)
            })?,
        }
        Some(())
    }

    fn skip_item(&mut self, tag: u8, from: &mut Reader<'_>) -> Option<()> {
        match tag {
            NULL => Some(()),
            OBJECT => from.varint().ok().map(drop),
            SERVER => from.u64().ok().and_then(|_| self.layout(from)).map(drop),
            KEY => from
                .u64()
                .and_then(|_| from.str())
                .ok()
                .and_then(|_| self.layout(from))
                .map(drop),
            KEYED => Partitions::read(from)
                .ok()
                .and_then(|_| self.layout(from))
                .map(drop),
            _ => None,
        }
    }
}
