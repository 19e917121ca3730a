//! Reads the raw bytes of a feed, for a recording.

use super::source::{Piece, Source};
use crate::data::FeedOptions;
use cmsl_runtime::Outside;
use std::time::Duration;

/// An open feed without a decoder.
pub struct Tap {
    outside: Outside,
    source: Source,
    /// Number of bytes that are still to be skipped.
    skip: usize,
    is_at_end: bool,
}

impl Tap {
    /// Opens a feed of which `recorded` bytes are already stored. A receiver does not send them again.
    pub fn new(outside: &mut Outside, options: &FeedOptions, recorded: i64) -> Result<Self, String> {
        let source = Source::open(outside, &options.place, options.once)?;
        Ok(Self {
            outside: outside.clone(),
            skip: if source.is_live() { 0 } else { recorded as usize },
            source,
            is_at_end: false,
        })
    }

    /// Returns the next bytes, as soon as there are `count` of them or `seconds` have passed.
    pub fn read(&mut self, count: i64, seconds: f64) -> Vec<u8> {
        let deadline = self.outside.monotonic() + Duration::try_from_secs_f64(seconds).unwrap_or_default();
        let mut chunk = Vec::new();
        while !self.is_at_end && chunk.len() < count as usize && self.outside.monotonic() < deadline {
            match self.source.next(&self.outside, deadline) {
                Ok(Piece::Bytes(bytes, _)) => {
                    chunk.extend(bytes.iter().skip(self.skip));
                    self.skip = self.skip.saturating_sub(bytes.len());
                }
                // The sensors also use a truncated file up to the truncation, and warn about it.
                Ok(Piece::End) | Err(_) => self.is_at_end = true,
                Ok(Piece::Connected | Piece::Unreachable | Piece::Nothing) => {}
            }
        }
        chunk
    }

    /// Whether the feed has ended.
    pub fn at_end(&self) -> bool {
        self.is_at_end
    }
}
