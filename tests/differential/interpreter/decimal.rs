//! Decimal numbers. An operation returns `None` if its exact result has too many digits, because
//! the interpreter does not model how such results are rounded.

use std::cmp::Ordering;
use std::fmt;

use cmsl_parser::ast::BinaryOp;

/// The number `digits` / 10^`scale`.
#[derive(Clone, Copy, Debug)]
pub struct Decimal {
    digits: i128,
    scale: u32,
}

impl Decimal {
    pub fn of(integer: i128) -> Decimal {
        Decimal {
            digits: integer,
            scale: 0,
        }
    }

    pub fn parse(text: &str) -> Option<Decimal> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let digits = format!("{whole}{fraction}").parse().ok()?;
        Decimal::checked(digits, fraction.len() as u32)
    }

    fn checked(digits: i128, scale: u32) -> Option<Decimal> {
        (digits.abs() < 10_i128.pow(28) && scale <= 28).then_some(Decimal { digits, scale })
    }

    fn digits_at(self, scale: u32) -> Option<i128> {
        self.digits
            .checked_mul(10_i128.checked_pow(scale - self.scale)?)
    }

    pub fn order(self, other: Decimal) -> Option<Ordering> {
        let scale = self.scale.max(other.scale);
        Some(self.digits_at(scale)?.cmp(&other.digits_at(scale)?))
    }

    pub fn negated(self) -> Decimal {
        Decimal {
            digits: -self.digits,
            ..self
        }
    }

    pub fn compute(self, op: BinaryOp, other: Decimal) -> Option<Decimal> {
        let scale = self.scale.max(other.scale);
        let (a, b) = (self.digits_at(scale)?, other.digits_at(scale)?);
        match op {
            BinaryOp::Add => Decimal::checked(a + b, scale),
            BinaryOp::Subtract => Decimal::checked(a - b, scale),
            BinaryOp::Multiply => Decimal::checked(
                self.digits.checked_mul(other.digits)?,
                self.scale + other.scale,
            ),
            _ => None,
        }
    }

    /// Evaluates the method `round`, `round_even` or `trunc`.
    pub fn rounded(self, method: &str, scale: u32) -> Option<Decimal> {
        if scale >= self.scale {
            return Decimal::checked(self.digits_at(scale)?, scale);
        }
        let unit = 10_i128.pow(self.scale - scale);
        let (kept, twice_rest) = (self.digits / unit, (self.digits % unit).abs() * 2);
        let goes_up = match method {
            "round" => twice_rest >= unit,
            "round_even" => twice_rest > unit || (twice_rest == unit && kept % 2 != 0),
            _ => false,
        };
        Decimal::checked(kept + i128::from(goes_up) * self.digits.signum(), scale)
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (unit, digits) = (10_i128.pow(self.scale), self.digits.abs());
        write!(
            f,
            "{}{}",
            if self.digits < 0 { "-" } else { "" },
            digits / unit
        )?;
        match self.scale as usize {
            0 => Ok(()),
            width => write!(f, ".{:0width$}", digits % unit),
        }
    }
}
