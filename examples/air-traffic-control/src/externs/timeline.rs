//! One time line for a recording, whatever clocks its frames were stamped by.
//!
//! It is that of the first clock, and never goes back. A stamp that does not fit is judged by the
//! frames behind it: a silence, another clock, or one stray time. The times depend on the frames
//! alone, so all sensors find the same.

use super::frame::{Frame, Message, Stamp};
use super::notes::Notes;
use super::squitter::{self, squitter};
use std::collections::{BTreeMap, VecDeque};

const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;
/// After this a count of 48 bits at 12 MHz begins again.
const WRAP: i64 = (1 << 48) / 12;
/// A stamp fits if it is so near to the time line.
const NEAR: i64 = 5 * SECOND;
/// Two stamps so near to each other are of one clock.
const SAME_CLOCK: i64 = 60 * SECOND;
/// So many frames tell which clock a feed has, and so many whether a stamp is a stray one.
const FIRST_FRAMES: usize = 512;
const NEXT_FRAMES: usize = 32;
/// Of merged receivers, one may send so many frames in a row.
const BURST_FRAMES: usize = 4096;
/// A clock that was not heard for so long is forgotten.
const CLOCK_SILENCE_MAX: i64 = 15 * SECOND;
const CLOCKS_MAX: usize = 256;

/// Frames that wait for their times.
#[derive(Default)]
pub struct Timeline {
    /// Each with the time that it has if the feed has no clock.
    frames: VecDeque<(Frame, i64)>,
    is_finished: bool,
    /// The latest time; none before the first frames were looked at.
    latest: Option<i64>,
    is_gps: bool,
    /// What is added to the stamps of each clock, and when that was heard last.
    clocks: BTreeMap<i64, i64>,
}

impl Timeline {
    /// Adds a frame, with the time that it has if the feed has no clock.
    pub fn push(&mut self, frame: Frame, otherwise: i64) {
        self.frames.push_back((frame, otherwise));
    }

    /// The time of the last frame came behind it.
    pub fn stamp_last(&mut self, stamp: Stamp) {
        if let Some((frame, _)) = self.frames.back_mut() {
            frame.stamp.get_or_insert(stamp);
        }
    }

    /// No more frames come.
    pub fn finish(&mut self) {
        self.is_finished = true;
    }

    /// Whether the times are the feed's own.
    pub fn has_clock(&self) -> bool {
        !self.clocks.is_empty()
    }

    /// The next message with its time; none if more frames are needed for that.
    pub fn next(&mut self, notes: &mut Notes) -> Option<(i64, Message)> {
        let stamp = self.frames.front()?.0.stamp.map(|stamp| self.micros(stamp));
        let needed = match (self.latest, stamp) {
            (None, _) => FIRST_FRAMES,
            (Some(latest), Some(stamp)) if self.fit(stamp, latest).is_none() => BURST_FRAMES,
            // Its stamp may come behind it.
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
                "day and month cannot be told apart in its dates, so only the time of day is used",
            );
        }
        let time = match frame.stamp {
            Some(stamp) => self.place(self.micros(stamp), latest, notes),
            None if self.has_clock() => latest,
            None => otherwise,
        };
        Some((*self.latest.insert(latest.max(time)), frame.message))
    }

    /// Looks at the first frames, and gives the first time that another one bears out.
    fn begin(&mut self, notes: &mut Notes) -> i64 {
        self.is_gps = is_gps(self.frames.iter().map(|(frame, _)| frame));
        if self.is_gps {
            notes.add("gps", "its clock is read as the GPS time of a Radarcape");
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

    /// Those of the next frames.
    fn stamps(&self, frames: usize) -> Vec<i64> {
        let stamps = self
            .frames
            .iter()
            .take(frames)
            .filter_map(|(frame, _)| frame.stamp);
        stamps.map(|stamp| self.micros(stamp)).collect()
    }

    /// How far a stamp is ahead of the time line by each clock that is still heard.
    fn steps(&self, stamp: i64, latest: i64) -> impl Iterator<Item = i64> {
        self.clocks
            .keys()
            .map(move |offset| stamp + offset - latest)
    }

    /// The same by the clock that it fits best, if it fits one.
    fn fit(&self, stamp: i64, latest: i64) -> Option<i64> {
        self.steps(stamp, latest)
            .filter(|step| step.abs() <= NEAR)
            .min_by_key(|step| step.abs())
    }

    /// Whether the frames behind this stamp jump back to the time line.
    fn others_go_on(&self, stamp: i64, latest: i64) -> bool {
        let mut stamps = self.stamps(BURST_FRAMES);
        stamps.insert(0, stamp);
        let fits = |stamp: &i64| self.fit(*stamp, latest).is_some();
        let returns =
            |pair: &[i64]| matches!(pair, [from, to] if (to - from).abs() > NEAR && fits(to));
        // One alone is a late line.
        stamps.windows(2).any(returns) && stamps.iter().filter(|stamp| fits(stamp)).nth(1).is_some()
    }

    /// Where a stamp is on the time line.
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
        let others_go_on = self.others_go_on(stamp, latest);
        let follows = |most: i64| {
            next.iter()
                .any(|next| (-NEAR..=most).contains(&(next - stamp)))
        };
        let silence = self
            .steps(stamp, latest)
            .filter(|step| (0..DAY).contains(step))
            .min();
        match silence {
            Some(step) if !others_go_on && (step <= SAME_CLOCK || follows(DAY)) => {
                self.heard(stamp, latest + step)
            }
            _ if !follows(if others_go_on { NEAR } else { SAME_CLOCK }) => {
                notes.add(
                    "stray",
                    "frames whose times are far from those around them take the latest time",
                );
                latest
            }
            _ if others_go_on => {
                notes.add(
                    "clocks",
                    "it has several clocks, as of merged receivers; they are put on one time line",
                );
                self.heard(stamp, latest)
            }
            _ => {
                notes.add("jump", "its clock jumps, as after a restart of the receiver; the time goes on where it was");
                self.heard(stamp, latest)
            }
        }
    }

    /// There is a clock that shows this stamp at that time.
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

/// Whether the ticks are seconds of the day and nanoseconds. An aircraft sends two positions a
/// second: read as 12 MHz, they would be most of a minute apart.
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
    // Those are one frame, heard by two receivers.
    gaps.retain(|gap| gap.abs() > 2_000_000);
    let fitting = gaps
        .iter()
        .filter(|gap| (300_000_000..10_000_000_000_i64).contains(gap));
    fitting.count() * 4 > gaps.len() * 3
}
