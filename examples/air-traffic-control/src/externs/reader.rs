//! Reads the aircraft messages of a *feed* (a receiver or a recording) and assigns a time to each.
//! It is used by sensors, by the `replay` module, and to find the position of the antenna.
//!
//! A receiver is read in real time, so its timestamps are ignored. A recording uses the timestamps
//! of its frames. So does a TCP connection with `options.once`, which is not reopened when it
//! closes. In a file without timestamps, the time of a frame is its index divided by
//! `options.rate`.

use super::frame::{Format, Item, Message, Splitter};
use super::notes::Notes;
use super::source::{Piece, Source, now_microseconds};
use super::timeline::Timeline;
use crate::data::{FeedFacts, FeedOptions};
use cmsl_runtime::Outside;
use std::time::Duration;

/// Longer gaps in a recording are shortened to this during playback, in microseconds.
const SILENCE_MAX: i64 = 10_000_000;

/// A message and its time in microseconds.
pub struct Heard {
    pub time: i64,
    /// Time from the start of playback to this message, in microseconds, with long gaps shortened.
    pub played: i64,
    pub message: Message,
}

/// An open feed.
pub struct Reader {
    outside: Outside,
    options: FeedOptions,
    format: Format,
    pub source: Source,
    splitter: Splitter,
    timeline: Timeline,
    /// Arrival time of the last bytes. One microsecond is added for each frame, so that frames that
    /// arrive together have distinct times.
    arrival: i64,
    /// Time and playback position of the last message.
    last: Option<(i64, i64)>,
    has_no_more_bytes: bool,
    /// Whether the last message has been returned.
    pub has_ended: bool,
    /// Frame counters.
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

    /// Whether frames arrive at their own pace instead of being read on demand.
    pub fn is_live(&self) -> bool {
        self.source.is_live()
    }

    fn is_in_real_time(&self) -> bool {
        self.is_live() && !self.options.once
    }

    /// Whether times come from this host's clock, and so differ slightly between sensors.
    pub fn has_own_times(&self) -> bool {
        self.is_live() && !self.timeline.has_clock()
    }

    /// Returns the current time if the feed is read in real time.
    pub fn now(&mut self) -> Option<i64> {
        self.is_in_real_time().then(|| {
            self.arrival = self.arrival.max(now_microseconds(&self.outside));
            self.arrival
        })
    }

    /// Ends the feed after the bytes already read.
    pub fn stop(&mut self) {
        self.has_no_more_bytes = true;
    }

    /// Returns the next message. Returns `None` at the end of the feed, or if no message arrives
    /// before `deadline` on the monotonic clock.
    pub fn next(&mut self, deadline: Duration) -> Option<Heard> {
        let (time, message) = self.next_message(deadline)?;
        if self.last.is_none() && !self.is_live() && !self.timeline.has_clock() {
            let rate = self.options.rate;
            self.notes.add(
                "rate",
                format!("the frames have no times; assuming {rate} frames per second (see --rate)"),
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
                    // The deadline also applies while data arrives, if most frames so far were corrupt.
                    let has_more =
                        self.read(deadline) && self.facts.corrupted * 2 <= self.facts.frames;
                    if !has_more && self.outside.monotonic() >= deadline {
                        return None;
                    }
                }
            }
        }
    }

    /// Passes more bytes to the splitter. Returns false if none are available yet.
    fn read(&mut self, deadline: Duration) -> bool {
        let piece = self
            .source
            .next(&self.outside, deadline)
            .unwrap_or_else(|why| {
                self.notes.add(
                    "cut",
                    format!("the input breaks off ({why}); using the data read so far"),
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
                self.notes
                    .add("unreachable", format!("{place} does not answer; retrying"));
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
        // Corrupt input is normally reported at the end of the feed. A live feed has no end, so
        // warn as soon as the first five frames are all corrupt.
        if self.is_in_real_time()
            && self.facts.corrupted == self.facts.frames
            && self.facts.frames > 4
        {
            self.notes.add(
                "unreadable",
                "the input contains no valid frames: leave out --format, and try port 30005",
            );
        }
    }
}
