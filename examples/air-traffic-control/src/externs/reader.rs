//! The messages of a feed, each with its time: for sensors, for a replay, and to find the antenna.
//!
//! A receiver is heard in real time, so its own clocks do not matter. A recording has the times of
//! its frames, and so has a connection that is the whole feed (`once`). Without any, a frame of a
//! file is at its number divided by the rate.

use super::frame::{Format, Item, Message, Splitter};
use super::notes::Notes;
use super::source::{Piece, Source, now_microseconds};
use super::timeline::Timeline;
use crate::data::{FeedFacts, FeedOptions};
use cmsl_runtime::Outside;
use std::time::Duration;

/// A longer silence of a recording is played as if it were so long, in microseconds.
const SILENCE_MAX: i64 = 10_000_000;

/// A message and its time in microseconds.
pub struct Heard {
    pub time: i64,
    /// How far into the playing of the feed that is.
    pub played: i64,
    pub message: Message,
}

/// An open feed.
pub struct Reader {
    outside: Outside,
    options: FeedOptions,
    format: Format,
    source: Source,
    splitter: Splitter,
    timeline: Timeline,
    /// When the last bytes came; it grows with each frame.
    arrival: i64,
    /// The time of the last message, and how far into the playing it was.
    last: Option<(i64, i64)>,
    has_no_more_bytes: bool,
    /// Whether the last message has been given.
    pub has_ended: bool,
    /// The counts of frames.
    pub facts: FeedFacts,
    pub notes: Notes,
}

impl Reader {
    pub fn open(outside: &Outside, options: &FeedOptions) -> Result<Self, String> {
        let format = Format::named(&options.format)?;
        Ok(Self {
            source: Source::open(outside, &options.place, options.once)?,
            outside: outside.clone(),
            options: options.clone(),
            format,
            splitter: Splitter::new(format),
            timeline: Timeline::default(),
            arrival: 0,
            last: None,
            has_no_more_bytes: false,
            has_ended: false,
            facts: FeedFacts::default(),
            notes: Notes::default(),
        })
    }

    /// Whether frames come at their own time, and not as fast as they are asked for.
    pub fn is_live(&self) -> bool {
        self.source.is_live()
    }

    fn is_in_real_time(&self) -> bool {
        self.is_live() && !self.options.once
    }

    /// Whether times are those of this host, so that another sensor has slightly different ones.
    pub fn has_own_times(&self) -> bool {
        self.is_live() && !self.timeline.has_clock()
    }

    /// The present time of a feed that is heard in real time.
    pub fn now(&mut self) -> Option<i64> {
        self.is_in_real_time().then(|| {
            self.arrival = self.arrival.max(now_microseconds(&self.outside));
            self.arrival
        })
    }

    /// Ends the feed behind what was read so far.
    pub fn stop(&mut self) {
        self.has_no_more_bytes = true;
    }

    /// The next message; none at the end, or if none comes until the monotonic clock shows
    /// `deadline`.
    pub fn next(&mut self, deadline: Duration) -> Option<Heard> {
        let (time, message) = self.next_message(deadline)?;
        if self.last.is_none() && !self.is_live() && !self.timeline.has_clock() {
            let rate = self.options.rate;
            self.notes.add(
                "rate",
                format!("it has no times, so {rate} frames count as a second; --rate changes that"),
            );
        }
        let played = self.last.map_or(0, |(before, played)| {
            played + (time - before).min(SILENCE_MAX)
        });
        self.last = Some((time, played));
        Some(Heard {
            time,
            played,
            message,
        })
    }

    fn next_message(&mut self, deadline: Duration) -> Option<(i64, Message)> {
        loop {
            if let Some(timed) = self.timeline.next(&mut self.notes) {
                return Some(timed);
            }
            match self.splitter.next() {
                Some(Item::Frame(frame)) => {
                    let by_rate =
                        (self.facts.frames as f64 / self.options.rate * 1e6).round() as i64;
                    self.facts.frames += 1;
                    self.arrival += 1;
                    if self.is_in_real_time() {
                        return Some((self.arrival, frame.message));
                    }
                    self.timeline.push(
                        frame,
                        if self.is_live() {
                            self.arrival
                        } else {
                            by_rate
                        },
                    );
                }
                Some(Item::Stamp(stamp)) => self.timeline.stamp_last(stamp),
                Some(Item::Corrupt(shown)) => self.count_corrupt(shown),
                None if self.has_no_more_bytes => {
                    self.timeline.finish();
                    let timed = self.timeline.next(&mut self.notes);
                    self.has_ended = timed.is_none();
                    return timed;
                }
                None => {
                    // A stream of what is no frame must not keep the caller either.
                    let has_more =
                        self.read(deadline) && self.facts.corrupted * 2 <= self.facts.frames;
                    if !has_more && self.outside.monotonic() >= deadline {
                        return None;
                    }
                }
            }
        }
    }

    /// Gives the splitter more bytes; false if there are none yet.
    fn read(&mut self, deadline: Duration) -> bool {
        let piece = self
            .source
            .next(&self.outside, deadline)
            .unwrap_or_else(|why| {
                self.notes.add(
                    "cut",
                    format!("it breaks off ({why}); what came before is used"),
                );
                Piece::End
            });
        match piece {
            Piece::Bytes(bytes, arrival) => {
                self.arrival = self.arrival.max(arrival);
                self.splitter.push(&bytes);
            }
            Piece::Connected => self.splitter = Splitter::new(self.format),
            Piece::Unreachable => {
                let place = &self.options.place;
                self.notes.add(
                    "unreachable",
                    format!("{place} does not answer; trying again until it does"),
                );
            }
            Piece::Nothing => return false,
            Piece::End => {
                self.has_no_more_bytes = true;
                self.splitter.finish();
            }
        }
        true
    }

    fn count_corrupt(&mut self, shown: String) {
        self.facts.frames += 1;
        self.facts.corrupted += 1;
        if self.facts.corrupted == 1 {
            self.facts.first_corrupted = self.facts.frames;
            self.facts.corrupted_text = shown;
        }
        // A receiver has no end at which this would be said.
        if self.is_in_real_time()
            && self.facts.corrupted == self.facts.frames
            && self.facts.frames > 4
        {
            self.notes.add(
                "unreadable",
                "what comes is no frame: leave out --format, and try port 30005",
            );
        }
    }
}
