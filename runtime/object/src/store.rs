//! The link between generated code and the tables that hold its objects.
//!
//! The compiler generates a *store*: a struct with a typed [`Table`] for each class or class hierarchy.
//! Generated code has a `Context<S>` for its store `S`, and reaches an attribute without any dynamic
//! dispatch. The runtime sees the same context as `Context<dyn Store>`.
//!
//! Table 0 belongs to the heap itself. It holds boxed objects of all classes for which the store has no
//! table, such as exceptions. The store `()` has no tables at all.

use super::class::Class;
use super::context::Context;
use super::reference::Handle;
use super::table::AnyTable;

pub trait Store: Send + 'static {
    /// Returns a table by its number. The numbers are consecutive, and start at 1.
    fn table(&self, number: u16) -> Option<&dyn AnyTable>;
    fn table_mut(&mut self, number: u16) -> Option<&mut dyn AnyTable>;
}

impl Store for () {
    fn table(&self, _: u16) -> Option<&dyn AnyTable> {
        None
    }

    fn table_mut(&mut self, _: u16) -> Option<&mut dyn AnyTable> {
        None
    }
}

/// A particular store, or `dyn Store`.
pub trait AnyStore {
    fn erased(cx: &Context<Self>) -> &Context;
    fn erased_mut(cx: &mut Context<Self>) -> &mut Context;
}

impl<S: Store> AnyStore for S {
    #[inline]
    fn erased(cx: &Context<S>) -> &Context {
        cx
    }

    #[inline]
    fn erased_mut(cx: &mut Context<S>) -> &mut Context {
        cx
    }
}

impl AnyStore for dyn Store {
    fn erased(cx: &Context) -> &Context {
        cx
    }

    fn erased_mut(cx: &mut Context) -> &mut Context {
        cx
    }
}

/// Direct access to the objects of class `T` and of its derived classes. Where the default methods
/// apply, the heap finds the objects dynamically.
pub trait Holds<T>: AnyStore {
    const HAS_TABLE: bool = false;

    /// Returns the part that belongs to class `T` of the object in a slot of its table.
    #[inline]
    fn part(&self, _: u32) -> Option<&T> {
        None
    }

    /// Like `part`, but only for a writable object.
    #[inline]
    fn part_mut(&mut self, _: u32) -> Option<&mut T> {
        None
    }

    /// Stores a new object. Called only if `HAS_TABLE` is true.
    #[inline]
    fn insert(&mut self, _: Handle, _: T) {}
}

impl<T: Class> Holds<T> for dyn Store {}
impl<T: Class> Holds<T> for () {}

/// Defines a store. It lists the classes that have a table of their own, then the hierarchies, and then
/// the classes without a table. A hierarchy gets an enum. Each of its classes is followed by the
/// variants that contain it, with the path to that part.
#[doc(hidden)]
#[macro_export]
macro_rules! store {
    (
        $(#[$doc:meta])* pub struct $store:ident;
        $(table $number:literal $field:ident: $class:ty;)*
        $(hierarchy $shared_number:literal $shared:ident: $row:ident {
            $($variant:ident($member:ty) in $($holder:ident $(.$base:ident)*),+;)+
        })*
        $(boxed $boxed:ty;)*
    ) => {
        $(#[$doc])*
        #[derive(Default)]
        pub struct $store {
            $($field: $crate::Table<$class>,)*
            $($shared: $crate::Table<$row>,)*
        }

        impl $crate::Store for $store {
            fn table(&self, number: u16) -> Option<&dyn $crate::AnyTable> {
                match number {
                    $($number => Some(&self.$field),)*
                    $($shared_number => Some(&self.$shared),)*
                    _ => None,
                }
            }

            fn table_mut(&mut self, number: u16) -> Option<&mut dyn $crate::AnyTable> {
                match number {
                    $($number => Some(&mut self.$field),)*
                    $($shared_number => Some(&mut self.$shared),)*
                    _ => None,
                }
            }
        }

        $(impl $crate::Holds<$class> for $store {
            const HAS_TABLE: bool = true;

            #[inline]
            fn part(&self, slot: u32) -> Option<&$class> {
                self.$field.at(slot)
            }

            #[inline]
            fn part_mut(&mut self, slot: u32) -> Option<&mut $class> {
                self.$field.at_mut(slot)
            }

            #[inline(always)]
            fn insert(&mut self, handle: $crate::Handle, object: $class) {
                self.$field.insert(handle, object);
            }
        })*

        $(
            #[derive(Clone)]
            enum $row {
                $($variant($member),)+
            }

            impl $crate::Row for $row {
                fn object(&self) -> &dyn $crate::Object {
                    match self {
                        $(Self::$variant(object) => object,)+
                    }
                }

                fn object_mut(&mut self) -> &mut dyn $crate::Object {
                    match self {
                        $(Self::$variant(object) => object,)+
                    }
                }

                fn boxed(self) -> Box<dyn $crate::Object> {
                    match self {
                        $(Self::$variant(object) => Box::new(object),)+
                    }
                }

                fn unboxed(
                    object: Box<dyn $crate::Object>,
                ) -> Result<Self, Box<dyn ::std::any::Any>> {
                    let object: Box<dyn ::std::any::Any> = object;
                    $(let object = match object.downcast() {
                        Ok(object) => return Ok(Self::$variant(*object)),
                        Err(other) => other,
                    };)+
                    Err(object)
                }
            }

            $(impl $crate::Holds<$member> for $store {
                const HAS_TABLE: bool = true;

                #[inline]
                fn part(&self, slot: u32) -> Option<&$member> {
                    match self.$shared.at(slot)? {
                        $($row::$holder(object) => Some(&(*object)$(.$base)*),)+
                        _ => None,
                    }
                }

                #[inline]
                fn part_mut(&mut self, slot: u32) -> Option<&mut $member> {
                    match self.$shared.at_mut(slot)? {
                        $($row::$holder(object) => Some(&mut (*object)$(.$base)*),)+
                        _ => None,
                    }
                }

                #[inline]
                fn insert(&mut self, handle: $crate::Handle, object: $member) {
                    self.$shared.insert(handle, $row::$variant(object));
                }
            })+
        )*

        $(impl $crate::Holds<$boxed> for $store {})*
        impl $crate::Holds<$crate::ArithmeticError> for $store {}
        impl $crate::Holds<$crate::AssertionFailed> for $store {}
        impl $crate::Holds<$crate::BadCast> for $store {}
        impl $crate::Holds<$crate::Exception> for $store {}
        impl $crate::Holds<$crate::IndexOutOfRange> for $store {}
        impl $crate::Holds<$crate::InvariantFailed> for $store {}
        impl $crate::Holds<$crate::NoSuchElement> for $store {}
        impl $crate::Holds<$crate::NullReference> for $store {}
        impl $crate::Holds<$crate::OutcomeUnknown> for $store {}
        impl $crate::Holds<$crate::PostconditionFailed> for $store {}
        impl $crate::Holds<$crate::PreconditionFailed> for $store {}
        impl $crate::Holds<$crate::ReentrantCall> for $store {}
        impl $crate::Holds<$crate::ResourceExhausted> for $store {}
        impl $crate::Holds<$crate::ServerFailed> for $store {}
        impl $crate::Holds<$crate::TimeoutExpired> for $store {}
    };
}
