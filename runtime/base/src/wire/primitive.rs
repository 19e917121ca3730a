//! The [`Wire`] trait, and its implementations for standard types.

use std::sync::Arc;

use super::{Reader, WireError, Writer};
use crate::sorted::SortedMap;

/// A type that defines its own binary encoding.
pub trait Wire: Sized {
    /// Minimum encoded size in bytes. Must be at least 1, so that the input size bounds any count
    /// of values.
    const BYTES_MIN: usize;

    /// Appends the value.
    fn write(&self, to: &mut Writer);

    /// Reads a value.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid encoding.
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError>;

    /// Appends the values, without a count.
    fn write_all(items: &[Self], to: &mut Writer) {
        for item in items {
            item.write(to);
        }
    }

    /// Reads `count` values. The caller has checked `count` against the remaining input.
    ///
    /// # Errors
    /// Fails if the bytes are not valid encodings.
    fn read_all(count: usize, from: &mut Reader<'_>) -> Result<Vec<Self>, WireError> {
        from.items(count, Self::read)
    }

    fn to_bytes(&self) -> Vec<u8> {
        // Most messages are short, and need only this one allocation.
        let mut writer = Writer::with_capacity(128);
        self.write(&mut writer);
        writer.into_bytes()
    }

    /// Decodes a value that occupies all of `bytes`.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid encoding, or if some are left over.
    fn from_bytes(bytes: &[u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let value = Self::read(&mut reader)?;
        reader.finish()?;
        Ok(value)
    }
}

/// Implements [`Wire`] by calling the `Writer` and `Reader` methods of the given name.
macro_rules! by_method {
    ($($method:ident: $ty:ty = $bytes:expr),* $(,)?) => {$(
        impl Wire for $ty {
            const BYTES_MIN: usize = $bytes;
            fn write(&self, to: &mut Writer) {
                to.$method(*self);
            }
            fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
                from.$method()
            }
        }
    )*};
}

impl Wire for u8 {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.u8(*self);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.u8()
    }
    fn write_all(items: &[Self], to: &mut Writer) {
        to.raw(items);
    }
    fn read_all(count: usize, from: &mut Reader<'_>) -> Result<Vec<Self>, WireError> {
        from.raw(count).map(<[u8]>::to_vec)
    }
}

by_method! {
    u16: u16 = 2, u32: u32 = 4, u64: u64 = 8, u128: u128 = 16,
    i8: i8 = 1, i16: i16 = 2, i32: i32 = 4, i64: i64 = 8, i128: i128 = 16,
    f64: f64 = 8, bool: bool = 1,
}

/// A size or an index. It is encoded as a varint, and must fit into 32 bits.
impl Wire for usize {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.length(*self);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let value = u32::try_from(from.varint()?);
        value.map(|it| it as Self).map_err(|_| WireError::TooLong)
    }
}

macro_rules! with_length {
    ($($method:ident: $ty:ty = $convert:expr),* $(,)?) => {$(
        impl Wire for $ty {
            const BYTES_MIN: usize = 1;
            fn write(&self, to: &mut Writer) {
                to.$method(self);
            }
            fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
                from.$method().map($convert)
            }
        }
    )*};
}

with_length! {
    str: String = str::to_owned, str: Arc<str> = Arc::from,
    bytes: Arc<[u8]> = Arc::from, bytes: super::Part = |it| it.to_vec().into(),
}

impl<T: Wire> Wire for Option<T> {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.option(self.as_ref(), |to, value| value.write(to));
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.option(T::read)
    }
}

impl<T: Wire> Wire for Arc<T> {
    const BYTES_MIN: usize = T::BYTES_MIN;
    fn write(&self, to: &mut Writer) {
        T::write(self, to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        T::read(from).map(Arc::new)
    }
}

impl<T: Wire> Wire for Vec<T> {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.length(self.len());
        T::write_all(self, to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let count = from.count(T::BYTES_MIN)?;
        T::read_all(count, from)
    }
}

/// If a key is repeated, its last value counts.
impl<K: Wire + Ord, V: Wire> Wire for SortedMap<K, V> {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.sequence(self, |to, (key, value)| {
            key.write(to);
            value.write(to);
        });
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Vec::<(K, V)>::read(from).map(Self::from_iter)
    }
}

impl<A: Wire, B: Wire> Wire for (A, B) {
    const BYTES_MIN: usize = A::BYTES_MIN + B::BYTES_MIN;
    fn write(&self, to: &mut Writer) {
        self.0.write(to);
        self.1.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok((A::read(from)?, B::read(from)?))
    }
}

impl<T: Wire> Wire for Box<T> {
    const BYTES_MIN: usize = T::BYTES_MIN;
    fn write(&self, to: &mut Writer) {
        T::write(self, to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        T::read(from).map(Box::new)
    }
}

impl<const N: usize> Wire for [u8; N] {
    const BYTES_MIN: usize = N;
    fn write(&self, to: &mut Writer) {
        to.raw(self);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.array()
    }
}

/// In nanoseconds, saturating.
impl Wire for std::time::Duration {
    const BYTES_MIN: usize = 8;
    fn write(&self, to: &mut Writer) {
        to.u64(u64::try_from(self.as_nanos()).unwrap_or(u64::MAX));
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.u64().map(Self::from_nanos)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip<T: Wire + PartialEq + std::fmt::Debug>(value: T) {
        let bytes = value.to_bytes();
        assert!(bytes.len() >= T::BYTES_MIN);
        assert_eq!(T::from_bytes(&bytes).unwrap(), value);
        for cut in 0..bytes.len() {
            assert!(T::from_bytes(&bytes[..cut]).is_err(), "truncated at {cut}");
        }
        let longer = [&bytes[..], &[0]].concat();
        assert!(T::from_bytes(&longer).is_err());
    }

    #[test]
    fn values_round_trip_and_truncation_is_an_error() {
        round_trip(0x1234_u16);
        round_trip(-5_i64);
        round_trip(u128::MAX);
        round_trip(f64::INFINITY);
        round_trip(true);
        round_trip("grüß".to_owned());
        round_trip(Some(7_u32));
        round_trip(None::<u32>);
        round_trip(vec![(1_u8, "a".to_owned()), (2, String::new())]);
        round_trip(vec![1_u8, 2, 3]);
    }

    #[test]
    fn varints_are_shortest_and_bounded() {
        for value in [0, 1, 127, 128, 16_383, 16_384, u64::MAX - 1, u64::MAX] {
            let mut writer = Writer::new();
            writer.varint(value);
            let bytes = writer.into_bytes();
            assert_eq!(Reader::new(&bytes).varint(), Ok(value));
        }
        assert_eq!(Reader::new(&[0x80, 0x00]).varint(), Err(WireError::Varint));
        assert_eq!(Reader::new(&[0xff; 10]).varint(), Err(WireError::Varint));
        // Sets the 65th bit.
        let wider = [&[0xff; 9][..], &[0x02]].concat();
        assert_eq!(Reader::new(&wider).varint(), Err(WireError::Varint));
        assert_eq!(Reader::new(&[0x80; 3]).varint(), Err(WireError::Truncated));
    }

    #[test]
    fn count_exceeding_input_is_rejected_before_allocation() {
        let mut writer = Writer::new();
        writer.varint(u64::MAX);
        writer.raw(&[0; 64]);
        let bytes = writer.into_bytes();
        assert_eq!(Vec::<u64>::from_bytes(&bytes), Err(WireError::TooLong));
        assert_eq!(String::from_bytes(&bytes), Err(WireError::TooLong));
    }

    /// The minimum size of an element lets the reader reject a count before it allocates.
    #[test]
    fn minimum_size_of_pair_is_sum_of_its_parts() {
        assert_eq!(
            <(u16, String)>::BYTES_MIN,
            u16::BYTES_MIN + String::BYTES_MIN
        );
        let mut writer = Writer::new();
        writer.length(3);
        writer.raw(&[0; 8]);
        let bytes = writer.into_bytes();
        assert_eq!(
            Vec::<(u16, u8)>::from_bytes(&bytes),
            Err(WireError::TooLong)
        );
    }

    #[test]
    fn writer_and_reader_report_their_lengths() {
        let mut writer = Writer::with_capacity(100);
        assert!(writer.is_empty());
        assert_eq!(writer.len(), 0);
        writer.raw(&[1, 2, 3]);
        assert!(!writer.is_empty() && writer.len() == 3);
        let mut writer = Writer::append_to(writer.into_bytes());
        writer.value(&4_u8);
        let bytes = writer.into_bytes();
        assert!(bytes.capacity() >= 100);
        let mut reader = Reader::new(&bytes);
        assert_eq!(reader.u8(), Ok(1));
        assert_eq!(reader.remaining(), 3);
        assert_eq!(reader.rest(), [2, 3, 4]);
        assert_eq!(reader.finish(), Ok(()));
    }

    #[test]
    fn bad_tags_are_refused() {
        assert_eq!(bool::from_bytes(&[2]), Err(WireError::BadTag("boolean")));
        assert_eq!(
            Option::<u8>::from_bytes(&[2, 0]),
            Err(WireError::BadTag("option"))
        );
        assert_eq!(String::from_bytes(&[1, 0xff]), Err(WireError::NotUtf8));
    }
}
