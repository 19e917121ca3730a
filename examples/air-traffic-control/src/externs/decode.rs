//! Decodes the messages of aircraft (Mode S *extended squitters* and *replies*) into the facts that
//! the database needs: identity, position, altitude, velocity and *squawk* (the transponder code).
//!
//! The `squitter` and `reply` modules parse the bits. This module adds the rules of a surveillance
//! sensor. A message carries only one *half* of a position, either even or odd (see the `position`
//! module). An even and an odd half that are close in time give a *fix*: the aircraft's position at
//! the time of the newer half. Positions more than 300 nautical miles from the antenna are
//! rejected, and so are replies from addresses without a recent squitter. Trigonometric functions
//! come from the runtime, so that sensors on different machines produce identical reports.

use super::addresses::Addresses;
use super::aircraft::Aircraft;
use super::frame::Message;
use super::position::{self, Half};
use super::recent::Recent;
use super::reply::{Reply, Status, reply};
use super::sbs::SbsMessage;
use super::squitter::{self, Origin, Squitter, Velocity, Vertical, squitter};
use cmsl_runtime::value::math;

/// Maximum time between the two halves of a position, in microseconds.
const PAIR_MICROSECONDS_MAX: i64 = 10_000_000;

/// The same limit on the ground at up to `TAXI_KNOTS_MAX`. A parked aircraft sends few positions.
const TAXI_PAIR_MICROSECONDS_MAX: i64 = 25_000_000;
const TAXI_KNOTS_MAX: f64 = 25.0;

/// Maximum distance from the antenna, in nautical miles. A position beyond it is treated as a
/// transmission error.
pub const RANGE_NM_MAX: f64 = 300.0;

/// Bit that is set in an aircraft address that ICAO did not assign, so that it cannot collide with
/// a 24-bit ICAO address.
const NOT_ICAO: u32 = 1 << 24;

/// One piece of information decoded from a message.
#[derive(Debug, Clone, PartialEq)]
pub enum Fact {
    /// Latitude and longitude, and the altitude if the message has one.
    Fix((f64, f64), Option<Vertical>),
    /// An altitude without a position, or `None` if there is only the air/ground status.
    Height(Option<Vertical>),
    /// The callsign.
    Identity(String),
    Velocity(Velocity),
    /// The transponder code, with its four octal digits read as a decimal number.
    Squawk(i32),
}

/// The contents of one message about one aircraft.
pub struct Decoded {
    pub address: u32,
    pub origin: Origin,
    /// The status according to this message and the earlier ones.
    pub status: Option<Status>,
    pub facts: Vec<Fact>,
}

/// Statistics of a feed.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    /// Valid extended squitters.
    pub squitters: i64,
    /// Position fixes.
    pub fixes: i64,
    /// Addresses with a squitter.
    pub addresses: Addresses,
    /// Addresses with a callsign.
    pub callsigns: Addresses,
    /// Addresses with a fix.
    pub aircraft: Addresses,
    /// The first position that was too far from the antenna.
    pub out_of_range: Option<(f64, f64)>,
}

/// The decoder of one feed.
pub struct Decoder {
    antenna: Option<(f64, f64)>,
    /// The aircraft with a recent squitter or SBS line.
    known: Recent<Aircraft>,
    /// Statistics of the messages decoded so far.
    pub counts: Counts,
}

impl Decoder {
    /// Creates a decoder for an antenna at this latitude and longitude. Without an antenna, it
    /// accepts airborne positions anywhere, and cannot decode surface positions.
    pub fn new(antenna: Option<(f64, f64)>) -> Self {
        Self {
            antenna,
            known: Recent::default(),
            counts: Counts::default(),
        }
    }

    /// Decodes a message received at `time` (microseconds).
    pub fn decode(&mut self, time: i64, message: &Message) -> Option<Decoded> {
        match message {
            Message::ModeS(frame) => match squitter(frame) {
                Some(squitter) => Some(self.squitter(time, squitter)),
                None => self.reply(time, reply(frame)?),
            },
            Message::Mlat(frame) => Some(Decoded {
                origin: Origin::Mlat,
                ..self.squitter(time, squitter(frame)?)
            }),
            Message::Sbs(message) => Some(self.decoded(time, message)),
            Message::Other => None,
        }
    }

    fn squitter(&mut self, time: i64, squitter: Squitter) -> Decoded {
        let origin = squitter.origin;
        let address = if origin.is_icao() {
            squitter.address
        } else {
            squitter.address | NOT_ICAO
        };
        self.counts.squitters += 1;
        self.counts.addresses.insert(address);
        let was_on_ground = self.known.renew(time, address).is_on_ground();
        let facts = match squitter.message {
            squitter::Message::Identity(callsign) => [self.identity(address, &callsign), None],
            squitter::Message::Position { half, altitude } => {
                let fix = self.airborne_fix(time, address, half, altitude);
                [
                    fix.or(was_on_ground.then_some(Fact::Height(altitude))),
                    None,
                ]
            }
            squitter::Message::Surface { half, velocity } => [
                self.surface_fix(time, address, half, velocity.speed)
                    .or((!was_on_ground).then_some(Fact::Height(None))),
                velocity.available().map(Fact::Velocity),
            ],
            squitter::Message::Altitude(feet) => {
                let aircraft = self.known.renew(time, address);
                aircraft.note_flag(time, Some(Status::Airborne));
                [Some(Fact::Height(Some(barometric(feet)))), None]
            }
            squitter::Message::Velocity(velocity) => [Some(Fact::Velocity(velocity)), None],
            // A transponder sends 0000 if no code has been set.
            squitter::Message::Squawk(0) | squitter::Message::Other => [None, None],
            squitter::Message::Squawk(code) => {
                self.known.renew(time, address).note_squawk(code);
                [Some(Fact::Squawk(code)), None]
            }
        };
        let aircraft = self.known.renew(time, address);
        conclude(time, address, origin, aircraft, facts)
    }

    fn airborne_fix(
        &mut self,
        time: i64,
        address: u32,
        half: Half,
        altitude: Option<Vertical>,
    ) -> Option<Fact> {
        let aircraft = self.known.renew(time, address);
        aircraft.note_position(time, Status::Airborne);
        if let Some(altitude) = altitude.filter(|altitude| !altitude.is_geometric) {
            aircraft.note_altitude(time, altitude.feet);
        }
        let other = aircraft.pair(time, half, PAIR_MICROSECONDS_MAX)?;
        self.fix(address, position::place(other, half)?, altitude)
    }

    fn surface_fix(
        &mut self,
        time: i64,
        address: u32,
        half: Half,
        knots: Option<f64>,
    ) -> Option<Fact> {
        let aircraft = self.known.renew(time, address);
        aircraft.note_position(time, Status::Ground);
        let age_max = if knots.is_some_and(|knots| knots <= TAXI_KNOTS_MAX) {
            TAXI_PAIR_MICROSECONDS_MAX
        } else {
            PAIR_MICROSECONDS_MAX
        };
        let other = aircraft.pair(time, half, age_max)?;
        let place = position::surface_place(other, half, self.antenna?)?;
        self.fix(address, place, None)
    }

    fn reply(&mut self, time: i64, reply: Reply) -> Option<Decoded> {
        // No aircraft has address 0, which is what any frame with a plain checksum decodes to.
        let aircraft = match reply.address {
            0 => return None,
            address if reply.is_verified => self.known.renew(time, address),
            address => self.known.find(time, address)?,
        };
        let reply = aircraft.confirm(time, reply);
        let was_on_ground = aircraft.is_on_ground();
        aircraft.note_flag(time, reply.status);
        let has_level = aircraft.is_on_ground() || reply.altitude.is_some();
        let is_news =
            aircraft.is_on_ground() != was_on_ground || (has_level && aircraft.needs_level(time));
        let facts = [
            is_news.then_some(Fact::Height(reply.altitude.map(barometric))),
            reply.squawk.map(Fact::Squawk),
        ];
        Some(conclude(
            time,
            reply.address,
            Origin::ModeS,
            aircraft,
            facts,
        ))
    }

    fn identity(&mut self, address: u32, callsign: &str) -> Option<Fact> {
        let callsign = printable(callsign)?;
        self.counts.callsigns.insert(address);
        Some(Fact::Identity(callsign))
    }

    fn fix(&mut self, address: u32, place: (f64, f64), altitude: Option<Vertical>) -> Option<Fact> {
        if self
            .antenna
            .is_some_and(|antenna| distance_nm(antenna, place) > RANGE_NM_MAX)
        {
            self.counts.out_of_range.get_or_insert(place);
            return None;
        }
        self.counts.fixes += 1;
        self.counts.aircraft.insert(address);
        Some(Fact::Fix(place, altitude))
    }

    /// Converts a message that the receiver has already decoded. Every field present is used,
    /// whatever the message type.
    fn decoded(&mut self, time: i64, message: &SbsMessage) -> Decoded {
        let address = if message.is_icao {
            message.address
        } else {
            message.address | NOT_ICAO
        };
        let is_squitter = (1..=4).contains(&message.kind);
        if is_squitter {
            self.counts.squitters += 1;
            self.counts.addresses.insert(address);
        }
        let origin = match (message.is_mlat, message.is_icao, is_squitter) {
            (true, ..) => Origin::Mlat,
            (_, false, _) => Origin::Other,
            (_, true, true) => Origin::AdsbIcao,
            (_, true, false) => Origin::ModeS,
        };
        let aircraft = self.known.renew(time, address);
        let was_on_ground = aircraft.is_on_ground();
        match (message.place, message.status) {
            (Some(_), Some(status)) => aircraft.note_position(time, status),
            (_, status) => aircraft.note_flag(time, status),
        }
        let has_level = message.altitude.is_some()
            || aircraft.is_on_ground() != was_on_ground
            || (aircraft.is_on_ground() && aircraft.needs_level(time));
        let velocity = Velocity {
            speed: message.speed,
            angle: message.angle,
            climb: message.climb,
            ..Velocity::default()
        };
        let facts = [
            match message.place {
                Some(place) => self.fix(address, place, message.altitude),
                None => has_level.then_some(Fact::Height(message.altitude)),
            },
            message
                .callsign
                .as_ref()
                .and_then(|callsign| self.identity(address, callsign)),
            velocity.available().map(Fact::Velocity),
            message.squawk.map(Fact::Squawk),
        ];
        let aircraft = self.known.renew(time, address);
        conclude(time, address, origin, aircraft, facts)
    }
}

/// Collects the facts of one message, and records whether they give the aircraft's level.
fn conclude(
    time: i64,
    address: u32,
    origin: Origin,
    aircraft: &mut Aircraft,
    facts: impl IntoIterator<Item = Option<Fact>>,
) -> Decoded {
    let facts: Vec<Fact> = facts.into_iter().flatten().collect();
    if let Some(Fact::Fix(_, altitude) | Fact::Height(altitude)) = facts.first()
        && (aircraft.is_on_ground() || altitude.is_some_and(|altitude| !altitude.is_geometric))
    {
        aircraft.note_level(time);
    }
    Decoded {
        address,
        origin,
        status: aircraft.status,
        facts,
    }
}

fn barometric(feet: i32) -> Vertical {
    Vertical {
        feet,
        is_geometric: false,
    }
}

/// Strips padding and invalid characters from a callsign.
fn printable(callsign: &str) -> Option<String> {
    let text: String = callsign
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .take(8)
        .collect();
    (!text.is_empty()).then_some(text)
}

/// Returns the great-circle distance between two positions (degrees), in nautical miles.
pub fn distance_nm(from: (f64, f64), to: (f64, f64)) -> f64 {
    let (lat1, lat2) = (from.0.to_radians(), to.0.to_radians());
    let north = math::sin((lat2 - lat1) / 2.0);
    let east = math::sin((to.1 - from.1).to_radians() / 2.0);
    let a = north * north + math::cos(lat1) * math::cos(lat2) * east * east;
    2.0 * math::asin(a.sqrt().min(1.0)).to_degrees() * 60.0
}

/// Returns the bearing of `to` from `from`, in degrees from north.
pub fn bearing_deg(from: (f64, f64), to: (f64, f64)) -> f64 {
    let (lat1, lat2) = (from.0.to_radians(), to.0.to_radians());
    let east = (to.1 - from.1).to_radians();
    let y = math::sin(east) * math::cos(lat2);
    let x = math::cos(lat1) * math::sin(lat2) - math::sin(lat1) * math::cos(lat2) * math::cos(east);
    math::atan2(y, x).to_degrees().rem_euclid(360.0)
}
