//! The heap of a partition of a keyed server. Its root maps each key to an object of the server's class.
//!
//! A call *selects* its key, whose object then takes the place that the root has in an ordinary server.
//! Keys share no objects, because calls copy their arguments.

use super::Heap;
use crate::class::{Attribute, Class, ClassInfo};
use crate::reference::{Handle, Item, Ref};
use crate::value::{Bytes, List, Map, Text, Value};
use crate::{Damaged, Decoder, Encoder, Tracer};
use std::any::Any;
use std::fmt;

/// The class number of [`Partition`]. It lies outside the class table, so that a program's own classes
/// keep their stored numbers.
pub(crate) const PARTITION_NUMBER: u32 = crate::unknown::NUMBER + 1;

/// The root object of a partition.
#[derive(Clone, Default)]
pub(crate) struct Partition {
    /// The call that constructs the object of a new key.
    pub constructor: Bytes,
    objects: Map<Text, KeyObject>,
}

impl Class for Partition {
    const INFO: ClassInfo = ClassInfo::of::<Self>("::partition").with(&[
        ("constructor", "::bytes"),
        ("keys", "map<string, ::object>"),
    ]);

    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        each(&self.constructor);
        each(&self.objects);
    }

    fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
        each(&mut self.constructor);
        each(&mut self.objects);
    }
}

impl Partition {
    pub fn key_count(&self) -> u64 {
        self.objects.length().unsigned_abs().into()
    }

    pub fn object(&self, key: &Text) -> Option<Handle> {
        match self.objects.value(key)?.0.first() {
            Item::Local(handle) => Some(handle),
            Item::Null | Item::Server(_) | Item::Key(_) => None,
        }
    }

    pub fn keys(&self) -> impl Iterator<Item = Text> {
        self.objects.iter().map(|(key, _)| key.clone())
    }

    /// Returns the first `count` keys that are greater than `after`.
    pub fn keys_after(&self, after: &Text, count: usize) -> List<Text> {
        let entries = self.objects.view_range_from(after).into_entries();
        let keys = entries.map(|(key, _)| key).filter(|key| key != after);
        keys.take(count).collect()
    }
}

/// A reference to an object of the server's class. It is not generic, so that one map serves all classes.
#[derive(Clone, Default, PartialEq)]
struct KeyObject(Ref<()>);

impl Value for KeyObject {
    const REFERENCES: bool = true;

    fn write(&self, out: &mut Encoder) {
        out.reference(&self.0);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        let class = from.heap().served_class;
        let (class, table) = class.ok_or_else(|| Damaged::new("keys outside a server"))?;
        from.checked_reference(class, table).map(Self)
    }

    fn encoded_bytes(&self, _: usize) -> usize {
        4
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        tracer.reference(&self.0);
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.target.write(f)
    }
}

/// The key of the running call.
pub(super) struct Selected {
    pub key: Text,
    /// `None` until the constructor of a new key has created the object.
    pub object: Option<Handle>,
    /// Whether the key is to be removed when the method completes.
    pub is_deleted: bool,
}

impl Heap {
    /// Makes this empty heap that of a partition.
    pub(crate) fn become_partition(&mut self, constructor: Bytes) {
        let root = self.create(Box::new(Partition {
            constructor,
            objects: Map::new(),
        }));
        self.set_root(root);
    }

    #[inline]
    pub(crate) fn partition(&self) -> Option<&Partition> {
        let root = self.root.filter(|root| root.table == 0)?;
        (self.object(root)? as &dyn Any).downcast_ref()
    }

    pub(crate) fn select(&mut self, key: Option<&str>) {
        self.selected = key.map(Text::from).map(|key| Selected {
            object: self.partition().and_then(|it| it.object(&key)),
            key,
            is_deleted: false,
        });
    }

    /// Returns the key of the running call, if this is a partition.
    pub(crate) fn key(&self) -> Option<&Text> {
        Some(&self.selected.as_ref()?.key)
    }

    /// Has the selected key removed when the method completes.
    pub(crate) fn delete_selected(&mut self) {
        if let Some(selected) = &mut self.selected {
            selected.is_deleted = true;
        }
    }

    pub(crate) fn deleted_key(&self) -> Option<&Text> {
        Some(&self.selected.as_ref().filter(|it| it.is_deleted)?.key)
    }

    /// Stores the selected key in the state, or removes it if it is deleted.
    pub(crate) fn store_selected(&mut self) {
        if let Some(selected) = &self.selected {
            let object = selected.object.filter(|_| !selected.is_deleted);
            self.store_key(selected.key.clone(), object);
        }
    }

    pub(super) fn store_key(&mut self, key: Text, object: Option<Handle>) {
        let root = self.root.and_then(|root| self.change(root));
        let root = root.map(|root| root as &mut dyn Any);
        let Some(Partition { objects, .. }) = root.and_then(|root| root.downcast_mut()) else {
            return;
        };
        match object {
            Some(object) => objects.set(key, KeyObject(Ref::local(object))),
            None => objects.remove(&key),
        }
    }
}
