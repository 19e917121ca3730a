//! The Rust types of CMSL values: numbers, strings, collections and times.
//!
//! A [`Value`] can be an attribute, an argument or a result. It can be encoded, compared with an
//! earlier version of itself, and traced for references. Ordering, formatting and arithmetic give the same results on
//! every machine.
//!
//! Operations that can fail return the CMSL exception as their error. The `# Errors` sections name
//! it, for example `index_out_of_range`.
//!
//! ```
//! # use cmsl_object as cmsl_runtime;
//! use cmsl_runtime::value::{List, Text, int, math};
//!
//! let words: List<Text> = Text::from("a,b").split(&Text::from(","));
//! assert_eq!(words.length(), 2);
//! assert!(words.at(2).is_err());
//! assert!(int::add(i32::MAX, 1).is_err());
//! assert_eq!(math::sqrt(9.0), 3.0);
//! ```

mod array;
mod blob;
mod buffer;
mod bytes;
pub mod cast;
pub(crate) mod collection;
mod decimal;
mod each;
pub(crate) mod edit;
mod error;
pub mod hash;
pub mod int;
mod list;
mod map;
pub mod math;
pub mod optional;
pub(crate) mod order;
mod pieces;
mod primitive;
mod printer;
mod set;
mod show;
mod text;
pub mod time;
mod timer;
mod tree;
mod tuple;

#[cfg(test)]
mod tests;

pub use array::Array;
pub use blob::Blob;
#[doc(hidden)]
pub use blob::{raise_failure, with_blobs};
pub use bytes::Bytes;
pub use cast::{Enumeration, cast};
pub use collection::{Edit, Key, Parts};
pub use decimal::{Decimal, NotADecimal};
pub use each::{Each, each};
pub use edit::SET;
pub use error::Error;
pub(crate) use list::{Command, Log};
pub use list::{List, ListEdit};
#[doc(hidden)]
pub use list::{QueueView, View, ViewMut};
pub use map::{Map, MapEdit};
pub use printer::{Printer, printed};
pub use set::{Bag, BagEdit, Set, SetEdit};
use show::{Described, listed};
pub use show::{Show, show};
pub use text::Text;
#[doc(hidden)]
pub use text::TextView;
pub use time::{Date, Interval, Time, Timestamp};
pub use timer::Timer;

use crate::{Damaged, Decoder, Encoder, Tracer};
use std::fmt;

/// The operations that every CMSL type supports.
pub trait Value: Clone + PartialEq + Default + Send + Sync + 'static {
    /// Whether values of this type can contain references to objects.
    const REFERENCES: bool = false;

    /// Whether an edit can change a part of the value.
    #[doc(hidden)]
    const HAS_PARTS: bool = false;

    /// Whether the value exists only in this process, so that its encoding is empty.
    #[doc(hidden)]
    const IS_OMITTED: bool = false;

    /// The size with which the value counts against the limit of a call that all replicas execute.
    /// It is the size that the type had in release 0.2.0, and must never change.
    #[doc(hidden)]
    const NOMINAL_BYTES: usize = size_of::<Self>();

    /// Encodes the value.
    fn write(&self, out: &mut Encoder);

    /// Decodes a value.
    ///
    /// # Errors
    /// [`Damaged`] if the bytes are not a value of this type.
    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged>;

    /// Reports the references in the value to the garbage collector.
    fn trace(&self, tracer: &mut Tracer<'_>) {
        let _ = tracer;
    }

    /// Writes the value in human-readable form, for inspecting a server's state.
    ///
    /// # Errors
    /// Fails if the formatter fails.
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;

    /// Writes the value as a part of a collection or object that a program prints.
    #[doc(hidden)]
    fn print(&self, out: &mut Printer<'_>) {
        out.write(Described(self));
    }

    /// Whether both values have the same encoding. Unlike `==`, this tells 0.0 from -0.0, and
    /// considers the order of a map's entries.
    #[doc(hidden)]
    fn is_identical(&self, other: &Self) -> bool {
        self == other
    }

    /// Returns the id of the object, if the value is a reference to exactly one local object.
    #[doc(hidden)]
    #[inline]
    fn object_id(&self) -> Option<u64> {
        None
    }

    /// Estimates the size of the encoding. May stop early with any result above `budget`.
    #[doc(hidden)]
    fn encoded_bytes(&self, budget: usize) -> usize {
        let _ = budget;
        Self::NOMINAL_BYTES
    }

    /// Appends an edit that turns `old` into this value, and returns whether they differ.
    #[doc(hidden)]
    fn write_edit(&self, old: &Self, out: &mut Encoder) -> bool {
        edit::write_if_changed(self, old, out)
    }

    /// Decodes and applies one edit from a delta, which is a change that another replica made to
    /// this value. The default implementation supports only [`SET`], which replaces the whole
    /// value.
    ///
    /// # Errors
    /// [`Damaged`] if the bytes are not a valid edit for this type.
    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        if from.reader().u8()? != SET {
            return Err(edit::unknown());
        }
        *self = Self::read(from)?;
        Ok(())
    }
}
