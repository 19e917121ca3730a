//! The `Value` implementations for numbers, booleans, chars and references.

use super::{Show, Value};
use crate::reference::Target;
use crate::{Class, Damaged, Decoder, Encoder, Ref, Tracer};
use std::fmt;

macro_rules! numbers {
    ($($ty:ty: $name:ident),*) => {$(
        impl Value for $ty {
            #[inline]
            fn write(&self, out: &mut Encoder) {
                out.out().$name(*self);
            }

            #[inline]
            fn read(from: &mut Decoder<'_>) -> Result<$ty, Damaged> {
                Ok(from.reader().$name()?)
            }

            fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                Show::show(self, f)
            }
        }
    )*};
}

numbers!(u8: u8, i16: i16, i32: i32, i64: i64, u16: u16, u32: u32, u64: u64, bool: bool);

impl Value for () {
    fn write(&self, _: &mut Encoder) {}

    fn read(_: &mut Decoder<'_>) -> Result<(), Damaged> {
        Ok(())
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("()")
    }
}

impl Value for char {
    fn print(&self, out: &mut super::Printer<'_>) {
        out.quoted('\'', self.encode_utf8(&mut [0; 4]));
    }

    fn write(&self, out: &mut Encoder) {
        out.out().u32(*self as u32);
    }

    fn read(from: &mut Decoder<'_>) -> Result<char, Damaged> {
        char::from_u32(from.reader().u32()?).ok_or_else(|| Damaged::new("a char that is none"))
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

/// Every NaN is encoded with the same bits, because NaN bit patterns are machine-dependent.
impl Value for f64 {
    #[inline]
    fn is_identical(&self, other: &Self) -> bool {
        self.to_bits() == other.to_bits() || (self.is_nan() && other.is_nan())
    }

    fn write(&self, out: &mut Encoder) {
        out.out().f64(if self.is_nan() { f64::NAN } else { *self });
    }

    fn read(from: &mut Decoder<'_>) -> Result<f64, Damaged> {
        Ok(from.reader().f64()?)
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Show::show(self, f)
    }
}

impl Value for f32 {
    #[inline]
    fn is_identical(&self, other: &Self) -> bool {
        self.to_bits() == other.to_bits() || (self.is_nan() && other.is_nan())
    }

    fn write(&self, out: &mut Encoder) {
        let bits = if self.is_nan() {
            f32::NAN.to_bits()
        } else {
            self.to_bits()
        };
        out.out().u32(bits);
    }

    fn read(from: &mut Decoder<'_>) -> Result<f32, Damaged> {
        Ok(f32::from_bits(from.reader().u32()?))
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Show::show(self, f)
    }
}

impl<T: Class> Value for Ref<T> {
    const REFERENCES: bool = true;
    const NOMINAL_BYTES: usize = 24;

    #[inline]
    fn object_id(&self) -> Option<u64> {
        match self.first() {
            crate::Item::Local(handle) if self.items().len() == 1 => Some(handle.id),
            _ => None,
        }
    }

    fn encoded_bytes(&self, _: usize) -> usize {
        let bytes = |element: &Target| 4 + element.key().map_or(0, |key| 8 + key.len());
        self.target.elements().iter().map(bytes).sum()
    }

    fn write(&self, out: &mut Encoder) {
        out.reference(self);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Ref<T>, Damaged> {
        from.reference_to()
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        tracer.reference(self);
    }

    fn print(&self, out: &mut super::Printer<'_>) {
        out.reference(&self.target);
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.target.write(f)
    }
}
