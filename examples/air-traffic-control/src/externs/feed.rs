//! Turns a *feed* (aircraft messages from a receiver or a recording) into the numbered reports that
//! a sensor sends to the database. A report from a recording is *due* when playback reaches its
//! time. With `options.radar`, the sensor imitates a rotating radar, and derives its echoes from
//! the positions in the feed.
//!
//! A given file always yields the same reports with the same sequence numbers, for any reader at
//! any speed. This lets two sensors read one feed, and lets a sensor resume the work of one that
//! died.

use super::decode::{Decoded, Decoder, Fact, RANGE_NM_MAX, bearing_deg, distance_nm};
use super::reader::{Heard, Reader};
use super::recent::Recent;
use super::reply::Status;
use super::source::{SAMPLE, now_microseconds};
use super::squitter::{Velocity, Vertical};
use crate::data::{FeedFacts, FeedOptions, Motion, Note, Point, Report};
use cmsl_runtime::Outside;
use std::time::Duration;

/// Report kinds. The values must match the program's enum `report_kind`.
mod kind {
    pub const FIX: i32 = 0;
    pub const IDENTITY: i32 = 1;
    pub const VELOCITY: i32 = 2;
    pub const SQUAWK: i32 = 3;
    pub const PLOT: i32 = 4;
    pub const SECTOR: i32 = 5;
    pub const END: i32 = 6;
    pub const HEIGHT: i32 = 7;
}

/// Marks an unknown altitude. Must equal the program's `no_altitude`.
const NO_ALTITUDE: i32 = -100_000;

/// Marks an unknown speed or direction. Must equal the program's `unavailable`.
const UNAVAILABLE: f64 = -1.0;

/// Amount of recorded time that one call of `read` plays when the playback speed is unlimited, in
/// microseconds.
const UNPACED_STEP: i64 = 2_000_000;

/// Rotation period of the radar, in microseconds. It plots each aircraft once per rotation.
const ROTATION: i64 = 5_000_000;

/// Interval between sector reports, in microseconds. The radar sends one after each tenth of a
/// rotation, whether or not it has seen an aircraft.
const SECTOR: i64 = 500_000;

/// The radar measures range in sixteenths of a nautical mile.
const RANGE_STEPS_PER_NM: f64 = 16.0;
/// Number of bearings that the radar distinguishes in a full circle.
const BEARING_STEPS: f64 = 4096.0;

/// Maximum number of messages that one call of `read` decodes. This keeps all sensors at the same
/// pace in a dense feed.
const FRAMES_MAX: usize = 1024;

/// An open feed with its decoder.
pub struct Feed {
    outside: Outside,
    options: FeedOptions,
    reader: Reader,
    decoder: Decoder,
    started: Duration,
    waiting: Vec<Report>,
    held: Option<Heard>,
    /// The time of the last message.
    latest: i64,
    /// Whether the last read left frames that were already due.
    is_behind: bool,
    sequence: i64,
    /// The time of each aircraft's last plot.
    plotted: Recent<Option<i64>>,
    sector: Option<i64>,
    end_reported: bool,
}

impl Feed {
    /// Opens a feed. Reports up to sequence number `options.after` are read but not returned.
    pub fn new(outside: &mut Outside, options: &FeedOptions) -> Result<Self, String> {
        let reader = Reader::open(outside, options)?;
        Ok(Self {
            // A live feed cannot be reread, so numbering continues after the last delivered report.
            sequence: if reader.is_live() { options.after } else { 0 },
            outside: outside.clone(),
            options: options.clone(),
            reader,
            decoder: Decoder::new(Some((options.latitude, options.longitude))),
            started: outside.monotonic(),
            waiting: Vec::new(),
            held: None,
            latest: 0,
            is_behind: false,
            plotted: Recent::default(),
            sector: None,
            end_reported: false,
        })
    }

    /// Waits up to `seconds` and returns the reports that are due. The last report of a feed marks
    /// its end.
    pub fn read(&mut self, seconds: f64) -> Vec<Report> {
        let wait = Duration::try_from_secs_f64(seconds).unwrap_or_default();
        let deadline = self.outside.monotonic() + wait;
        let due = if !self.reader.is_live() && self.options.speed > 0.0 {
            if !self.is_behind {
                self.outside.sleep(wait);
            }
            (self.elapsed_s() * 1e6 * self.options.speed) as i64
        } else if self.reader.is_live() {
            i64::MAX
        } else {
            self.held = self.held.take().or_else(|| self.reader.next(deadline));
            self.held
                .as_ref()
                .map_or(0, |held| held.played + UNPACED_STEP)
        };
        let is_over = self.options.seconds > 0.0 && self.elapsed_s() >= self.options.seconds;
        if is_over {
            self.reader.stop();
        }
        self.is_behind = !self.end_reported && (0..FRAMES_MAX).all(|_| self.advance(due, deadline));
        if self.reader.has_ended || (is_over && !self.is_behind) {
            self.report_end();
        }
        std::mem::take(&mut self.waiting)
    }

    /// Whether the end-of-feed report has been returned.
    pub fn at_end(&self) -> bool {
        self.end_reported
    }

    /// Whether more reports are already due.
    pub fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Whether the feed comes from blobs, and needs more bytes before the next `read`.
    pub fn is_hungry(&self) -> bool {
        self.reader.source.is_hungry()
    }

    /// Adds the next bytes of a feed that comes from blobs. An empty chunk ends it.
    pub fn supply(&mut self, chunk: &[u8]) {
        self.reader.source.supply(chunk);
    }

    /// Returns the statistics of the feed so far.
    pub fn facts(&self) -> FeedFacts {
        let counts = &self.decoder.counts;
        FeedFacts {
            squitters: counts.squitters,
            addresses: counts.addresses.count(),
            callsigns: counts.callsigns.count(),
            fixes: counts.fixes,
            aircraft: counts.aircraft.count(),
            last_time: self.latest,
            ..self.reader.facts.clone()
        }
    }

    /// Returns the warnings about the feed that were added since the last call.
    pub fn notes(&mut self) -> Vec<Note> {
        // The built-in sample recording needs no warnings: its frame rate is known, and its
        // out-of-range positions are transmission errors.
        if self.options.place == SAMPLE {
            return Vec::new();
        }
        if let Some((latitude, longitude)) = self.decoder.counts.out_of_range {
            let text = format_args!(
                "positions more than {RANGE_NM_MAX} NM from the antenna are ignored, the first at \
                 {latitude:.2},{longitude:.2}; set the antenna position with --antenna LAT,LON"
            );
            self.reader.notes.add("range", text);
        }
        self.reader.notes.take()
    }

    /// Decodes the next frame. Returns false if none is due, or if none arrives before `deadline`.
    fn advance(&mut self, due: i64, deadline: Duration) -> bool {
        match self.held.take().or_else(|| self.reader.next(deadline)) {
            Some(heard) if heard.played <= due => {
                self.hear(&heard);
                return true;
            }
            Some(heard) => self.held = Some(heard),
            // On a live feed, time advances even when no frames arrive.
            None => self.reader.now().into_iter().for_each(|now| self.turn(now)),
        }
        false
    }

    /// Returns the seconds since the common start of all sensors or, if there is none, since the
    /// feed was opened.
    fn elapsed_s(&self) -> f64 {
        if self.options.origin > 0 {
            (now_microseconds(&self.outside) - self.options.origin).max(0) as f64 / 1e6
        } else {
            (self.outside.monotonic() - self.started).as_secs_f64()
        }
    }

    fn hear(&mut self, heard: &Heard) {
        let time = heard.time;
        self.latest = time;
        if self.options.radar {
            self.turn(time);
        }
        let Some(Decoded {
            address,
            origin,
            status,
            facts,
        }) = self.decoder.decode(time, &heard.message)
        else {
            return;
        };
        for (index, fact) in facts.into_iter().enumerate() {
            match fact {
                // The radar does not see aircraft on the ground.
                Fact::Fix(position, _) if self.options.radar && status != Some(Status::Ground) => {
                    self.plot(time, address, position);
                }
                _ if self.options.radar => {}
                fact => self.number(Report {
                    address: i32::try_from(address).unwrap_or(0),
                    source: origin as i32,
                    status: status.map_or(0, |status| status as i32),
                    same_message: index > 0,
                    own_time: self.reader.has_own_times(),
                    ..report_of(time, fact)
                }),
            }
        }
    }

    /// Advances the radar and reports each new sector, so that the database can distinguish an
    /// empty sky from a dead sensor.
    fn turn(&mut self, time: i64) {
        self.latest = time;
        let sector = time / SECTOR;
        if self
            .sector
            .replace(sector)
            .is_some_and(|before| before == sector)
        {
            return;
        }
        let place = place(time, 0.0, 0.0, NO_ALTITUDE);
        self.number(Report {
            kind: kind::SECTOR,
            place,
            ..Report::default()
        });
    }

    /// Reports a radar echo, which has a range and a bearing but does not identify the aircraft.
    fn plot(&mut self, time: i64, address: u32, position: (f64, f64)) {
        let plotted = self.plotted.renew(time, address);
        if plotted.is_some_and(|before| time - before < ROTATION) {
            return;
        }
        *plotted = Some(time);
        let antenna = (self.options.latitude, self.options.longitude);
        let range = (distance_nm(antenna, position) * RANGE_STEPS_PER_NM).round();
        let bearing = (bearing_deg(antenna, position) / 360.0 * BEARING_STEPS).round();
        self.number(Report {
            kind: kind::PLOT,
            range: range / RANGE_STEPS_PER_NM,
            bearing: (bearing % BEARING_STEPS) * 360.0 / BEARING_STEPS,
            place: place(time, 0.0, 0.0, NO_ALTITUDE),
            ..Report::default()
        });
    }

    fn report_end(&mut self) {
        if self.end_reported {
            return;
        }
        self.end_reported = true;
        let place = place(self.latest, 0.0, 0.0, NO_ALTITUDE);
        self.number(Report {
            kind: kind::END,
            place,
            ..Report::default()
        });
    }

    fn number(&mut self, mut report: Report) {
        self.sequence += 1;
        if self.sequence > self.options.after {
            report.sensor = self.options.sensor;
            report.sequence = self.sequence;
            self.waiting.push(report);
        }
    }
}

fn report_of(time: i64, fact: Fact) -> Report {
    let feet = |vertical: Option<Vertical>, is_geometric: bool| {
        vertical
            .filter(|vertical| vertical.is_geometric == is_geometric)
            .map_or(NO_ALTITUDE, |vertical| vertical.feet)
    };
    let at = |kind: i32, (latitude, longitude): (f64, f64), altitude: Option<Vertical>| Report {
        kind,
        place: place(time, latitude, longitude, feet(altitude, false)),
        geometric: feet(altitude, true),
        ..Report::default()
    };
    let nowhere = |kind: i32| at(kind, (0.0, 0.0), None);
    match fact {
        Fact::Fix(position, altitude) => at(kind::FIX, position, altitude),
        Fact::Height(altitude) => at(kind::HEIGHT, (0.0, 0.0), altitude),
        Fact::Identity(callsign) => Report {
            callsign,
            ..nowhere(kind::IDENTITY)
        },
        Fact::Velocity(velocity @ Velocity { climb, above, .. }) => Report {
            speed: velocity.speed.unwrap_or(0.0),
            angle: velocity.angle.unwrap_or(0.0),
            parts: parts_of(&velocity),
            climb: climb.map_or(0, |climb| climb.feet),
            // Follows the order of the program's enum `rate_kind`.
            climb_kind: climb.map_or(0, |climb| 1 + i32::from(climb.is_geometric)),
            geometric: above.unwrap_or(NO_ALTITUDE),
            ..nowhere(kind::VELOCITY)
        },
        Fact::Squawk(squawk) => Report {
            squawk,
            ..nowhere(kind::SQUAWK)
        },
    }
}

/// Returns the horizontal parts of a velocity, unless they form a vector over the ground.
fn parts_of(velocity: &Velocity) -> Option<Box<Motion>> {
    let is_vector = velocity.speed.is_some_and(|speed| speed > 0.0) && velocity.angle.is_some();
    (!is_vector).then(|| {
        Box::new(Motion {
            speed: velocity.speed.unwrap_or(UNAVAILABLE),
            angle: velocity.angle.unwrap_or(UNAVAILABLE),
            indicated_airspeed: velocity.indicated_airspeed.map_or(UNAVAILABLE, f64::from),
            true_airspeed: velocity.true_airspeed.map_or(UNAVAILABLE, f64::from),
            heading: velocity.heading.unwrap_or(UNAVAILABLE),
        })
    })
}

fn place(time: i64, latitude: f64, longitude: f64, altitude: i32) -> Option<Box<Point>> {
    Some(Box::new(Point {
        time,
        latitude,
        longitude,
        altitude,
    }))
}
