//! The objects of one server or of `main`.
//!
//! Each object has an *id*, which is the same on all replicas, and a slot in one of the heap's
//! [tables](super::table). The *root* is the object that the server's constructor created. A class
//! *definition* lists the attribute names and types with which objects were stored, possibly by another
//! version of the program.
//!
//! An object is *young* until the command that created it ends. All objects of `main` are young.
//!
//! | Module | Subject |
//! | --- | --- |
//! | [`command`] | Undo records, and the delta of a command |
//! | [`load`] | Applying deltas and loading snapshots |
//! | [`merge`] | Applying the deltas of all cells of a register |
//! | [`migration`] | The objects that still need a migration |
//! | [`partition`] | The root of a partition of a keyed server |
//! | [`images`] | The copies with which a prepared atomic block can be undone |
//! | [`frozen`] | Snapshots and hashes of the committed state |
//! | [`collector`] | Garbage collection of young objects, by the running code |
//! | [`marking`] | Garbage collection of a server's state, on another thread |
//!
//! Invariants:
//! - Ids come from a counter, which undo resets.
//! - An object that existed before the running command is never changed without being saved.
//! - The committed state is the live state overlaid with the saved objects of all undo records. If
//!   several records saved an object, the oldest one wins.
//! - Ids, deltas, snapshots and hashes never depend on which garbage has been collected.
//!
//! This module uses no clock, randomness or network.

mod collector;
mod command;
mod frozen;
mod growth;
mod ids;
mod images;
mod load;
mod marking;
mod merge;
mod migration;
mod partition;
mod slots;

pub(crate) use collector::Pending;
pub use collector::{Collector, collect_eagerly};
pub(crate) use command::{CLASS, DEFINED, NoDelta, ROOT, Retention, Writes};
pub(crate) use frozen::{AttributeChecksums, Committed};
pub use marking::{Garbage, Marking};
pub(crate) use migration::Outdated;
pub(crate) use partition::{PARTITION_NUMBER, Partition};

use super::class::{Class as _, ClassInfo, Object};
use super::definition::{Classes, Definition, Definitions};
use super::exception::{PREDEFINED, Predefined};
use super::graph::Encoder;
use super::reference::{Handle, Item, Server};
use super::store::Store;
use super::surplus::Skipped;
use super::table::{AnyTable, Boxed, Table};
use super::unknown::{self, OutcomeUnknown};
use super::warnings::Warnings;
use crate::{EncodeError, limits};
use cmsl_base::identity::ServerId;
use cmsl_client::Passed;
use cmsl_client::call::atomic::BlockId;
use command::{Recording, Undo};
use ids::Ids;
use images::AllImages;
use partition::Selected;
pub(crate) use slots::Marks;
use slots::Slots;
use std::any::TypeId;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// Approximate memory that an object takes in addition to its attributes.
const OVERHEAD_BYTES: usize = 32;
/// The same in release 0.2.0.
const LEGACY_OVERHEAD_BYTES: usize = 160;

pub struct Heap<S: ?Sized = dyn Store> {
    pub(crate) allocator: Allocator,
    boxed: Table<Boxed>,
    /// The objects that are not young, and those of a delta that is being applied.
    ids: Ids,
    pub(crate) classes: Arc<Classes>,
    /// The state's class definitions. While a command runs, its encoder holds them.
    pub(crate) definitions: Definitions,
    /// The classes of the program version that stored this server's data under CMSL release 0.1.0,
    /// by class number. Empty if the program has not been edited since.
    pub(crate) first: Arc<[Arc<Definition>]>,
    /// The definitions of decoded objects that another program has stored. They count only for a class that
    /// `definitions` lacks, because release 0.1.0 has stored its objects.
    undefined: Outdated,
    /// The classes whose objects may hold [dropped values](crate::dropped).
    pub(crate) holding_dropped: BTreeSet<u32>,
    root: Option<Handle>,
    images: AllImages,
    /// The block for which transactions keep images.
    preparing: Option<BlockId>,
    /// The object that holds the global variables of `main`.
    pub(crate) globals: Option<Handle>,
    /// In a partition, the key of the latest call.
    selected: Option<Selected>,
    /// The class of the server that owns the heap, and the number of its table.
    pub(crate) served_class: Option<(TypeId, u16)>,
    /// The next object created of this class becomes the server's own object.
    expected_root: Option<&'static str>,
    /// The server that owns the heap, once a method has run.
    server: Option<ServerId>,
    recording: Option<Recording>,
    /// Whether the running command logs each write as it happens.
    pub(crate) logs_writes: bool,
    pub(crate) retention: Retention,
    undo: VecDeque<Undo>,
    /// Counts the commands and undos that have changed the live state.
    pub(crate) revision: u64,
    collections: collector::Schedule,
    markings: marking::Schedule,
    pub(crate) warnings: Warnings,
    pub(crate) skipped: Skipped,
    /// Set only while deltas are [merged](merge).
    pub(crate) renumbering: Option<merge::Renumbering>,
    pub(crate) store: S,
}

/// Assigns ids and slots.
pub(crate) struct Allocator {
    /// By table number.
    slots: Vec<Slots>,
    /// In the order of their creation.
    young: Vec<Handle>,
    next_id: u64,
    /// Number of slots in use.
    count: usize,
}

impl Allocator {
    #[inline]
    pub(crate) fn new_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id - 1
    }

    /// Reserves a slot for a young object, in table 0 if the store lacks this table.
    #[inline(always)]
    pub(crate) fn place(&mut self, id: u64, table: u16) -> Handle {
        let table = self.existing(table);
        let slot = self.slots[usize::from(table)].allocate();
        let handle = Handle { id, slot, table };
        self.young.push(handle);
        self.count += 1;
        handle
    }

    #[inline]
    pub(crate) fn existing(&self, table: u16) -> u16 {
        if usize::from(table) < self.slots.len() {
            table
        } else {
            0
        }
    }

    #[inline]
    fn release(&mut self, handle: Handle) {
        self.slots[usize::from(handle.table)].release(handle.slot);
        self.count -= 1;
    }
}

/// Counts a new object of this size against the running call, which is aborted if it exceeds a limit.
#[inline]
pub(crate) fn count_object(attributes: usize, bytes: usize) {
    limits::make(96 + 8 * attributes);
    limits::hold(OVERHEAD_BYTES + bytes);
}

fn count_dynamic(object: &dyn Object) {
    if !limits::is_legacy() {
        return count_object(object.info().attributes.len(), size_of_val(object));
    }
    limits::make(LEGACY_OVERHEAD_BYTES + legacy_layout(object).0);
    limits::hold(OVERHEAD_BYTES + size_of_val(object));
}

/// Returns the size and the alignment that the struct of an object had in release 0.2.0, and its
/// number of attributes.
fn legacy_layout(object: &dyn Object) -> (usize, usize, usize) {
    let (mut bytes, mut alignment, inherited) = object.base_part().map_or((0, 1, 0), legacy_layout);
    let mut count = 0;
    object.all(&mut |attribute| {
        count += 1;
        if count > inherited {
            bytes += attribute.nominal_bytes();
            alignment = alignment.max(align_of_val(attribute));
        }
    });
    (bytes.next_multiple_of(alignment), alignment, count)
}

impl<S: Store + Default> Heap<S> {
    /// Creates an empty heap for these classes and the predefined ones.
    pub(crate) fn new(classes: Arc<Classes>) -> Self {
        let store = S::default();
        let tables = (1..u16::MAX).take_while(|number| store.table(*number).is_some());
        Heap {
            allocator: Allocator {
                slots: (0..=tables.count()).map(|_| Slots::default()).collect(),
                young: Vec::new(),
                next_id: 1,
                count: 0,
            },
            boxed: Table::default(),
            ids: Ids::default(),
            definitions: Definitions::none(&classes),
            classes,
            first: Arc::new([]),
            undefined: Outdated::new(),
            holding_dropped: BTreeSet::new(),
            root: None,
            images: AllImages::default(),
            preparing: None,
            globals: None,
            selected: None,
            served_class: None,
            expected_root: None,
            server: None,
            recording: None,
            logs_writes: false,
            retention: Retention::Nothing,
            undo: VecDeque::new(),
            revision: 0,
            collections: collector::Schedule::default(),
            markings: marking::Schedule::default(),
            warnings: Warnings::default(),
            skipped: Skipped::default(),
            renumbering: None,
            store,
        }
    }
}

impl<S: ?Sized> Heap<S> {
    /// Whether new objects must go through [`Heap::create`].
    #[inline]
    pub(crate) fn watches_creations(&self) -> bool {
        self.expected_root.is_some() || self.logs_writes
    }

    /// Returns the number of objects, including garbage.
    #[must_use]
    pub(crate) fn count(&self) -> usize {
        self.allocator.count
    }
}

impl Heap {
    fn table(&self, number: u16) -> &dyn AnyTable {
        self.store.table(number).unwrap_or(&self.boxed)
    }

    fn table_mut(&mut self, number: u16) -> &mut dyn AnyTable {
        self.store.table_mut(number).unwrap_or(&mut self.boxed)
    }

    /// Drops all young objects. No references to them may remain.
    pub fn clear(&mut self) {
        for handle in std::mem::take(&mut self.allocator.young) {
            self.release(handle);
        }
    }

    pub(crate) fn root(&self) -> Option<Handle> {
        self.root
    }

    /// Returns the object that stands for the server: the root, or the object of the selected key.
    pub(crate) fn own(&self) -> Option<Handle> {
        self.selected.as_ref().map_or(self.root, |it| it.object)
    }

    pub(crate) fn set_own(&mut self, object: Handle) {
        match &mut self.selected {
            Some(selected) => selected.object = Some(object),
            None => self.set_root(object),
        }
    }

    /// Returns the server's own object, if a reference to this server and key means that.
    pub(crate) fn own_object(&self, server: ServerId, key: Option<&str>) -> Option<Handle> {
        let is_own = self.server == Some(server) && self.key().map(|own| &**own) == key;
        self.served().filter(|_| is_own).map(|(own, _)| own)
    }

    /// Makes the next object of this class the server's own. Called before a constructor runs, so that the
    /// constructor can already pass `this` to other servers. The class must be given because the
    /// initial values of attributes may create other objects first.
    pub(crate) fn expect_root(&mut self, class: &'static str) {
        self.expected_root = Some(class);
    }

    /// Sets the server that owns the heap.
    pub(crate) fn set_server(&mut self, server: Option<ServerId>) {
        (self.server, self.expected_root) = (server, None);
    }

    /// Returns the server's own object, and the server. Messages encode that object as a reference to the
    /// server or its key, never as a copy.
    pub(crate) fn served(&self) -> Option<(Handle, Server)> {
        let (root, id) = self.own().zip(self.server)?;
        let class = self.class_number(self.object(root)?.class_name())?;
        Some((root, Server { id, class }))
    }

    pub(crate) fn server(&self) -> Option<ServerId> {
        self.server
    }

    /// Whether every stored class has the same attributes in this program.
    pub(crate) fn has_same_classes(&self) -> bool {
        self.definitions.are_all_own()
    }

    /// Returns the definitions of all classes as strings, by class number.
    pub(crate) fn class_texts(&self) -> Vec<String> {
        self.classes.texts()
    }

    pub fn class_at(&self, number: u32) -> Option<&'static ClassInfo> {
        self.classes.at(number)
    }

    pub fn class_number(&self, name: &str) -> Option<u32> {
        self.classes.number(name)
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

    fn set_root(&mut self, root: Handle) {
        self.root = Some(root);
        self.note_change();
    }

    pub(crate) fn create(&mut self, object: Box<dyn Object>) -> Handle {
        count_dynamic(&*object);
        let id = self.allocator.new_id();
        let handle = self.allocator.place(id, object.info().table);
        if self.expected_root == Some(object.class_name()) {
            self.expected_root = None;
            self.set_own(handle);
        }
        self.fill_slot(handle, object);
        handle
    }

    /// Like `create`, for an object that is counted, is no root, and has no typed table.
    #[inline(always)]
    pub(crate) fn create_boxed(&mut self, object: Box<dyn Object>) -> Handle {
        let id = self.allocator.new_id();
        let handle = self.allocator.place(id, 0);
        self.boxed.insert(handle, Boxed(object));
        handle
    }

    /// Stores an object in a slot of its class's table.
    pub(crate) fn fill_slot(&mut self, handle: Handle, object: Box<dyn Object>) {
        let fits = self.table_mut(handle.table).put(handle, object);
        assert!(fits, "an object should belong in the table of its slot");
    }

    /// Creates an object of this class with all attributes zero.
    pub(crate) fn blank(&self, class: u64) -> Option<Box<dyn Object>> {
        let object = (self.class_at(u32::try_from(class).ok()?)?.blank)();
        count_dynamic(&*object);
        Some(object)
    }

    pub(crate) fn object_with_id(&self, id: u64) -> Option<Handle> {
        self.ids.at(id)
    }

    /// Returns `None` only if the handle belongs to another heap or its object is being decoded.
    #[inline]
    pub(crate) fn object(&self, handle: Handle) -> Option<&dyn Object> {
        match handle.table {
            0 => self.boxed.object(handle),
            table => self.table(table).object(handle),
        }
    }

    /// Drops an object that has no entry in `ids`, and frees its slot.
    fn release(&mut self, handle: Handle) {
        let bytes = match handle.table {
            0 => self.boxed.remove(handle),
            table => self.table_mut(table).remove(handle),
        };
        if let Some(bytes) = bytes {
            limits::release(OVERHEAD_BYTES + bytes);
        }
        self.allocator.release(handle);
    }

    /// Returns the name of the dynamic class of a local object.
    pub(crate) fn class_of(&self, item: Item) -> Option<&'static str> {
        match item {
            Item::Local(handle) => Some(self.object(handle)?.class_name()),
            Item::Null | Item::Server(_) | Item::Key(_) => None,
        }
    }

    /// Finishes an encoding of copies for another heap.
    ///
    /// # Errors
    /// A message if a value cannot be copied or the encoding is too large.
    pub fn encode(&self, mut encoder: Encoder) -> Result<Vec<u8>, EncodeError> {
        encoder.finish(&|handle| self.object(handle), &self.classes)
    }

    /// Like `encode`, for the arguments of a call to a server of this class. Also returns the servers among them.
    pub fn encode_arguments(
        &self,
        mut encoder: Encoder,
        class: Option<&ClassInfo>,
    ) -> (Result<Vec<u8>, EncodeError>, Passed) {
        let bytes = encoder.finish(&|handle| self.object(handle), &self.classes);
        let (servers, methods) = (encoder.servers, class.map_or(&[][..], |it| it.callees));
        (bytes, Passed { servers, methods })
    }
}
