//! The objects of one server, or of main: an arena behind counted handles, with a journal of
//! changes.
//!
//! While a command runs, every change goes through [`Heap::change`], which saves the object as it
//! was (once for each command) and logs the edit. From that come the delta for the other replicas
//! and the undo record. Invariants: ids are given in order from a counter that undo sets back; an
//! object that existed before a command is changed through the journal only; the settled state is
//! the live one with the saved copies of all unsettled records laid over it, oldest winning.
//!
//! No clock, randomness or network in here.

use super::Damaged;
use super::arena::{Arena, Shared, own};
use super::class::{Attribute, Class as _, ClassInfo, Object};
use super::definition::{Classes, Definition, Definitions, Source, pass};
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

/// One unsettled command.
pub(super) struct Undo {
    /// The handle keeps the object's place.
    pub(super) saved: BTreeMap<u32, (Handle, Shared)>,
    pub(super) first_new: u64,
    pub(super) root: Option<Handle>,
    /// So many classes were defined before.
    pub(super) defined: usize,
}

/// The running command.
struct Recording {
    undo: Undo,
    edits: Encoder,
    changed: bool,
}

/// The objects of one server or of main.
pub struct Heap {
    /// By their slots.
    pub(crate) handles: Vec<Option<Handle>>,
    /// By the slots of their handles; one that is named but not read yet is not there.
    pub(super) objects: Arena,
    pub(crate) free: Vec<u32>,
    ids: Ids,
    pub(super) next_id: u64,
    pub(super) classes: Arc<Classes>,
    /// What the state says of its classes; with the running command while there is one.
    pub(super) definitions: Definitions,
    /// The classes of the program that wrote what the first release left, by their numbers; none if
    /// it was this one.
    pub(super) first: Arc<[Arc<Definition>]>,
    /// The class that was looked up last: most edits in a row are of one.
    last: (&'static str, u32),
    root: Option<Handle>,
    /// The next object of this class that is made is the root.
    expected_root: Option<&'static str>,
    /// The server whose objects these are, while it runs.
    server: Option<ServerId>,
    recording: Option<Recording>,
    pub(super) undo: VecDeque<Undo>,
    /// Objects made since the last collection.
    pub(crate) made: usize,
    /// A collection is worth its time when `made` reaches this.
    pub(crate) collect_at: usize,
    pub(super) warnings: Warnings,
    pub(super) skipped: Skipped,
}

impl Heap {
    /// An empty heap for objects of these classes (the predefined ones are added).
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

    /// Drops all objects. No reference to them may be left.
    pub(crate) fn clear(&mut self) {
        *self = Heap::with(Arc::clone(&self.classes));
    }

    /// How many objects there are, garbage included.
    #[must_use]
    pub(crate) fn count(&self) -> usize {
        self.handles.len() - self.free.len()
    }

    pub(crate) fn root(&self) -> Option<&Handle> {
        self.root.as_ref()
    }

    /// A constructor of this class is about to run: its object is the server, also to those to whom
    /// it names itself before it ends. What its initial values make comes before it.
    pub(crate) fn expect_root(&mut self, class: &'static str) {
        self.expected_root = Some(class);
    }

    /// Whose objects these are from now on.
    pub(crate) fn belong_to(&mut self, server: Option<ServerId>) {
        (self.server, self.expected_root) = (server, None);
    }

    /// The object that is a server, and which one: in messages it is never copied, but named.
    pub(crate) fn served(&self) -> Option<(&Handle, Server)> {
        let (root, id) = self.root.as_ref().zip(self.server)?;
        let class = self.class_number(self.object(root)?.class_name())?;
        Some((root, Server { id, class }))
    }

    /// Whether every stored class has the same attributes in this program.
    pub(super) fn has_same_classes(&self) -> bool {
        self.definitions.are_all_own()
    }

    /// The texts of all classes, in the order of their numbers.
    pub(crate) fn class_texts(&self) -> Vec<String> {
        self.classes.texts()
    }

    /// No definitions yet, for a state of this program.
    pub(super) fn no_definitions(&self) -> Definitions {
        Definitions::none(&self.classes)
    }

    /// The class of this number.
    pub(crate) fn class_at(&self, number: u32) -> Option<&'static ClassInfo> {
        self.classes.at(number)
    }

    /// The class of a predefined exception, in this program.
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

    /// Adds an object.
    pub(crate) fn create(&mut self, object: Shared) -> Handle {
        limits::take_object(&*object);
        let handle = self.promise(None);
        if self.expected_root == Some(object.class_name()) {
            self.expected_root = None;
            self.set_root(Arc::clone(&handle));
        }
        self.keep_promise(&handle, object);
        handle
    }

    /// Reserves the place of an object that follows; with `id`, under that id.
    pub(crate) fn promise(&mut self, id: Option<u64>) -> Handle {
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

    pub(crate) fn keep_promise(&mut self, handle: &Handle, object: Shared) {
        self.objects.put(handle.slot, Some(object));
    }

    /// An object of the class with this number, all zero.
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

    /// The object behind a handle. None only if the handle is of another heap or being read.
    pub(crate) fn object(&self, handle: &Handle) -> Option<&dyn Object> {
        self.objects.at(handle.slot).map(AsRef::as_ref)
    }

    /// The object behind a handle, to change it; what it was is saved first.
    pub(crate) fn change(&mut self, handle: &Handle) -> Option<&mut dyn Object> {
        if let Some(recording) = &mut self.recording
            && handle.id < recording.undo.first_new
        {
            let object = self.objects.at(handle.slot)?;
            recording.changed = true;
            let saved = recording.undo.saved.entry(handle.slot);
            saved.or_insert_with(|| {
                // It is shared from now on, and copied below.
                limits::take_object(&**object);
                (Arc::clone(handle), Arc::clone(object))
            });
        }
        self.objects.change(handle.slot)
    }

    /// The log of edits, if a command runs and the object existed before it.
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
            // It could not complete. One that never ends would take all memory for this.
            limits::end(Exceeded::Changes(MESSAGE_BYTES_MAX));
        }
        edits.out().u8(EDIT);
        edits.out().varint(handle.id);
        edits.class(self.last.1);
        edits.out().varint(u64::from(field));
        Some(edits)
    }

    /// The record of a command that changes nothing yet.
    fn unchanged(&self) -> Undo {
        Undo {
            saved: BTreeMap::new(),
            first_new: self.next_id,
            root: self.root.clone(),
            defined: self.definitions.count(),
        }
    }

    /// Starts a command: changes are recorded from here on, under these rules if they are given.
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

    /// Performs the command that drops the surplus, and gives its delta.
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

    /// Ends a command that completed and gives its delta.
    pub(crate) fn complete(&mut self) -> Result<Vec<u8>, String> {
        let Some(mut recording) = self.recording.take() else {
            return Ok(Vec::new());
        };
        if !recording.changed {
            // What it made is garbage now; taking it back keeps the counter the same on all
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
            .and_then(within_a_message);
        self.definitions = recording.edits.definitions;
        self.undo.push_back(recording.undo);
        if delta.is_err() {
            self.undo_newest();
        }
        delta
    }

    /// Ends a command that raised: everything is as before, and its undo record is empty.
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

    /// Performs a delta that another replica made, as one record.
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
        // What the first release wrote begins with the next id, which is never 0.
        let rest = delta.strip_prefix(&[DEFINED]);
        let mut decoder = Decoder::state(rest.unwrap_or(delta), rest.is_some(), self);
        let first_new = decoder.reader().varint()?;
        decoder.heap().expect_new_from(first_new);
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
                    decoder.heap().expect_new_from(next_id);
                }
                _ => return Err(Damaged::new("a delta with an unknown part")),
            }
        }
    }

    /// Ids below are taken or never used: the maker of a delta stood at this id.
    fn expect_new_from(&mut self, first_new: u64) {
        self.next_id = self.next_id.max(first_new);
    }

    fn perform_edit(
        decoder: &mut Decoder<'_>,
        id: u64,
        (class, field): (Option<&Definition>, usize),
    ) -> Result<(), Damaged> {
        if let Some(ty) = class.and_then(|class| class.foreign()?.get(field)) {
            return pass(ty, true, decoder);
        }
        class.map_or(Ok(()), |class| decoder.heap().skipped.note(class))?;
        let reading = class.map_or(Ok(None), Definition::reading)?;
        let missing = || Damaged::new("an edit of an object that is not there");
        let handle = decoder.heap().object_with_id(id).ok_or_else(missing)?;
        decoder.heap().change(&handle).ok_or_else(missing)?;
        // Taken out, because reading the edit's values needs the heap as well.
        let taken = decoder.heap().objects.put(handle.slot, None);
        let mut taken = taken.ok_or_else(missing)?;
        let object = own(&mut taken).ok_or_else(missing)?;
        let mut result = Err(Damaged::new("an edit of a field that is not there"));
        if let Some(reading) = reading {
            let mut attributes: Vec<&mut dyn Attribute> = Vec::new();
            object.all_mut(&mut |attribute| attributes.push(attribute));
            result = decoder.take_step(reading, field, &mut attributes, true);
        } else {
            let mut number = 0;
            object.all_mut(&mut |attribute| {
                if number == field {
                    result = attribute.edit(decoder);
                }
                number += 1;
            });
        }
        decoder.heap().keep_promise(&handle, taken);
        result
    }

    /// Takes back the newest record; without one does nothing.
    pub(crate) fn undo_newest(&mut self) {
        let Some(record) = self.undo.pop_back() else {
            return;
        };
        for (handle, object) in record.saved.into_values() {
            self.keep_promise(&handle, object);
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

    /// Makes the oldest record final.
    pub(crate) fn discard_oldest_undo(&mut self) {
        self.undo.pop_front();
    }

    /// What the first release left was written by a program with these classes.
    pub(super) fn was_written_with(&mut self, classes: &[String]) {
        let definitions = classes
            .iter()
            .map(|text| Definition::new(text, &self.classes, Source::State));
        self.first = definitions.map(Arc::new).collect();
    }

    /// A heap with a snapshot of the state; nothing is defined in one of the first release.
    pub(crate) fn with_snapshot(&self, snapshot: &[u8]) -> Result<Heap, Damaged> {
        let rest = snapshot.strip_prefix(&[DEFINED]);
        let mut reader = Reader::new(rest.unwrap_or(snapshot));
        let next_id = reader.varint()?;
        let definitions = match rest {
            Some(_) => Some(Definitions::read_first(&self.classes, &mut reader)?),
            None => None,
        };
        let mut heap = self.restored(next_id, reader.rest(), definitions)?;
        for class in heap.definitions.unwritten() {
            Decoder::state(&[], true, &mut heap).begin_class_anew(&class)?;
        }
        Ok(heap)
    }

    /// A heap with the objects of a [settled](Heap::settled) state, and these definitions for what
    /// follows.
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
            return Err(Damaged::new("a snapshot that does not start with its root"));
        }
        decoder.finish()?;
        heap.definitions = definitions.unwrap_or(Definitions::none(&self.classes));
        if let Item::Local(handle) = root.first() {
            heap.root = Some(Arc::clone(handle));
        }
        heap.expect_new_from(next_id);
        heap.collected();
        Ok(heap)
    }

    /// Drops an object that nothing reaches.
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

    /// All objects of a class, but not of those that derive from it.
    pub(super) fn objects_of(&self, class: u32) -> Vec<Handle> {
        let is_one = |object: &dyn Object| self.class_number(object.class_name()) == Some(class);
        let handles = self.handles.iter().flatten();
        let objects = handles.filter(|handle| self.object(handle).is_some_and(is_one));
        objects.map(Arc::clone).collect()
    }

    /// The dynamic class of an item.
    pub(crate) fn class_of(&self, item: &Item) -> Option<&'static str> {
        match item {
            Item::Local(handle) => Some(self.object(handle)?.class_name()),
            Item::Null | Item::Server(_) => None,
        }
    }

    /// Encodes copies of values for another heap.
    ///
    /// # Errors
    /// Says which value cannot leave, or that the whole is too large.
    pub(crate) fn encode(&self, mut encoder: Encoder) -> Result<Vec<u8>, String> {
        encoder.finish(|handle| self.object(handle), |name| self.class_number(name))
    }
}

/// A delta must fit into a message to the other replicas.
fn within_a_message(delta: Vec<u8>) -> Result<Vec<u8>, String> {
    if delta.len() <= MESSAGE_BYTES_MAX {
        return Ok(delta);
    }
    Err(format!(
        "the changes of one command take {} bytes; at most {MESSAGE_BYTES_MAX}",
        delta.len()
    ))
}

/// Begins a delta or snapshot that defines its classes.
pub(super) const DEFINED: u8 = 0;
const EDIT: u8 = 1;
const ROOT: u8 = 2;
const CLASS: u8 = 3;
