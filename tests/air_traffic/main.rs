//! End-to-end tests of the air-traffic-control example: decoding, tracking, and identical tracks
//! whichever host is killed.
//!
//! The example's *sensors* read a *feed*, a recorded or live stream of transponder messages
//! (*frames*) in AVR, Beast or SBS format. They send reports to a replicated database, which keeps
//! a *track* for each aircraft. An *extended squitter* is a 112-bit frame that carries ADS-B data,
//! such as a position.

mod clocks;
mod crowds;
mod export;
mod feeds;
mod files;
mod harness;
mod journals;
mod kills;
mod landings;
mod page;
mod peer;
mod recordings;
mod replies;
mod residue;
mod run;
mod scene;
mod sent;
mod simulated;
mod squitters;
mod stale;
mod tables;
mod takeover;
mod transponder;
mod velocities;
mod web;

// The example's decoders do no I/O, so they are included and tested directly.
#[path = "../../examples/air-traffic-control/src/externs/addresses.rs"]
mod addresses;
#[path = "../../examples/air-traffic-control/src/externs/avr.rs"]
mod avr;
#[path = "../../examples/air-traffic-control/src/externs/beast.rs"]
mod beast;
#[path = "../../examples/air-traffic-control/src/externs/date.rs"]
mod date;
#[path = "../../examples/air-traffic-control/src/externs/frame.rs"]
mod frame;
#[path = "../../examples/air-traffic-control/src/externs/position.rs"]
mod position;
#[path = "../../examples/air-traffic-control/src/externs/pulses.rs"]
mod pulses;
#[path = "../../examples/air-traffic-control/src/externs/recent.rs"]
mod recent;
#[path = "../../examples/air-traffic-control/src/externs/reply.rs"]
mod reply;
#[path = "../../examples/air-traffic-control/src/externs/sbs.rs"]
mod sbs;
#[path = "../../examples/air-traffic-control/src/externs/squitter.rs"]
mod squitter;
