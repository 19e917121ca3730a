//! The BaseStation text format (SBS-1, port 30003). Each line is a message that the receiver has
//! already decoded.
//!
//! `MSG,3,1,1,A4F1D0,1,2021/05/01,12:00:00.250,2021/05/01,12:00:00.260,,35000,,,33.9,-118.4,,,,,,`

use super::date;
use super::frame::{Frame, Message};
use super::reply::Status;
use super::squitter::Vertical;

/// Number of fields in a complete `MSG` line.
pub const FIELDS: usize = 22;

/// The fields that the sensor uses; absent ones are empty in the line.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SbsMessage {
    /// Transmission type, 1 to 8; 0 for a line that only has a callsign.
    pub kind: u8,
    /// The aircraft's 24-bit address.
    pub address: u32,
    /// Whether ICAO assigned the address.
    pub is_icao: bool,
    /// Whether the position comes from multilateration.
    pub is_mlat: bool,
    pub callsign: Option<String>,
    /// Altitude in feet.
    pub altitude: Option<Vertical>,
    /// Ground speed in knots.
    pub speed: Option<f64>,
    /// Track angle in degrees.
    pub angle: Option<f64>,
    /// Position in degrees.
    pub place: Option<(f64, f64)>,
    /// Climb rate in feet per minute.
    pub climb: Option<Vertical>,
    /// Four octal digits.
    pub squawk: Option<i32>,
    pub status: Option<Status>,
}

/// Parses the fields of a line. Returns `None` if the line is not in this format.
pub fn parse(fields: &[&str]) -> Option<Frame> {
    let field = |index: usize| fields.get(index).copied().filter(|text| !text.is_empty());
    let name = field(0)?.to_ascii_uppercase();
    let (kind, stamp) = match name.as_str() {
        "MSG" | "MLAT" if fields.len() >= 8 => {
            let kind = field(1)?
                .trim_end_matches(".0")
                .parse()
                .ok()
                .filter(|kind| (1..=8).contains(kind))?;
            // Use the time of reception, or else the time of logging.
            match [7, 9]
                .into_iter()
                .find_map(|at| Some((field(at - 1), field(at)?)))
            {
                Some((date, time)) => (kind, Some(date::stamp(date.unwrap_or(""), time)?)),
                None => (kind, None),
            }
        }
        // Ignore the times in these lines, which come from a display program and not from the
        // receiver.
        "ID" | "SEL" => (0, None),
        "AIR" | "STA" | "CLK" => return Some(Frame::OTHER),
        _ => return None,
    };
    let number = |index: usize| field(index).and_then(number);
    let vertical = |index: usize| field(index).and_then(vertical);
    let place = match (field(14), field(15)) {
        (None, None) => None,
        _ => Some((
            number(14).filter(|latitude| latitude.abs() <= 90.0)?,
            number(15).filter(|longitude| longitude.abs() <= 180.0)?,
        )),
    };
    let status = match (kind, field(21)) {
        (2, _) | (_, Some("-1" | "1")) => Some(Status::Ground),
        (_, Some("0")) => Some(Status::Airborne),
        // Receivers leave the flag empty if they are unsure, but write no altitude on the ground.
        _ => (place.is_some() || vertical(11).is_some()).then_some(Status::Airborne),
    };
    let address = field(4)?;
    let message = SbsMessage {
        kind,
        address: u32::from_str_radix(address.trim_start_matches('~'), 16)
            .ok()
            .filter(|address| *address <= 0xff_ffff)?,
        is_icao: !address.starts_with('~'),
        is_mlat: name == "MLAT",
        callsign: field(10).map(str::to_owned),
        altitude: vertical(11),
        speed: number(12).filter(|speed| (0.0..=4096.0).contains(speed)),
        angle: number(13).filter(|angle| (0.0..=360.0).contains(angle)),
        // Some programs write 0, 0 for a missing position.
        place: place.filter(|place| *place != (0.0, 0.0)),
        climb: vertical(16),
        squawk: number(17)
            .map(|code| code as i32)
            .filter(|code| (1..=7777).contains(code)),
        status,
    };
    Some(Frame {
        stamp,
        message: Message::Sbs(message),
    })
}

fn number(text: &str) -> Option<f64> {
    text.replace(',', ".")
        .parse()
        .ok()
        .filter(|number: &f64| number.abs() < 1e6)
}

fn vertical(text: &str) -> Option<Vertical> {
    let digits = text.trim_end_matches('H');
    // Altitudes never have three decimals, so `10,000` and `10.000` both mean ten thousand.
    let parts = digits.trim_start_matches('-').split_once([',', '.']);
    let is_grouped = parts.is_some_and(|(high, low)| high.len() <= 2 && low.len() == 3);
    let feet = number(digits)? * if is_grouped { 1000.0 } else { 1.0 };
    Some(Vertical {
        feet: feet.round() as i32,
        is_geometric: text.ends_with('H'),
    })
}
