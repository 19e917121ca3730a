//! Numeric functions whose results are bit-identical on every machine.

macro_rules! functions {
    ($($(#[$doc:meta])* $name:ident($($argument:ident),+) = $libm:ident;)*) => {$(
        $(#[$doc])*
        #[must_use]
        pub fn $name($($argument: f64),+) -> f64 {
            libm::$libm($($argument),+)
        }
    )*};
}

functions! {
    /// The cube root.
    cbrt(x) = cbrt;
    /// The sine.
    sin(x) = sin;
    /// The cosine.
    cos(x) = cos;
    /// The tangent.
    tan(x) = tan;
    /// The arc sine.
    asin(x) = asin;
    /// The arc cosine.
    acos(x) = acos;
    /// The arc tangent.
    atan(x) = atan;
    /// The angle of the point (x, y), in radians.
    atan2(y, x) = atan2;
    /// The hyperbolic sine.
    sinh(x) = sinh;
    /// The hyperbolic cosine.
    cosh(x) = cosh;
    /// The hyperbolic tangent.
    tanh(x) = tanh;
    /// e to the power x.
    exp(x) = exp;
    /// The natural logarithm.
    log(x) = log;
    /// The base-2 logarithm.
    log2(x) = log2;
    /// The base-10 logarithm.
    log10(x) = log10;
    /// x to the power y.
    pow(x, y) = pow;
    /// The length of the vector (x, y).
    hypot(x, y) = hypot;
    /// The remainder of x / y, with the sign of x.
    fmod(x, y) = fmod;
    /// Rounds down to an integer.
    floor(x) = floor;
    /// Rounds up to an integer.
    ceil(x) = ceil;
    /// Rounds to the nearest integer, with ties away from zero.
    round(x) = round;
    /// Rounds towards zero to an integer.
    trunc(x) = trunc;
}

/// The square root. IEEE 754 defines its result exactly, so the processor's instruction can be used.
#[inline]
#[must_use]
pub fn sqrt(x: f64) -> f64 {
    x.sqrt()
}

/// Returns the lesser of two values. If one of them is NaN, returns the other.
pub fn min<T: PartialOrd>(a: T, b: T) -> T {
    if b < a || a.partial_cmp(&a).is_none() {
        b
    } else {
        a
    }
}

/// Returns the greater of two values. If one of them is NaN, returns the other.
pub fn max<T: PartialOrd>(a: T, b: T) -> T {
    if b > a || a.partial_cmp(&a).is_none() {
        b
    } else {
        a
    }
}
