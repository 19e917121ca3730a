//! Assigns a time to each aircraft message (*frame*) of a recording.
//!
//! A recording may merge several receivers, or span the restart of one, so its timestamps may come
//! from unrelated clocks. They are all mapped to one *timeline*, which follows the first clock and
//! never goes backwards. A timestamp *fits* if a known clock maps it to within `NEAR` of the latest
//! time. When a timestamp does not fit, the following frames decide whether it is a gap, another
//! clock or an outlier. The times depend only on the frames, so all sensors compute the same ones.

use super::frame::{Frame, Message, Stamp};
use super::notes::Notes;
use super::squitter::{self, squitter};
use std::collections::{BTreeMap, VecDeque};

const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;
/// Period after which a 48-bit counter at 12 MHz wraps around.
const WRAP: i64 = (1 << 48) / 12;
/// Maximum distance from the timeline at which a timestamp still fits.
const NEAR: i64 = 5 * SECOND;
/// Two timestamps within this distance are assumed to come from the same clock.
const SAME_CLOCK: i64 = 60 * SECOND;
/// Number of frames examined at the start of a recording to identify its clock.
const FIRST_FRAMES: usize = 512;
/// Number of following frames examined to decide whether a timestamp is an outlier.
const NEXT_FRAMES: usize = 32;
/// Maximum number of consecutive frames expected from one of several merged receivers. This many
/// frames are searched for a return to the timeline.
const BURST_FRAMES: usize = 4096;
/// A clock that has stamped no frame for this long is forgotten.
const CLOCK_SILENCE_MAX: i64 = 15 * SECOND;
const CLOCKS_MAX: usize = 256;

/// A queue of frames that have not been assigned a time yet.
#[derive(Default)]
pub struct Timeline {
    /// Each frame with its fallback time, which is used if the feed has no clock.
    frames: VecDeque<(Frame, i64)>,
    is_finished: bool,
    /// The latest assigned time; `None` until the first frames have been examined.
    latest: Option<i64>,
    is_gps: bool,
    /// Maps the offset of each clock from the timeline to the time when that clock was last seen.
    clocks: BTreeMap<i64, i64>,
}

impl Timeline {
    /// Adds a frame. `otherwise` is its time if the feed has no clock.
    pub fn push(&mut self, frame: Frame, otherwise: i64) {
        self.frames.push_back((frame, otherwise));
    }

    /// Sets the timestamp of the last frame, for formats in which it follows the frame.
    pub fn stamp_last(&mut self, stamp: Stamp) {
        if let Some((frame, _)) = self.frames.back_mut() {
            frame.stamp.get_or_insert(stamp);
        }
    }

    /// Marks the end of the input.
    pub fn finish(&mut self) {
        self.is_finished = true;
    }

    /// Whether the times come from the feed itself.
    pub fn has_clock(&self) -> bool {
        !self.clocks.is_empty()
    }

    /// Returns the next message with its time, or `None` if more frames are needed to determine the
    /// time.
    pub fn next(&mut self, notes: &mut Notes) -> Option<(i64, Message)> {
        let stamp = self.frames.front()?.0.stamp.map(|stamp| self.micros(stamp));
        let needed = match (self.latest, stamp) {
            (None, _) => FIRST_FRAMES,
            (Some(latest), Some(stamp)) if self.fit(stamp, latest).is_none() => BURST_FRAMES,
            // Wait for one more frame, because in some formats a timestamp comes on a line after
            // its frame.
            (Some(_), _) => 1,
        };
        if self.frames.len() <= needed && !self.is_finished {
            return None;
        }
        let latest = self.latest.unwrap_or_else(|| self.begin(notes));
        let (frame, otherwise) = self.frames.pop_front()?;
        if let Some(Stamp::Ambiguous(_)) = frame.stamp {
            notes.add(
                "dates",
                "day and month are ambiguous in the dates, so only the time of day is used",
            );
        }
        let time = match frame.stamp {
            Some(stamp) => self.place(self.micros(stamp), latest, notes),
            None if self.has_clock() => latest,
            None => otherwise,
        };
        Some((*self.latest.insert(latest.max(time)), frame.message))
    }

    /// Examines the first frames and returns the start of the timeline: the first timestamp that is
    /// within `SAME_CLOCK` of another, or 0 if there is none.
    fn begin(&mut self, notes: &mut Notes) -> i64 {
        self.is_gps = is_gps(self.frames.iter().map(|(frame, _)| frame));
        if self.is_gps {
            notes.add("gps", "timestamps are read as the GPS time of a Radarcape");
        }
        let stamps = self.stamps(FIRST_FRAMES);
        let near = |one: &i64| {
            stamps
                .iter()
                .filter(|other| (*other - one).abs() <= SAME_CLOCK)
                .count()
        };
        let first = stamps.iter().find(|one| near(one) > 1).copied();
        first.map_or(0, |first| self.heard(first, first.max(0)))
    }

    fn micros(&self, stamp: Stamp) -> i64 {
        match stamp {
            Stamp::Ticks(ticks) if self.is_gps => {
                (ticks >> 30) * SECOND + (ticks & ((1 << 30) - 1)) / 1000
            }
            Stamp::Ticks(ticks) => ticks / 12,
            Stamp::Micros(micros) | Stamp::Ambiguous(micros) => micros,
        }
    }

    /// Returns the timestamps of the next `frames` frames.
    fn stamps(&self, frames: usize) -> Vec<i64> {
        let stamps = self
            .frames
            .iter()
            .take(frames)
            .filter_map(|(frame, _)| frame.stamp);
        stamps.map(|stamp| self.micros(stamp)).collect()
    }

    /// Returns how far a timestamp is ahead of the timeline according to each known clock.
    fn steps(&self, stamp: i64, latest: i64) -> impl Iterator<Item = i64> {
        self.clocks
            .keys()
            .map(move |offset| stamp + offset - latest)
    }

    /// Returns how far a timestamp is ahead of the timeline according to the best-fitting clock, or
    /// `None` if no clock fits.
    fn fit(&self, stamp: i64, latest: i64) -> Option<i64> {
        self.steps(stamp, latest)
            .filter(|step| step.abs() <= NEAR)
            .min_by_key(|step| step.abs())
    }

    /// Whether the frames after this timestamp jump back to the timeline.
    fn timeline_resumes(&self, stamp: i64, latest: i64) -> bool {
        let mut stamps = self.stamps(BURST_FRAMES);
        stamps.insert(0, stamp);
        let fits = |stamp: &i64| self.fit(*stamp, latest).is_some();
        let returns =
            |pair: &[i64]| matches!(pair, [from, to] if (to - from).abs() > NEAR && fits(to));
        // Require two fitting timestamps, because a single one may just belong to a frame that
        // arrived late.
        stamps.windows(2).any(returns) && stamps.iter().filter(|stamp| fits(stamp)).nth(1).is_some()
    }

    /// Maps a timestamp to a time on the timeline.
    fn place(&mut self, stamp: i64, latest: i64, notes: &mut Notes) -> i64 {
        if let Some(step) = self.fit(stamp, latest) {
            return self.heard(stamp, latest + step);
        }
        if let Some(step) = [DAY, WRAP]
            .into_iter()
            .find_map(|round| self.fit(stamp + round, latest))
        {
            return self.heard(stamp, latest + step);
        }
        let next = self.stamps(NEXT_FRAMES);
        let timeline_resumes = self.timeline_resumes(stamp, latest);
        let follows = |most: i64| {
            next.iter()
                .any(|next| (-NEAR..=most).contains(&(next - stamp)))
        };
        let silence = self
            .steps(stamp, latest)
            .filter(|step| (0..DAY).contains(step))
            .min();
        match silence {
            Some(step) if !timeline_resumes && (step <= SAME_CLOCK || follows(DAY)) => {
                self.heard(stamp, latest + step)
            }
            _ if !follows(if timeline_resumes { NEAR } else { SAME_CLOCK }) => {
                notes.add(
                    "stray",
                    "frames with times far from the surrounding ones are assigned the latest time",
                );
                latest
            }
            _ if timeline_resumes => {
                notes.add(
                    "clocks",
                    "several clocks found, as from merged receivers; mapping them to one timeline",
                );
                self.heard(stamp, latest)
            }
            _ => {
                notes.add(
                    "jump",
                    "the clock jumps, as after a receiver restart; continuing from the latest time",
                );
                self.heard(stamp, latest)
            }
        }
    }

    /// Records a clock that shows `stamp` at `time`, and returns `time`.
    fn heard(&mut self, stamp: i64, time: i64) -> i64 {
        self.clocks
            .retain(|_, heard| time - *heard < CLOCK_SILENCE_MAX);
        if self.clocks.len() >= CLOCKS_MAX {
            self.clocks.pop_last();
        }
        self.clocks.insert(time - stamp, time);
        time
    }
}

/// Whether the timestamps are GPS times (seconds of the day and nanoseconds) rather than ticks of a
/// 12 MHz counter. An aircraft sends two positions per second. If GPS times are misread as ticks,
/// those positions appear to be almost a minute apart.
fn is_gps<'a>(frames: impl Iterator<Item = &'a Frame>) -> bool {
    let (mut last, mut gaps) = (BTreeMap::new(), Vec::new());
    for frame in frames {
        let (Some(Stamp::Ticks(ticks)), Message::ModeS(bytes)) = (frame.stamp, &frame.message)
        else {
            continue;
        };
        if ticks >> 30 > 86_400 || ticks & ((1 << 30) - 1) >= 1_000_000_000 {
            return false;
        }
        if let Some(said) = squitter(bytes)
            && matches!(said.message, squitter::Message::Position { .. })
        {
            gaps.extend(
                last.insert(said.address, ticks)
                    .map(|before| ticks - before),
            );
        }
    }
    // Very short gaps are the same frame from two receivers.
    gaps.retain(|gap| gap.abs() > 2_000_000);
    let fitting = gaps
        .iter()
        .filter(|gap| (300_000_000..10_000_000_000_i64).contains(gap));
    fitting.count() * 4 > gaps.len() * 3
}
