//! Applying the deltas of other replicas, and loading snapshots.

use super::Heap;
use super::command::{CLASS, DEFINED, EDIT, ROOT};
use super::images::{AllImages, KEEP, RELEASE};
use crate::Damaged;
use crate::class::Object;
use crate::definition::{Definition, Definitions, Source, skip_value};
use crate::graph::{Decoder, END_OF_VALUES};
use crate::reference::Handle;
use cmsl_base::wire::Reader;
use std::sync::Arc;

/// No id reaches this value. It leaves room for the flag that tables store with an id.
const ID_LIMIT: u64 = 1 << 62;

impl Heap {
    /// Applies another replica's delta and pushes one undo record.
    pub(crate) fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        if delta.is_empty() {
            self.push_empty_record();
            return Ok(());
        }
        self.markings.count_command(delta.len());
        self.record(|heap| heap.perform(delta))
    }

    fn perform(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        // A delta of release 0.1.0 begins with the next id, which is never 0.
        let rest = delta.strip_prefix(&[DEFINED]);
        let mut decoder = Decoder::state(rest.unwrap_or(delta), rest.is_some(), self);
        let first_new = decoder.reader().varint()?;
        decoder.heap().advance_next_id(first_new)?;
        let mut root = None;
        loop {
            match decoder.reader().u8()? {
                END_OF_VALUES => break,
                EDIT => {
                    let id = decoder.reader().varint()?;
                    let definition = decoder.edited_class(id)?;
                    let field = decoder.reader().varint()?;
                    let field = usize::try_from(field).unwrap_or(usize::MAX);
                    perform_edit(&mut decoder, id, definition.as_deref(), field)?;
                }
                KEEP => {
                    let keep = decoder.reader().value()?;
                    decoder.heap().copy_images(keep, None)?;
                }
                RELEASE => Self::perform_release(&mut decoder)?,
                CLASS => decoder.changed_class()?,
                ROOT => {
                    root = decoder.root()?;
                    let next_id = decoder.reader().varint()?;
                    decoder.heap().advance_next_id(next_id)?;
                }
                _ => return Err(Damaged::new("unknown tag in a delta")),
            }
        }
        decoder.finish()?;
        self.root = root.and_then(|id| self.ids.at(id)).or(self.root);
        Ok(())
    }

    /// Advances the id counter to the value on the replica that wrote the delta or snapshot. Lower
    /// ids are in use or were skipped.
    fn advance_next_id(&mut self, first_new: u64) -> Result<(), Damaged> {
        if first_new >= ID_LIMIT {
            return Err(Damaged::new("an object id is too large"));
        }
        self.allocator.next_id = self.allocator.next_id.max(first_new);
        Ok(())
    }

    /// Reserves a slot for an object of a delta or snapshot, which `fill_slot` supplies later.
    pub(crate) fn reserve(&mut self, id: u64, table: u16) -> Result<Handle, Damaged> {
        self.advance_next_id(id.saturating_add(1))?;
        if id == 0 {
            return Err(Damaged::new("an object has the id 0"));
        }
        let handle = self.allocator.place(id, table);
        self.ids.insert(handle);
        Ok(handle)
    }

    /// Takes an object out of the heap, so that it can be changed by a decoder, which borrows the heap.
    pub(crate) fn lend(
        decoder: &mut Decoder<'_>,
        handle: Handle,
        change: impl FnOnce(&mut Decoder<'_>, &mut dyn Object) -> Result<(), Damaged>,
    ) -> Result<(), Damaged> {
        let heap = decoder.heap();
        heap.change(handle).ok_or_else(missing_object)?;
        let object = heap.table_mut(handle.table).take(handle);
        let mut object = object.ok_or_else(missing_object)?;
        let result = change(decoder, &mut *object);
        decoder.heap().fill_slot(handle, object);
        result
    }

    /// Returns all objects of exactly this class, excluding subclasses.
    pub(crate) fn objects_of(&self, class: u32) -> Vec<Handle> {
        let mut handles = Vec::new();
        if let Some(info) = self.class_at(class) {
            let table = self.allocator.existing(info.table);
            self.table(table)
                .each(&mut |id, slot| handles.push(Handle { id, slot, table }));
            let is_one = |it: &dyn Object| self.class_number(it.class_name()) == Some(class);
            handles.retain(|handle| self.object(*handle).is_some_and(is_one));
        }
        handles
    }

    /// Sets the classes of the program version that stored this server's data under CMSL release
    /// 0.1.0.
    pub(crate) fn set_legacy_classes(&mut self, classes: &[String]) {
        let definitions = classes
            .iter()
            .map(|text| Definition::new(text, &self.classes, Source::State));
        self.first = definitions.map(Arc::new).collect();
    }

    /// Makes this empty heap decode data in the same way as `other`.
    pub(crate) fn read_like(&mut self, other: &Heap) {
        self.first = Arc::clone(&other.first);
        self.skipped.is_allowed = other.skipped.is_allowed;
    }

    /// Loads a snapshot into an empty heap. Snapshots of release 0.1.0 have no definitions.
    pub(crate) fn load_snapshot(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
        let rest = snapshot.strip_prefix(&[DEFINED]);
        let mut reader = Reader::new(rest.unwrap_or(snapshot));
        let next_id = reader.varint()?;
        let definitions = match rest {
            Some(_) => Some(Definitions::read_first(&self.classes, &mut reader)?),
            None => None,
        };
        self.load(next_id, reader.rest(), definitions)
    }

    /// Loads the encoded objects of a committed state into an empty heap. Later deltas refer to
    /// `definitions`.
    pub(crate) fn load(
        &mut self,
        next_id: u64,
        committed: &[u8],
        definitions: Option<Definitions>,
    ) -> Result<(), Damaged> {
        let mut decoder = Decoder::state(committed, definitions.is_some(), self);
        let root = decoder.root()?;
        let images = AllImages::read(&mut decoder)?;
        decoder.finish()?;
        self.resolve_images(images)?;
        self.definitions = definitions.unwrap_or(Definitions::none(&self.classes));
        self.root = root.and_then(|id| self.ids.at(id));
        self.advance_next_id(next_id)?;
        for class in self.definitions.pending_resets() {
            Decoder::state(&[], true, self).reset_class_attributes(&class)?;
        }
        for handle in std::mem::take(&mut self.allocator.young) {
            self.table_mut(handle.table).set_writable(handle, false);
        }
        self.markings.restart(self.count(), committed.len());
        Ok(())
    }
}

fn missing_object() -> Damaged {
    Damaged::new("a delta edits an object that does not exist")
}

fn perform_edit(
    decoder: &mut Decoder<'_>,
    id: u64,
    class: Option<&Definition>,
    field: usize,
) -> Result<(), Damaged> {
    if let Some(ty) = class.and_then(|class| class.foreign()?.get(field)) {
        return skip_value(ty, true, decoder);
    }
    class.map_or(Ok(()), |class| decoder.heap().skipped.note(class))?;
    let reading = class.map_or(Ok(None), Definition::reading)?;
    let handle = decoder
        .heap()
        .object_with_id(id)
        .ok_or_else(missing_object)?;
    Heap::lend(decoder, handle, |decoder, object| {
        if let Some(reading) = reading {
            return decoder.converted_edit(reading, field, object);
        }
        let (mut result, mut number) = (None, 0);
        object.all_mut(&mut |attribute| {
            if number == field {
                result = Some(attribute.edit(decoder));
            }
            number += 1;
        });
        result.unwrap_or_else(|| {
            Err(Damaged::new(
                "a delta edits an attribute that does not exist",
            ))
        })
    })
}
