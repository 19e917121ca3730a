//! Conversions between Rust values and CMSL values, for the generated Rust clients of servers.
//!
//! Arguments are encoded directly from the caller's data, and results are decoded directly into
//! Rust types. Only objects of CMSL classes, with everything that they contain, are first created
//! in a CMSL heap. A message holds its objects after all other values, so decoding has two stages:
//! `decode` reads a value, and `finish` converts it once the objects have been read.

mod collections;
mod optional;
mod times;
mod tuples;

use super::cluster::Cluster;
use cmsl_object::value::{Text, Value};
use cmsl_object::{Class, Context, Damaged, Decoder, Encoder, Outcome, Raised, Ref, within_depth};

/// A Rust type that can be passed as a CMSL value of type `V`.
pub trait ToValue<V: Value> {
    /// Converts to the CMSL value. Raises an exception if `V` cannot represent it.
    fn to_value(&self, cx: &mut Context) -> Outcome<V>;

    /// Appends the encoded value to `out`.
    fn encode(&self, out: &mut Encoder, cx: &mut Context) -> Outcome<()> {
        self.to_value(cx)?.write(out);
        Ok(())
    }
}

/// A Rust type that can be created from a CMSL value of type `V`.
pub trait FromValue<V>: Sized {
    /// The intermediate form of the value, before the objects of its message have been read.
    type Decoded;

    /// Converts from the CMSL value. Raises an exception if `Self` cannot represent it.
    fn from_value(value: &V, from: &mut Copying<'_>) -> Outcome<Self>;

    /// Reads the intermediate form from a message.
    fn decode(from: &mut Decoder<'_>) -> Result<Self::Decoded, Damaged>;

    /// Completes the conversion after the whole message has been read.
    fn finish(decoded: Self::Decoded, from: &mut Copying<'_>) -> Outcome<Self>;
}

/// Implements the rest of [`FromValue`] for a type that is first decoded as the CMSL value
/// `$value`.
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
pub(super) use decoded_as;

/// The state for copying CMSL objects into Rust values.
pub struct Copying<'a> {
    pub(super) cluster: &'a Cluster,
    /// The context whose heap holds the objects.
    pub cx: &'a mut Context,
    pub(super) depth: u32,
}

impl Copying<'_> {
    /// Converts a CMSL value to a Rust value.
    pub fn copy<V, T: FromValue<V>>(&mut self, value: &V) -> Outcome<T> {
        T::from_value(value, self)
    }

    /// Returns a copy of the exception if it belongs to the class of `T`.
    pub fn caught<T: Copied>(&mut self, raised: &Raised) -> Option<T> {
        let object = raised.caught::<T::Class>(self.cx)?;
        self.copy(&object).ok()
    }
}

/// The Rust counterpart of a CMSL class: a generated struct or a client.
pub trait Copied: Sized {
    /// The CMSL class.
    type Class: Class;

    /// Creates the Rust value from an object.
    fn copy(object: &Ref<Self::Class>, from: &mut Copying<'_>) -> Outcome<Self>;

    /// Creates an object from the Rust value.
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

/// A type that is the same in Rust and in CMSL. Generated code implements it for enums.
pub trait Same: Value + Copy {}

macro_rules! same {
    ($($ty:ty),*) => { $(impl Same for $ty {})* };
}
same!(
    (),
    bool,
    char,
    u8,
    i16,
    i32,
    i64,
    u16,
    u32,
    u64,
    f32,
    f64,
    cmsl_object::value::Decimal
);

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
