//! Traversal of the references inside values.

use super::class::{Attribute, Object};
use super::reference::{Handle, Item, Ref};

/// A visitor for references to local objects. Generated code only passes it on.
pub struct Tracer<'a> {
    visit: &'a mut dyn FnMut(Handle),
}

impl Tracer<'_> {
    /// Reports a reference.
    pub fn reference<T>(&mut self, reference: &Ref<T>) {
        for item in reference.items() {
            if let Item::Local(handle) = item {
                (self.visit)(handle);
            }
        }
    }
}

pub(crate) fn trace_value(value: &dyn Attribute, visit: &mut dyn FnMut(Handle)) {
    value.trace(&mut Tracer { visit });
}

/// Visits the objects that garbage collection must keep.
pub(crate) fn trace_object(object: &dyn Object, visit: &mut dyn FnMut(Handle)) {
    trace_visible(object, visit);
    if let Some(dropped) = object.dropped_values() {
        dropped.trace(&mut Tracer { visit });
    }
}

/// Visits the objects that methods and migrations can reach.
pub(crate) fn trace_visible(object: &dyn Object, visit: &mut dyn FnMut(Handle)) {
    object.all(&mut |attribute| trace_value(attribute, visit));
    object.all_old(&mut |attribute| trace_value(attribute, visit));
}
