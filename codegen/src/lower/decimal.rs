//! Converts floating-point literals to `decimal`, digit by digit.

use crate::ir::Literal;

/// A decimal has at most this many digits after the point.
const SCALE_MAX: i32 = 28;
/// Its digits without the point form a number of at most this many bits.
const BITS_MAX: u32 = 96;

/// Returns the number at the end of `source`, or `None` if a decimal cannot hold it exactly.
pub(super) fn literal(source: &str, is_negative: bool) -> Option<Literal> {
    let is_part = |c: char| c.is_ascii_digit() || "._".contains(c);
    let (mantissa, exponent) = match source
        .trim_end_matches(is_part)
        .trim_end_matches(['+', '-'])
    {
        before if before.ends_with(['e', 'E']) => {
            let (mantissa, exponent) = source.split_at(before.len() - 1);
            (mantissa, exponent.get(1..)?.replace('_', "").parse().ok()?)
        }
        _ => (source, 0_i32),
    };
    let mantissa = mantissa.rsplit(|c| !is_part(c)).next()?.replace('_', "");
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((&mantissa, ""));
    let scale = i32::try_from(fraction.len()).ok()?.checked_sub(exponent)?;
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let digits = digits.checked_mul(10_i128.checked_pow(scale.min(0).unsigned_abs())?)?;
    (scale <= SCALE_MAX && digits < 1 << BITS_MAX).then_some(Literal::Decimal {
        digits: if is_negative { -digits } else { digits },
        scale: scale.max(0).unsigned_abs(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literal_keeps_its_digits() {
        let of = |source| match literal(source, false) {
            Some(Literal::Decimal { digits, scale }) => Some((digits, scale)),
            _ => None,
        };
        assert_eq!(of("19.90"), Some((1990, 2)));
        assert_eq!(of("- /* e */ 1_000.5"), Some((10005, 1)));
        assert_eq!(of("1.5e3"), Some((1500, 0)));
        assert_eq!(of("25E-3"), Some((25, 3)));
        assert_eq!(of("1e29"), None);
        assert_eq!(of("1e-29"), None);
    }
}
