//! The operations with which generated code reads and changes objects through references.
//!
//! A CMSL reference can point to several objects at once. An operation that needs one object uses
//! the first of them, and raises `null_reference` if the reference is null. The attributes (fields)
//! of another server are inaccessible: the compiler rejects such access, and this module raises an
//! exception for it.
//!
//! Each operation first tries the typed table of the program's [store](super::store). Everything else,
//! including the first write to an object in a command, takes a dynamic path.

use super::class::{Class, Field, Object};
use super::context::Context;
use super::exception::{Outcome, Predefined, Raised};
use super::graph::Encoder;
use super::reference::{Callee, Handle, Item, Ref, Server, Target};
use super::store::{AnyStore, Holds};
use super::value::{Edit, Parts, SET, Value};
use std::any::{Any, TypeId};

impl Target {
    #[inline]
    #[track_caller]
    fn handle(&self) -> Outcome<Handle> {
        match self.first() {
            Item::Local(handle) => Ok(handle),
            other => Err(no_object(other)),
        }
    }

    #[track_caller]
    fn part<'a>(&self, class: TypeId, cx: &'a Context) -> Outcome<&'a dyn Any> {
        match cx.heap.object(self.handle()?).and_then(|it| it.part(class)) {
            Some(part) => Ok(part),
            None => Err(Raised::null()),
        }
    }

    #[inline]
    #[track_caller]
    fn part_mut<'a>(&self, class: TypeId, cx: &'a mut Context) -> Outcome<&'a mut dyn Any> {
        match cx
            .heap
            .change(self.handle()?)
            .and_then(|it| it.part_mut(class))
        {
            Some(part) => Ok(part),
            None => Err(Raised::null()),
        }
    }

    /// Logs a write to an attribute. `write` gets its new value, and encodes the edit.
    #[cold]
    fn log(
        &self,
        field: u32,
        write: &dyn Fn(&dyn super::Attribute, &mut Encoder),
        cx: &mut Context,
    ) {
        let Item::Local(handle) = self.first() else {
            return;
        };
        cx.heap.log((handle, field), &|object, out| {
            let mut numbers = 0..;
            object.all(&mut |attribute| {
                if numbers.next() == Some(field) {
                    write(attribute, out);
                }
            });
        });
    }

    #[cold]
    fn log_whole(&self, field: u32, cx: &mut Context) {
        let write = |attribute: &dyn super::Attribute, out: &mut Encoder| {
            out.out().u8(SET);
            attribute.encode(out);
        };
        self.log(field, &write, cx);
    }
}

#[cold]
#[track_caller]
fn no_object(item: Item) -> Raised {
    let (Item::Server(server) | Item::Key(server)) = item else {
        return Raised::null();
    };
    Raised::server_failed(format!(
        "the attributes of {} cannot be reached from outside",
        server.id
    ))
}

const OF_ITS_CLASS: &str = "a part should have the type by which it was found";

#[track_caller]
fn dynamic_part<'a, C: Class>(target: &Target, cx: &'a Context) -> Outcome<&'a C> {
    let object = cx.heap.object(target.handle()?);
    if let Some(exact) = object.and_then(|it| (it as &dyn Any).downcast_ref()) {
        return Ok(exact);
    }
    Ok(target
        .part(TypeId::of::<C>(), cx)?
        .downcast_ref()
        .expect(OF_ITS_CLASS))
}

#[cold]
#[track_caller]
fn dynamic_part_mut<'a, C: Class>(target: &Target, cx: &'a mut Context) -> Outcome<&'a mut C> {
    Ok(target
        .part_mut(TypeId::of::<C>(), cx)?
        .downcast_mut()
        .expect(OF_ITS_CLASS))
}

/// Borrows an attribute for writing. A function could not return either of the two borrows.
macro_rules! attribute_mut {
    ($target:expr, $field:expr, $cx:expr) => {
        ($field.of_mut)(match $cx.heap.store.part_mut($target.only_slot()) {
            Some(part) => part,
            None => dynamic_part_mut(&$target, S::erased_mut($cx))?,
        })
    };
}

impl<T: Class> Ref<T> {
    /// Borrows the object for reading.
    ///
    /// # Errors
    /// `null_reference`
    #[inline]
    #[track_caller]
    pub fn read<'a, S: Holds<T> + ?Sized>(&self, cx: &'a Context<S>) -> Outcome<&'a T> {
        if !S::HAS_TABLE {
            return dynamic_part(&self.target, S::erased(cx));
        }
        match cx.heap.store.part(self.target.slot()) {
            Some(part) => Ok(part),
            None => Err(no_object(self.first())),
        }
    }

    /// Assigns a value to an attribute.
    ///
    /// # Errors
    /// `null_reference`
    #[inline]
    #[track_caller]
    pub fn set<C: Class, V: Value, S: Holds<C> + ?Sized>(
        &self,
        field: Field<C, V>,
        value: V,
        cx: &mut Context<S>,
    ) -> Outcome<()> {
        match cx.heap.store.part_mut(self.target.only_slot()) {
            Some(part) if !cx.heap.logs_writes => *(field.of_mut)(part) = value,
            _ => return set_slowly(self.first(), field, value, S::erased_mut(cx)),
        }
        Ok(())
    }

    /// Assigns an attribute a value that is computed from its old one.
    ///
    /// # Errors
    /// `null_reference`, or the exception of `compute`.
    #[inline(always)]
    #[track_caller]
    pub fn modify<C: Class, V: Value + Copy, S: Holds<C> + ?Sized>(
        &self,
        field: Field<C, V>,
        compute: impl FnOnce(V) -> Outcome<V>,
        cx: &mut Context<S>,
    ) -> Outcome<()> {
        match cx.heap.store.part_mut(self.target.only_slot()) {
            Some(part) if !cx.heap.logs_writes => {
                let value = (field.of_mut)(part);
                *value = compute(*value)?;
                Ok(())
            }
            _ => modify_slowly(self.first(), field, compute, S::erased_mut(cx)),
        }
    }

    /// Accesses an attribute for writing, without logging that.
    #[inline]
    #[track_caller]
    pub(crate) fn with_attribute<C: Class, V, R, S: Holds<C> + ?Sized>(
        &self,
        field: Field<C, V>,
        access: impl FnOnce(&mut V) -> R,
        cx: &mut Context<S>,
    ) -> Outcome<R> {
        Ok(access(attribute_mut!(self.target, field, cx)))
    }

    /// Changes an attribute in place.
    ///
    /// # Errors
    /// `null_reference`, or the exception of `change`.
    #[inline]
    #[track_caller]
    pub fn update<C: Class, V: Value, S: Holds<C> + ?Sized>(
        &self,
        field: Field<C, V>,
        change: impl FnOnce(&mut V) -> Outcome<()>,
        cx: &mut Context<S>,
    ) -> Outcome<()> {
        change(attribute_mut!(self.target, field, cx))?;
        if cx.heap.logs_writes {
            self.target.log_whole(field.number, S::erased_mut(cx));
        }
        Ok(())
    }

    /// Changes one element of a collection in place.
    ///
    /// # Errors
    /// `null_reference`, the exception for a missing element, or that of `change`.
    #[inline]
    #[track_caller]
    pub fn update_at<C: Class, V: Parts, S: Holds<C> + ?Sized>(
        &self,
        field: Field<C, V>,
        key: &V::Key,
        change: impl FnOnce(&mut V::Part) -> Outcome<()>,
        cx: &mut Context<S>,
    ) -> Outcome<()> {
        change(attribute_mut!(self.target, field, cx).part_mut(key)?)?;
        if cx.heap.logs_writes {
            log_part::<V>(&self.target, field.number, key, S::erased_mut(cx));
        }
        Ok(())
    }

    /// Performs one operation on a collection.
    ///
    /// # Errors
    /// `null_reference`, or the exception that the edit raises.
    #[inline]
    #[track_caller]
    pub fn edit<C: Class, V: Value, S: Holds<C> + ?Sized>(
        &self,
        field: Field<C, V>,
        edit: impl Edit<V>,
        cx: &mut Context<S>,
    ) -> Outcome<()> {
        if cx.heap.logs_writes {
            return edit_and_log(&self.target, field, edit, S::erased_mut(cx));
        }
        edit.perform(attribute_mut!(self.target, field, cx))
    }

    /// Moves the value out of an old attribute, for its migration.
    ///
    /// # Errors
    /// `null_reference`
    pub fn take_old<C: Class, V: Value + Default, S: Holds<C> + ?Sized>(
        &self,
        field: Field<C, V>,
        cx: &mut Context<S>,
    ) -> Outcome<V> {
        Ok(std::mem::take(attribute_mut!(self.target, field, cx)))
    }

    /// Returns the reference as a `Ref<D>` if the object is of class `D`. Used to dispatch virtual
    /// methods.
    #[inline]
    #[must_use]
    pub fn as_class<D: Class>(&self, cx: &Context<impl Holds<D> + ?Sized>) -> Option<Ref<D>> {
        is_a(&self.target, cx).then(|| self.retyped())
    }

    /// Implements the CMSL cast `(D) reference`. All objects of the reference must be of class `D`
    /// or of a derived class. Null stays null.
    #[track_caller]
    pub fn downcast<D: Class>(&self, cx: &Context<impl Holds<D> + ?Sized>) -> Outcome<Ref<D>> {
        for item in self.items() {
            let heap = &AnyStore::erased(cx).heap;
            let (what, class) = match item {
                Item::Null => continue,
                Item::Local(_) if is_a(&Ref::<T>::to(item).target, cx) => continue,
                Item::Local(_) => ("an object", heap.class_of(item).unwrap_or_default()),
                Item::Server(server) | Item::Key(server) => match heap.class_at(server.class) {
                    Some(class) if class.derives_from::<D>() => continue,
                    class => ("a server", class.map_or("", |class| class.name)),
                },
            };
            return Err(Raised::predefined(
                Predefined::BadCast,
                format!("{what} of class {class} is not of class {}", D::INFO.name),
            ));
        }
        Ok(self.retyped())
    }
}

#[cold]
#[track_caller]
#[inline(never)]
fn modify_slowly<C: Class, V: Value + Copy>(
    object: Item,
    field: Field<C, V>,
    compute: impl FnOnce(V) -> Outcome<V>,
    cx: &mut Context,
) -> Outcome<()> {
    let old = *(field.of)(dynamic_part(&Ref::<C>::to(object).target, cx)?);
    set_slowly(object, field, compute(old)?, cx)
}

#[cold]
#[track_caller]
fn set_slowly<C: Class, V: Value>(
    object: Item,
    field: Field<C, V>,
    value: V,
    cx: &mut Context,
) -> Outcome<()> {
    let target = Ref::<C>::to(object).target;
    *(field.of_mut)(dynamic_part_mut(&target, cx)?) = value;
    if cx.heap.logs_writes {
        target.log_whole(field.number, cx);
    }
    Ok(())
}

#[cold]
fn log_part<V: Parts>(target: &Target, field: u32, key: &V::Key, cx: &mut Context) {
    let write = |attribute: &dyn super::Attribute, out: &mut Encoder| {
        let value: &V = (attribute as &dyn Any).downcast_ref().expect(OF_ITS_CLASS);
        value.log_part(key, out);
    };
    target.log(field, &write, cx);
}

#[cold]
#[track_caller]
fn edit_and_log<C: Class, V>(
    target: &Target,
    field: Field<C, V>,
    edit: impl Edit<V>,
    cx: &mut Context,
) -> Outcome<()> {
    // Release 0.2.0 produced a delta even if the only edit had failed.
    if cx.heap.is_old(target.handle()?) {
        cx.heap.note_change();
    }
    edit.clone()
        .perform((field.of_mut)(dynamic_part_mut(target, cx)?))?;
    target.log(field.number, &|_, out| edit.log(out), cx);
    Ok(())
}

/// Whether the first item is a local object of class `D` or of a derived class.
#[inline]
fn is_a<D: Class, S: Holds<D> + ?Sized>(target: &Target, cx: &Context<S>) -> bool {
    if S::HAS_TABLE {
        return cx.heap.store.part(target.slot()).is_some();
    }
    let Item::Local(handle) = target.first() else {
        return false;
    };
    let object = S::erased(cx).heap.object(handle);
    object.is_some_and(|object| object.part(TypeId::of::<D>()).is_some())
}

impl<T> Ref<T> {
    #[track_caller]
    pub(crate) fn handle(&self) -> Outcome<Handle> {
        self.target.handle()
    }

    #[inline]
    pub(crate) fn first_object<'a>(&self, cx: &'a Context) -> Option<&'a dyn Object> {
        match self.first() {
            Item::Local(handle) => cx.heap.object(handle),
            Item::Null | Item::Server(_) | Item::Key(_) => None,
        }
    }

    /// Returns a reference to only the first object, to be used as `this` in a method call.
    ///
    /// # Errors
    /// `null_reference`
    #[inline]
    #[track_caller]
    pub fn one(&self) -> Outcome<Ref<T>> {
        let first = match &self.target {
            Target::One(_) => self.clone(),
            Target::Wide(_) => {
                std::hint::cold_path();
                self.first_element()
            }
        };
        match first.is_null() {
            true => Err(Raised::null()),
            false => Ok(first),
        }
    }

    /// Returns the server or the key that the reference points to, or `None` for a local object.
    ///
    /// # Errors
    /// `null_reference`
    #[inline]
    #[track_caller]
    pub fn server(&self) -> Outcome<Option<Callee<'_>>> {
        match self.first() {
            Item::Server(Server { id, class }) | Item::Key(Server { id, class }) => {
                let key = self.target.key();
                Ok(Some(Callee { id, class, key }))
            }
            Item::Local(_) => Ok(None),
            Item::Null => Err(Raised::null()),
        }
    }

    /// Returns the number of objects that the reference points to.
    ///
    /// # Errors
    /// `null_reference`
    #[track_caller]
    pub fn length(&self) -> Outcome<i32> {
        if self.is_null() {
            return Err(Raised::null());
        }
        Ok(i32::try_from(self.items().len()).unwrap_or(i32::MAX))
    }

    /// `x[i]`: returns a reference to the object at `index`.
    ///
    /// # Errors
    /// `null_reference`, `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<Ref<T>> {
        if self.is_null() {
            return Err(Raised::null());
        }
        match usize::try_from(index)
            .ok()
            .and_then(|index| self.target.elements().get(index))
        {
            Some(element) => Ok(Ref::of(element.clone())),
            None => Err(Raised::index(index, self.items().len() as i64)),
        }
    }

    /// Returns a separate reference to each object, in order, for a `for` loop.
    ///
    /// # Errors
    /// `null_reference`
    #[track_caller]
    pub fn each(&self) -> Outcome<impl Iterator<Item = Ref<T>> + use<T>> {
        if self.is_null() {
            return Err(Raised::null());
        }
        let target = self.target.clone();
        Ok((0..).map_while(move |index| target.elements().get(index).cloned().map(Ref::of)))
    }
}
