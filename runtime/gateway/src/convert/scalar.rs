//! The text and the encoding of scalar values.

use super::Level;
use super::json::Json;
use crate::model::Scalar;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use cmsl_runtime::embed::generated::api as forms;
use cmsl_runtime::embed::generated::api::Form;
use cmsl_runtime::value::{Date, Decimal, Interval, Time, Timestamp};
use cmsl_runtime::wire::{Reader, Writer};
use std::borrow::Cow;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A sender may have rounded a JSON number from this size on.
const INEXACT: u64 = 1 << 53;
/// The id in a `host` that has never been assigned.
pub const NO_HOST: u16 = u16::MAX;

fn range(bytes: usize, is_signed: bool) -> (i128, i128) {
    let count = 1 << (8 * bytes);
    if is_signed {
        (-count / 2, count / 2 - 1)
    } else {
        (0, count - 1)
    }
}

fn nanos(duration: Duration) -> i128 {
    duration.as_nanos().cast_signed()
}

/// Rust also parses `inf`, and turns numbers that are too large into it.
fn is_float(text: &str, is_finite: bool) -> bool {
    is_finite || ["NaN", "Infinity", "-Infinity"].contains(&text)
}

/// Parses a decimal that may have an exponent, as in the `0E-8` that Python and Java print.
fn decimal(text: &str) -> Option<Decimal> {
    let Some((number, exponent)) = text.split_once(['e', 'E']) else {
        return text.parse().ok();
    };
    let exponent: i8 = exponent.parse().ok()?;
    let number = number.parse::<Decimal>().ok()?.to_string();
    let (sign, number) = number
        .strip_prefix('-')
        .map_or(("", &*number), |it| ("-", it));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let scale = fraction.len().cast_signed() - isize::from(exponent);
    let zeros = "0".repeat(scale.unsigned_abs());
    let mut digits = format!("{sign}{zeros}{whole}{fraction}");
    match scale {
        1.. => digits.insert(digits.len() - zeros.len(), '.'),
        _ => digits.push_str(&zeros),
    }
    digits.parse().ok()
}

fn show_float(value: f64, digits: String) -> String {
    match value {
        f64::INFINITY => "Infinity".to_owned(),
        f64::NEG_INFINITY => "-Infinity".to_owned(),
        _ => digits,
    }
}

impl Scalar {
    /// Describes the valid values.
    pub(super) fn expectation(&self) -> String {
        match self {
            Self::Boolean => "true or false",
            &Self::Integer { bytes, is_signed } => {
                let (least, most) = range(bytes, is_signed);
                let form = if bytes == 8 {
                    ", as a string unless it is below 2^53"
                } else {
                    ""
                };
                return format!("an integer from {least} to {most}{form}");
            }
            Self::Float => "a number of at most 3.4e38, \"NaN\", \"Infinity\" or \"-Infinity\"",
            Self::Double => "a number, \"NaN\", \"Infinity\" or \"-Infinity\"",
            Self::Decimal => "a string such as \"12.50\", with at most 28 digits",
            Self::Timer => "the id of a timer",
            Self::Char => "a string of one character",
            Self::String => "a string",
            Self::Bytes => "a string in Base64",
            Self::Date => "a date such as \"2030-01-31\"",
            Self::Time => "a time such as \"08:30:00\"",
            Self::Timestamp => "a timestamp from 1678 to 2261 with an offset, such as \"2030-01-31T08:30:00Z\" (in a query, write + as %2B)",
            Self::Interval => "an interval such as \"1.5s\", of at most 292 years",
            Self::Host => "the name of a host",
            Self::Enum(values) => return format!("one of {values:?}"),
        }
        .to_owned()
    }

    /// Returns the text of a JSON value, unless it has the wrong JSON type.
    pub(super) fn text_of<'a>(&self, json: &'a Json<'_>) -> Option<Cow<'a, str>> {
        let is_float = matches!(self, Self::Float | Self::Double);
        let is_whole = matches!(self, Self::Integer { .. } | Self::Timer | Self::Decimal);
        Some(match *json {
            Json::Boolean(value) if *self == Self::Boolean => value.to_string().into(),
            Json::Text(ref text) => self.is_quoted(text).then_some(&**text)?.into(),
            Json::Float(value) if is_float => format!("{value:?}").into(),
            Json::Float(value)
                if is_whole && value.fract() == 0.0 && value.abs() < INEXACT as f64 =>
            {
                (value as i64).to_string().into()
            }
            Json::Signed(value) if is_float || (is_whole && value.unsigned_abs() < INEXACT) => {
                value.to_string().into()
            }
            Json::Unsigned(value) if is_float || (is_whole && value < INEXACT) => {
                value.to_string().into()
            }
            _ => return None,
        })
    }

    /// Whether the value with this text is a string in JSON.
    pub(super) fn is_quoted(&self, text: &str) -> bool {
        match self {
            Self::Boolean | Self::Integer { bytes: ..8, .. } => false,
            Self::Float | Self::Double => is_float(text, false),
            _ => true,
        }
    }

    /// Encodes the value with this text. `host` returns the id of a host.
    pub(super) fn write(
        &self,
        text: &str,
        level: Level,
        host: impl FnOnce(&str) -> Option<u16>,
        to: &mut Writer,
    ) -> Option<()> {
        match self {
            Self::Boolean => to.bool(text.parse().ok()?),
            &Self::Integer { bytes, is_signed } => {
                let (least, most) = range(bytes, is_signed);
                let value: i128 = text.parse().ok().filter(|it| (least..=most).contains(it))?;
                to.raw(value.to_le_bytes().get(..bytes)?);
            }
            Self::Float => to.u32(
                text.parse()
                    .ok()
                    .filter(|it: &f32| is_float(text, it.is_finite()))?
                    .to_bits(),
            ),
            Self::Double => to.f64(
                text.parse()
                    .ok()
                    .filter(|it: &f64| is_float(text, it.is_finite()))?,
            ),
            Self::Decimal => decimal(text)?.write_to(to),
            Self::Timer => to.varint(text.parse().ok()?),
            Self::Char => to.u32(text.parse::<char>().ok()?.into()),
            Self::String => to.str(text),
            Self::Bytes => {
                // The `base64` command breaks its lines.
                let text = text.replace(['\n', '\r'], "");
                let text = text.trim_end_matches('=');
                let bytes = STANDARD_NO_PAD.decode(text);
                to.bytes(&bytes.or_else(|_| URL_SAFE_NO_PAD.decode(text)).ok()?);
            }
            Self::Date => to.i32(forms::Date::read(text.to_owned()).ok()?),
            Self::Time => to.i64(
                nanos(forms::Time::read(text.to_owned()).ok()?)
                    .try_into()
                    .ok()?,
            ),
            Self::Timestamp => {
                let time: SystemTime = forms::Timestamp::read(text.to_owned()).ok()?;
                let since = time.duration_since(UNIX_EPOCH);
                to.i64(
                    since
                        .map_or_else(|it| -nanos(it.duration()), nanos)
                        .try_into()
                        .ok()?,
                );
            }
            Self::Interval => {
                let (sign, length) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
                let length = nanos(forms::Interval::read(length.to_owned()).ok()?);
                to.i64((sign * length).try_into().ok()?);
            }
            Self::Host => {
                to.u16(if text.is_empty() {
                    NO_HOST
                } else {
                    host(text)?
                });
                to.str(text);
            }
            Self::Enum(values) => match (values.iter().position(|it| it == text)?, level) {
                (_, Level::Top) => to.str(text),
                (index, Level::Attribute) => to.length(index),
            },
        }
        Some(())
    }

    /// Returns bytes that are equal for equal keys of a map, given the text and the encoding of a key.
    pub(super) fn identity(&self, text: &str, encoded: &[u8]) -> Vec<u8> {
        match self {
            Self::Decimal if let Some(value) = decimal(text) => {
                let text = value.to_string();
                let digits = if text.contains('.') {
                    text.trim_end_matches('0')
                } else {
                    &text
                };
                digits.trim_end_matches('.').into()
            }
            Self::Float | Self::Double if text.parse() == Ok(0.0) => Vec::new(),
            _ => encoded.to_vec(),
        }
    }

    /// Returns the size of the encoding, if all values have the same.
    pub(super) fn fixed_bytes(&self) -> Option<usize> {
        match self {
            Self::Boolean => Some(1),
            Self::Integer { bytes, .. } => Some(*bytes),
            Self::Float | Self::Char | Self::Date => Some(4),
            Self::Double | Self::Time | Self::Timestamp | Self::Interval => Some(8),
            Self::Decimal
            | Self::Timer
            | Self::String
            | Self::Bytes
            | Self::Host
            | Self::Enum(_) => None,
        }
    }

    /// Decodes a value, and returns its text.
    pub(super) fn read<'a, 'r: 'a>(
        &'a self,
        level: Level,
        from: &mut Reader<'r>,
    ) -> Option<Cow<'a, str>> {
        Some(Cow::Owned(match self {
            Self::Boolean => from.bool().ok()?.to_string(),
            &Self::Integer { bytes, is_signed } => {
                let mut all = [0; 16];
                all.get_mut(16 - bytes..)?
                    .copy_from_slice(from.raw(bytes).ok()?);
                let shift = 128 - 8 * bytes;
                match is_signed {
                    true => ((i128::from_le_bytes(all) >> shift) as i64).to_string(),
                    false => ((u128::from_le_bytes(all) >> shift) as u64).to_string(),
                }
            }
            Self::Float => from
                .u32()
                .map(f32::from_bits)
                .map(|it| show_float(it.into(), format!("{it:?}")))
                .ok()?,
            Self::Double => from
                .f64()
                .map(|it| show_float(it, format!("{it:?}")))
                .ok()?,
            Self::Decimal => Decimal::read_from(from).ok()?.to_string(),
            Self::Timer => from.varint().ok()?.to_string(),
            Self::Char => char::from_u32(from.u32().ok()?)?.to_string(),
            Self::Bytes => STANDARD.encode(from.bytes().ok()?),
            Self::Date => Date(from.i32().ok()?).to_string(),
            Self::Time => Time(from.i64().ok()?).to_string(),
            Self::Timestamp => Timestamp(from.i64().ok()?).to_string(),
            Self::Interval => Interval(from.i64().ok()?).to_string(),
            Self::Enum(values) if level == Level::Attribute => {
                return values
                    .get(usize::try_from(from.varint().ok()?).ok()?)
                    .map(Cow::from);
            }
            Self::Host => return from.u16().and_then(|_| from.str()).ok().map(Cow::from),
            Self::String | Self::Enum(_) => return from.str().ok().map(Cow::from),
        }))
    }
}
