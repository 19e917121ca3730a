//! Builds recordings in the `time,hex` format from the messages of simulated transponders.

use crate::position::Parity;
use crate::scene::hex;
use crate::squitters::{encoded, with_checksum};

/// A bit field: its value and its width.
pub type Field = (i32, u32);

/// A recording under construction. Messages may be added in any order.
#[derive(Default)]
pub struct Recording(Vec<(f64, Vec<u8>)>);

/// Returns the 13-bit code of an altitude in steps of 25 ft.
pub fn altitude_code(feet: i32) -> i32 {
    let steps = (feet + 1000) / 25;
    (steps >> 5 << 7) | ((steps & 0x10) << 1) | 0x10 | (steps & 0xf)
}

fn packed(fields: &[Field]) -> Vec<u8> {
    let add = |bits: u128, (value, width): &Field| bits << width | u128::try_from(*value).unwrap();
    let length = fields
        .iter()
        .map(|(_, width)| *width as usize)
        .sum::<usize>();
    assert!(length == 32 || length == 88, "{length} bits");
    fields.iter().fold(0, add).to_be_bytes()[16 - length / 8..].to_vec()
}

/// Returns the last fields of a position message. The half is odd in odd seconds.
fn half(second: f64, span: f64, place: (f64, f64)) -> [Field; 3] {
    let odd = second as i32 % 2;
    let parity = if odd == 0 { Parity::Even } else { Parity::Odd };
    let half = encoded(span, parity, place);
    [(odd, 2), (half.latitude, 17), (half.longitude, 17)]
}

impl Recording {
    /// Adds an extended squitter with this 56-bit message.
    pub fn squitter(&mut self, second: f64, address: i32, message: &[Field]) {
        let fields = [&[(17, 5), (6, 3), (address, 24)], message].concat();
        self.0.push((second, with_checksum(packed(&fields))));
    }

    pub fn airborne(&mut self, second: f64, address: i32, place: (f64, f64), feet: i32) {
        let code = altitude_code(feet);
        let head = [(11, 5), (0, 3), (code >> 7, 6), (code & 0x3f, 6)];
        let message = [&head[..], &half(second, 360.0, place)].concat();
        self.squitter(second, address, &message);
    }

    /// Adds a surface position with a movement code, and a track in 128ths of a circle.
    pub fn surface(
        &mut self,
        second: f64,
        address: i32,
        place: (f64, f64),
        (movement, track): (i32, Option<i32>),
    ) {
        let head = [(7, 5), (movement, 7), (track.map_or(0, |it| 128 + it), 8)];
        let message = [&head[..], &half(second, 90.0, place)].concat();
        self.squitter(second, address, &message);
    }

    /// Adds a reply with its downlink format, the three bits after it, and a 13-bit code.
    pub fn reply(&mut self, second: f64, address: i32, (format, flags): (i32, i32), code: i32) {
        let mut fields = vec![(format, 5), (flags, 3), (code, 24)];
        fields.extend((format >= 16).then_some((0, 56)));
        self.overlaid(second, &fields, address);
    }

    /// Adds a frame of downlink format 11. It is an acquisition squitter if `interrogator` is 0.
    pub fn all_call(&mut self, second: f64, address: i32, capability: i32, interrogator: i32) {
        let fields = [(11, 5), (capability, 3), (address, 24)];
        self.overlaid(second, &fields, interrogator);
    }

    fn overlaid(&mut self, second: f64, fields: &[Field], overlay: i32) {
        let mut frame = with_checksum(packed(fields));
        for (byte, mask) in frame.iter_mut().rev().zip(overlay.to_le_bytes()) {
            *byte ^= mask;
        }
        self.0.push((second, frame));
    }

    /// Returns the lines of the messages before `end`, in seconds.
    pub fn until(&self, end: f64) -> String {
        let mut frames: Vec<_> = self.0.iter().filter(|(second, _)| *second < end).collect();
        frames.sort_by(|one, other| one.0.total_cmp(&other.0));
        let line = |(second, frame): &(f64, Vec<u8>)| {
            format!("{:.3},{}\n", 1_700_000_000.0 + second, hex(frame))
        };
        frames.into_iter().map(line).collect()
    }
}
