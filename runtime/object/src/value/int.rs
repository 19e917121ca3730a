//! Checked arithmetic for the integer types.
//!
//! Nothing wraps around: each function raises `arithmetic_error` if the result is out of range.

use crate::{Outcome, Raised};
use std::fmt::Display;

/// A CMSL integer type.
pub trait Integer: Copy + Display + Sized {
    /// Returns `self + other`, or `None` on overflow.
    fn checked_add(self, other: Self) -> Option<Self>;
    /// Returns `self - other`, or `None` on overflow.
    fn checked_sub(self, other: Self) -> Option<Self>;
    /// Returns `self * other`, or `None` on overflow.
    fn checked_mul(self, other: Self) -> Option<Self>;
    /// Returns `self / other` rounded towards zero, or `None` on overflow or division by zero.
    fn checked_div(self, other: Self) -> Option<Self>;
    /// Returns `self % other` with the sign of `self`, or `None` on overflow or division by zero.
    fn checked_rem(self, other: Self) -> Option<Self>;
    /// Returns `-self`, or `None` on overflow.
    fn checked_neg(self) -> Option<Self>;
    /// Returns the absolute value, or `None` on overflow.
    fn checked_abs(self) -> Option<Self>;
    /// Returns `self << bits`, discarding the bits shifted out, or `None` if `bits` is not less
    /// than the width of the type.
    fn checked_shl(self, bits: u32) -> Option<Self>;
    /// Returns `self >> bits`, preserving the sign, or `None` if `bits` is not less than the width
    /// of the type.
    fn checked_shr(self, bits: u32) -> Option<Self>;
    /// Converts to `i128`, which can hold the values of all integer types.
    fn wide(self) -> i128;
}

macro_rules! integers {
    ($($ty:ty, $abs:expr;)*) => {$(
        impl Integer for $ty {
            #[inline]
            fn checked_add(self, other: Self) -> Option<Self> {
                self.checked_add(other)
            }
            #[inline]
            fn checked_sub(self, other: Self) -> Option<Self> {
                self.checked_sub(other)
            }
            #[inline]
            fn checked_mul(self, other: Self) -> Option<Self> {
                self.checked_mul(other)
            }
            #[inline]
            fn checked_div(self, other: Self) -> Option<Self> {
                self.checked_div(other)
            }
            #[inline]
            fn checked_rem(self, other: Self) -> Option<Self> {
                self.checked_rem(other)
            }
            #[inline]
            fn checked_neg(self) -> Option<Self> {
                self.checked_neg()
            }
            #[inline]
            fn checked_abs(self) -> Option<Self> {
                $abs(self)
            }
            #[inline]
            fn checked_shl(self, bits: u32) -> Option<Self> {
                self.checked_shl(bits)
            }
            #[inline]
            fn checked_shr(self, bits: u32) -> Option<Self> {
                self.checked_shr(bits)
            }
            #[inline]
            fn wide(self) -> i128 {
                i128::from(self)
            }
        }
    )*};
}

integers! {
    i16, i16::checked_abs;
    i32, i32::checked_abs;
    i64, i64::checked_abs;
    i128, i128::checked_abs;
    u8, Some;
    u16, Some;
    u32, Some;
    u64, Some;
}

/// The operations that can fail, for error messages.
#[derive(Clone, Copy)]
enum Operation {
    Binary(char),
    Negate,
    Abs,
    Shift,
}

/// Creates the exception. It is not generic, so that each operation adds little code to a program.
#[cold]
#[track_caller]
fn failure(operation: Operation, a: i128, b: i128) -> Raised {
    Raised::arithmetic(match operation {
        Operation::Binary(sign @ ('/' | '%')) if b == 0 => {
            format!("{a} {sign} 0: division by zero")
        }
        Operation::Binary(sign) => format!("{a} {sign} {b} overflows"),
        Operation::Negate => format!("-({a}) overflows"),
        Operation::Abs => format!("abs ({a}) overflows"),
        Operation::Shift => format!("a shift by {b} bits"),
    })
}

#[inline]
#[track_caller]
fn fit<T: Integer>(result: Option<T>, operation: Operation, a: T, b: impl Integer) -> Outcome<T> {
    match result {
        Some(value) => Ok(value),
        None => Err(failure(operation, a.wide(), b.wide())),
    }
}

/// Returns `a + b`.
///
/// # Errors
/// `arithmetic_error` on overflow.
#[inline]
#[track_caller]
pub fn add<T: Integer>(a: T, b: T) -> Outcome<T> {
    fit(a.checked_add(b), Operation::Binary('+'), a, b)
}

/// Returns `a - b`.
///
/// # Errors
/// `arithmetic_error` on overflow.
#[inline]
#[track_caller]
pub fn sub<T: Integer>(a: T, b: T) -> Outcome<T> {
    fit(a.checked_sub(b), Operation::Binary('-'), a, b)
}

/// Returns `a * b`.
///
/// # Errors
/// `arithmetic_error` on overflow.
#[inline]
#[track_caller]
pub fn mul<T: Integer>(a: T, b: T) -> Outcome<T> {
    fit(a.checked_mul(b), Operation::Binary('*'), a, b)
}

/// Returns `a / b`, rounded towards zero.
///
/// # Errors
/// `arithmetic_error` if `b` is zero or the quotient overflows.
#[inline]
#[track_caller]
pub fn div<T: Integer>(a: T, b: T) -> Outcome<T> {
    fit(a.checked_div(b), Operation::Binary('/'), a, b)
}

/// Returns `a % b`, with the sign of `a`.
///
/// # Errors
/// `arithmetic_error` if `b` is zero or the quotient overflows.
#[inline]
#[track_caller]
pub fn rem<T: Integer>(a: T, b: T) -> Outcome<T> {
    fit(a.checked_rem(b), Operation::Binary('%'), a, b)
}

/// Returns `-a`.
///
/// # Errors
/// `arithmetic_error` on overflow.
#[inline]
#[track_caller]
pub fn neg<T: Integer>(a: T) -> Outcome<T> {
    fit(a.checked_neg(), Operation::Negate, a, a)
}

/// Returns the absolute value of `a`.
///
/// # Errors
/// `arithmetic_error` on overflow.
#[inline]
#[track_caller]
pub fn abs<T: Integer>(a: T) -> Outcome<T> {
    fit(a.checked_abs(), Operation::Abs, a, a)
}

#[inline]
fn width<B: Integer>(bits: B) -> u32 {
    u32::try_from(bits.wide()).unwrap_or(u32::MAX)
}

/// Returns `a << bits`.
///
/// # Errors
/// `arithmetic_error` if `bits` is negative or not less than the width of the type.
#[inline]
#[track_caller]
pub fn shl<T: Integer, B: Integer>(a: T, bits: B) -> Outcome<T> {
    fit(a.checked_shl(width(bits)), Operation::Shift, a, bits)
}

/// Returns `a >> bits`.
///
/// # Errors
/// `arithmetic_error` if `bits` is negative or not less than the width of the type.
#[inline]
#[track_caller]
pub fn shr<T: Integer, B: Integer>(a: T, bits: B) -> Outcome<T> {
    fit(a.checked_shr(width(bits)), Operation::Shift, a, bits)
}
