//! Decodes transponder pulses into a four-digit octal code or an altitude.
//!
//! Messages carry the pulses as thirteen bits: C1 A1 C2 A2 C4 A4 X B1 D1 B2 D2 B4 D4. The letter
//! identifies the digit and the number is the weight of the pulse. X is unused.

/// Bit positions of the pulses of digits A, B, C and D, counted from the least significant bit. The
/// pulse of weight 4 comes first.
const DIGITS: [[u32; 3]; 4] = [[7, 9, 11], [1, 3, 5], [8, 10, 12], [0, 2, 4]];

/// The pulses that count steps of 500 ft: D2 D4 A1 A2 A4 B1 B2 B4.
const FIVE_HUNDREDS: [u32; 8] = [2, 0, 11, 9, 7, 5, 3, 1];

/// The pulses that count steps of 100 ft within a step of 500 ft: C1 C2 C4.
const HUNDREDS: [u32; 3] = [12, 10, 8];

/// The Q bit, at the position of D1. If it is set, the other eleven bits of an altitude are a
/// binary number of 25 ft steps.
const PLAIN: i32 = 1 << 4;

/// The lowest encodable altitude, in feet.
const FEET_MIN: i32 = -1000;

/// Decodes thirteen bits into a squawk code, with its octal digits read as a decimal number.
pub fn squawk(bits: i32) -> i32 {
    DIGITS
        .iter()
        .fold(0, |code, digit| code * 10 + number(bits, digit))
}

/// Decodes twelve bits (the thirteen without X) into an altitude in feet. Returns `None` if they
/// are not a valid altitude.
pub fn altitude(bits: i32) -> Option<i32> {
    if bits & PLAIN != 0 {
        let steps = (bits >> 5 << 4) | (bits & 0xf);
        return Some(steps * 25 + FEET_MIN);
    }
    let bits = (bits >> 6 << 7) | (bits & 0x3f);
    let five_hundreds = from_gray(number(bits, &FIVE_HUNDREDS));
    let hundreds = match from_gray(number(bits, &HUNDREDS)) {
        step @ 1..=4 => step,
        7 => 5,
        _ => return None,
    };
    // The hundreds count up and down alternately, so that adjacent altitudes differ in one pulse.
    let hundreds = if five_hundreds % 2 == 0 {
        hundreds
    } else {
        6 - hundreds
    };
    let feet = five_hundreds * 500 + hundreds * 100 - 1300;
    (feet >= FEET_MIN).then_some(feet)
}

/// Assembles a number from the bits at these positions, most significant first.
fn number(bits: i32, places: &[u32]) -> i32 {
    places
        .iter()
        .fold(0, |number, place| (number << 1) | ((bits >> place) & 1))
}

/// Converts a Gray code of at most eight bits to binary.
fn from_gray(code: i32) -> i32 {
    (0..8).fold(0, |number, shift| number ^ (code >> shift))
}
