//! The objects of one server or of `main`: an arena with reference-counted handles and undo
//! records.
//!
//! Each object has an *id*, which is the same on all replicas, and a *slot*, its local index in the
//! arena. The *root* is the object that the server's constructor created. A class *definition*
//! lists the attribute names and types with which objects were stored, possibly by another version
//! of the program.
//!
//! While a command runs, every write goes through [`Heap::change`], which saves the object's old
//! value once per command, and `Heap::log` records the *edit*, the change to one attribute. The
//! saved objects form the undo record, and the edits form the delta for the other replicas.
//!
//! Invariants:
//! - Ids come from a counter, which undo resets.
//! - An object that existed before the running command is never changed without being saved.
//! - The committed state is the live state overlaid with the saved objects of all undo records. If
//!   several records saved an object, the oldest one wins.
//!
//! This module uses no clock, randomness or network.

use super::Damaged;
use super::arena::{Arena, Shared, own};
use super::class::{Attribute, Class as _, ClassInfo, Object};
use super::definition::{Classes, Definition, Definitions, Source, skip_value};
use super::exception::{PREDEFINED, Predefined};
use super::graph::{Decoder, END_OF_VALUES, Encoder, MESSAGE_BYTES_MAX};
use super::ids::Ids;
use super::reference::{Cell, Handle, Item, Ref, Server, Target};
use super::surplus::Skipped;
use super::unknown::{self, OutcomeUnknown};
use super::warnings::Warnings;
use crate::identity::ServerId;
use crate::limits::{self, Exceeded};
use crate::wire::Reader;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The undo record of one uncommitted command.
pub(super) struct Undo {
    /// The old values of changed objects, by slot. The handle keeps the slot from being reused.
    pub(super) saved: BTreeMap<u32, (Handle, Shared)>,
    pub(super) first_new: u64,
    pub(super) root: Option<Handle>,
    /// Number of class definitions before the command.
    pub(super) defined: usize,
}

/// The undo record and the edits of the running command.
struct Recording {
    undo: Undo,
    edits: Encoder,
    changed: bool,
}

pub struct Heap {
    /// Indexed by slot.
    pub(crate) handles: Vec<Option<Handle>>,
    /// Indexed by slot. An object that is referenced but not yet decoded is absent.
    pub(super) objects: Arena,
    pub(crate) free: Vec<u32>,
    ids: Ids,
    pub(super) next_id: u64,
    pub(super) classes: Arc<Classes>,
    /// The state's class definitions. While a command runs, its encoder holds them.
    pub(super) definitions: Definitions,
    /// The classes of the program version that stored this server's data under CMSL release 0.1.0,
    /// by class number. Empty if the program has not been edited since.
    pub(super) first: Arc<[Arc<Definition>]>,
    /// Cache of the last class lookup. Consecutive edits mostly concern the same class.
    last: (&'static str, u32),
    root: Option<Handle>,
    /// The next object created of this class becomes the root.
    expected_root: Option<&'static str>,
    /// The server that owns the heap, once a method has run.
    server: Option<ServerId>,
    recording: Option<Recording>,
    pub(super) undo: VecDeque<Undo>,
    /// Number of objects created since the last collection.
    pub(crate) made: usize,
    /// The value of `made` at which the next collection is due.
    pub(crate) collect_at: usize,
    pub(super) warnings: Warnings,
    pub(super) skipped: Skipped,
}

impl Heap {
    /// Creates an empty heap for these classes and the predefined ones.
    #[must_use]
    pub fn new(classes: &'static [ClassInfo]) -> Heap {
        Heap::with(Classes::of(classes))
    }

    fn with(classes: Arc<Classes>) -> Heap {
        Heap {
            handles: Vec::new(),
            objects: Arena::default(),
            free: Vec::new(),
            ids: Ids::default(),
            next_id: 1,
            definitions: Definitions::none(&classes),
            classes,
            first: Arc::new([]),
            last: ("", 0),
            root: None,
            expected_root: None,
            server: None,
            recording: None,
            undo: VecDeque::new(),
            made: 0,
            collect_at: super::collect::OBJECTS_MIN,
            warnings: Warnings::default(),
            skipped: Skipped::default(),
        }
    }

    /// Drops all objects. No references to them may remain.
    pub(crate) fn clear(&mut self) {
        *self = Heap::with(Arc::clone(&self.classes));
    }

    /// Returns the number of objects, including garbage.
    #[must_use]
    pub(crate) fn count(&self) -> usize {
        self.handles.len() - self.free.len()
    }

    pub(crate) fn root(&self) -> Option<&Handle> {
        self.root.as_ref()
    }

    /// Makes the next object of this class the root. Called before a constructor runs, so that the
    /// constructor can already pass `this` to other servers. The class must be given because the
    /// initial values of attributes may create other objects first.
    pub(crate) fn expect_root(&mut self, class: &'static str) {
        self.expected_root = Some(class);
    }

    /// Sets the server that owns the heap.
    pub(crate) fn set_server(&mut self, server: Option<ServerId>) {
        (self.server, self.expected_root) = (server, None);
    }

    /// Returns the root object and its server. Messages encode the root as a server reference,
    /// never as a copy.
    pub(crate) fn served(&self) -> Option<(&Handle, Server)> {
        let (root, id) = self.root.as_ref().zip(self.server)?;
        let class = self.class_number(self.object(root)?.class_name())?;
        Some((root, Server { id, class }))
    }

    /// Whether every stored class has the same attributes in this program.
    pub(super) fn has_same_classes(&self) -> bool {
        self.definitions.are_all_own()
    }

    /// Returns the definitions of all classes as strings, by class number.
    pub(crate) fn class_texts(&self) -> Vec<String> {
        self.classes.texts()
    }

    /// Returns an empty definition table for a state of this program.
    pub(super) fn no_definitions(&self) -> Definitions {
        Definitions::none(&self.classes)
    }

    pub(crate) fn class_at(&self, number: u32) -> Option<&'static ClassInfo> {
        self.classes.at(number)
    }

    /// Returns the class that this program uses for a predefined exception.
    pub(crate) fn predefined(&self, kind: Predefined) -> Option<&'static ClassInfo> {
        let name = match kind {
            Predefined::OutcomeUnknown
                if self.class_number(kind.name()) != Some(unknown::NUMBER) =>
            {
                Predefined::ServerFailed.name()
            }
            _ => kind.name(),
        };
        let mut all = PREDEFINED.iter().chain([&OutcomeUnknown::INFO]);
        all.find(|info| info.name == name)
    }

    pub(crate) fn set_root(&mut self, root: Handle) {
        self.root = Some(root);
        if let Some(recording) = &mut self.recording {
            recording.changed = true;
        }
    }

    pub(crate) fn create(&mut self, object: Shared) -> Handle {
        limits::take_object(&*object);
        let handle = self.reserve(None);
        if self.expected_root == Some(object.class_name()) {
            self.expected_root = None;
            self.set_root(Arc::clone(&handle));
        }
        self.fill_slot(&handle, object);
        handle
    }

    /// Reserves a slot for an object that `fill_slot` supplies later. Uses `id` if given.
    pub(crate) fn reserve(&mut self, id: Option<u64>) -> Handle {
        let id = id.unwrap_or(self.next_id);
        self.next_id = self.next_id.max(id.saturating_add(1));
        self.made += 1;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.handles.push(None);
            u32::try_from(self.handles.len() - 1).unwrap_or(u32::MAX)
        });
        let handle = Arc::new(Cell { id, slot });
        if let Some(place) = self.handles.get_mut(slot as usize) {
            *place = Some(Arc::clone(&handle));
        }
        self.ids.put(id, Some(slot));
        handle
    }

    pub(crate) fn fill_slot(&mut self, handle: &Handle, object: Shared) {
        self.objects.put(handle.slot, Some(object));
    }

    /// Creates an object of this class with all attributes zero.
    pub(crate) fn blank(&self, class: u64) -> Option<Shared> {
        let object = (self.class_at(u32::try_from(class).ok()?)?.blank)();
        limits::take_object(&*object);
        Some(object)
    }

    pub(crate) fn class_number(&self, name: &str) -> Option<u32> {
        self.classes.number(name)
    }

    pub(crate) fn object_with_id(&self, id: u64) -> Option<Handle> {
        let slot = self.ids.at(id)?;
        self.handles.get(slot as usize)?.clone()
    }

    /// Returns `None` only if the handle belongs to another heap or its object is being decoded.
    pub(crate) fn object(&self, handle: &Handle) -> Option<&dyn Object> {
        self.objects.at(handle.slot).map(AsRef::as_ref)
    }

    /// Returns an object for writing, after saving its old value in the undo record.
    pub(crate) fn change(&mut self, handle: &Handle) -> Option<&mut dyn Object> {
        if let Some(recording) = &mut self.recording
            && handle.id < recording.undo.first_new
        {
            let object = self.objects.at(handle.slot)?;
            recording.changed = true;
            let saved = recording.undo.saved.entry(handle.slot);
            saved.or_insert_with(|| {
                // The undo record now shares the object, so it is copied below. Count the copy
                // against the call's memory limit.
                limits::take_object(&**object);
                (Arc::clone(handle), Arc::clone(object))
            });
        }
        self.objects.change(handle.slot)
    }

    /// Starts an edit in the delta, and returns the encoder for the rest of it. Returns `None` if
    /// no command is running, or if the command created the object.
    pub(crate) fn log(&mut self, handle: &Handle, field: u32) -> Option<&mut Encoder> {
        let first_new = self.recording.as_ref()?.undo.first_new;
        if handle.id >= first_new {
            return None;
        }
        let name = self.object(handle)?.class_name();
        if !std::ptr::eq(name, self.last.0) {
            self.last = (name, self.class_number(name)?);
        }
        let edits = &mut self.recording.as_mut()?.edits;
        if edits.out().len() > MESSAGE_BYTES_MAX {
            // The delta can no longer be sent, and an endless loop would use up all memory.
            limits::end(Exceeded::Changes(MESSAGE_BYTES_MAX));
        }
        edits.out().u8(EDIT);
        edits.out().varint(handle.id);
        edits.class(self.last.1);
        edits.out().varint(u64::from(field));
        Some(edits)
    }

    /// Returns an empty undo record.
    fn unchanged(&self) -> Undo {
        Undo {
            saved: BTreeMap::new(),
            first_new: self.next_id,
            root: self.root.clone(),
            defined: self.definitions.count(),
        }
    }

    /// Starts recording a command. The delta includes `rules`, the program's invariants and inverse
    /// relations, if they differ from the stored ones.
    pub(crate) fn start(&mut self, rules: Option<&str>) {
        let undo = self.unchanged();
        let none = Definitions::none(&self.classes);
        let definitions = std::mem::replace(&mut self.definitions, none);
        let mut edits = Encoder::state(undo.first_new, definitions);
        edits.out().u8(DEFINED);
        edits.out().varint(undo.first_new);
        edits.changed_classes(CLASS);
        if let Some(rules) = rules {
            edits.changed_rules(CLASS, rules);
        }
        self.recording = Some(Recording {
            undo,
            edits,
            changed: false,
        });
    }

    /// Executes the command that drops the surplus attributes, which a newer version of the program
    /// stored and this version does not declare. Returns the command's delta.
    pub(super) fn drop_surplus(&mut self, rules: &str) -> Result<Vec<u8>, String> {
        self.start(Some(rules));
        if let Some(recording) = &mut self.recording {
            recording
                .edits
                .undefined_classes(CLASS, self.skipped.classes());
            recording.changed = true;
        }
        self.complete()
    }

    /// Finishes a successful command and returns its delta.
    pub(crate) fn complete(&mut self) -> Result<Vec<u8>, String> {
        let Some(mut recording) = self.recording.take() else {
            return Ok(Vec::new());
        };
        if !recording.changed {
            // The command changed nothing, so any objects that it created are garbage. The other
            // replicas never see them, so undo their creation to keep the id counter equal on all
            // replicas.
            self.definitions = recording.edits.definitions;
            self.undo.push_back(recording.undo);
            self.undo_newest();
            self.push_empty_record();
            return Ok(Vec::new());
        }
        recording.edits.out().u8(ROOT);
        let root = self.root.clone().map_or(Target::One(Item::Null), |root| {
            Target::One(Item::Local(root))
        });
        recording.edits.reference::<()>(&Ref::of(root));
        recording.edits.out().varint(self.next_id);
        let delta = recording
            .edits
            .finish(|handle| self.object(handle), |name| self.class_number(name))
            .and_then(check_delta_size);
        self.definitions = recording.edits.definitions;
        self.undo.push_back(recording.undo);
        if delta.is_err() {
            self.undo_newest();
        }
        delta
    }

    /// Rolls back a command that raised an exception, and pushes an empty undo record.
    pub(crate) fn abandon(&mut self) {
        if let Some(recording) = self.recording.take() {
            self.definitions = recording.edits.definitions;
            self.undo.push_back(recording.undo);
            self.undo_newest();
        }
        self.push_empty_record();
    }

    pub(crate) fn push_empty_record(&mut self) {
        let record = self.unchanged();
        self.undo.push_back(record);
    }

    /// Applies another replica's delta and pushes one undo record.
    pub(crate) fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        let undo = self.unchanged();
        self.recording = Some(Recording {
            edits: Encoder::state(undo.first_new, Definitions::none(&self.classes)),
            undo,
            changed: false,
        });
        let result = if delta.is_empty() {
            Ok(())
        } else {
            self.perform(delta)
        };
        if let Some(recording) = self.recording.take() {
            self.undo.push_back(recording.undo);
        }
        if result.is_err() {
            self.undo_newest();
        }
        result
    }

    fn perform(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        // A delta of release 0.1.0 begins with the next id, which is never 0.
        let rest = delta.strip_prefix(&[DEFINED]);
        let mut decoder = Decoder::state(rest.unwrap_or(delta), rest.is_some(), self);
        let first_new = decoder.reader().varint()?;
        decoder.heap().advance_next_id(first_new);
        loop {
            match decoder.reader().u8()? {
                END_OF_VALUES => return decoder.finish(),
                EDIT => {
                    let id = decoder.reader().varint()?;
                    let definition = decoder.edited_class(id)?;
                    let field = decoder.reader().varint()?;
                    let field = usize::try_from(field).unwrap_or(usize::MAX);
                    Heap::perform_edit(&mut decoder, id, (definition.as_deref(), field))?;
                }
                CLASS => decoder.changed_class()?,
                ROOT => {
                    let root = decoder.reference::<()>()?;
                    if let Item::Local(handle) = root.first() {
                        decoder.heap().root = Some(Arc::clone(handle));
                    }
                    let next_id = decoder.reader().varint()?;
                    decoder.heap().advance_next_id(next_id);
                }
                _ => return Err(Damaged::new("unknown tag in a delta")),
            }
        }
    }

    /// Advances the id counter to the value on the replica that wrote the delta or snapshot. Lower
    /// ids are in use or were skipped.
    fn advance_next_id(&mut self, first_new: u64) {
        self.next_id = self.next_id.max(first_new);
    }

    fn perform_edit(
        decoder: &mut Decoder<'_>,
        id: u64,
        (class, field): (Option<&Definition>, usize),
    ) -> Result<(), Damaged> {
        if let Some(ty) = class.and_then(|class| class.foreign()?.get(field)) {
            return skip_value(ty, true, decoder);
        }
        class.map_or(Ok(()), |class| decoder.heap().skipped.note(class))?;
        let reading = class.map_or(Ok(None), Definition::reading)?;
        let missing = || Damaged::new("a delta edits an object that does not exist");
        let handle = decoder.heap().object_with_id(id).ok_or_else(missing)?;
        decoder.heap().change(&handle).ok_or_else(missing)?;
        // Take the object out of the heap, because decoding the edit also borrows the heap.
        let taken = decoder.heap().objects.put(handle.slot, None);
        let mut taken = taken.ok_or_else(missing)?;
        let object = own(&mut taken).ok_or_else(missing)?;
        let mut result = Err(Damaged::new(
            "a delta edits an attribute that does not exist",
        ));
        if let Some(reading) = reading {
            let mut attributes: Vec<&mut dyn Attribute> = Vec::new();
            object.all_mut(&mut |attribute| attributes.push(attribute));
            result = decoder.convert_attribute(reading, field, &mut attributes, true);
        } else {
            let mut number = 0;
            object.all_mut(&mut |attribute| {
                if number == field {
                    result = attribute.edit(decoder);
                }
                number += 1;
            });
        }
        decoder.heap().fill_slot(&handle, taken);
        result
    }

    /// Rolls back the newest undo record, if there is one.
    pub(crate) fn undo_newest(&mut self) {
        let Some(record) = self.undo.pop_back() else {
            return;
        };
        for (handle, object) in record.saved.into_values() {
            self.fill_slot(&handle, object);
        }
        self.root = record.root;
        for slot in self.ids.take_from(record.first_new) {
            if let Some(place) = self.handles.get_mut(slot as usize) {
                *place = None;
                self.objects.put(slot, None);
                self.free.push(slot);
            }
        }
        self.next_id = record.first_new;
        self.definitions.truncate(record.defined);
    }

    pub(crate) fn discard_oldest_undo(&mut self) {
        self.undo.pop_front();
    }

    /// Sets the classes of the program version that stored this server's data under CMSL release
    /// 0.1.0.
    pub(super) fn set_legacy_classes(&mut self, classes: &[String]) {
        let definitions = classes
            .iter()
            .map(|text| Definition::new(text, &self.classes, Source::State));
        self.first = definitions.map(Arc::new).collect();
    }

    /// Builds a new heap from a snapshot. Snapshots of release 0.1.0 have no definitions.
    pub(crate) fn with_snapshot(&self, snapshot: &[u8]) -> Result<Heap, Damaged> {
        let rest = snapshot.strip_prefix(&[DEFINED]);
        let mut reader = Reader::new(rest.unwrap_or(snapshot));
        let next_id = reader.varint()?;
        let definitions = match rest {
            Some(_) => Some(Definitions::read_first(&self.classes, &mut reader)?),
            None => None,
        };
        let mut heap = self.restored(next_id, reader.rest(), definitions)?;
        for class in heap.definitions.pending_resets() {
            Decoder::state(&[], true, &mut heap).reset_class_attributes(&class)?;
        }
        Ok(heap)
    }

    /// Builds a new heap from the encoded objects of a committed state. Later deltas refer to
    /// `definitions`.
    pub(super) fn restored(
        &self,
        next_id: u64,
        committed: &[u8],
        definitions: Option<Definitions>,
    ) -> Result<Heap, Damaged> {
        let mut heap = Heap::with(Arc::clone(&self.classes));
        heap.first = Arc::clone(&self.first);
        heap.skipped.is_allowed = self.skipped.is_allowed;
        let mut decoder = Decoder::state(committed, definitions.is_some(), &mut heap);
        let root = decoder.reference::<()>()?;
        if decoder.reader().u8()? != END_OF_VALUES {
            return Err(Damaged::new(
                "a snapshot does not start with its root object",
            ));
        }
        decoder.finish()?;
        heap.definitions = definitions.unwrap_or(Definitions::none(&self.classes));
        if let Item::Local(handle) = root.first() {
            heap.root = Some(Arc::clone(handle));
        }
        heap.advance_next_id(next_id);
        heap.collected();
        Ok(heap)
    }

    /// Removes an unreachable object and frees its slot.
    pub(crate) fn release(&mut self, slot: u32) -> Option<Shared> {
        let released = self.handles.get_mut(slot as usize)?.take()?;
        self.free.push(slot);
        if self.ids.at(released.id) == Some(slot) {
            self.ids.put(released.id, None);
        }
        let object = self.objects.put(slot, None)?;
        limits::release_object(&*object);
        Some(object)
    }

    /// Returns all objects of exactly this class, excluding subclasses.
    pub(super) fn objects_of(&self, class: u32) -> Vec<Handle> {
        let is_one = |object: &dyn Object| self.class_number(object.class_name()) == Some(class);
        let handles = self.handles.iter().flatten();
        let objects = handles.filter(|handle| self.object(handle).is_some_and(is_one));
        objects.map(Arc::clone).collect()
    }

    /// Returns the name of the dynamic class of a local object.
    pub(crate) fn class_of(&self, item: &Item) -> Option<&'static str> {
        match item {
            Item::Local(handle) => Some(self.object(handle)?.class_name()),
            Item::Null | Item::Server(_) => None,
        }
    }

    /// Finishes an encoding of copies for another heap.
    ///
    /// # Errors
    /// A message if a value cannot be copied or the encoding is too large.
    pub(crate) fn encode(&self, mut encoder: Encoder) -> Result<Vec<u8>, String> {
        encoder.finish(|handle| self.object(handle), |name| self.class_number(name))
    }
}

/// A delta must fit into a message to the other replicas.
fn check_delta_size(delta: Vec<u8>) -> Result<Vec<u8>, String> {
    if delta.len() <= MESSAGE_BYTES_MAX {
        return Ok(delta);
    }
    Err(format!(
        "the changes of one command take {} bytes; at most {MESSAGE_BYTES_MAX}",
        delta.len()
    ))
}

/// First byte of a delta or snapshot that carries class definitions.
pub(super) const DEFINED: u8 = 0;
const EDIT: u8 = 1;
const ROOT: u8 = 2;
const CLASS: u8 = 3;
