//! Casts between numbers, chars and enumerations. A value that the target type cannot represent
//! raises `arithmetic_error`.

use super::Value;
use crate::{Damaged, Decoder, Encoder, Outcome, Raised};
use std::fmt;

/// The intermediate value of a cast.
#[derive(Debug, Clone, Copy)]
pub enum Wide {
    /// An integer, a char's code point, or an enumerator's number.
    Integer(i128),
    /// A floating-point number.
    Float(f64),
    Decimal(super::Decimal),
}

impl Wide {
    /// Truncates to an integer. Returns `None` for NaN and for values far outside the range of all
    /// integer types.
    #[inline]
    fn integer(self) -> Option<i128> {
        match self {
            Wide::Integer(value) => Some(value),
            // The processor converts only to 64 bits.
            Wide::Float(value) if value.abs() < 9e18 => Some(i128::from(value as i64)),
            Wide::Float(value) if value.abs() < 1e30 => Some(value as i128),
            Wide::Float(_) => None,
            Wide::Decimal(value) => Some(value.whole_part()),
        }
    }
}

impl fmt::Display for Wide {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wide::Integer(value) => write!(f, "{value}"),
            Wide::Float(value) => write!(f, "{}", super::show(value)),
            Wide::Decimal(value) => write!(f, "{value}"),
        }
    }
}

/// A type that can be the source or the target of a cast.
pub trait Castable: Copy {
    /// Converts to the intermediate value.
    fn widened(self) -> Wide;
    /// Converts from the intermediate value, or returns `None` if this type cannot represent it.
    fn narrowed(wide: Wide) -> Option<Self>;

    /// Converts from a `float`, whose shortest digits the intermediate value does not preserve.
    #[doc(hidden)]
    #[inline]
    fn from_float(value: f32) -> Option<Self> {
        Self::narrowed(value.widened())
    }

    #[doc(hidden)]
    #[inline]
    fn converted<T: Castable>(self) -> Option<T> {
        T::narrowed(self.widened())
    }
}

macro_rules! integers {
    ($($ty:ty),*) => {$(
        impl Castable for $ty {
            #[inline]
            fn widened(self) -> Wide {
                Wide::Integer(i128::from(self))
            }
            #[inline]
            fn narrowed(wide: Wide) -> Option<$ty> {
                <$ty>::try_from(wide.integer()?).ok()
            }
        }
    )*};
}

integers!(u8, i16, i32, i64, i128, u16, u32, u64);

impl Castable for char {
    #[inline]
    fn widened(self) -> Wide {
        Wide::Integer(i128::from(u32::from(self)))
    }
    #[inline]
    fn narrowed(wide: Wide) -> Option<char> {
        char::from_u32(u32::try_from(wide.integer()?).ok()?)
    }
}

impl Castable for f64 {
    #[inline]
    fn widened(self) -> Wide {
        Wide::Float(self)
    }
    #[inline]
    fn narrowed(wide: Wide) -> Option<f64> {
        Some(match wide {
            Wide::Integer(value) => value as f64,
            Wide::Float(value) => value,
            Wide::Decimal(value) => value.to_string().parse().ok()?,
        })
    }
}

impl Castable for f32 {
    #[inline]
    fn widened(self) -> Wide {
        Wide::Float(f64::from(self))
    }
    #[inline]
    fn narrowed(wide: Wide) -> Option<f32> {
        Some(match wide {
            Wide::Integer(value) => value as f32,
            Wide::Float(value) => value as f32,
            Wide::Decimal(value) => value.to_string().parse().ok()?,
        })
    }
    #[inline]
    fn converted<T: Castable>(self) -> Option<T> {
        T::from_float(self)
    }
}

impl<T: Enumeration> Castable for T {
    #[inline]
    fn widened(self) -> Wide {
        Wide::Integer(i128::from(self.number()))
    }
    #[inline]
    fn narrowed(wide: Wide) -> Option<T> {
        let number = wide.integer()?;
        T::ALL
            .iter()
            .copied()
            .find(|value| i128::from(value.number()) == number)
    }
}

/// Performs the CMSL cast `(T) value`. A cast to an integer type discards the fraction.
///
/// # Errors
/// `arithmetic_error` if `T` cannot represent the value.
#[inline]
#[track_caller]
pub fn cast<T: Castable>(value: impl Castable) -> Outcome<T> {
    match value.converted() {
        Some(value) => Ok(value),
        None => Err(does_not_fit(value.widened())),
    }
}

#[cold]
#[track_caller]
fn does_not_fit(wide: Wide) -> Raised {
    Raised::arithmetic(format!("{wide} does not fit the type it is cast to"))
}

/// An enumeration declared in a CMSL program.
pub trait Enumeration: Copy + Ord + Default + Send + Sync + fmt::Debug + 'static {
    /// All enumerators, in declaration order.
    const ALL: &'static [Self];

    /// Returns the enumerator's name in the source code.
    fn name(self) -> &'static str;

    /// Returns the number that a cast to an integer type yields.
    fn number(self) -> i64;
}

impl<T: Enumeration> Value for T {
    fn write(&self, out: &mut Encoder) {
        let position = T::ALL.iter().position(|value| value == self).unwrap_or(0);
        out.enumerator(position, self.name());
    }

    fn read(from: &mut Decoder<'_>) -> Result<T, Damaged> {
        let position = from.enumerator(T::ALL.iter().map(|value| value.name()))?;
        (T::ALL.get(position).copied())
            .ok_or_else(|| Damaged::new("a number that names nothing in its enumeration"))
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
