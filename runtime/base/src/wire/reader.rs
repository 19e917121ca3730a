//! Decodes values from untrusted bytes.

use super::{Wire, WireError};

/// A cursor over untrusted bytes. After an error, its position is unspecified.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

/// Defines a read method for each fixed-width integer type.
macro_rules! fixed_width {
    ($($name:ident: $ty:ty),*) => {$(
        #[doc = concat!("Reads a little-endian `", stringify!($ty), "`.")]
        ///
        /// # Errors
        /// [`WireError::Truncated`].
        #[inline]
        pub fn $name(&mut self) -> Result<$ty, WireError> {
            self.array().map(<$ty>::from_le_bytes)
        }
    )*};
}

impl<'a> Reader<'a> {
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    fixed_width!(u8: u8, u16: u16, u32: u32, u64: u64, u128: u128);
    fixed_width!(i8: i8, i16: i16, i32: i32, i64: i64, i128: i128);

    /// Reads a floating-point number from its bit pattern.
    ///
    /// # Errors
    /// [`WireError::Truncated`].
    pub fn f64(&mut self) -> Result<f64, WireError> {
        self.u64().map(f64::from_bits)
    }

    /// Reads a boolean from one byte.
    ///
    /// # Errors
    /// Fails if the byte is missing or is neither 0 nor 1.
    #[inline]
    pub fn bool(&mut self) -> Result<bool, WireError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(WireError::BadTag("boolean")),
        }
    }

    /// Reads a LEB128 varint, which must be in its shortest form.
    ///
    /// # Errors
    /// Fails if the varint is truncated, longer than necessary or wider than 64 bits.
    #[inline]
    pub fn varint(&mut self) -> Result<u64, WireError> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.u8()?;
            let low = u64::from(byte & 0x7f);
            if shift == 63 && low > 1 {
                return Err(WireError::Varint);
            }
            value |= low << shift;
            if byte & 0x80 == 0 {
                let longer_than_necessary = byte == 0 && shift > 0;
                return if longer_than_necessary {
                    Err(WireError::Varint)
                } else {
                    Ok(value)
                };
            }
        }
        Err(WireError::Varint)
    }

    /// Reads a count of items that each occupy at least `item_bytes_min` bytes. The count is
    /// therefore bounded by the remaining input.
    ///
    /// # Errors
    /// [`WireError::TooLong`] if the remaining input is too short for that many items.
    #[inline]
    pub fn count(&mut self, item_bytes_min: usize) -> Result<usize, WireError> {
        let count = usize::try_from(self.varint()?).map_err(|_| WireError::TooLong)?;
        if count > self.rest.len() / item_bytes_min.max(1) {
            return Err(WireError::TooLong);
        }
        Ok(count)
    }

    /// Reads exactly `length` bytes.
    ///
    /// # Errors
    /// [`WireError::Truncated`] if fewer bytes remain.
    #[inline]
    pub fn raw(&mut self, length: usize) -> Result<&'a [u8], WireError> {
        let (taken, rest) = self
            .rest
            .split_at_checked(length)
            .ok_or(WireError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads exactly `N` bytes.
    ///
    /// # Errors
    /// [`WireError::Truncated`] if fewer bytes remain.
    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let (taken, rest) = self.rest.split_first_chunk().ok_or(WireError::Truncated)?;
        self.rest = rest;
        Ok(*taken)
    }

    /// Reads a length-prefixed byte string.
    ///
    /// # Errors
    /// Fails if the length is invalid or exceeds the remaining input.
    #[inline]
    pub fn bytes(&mut self) -> Result<&'a [u8], WireError> {
        let length = self.count(1)?;
        self.raw(length)
    }

    /// Reads a length-prefixed UTF-8 string.
    ///
    /// # Errors
    /// Fails if the length is invalid or exceeds the remaining input, or if the bytes are not
    /// UTF-8.
    #[inline]
    pub fn str(&mut self) -> Result<&'a str, WireError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| WireError::NotUtf8)
    }

    /// Reads a value of any type that implements [`Wire`].
    ///
    /// # Errors
    /// Fails if the bytes are not a valid encoding of `T`.
    #[inline]
    pub fn value<T: Wire>(&mut self) -> Result<T, WireError> {
        T::read(self)
    }

    /// Reads an option written by [`Writer::option`](super::Writer::option).
    ///
    /// # Errors
    /// Fails if the tag is missing or invalid, or if `read` fails.
    pub fn option<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, WireError>,
    ) -> Result<Option<T>, WireError> {
        match self.u8()? {
            0 => Ok(None),
            1 => read(self).map(Some),
            _ => Err(WireError::BadTag("option")),
        }
    }

    /// Reads a sequence written by [`Writer::sequence`](super::Writer::sequence). Each item must
    /// occupy at least `item_bytes_min` bytes (a minimum of 0 counts as 1).
    ///
    /// # Errors
    /// Fails if the count is invalid or if `read` fails.
    pub fn sequence<T>(
        &mut self,
        item_bytes_min: usize,
        read: impl FnMut(&mut Self) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        let count = self.count(item_bytes_min)?;
        self.items(count, read)
    }

    /// Reads `count` items.
    pub(super) fn items<T>(
        &mut self,
        count: usize,
        mut read: impl FnMut(&mut Self) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        // An item may be larger in memory than on the wire, so the vector grows only as items are
        // actually decoded.
        let mut items = Vec::with_capacity(count.min(1024));
        for _ in 0..count {
            items.push(read(self)?);
        }
        Ok(items)
    }

    /// Returns the number of unread bytes.
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Consumes and returns all unread bytes.
    pub fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.rest)
    }

    /// Checks that the whole input has been read.
    ///
    /// # Errors
    /// [`WireError::TrailingBytes`] if bytes remain.
    pub fn finish(self) -> Result<(), WireError> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(WireError::TrailingBytes)
        }
    }
}
