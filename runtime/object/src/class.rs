//! Reflection for generated classes: their names, bases and attributes (state variables).
//!
//! The runtime derives encoding, decoding, edits and tracing from a class's attribute list, which
//! is in declaration order with the base's attributes first. Invariant: an attribute's number is
//! its index in that list, so a [`Field`] has the same number in every subclass.

use super::dropped::Dropped;
use super::graph::{Decoder, Encoder};
use super::migration::Migration;
use super::served::Check;
use super::tracer::Tracer;
use super::value::Value;
use super::{CallTarget, Damaged};
use std::any::{Any, TypeId};
use std::fmt;

/// A type-erased attribute.
pub trait Attribute: Any + Send {
    fn encode(&self, out: &mut Encoder);

    /// If the value differs from `old`, calls `header` and then appends the edit.
    fn encode_change(&self, old: &dyn Attribute, header: &dyn Fn(&mut Encoder), out: &mut Encoder);

    /// Returns [`Value::NOMINAL_BYTES`].
    fn nominal_bytes(&self) -> usize;

    /// Estimates the size of the value's encoding, less that of `old`.
    fn growth(&self, old: Option<&dyn Attribute>) -> i64;

    /// Replaces the value with a decoded one.
    ///
    /// # Errors
    /// [`Damaged`] if the bytes are not a value of this type.
    fn decode(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged>;

    /// Applies an edit that another replica logged.
    ///
    /// # Errors
    /// [`Damaged`] if the bytes are not a valid edit for this type.
    fn edit(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged>;

    /// Reports the references in the value to `tracer`.
    fn trace(&self, tracer: &mut Tracer<'_>);

    /// Writes the value in human-readable form.
    ///
    /// # Errors
    /// Fails if the formatter fails.
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;

    #[doc(hidden)]
    fn print(&self, out: &mut super::value::Printer<'_>);
}

impl<T: Value> Attribute for T {
    fn encode(&self, out: &mut Encoder) {
        self.write(out);
    }

    fn encode_change(&self, old: &dyn Attribute, header: &dyn Fn(&mut Encoder), out: &mut Encoder) {
        let old: Option<&T> = (old as &dyn Any).downcast_ref();
        let old = old.expect("an attribute should keep its type");
        if !T::HAS_PARTS && self.is_identical(old) {
            return;
        }
        let start = out.checkpoint();
        header(out);
        if !self.write_edit(old, out) {
            out.roll_back(start);
        }
    }

    fn nominal_bytes(&self) -> usize {
        T::NOMINAL_BYTES
    }

    fn growth(&self, old: Option<&dyn Attribute>) -> i64 {
        let bytes = |value: &T| value.encoded_bytes(usize::MAX) as i64;
        match old.and_then(|old| (old as &dyn Any).downcast_ref()) {
            Some(old) if self.is_identical(old) => 0,
            Some(old) => bytes(self) - bytes(old),
            None => bytes(self),
        }
    }

    fn decode(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        *self = T::read(from)?;
        Ok(())
    }

    fn edit(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        self.perform_logged(from)
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        Value::trace(self, tracer);
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Value::describe(self, f)
    }

    fn print(&self, out: &mut super::value::Printer<'_>) {
        Value::print(self, out);
    }
}

/// A CMSL class: a struct with one field per attribute, and the base class embedded as `base`.
pub trait Class: Clone + Default + Send + Sync + 'static {
    /// The class's entry in the program's class table.
    const INFO: ClassInfo;

    /// Returns the embedded base, if the class has one.
    fn base(&self) -> Option<&dyn Object> {
        None
    }

    fn base_mut(&mut self) -> Option<&mut dyn Object> {
        None
    }

    /// Visits the attributes in declaration order, starting with those of the base.
    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        let _ = each;
    }

    /// Visits the attributes mutably, in the same order.
    fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
        let _ = each;
    }

    /// Visits the fields that hold the arguments of migrations, starting with those of the base.
    fn old_attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        let _ = each;
    }

    /// Visits both the attributes and the old attributes mutably.
    fn attributes_and_old_mut<'a>(
        &'a mut self,
        each: &mut dyn FnMut(&'a mut dyn Attribute),
        each_old: &mut dyn FnMut(&'a mut dyn Attribute),
    ) {
        let _ = each_old;
        self.attributes_mut(each);
    }

    /// Returns the field that holds the values of dropped attributes, if the class or a base has one.
    fn dropped(&self) -> Option<&Dropped> {
        None
    }

    fn dropped_mut(&mut self) -> Option<&mut Dropped> {
        None
    }
}

/// The static description of a class.
#[derive(Clone, Copy)]
pub struct ClassInfo {
    /// The name in the source code, qualified with its modules.
    pub name: &'static str,
    /// Creates an object whose attributes are all zero, empty or null.
    pub blank: fn() -> Box<dyn Object>,
    /// The number of the [table](super::Table) that holds the objects.
    pub table: u16,
    /// The name and type of each attribute, in order.
    pub attributes: &'static [(&'static str, &'static str)],
    /// Pairs of an attribute's former and current name. The current name is empty if the attribute
    /// was removed.
    pub former: &'static [(&'static str, &'static str)],
    /// The migrations that this class itself declares, in order.
    pub migrations: &'static [Migration],
    /// The qualified former names of the class, newest first.
    pub was: &'static [&'static str],
    /// The indices of the attributes whose initial value is not zero.
    pub initialised: &'static [usize],
    /// The relations that have an inverse. A relation is an attribute that refers to other objects,
    /// and its inverse is the attribute through which they refer back. Each entry holds the
    /// attribute's index, its name and the name of the inverse. A name has the form
    /// `class::attribute`, where `class` is the class's `stored_name`.
    pub inverses: &'static [(usize, &'static str, &'static str)],
    /// The fingerprint (a hash) and the source code of each invariant, including those of the
    /// bases.
    pub invariants: &'static [(u64, &'static str)],
    /// Evaluates the invariants for one object, if there are any.
    pub check: Option<Check>,
    /// For a server class whose servers can be keyed, its constructors.
    pub constructors: &'static [CallTarget],
    /// For a server class, the parameter types that contain enumerations: as in a signature, and with the values.
    pub enumerations: &'static [(&'static str, &'static str)],
    /// For a server class, the parameter names of its constructors and methods, by method number.
    /// The names detect swapped parameters, so methods with fewer than two are omitted.
    pub parameters: &'static [(u64, &'static [&'static str])],
    /// For a server class, the names of its constructors and public methods, with their numbers.
    pub calls: &'static [(&'static str, u64)],
    /// The numbers of the methods that have `when`.
    pub waiting: &'static [u64],
    /// For a server class, the methods that stored timers and waiting calls can run.
    pub targets: &'static [CallTarget],
    /// For a server class, the numbers of the methods of other servers that it may call.
    pub callees: &'static [u64],
    /// For a server class, a function such as `my_host` that it may call and that `model byzantine` forbids.
    pub host_functions: &'static [&'static str],
    /// For a server class, the reason why its servers cannot be keyed. Empty if they can.
    pub key_obstacle: &'static str,
    /// For a server class that needs a connector, whether that is only for `new_token` and `delete this`.
    pub waits_for_no_lock: bool,
}

impl ClassInfo {
    /// Describes the class `T`, whose CMSL name is `name`.
    #[must_use]
    pub const fn of<T: Class>(name: &'static str) -> ClassInfo {
        ClassInfo {
            name,
            blank: || Box::new(T::default()),
            table: 0,
            attributes: &[],
            former: &[],
            migrations: &[],
            was: &[],
            initialised: &[],
            inverses: &[],
            invariants: &[],
            check: None,
            constructors: &[],
            enumerations: &[],
            parameters: &[],
            calls: &[],
            waiting: &[],
            targets: &[],
            callees: &[],
            host_functions: &[],
            key_obstacle: "",
            waits_for_no_lock: false,
        }
    }

    #[must_use]
    pub const fn with_callees(self, callees: &'static [u64]) -> ClassInfo {
        ClassInfo { callees, ..self }
    }

    #[must_use]
    pub const fn with_host_functions(self, host_functions: &'static [&'static str]) -> ClassInfo {
        ClassInfo {
            host_functions,
            ..self
        }
    }

    #[must_use]
    pub const fn waiting_for_no_lock(self) -> ClassInfo {
        ClassInfo {
            waits_for_no_lock: true,
            ..self
        }
    }

    #[must_use]
    pub const fn without_keys(self, key_obstacle: &'static str) -> ClassInfo {
        ClassInfo {
            key_obstacle,
            ..self
        }
    }

    /// Sets the names and types of the attributes.
    #[must_use]
    pub const fn with(self, attributes: &'static [(&'static str, &'static str)]) -> ClassInfo {
        ClassInfo { attributes, ..self }
    }

    #[must_use]
    pub const fn in_table(self, table: u16) -> ClassInfo {
        ClassInfo { table, ..self }
    }

    /// Sets the former names of renamed and removed attributes.
    #[must_use]
    pub const fn formerly(self, former: &'static [(&'static str, &'static str)]) -> ClassInfo {
        ClassInfo { former, ..self }
    }

    #[must_use]
    pub const fn with_migrations(self, migrations: &'static [Migration]) -> ClassInfo {
        ClassInfo { migrations, ..self }
    }

    /// Sets the former names of the class.
    #[must_use]
    pub const fn renamed(self, was: &'static [&'static str]) -> ClassInfo {
        ClassInfo { was, ..self }
    }

    /// Sets the indices of the attributes that have initial values.
    #[must_use]
    pub const fn initialised(self, initialised: &'static [usize]) -> ClassInfo {
        ClassInfo {
            initialised,
            ..self
        }
    }

    #[must_use]
    pub const fn with_inverses(
        self,
        inverses: &'static [(usize, &'static str, &'static str)],
    ) -> ClassInfo {
        ClassInfo { inverses, ..self }
    }

    #[must_use]
    pub const fn with_invariants(self, invariants: &'static [(u64, &'static str)]) -> ClassInfo {
        ClassInfo { invariants, ..self }
    }

    #[must_use]
    pub const fn checked_by(self, check: Check) -> ClassInfo {
        let check = Some(check);
        ClassInfo { check, ..self }
    }

    #[must_use]
    pub const fn with_constructors(self, constructors: &'static [CallTarget]) -> ClassInfo {
        ClassInfo {
            constructors,
            ..self
        }
    }

    #[must_use]
    pub const fn with_enumerations(
        self,
        enumerations: &'static [(&'static str, &'static str)],
    ) -> ClassInfo {
        ClassInfo {
            enumerations,
            ..self
        }
    }

    #[must_use]
    pub const fn with_parameters(
        self,
        parameters: &'static [(u64, &'static [&'static str])],
    ) -> ClassInfo {
        ClassInfo { parameters, ..self }
    }

    #[must_use]
    pub const fn with_calls(self, calls: &'static [(&'static str, u64)]) -> ClassInfo {
        ClassInfo { calls, ..self }
    }

    #[must_use]
    pub const fn with_waiting(self, waiting: &'static [u64]) -> ClassInfo {
        ClassInfo { waiting, ..self }
    }

    #[must_use]
    pub const fn with_targets(self, targets: &'static [CallTarget]) -> ClassInfo {
        ClassInfo { targets, ..self }
    }
}

impl ClassInfo {
    /// Returns the name used in states, messages and the directory. This is the oldest name,
    /// because all versions of the program recognise it.
    #[must_use]
    pub fn stored_name(&self) -> &'static str {
        self.was.last().copied().unwrap_or(self.name)
    }

    /// Returns all names under which the class may have been stored, oldest first.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.was.iter().rev().copied().chain([self.name])
    }

    /// Whether the class is `D` or derives from `D`.
    #[must_use]
    pub fn derives_from<D: Class>(&self) -> bool {
        (self.blank)().part(TypeId::of::<D>()).is_some()
    }
}

/// A type-erased object.
pub trait Object: Any + Send + Sync {
    /// Returns the dynamic class.
    fn info(&self) -> &'static ClassInfo;
    /// Returns the embedded base, if the class has one.
    fn base_part(&self) -> Option<&dyn Object>;
    /// Returns the part of the object that has the type `class`: the object itself or one of its
    /// bases.
    fn part(&self, class: TypeId) -> Option<&dyn Any>;
    fn part_mut(&mut self, class: TypeId) -> Option<&mut dyn Any>;
    /// Returns a shallow copy.
    fn copied(&self) -> Box<dyn Object>;
    /// Visits all attributes, starting with those of the base.
    fn all<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute));
    /// Visits all attributes mutably, in the same order.
    fn all_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute));
    /// See [`Class::old_attributes`].
    fn all_old<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute));
    fn all_with_old_mut<'a>(
        &'a mut self,
        each: &mut dyn FnMut(&'a mut dyn Attribute),
        each_old: &mut dyn FnMut(&'a mut dyn Attribute),
    );
    /// See [`Class::dropped`].
    fn dropped_values(&self) -> Option<&Dropped>;
    fn dropped_values_mut(&mut self) -> Option<&mut Dropped>;
}

impl dyn Object {
    /// Returns the name of the dynamic class.
    pub fn class_name(&self) -> &'static str {
        self.info().name
    }

    /// Returns the inheritance chain, from the topmost base down to the dynamic class.
    pub fn line(&self) -> Vec<ClassInfo> {
        let mut line = self.base_part().map_or_else(Vec::new, |base| base.line());
        line.push(*self.info());
        line
    }
}

impl<T: Class> Object for T {
    fn info(&self) -> &'static ClassInfo {
        &T::INFO
    }

    fn base_part(&self) -> Option<&dyn Object> {
        self.base()
    }

    fn part(&self, class: TypeId) -> Option<&dyn Any> {
        if class == TypeId::of::<T>() {
            Some(self)
        } else {
            self.base()?.part(class)
        }
    }

    fn part_mut(&mut self, class: TypeId) -> Option<&mut dyn Any> {
        if class == TypeId::of::<T>() {
            Some(self)
        } else {
            self.base_mut()?.part_mut(class)
        }
    }

    fn copied(&self) -> Box<dyn Object> {
        Box::new(self.clone())
    }

    fn all<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        self.attributes(each);
    }

    fn all_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
        self.attributes_mut(each);
    }

    fn all_old<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        self.old_attributes(each);
    }

    fn all_with_old_mut<'a>(
        &'a mut self,
        each: &mut dyn FnMut(&'a mut dyn Attribute),
        each_old: &mut dyn FnMut(&'a mut dyn Attribute),
    ) {
        self.attributes_and_old_mut(each, each_old);
    }

    fn dropped_values(&self) -> Option<&Dropped> {
        self.dropped()
    }

    fn dropped_values_mut(&mut self) -> Option<&mut Dropped> {
        self.dropped_mut()
    }
}

/// Identifies an attribute of type `T` in class `C`.
pub struct Field<C, T> {
    /// The index among all attributes of `C`, counting those of the bases first.
    pub number: u32,
    pub of: fn(&C) -> &T,
    pub of_mut: fn(&mut C) -> &mut T,
}

impl<C, T> Field<C, T> {
    #[must_use]
    pub const fn new(number: u32, of: fn(&C) -> &T, of_mut: fn(&mut C) -> &mut T) -> Field<C, T> {
        Field { number, of, of_mut }
    }
}

impl<C, T> Clone for Field<C, T> {
    fn clone(&self) -> Field<C, T> {
        *self
    }
}

impl<C, T> Copy for Field<C, T> {}
