//! Compact position reporting (CPR): computes an aircraft's position from two of its messages. Each
//! message carries a *half* of the position, and is either even or odd.
//!
//! A half gives the position within a zone of the earth's surface, but does not identify the zone.
//! Even and odd halves divide the earth into different zones, so two halves that are close in time
//! and space match in exactly one pair of zones. On the ground, the zones are a quarter of the size
//! and the pattern repeats every 90°, so a nearby reference position is needed as well.
//!
//! The result is bit-identical on every machine, because zones are found with integer arithmetic
//! and trigonometric functions come from the runtime.

use cmsl_runtime::value::math;

/// Number of steps into which a zone is divided: each coordinate of a half has 17 bits.
const STEPS: i32 = 1 << 17;

/// Number of latitude zones on a full circle through the poles, for even halves.
const EVEN_ZONES: i32 = 60;
/// Number of latitude zones for odd halves.
const ODD_ZONES: i32 = EVEN_ZONES - 1;

/// Number of longitude zones at the equator, for even halves.
const ZONES_MAX: i32 = 59;

/// Latitude beyond which there is only one longitude zone.
const POLAR: f64 = 87.0;

/// The angle after which the zones of airborne positions repeat, in degrees.
const AIRBORNE_SPAN: f64 = 360.0;
/// The angle after which the zones of surface positions repeat.
const SURFACE_SPAN: f64 = 90.0;

/// The zone grid that a half refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parity {
    Even,
    Odd,
}

/// Half of a position: the offset in steps from the southern and western edges of a zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Half {
    pub parity: Parity,
    pub latitude: i32,
    pub longitude: i32,
}

/// Returns the latitude and longitude of an airborne aircraft, in degrees, at the time of the newer
/// half. Returns `None` if the halves do not match.
pub fn place(older: Half, newer: Half) -> Option<(f64, f64)> {
    decode(older, newer, AIRBORNE_SPAN, (0.0, 0.0))
}

/// Like `place`, for an aircraft on the ground within 45° of `reference`.
pub fn surface_place(older: Half, newer: Half, reference: (f64, f64)) -> Option<(f64, f64)> {
    decode(older, newer, SURFACE_SPAN, reference)
}

/// Decodes two halves whose zones repeat every `span` degrees, and returns the solution that is
/// nearest to `reference`.
fn decode(older: Half, newer: Half, span: f64, reference: (f64, f64)) -> Option<(f64, f64)> {
    let (even, odd) = match (older.parity, newer.parity) {
        (Parity::Even, Parity::Odd) => (older, newer),
        (Parity::Odd, Parity::Even) => (newer, older),
        (Parity::Even, Parity::Even) | (Parity::Odd, Parity::Odd) => return None,
    };
    let zone = whole(ODD_ZONES * even.latitude - EVEN_ZONES * odd.latitude);
    let latitude = |zones, step| {
        let north = nearest(degrees(span, zones, zone, step), span, reference.0);
        (-90.0..=90.0).contains(&north).then_some(north)
    };
    let even_latitude = latitude(EVEN_ZONES, even.latitude)?;
    let odd_latitude = latitude(ODD_ZONES, odd.latitude)?;
    let zones = zones_at(even_latitude);
    if zones != zones_at(odd_latitude) {
        // The aircraft crossed a latitude where the number of zones changes, so the two longitudes
        // are not comparable.
        return None;
    }
    let zone = whole((zones - 1) * even.longitude - zones * odd.longitude);
    let (latitude, zones) = match newer.parity {
        Parity::Even => (even_latitude, zones),
        Parity::Odd => (odd_latitude, (zones - 1).max(1)),
    };
    let east = degrees(span, zones, zone, newer.longitude);
    let east = nearest(east, span, reference.1);
    Some((latitude, nearest(east, 360.0, 0.0)))
}

/// Rounds a number of steps to the nearest whole number of zones.
fn whole(steps: i32) -> i32 {
    (steps + STEPS / 2).div_euclid(STEPS)
}

/// Returns the angle in degrees from the start of zone 0 to `step` in `zone`, if `span` degrees are
/// divided into `zones` zones.
fn degrees(span: f64, zones: i32, zone: i32, step: i32) -> f64 {
    let passed = f64::from(zone.rem_euclid(zones)) + f64::from(step) / f64::from(STEPS);
    span / f64::from(zones) * passed
}

/// Shifts `angle` by the multiple of `span` that brings it nearest to `reference`.
fn nearest(angle: f64, span: f64, reference: f64) -> f64 {
    angle - span * ((angle - reference) / span + 0.5).floor()
}

/// Returns the number of longitude zones at a latitude, for even halves. Odd halves have one zone
/// fewer, with a minimum of one.
///
/// The number keeps zones about equally wide everywhere: it is the largest n, up to 59, for which
/// `sin(180° / n) · cos(latitude) ≥ sin(3°)`. Rounding errors cannot change n, because no encodable
/// latitude is close enough to a boundary between two values of n. The exception is 87°, which lies
/// on a boundary and has two zones.
fn zones_at(latitude: f64) -> i32 {
    let latitude = latitude.abs();
    if latitude > POLAR {
        return 1;
    }
    let ratio = math::sin(3_f64.to_radians()) / math::cos(latitude.to_radians());
    let half_width = math::asin(ratio.min(1.0)).to_degrees();
    ((180.0 / half_width) as i32).min(ZONES_MAX)
}
