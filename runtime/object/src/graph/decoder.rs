//! Decodes values and object graphs, and creates their objects in a heap.
//!
//! The input is either a *copy* (arguments or a reply), whose objects are numbered within the
//! message, or a *state encoding* (a delta or snapshot), whose objects have replicated ids. In
//! both, the top-level values come first, followed by the objects that they refer to.
//!
//! The writer may have run another version of the program. Each object therefore comes with the
//! *definition* of its class, a list of attribute names and types, through which its attributes are
//! matched. Every reference is checked against the class that this program declares for it, because
//! a class may have lost a base. A stored attribute that a newer version added, and that this
//! program lacks, is called *surplus*.
//!
//! An object is referenced before its class is known. The declared class of the reference determines
//! its table, because all classes of a hierarchy share one. An object that so far only skipped
//! references have mentioned is *unplaced*.

mod conversion;

use super::{OMITTED_MAX, tag};
use crate::Damaged;
use crate::class::{Class, Object};
use crate::definition::{Definition, Definitions, other_migrations, skip_value};
use crate::dropped::LateHandle;
use crate::heap::Heap;
use crate::reference::{Handle, Item, Ref, Server, Target};
use crate::remote::keyed::KeyedServer;
use crate::surplus::UnknownObject;
use crate::value::{Text, Value};
use cmsl_base::identity::ServerId;
use cmsl_base::schema::Type;
use cmsl_base::wire::{Reader, WireError, Writer};
use cmsl_client::call::keyed::check_key;
use std::any::TypeId;
use std::collections::BTreeSet;
use std::sync::Arc;

impl From<WireError> for Damaged {
    fn from(error: WireError) -> Damaged {
        Damaged::new(error.to_string())
    }
}

fn unknown_kind() -> Damaged {
    Damaged::new("a reference of an unknown kind")
}

/// Decodes values, and creates the objects that they refer to in a heap.
pub struct Decoder<'h> {
    reader: Reader<'h>,
    heap: &'h mut Heap,
    copies: Option<Copies>,
    /// The number of objects that are referenced but not yet decoded (state encoding).
    pending_objects: usize,
    /// The ids of those that are unplaced.
    unplaced: BTreeSet<u64>,
    /// Whether classes are identified by definitions. Release 0.1.0 identified them by number.
    is_defined: bool,
    /// Deferred type checks: each object that was referenced before it was decoded, and
    /// the class that it must have or derive from.
    expected: Vec<(Handle, TypeId)>,
    /// The references in [dropped values](crate::dropped) to objects that are unplaced.
    late: Vec<(u64, LateHandle)>,
    /// The type arguments of the dropped collection, optional or tuple that is being decoded.
    pub(crate) type_arguments: Option<Arc<[Type]>>,
}

/// The decoding state of a copy.
struct Copies {
    /// The id of each referenced object, and its handle unless it is unplaced.
    named: Vec<(u64, Option<Handle>)>,
    /// Number of objects in `named` whose decoding has started.
    begun: usize,
    /// Number of omitted values in the collections so far.
    omitted: usize,
    definitions: Definitions,
    /// The objects that predate a migration, as indices into `named`.
    unmigrated: Vec<(usize, Arc<Definition>)>,
}

impl<'h> Decoder<'h> {
    /// Creates a decoder for copies from another heap.
    pub(crate) fn copy(bytes: &'h [u8], has_names: bool, heap: &'h mut Heap) -> Decoder<'h> {
        let copies = Copies {
            named: Vec::new(),
            begun: 0,
            omitted: 0,
            definitions: heap.definitions.of_message(),
            unmigrated: Vec::new(),
        };
        Decoder {
            reader: Reader::new(bytes),
            heap,
            copies: Some(copies),
            pending_objects: 0,
            unplaced: BTreeSet::new(),
            is_defined: has_names,
            expected: Vec::new(),
            late: Vec::new(),
            type_arguments: None,
        }
    }

    /// Creates a decoder for a delta or snapshot of this server.
    pub(crate) fn state(bytes: &'h [u8], is_defined: bool, heap: &'h mut Heap) -> Decoder<'h> {
        Decoder {
            reader: Reader::new(bytes),
            heap,
            copies: None,
            pending_objects: 0,
            unplaced: BTreeSet::new(),
            is_defined,
            expected: Vec::new(),
            late: Vec::new(),
            type_arguments: None,
        }
    }

    /// Returns the remaining input, for reading plain values.
    pub fn reader(&mut self) -> &mut Reader<'h> {
        &mut self.reader
    }

    pub(crate) fn heap(&mut self) -> &mut Heap {
        self.heap
    }

    /// Reads the number of elements that follow.
    #[inline]
    pub(crate) fn count_of<T: Value>(&mut self) -> Result<usize, Damaged> {
        match T::IS_OMITTED {
            true => self.count_of_omitted(),
            false => Ok(self.reader.count(1)?),
        }
    }

    /// Reads a number of elements that take no bytes, so that the rest of the input does not limit it.
    pub(crate) fn count_of_omitted(&mut self) -> Result<usize, Damaged> {
        let count = usize::try_from(self.reader.varint()?).unwrap_or(usize::MAX);
        let total = self.copies.as_mut().map_or(count, |copies| {
            copies.omitted = copies.omitted.saturating_add(count);
            copies.omitted
        });
        if total > OMITTED_MAX {
            return Err(WireError::TooLong.into());
        }
        Ok(count)
    }

    /// Decodes a reference to objects of class `T` or of derived classes.
    pub(crate) fn reference_to<T: Class>(&mut self) -> Result<Ref<T>, Damaged> {
        self.checked_reference(TypeId::of::<T>(), const { T::INFO.table })
            .map(|reference| Ref::of(reference.target))
    }

    pub(crate) fn checked_reference(
        &mut self,
        class: TypeId,
        table: u16,
    ) -> Result<Ref<()>, Damaged> {
        let reference = self.reference(table)?;
        for item in reference.items() {
            match item {
                Item::Null => {}
                Item::Local(handle) => match self.heap.object(handle) {
                    Some(object) => self.check_class(object, class)?,
                    None => self.expected.push((handle, class)),
                },
                Item::Server(server) | Item::Key(server) => {
                    self.check_server(server.class, class)?
                }
            }
        }
        Ok(reference)
    }

    /// Decodes a reference to a keyed server whose class is `class` or derives from it.
    pub(crate) fn keyed(&mut self, class: TypeId) -> Result<Option<KeyedServer>, Damaged> {
        let server = self.unchecked_keyed()?;
        server.map_or(Ok(()), |it| self.check_server(it.class, class))?;
        Ok(server)
    }

    pub(crate) fn unchecked_keyed(&mut self) -> Result<Option<KeyedServer>, Damaged> {
        match self.reader.u8()? {
            tag::NULL => Ok(None),
            tag::KEYED => Ok(Some(KeyedServer {
                partitions: self.reader.value()?,
                class: self.server_class()?,
            })),
            _ => Err(unknown_kind()),
        }
    }

    /// Decodes the id of an object in a state. Its handle is set once all objects have been decoded.
    pub(crate) fn late_handle(&mut self) -> Result<(u64, LateHandle), Damaged> {
        let (id, late) = (
            self.heap.renumbered(self.reader.varint()?),
            LateHandle::default(),
        );
        match self.resolve_id(id, None)? {
            Some(handle) => _ = late.set(handle),
            None => self.late.push((id, Arc::clone(&late))),
        }
        Ok((id, late))
    }

    fn check_server(&self, number: u32, class: TypeId) -> Result<(), Damaged> {
        // Release 0.2.0 created no temporary object here. A call that is replayed from its log must use
        // the same amount of its memory limit, so do not count this object.
        self.heap.class_at(number).map_or(Ok(()), |info| {
            crate::limits::unmetered(|| self.check_class(&*(info.blank)(), class))
        })
    }

    fn check_class(&self, object: &dyn Object, class: TypeId) -> Result<(), Damaged> {
        if object.part(class).is_some() {
            return Ok(());
        }
        if let Some(refusal) = UnknownObject::refusal(object) {
            return Err(refusal);
        }
        let (name, base) = (object.class_name(), self.heap.classes.name_of(class));
        Err(Damaged::unfit(format!(
            "an object of class `{name}` was written as `{base}`, from which it does not derive in \
             this program: declare the base again"
        )))
    }

    /// Decodes a reference to objects in this table, without checking their classes.
    fn reference(&mut self, table: u16) -> Result<Ref<()>, Damaged> {
        let tag = self.reader.u8()?;
        if tag != tag::GROUP {
            return self.element(tag, Some(table));
        }
        let count = self.reader.count(1)?;
        let mut elements = Vec::new();
        for _ in 0..count {
            let tag = self.reader.u8()?;
            elements.push(self.element(tag, Some(table))?.target);
        }
        Ok(Ref::of(Target::many(elements)))
    }

    /// Decodes the reference to the root object of a state, and returns its id.
    pub(crate) fn root(&mut self) -> Result<Option<u64>, Damaged> {
        match self.reader.u8()? {
            tag::NULL => Ok(None),
            tag::OBJECT => {
                let id = self.reader.varint()?;
                self.resolve_id(id, None).map(|_| Some(id))
            }
            _ => Err(Damaged::new("the root is not an object")),
        }
    }

    /// Skips a reference that no attribute will store. In a surplus attribute, it may refer to
    /// servers of unknown classes.
    pub(crate) fn skip_reference(&mut self) -> Result<(), Damaged> {
        let (count, mut tag) = match self.reader.u8()? {
            tag::GROUP => (self.reader.count(1)?, None),
            tag => (1, Some(tag)),
        };
        for _ in 0..count {
            match tag.take().map_or_else(|| self.reader.u8(), Ok)? {
                tag @ (tag::SERVER | tag::KEY | tag::KEYED) => {
                    self.copy_address(tag, &mut Writer::new())?;
                    match self.is_defined && self.skips() {
                        true => _ = self.definition()?,
                        false => _ = self.server_class()?,
                    }
                }
                tag => _ = self.element(tag, None)?,
            }
        }
        Ok(())
    }

    /// Whether this decodes a state in which surplus attributes have been skipped.
    pub(crate) fn skips(&self) -> bool {
        self.copies.is_none() && self.heap.skipped.has_any()
    }

    /// Decodes one target of a reference. Without a table, an unplaced object stays so, and yields null.
    pub(crate) fn element(&mut self, tag: u8, table: Option<u16>) -> Result<Ref<()>, Damaged> {
        match tag {
            tag::NULL => Ok(Ref::null()),
            tag::OBJECT => {
                let name = self.reader.varint()?;
                let handle = match self.copies {
                    Some(_) => self.resolve_copy(name, table)?,
                    None => self.resolve_id(self.heap.renumbered(name), table)?,
                };
                Ok(handle.map_or_else(Ref::null, Ref::local))
            }
            tag::SERVER | tag::KEY => {
                let id = ServerId(self.reader.u64()?);
                let key = (tag == tag::KEY).then(|| self.key()).transpose()?;
                let class = self.server_class()?;
                // A state must keep the form that its writer has, whether or not a method has run here.
                let copy = self.copies.as_ref();
                Ok(
                    match (copy.and_then(|_| self.heap.own_object(id, key)), key) {
                        (Some(own), _) => Ref::local(own),
                        (None, Some(key)) => Ref::key(Server { id, class }, Text::from(key)),
                        (None, None) => Ref::running(Server { id, class }),
                    },
                )
            }
            _ => Err(unknown_kind()),
        }
    }

    fn key(&mut self) -> Result<&'h str, Damaged> {
        let key = self.reader.str()?;
        check_key(key).map(|()| key).map_err(Damaged::new)
    }

    fn server_class(&mut self) -> Result<u32, Damaged> {
        let class = match self.definition()? {
            Some(definition) => definition.number()?,
            None => u32::try_from(self.reader.varint()?).unwrap_or(u32::MAX),
        };
        let known = self.heap.class_at(class).map(|_| class);
        known.ok_or_else(|| Damaged::new("a server of an unknown class"))
    }

    fn resolve_id(&mut self, id: u64, table: Option<u16>) -> Result<Option<Handle>, Damaged> {
        if let Some(handle) = self.heap.object_with_id(id) {
            return Ok(Some(handle));
        }
        let is_known = match table {
            Some(_) => self.unplaced.remove(&id),
            None => !self.unplaced.insert(id),
        };
        self.pending_objects += usize::from(!is_known);
        table.map(|table| self.heap.reserve(id, table)).transpose()
    }

    fn resolve_copy(&mut self, name: u64, table: Option<u16>) -> Result<Option<Handle>, Damaged> {
        let unordered = || Damaged::new("objects are not numbered in order");
        let copies = self.copies.as_mut().ok_or_else(unordered)?;
        let position = usize::try_from(name).unwrap_or(usize::MAX);
        // Each object that is still to be decoded needs at least one byte of the remaining input.
        let waiting = copies.named.len().saturating_sub(copies.begun);
        if position == copies.named.len() && waiting <= self.reader.remaining() {
            copies.named.push((self.heap.allocator.new_id(), None));
        }
        let (id, handle) = copies.named.get_mut(position).ok_or_else(unordered)?;
        if handle.is_none() {
            *handle = table.map(|table| self.heap.allocator.place(*id, table));
        }
        Ok(*handle)
    }

    /// Decodes the objects that the values refer to, and checks that the input is used up.
    ///
    /// # Errors
    /// [`Damaged`] if an object is missing or bytes are left over.
    pub(crate) fn finish(mut self) -> Result<(), Damaged> {
        self.read_objects()?;
        let unmigrated = self.copies.as_ref().and_then(|it| it.unmigrated.first());
        match unmigrated.and_then(|(_, it)| self.heap.pending_migrations(it).into_iter().next()) {
            Some((class, it)) => Err(Damaged::unfit(other_migrations(class.name, it.name))),
            None => Ok(()),
        }
    }

    /// Like `finish`, but accepts copies that predate a migration, and returns them.
    pub(crate) fn finish_unmigrated(mut self) -> Result<Vec<(Handle, Arc<Definition>)>, Damaged> {
        self.read_objects()?;
        let Some(Copies {
            named, unmigrated, ..
        }) = self.copies
        else {
            return Ok(Vec::new());
        };
        let placed = |(index, definition)| Some((named.get::<usize>(index)?.1?, definition));
        Ok(unmigrated.into_iter().filter_map(placed).collect())
    }

    fn read_objects(&mut self) -> Result<(), Damaged> {
        while let Some(position) = self.next_copy() {
            let object = self.object()?;
            let handle = self.resolve_copy(position, Some(object.info().table))?;
            self.store(handle, object)?;
        }
        while self.copies.is_none() && self.reader.remaining() > 0 {
            let id = self.heap.renumbered(self.reader.varint()?);
            let handle = self.heap.object_with_id(id);
            let is_pending = match handle {
                Some(handle) => self.pending_objects > 0 && self.heap.object(handle).is_none(),
                None => self.unplaced.contains(&id),
            };
            if !is_pending {
                return Err(Damaged::new("an encoded object is not referenced"));
            }
            self.pending_objects -= 1;
            let object = self.object()?;
            let handle = match handle {
                Some(_) => handle,
                None => self.resolve_id(id, Some(object.info().table))?,
            };
            self.store(handle, object)?;
        }
        if self.pending_objects > 0 {
            return Err(Damaged::new("a referenced object is missing"));
        }
        for (id, late) in &self.late {
            _ = self.heap.object_with_id(*id).map(|it| late.set(it));
        }
        for &(handle, class) in &self.expected {
            if let Some(object) = self.heap.object(handle) {
                self.check_class(object, class)?;
            }
        }
        Ok(self.reader.clone().finish()?)
    }

    /// Puts a decoded object into the slot that was reserved for it.
    fn store(&mut self, handle: Option<Handle>, object: Box<dyn Object>) -> Result<(), Damaged> {
        let table = self.heap.allocator.existing(object.info().table);
        if let Some(handle) = handle.filter(|handle| handle.table == table) {
            self.heap.fill_slot(handle, object);
            return Ok(());
        }
        // A reference that expects a class of another hierarchy has reserved the slot.
        let id = handle.map(|handle| handle.id);
        for (_, class) in self.expected.iter().filter(|it| Some(it.0.id) == id) {
            self.check_class(&*object, *class)?;
        }
        Err(Damaged::new(
            "an object is not of the class of its reference",
        ))
    }

    /// Returns the number of the next referenced object to decode, and marks it as started.
    fn next_copy(&mut self) -> Option<u64> {
        let copies = self
            .copies
            .as_mut()
            .filter(|it| it.begun < it.named.len())?;
        copies.begun += 1;
        Some(copies.begun as u64 - 1)
    }

    /// The class definitions decoded so far.
    fn definitions(&mut self) -> &mut Definitions {
        match &mut self.copies {
            Some(copies) => &mut copies.definitions,
            None => &mut self.heap.definitions,
        }
    }

    /// Decodes an enumerator, and returns its index in `names`.
    pub(crate) fn enumerator<'n>(
        &mut self,
        mut names: impl Iterator<Item = &'n str>,
    ) -> Result<usize, Damaged> {
        let is_bare = self.copies.as_ref().is_some_and(|copies| copies.begun == 0);
        if !is_bare || !self.is_defined {
            return Ok(usize::try_from(self.reader.varint()?).unwrap_or(usize::MAX));
        }
        let name = self.reader.str()?;
        let place = names.position(|known| known == name);
        place.ok_or_else(|| Damaged::unfit(format!("`{name}` is no value of its enumeration here")))
    }

    /// Decodes the stored class definition of the next object, if it has one.
    fn definition(&mut self) -> Result<Option<Arc<Definition>>, Damaged> {
        if self.is_defined {
            let definitions = match &mut self.copies {
                Some(copies) => &mut copies.definitions,
                None => &mut self.heap.definitions,
            };
            return definitions.read(&mut self.reader).map(Some);
        }
        if self.heap.first.is_empty() {
            return Ok(None);
        }
        let number = usize::try_from(self.reader.varint()?).unwrap_or(usize::MAX);
        let first = self.heap.first.get(number).cloned();
        first
            .map(Some)
            .ok_or_else(|| Damaged::new("an unknown class"))
    }

    /// The stored class definition of an edited object, if it has one.
    pub(crate) fn edited_class(&mut self, id: u64) -> Result<Option<Arc<Definition>>, Damaged> {
        if self.is_defined {
            return self.definition();
        }
        let object = self.heap.object_with_id(id);
        let class = object.and_then(|object| Some(self.heap.object(object)?.class_name()));
        let number = class.and_then(|class| self.heap.class_number(class));
        let mut first = self.heap.first.iter();
        Ok(first.find(|first| first.number().ok() == number).cloned())
    }

    /// Runs `read` on `bytes` as if they were the next input, sharing this decoder's state.
    pub(crate) fn with_input<T>(
        &mut self,
        bytes: &[u8],
        read: impl FnOnce(&mut Decoder<'_>) -> Result<T, Damaged>,
    ) -> Result<T, Damaged> {
        let mut inner = Decoder {
            reader: Reader::new(bytes),
            heap: &mut *self.heap,
            copies: self.copies.take(),
            pending_objects: std::mem::take(&mut self.pending_objects),
            unplaced: std::mem::take(&mut self.unplaced),
            is_defined: self.is_defined,
            expected: std::mem::take(&mut self.expected),
            late: std::mem::take(&mut self.late),
            type_arguments: None,
        };
        let result = read(&mut inner);
        (self.copies, self.pending_objects) = (inner.copies, inner.pending_objects);
        (self.expected, self.unplaced, self.late) = (inner.expected, inner.unplaced, inner.late);
        result
    }

    fn object(&mut self) -> Result<Box<dyn Object>, Damaged> {
        let definition = self.definition()?;
        if let Some(types) = definition.as_ref().and_then(|it| it.foreign())
            && self.skips()
        {
            types
                .iter()
                .try_for_each(|ty| skip_value(ty, false, self))?;
            return Ok(Box::new(UnknownObject(definition)));
        }
        let class = match &definition {
            Some(definition) => u64::from(definition.number()?),
            None => self.reader.varint()?,
        };
        let unknown = || Damaged::new("an object of an unknown class");
        let mut object = self.heap.blank(class).ok_or_else(unknown)?;
        if let Some(definition) = &definition
            && let Some(reading) = definition.reading()?
        {
            self.heap.skipped.note(definition)?;
            match &mut self.copies {
                Some(_) if reading.pending.is_empty() => {}
                Some(copies) => {
                    (copies.unmigrated).push((copies.begun - 1, Arc::clone(definition)))
                }
                None => self.heap.note_outdated(definition.number()?, definition),
            }
            self.converted_object(reading, &mut *object)?;
            return Ok(object);
        }
        let mut result = Ok(());
        object.all_mut(&mut |attribute| {
            if result.is_ok() {
                result = attribute.decode(self);
            }
        });
        result.map(|()| object)
    }
}
