//! Values and object graphs as bytes.
//!
//! Two ways to name objects share one encoding. A **copy** (arguments, replies, exceptions) numbers
//! the objects in the order in which they are met, so that sharing and cycles inside one message
//! are kept and nothing of the sender's heap shows. A **state** encoding (deltas, snapshots) names
//! objects by their lasting ids. Either way the objects that were met for the first time follow
//! after the values, breadth first and without recursion, each with its dynamic class, as a
//! [definition](super::definition): the reader may have another text of the program.
//!
//! Reading never panics: what does not fit is [`Damaged`](super::Damaged), and no more memory is
//! taken than a small multiple of the bytes that are there.

mod decoder;

pub use decoder::Decoder;

use super::class::Object;
use super::definition::Definitions;
use super::frozen::Parts;
use super::heap::Heap;
use super::reference::{Handle, Item, Ref, Server, Target};
use crate::wire::Writer;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The largest message that is made: what fits into a frame with room for its headers.
pub const MESSAGE_BYTES_MAX: usize = 15 << 20;

/// A growing encoding of values.
pub struct Encoder {
    out: Writer,
    /// What a copy calls the objects that were met.
    names: BTreeMap<u64, u64>,
    /// Which objects a state encoding has met, a bit for each id.
    met: BTreeMap<u64, u64>,
    /// Those that follow.
    queue: VecDeque<Handle>,
    naming: Naming,
    /// The values are written, and their objects follow.
    has_values: bool,
    /// What the encoding says of classes.
    pub(super) definitions: Definitions,
    /// The object that is a server itself, by its id: a copy names it.
    served: Option<(u64, Server)>,
    refused: Option<String>,
    /// What is known of the attributes, in a state that is written whole.
    pub(super) parts: Option<Parts>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Naming {
    Copy,
    /// Objects with this id or a higher one are new to the reader.
    State {
        new_from: u64,
    },
}

impl Encoder {
    /// Encodes copies of objects of this heap, for another one.
    #[must_use]
    pub(crate) fn copy(heap: &Heap) -> Encoder {
        let served = heap.served().map(|(root, server)| (root.id, server));
        Encoder {
            served,
            ..Encoder::new(Naming::Copy, heap.definitions.of_message())
        }
    }

    /// Encodes state, for a replica that has all objects below `new_from`, and these definitions.
    #[must_use]
    pub(super) fn state(new_from: u64, definitions: Definitions) -> Encoder {
        Encoder::new(Naming::State { new_from }, definitions)
    }

    fn new(naming: Naming, definitions: Definitions) -> Encoder {
        Encoder {
            out: Writer::new(),
            names: BTreeMap::new(),
            met: BTreeMap::new(),
            queue: VecDeque::new(),
            naming,
            has_values: false,
            definitions,
            served: None,
            refused: None,
            parts: None,
        }
    }

    /// The bytes so far, to append plain values.
    pub fn out(&mut self) -> &mut Writer {
        &mut self.out
    }

    /// Says that a value cannot leave this process: a copy is refused at its end. State may hold
    /// such values (of unreplicated servers only), and they are left out.
    pub fn refuse(&mut self, what: &str) {
        if self.naming != Naming::Copy {
            return;
        }
        self.refused.get_or_insert_with(|| what.to_owned());
    }

    /// Appends a reference.
    pub fn reference<T>(&mut self, reference: &Ref<T>) {
        match &reference.target {
            Target::One(item) => self.item(item),
            Target::Many(items) => {
                self.out.u8(3);
                self.out.length(items.len());
                for item in items.iter() {
                    self.item(item);
                }
            }
        }
    }

    fn item(&mut self, item: &Item) {
        match item {
            Item::Null => self.out.u8(0),
            Item::Local(handle) => match self.served {
                Some((root, server)) if root == handle.id => self.server(server),
                Some(_) | None => {
                    self.out.u8(1);
                    let name = self.name(handle);
                    self.out.varint(name);
                }
            },
            Item::Server(server) => self.server(*server),
        }
    }

    fn server(&mut self, server: Server) {
        self.out.u8(2);
        self.out.u64(server.id.0);
        self.class(server.class);
    }

    /// Appends which class it is.
    pub(super) fn class(&mut self, number: u32) {
        self.definitions.write(number, &mut self.out);
    }

    /// Appends, each behind a mark, the classes of the state that are others in this program.
    pub(super) fn changed_classes(&mut self, mark: u8) {
        self.definitions.write_changed(mark, &mut self.out);
    }

    /// Appends, each behind a mark, those of these classes that the state has not defined yet.
    pub(super) fn undefined_classes(&mut self, mark: u8, classes: Vec<u32>) {
        self.definitions
            .write_undefined(mark, classes, &mut self.out);
    }

    /// Appends, behind a mark, the rules of this program unless the state has them already.
    pub(super) fn changed_rules(&mut self, mark: u8, rules: &str) {
        self.definitions.write_rules(mark, rules, &mut self.out);
    }

    /// Appends a value of an enumeration. Inside an object its place is enough: the definition of
    /// the class has the names.
    pub(crate) fn enumerator(&mut self, place: usize, name: &str) {
        if self.naming == Naming::Copy && !self.has_values {
            self.out.str(name);
        } else {
            self.out.length(place);
        }
    }

    fn name(&mut self, handle: &Handle) -> u64 {
        match self.naming {
            Naming::Copy => {
                let next = self.names.len() as u64;
                *self.names.entry(handle.id).or_insert_with(|| {
                    self.queue.push_back(Arc::clone(handle));
                    next
                })
            }
            Naming::State { new_from } => {
                if handle.id >= new_from && self.meets(handle.id) {
                    self.queue.push_back(Arc::clone(handle));
                }
                handle.id
            }
        }
    }

    /// Whether this object is met for the first time.
    fn meets(&mut self, id: u64) -> bool {
        let bits = self.met.entry(id / 64).or_default();
        let bit = 1 << (id % 64);
        let is_new = *bits & bit == 0;
        *bits |= bit;
        is_new
    }

    /// Appends the objects that were met, and what they lead to, and ends the encoding.
    ///
    /// # Errors
    /// Says which value cannot be encoded, or that the whole is too large.
    pub(crate) fn finish<'h>(
        &mut self,
        object: impl Fn(&Handle) -> Option<&'h dyn Object>,
        class_number: impl Fn(&str) -> Option<u32>,
    ) -> Result<Vec<u8>, String> {
        if let Naming::State { .. } = self.naming {
            self.out.u8(END_OF_VALUES);
        }
        self.has_values = true;
        while let Some(handle) = self.queue.pop_front() {
            let Some(object) = object(&handle) else {
                return Err("a reference to an object that is gone".to_owned());
            };
            let Some(class) = class_number(object.class_name()) else {
                return Err(format!("class {} is not registered", object.class_name()));
            };
            if let Naming::State { .. } = self.naming {
                self.out.varint(handle.id);
            }
            self.class(class);
            match self.parts.take() {
                Some(parts) => self.parts = Some(parts.with(class, object, self)),
                None => object.all(&mut |attribute| attribute.encode(self)),
            }
            if self.naming == Naming::Copy && self.out.len() > MESSAGE_BYTES_MAX {
                return Err(format!("a message of more than {MESSAGE_BYTES_MAX} bytes"));
            }
        }
        match &self.refused {
            Some(what) => Err(format!("{what} cannot be copied to another process")),
            None => Ok(std::mem::take(&mut self.out).into_bytes()),
        }
    }
}

/// Ends the values of a state encoding; never the first byte of an edit.
pub(crate) const END_OF_VALUES: u8 = 0xff;
