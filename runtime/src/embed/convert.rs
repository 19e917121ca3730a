//! Rust's values as values of the language, and back.
//!
//! Arguments are encoded from where the caller has them, and results are decoded into what it gets.
//! Only objects, with all that is in them, go through a heap.

mod collections;
mod times;

use super::cluster::Cluster;
use crate::object::{
    Class, Context, Damaged, Decoder, Encoder, Outcome, Raised, Ref, within_depth,
};
use crate::value::{Enumeration, Text, Value};

/// What can stand for a value of type `V`.
pub trait ToValue<V: Value> {
    /// That value; an exception if the type has no such value.
    fn to_value(&self, cx: &mut Context) -> Outcome<V>;

    /// Appends it.
    fn encode(&self, out: &mut Encoder, cx: &mut Context) -> Outcome<()> {
        self.to_value(cx)?.write(out);
        Ok(())
    }
}

/// What a value of type `V` can become.
pub trait FromValue<V>: Sized {
    /// What is known of it before the objects of its message are read.
    type Decoded;

    /// Of that value; an exception if Rust's type has no such value.
    fn from_value(value: &V, from: &mut Copying<'_>) -> Outcome<Self>;

    /// Takes it from a message.
    fn decode(from: &mut Decoder<'_>) -> Result<Self::Decoded, Damaged>;

    /// Completes it when all of the message is read.
    fn finish(decoded: Self::Decoded, from: &mut Copying<'_>) -> Outcome<Self>;
}

/// The rest of [`FromValue`] for what is decoded as that value first.
macro_rules! decoded_as {
    ($value:ty) => {
        type Decoded = $value;

        fn decode(from: &mut Decoder<'_>) -> Result<$value, Damaged> {
            <$value as Value>::read(from)
        }

        fn finish(decoded: $value, from: &mut Copying<'_>) -> Outcome<Self> {
            Self::from_value(&decoded, from)
        }
    };
}
use decoded_as;

/// Where objects are copied from.
pub struct Copying<'a> {
    pub(super) cluster: &'a Cluster,
    /// It has the objects.
    pub cx: &'a mut Context,
    pub(super) depth: u32,
}

impl Copying<'_> {
    /// A copy of a value.
    pub fn copy<V, T: FromValue<V>>(&mut self, value: &V) -> Outcome<T> {
        T::from_value(value, self)
    }

    /// A copy of an exception, if it is of that class.
    pub fn caught<T: Copied>(&mut self, raised: &Raised) -> Option<T> {
        let object = raised.caught::<T::Class>(self.cx)?;
        self.copy(&object).ok()
    }
}

/// What stands for the objects of a class: a generated struct, or a client.
pub trait Copied: Sized {
    /// The class.
    type Class: Class;

    /// Of an object.
    fn copy(object: &Ref<Self::Class>, from: &mut Copying<'_>) -> Outcome<Self>;

    /// The object.
    fn make(&self, cx: &mut Context) -> Outcome<Ref<Self::Class>>;
}

impl<T: Copied> Copied for Box<T> {
    type Class = T::Class;

    fn copy(object: &Ref<T::Class>, from: &mut Copying<'_>) -> Outcome<Self> {
        T::copy(object, from).map(Box::new)
    }

    fn make(&self, cx: &mut Context) -> Outcome<Ref<T::Class>> {
        T::make(self, cx)
    }
}

impl<T: Copied> ToValue<Ref<T::Class>> for T {
    fn to_value(&self, cx: &mut Context) -> Outcome<Ref<T::Class>> {
        self.make(cx)
    }
}

impl<T: Copied, P: std::ops::Deref<Target = T>> ToValue<Ref<T::Class>> for Option<P> {
    fn to_value(&self, cx: &mut Context) -> Outcome<Ref<T::Class>> {
        self.as_deref()
            .map_or(Ok(Ref::null()), |copy| copy.make(cx))
    }
}

impl<T: Copied> FromValue<Ref<T::Class>> for T {
    decoded_as!(Ref<T::Class>);

    fn from_value(value: &Ref<T::Class>, from: &mut Copying<'_>) -> Outcome<Self> {
        within_depth(from.depth, T::Class::INFO.name)?;
        from.depth += 1;
        let copy = T::copy(value, from);
        from.depth -= 1;
        copy
    }
}

impl<T: Copied> FromValue<Ref<T::Class>> for Option<T> {
    decoded_as!(Ref<T::Class>);

    fn from_value(value: &Ref<T::Class>, from: &mut Copying<'_>) -> Outcome<Self> {
        (!value.is_null())
            .then(|| T::from_value(value, from))
            .transpose()
    }
}

/// What is the same in Rust and in the language.
pub trait Same: Value + Copy {}

impl<T: Enumeration> Same for T {}

macro_rules! same {
    ($($ty:ty),*) => { $(impl Same for $ty {})* };
}
same!((), bool, char, u8, i16, i32, i64, u16, u32, u64, f32, f64);

impl<T: Same> ToValue<T> for T {
    fn to_value(&self, _: &mut Context) -> Outcome<T> {
        Ok(*self)
    }
}

impl<T: Same> FromValue<T> for T {
    decoded_as!(T);

    fn from_value(value: &T, _: &mut Copying<'_>) -> Outcome<T> {
        Ok(*value)
    }
}

impl<T: AsRef<str> + ?Sized> ToValue<Text> for T {
    fn to_value(&self, _: &mut Context) -> Outcome<Text> {
        Ok(Text::from(self.as_ref()))
    }

    fn encode(&self, out: &mut Encoder, _: &mut Context) -> Outcome<()> {
        out.out().str(self.as_ref());
        Ok(())
    }
}

impl FromValue<Text> for String {
    type Decoded = Self;

    fn from_value(value: &Text, _: &mut Copying<'_>) -> Outcome<Self> {
        Ok(value.to_string())
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        Ok(from.reader().str()?.to_owned())
    }

    fn finish(decoded: Self, _: &mut Copying<'_>) -> Outcome<Self> {
        Ok(decoded)
    }
}
