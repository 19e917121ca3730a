//! Where a recording was made, by its first positions.

use super::decode::{Decoder, Fact, distance_nm};
use super::reader::Reader;
use crate::data::{FeedOptions, Point};
use cmsl_runtime::Outside;
use std::time::Duration;

const POSITIONS: usize = 100;
const FRAMES_MAX: i64 = 200_000;
/// So long a pipe is waited for.
const PATIENCE: Duration = Duration::from_secs(10);
/// Traffic so near to the antenna of the options was heard there.
const NEAR_NM: f64 = 100.0;

/// The middle of the traffic, if that is far from the antenna of the options.
pub fn place_elsewhere(
    outside: &mut Outside,
    options: &FeedOptions,
) -> Result<Option<Point>, String> {
    let mut reader = Reader::open(outside, options)?;
    let (mut decoder, mut places) = (Decoder::new(None), Vec::new());
    let deadline = outside.monotonic() + PATIENCE;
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
    // The one nearest to all others: neither wrong positions nor the date line move it.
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
