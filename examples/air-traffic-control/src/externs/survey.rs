//! Estimates where a recording was made from the first aircraft positions in it. The decoder
//! rejects positions far from the antenna, so a recording from elsewhere needs a different antenna
//! position.

use super::decode::{Decoder, Fact, distance_nm};
use super::reader::Reader;
use crate::data::{FeedOptions, Point};
use cmsl_runtime::Outside;
use std::time::Duration;

const POSITIONS: usize = 100;
const FRAMES_MAX: i64 = 200_000;
/// Maximum time to wait for data from a pipe.
const PIPE_TIMEOUT: Duration = Duration::from_secs(10);
/// Traffic within this distance of the configured antenna is assumed to have been received there.
const NEAR_NM: f64 = 100.0;

/// Returns the centre of the traffic if it is far from the configured antenna. `head` is the
/// beginning of a feed that comes from blobs.
pub fn place_elsewhere(
    outside: &mut Outside,
    options: &FeedOptions,
    head: &[u8],
) -> Result<Option<Point>, String> {
    let mut reader = Reader::open(outside, options)?;
    reader.source.supply(head);
    reader.source.supply(&[]);
    let (mut decoder, mut places) = (Decoder::new(None), Vec::new());
    let deadline = outside.monotonic() + PIPE_TIMEOUT;
    while places.len() < POSITIONS
        && reader.facts.frames < FRAMES_MAX
        && let Some(heard) = reader.next(deadline)
    {
        let decoded = decoder.decode(heard.time, &heard.message);
        if let Some(Fact::Fix(place, _)) =
            decoded.as_ref().and_then(|decoded| decoded.facts.first())
        {
            places.push(*place);
        }
    }
    // Use the position nearest to all others, which is robust against outliers and the date line.
    let spread = |one: &&(f64, f64)| {
        places
            .iter()
            .map(|other| distance_nm(**one, *other) as i64)
            .sum::<i64>()
    };
    let middle = places.iter().min_by_key(spread);
    let far = middle
        .filter(|middle| distance_nm(**middle, (options.latitude, options.longitude)) > NEAR_NM);
    let rounded = |degrees: f64| (degrees * 100.0).round() / 100.0;
    Ok(far.map(|place| Point {
        latitude: rounded(place.0),
        longitude: rounded(place.1),
        ..Point::default()
    }))
}
