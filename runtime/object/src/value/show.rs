//! Formatting of values. A number is written as the shortest string that parses back to the same
//! value.

use std::fmt;

/// A value that can fill a `{}` in a format string.
pub trait Show {
    /// Formats the value.
    ///
    /// # Errors
    /// Fails if the formatter fails.
    fn show(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;
}

/// Formats `value` as the CMSL call `format ("{}", value)` does.
pub fn show<T: Show + ?Sized>(value: &T) -> impl fmt::Display {
    fmt::from_fn(|f| value.show(f))
}

/// The range of magnitudes that are written without an exponent.
const PLAIN: std::ops::Range<f64> = 1e-5..1e16;

macro_rules! floats {
    ($($ty:ty),*) => {$(
        impl Show for $ty {
            fn show(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let magnitude = f64::from(self.abs());
                if self.is_nan() {
                    f.pad_integral(true, "", "nan")
                } else if f.precision().is_some() || magnitude == 0.0 || PLAIN.contains(&magnitude) {
                    fmt::Display::fmt(self, f)
                } else {
                    fmt::LowerExp::fmt(self, f)
                }
            }
        }
    )*};
}

floats!(f32, f64);

macro_rules! show_via_display {
    ($($ty:ty),*) => {$(
        impl Show for $ty {
            fn show(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )*};
}

show_via_display!(
    super::Blob,
    super::Bytes,
    u8,
    i16,
    i32,
    i64,
    u16,
    u32,
    u64,
    bool,
    char,
    super::Text,
    super::Decimal,
    super::Timer,
    super::Date,
    super::Time,
    super::Timestamp,
    super::Interval,
    super::Error,
    crate::Host
);

impl<T: super::Enumeration> Show for T {
    fn show(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Maximum number of elements shown when a collection is described.
const LISTED_MAX: usize = 100;

/// Displays a value through `Value::describe`.
pub(super) struct Described<'a, T>(pub &'a T);

impl<T: super::Value> fmt::Display for Described<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.describe(f)
    }
}

/// Writes up to `LISTED_MAX` of the `count` elements between brackets, and the number omitted.
pub(super) fn listed(
    f: &mut fmt::Formatter<'_>,
    [begin, end]: [char; 2],
    count: usize,
    mut elements: impl Iterator<Item = impl fmt::Display>,
) -> fmt::Result {
    let more = count.saturating_sub(LISTED_MAX);
    write!(f, "{begin}")?;
    for place in 0..LISTED_MAX {
        let Some(element) = elements.next() else {
            break;
        };
        f.write_str(if place == 0 { "" } else { ", " })?;
        write!(f, "{element}")?;
    }
    if more > 0 {
        write!(f, " … and {more} more")?;
    }
    write!(f, "{end}")
}
