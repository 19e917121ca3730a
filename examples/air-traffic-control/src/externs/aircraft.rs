//! The decoder's state for one aircraft, kept between its messages. Times are in microseconds.
//!
//! Position messages decide whether the aircraft is on the ground. The flags in other messages
//! count only in the absence of positions, because a transponder without a ground sensor always
//! sends "airborne" in them.
//!
//! Noise sometimes decodes as a reply from a known address, so a value in a reply counts only if it
//! agrees with the previous one.

use super::position::{Half, Parity};
use super::reply::{Reply, Status};

const SECOND: i64 = 1_000_000;

/// Time for which an airborne position, sent twice a second, overrides the flags.
const AIRBORNE_VALID: i64 = 5 * SECOND;
/// Time for which a surface position overrides the flags. A parked aircraft sends one every 5 s.
const GROUND_VALID: i64 = 30 * SECOND;

/// Minimum time from a reported altitude or status to the next reply that is reported. An aircraft
/// in busy airspace sends many replies per second, which mostly repeat its squitters.
const REPLY_INTERVAL: i64 = 2 * SECOND;

/// Two altitudes agree if they differ by at most `FEET_APART_MAX` plus `FEET_PER_SECOND_MAX` for
/// each second between them, and are at most `ALTITUDE_VALID` apart in time.
const FEET_APART_MAX: i64 = 200;
const FEET_PER_SECOND_MAX: i64 = 100;
const ALTITUDE_VALID: i64 = 30 * SECOND;

#[derive(Debug, Default)]
pub struct Aircraft {
    pub status: Option<Status>,
    /// Time and kind of the last position message.
    positioned: Option<(i64, Status)>,
    /// The newest even half and the newest odd half, with their times. Both are of the kind in
    /// `positioned`.
    halves: [Option<(i64, Half)>; 2],
    /// Time of the last report with a barometric altitude or the ground status.
    level_reported: Option<i64>,
    /// The last barometric altitude, with its time. It may be unconfirmed, like the next two.
    last_altitude: Option<(i64, i32)>,
    last_squawk: Option<i32>,
    last_flag: Option<Status>,
}

impl Aircraft {
    /// Records an airborne or a surface position message.
    pub fn note_position(&mut self, time: i64, status: Status) {
        let before = self.positioned.replace((time, status));
        if before.is_some_and(|(_, before)| before != status) {
            self.halves = [None; 2];
        }
        self.status = Some(status);
    }

    /// Records the air/ground flag of a message without a position.
    pub fn note_flag(&mut self, time: i64, status: Option<Status>) {
        let is_overridden = self.positioned.is_some_and(|(when, kind)| match kind {
            Status::Airborne => time - when <= AIRBORNE_VALID,
            Status::Ground => time - when <= GROUND_VALID,
        });
        if !is_overridden {
            self.status = status.or(self.status);
        }
    }

    /// Records a barometric altitude, and returns whether it agrees with the previous one.
    pub fn note_altitude(&mut self, time: i64, feet: i32) -> bool {
        let previous = self.last_altitude.replace((time, feet));
        previous.is_some_and(|(when, before)| {
            let passed = time - when;
            passed <= ALTITUDE_VALID
                && i64::from(feet - before).abs()
                    <= FEET_APART_MAX + FEET_PER_SECOND_MAX * passed / SECOND
        })
    }

    /// Records a squawk, and returns whether it equals the previous one.
    pub fn note_squawk(&mut self, code: i32) -> bool {
        self.last_squawk.replace(code) == Some(code)
    }

    /// Records the values of a reply, and returns the reply without the unconfirmed ones.
    pub fn confirm(&mut self, time: i64, reply: Reply) -> Reply {
        Reply {
            status: reply
                .status
                .filter(|flag| self.last_flag.replace(*flag) == Some(*flag) || reply.is_verified),
            altitude: reply
                .altitude
                .filter(|feet| self.note_altitude(time, *feet)),
            squawk: reply.squawk.filter(|code| self.note_squawk(*code)),
            ..reply
        }
    }

    /// Stores a half, and returns the half of the other parity if it is at most `age_max` old.
    pub fn pair(&mut self, time: i64, half: Half, age_max: i64) -> Option<Half> {
        let [even, odd] = &mut self.halves;
        let (same, other) = match half.parity {
            Parity::Even => (even, odd),
            Parity::Odd => (odd, even),
        };
        *same = Some((time, half));
        let (before, other) = (*other)?;
        (0..=age_max).contains(&(time - before)).then_some(other)
    }

    pub fn is_on_ground(&self) -> bool {
        self.status == Some(Status::Ground)
    }

    /// Records that a barometric altitude or the ground status is reported to the database.
    pub fn note_level(&mut self, time: i64) {
        self.level_reported = Some(time);
    }

    /// Whether the altitude or the ground status in a reply is worth a report.
    pub fn needs_level(&self, time: i64) -> bool {
        self.level_reported
            .is_none_or(|reported| time - reported >= REPLY_INTERVAL)
    }
}
