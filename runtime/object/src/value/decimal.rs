//! `decimal`: an exact decimal number, for amounts of money.

use super::Value;
use super::cast::{Castable, Wide};
use crate::{Damaged, Decoder, Encoder, Outcome, Raised, limits};
use cmsl_base::wire::{Reader, Writer};
use rust_decimal::{Decimal as Number, RoundingStrategy};
use serde_core::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;
use std::str::FromStr;

/// The bit of an encoded scale that marks a negative number.
const NEGATIVE: u8 = 0x80;
/// No valid number is longer, apart from its sign and leading zeros.
const TEXT_BYTES_MAX: usize = 32;

/// A number with up to 28 digits, and with its *scale*: the number of digits after the point.
/// Comparisons ignore the scale, so 2.5 equals 2.50. With serde, it is a string such as `"2.50"`.
///
/// ```
/// # use cmsl_object as cmsl_runtime;
/// use cmsl_runtime::value::Decimal;
///
/// let price: Decimal = "19.90".parse().unwrap();
/// assert_eq!(price, Decimal::of(199, 1));
/// assert_eq!(price.to_string(), "19.90");
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Decimal(Number);

macro_rules! operators {
    ($($visibility:vis $name:ident $checked:ident $sign:literal $scale:expr;)*) => {$(
        #[doc = concat!("Returns `self ", $sign, " other`, rounded if it has more than 28 digits.")]
        ///
        /// # Errors
        /// `arithmetic_error` on overflow or division by zero.
        #[track_caller]
        $visibility fn $name(self, other: Decimal) -> Outcome<Decimal> {
            match self.0.$checked(other.0) {
                Some(result) => Ok(scaled(result, $scale(self.0.scale(), other.0.scale()))),
                None if other.0.is_zero() => Err(Raised::arithmetic(format!("{self} {} 0: division by zero", $sign))),
                None => Err(Raised::arithmetic(format!("{self} {} {other} overflows", $sign))),
            }
        }
    )*};
}

impl Decimal {
    /// Returns `digits` / 10^`scale`.
    ///
    /// # Panics
    /// If `digits` needs more than 96 bits, or `scale` exceeds 28.
    #[must_use]
    pub const fn of(digits: i128, scale: u32) -> Decimal {
        let bits = digits.unsigned_abs();
        assert!(bits >> 96 == 0, "a decimal has at most 96 bits");
        let (low, middle, high) = (bits as u32, (bits >> 32) as u32, (bits >> 64) as u32);
        Decimal(Number::from_parts(low, middle, high, digits < 0, scale))
    }

    operators! {
        pub plus checked_add "+" u32::max;
        pub minus checked_sub "-" u32::max;
        pub times checked_mul "*" u32::saturating_add;
        pub divided checked_div "/" u32::saturating_sub;
        // Wrong if the dividend needs more than 96 bits at the scale of the divisor.
        library_remainder checked_rem "%" u32::max;
    }

    /// Returns `self % other`, which is exact and has the sign of `self`.
    ///
    /// # Errors
    /// `arithmetic_error` on division by zero.
    #[track_caller]
    pub fn remainder(self, other: Decimal) -> Outcome<Decimal> {
        if other.0.is_zero() || limits::has_old_results() {
            return self.library_remainder(other);
        }
        let (dividend, divisor) = (self.0.mantissa(), other.0.mantissa());
        let (own_scale, other_scale) = (self.0.scale(), other.0.scale());
        let digits = match own_scale.checked_sub(other_scale) {
            // A divisor that overflows is greater than any dividend.
            Some(zeros) => (divisor.checked_mul(10_i128.pow(zeros)))
                .map_or(dividend, |divisor| dividend % divisor),
            None => {
                (own_scale..other_scale).fold(dividend % divisor, |rest, _| rest * 10 % divisor)
            }
        };
        Ok(Decimal::of(digits, own_scale.max(other_scale)))
    }

    /// Returns `-self`.
    ///
    /// # Errors
    /// Never fails.
    pub fn negated(self) -> Outcome<Decimal> {
        Ok(Decimal::from(-self.0))
    }

    #[must_use]
    pub fn abs(self) -> Decimal {
        Decimal(self.0.abs())
    }

    /// Returns the value with this scale. Halves are rounded away from zero.
    ///
    /// # Errors
    /// `arithmetic_error` if the result cannot have that scale.
    #[track_caller]
    pub fn round(self, digits: i32) -> Outcome<Decimal> {
        self.rescaled(digits, RoundingStrategy::MidpointAwayFromZero)
    }

    /// Like `round`, but rounds halves to an even digit.
    ///
    /// # Errors
    /// As `round`.
    #[track_caller]
    pub fn round_even(self, digits: i32) -> Outcome<Decimal> {
        self.rescaled(digits, RoundingStrategy::MidpointNearestEven)
    }

    /// Like `round`, but always rounds towards zero.
    ///
    /// # Errors
    /// As `round`.
    #[track_caller]
    pub fn trunc(self, digits: i32) -> Outcome<Decimal> {
        self.rescaled(digits, RoundingStrategy::ToZero)
    }

    #[track_caller]
    fn rescaled(self, digits: i32, strategy: RoundingStrategy) -> Outcome<Decimal> {
        let rescaled = |scale| {
            let rounded = self.0.round_dp_with_strategy(scale, strategy);
            let factor = 10_i128.checked_pow(scale.checked_sub(rounded.scale())?)?;
            Number::try_from_i128_with_scale(rounded.mantissa().checked_mul(factor)?, scale).ok()
        };
        match u32::try_from(digits).ok().and_then(rescaled) {
            Some(result) => Ok(Decimal::from(result)),
            None => Err(Raised::arithmetic(format!(
                "{self} cannot have {digits} digits after the point"
            ))),
        }
    }

    pub(super) fn whole_part(self) -> i128 {
        self.0.mantissa() / 10_i128.pow(self.0.scale())
    }
}

/// Returns the number with the scale `wanted`, or with the nearest scale that can represent it. Programs
/// can see the scale, so it must not depend on the library's shortcuts.
fn scaled(mut number: Number, wanted: u32) -> Decimal {
    if number.scale() != wanted {
        number = number.normalize();
        number.rescale(wanted.clamp(number.scale(), Number::MAX_SCALE));
    }
    Decimal::from(number)
}

/// Zero has no sign, so that equal digits have equal encodings.
impl From<Number> for Decimal {
    fn from(number: Number) -> Decimal {
        Decimal(if number.is_zero() {
            number.abs()
        } else {
            number
        })
    }
}

impl From<Decimal> for Number {
    fn from(decimal: Decimal) -> Number {
        decimal.0
    }
}

macro_rules! integers {
    ($($ty:ty),*) => {$(
        impl From<$ty> for Decimal {
            fn from(integer: $ty) -> Decimal {
                Decimal(integer.into())
            }
        }
    )*};
}

integers!(u8, i16, i32, i64, u16, u32, u64);

impl Castable for Decimal {
    fn widened(self) -> Wide {
        Wide::Decimal(self)
    }

    /// A floating-point number becomes the decimal that it is printed as.
    fn narrowed(wide: Wide) -> Option<Decimal> {
        let number = match wide {
            Wide::Integer(value) => Number::try_from_i128_with_scale(value, 0),
            Wide::Float(value) => Number::from_str(&value.to_string()),
            Wide::Decimal(value) => return Some(value),
        };
        number.ok().map(Decimal::from)
    }

    fn from_float(value: f32) -> Option<Decimal> {
        if limits::has_old_results() {
            return Decimal::narrowed(value.widened());
        }
        Number::from_str(&value.to_string()).ok().map(Decimal::from)
    }
}

/// The error for a text that is not a decimal number of at most 28 digits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotADecimal(String);

impl fmt::Display for NotADecimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\" is not a decimal", self.0)
    }
}

impl std::error::Error for NotADecimal {}

impl FromStr for Decimal {
    type Err = NotADecimal;

    /// Fails rather than rounds if there are too many digits.
    fn from_str(text: &str) -> Result<Decimal, NotADecimal> {
        // The library calls itself for each byte, and accepts any number of zeros and underscores.
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let zeros = unsigned.bytes().take_while(|byte| *byte == b'0').count();
        let (_, digits) = unsigned.split_at(zeros.saturating_sub(1));
        let is_plain = digits.len() <= TEXT_BYTES_MAX
            && digits
                .bytes()
                .all(|byte| matches!(byte, b'0'..=b'9' | b'.'));
        is_plain
            .then(|| Number::from_str_exact(digits))
            .and_then(Result::ok)
            .map(|number| {
                Decimal::from(if text.starts_with('-') {
                    -number
                } else {
                    number
                })
            })
            .ok_or_else(|| NotADecimal(text.to_owned()))
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scale = f.precision().map_or(self.0.scale(), |digits| digits as u32);
        let rounded = self
            .0
            .round_dp_with_strategy(scale, RoundingStrategy::MidpointAwayFromZero);
        let mut text = rounded.abs().to_string();
        text.extend((rounded.scale() == 0 && scale > 0).then_some('.'));
        text.extend((rounded.scale()..scale).map(|_| '0'));
        f.pad_integral(rounded.mantissa() >= 0, "", &text)
    }
}

impl fmt::Debug for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Decimal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Decimal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Decimal, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(de::Error::custom)
    }
}

/// The encoding is the scale with the sign, and then the low and the high bits of the digits.
impl Decimal {
    #[doc(hidden)]
    pub fn write_to(&self, out: &mut Writer) {
        let digits = self.0.mantissa();
        out.u8(self.0.scale() as u8 | if digits < 0 { NEGATIVE } else { 0 });
        out.varint(digits.unsigned_abs() as u64);
        out.varint((digits.unsigned_abs() >> 64) as u64);
    }

    #[doc(hidden)]
    pub fn read_from(from: &mut Reader<'_>) -> Result<Decimal, Damaged> {
        let (scale, low, high) = (from.u8()?, from.varint()?, from.varint()?);
        let high = u32::try_from(high).map_err(Damaged::new)?;
        let digits = i128::from(high) << 64 | i128::from(low);
        let digits = if scale & NEGATIVE == 0 {
            digits
        } else {
            -digits
        };
        let number = Number::try_from_i128_with_scale(digits, (scale & !NEGATIVE).into());
        number.map(Decimal::from).map_err(Damaged::new)
    }
}

impl Value for Decimal {
    const NOMINAL_BYTES: usize = 16;

    fn write(&self, out: &mut Encoder) {
        self.write_to(out.out());
    }

    fn read(from: &mut Decoder<'_>) -> Result<Decimal, Damaged> {
        Decimal::read_from(from.reader())
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }

    fn is_identical(&self, other: &Decimal) -> bool {
        self == other && self.0.scale() == other.0.scale()
    }
}

#[cfg(test)]
mod tests;
