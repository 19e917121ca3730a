//! Parses the AVR text format of ADS-B receivers. Each line has one aircraft message (a *frame*) in
//! hexadecimal: `*hex;`, its timestamped variants, or `time,hex`.

use super::frame::{Frame, Message, Stamp};
use super::{beast, date};

/// The characters that may begin a line, before the hexadecimal digits. `@` and `%` lines have a
/// timestamp; `<` lines have a timestamp and a signal level.
pub const MARKS: [char; 5] = ['*', ':', '@', '%', '<'];

/// Parses the fields of a line. Returns `None` if the line is not in this format.
pub fn parse(fields: &[&str]) -> Option<Frame> {
    let (first, rest) = fields.split_first()?;
    if rest.iter().all(|field| field.is_empty()) {
        return marked(first).or_else(|| {
            let (time, frame) = first.rsplit_once(' ')?;
            at(time, &[frame])
        });
    }
    at(first, rest)
}

/// Returns the first Mode S frame among the fields, stamped with `time`.
fn at(time: &str, fields: &[&str]) -> Option<Frame> {
    let stamp = Some(date::moment(time.trim())?);
    let mut frames = fields.iter().filter_map(|field| marked(field));
    let frame = frames.find(|frame| frame.message != Message::Other)?;
    Some(Frame { stamp, ..frame })
}

fn marked(text: &str) -> Option<Frame> {
    let digits = text
        .strip_prefix(MARKS)
        .unwrap_or(text)
        .trim_end_matches(';')
        .trim();
    let head = match text.chars().next()? {
        '@' | '%' => 6,
        '<' => 7,
        '*' | ':' => 0,
        // A line without one of the `MARKS` must be long enough for a Mode S frame (14 digits).
        // Otherwise any four digits would parse as a frame of the older Mode A/C format.
        _ if digits.len() < 14 => return None,
        _ => 0,
    };
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let bytes = digits.as_bytes().chunks(2).map(|pair| match pair {
        [high, low] => u8::try_from(digit(high)? << 4 | digit(low)?).ok(),
        _ => None,
    });
    beast::timed(&bytes.collect::<Option<Vec<u8>>>()?, head)
}

/// Parses the time line that the receiver program dump1090 prints below a frame, such as `Time:
/// 1234.50us`. The result is in ticks of a 12 MHz counter.
pub fn described_time(line: &str) -> Option<Stamp> {
    let (micros, _) = line.strip_prefix("Time:")?.split_once("us")?;
    let ticks = micros.trim().parse::<f64>().ok()? * 12.0;
    (1.0..(1_u64 << 48) as f64)
        .contains(&ticks)
        .then(|| Stamp::Ticks(ticks.round() as i64))
}
