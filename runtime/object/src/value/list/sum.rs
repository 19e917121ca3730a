//! `sum ()` of a list.

use super::List;
use crate::Outcome;
use crate::value::{Decimal, Interval, Value, int};

/// A type whose values can be added.
pub trait Summand: Value + Copy {
    #[track_caller]
    fn added(self, other: Self) -> Outcome<Self>;
}

macro_rules! summands {
    ($($($ty:ty),* => |$a:ident, $b:ident| $sum:expr;)*) => {$($(
        impl Summand for $ty {
            #[inline]
            fn added(self, $b: Self) -> Outcome<Self> {
                let $a = self;
                $sum
            }
        }
    )*)*};
}

summands! {
    u8, i16, i32, i64, u16, u32, u64 => |a, b| int::add(a, b);
    f32, f64 => |a, b| Ok(a + b);
    Decimal, Interval => |a, b| a.plus(b);
}

impl<T: Summand> List<T> {
    /// Adds the elements from first to last.
    ///
    /// # Errors
    /// `arithmetic_error` on overflow.
    #[track_caller]
    pub fn sum(&self) -> Outcome<T> {
        let mut sum = T::default();
        for item in self.iter() {
            sum = sum.added(*item)?;
        }
        Ok(sum)
    }
}
