//! Traversal of the references inside values, for the garbage collector.
//!
//! A *handle* is a reference-counted pointer to an object. Copies of a collection share their tree
//! nodes, and with them the handles in those nodes. They also share a *lineage*, a marker whose
//! reference count is the number of copies.

use super::reference::{Handle, Item, Ref, Target};
use super::value::Lineage;
use std::sync::Arc;

/// An event of the traversal.
pub(crate) enum TraceEvent<'a> {
    /// A handle and the address at which it is stored. A handle in a shared collection node is
    /// reported more than once, with the same address.
    Handle {
        handle: &'a Handle,
        stored_at: usize,
    },
    /// The start of a collection. `holders` is the number of collections that share its lineage.
    Enter {
        lineage: usize,
        holders: usize,
        stored_at: usize,
    },
    /// The end of the collection.
    Leave,
}

/// A visitor for references. Generated code only passes it on.
pub struct Tracer<'a> {
    visit: &'a mut dyn FnMut(TraceEvent<'_>),
}

fn address<T: ?Sized>(of: &T) -> usize {
    std::ptr::from_ref(of).cast::<()>().addr()
}

impl<'a> Tracer<'a> {
    pub(crate) fn new(visit: &'a mut dyn FnMut(TraceEvent<'_>)) -> Tracer<'a> {
        Tracer { visit }
    }

    /// Reports a reference.
    pub fn reference<T>(&mut self, reference: &Ref<T>) {
        match &reference.target {
            Target::One(item) => self.item(item),
            Target::Many(items) => {
                (self.visit)(TraceEvent::Enter {
                    lineage: address(&**items),
                    holders: Arc::strong_count(items),
                    stored_at: address(reference),
                });
                for item in items.iter() {
                    self.item(item);
                }
                (self.visit)(TraceEvent::Leave);
            }
        }
    }

    fn item(&mut self, item: &Item) {
        if let Item::Local(handle) = item {
            (self.visit)(TraceEvent::Handle {
                handle,
                stored_at: address(handle),
            });
        }
    }

    /// Reports a collection. `contents` must report its elements.
    pub fn collection(&mut self, lineage: &Lineage, contents: impl FnOnce(&mut Tracer<'_>)) {
        let Some(shared) = &lineage.0 else {
            return;
        };
        (self.visit)(TraceEvent::Enter {
            lineage: address(&**shared),
            holders: Arc::strong_count(shared),
            stored_at: address(lineage),
        });
        contents(self);
        (self.visit)(TraceEvent::Leave);
    }
}
