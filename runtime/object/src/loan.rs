//! Moving a list or array out of its object for the duration of a loop.
//!
//! The loop then indexes it like a local variable, without finding the object for each access. The
//! compiler has proved that nothing else uses the attribute in the meantime.

use super::class::{Class, Field};
use super::context::Context;
use super::exception::Outcome;
use super::reference::{Handle, Ref};
use super::store::{AnyStore, Holds};
use super::value::{Array, Edit, List, Log, Parts, QueueView, Value, ViewMut};
use crate::limits::is_legacy;
use std::mem::take;

/// A list or an array.
pub trait Sequence: Value {
    type Item: Value;

    fn list(&mut self) -> &mut List<Self::Item>;
}

impl<T: Value> Sequence for List<T> {
    type Item = T;

    #[inline]
    fn list(&mut self) -> &mut List<T> {
        self
    }
}

impl<T: Value> Sequence for Array<T> {
    type Item = T;

    #[inline]
    fn list(&mut self) -> &mut List<T> {
        self.as_list()
    }
}

/// An attribute that is missing from its object. Dropping this puts it back.
pub struct Loan<'a, C: Class, V: Sequence, S: Holds<C> + ?Sized> {
    value: V,
    /// Whether a `put` or a `remove` has failed.
    has_failed: bool,
    object: Ref<C>,
    field: Field<C, V>,
    cx: &'a mut Context<S>,
}

impl<T: Class> Ref<T> {
    /// # Errors
    /// `null_reference`
    #[inline]
    #[track_caller]
    pub fn lend<'a, C: Class, V: Sequence, S: Holds<C> + ?Sized>(
        &self,
        field: Field<C, V>,
        cx: &'a mut Context<S>,
    ) -> Outcome<Loan<'a, C, V, S>> {
        if cx.heap.logs_writes {
            let (heap, handle) = (&mut S::erased_mut(cx).heap, self.handle()?);
            debug_assert!(
                is_legacy() || !heap.is_old(handle),
                "a view reports its writes only in a legacy call"
            );
            heap.save_before_first_write(handle);
        }
        Ok(Loan {
            value: self.with_attribute(field, take, cx)?,
            has_failed: false,
            object: self.retyped(),
            field,
            cx,
        })
    }
}

impl<C: Class, V: Sequence, S: Holds<C> + ?Sized> Loan<'_, C, V, S> {
    /// Returns the elements, and the context that the loop must use.
    #[inline]
    pub fn view_mut(&mut self) -> (ViewMut<'_, V::Item>, &mut Context<S>) {
        let mut view = self.value.list().view_mut();
        view.has_failed = Some(&mut self.has_failed);
        (view, self.cx)
    }

    /// Like `view_mut`, for a loop that adds and removes elements.
    #[inline]
    pub fn queue_view(&mut self) -> (QueueView<'_, V::Item>, &mut Context<S>) {
        let mut view = self.value.list().queue_view();
        view.log = self.cx.heap.logs_writes.then_some(Log {
            edit: None,
            has_failed: &mut self.has_failed,
        });
        (view, self.cx)
    }
}

impl<C: Class, V: Sequence, S: Holds<C> + ?Sized> Drop for Loan<'_, C, V, S> {
    fn drop(&mut self) {
        let value = take(&mut self.value);
        let stored = self
            .object
            .with_attribute(self.field, |place| *place = value, self.cx);
        assert!(
            stored.is_ok(),
            "an object should outlive the loan of its attribute"
        );
        // Release 0.2.0 produced a delta even if the only edit had failed.
        if self.has_failed
            && self.cx.heap.logs_writes
            && let Ok(handle) = self.object.handle()
        {
            S::erased_mut(self.cx).heap.note_write(handle);
        }
    }
}

impl<T: Class> Ref<T> {
    /// Follows each statement that has changed an element of a lent attribute. It matters only to a call
    /// that is replayed from a log of release 0.2.0.
    #[inline]
    pub fn wrote<C, V: Sequence>(
        &self,
        field: Field<C, V>,
        view: &ViewMut<'_, V::Item>,
        cx: &mut Context<impl AnyStore + ?Sized>,
    ) {
        if let Some(list) = view.list()
            && cx.heap.logs_writes
            && let (Ok(handle), Some(index)) = (self.handle(), view.written)
        {
            log_element(
                (handle, field.number),
                list,
                index,
                AnyStore::erased_mut(cx),
            );
        }
    }

    /// Like `wrote`, after a statement that has added or removed an element.
    #[inline]
    pub fn edited<C, V: Value>(
        &self,
        field: Field<C, List<V>>,
        view: &mut QueueView<'_, V>,
        cx: &mut Context<impl AnyStore + ?Sized>,
    ) {
        if let Some(log) = &mut view.log
            && let (Ok(handle), Some(edit)) = (self.handle(), log.edit.take())
        {
            let heap = &mut AnyStore::erased_mut(cx).heap;
            heap.log((handle, field.number), &|_, out| {
                Edit::<List<V>>::log(&edit, out)
            });
        }
    }
}

#[cold]
fn log_element<T: Value>(attribute: (Handle, u32), list: &List<T>, index: usize, cx: &mut Context) {
    cx.heap
        .log(attribute, &|_, out| list.log_part(&(index as i64), out));
}
