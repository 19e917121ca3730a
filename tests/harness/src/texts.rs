//! Malformed and very long texts, for the tests of parsers.

const SAMPLES: [&str; 12] = [
    "",
    "-12.50",
    "79228162514264337593543950335",
    "0.0000000000000000000000000001",
    "-9223372036854775808",
    "1e308",
    "9223372036.854775807s",
    "9999-12-31",
    "23:59:60.5",
    "0000-01-01T00:00:00.1+23:59",
    "AP8=",
    "NaN",
];
const PIECES: [&str; 12] = ["0", "9", "_", "0_", ".", "-", "+", "e", ":", " ", "=", "é"];

/// Returns valid numbers, times and Base64 with a run of `length` equal pieces inserted, for every piece
/// and position.
pub fn distorted_texts(length: usize) -> impl Iterator<Item = String> {
    SAMPLES.into_iter().flat_map(move |sample| {
        (0..=sample.len()).flat_map(move |at| {
            let (start, end) = sample.split_at(at);
            PIECES.map(|piece| [start, &piece.repeat(length), end].concat())
        })
    })
}
