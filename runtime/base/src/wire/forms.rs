//! Other encodings than a type's own, which a field list selects with `NAME as FORM`.
//!
//! Forms nest like the types: `Vec<Varint>` encodes a `Vec<u64>`.

use super::{Reader, Wire, WireError, Writer};
use std::collections::VecDeque;
use std::time::Duration;

/// An encoding of `T`. The items mean the same as those of [`Wire`].
pub trait Form<T> {
    const BYTES_MIN: usize = 1;
    fn write(value: &T, to: &mut Writer);
    /// # Errors
    /// If the bytes are truncated or invalid.
    fn read(from: &mut Reader<'_>) -> Result<T, WireError>;
}

/// The type's own encoding, for one half of a pair.
pub struct Plain;

impl<T: Wire> Form<T> for Plain {
    const BYTES_MIN: usize = T::BYTES_MIN;
    fn write(value: &T, to: &mut Writer) {
        value.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<T, WireError> {
        from.value()
    }
}

/// A varint of at most `MAX`.
pub struct UpTo<const MAX: u64>;
pub type Varint = UpTo<{ u64::MAX }>;
/// A varint that is small enough that incrementing it cannot overflow.
pub type Counter = UpTo<{ (1 << 62) - 1 }>;

impl<const MAX: u64> Form<u64> for UpTo<MAX> {
    #[inline]
    fn write(value: &u64, to: &mut Writer) {
        to.varint(*value);
    }
    #[inline]
    fn read(from: &mut Reader<'_>) -> Result<u64, WireError> {
        let number = Some(from.varint()?).filter(|number| *number <= MAX);
        number.ok_or(WireError::BadValue("number"))
    }
}

impl Form<usize> for Varint {
    #[inline]
    fn write(value: &usize, to: &mut Writer) {
        to.length(*value);
    }
    #[inline]
    fn read(from: &mut Reader<'_>) -> Result<usize, WireError> {
        usize::try_from(from.varint()?).map_err(|_| WireError::TooLong)
    }
}

/// A duration as a varint of units of `NANOS` nanoseconds, saturating.
pub struct Units<const NANOS: u32>;
pub type Nanos = Units<1>;
pub type Micros = Units<1_000>;
pub type Millis = Units<1_000_000>;

impl<const NANOS: u32> Form<Duration> for Units<NANOS> {
    fn write(value: &Duration, to: &mut Writer) {
        to.varint(u64::try_from(value.as_nanos() / u128::from(NANOS)).unwrap_or(u64::MAX));
    }
    fn read(from: &mut Reader<'_>) -> Result<Duration, WireError> {
        Ok(Duration::from_nanos(from.varint()?) * NANOS)
    }
}

/// A last field that older releases do not write. `None` takes no bytes.
pub struct Trailing;

impl<T: Wire> Form<Option<T>> for Trailing {
    const BYTES_MIN: usize = 0;
    fn write(value: &Option<T>, to: &mut Writer) {
        value.iter().for_each(|it| it.write(to));
    }
    fn read(from: &mut Reader<'_>) -> Result<Option<T>, WireError> {
        (from.remaining() > 0).then(|| from.value()).transpose()
    }
}

impl<T, F: Form<T>> Form<Option<T>> for Option<F> {
    fn write(value: &Option<T>, to: &mut Writer) {
        to.option(value.as_ref(), |to, it| F::write(it, to));
    }
    fn read(from: &mut Reader<'_>) -> Result<Option<T>, WireError> {
        from.option(F::read)
    }
}

impl<T, F: Form<T>> Form<Vec<T>> for Vec<F> {
    fn write(value: &Vec<T>, to: &mut Writer) {
        to.sequence(value, |to, it| F::write(it, to));
    }
    fn read(from: &mut Reader<'_>) -> Result<Vec<T>, WireError> {
        from.sequence(F::BYTES_MIN, F::read)
    }
}

impl<T, F: Form<T>> Form<VecDeque<T>> for VecDeque<F> {
    fn write(value: &VecDeque<T>, to: &mut Writer) {
        to.sequence(value, |to, it| F::write(it, to));
    }
    fn read(from: &mut Reader<'_>) -> Result<VecDeque<T>, WireError> {
        from.sequence(F::BYTES_MIN, F::read).map(VecDeque::from)
    }
}

impl<A, B, F: Form<A>, G: Form<B>> Form<(A, B)> for (F, G) {
    const BYTES_MIN: usize = F::BYTES_MIN + G::BYTES_MIN;
    fn write(value: &(A, B), to: &mut Writer) {
        F::write(&value.0, to);
        G::write(&value.1, to);
    }
    fn read(from: &mut Reader<'_>) -> Result<(A, B), WireError> {
        Ok((F::read(from)?, G::read(from)?))
    }
}
