//! Undo records, and the delta of a command.
//!
//! The first write to an object in a command saves its old value. The saved objects form the undo record.
//! When the command completes, each of them is compared with its new value, and the resulting
//! [edits](crate::value::edit) form the delta. The young objects that the edits refer to follow
//! in full. The other young objects are garbage.

use super::images::AllImages;
use super::{Heap, LEGACY_OVERHEAD_BYTES, OVERHEAD_BYTES, legacy_layout};
use crate::class::{Attribute, Object};
use crate::definition::{Definition, Definitions};
use crate::disposal;
use crate::graph::{Encoder, MEASURED_BYTES_MAX, MESSAGE_BYTES_MAX};
use crate::limits::{self, Exceeded};
use crate::reference::{Handle, Ref};
use crate::table::AnyTable as _;
use crate::value::Command;
use std::collections::BTreeSet;
use std::mem::{replace, take};

/// First byte of a delta or snapshot that carries class definitions.
pub(crate) const DEFINED: u8 = 0;
pub(super) const EDIT: u8 = 1;
pub(crate) const ROOT: u8 = 2;
pub(crate) const CLASS: u8 = 3;

/// The undo record of one uncommitted command.
pub(super) struct Undo {
    /// The old values of changed objects.
    pub(super) saved: Vec<(Handle, Box<dyn Object>)>,
    /// The objects that the command has added to the state.
    pub(super) created: Vec<Handle>,
    pub(super) first_new: u64,
    pub(super) root: Option<Handle>,
    /// Number of class definitions before the command.
    pub(super) defined: usize,
    /// The images before the command, if it has changed them.
    pub(super) images: Option<AllImages>,
    /// The number of images at the end of `created`, if this replica has executed the command.
    pub(super) copies: usize,
}

/// The undo record and the edits of the running command.
pub(super) struct Recording {
    pub(super) undo: Undo,
    pub(super) edits: Encoder,
    has_changed: bool,
    /// Whether the command runs migrations, so that its delta may have any size.
    pub(super) is_migration: bool,
    /// The ids of saved objects whose copies a legacy call has yet to count.
    uncounted: BTreeSet<u64>,
    _shifts: Option<Command>,
}

/// The way in which the writes of a command become its delta.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Writes {
    /// The delta has the differences between the states before and after the command.
    Compared,
    /// The delta has an edit for each write, even if it changes nothing. Release 0.2.0 did that, and
    /// a call that is replayed from its log must exceed the same limits as it did then.
    Logged,
}

/// The futures and `extern` objects that stay usable after a command has stored them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retention {
    /// There are other replicas, so futures expire and `extern` objects are refused.
    Nothing,
    /// Unanswered futures expire, because their tickets refer to the journal of the command.
    Results,
    Everything,
}

/// The reason why a command that has run to its end gets no delta.
pub(crate) enum NoDelta {
    /// The encoding has stopped at the size of a message.
    TooLarge,
    Other(String),
}

fn start_edit(edits: &mut Encoder, id: u64, class: u32, field: u32) {
    edits.out().u8(EDIT);
    edits.out().varint(id);
    edits.class(class);
    edits.out().varint(u64::from(field));
}

impl Heap {
    /// Returns an object for writing, after saving its old value in the undo record.
    #[inline]
    pub(crate) fn change(&mut self, handle: Handle) -> Option<&mut dyn Object> {
        if handle.table == 0
            && self.boxed.is_writable(handle)
            && self.boxed.at_mut(handle.slot).is_some()
        {
            return self.boxed.at_mut(handle.slot).map(|it| &mut *it.0);
        }
        self.make_writable(handle)
    }

    fn make_writable(&mut self, handle: Handle) -> Option<&mut dyn Object> {
        if self.is_old(handle) && !self.table(handle.table).is_writable(handle) {
            let object = self.object(handle)?;
            limits::make(match limits::is_legacy() {
                true => LEGACY_OVERHEAD_BYTES + legacy_layout(object).0,
                false => 0,
            });
            limits::hold(OVERHEAD_BYTES + size_of_val(object));
            let saved = (handle, object.copied());
            self.recording.as_mut()?.undo.saved.push(saved);
        }
        self.table_mut(handle.table).set_writable(handle, true)
    }

    /// Saves an object that the command may not write to after all. Release 0.2.0 counted the copy only
    /// at the first write.
    pub(crate) fn save_before_first_write(&mut self, handle: Handle) {
        if self.is_old(handle) && !self.table(handle.table).is_writable(handle) {
            limits::unmetered(|| self.change(handle).is_some());
            if let Some(recording) = &mut self.recording {
                recording.uncounted.insert(handle.id);
            }
        }
    }

    /// Whether a command is running, and the object existed before it.
    pub(crate) fn is_old(&self, handle: Handle) -> bool {
        let recording = self.recording.as_ref();
        recording.is_some_and(|recording| handle.id < recording.undo.first_new)
    }

    /// Whether a later command may ask a stored future for its result.
    pub(crate) fn keeps_results(&self) -> bool {
        self.retention != Retention::Nothing
    }

    /// Makes the running command produce a delta, even if it has no edits.
    pub(crate) fn note_change(&mut self) {
        if let Some(recording) = &mut self.recording {
            recording.has_changed = true;
        }
    }

    /// Notes a write of a legacy call to an object, if that is old. The write need not have succeeded.
    pub(crate) fn note_write(&mut self, handle: Handle) {
        if !self.is_old(handle) {
            return;
        }
        self.note_change();
        let recording = self.recording.as_mut();
        if recording.is_some_and(|recording| recording.uncounted.remove(&handle.id))
            && let Some(object) = self.object(handle)
        {
            limits::make_or_check(LEGACY_OVERHEAD_BYTES + legacy_layout(object).0);
        }
    }

    /// Logs a write to an attribute of an old object. `write` gets the object, and encodes the edit.
    pub(crate) fn log(
        &mut self,
        (handle, field): (Handle, u32),
        write: &dyn Fn(&dyn Object, &mut Encoder),
    ) {
        self.note_write(handle);
        let is_old = self.is_old(handle);
        let table = self.store.table(handle.table).unwrap_or(&self.boxed);
        if is_old
            && let Some(object) = table.object(handle)
            && let Some(class) = self.classes.number(object.class_name())
            && let Some(recording) = &mut self.recording
        {
            if recording.edits.out().len() > MESSAGE_BYTES_MAX {
                // The delta can no longer be sent, and an endless loop would use up all memory.
                limits::end(Exceeded::Changes(MESSAGE_BYTES_MAX));
            }
            start_edit(&mut recording.edits, handle.id, class, field);
            write(object, &mut recording.edits);
        }
    }

    /// Appends an edit for each attribute that differs from its saved value. Returns whether there is
    /// any.
    pub(super) fn write_changes(&self, undo: &Undo, edits: &mut Encoder) -> bool {
        let start = edits.checkpoint();
        let mut olds: Vec<&dyn Attribute> = Vec::new();
        for (handle, old) in &undo.saved {
            let Some((object, class)) = self
                .object(*handle)
                .zip(self.class_number(old.class_name()))
            else {
                continue;
            };
            olds.clear();
            old.all(&mut |attribute| olds.push(attribute));
            let mut olds = olds.iter().zip(0..);
            object.all(&mut |attribute| {
                if let Some((old, field)) = olds.next() {
                    let header = |edits: &mut Encoder| start_edit(edits, handle.id, class, field);
                    attribute.encode_change(*old, &header, edits);
                }
            });
        }
        edits.bytes_since(start) > 0
    }

    /// Returns an empty undo record.
    fn unchanged(&self) -> Undo {
        Undo {
            saved: Vec::new(),
            created: Vec::new(),
            first_new: self.allocator.next_id,
            root: self.root,
            defined: self.definitions.count(),
            images: None,
            copies: 0,
        }
    }

    /// Starts recording a command. The delta includes `rules`, the program's invariants and inverse
    /// relations, if they differ from the stored ones.
    pub(crate) fn start(&mut self, rules: Option<&str>, writes: Writes) {
        let undo = self.unchanged();
        let definitions = replace(&mut self.definitions, Definitions::none(&self.classes));
        let mut edits = Encoder::state(undo.first_new, definitions);
        edits.stop_at(match writes {
            Writes::Compared => MESSAGE_BYTES_MAX,
            Writes::Logged => MEASURED_BYTES_MAX,
        });
        edits.refuses_externs = self.retention == Retention::Nothing;
        edits.out().u8(DEFINED);
        edits.out().varint(undo.first_new);
        edits.changed_classes(CLASS);
        if let Some(rules) = rules {
            edits.changed_rules(CLASS, rules);
        }
        self.logs_writes = writes == Writes::Logged;
        self.collections.restart();
        (self.selected, self.expected_root) = (None, None);
        self.recording = Some(Recording {
            undo,
            edits,
            has_changed: false,
            is_migration: false,
            uncounted: BTreeSet::new(),
            _shifts: (writes == Writes::Compared).then(Command::start),
        });
    }

    /// Runs `change`, which applies a delta, and pushes its undo record unless it fails.
    pub(super) fn record<E>(
        &mut self,
        change: impl FnOnce(&mut Heap) -> Result<(), E>,
    ) -> Result<(), E> {
        let undo = self.unchanged();
        self.recording = Some(Recording {
            edits: Encoder::state(undo.first_new, Definitions::none(&self.classes)),
            undo,
            has_changed: false,
            is_migration: false,
            uncounted: BTreeSet::new(),
            _shifts: None,
        });
        let result = change(self);
        if let Some(Recording { mut undo, .. }) = self.recording.take() {
            undo.created = take(&mut self.allocator.young);
            self.push(undo);
        }
        if result.is_err() {
            self.undo_newest();
        }
        result
    }

    /// Executes the command that drops the surplus attributes, which a newer version of the program
    /// stored and this version does not declare. Returns the command's delta.
    pub(crate) fn drop_surplus(&mut self, rules: &str) -> Result<Vec<u8>, NoDelta> {
        self.start(Some(rules), Writes::Compared);
        if let Some(recording) = &mut self.recording {
            let classes = self.skipped.classes();
            recording.edits.undefined_classes(CLASS, classes);
        }
        self.note_change();
        self.complete()
    }

    /// Finishes a successful command and returns its delta. If that fails, the command is rolled back
    /// and leaves no undo record.
    pub(crate) fn complete(&mut self) -> Result<Vec<u8>, NoDelta> {
        let Some(mut recording) = self.recording.take() else {
            return Ok(Vec::new());
        };
        let mut keep = None;
        if !self.logs_writes {
            recording
                .undo
                .saved
                .sort_unstable_by_key(|(handle, _)| handle.id);
            keep = self.plan_images(&recording.undo, &mut recording.edits);
            recording.has_changed |= self.write_changes(&recording.undo, &mut recording.edits);
        }
        if !recording.has_changed {
            // Any objects that the command created are garbage. The other replicas never see them, so
            // undo their creation to keep the id counter equal on all replicas.
            self.roll_back(recording);
            self.push_empty_record();
            return Ok(Vec::new());
        }
        let edits = &mut recording.edits;
        edits.out().u8(ROOT);
        edits.reference::<()>(&self.root.map_or_else(Ref::null, Ref::local));
        edits.out().varint(self.allocator.next_id);
        let is_cut = !self.logs_writes;
        let delta = edits.finish(&|handle| self.object(handle), &self.classes);
        match delta
            .map_err(|why| NoDelta::Other(why.into()))
            .and_then(|delta| match recording.is_migration {
                true => Ok(delta),
                false => check_delta_size(delta, is_cut),
            }) {
            Ok(delta) => {
                self.markings.count_command(delta.len());
                self.drop_results();
                for future in &recording.edits.futures {
                    future.store(self.retention);
                }
                recording.undo.created = self.promote(&recording.edits);
                if let Some(keep) = keep {
                    recording.undo.images = Some(self.images.clone());
                    let copied = self.copy_images(keep, Some(&recording.undo));
                    assert_eq!(copied, Ok(()), "the saved objects should exist");
                    recording.undo.copies = self.allocator.young.len();
                    recording.undo.created.append(&mut self.allocator.young);
                }
                (self.definitions, self.logs_writes) = (recording.edits.definitions, false);
                self.push(recording.undo);
                if self.retention == Retention::Nothing && !recording.edits.futures.is_empty() {
                    // The delta does not say which futures are copies of each other. Reading it back
                    // gives this replica the same state as the others.
                    self.undo_newest();
                    limits::unmetered(|| self.apply(&delta))
                        .map_err(|why| NoDelta::Other(why.what))?;
                }
                Ok(delta)
            }
            Err(why) => {
                self.roll_back(recording);
                Err(why)
            }
        }
    }

    fn push(&mut self, undo: Undo) {
        let saved = undo.saved.iter().map(|(handle, _)| handle);
        for handle in saved.chain(&undo.created) {
            self.table_mut(handle.table).set_writable(*handle, false);
        }
        self.revision += 1;
        self.undo.push_back(undo);
    }

    fn roll_back(&mut self, recording: Recording) {
        self.drop_results();
        self.clear();
        (self.definitions, self.logs_writes) = (recording.edits.definitions, false);
        self.revert(recording.undo);
    }

    /// Rolls back a command that raised an exception, and pushes an empty undo record.
    pub(crate) fn abandon(&mut self) {
        if let Some(recording) = self.recording.take() {
            self.roll_back(recording);
        }
        self.push_empty_record();
    }

    pub(crate) fn push_empty_record(&mut self) {
        let record = self.unchanged();
        self.undo.push_back(record);
    }

    /// Rolls back the newest undo record, if there is one.
    pub(crate) fn undo_newest(&mut self) {
        if let Some(record) = self.undo.pop_back() {
            let is_empty = record.saved.is_empty()
                && record.images.is_none()
                && record.first_new == self.allocator.next_id
                && record.defined == self.definitions.count();
            self.revision += u64::from(!is_empty);
            self.revert(record);
        }
    }

    /// Returns the number of objects in the newest `records` undo records.
    pub(crate) fn undo_size(&self, records: usize) -> usize {
        let newest = self.undo.iter().rev().take(records);
        newest.map(|it| it.saved.len() + it.created.len()).sum()
    }

    fn revert(&mut self, record: Undo) {
        for (handle, object) in record.saved {
            // A change of a class also saves garbage, which may have been collected since.
            if self.object(handle).is_some() {
                self.fill_slot(handle, object);
                self.table_mut(handle.table).set_writable(handle, false);
            }
        }
        for handle in record.created {
            self.ids.remove(handle.id);
            self.release(handle);
        }
        self.root = record.root;
        if let Some(images) = record.images {
            self.images = images;
        }
        self.allocator.next_id = record.first_new;
        self.definitions.truncate(record.defined);
    }

    pub(crate) fn discard_oldest_undo(&mut self) {
        if let Some(Undo {
            mut saved, defined, ..
        }) = self.undo.pop_front()
        {
            let cost = saved.len();
            disposal::limit(&mut saved, cost);
            if !self.holding_dropped.is_empty() && defined < self.definitions.count() {
                self.release_dropped();
            }
        }
    }

    /// Returns the definitions of a class in the committed state and in the uncommitted commands.
    pub(crate) fn current_definitions(&self, class: u32) -> Vec<&Definition> {
        let committed = self.undo.front().map_or(usize::MAX, |undo| undo.defined);
        self.definitions.current(class, committed)
    }
}

/// A delta must fit into a message to the other replicas. `is_cut` says whether its encoding has
/// stopped at that size.
fn check_delta_size(delta: Vec<u8>, is_cut: bool) -> Result<Vec<u8>, NoDelta> {
    match delta.len() {
        ..=MESSAGE_BYTES_MAX => Ok(delta),
        bytes if is_cut || bytes > MEASURED_BYTES_MAX => Err(NoDelta::TooLarge),
        bytes => Err(NoDelta::Other(format!(
            "the changes of one command take {bytes} bytes; at most {MESSAGE_BYTES_MAX}"
        ))),
    }
}
