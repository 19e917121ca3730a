//! The encoding of values and object graphs.
//!
//! The encoding has two modes, which identify objects differently:
//!
//! - A **copy** (arguments, replies, exceptions) numbers objects in the order in which they are
//!   first referenced. This preserves sharing and cycles within one message, and exposes nothing of
//!   the sender's heap.
//! - A **state** encoding (deltas, snapshots) identifies objects by their replicated ids.
//!
//! In both modes the top-level values, such as the arguments of a call, come first. The objects
//! that are new to the reader follow, breadth first and without recursion. Each object carries the
//! [definition](super::definition) of its dynamic class (its name, and its attribute names and
//! types), because the reader may run another version of the program.
//!
//! Futures and `extern` objects are *omitted*: they take no bytes, and are read as expired or null.
//!
//! Decoding never panics: invalid input yields [`Damaged`](super::Damaged). Apart from omitted values,
//! it allocates at most a small multiple of the input size.

mod decoder;
mod old_forms;

pub use decoder::Decoder;
pub(crate) use old_forms::OldForms;

use super::class::Object;
use super::definition::{Classes, Definitions};
use super::heap::{AttributeChecksums, Heap, Pending};
use super::reference::{Handle, Item, Ref, Server, Target};
use super::remote::keyed::KeyedServer;
use super::value::Text;
use cmsl_base::identity::ServerId;
use cmsl_base::large;
use cmsl_base::wire::{Wire, Writer};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Maximum size of an encoded message. It leaves room for headers within a frame.
pub const MESSAGE_BYTES_MAX: usize = 15 << 20;
/// A message that is too large is still encoded up to this size, so that the error can state its size.
pub(crate) const MEASURED_BYTES_MAX: usize = 128 << 20;
/// Maximum number of omitted values in one collection, and in all collections of a message or delta.
const OMITTED_MAX: usize = 1 << 20;

/// The first byte of a reference, or of an element of a group.
pub mod tag {
    pub const NULL: u8 = 0;
    /// Followed by the object's number or id.
    pub const OBJECT: u8 = 1;
    /// Followed by the server's id and its class.
    pub const SERVER: u8 = 2;
    /// Followed by a count and the elements.
    pub const GROUP: u8 = 3;
    /// Followed by the partition's id, the key and the class.
    pub const KEY: u8 = 4;
    /// A `keyed<T>`. Followed by its partitions and its class.
    pub const KEYED: u8 = 5;
}

/// Encodes values and the objects that they refer to.
pub struct Encoder {
    out: Writer,
    /// Once the output is longer than this, it is useless, and the rest may be left out.
    bytes_max: usize,
    /// In a copy, the number assigned to each referenced object, by id.
    names: BTreeMap<u64, u64>,
    /// In a state encoding, a bitmap of the ids seen so far, in words of 64 bits.
    met: BTreeMap<u64, u64>,
    /// The objects that are referenced but not yet written.
    queue: VecDeque<Handle>,
    naming: Naming,
    /// Whether the values are complete, so that objects are now being written.
    has_values: bool,
    /// The class definitions that the reader will have at this point.
    pub(crate) definitions: Definitions,
    /// The id of the server's own object, that server, and its selected key. A copy encodes this object as
    /// a reference to the server or the key instead of copying it.
    served: Option<(u64, Server, Option<Text>)>,
    /// The servers that a copy refers to.
    pub(crate) servers: Vec<ServerId>,
    /// The reason why `finish` must fail.
    refused: Option<String>,
    /// Number of omitted values in the collections so far.
    omitted: usize,
    /// The futures that a delta stores.
    pub(crate) futures: Vec<Arc<dyn Pending>>,
    /// Whether the reader takes the writer's place, and so would miss its `extern` objects.
    pub(crate) refuses_externs: bool,
    /// Per-attribute checksums, computed only when the whole state is encoded.
    pub(crate) parts: Option<AttributeChecksums>,
    pub(crate) old_forms: OldForms,
}

/// A position in an encoder's output, to which it can return.
#[derive(Clone, Copy)]
pub(crate) struct Checkpoint {
    bytes: usize,
    definitions: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Naming {
    Copy,
    /// Objects with this id or a higher one are new to the reader.
    State {
        new_from: u64,
    },
}

/// All objects are new to the reader of a snapshot. The ids of a delta start at 1.
const SNAPSHOT: Naming = Naming::State { new_from: 0 };

impl Encoder {
    /// Creates an encoder that copies objects of `heap` for another heap.
    #[must_use]
    pub fn copy(heap: &Heap) -> Encoder {
        let served = heap.served();
        let served = served.map(|(own, server)| (own.id, server, heap.key().cloned()));
        Encoder {
            served,
            bytes_max: MEASURED_BYTES_MAX,
            refuses_externs: true,
            ..Encoder::new(Naming::Copy, heap.definitions.of_message())
        }
    }

    /// Creates a state encoder for a reader that already has `definitions` and all objects with ids
    /// below `new_from`.
    #[must_use]
    pub(crate) fn state(new_from: u64, definitions: Definitions) -> Encoder {
        Encoder::new(Naming::State { new_from }, definitions)
    }

    fn new(naming: Naming, definitions: Definitions) -> Encoder {
        Encoder {
            out: Writer::new(),
            bytes_max: usize::MAX,
            names: BTreeMap::new(),
            met: BTreeMap::new(),
            queue: VecDeque::new(),
            naming,
            has_values: false,
            definitions,
            served: None,
            servers: Vec::new(),
            refused: None,
            omitted: 0,
            futures: Vec::new(),
            refuses_externs: false,
            parts: None,
            old_forms: OldForms::default(),
        }
    }

    /// Gives a new encoder buffers that are cheap to grow.
    pub(crate) fn enlarge(&mut self) {
        self.out = Writer::append_to(large::growable());
        self.queue = large::growable().into();
    }

    /// Frees the buffers of an enlarged encoder.
    pub(crate) fn free(self) {
        large::free(self.queue.into());
    }

    /// Returns the output buffer, for appending plain values.
    #[inline]
    pub fn out(&mut self) -> &mut Writer {
        &mut self.out
    }

    /// Lets collections stop early once the output exceeds this size. Copies of a large value are
    /// cheap, so the encoding can be far larger than the memory that the values take.
    pub(crate) fn stop_at(&mut self, bytes: usize) {
        self.bytes_max = bytes;
    }

    /// Runs `write` with a limit of at most `end` bytes, and returns whether it has stayed within that.
    pub(crate) fn fits_before(&mut self, end: usize, write: impl FnOnce(&mut Self)) -> bool {
        let limit = self.bytes_max;
        self.bytes_max = limit.min(end);
        write(self);
        let fits = self.bytes_max > 0 && !self.is_full();
        self.bytes_max = limit;
        fits
    }

    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.out.len() > self.bytes_max
    }

    #[inline]
    pub(crate) fn checkpoint(&self) -> Checkpoint {
        Checkpoint {
            bytes: self.out.len(),
            definitions: self.definitions.count(),
        }
    }

    pub(crate) fn bytes_since(&self, checkpoint: Checkpoint) -> usize {
        self.out.len() - checkpoint.bytes
    }

    /// Discards the output after a checkpoint. The objects that it referred to are still written, so
    /// it must be replaced by output that refers to them too.
    pub(crate) fn roll_back(&mut self, checkpoint: Checkpoint) {
        self.out.truncate(checkpoint.bytes);
        self.definitions.truncate(checkpoint.definitions);
    }

    /// Returns the objects that are referenced but not yet written.
    pub(crate) fn referenced(&self) -> impl Iterator<Item = Handle> {
        self.queue.iter().copied()
    }

    /// Whether a state encoding has this object in full.
    pub(crate) fn has_written(&self, handle: Handle) -> bool {
        let bits = self.met.get(&(handle.id / 64));
        bits.is_some_and(|bits| bits & 1 << (handle.id % 64) != 0)
    }

    /// Makes `finish` fail because of a value that cannot leave this process.
    fn refuse(&mut self, what: &str) {
        let action = match self.naming {
            Naming::Copy => "copied to another process",
            Naming::State { .. } => "stored in a replicated server",
        };
        self.refused
            .get_or_insert_with(|| format!("{what} cannot be {action}"));
    }

    /// Notes an `extern` handle that is not null.
    pub(crate) fn extern_object(&mut self) {
        if self.refuses_externs {
            self.refuse("an extern object");
        }
    }

    pub(crate) fn future(&mut self, future: Arc<dyn Pending>) {
        match self.naming {
            Naming::Copy => self.refuse("a future"),
            SNAPSHOT => {}
            Naming::State { .. } => self.futures.push(future),
        }
    }

    /// Notes `count` omitted values of a collection with `length` elements. Returns whether a reader
    /// accepts them, and otherwise makes `finish` fail.
    pub(crate) fn admits_omitted(&mut self, count: usize, length: usize) -> bool {
        self.omitted = self.omitted.saturating_add(count);
        let fits = self.naming == SNAPSHOT || self.omitted.max(length) <= OMITTED_MAX;
        if !fits {
            self.refused.get_or_insert_with(|| {
                format!("collections with more than {OMITTED_MAX} futures or extern objects")
            });
        }
        fits
    }

    /// Appends a reference.
    pub fn reference<T>(&mut self, reference: &Ref<T>) {
        self.target(&reference.target);
    }

    fn target(&mut self, target: &Target) {
        let Some(elements) = target.group() else {
            return self.element(target);
        };
        self.out.u8(tag::GROUP);
        self.out.length(elements.len());
        elements.iter().for_each(|element| self.element(element));
    }

    fn element(&mut self, element: &Target) {
        match element.first() {
            Item::Null => self.out.u8(tag::NULL),
            Item::Local(handle) => match &self.served {
                Some((own, server, key)) if *own == handle.id => {
                    self.server(*server, key.clone().as_ref());
                }
                Some(_) | None => {
                    self.out.u8(tag::OBJECT);
                    let name = self.name(handle);
                    self.out.varint(name);
                }
            },
            Item::Server(server) | Item::Key(server) => self.server(server, element.key()),
        }
    }

    fn server(&mut self, server: Server, key: Option<&Text>) {
        self.out.u8(key.map_or(tag::SERVER, |_| tag::KEY));
        self.out.u64(server.id.0);
        if let Some(key) = key {
            self.out.str(key);
        }
        if self.naming == Naming::Copy {
            self.servers.push(server.id);
        }
        self.class(server.class);
    }

    pub(crate) fn keyed(&mut self, server: Option<KeyedServer>) {
        self.out.u8(server.map_or(tag::NULL, |_| tag::KEYED));
        if let Some(KeyedServer { partitions, class }) = server {
            partitions.write(&mut self.out);
            self.class(class);
        }
    }

    /// Appends a reference to a class, with its definition on first use.
    pub(crate) fn class(&mut self, number: u32) {
        self.definitions.write(number, &mut self.out);
    }

    /// Appends this program's definition of each class whose stored definition differs. Each is
    /// preceded by `mark`.
    pub(crate) fn changed_classes(&mut self, mark: u8) {
        self.definitions.write_changed(mark, &mut self.out);
    }

    /// Appends the definitions of those `classes` that the state has not defined yet. Each is
    /// preceded by `mark`.
    pub(crate) fn undefined_classes(&mut self, mark: u8, classes: Vec<u32>) {
        self.definitions
            .write_undefined(mark, classes, &mut self.out);
    }

    /// Appends `mark` and this program's rules (its invariants and inverse relations), unless the
    /// state already has them.
    pub(crate) fn changed_rules(&mut self, mark: u8, rules: &str) {
        self.definitions.write_rules(mark, rules, &mut self.out);
    }

    /// Appends an enumerator: by name in the top-level values of a copy, and otherwise by index.
    /// Inside an object the index is enough, because the class definition lists the names.
    pub(crate) fn enumerator(&mut self, place: usize, name: &str) {
        if self.naming == Naming::Copy && !self.has_values {
            self.out.str(name);
        } else {
            self.out.length(place);
        }
    }

    fn name(&mut self, handle: Handle) -> u64 {
        match self.naming {
            Naming::Copy => {
                let next = self.names.len() as u64;
                *self.names.entry(handle.id).or_insert_with(|| {
                    self.queue.push_back(handle);
                    next
                })
            }
            Naming::State { new_from } => {
                if handle.id >= new_from && self.mark_seen(handle.id) {
                    self.queue.push_back(handle);
                }
                handle.id
            }
        }
    }

    /// Marks the object as seen, and returns whether this is the first time.
    fn mark_seen(&mut self, id: u64) -> bool {
        let bits = self.met.entry(id / 64).or_default();
        let bit = 1 << (id % 64);
        let is_new = *bits & bit == 0;
        *bits |= bit;
        is_new
    }

    /// Appends the referenced objects and all objects reachable from them, and returns the bytes.
    ///
    /// # Errors
    /// Fails if a value cannot be encoded or the encoding is too large.
    pub(crate) fn finish<'h>(
        &mut self,
        object: &dyn Fn(Handle) -> Option<&'h dyn Object>,
        classes: &Classes,
    ) -> Result<Vec<u8>, EncodeError> {
        if let Naming::State { .. } = self.naming {
            self.out.u8(END_OF_VALUES);
        }
        self.has_values = true;
        // Consecutive objects often have the same class.
        let mut last: Option<(&str, u32)> = None;
        while !self.is_full()
            && let Some(handle) = self.queue.pop_front()
        {
            let Some(object) = object(handle) else {
                return Err(EncodeError::Invalid(
                    "a reference to an object that is gone".to_owned(),
                ));
            };
            let name = object.class_name();
            let known = last.filter(|(known, _)| std::ptr::eq(*known, name));
            let Some(class) = known.map(|it| it.1).or_else(|| classes.number(name)) else {
                let why = format!("class {name} is not registered");
                return Err(EncodeError::Invalid(why));
            };
            last = Some((name, class));
            if let Naming::State { .. } = self.naming {
                self.out.varint(handle.id);
            }
            if self.write_old_form(class, object) {
                continue;
            }
            self.class(class);
            match self.parts.take() {
                Some(parts) => self.parts = Some(parts.with(class, object, self)),
                None => object.all(&mut |attribute| attribute.encode(self)),
            }
            if self.naming == Naming::Copy && self.out.len() > MESSAGE_BYTES_MAX {
                return Err(EncodeError::TooLarge);
            }
        }
        match self.refused.take() {
            Some(why) => Err(EncodeError::Invalid(why)),
            None if self.naming == Naming::Copy && self.is_full() => Err(EncodeError::TooLarge),
            None => Ok(std::mem::take(&mut self.out).into_bytes()),
        }
    }
}

/// Terminates the top-level values of a state encoding. No entry of a delta starts with this byte.
pub(crate) const END_OF_VALUES: u8 = 0xff;

/// The reason why values cannot be encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum EncodeError {
    TooLarge,
    Invalid(String),
}

impl From<EncodeError> for String {
    fn from(error: EncodeError) -> Self {
        match error {
            EncodeError::TooLarge => format!("a message of more than {MESSAGE_BYTES_MAX} bytes"),
            EncodeError::Invalid(why) => why,
        }
    }
}
